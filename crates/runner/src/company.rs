//! Runs tests among the other tests of their program. Those companions already have their results, so
//! the keeper only learns that they make progress.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use muster_frameworks::runner_protocol::{Item, Outcome, RunnerMessage, TestResult};

use crate::limits::COMPANY_REPEATS_MAX;

/// Bit that marks the tokens of companions. No lease has it.
const COMPANION_BIT: u64 = 1 << 63;

/// Returns true if this token is that of a companion.
pub(crate) fn is_companion(token: u64) -> bool {
    token & COMPANION_BIT != 0
}

/// A batch with companions.
#[derive(Default)]
pub(crate) struct Company {
    /// Directory for the output of companions.
    dir: PathBuf,
    program: String,
    /// Names of the tests that have no result in this batch yet, by token.
    open: BTreeMap<u64, String>,
    /// Output files of the tests that are no companions, by token.
    outputs: BTreeMap<u64, String>,
    /// Tokens of the tests that have failed or crashed before, and have since run alone.
    confirming: BTreeSet<u64>,
    /// Names of the tests that have passed in the current process.
    sound: Vec<String>,
    /// Number of companions so far.
    count: u64,
    /// Number of processes that have repeated the tests of a dead one.
    repeats: u32,
    /// Result of the last test that has not failed. It waits for the end of the program, which may still fail.
    held: Option<TestResult>,
    /// A failure of the program after its tests, if a companion happened to end last.
    after_tests: Option<TestResult>,
}

impl Company {
    /// Returns the batch with its companions, in listed order. `names` may include those of `items`.
    pub(crate) fn gather(
        dir: &Path,
        program: &str,
        names: &[String],
        items: Vec<Item>,
    ) -> io::Result<(Self, Vec<Item>)> {
        fs::create_dir_all(dir)?;
        for item in &items {
            // The output of the pass would precede that of a failure.
            gone(fs::remove_file(&item.output))?;
        }
        let mut own: BTreeMap<String, Item> = items.into_iter().map(|item| (item.name().to_owned(), item)).collect();
        let mut company = Self { dir: dir.to_owned(), program: program.to_owned(), ..Self::default() };
        company.open.extend(own.iter().map(|(name, item)| (item.token, name.clone())));
        company.outputs.extend(own.values().map(|item| (item.token, item.output.clone())));
        company.confirming.extend(own.values().filter(|item| item.confirms).map(|item| item.token));
        let listed = names.iter().map(|name| own.remove(name).unwrap_or_else(|| company.companion(name)));
        let mut all: Vec<Item> = listed.collect();
        all.extend(own.into_values());
        Ok((company, all))
    }

    fn companion(&mut self, name: &str) -> Item {
        self.count += 1;
        let token = COMPANION_BIT | self.count;
        self.open.insert(token, name.to_owned());
        let output = self.output_of(token).to_string_lossy().into_owned();
        Item { token, item: format!("{} {name}", self.program), output, ..Item::default() }
    }

    fn output_of(&self, companion: u64) -> PathBuf {
        self.dir.join((companion & !COMPANION_BIT).to_string())
    }

    /// Returns the tests that have passed in a process that has died. The remaining tests may need them in the next one.
    pub(crate) fn after_death(&mut self) -> Vec<Item> {
        let sound = std::mem::take(&mut self.sound);
        let has_own_test = self.open.keys().any(|token| !is_companion(*token));
        if !has_own_test || self.repeats == COMPANY_REPEATS_MAX {
            return Vec::new();
        }
        self.repeats += 1;
        sound.iter().map(|name| self.companion(name)).collect()
    }

    /// Returns the message for the start of a test.
    pub(crate) fn begins(token: u64) -> RunnerMessage {
        if is_companion(token) { RunnerMessage::Companion {} } else { RunnerMessage::Start { token } }
    }

    /// Returns the message for the result of a test, and an earlier result that need not wait any longer.
    pub(crate) fn ended(&mut self, mut result: TestResult) -> (RunnerMessage, Option<TestResult>) {
        if !result.more {
            self.sound.extend(self.open.remove(&result.token).filter(|_| result.outcome == Outcome::Passed));
        }
        if is_companion(result.token) {
            if result.after_tests {
                self.after_tests = Some(result);
            }
            return (RunnerMessage::Companion {}, None);
        }
        if !result.crash.is_empty() && self.confirming.contains(&result.token) {
            let crash = std::mem::take(&mut result.crash);
            result.outcome = Outcome::Failed;
            result.message = format!("its program ended with {crash} while it ran beside other tests, but not alone");
        }
        let mut released = None;
        if matches!(result.outcome, Outcome::Passed | Outcome::Skipped) && !result.more {
            released = self.held.replace(result.clone());
            result.more = true;
        }
        (RunnerMessage::Result(Box::new(result)), released)
    }

    /// Returns the result that has waited for the end of the program.
    pub(crate) fn over(mut self) -> io::Result<Option<TestResult>> {
        let mut last = self.held.take();
        if let (Some(failure), Some(last)) = (self.after_tests.take(), &mut last) {
            let report = self.output_of(failure.token);
            *last = TestResult { token: last.token, output_bytes: last.output_bytes, wall_us: last.wall_us, ..failure };
            match self.outputs.get(&last.token).filter(|_| report.exists()).map(|own| append(&report, own)) {
                Some(Ok(bytes)) => last.output_bytes = bytes,
                Some(Err(_)) => last.output_lost = true,
                None => {}
            }
        }
        gone(fs::remove_dir_all(&self.dir))?;
        Ok(last)
    }
}

/// Returns the new size of the file `to`.
fn append(from: &Path, to: &str) -> io::Result<u64> {
    let mut to = File::options().create(true).append(true).open(to)?;
    io::copy(&mut File::open(from)?, &mut to)?;
    Ok(to.metadata()?.len())
}

fn gone(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_test_gets_the_report_of_the_program() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let output = dir.path().join("own").to_str().expect("text").to_owned();
        let own = Item { token: 7, item: "p own".into(), output: output.clone(), ..Item::default() };
        let (mut company, all) =
            Company::gather(&dir.path().join("company"), "p", &["other".into()], vec![own]).expect("writable");
        company.ended(TestResult { token: 7, outcome: Outcome::Passed, ..TestResult::default() });
        fs::write(&all[0].output, "leaked\n").expect("writable");
        let token = all[0].token;
        company.ended(TestResult { token, outcome: Outcome::Failed, after_tests: true, ..TestResult::default() });
        let last = company.over().expect("readable").expect("a result");
        assert_eq!((last.token, last.outcome, last.output_bytes), (7, Outcome::Failed, 7));
        assert_eq!(fs::read_to_string(output).expect("written"), "leaked\n");
    }
}
