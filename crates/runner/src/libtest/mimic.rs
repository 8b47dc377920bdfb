//! Runs programs with libtest-mimic, a harness for tests that are created while their program runs. All tests of a
//! program run in one process, as under `cargo test`. The harness writes its report to a log ([`MimicLog`]), and
//! captures no output. If a test crashes the process, the remaining tests continue in another one.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Instant;

use muster_frameworks::cargo::harness_words::Words;
use muster_frameworks::runner_protocol::{Item, Outcome, Program, TestResult};

use super::alone::{self, Judged};
use super::batch::wait;
use super::flight::{Flight, Since};
use super::log::{Log, Word};
use super::mimic_log::{Event, MimicLog, plain_name, without_kind};
use super::mimic_selection::Selector;
use super::not_here;
use super::results::{add_output, add_unexplained, bytes_of, spoilt};
use crate::child::{End, Process};
use crate::limits::{AGAIN_MAX, MIMIC_DEATHS_MAX};
use crate::process_end::{ended_with, suspect, with_crash_output};
use crate::runner::Runner;

/// A process and its tests.
struct BatchProcess<'a> {
    /// Number of earlier processes of the batch that have died.
    deaths: u32,
    /// Tests without a result, by their names in the log.
    waiting: BTreeMap<String, Item>,
    begun: &'a mut BTreeSet<u64>,
    flight: Flight,
    /// Number of bytes that had been printed before the log was last read. Tests that begin now have printed none of them.
    printed_bytes: u64,
    /// Failed tests, by their names without kinds. They are held until the process ends, because reasons come last.
    failed: Vec<(String, Item, TestResult)>,
    reasons: BTreeMap<String, String>,
    /// Tests that have ended under names that the list lacks.
    renamed: Vec<(String, Word, String)>,
    /// Result of the very last test. It is held because a later failure of the program may still change it.
    last: Option<(Item, TestResult)>,
    /// `is_heard`: the harness has reported a test. `is_over`: it has reported its end.
    is_heard: bool,
    is_over: bool,
}

/// Tests that a process has left without a result.
enum Rest {
    /// Each needs a process of its own.
    Alone(Vec<Item>),
    /// The process has died, and they can share the next one.
    AfterDeath(Vec<Item>),
}

/// Executes tests of `program`. Returns the tests that need a process of their own.
pub(super) fn execute(
    runner: &mut Runner,
    program: &Program,
    log: &mut Log,
    begun: &mut BTreeSet<u64>,
    mut items: Vec<Item>,
) -> io::Result<Vec<Item>> {
    let mut selector = Selector::new(program);
    for deaths in 0..MIMIC_DEATHS_MAX {
        let Some(words) = selector.select(runner, log, &mut items)? else {
            // If the keeper has stopped the listing, it also decides about these tests.
            return Ok(if runner.is_told()? { Vec::new() } else { items });
        };
        items = match run_process(runner, program, log, begun, items, &words, deaths)? {
            Rest::Alone(rest) => return Ok(rest),
            Rest::AfterDeath(rest) => [runner.program_died()?, rest].concat(),
        };
        if items.is_empty() {
            break;
        }
    }
    Ok(items)
}

/// Runs `items` in one process. `words` must select them, in this order.
fn run_process(
    runner: &mut Runner,
    program: &Program,
    log: &mut Log,
    begun: &mut BTreeSet<u64>,
    items: Vec<Item>,
    words: &Words,
    deaths: u32,
) -> io::Result<Rest> {
    let order: Vec<String> = items.iter().map(|item| plain_name(item.name())).collect();
    if order.iter().collect::<BTreeSet<_>>().len() < order.len() {
        // Their results could not be told apart.
        return Ok(Rest::Alone(items));
    }
    let threads = words.threads.as_ref().and_then(|threads| threads.parse().ok()).unwrap_or(runner.slots);
    log.clear()?;
    let own = [format!("--logfile={}", log.path().display()), format!("--test-threads={threads}")];
    let args = words.selecting.iter().chain(&words.others).chain(&own).chain(&words.last);
    let args: Vec<&str> = args.map(String::as_str).collect();
    let printed_bytes = runner.printed.bytes()?;
    runner.printed.account(printed_bytes);
    let Ok(mut process) = Process::start(program, &args, None, runner.printed.pipe()?) else {
        // Each test then runs alone and reports the error itself.
        return Ok(Rest::Alone(items));
    };
    let mut course = BatchProcess {
        deaths,
        flight: Flight::new(order.iter().cloned(), threads, Since { at: Instant::now(), printed_bytes }),
        waiting: order.into_iter().zip(items).collect(),
        begun,
        printed_bytes,
        failed: Vec::new(),
        reasons: BTreeMap::new(),
        renamed: Vec::new(),
        last: None,
        is_heard: false,
        is_over: false,
    };
    let mut reader = MimicLog::default();
    loop {
        runner.flush()?;
        let ended = wait(runner, &process, log)?;
        let printed_bytes = runner.printed.bytes()?;
        log.receive()?;
        while let Some(line) = log.line() {
            reader
                .read(&String::from_utf8_lossy(&line))
                .into_iter()
                .try_for_each(|event| course.event(runner, event))?;
        }
        if ended {
            break;
        }
        course.printed_bytes = printed_bytes;
    }
    reader.end().map_or(Ok(()), |event| course.event(runner, event))?;
    let end = process.wait()?;
    course.over(runner, program, end, printed_bytes)
}

