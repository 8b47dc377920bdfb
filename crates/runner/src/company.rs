//! Runs tests that passed alone once more, among the other tests of their program. Those companions already have their
//! results, so the keeper only learns that they make progress.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use muster_frameworks::runner_protocol::{Item, Outcome, RunnerMessage, TestResult};

/// Bit that marks the tokens of companions. No lease has it.
const COMPANION_BIT: u64 = 1 << 63;

/// A batch with companions.
pub(crate) struct Company {
    /// Directory for the output of companions.
    dir: PathBuf,
    /// Results of tests that passed. They wait for the end of the program, which may still fail.
    passed: Vec<TestResult>,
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
        let companion = |name: &str, number: u64| Item {
            token: COMPANION_BIT | number,
            item: format!("{program} {name}"),
            output: dir.join(number.to_string()).to_string_lossy().into_owned(),
            ..Item::default()
        };
        let listed = names.iter().zip(0..).map(|(name, at)| own.remove(name).unwrap_or_else(|| companion(name, at)));
        let mut all: Vec<Item> = listed.collect();
        all.extend(own.into_values());
        Ok((Self { dir: dir.to_owned(), passed: Vec::new(), after_tests: None }, all))
    }

    /// Returns the message for the start of a test.
    pub(crate) fn begins(token: u64) -> RunnerMessage {
        if token & COMPANION_BIT == 0 { RunnerMessage::Start { token } } else { RunnerMessage::Companion {} }
    }

    /// Returns the message for the result of a test.
    pub(crate) fn ended(&mut self, mut result: TestResult) -> RunnerMessage {
        if result.token & COMPANION_BIT != 0 {
            if result.after_tests {
                self.after_tests = Some(result);
            }
            return RunnerMessage::Companion {};
        }
        if !result.crash.is_empty() {
            let crash = std::mem::take(&mut result.crash);
            result.outcome = Outcome::Failed;
            result.message =
                format!("its program ended with {crash} while it ran beside other tests; alone, it passes");
        }
        if result.outcome == Outcome::Passed && !result.more {
            self.passed.push(result.clone());
            result.more = true;
        }
        RunnerMessage::Result(Box::new(result))
    }

    /// Returns the results that have waited for the end of the program.
    pub(crate) fn over(mut self) -> io::Result<Vec<TestResult>> {
        gone(fs::remove_dir_all(&self.dir))?;
        if let (Some(failure), Some(last)) = (self.after_tests, self.passed.last_mut()) {
            *last = TestResult { token: last.token, output_bytes: last.output_bytes, wall_us: last.wall_us, ..failure };
        }
        Ok(self.passed)
    }
}

fn gone(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
