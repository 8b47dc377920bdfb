//! Gives results to the tests that a process still has when it ends.

use std::collections::BTreeSet;
use std::io;

use muster_frameworks::go::arguments::SKIPPED_BY_FAIL_FAST;
use muster_frameworks::go::cover;
use muster_frameworks::runner_protocol::{Item, Outcome, SETUP_PHASE, TestResult};

use super::BatchProcess;
use crate::child::End;
use crate::go::test::{EXIT_FAILED, Test};
use crate::go::{coverage, main_output};
use crate::limits::NOBODYS_BYTES_MAX;
use crate::outputs::Held;
use crate::process_end::{ended_with, how, with_crash_output};
use crate::runner::Runner;
use crate::unrunnable::not_here;

/// Message with which a program dies when `-timeout` is over.
const TIMED_OUT: &str = "test timed out after ";
/// Beginnings of the messages with which a goroutine ends the whole program.
const GOROUTINE_BUGS: [&str; 3] = ["panic: ", "fatal error: concurrent map", "fatal error: sync: "];

impl BatchProcess<'_> {
    pub(super) fn has_timed_out(&self) -> bool {
        self.was_overdue || self.death.as_deref().is_some_and(|death| death.contains(TIMED_OUT))
    }

    pub(super) fn over(&mut self, runner: &mut Runner, end: End) -> io::Result<()> {
        let covered = coverage::add(runner, self.asked);
        if let Some((item, mut result)) = self.last.take() {
            if self.failed == 0 && end.code != Some(0) {
                result = self.spoilt(&item, result, end);
            } else if self.failed > 0 || self.asked.verbose {
                main_output::add_to_last(&item, &mut result, &self.nobodys, self.asked.verbose);
            }
            let result = match covered {
                Ok(()) => result,
                // Without the coverage the run must not pass.
                Err(error) => TestResult { outcome: Outcome::Failed, message: error.to_string(), ..result },
            };
            return runner.ended(self.with_coverage(result));
        }
        covered?;
        let running = self.tests.values().filter(|test| test.is_running()).count();
        if running > 0 && self.has_timed_out() {
            self.in_flight_timed_out(runner)?;
        } else if running > 1 && !self.panicked {
            self.in_flight_suspected(runner, end)?;
        } else if running == 1 && !self.panicked {
            self.in_flight_crashed(runner, end)?;
        } else if running == 0 && self.finished && matches!(end.code, Some(0 | EXIT_FAILED)) && !self.stops() {
            return self.left_out(runner, end);
        } else if self.ended == 0 && running == 0 {
            return self.none_began(runner, end);
        }
        if self.stops() {
            return self.skip_rest(runner);
        }
        self.tests.values_mut().for_each(Test::again);
        Ok(())
    }

    /// Returns true if no more tests may run because one has failed.
    fn stops(&self) -> bool {
        self.asked.fail_fast && self.failed > 0
    }

    fn skip_rest(&mut self, runner: &mut Runner) -> io::Result<()> {
        let message = format!("not run: {}{SKIPPED_BY_FAIL_FAST}", self.first_failed);
        let mut rest = std::mem::take(self.tests).into_values().peekable();
        while let Some(mut test) = rest.next() {
            test.begin(runner)?;
            let result = test.gone(Outcome::Skipped, &message);
            runner.ended(if rest.peek().is_none() { self.with_coverage(result) } else { result })?;
        }
        Ok(())
    }

    /// Adds the coverage of all tests to the last result of a package.
    fn with_coverage(&self, mut result: TestResult) -> TestResult {
        let told = cover::told_in(&self.nobodys).filter(|_| !self.alone);
        result.properties.extend(told.map(|told| (coverage::PROPERTY.to_owned(), told)));
        result
    }

    /// Handles the time limit for all tests of the process. The tests in flight have failed, as the package has for Go.
    fn in_flight_timed_out(&mut self, runner: &mut Runner) -> io::Result<()> {
        let message = self.death.take().unwrap_or_default();
        for name in self.running() {
            let Some(mut test) = self.tests.remove(&name) else { continue };
            test.begin(runner)?;
            test.held.add(&test.item, &self.nobodys);
            self.show_main(&mut test);
            runner.ended(test.gone(Outcome::Failed, message.trim_start_matches("panic: ")))?;
            self.failed += 1;
            self.first_failed = name;
        }
        Ok(())
    }

    fn running(&self) -> Vec<String> {
        self.tests.iter().filter(|(_, test)| test.is_running()).map(|(name, _)| name.clone()).collect()
    }

    /// Returns the last test's result after a failure that no test caused. The run must not pass, so the last test
    /// takes the failure.
    fn spoilt(&self, item: &Item, result: TestResult, end: End) -> TestResult {
        let mut held = Held::default();
        if let Some(before) = self.before.as_ref().filter(|before| !before.is_empty()) {
            held.add(item, before);
            held.add(item, if self.nobodys.is_empty() { b"" } else { main_output::AFTER.as_bytes() });
        }
        held.add(item, &self.nobodys);
        let message = format!("after its tests, the program ended with {}{}", how(end), self.why());
        let outcome = if end.code.is_some() || self.was_overdue { Outcome::Failed } else { Outcome::Crashed };
        let before = result.output_bytes;
        let mut spoilt = ended_with(TestResult { outcome, message, after_tests: true, ..result }, end);
        held.keep(item, &mut spoilt);
        spoilt.output_bytes += before;
        spoilt
    }

    /// Reports the test that has ended the process.
    fn in_flight_crashed(&mut self, runner: &mut Runner, end: End) -> io::Result<()> {
        let Some(mut test) = self.running().first().and_then(|name| self.tests.remove(name)) else { return Ok(()) };
        test.begin(runner)?;
        test.held.add(&test.item, &self.nobodys);
        self.show_main(&mut test);
        let death = self.death.as_deref().unwrap_or_default();
        // The goroutine may be one that an earlier test has left. A second try, alone, would hide that.
        let is_bug = GOROUTINE_BUGS.iter().any(|bug| death.starts_with(bug));
        runner.ended(ended_with(test.gone(if is_bug { Outcome::Failed } else { Outcome::Crashed }, death), end))
    }

    /// Reports the tests that were running when the process ended. Any of them may be the cause.
    fn in_flight_suspected(&mut self, runner: &mut Runner, end: End) -> io::Result<()> {
        let suspects: Vec<Test> = self.running().iter().filter_map(|name| self.tests.remove(name)).collect();
        let of_tests = suspects.iter().map(|test| test.held.latest()).collect::<Vec<_>>().concat();
        let printed = [&of_tests[of_tests.len().saturating_sub(NOBODYS_BYTES_MAX)..], &self.nobodys].concat();
        let death = self.death.as_deref().unwrap_or_default();
        let crash = match (end.is_own(), death) {
            (false, _) => String::new(),
            (true, "") => how(end),
            (true, _) => format!("{} ({death})", how(end)),
        };
        for mut test in suspects {
            test.begin(runner)?;
            if end.is_own() {
                // The same attempt continues alone, with the same file.
                std::mem::take(&mut test.held).discard(&test.item);
            } else {
                test.held.add(&test.item, &self.nobodys);
            }
            let result = TestResult { crash: crash.clone(), ..test.gone(Outcome::Suspect, death) };
            runner.ended(with_crash_output(ended_with(result, end), &printed))?;
        }
        Ok(())
    }

    /// Handles a program that reported no test at all. The phase lets the retries of its tests share a process. If a
    /// `TestMain` ends successfully, Go sees nothing to run.
    fn none_began(&mut self, runner: &mut Runner, end: End) -> io::Result<()> {
        let message = format!("its program ended with {} before it reported a test{}", how(end), self.why());
        let outcome = if self.was_overdue { Outcome::Failed } else { Outcome::Crashed };
        for mut test in std::mem::take(self.tests).into_values() {
            test.begin(runner)?;
            test.held.add(&test.item, &self.nobodys);
            let result = if end.code == Some(0) {
                test.gone(Outcome::Skipped, &message)
            } else {
                ended_with(TestResult { phase: SETUP_PHASE.to_owned(), ..test.gone(outcome, &message) }, end)
            };
            runner.ended(result)?;
        }
        Ok(())
    }

    /// Handles a program that has ended in order, but without the remaining tests.
    fn left_out(&mut self, runner: &mut Runner, end: End) -> io::Result<()> {
        if self.program.tests == 0 {
            // The program was listed by an older muster, or is not the listed one.
            return self.give_up(runner, "has no such test: was it rebuilt?");
        }
        let printed = String::from_utf8_lossy(&self.nobodys).into_owned();
        let failed: BTreeSet<&str> = printed.lines().filter_map(failed_in).filter(|_| end.code != Some(0)).collect();
        if self.failed == 0 && end.code != Some(0) && !failed.iter().any(|name| self.tests.contains_key(*name)) {
            return self.none_began(runner, end);
        }
        for (name, mut test) in std::mem::take(self.tests) {
            test.begin(runner)?;
            let result = if failed.contains(name.as_str()) {
                test.held.add(&test.item, &self.nobodys);
                test.gone(Outcome::Failed, "its TestMain has changed -v, so the output is that of all failed tests")
            } else {
                test.gone(Outcome::Skipped, "not reported: its TestMain has changed -run or -v")
            };
            runner.ended(result)?;
        }
        Ok(())
    }

    /// Reports that the remaining tests cannot be executed on this machine.
    pub(super) fn give_up(&mut self, runner: &mut Runner, why: &str) -> io::Result<()> {
        let program = self.program.argv.first().map_or("", String::as_str);
        for mut test in std::mem::take(self.tests).into_values() {
            test.begin(runner)?;
            runner.ended(not_here(&test.item, format!("{program} {why}")))?;
        }
        runner.flush()
    }

    /// Returns the program's own explanation of its end, if there is any.
    fn why(&self) -> String {
        let text = String::from_utf8_lossy(&self.nobodys);
        let says_why = |line: &&str| !line.is_empty() && !line.starts_with("coverage: ");
        let known = self.death.as_ref().or(self.failed_again.as_ref()).cloned();
        let line = known.or_else(|| text.lines().map(str::trim).find(says_why).map(safe));
        line.map(|line| format!(": {line}")).unwrap_or_default()
    }
}

/// Returns the name in `--- FAIL: TestA (0.00s)`, which Go also prints without `-v`.
fn failed_in(line: &str) -> Option<&str> {
    Some(line.strip_prefix("--- FAIL: ")?.split_once(" (")?.0)
}

fn safe(line: &str) -> String {
    muster_frameworks::printable(line.as_bytes())
}