impl BatchProcess<'_> {
    fn event(&mut self, runner: &mut Runner, event: Event) -> io::Result<()> {
        match event {
            Event::Began => {
                self.is_over = false;
                return self.begin_more(runner);
            }
            Event::Ended { name, word, why } => {
                self.is_heard = true;
                match self.waiting.remove(&name) {
                    Some(item) => return self.test_ended(runner, item, &name, word, why),
                    None => self.renamed.push((name, word, why)),
                }
            }
            Event::Reason { name, why } => drop(self.reasons.insert(name, why)),
            Event::Over => self.is_over = true,
        }
        Ok(())
    }

    fn begin(&mut self, runner: &mut Runner, token: u64) -> io::Result<()> {
        if self.begun.insert(token) { runner.begins(token) } else { Ok(()) }
    }

    fn begin_more(&mut self, runner: &mut Runner) -> io::Result<()> {
        let now = Since { at: Instant::now(), printed_bytes: self.printed_bytes };
        while let Some(name) = self.flight.begin(now) {
            if let Some(token) = self.waiting.get(&name).map(|item| item.token) {
                self.begin(runner, token)?;
            }
        }
        Ok(())
    }

    /// `name` is the one in the log.
    fn test_ended(&mut self, runner: &mut Runner, item: Item, name: &str, word: Word, why: String) -> io::Result<()> {
        self.begin(runner, item.token)?;
        let since = self.flight.end(&plain_name(item.name()));
        let wall_us = u64::try_from(since.at.elapsed().as_micros()).ok();
        let outcome = word.outcome();
        let result = TestResult { token: item.token, outcome, message: why, wall_us, ..Default::default() };
        if outcome == Outcome::Failed {
            add_output(&item, &runner.printed.last_since(since.printed_bytes)?)?;
            runner.ended(TestResult { more: true, ..result.clone() })?;
            self.failed.push((without_kind(name).to_owned(), item, result));
        } else if self.waiting.is_empty() {
            self.last = Some((item, result));
        } else {
            runner.ended(result)?;
        }
        runner.printed.account(self.flight.printed_before().unwrap_or(self.printed_bytes));
        self.begin_more(runner)
    }

    /// Gives the missing tests the results of those with new names, such as names with a seed or a temporary path.
    fn match_renamed(&mut self, runner: &mut Runner) -> io::Result<()> {
        if !self.is_over || self.renamed.len() != self.waiting.len() {
            return Ok(());
        }
        self.renamed.sort_by(|one, other| one.0.cmp(&other.0));
        for (name, word, why) in std::mem::take(&mut self.renamed) {
            let Some((_, item)) = self.waiting.pop_first() else { break };
            if word == Word::Failed {
                add_output(&item, format!("muster: when this test ran, its name was {name}\n").as_bytes())?;
            }
            self.test_ended(runner, item, &name, word, why)?;
        }
        Ok(())
    }

    /// Reports the failed tests with their reasons.
    fn tell_failed(&mut self, runner: &mut Runner, program: &Program) -> io::Result<()> {
        for (name, item, result) in std::mem::take(&mut self.failed) {
            let Some(why) = self.reasons.get(&name) else {
                let again = alone::failed_again(runner, program, &item, Judged::ByExitCode, AGAIN_MAX)?;
                runner.ended(TestResult { wall_us: result.wall_us, ..again })?;
                continue;
            };
            let why = if why.is_empty() { "failed" } else { why };
            add_output(&item, format!("{why}\n").as_bytes())?;
            let message = why.lines().collect::<Vec<_>>().join(" ");
            runner.ended(TestResult { message, phase: "call".to_owned(), output_bytes: bytes_of(&item), ..result })?;
        }
        Ok(())
    }

    fn over(mut self, runner: &mut Runner, program: &Program, end: End, from: u64) -> io::Result<Rest> {
        self.match_renamed(runner)?;
        let has_failed = !self.failed.is_empty();
        let last = self.last.take().map(|(item, mut result)| {
            if !has_failed && end.code != Some(0) {
                result = spoilt(result, end);
                add_unexplained(&item, &mut result, &runner.printed, from, false);
            }
            result
        });
        let until = runner.printed.bytes()?;
        runner.printed.account(until);
        self.tell_failed(runner, program)?;
        if end.signal > 0 && runner.is_told()? {
            // The keeper has killed the process and knows the reason.
            return Ok(Rest::Alone(Vec::new()));
        }
        if let Some(last) = last {
            runner.ended(last)?;
        } else if !self.is_over {
            return self.died(runner, end);
        } else if !has_failed && end.code != Some(0) {
            let rest: Vec<String> = self.waiting.keys().cloned().collect();
            self.blame(runner, &rest, end, rest.len() > 1)?;
        } else if !has_failed && self.is_heard {
            for (name, item) in std::mem::take(&mut self.waiting) {
                self.begin(runner, item.token)?;
                let why = format!("{} has no test {name}: was it rebuilt?", program.argv[0]);
                runner.ended(not_here(&item, &why))?;
            }
        }
        // The rest has not begun, or the program has chosen a format without names.
        runner.flush()?;
        Ok(Rest::Alone(self.waiting.into_values().collect()))
    }

    /// Reports the tests that may have ended the process.
    ///
    /// With several threads, the log lags behind, so the culprit may seem not to have begun. It then ends the next
    /// process too. It must become a suspect, or an earlier suspect would be blamed for its crash.
    fn died(mut self, runner: &mut Runner, end: End) -> io::Result<Rest> {
        let mut names: Vec<String> = self.flight.running().cloned().collect();
        if names.is_empty() {
            // The harness has not begun, so another shared process would end in the same way.
            return Ok(Rest::Alone(self.waiting.into_values().collect()));
        }
        let may_lag = self.flight.is_parallel() && self.deaths > 0;
        if may_lag && end.is_own() {
            // The log may lag by thousands of quick tests, so each death doubles the number of suspects.
            names.extend(self.flight.coming().take((names.len() << self.deaths) - names.len()).cloned());
        }
        self.blame(runner, &names, end, may_lag || names.len() > 1)?;
        Ok(Rest::AfterDeath(self.waiting.into_values().collect()))
    }

    /// Reports these tests as the cause of the process's end, or as suspects if the cause `is_unknown`.
    fn blame(&mut self, runner: &mut Runner, names: &[String], end: End, is_unknown: bool) -> io::Result<()> {
        let printed = runner.printed.last_since(self.flight.printed_before().unwrap_or(self.printed_bytes))?;
        // There may be thousands of names, and the keeper needs the output only once.
        let with_output: BTreeSet<String> = self.flight.running().cloned().collect();
        for name in names {
            let Some(item) = self.waiting.remove(name) else { continue };
            self.begin(runner, item.token)?;
            let result = TestResult { token: item.token, outcome: Outcome::Crashed, ..Default::default() };
            let result = if is_unknown { suspect(result, end) } else { ended_with(result, end) };
            runner.ended(if with_output.contains(name) { with_crash_output(result, &printed) } else { result })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::Libtest;
    use super::*;
    use crate::testing::run_script;

    /// Returns the final results. `script` prints the log; a test alone in its process passes.
    fn results(script: &str, names: &[&str]) -> Vec<String> {
        let script = format!("case $1 in --logfile=*) exec >\"${{1#*=}}\";; *) exit;; esac\n{script}");
        let told = run_script(&script, names, |runner, program, items| {
            let program = Program { together: true, tests: names.len() as u32, ..program.clone() };
            Libtest::default().execute_by_exit_code(runner, &program, false, items)
        });
        let results = told.said.iter().filter(|line| !line.ends_with("(more)"));
        results.filter_map(|line| line.strip_prefix("result ")).map(str::to_owned).collect()
    }

    const FAILS: &str =
        "echo 'running 1 test'; echo 'test a1 ... FAILED'; printf '\\nfailures:\\n\\n---- a1 ----\\nno\\n\\n'
        echo 'test result: FAILED. 0 passed; 1 failed;'\n";
    const PASSES: &str = "echo 'running 1 test'; echo 'test b ... ok'; echo 'test result: ok. 1 passed; 0 failed;'\n";

    #[test]
    fn harness_may_be_called_twice() {
        assert_eq!(results(&format!("{FAILS}{PASSES}exit 101"), &["a1", "b"]), ["1 failed no", "2 passed"]);
        assert_eq!(results(&format!("{FAILS}exit 101"), &["a1", "b"]), ["1 failed no", "2 passed"], "b runs alone");
        assert_eq!(results(&format!("{PASSES}exit 101"), &["b", "c"]), ["1 passed", "2 crashed"]);
    }

    /// A quick test has printed everything before its start is read from the log.
    #[test]
    fn quick_failure_keeps_its_output() {
        let script = format!("echo 'said by it'; exec >\"${{1#*=}}\"\n{FAILS}exit 101");
        let told = run_script(&script, &["a1"], |runner, program, items| {
            let program = Program { together: true, tests: 1, ..program.clone() };
            Libtest::default().execute_by_exit_code(runner, &program, false, items)
        });
        assert_eq!(told.outputs, ["said by it\nno\n"]);
    }

    #[test]
    fn renamed_test_has_its_result() {
        assert_eq!(results(&format!("{PASSES}{FAILS}exit 101"), &["a7", "b"]), ["2 passed", "1 failed no"]);
        assert!(results(PASSES, &["a7", "b"])[1].contains("has no test a7"));
    }

    #[test]
    fn failure_in_a_format_without_names_counts() {
        let terse = results("echo 'running 2 tests'; echo .F; echo 'test result: FAILED.'; exit 101", &["a", "b"]);
        assert!(terse.len() == 2 && terse.iter().all(|result| result.contains(" suspect ")), "{terse:?}");
    }
}
