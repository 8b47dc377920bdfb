//! Runs tests with Rust's test harness. All tests of a program share one process, as under `cargo test`. Otherwise the
//! tests of a batch share one process and run one after another. If a test crashes the process, the remaining tests
//! continue in another process.
//!
//! The harness is started ([`call`]) with a log ([`log`]) that shows each test's result as soon as the test ends. It
//! begins tests in the order of their names, so the tests in flight are known ([`flight`]). It prints the output of
//! failed tests when all tests are over ([`sections`]). So the result of a failed test waits for that. [`mimic`]
//! supports a harness of another project, and [`plain`] programs that cannot use the log.

mod alone;
mod batch;
mod call;
mod flight;
mod log;
mod lost_log;
mod mimic;
mod mimic_log;
mod mimic_selection;
mod output_files;
mod plain;
mod results;
mod sections;
mod stalls;
mod summary;
#[cfg(test)]
mod tests;
mod turns;

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use muster_frameworks::runner_protocol::{Item, Program};

use crate::limits::{AGAIN_MAX, LIBTEST_NAMES_BYTES_MAX, MIMIC_SHARED_TESTS_MIN};
use crate::runner::Runner;
use crate::selection::{is_all, split_off_later};
use crate::unrunnable::not_here;
use batch::BatchProcess;
use call::{Call, Scope};
use log::Log;

/// State that is kept for programs with this harness.
pub(crate) struct Libtest {
    log: Option<Log>,
    /// Names of programs whose harness writes no log.
    without_log: BTreeSet<String>,
    /// Maximum time for a failed test that runs again for its output.
    again_max: Duration,
}

impl Default for Libtest {
    fn default() -> Self {
        Self { log: None, without_log: BTreeSet::new(), again_max: AGAIN_MAX }
    }
}

/// Outcome of a process for its tests.
enum Over {
    /// All tests have results, or the remaining ones continue in another process.
    Whole,
    /// There is no log, and each test must run in a process of its own.
    WithoutLog,
    /// The program has refused muster's arguments, or closed the log. Its tests must run again without them.
    Refused(plain::Cause),
    /// The keeper has killed the process. It also decides about the tests without a result.
    Stopped,
}

impl Libtest {
    /// Executes tests of `program` and reports their results.
    pub(crate) fn execute(
        &mut self,
        runner: &mut Runner,
        program: &Program,
        alone: bool,
        items: Vec<Item>,
    ) -> io::Result<()> {
        let scope = match (alone, program.together) {
            (true, _) => Scope::Alone,
            (false, true) => Scope::Together { slots: runner.slots },
            (false, false) => Scope::InTurn,
        };
        let mut waiting = runner.by_name(items)?;
        // Tokens of tests that were reported as begun.
        let mut begun = BTreeSet::new();
        // Several tests may still share a process without a log, so each such batch tries again.
        let (mut one_by_one, mut refused) = (alone && self.without_log.contains(&program.name), None);
        while let Some(first) = waiting.first_entry() {
            if one_by_one {
                alone::execute(runner, program, &first.remove(), &mut begun, alone::Judged::BySummary)?;
                continue;
            }
            let rest = split_off_later(&mut waiting, program, alone, LIBTEST_NAMES_BYTES_MAX);
            let log = log_of(&mut self.log, runner)?;
            let names: Vec<&str> = waiting.keys().map(String::as_str).collect();
            let call = Call::new(program, &names, scope, log.path());
            if refused.is_none() {
                let printed_bytes = runner.printed.bytes()?;
                let course = BatchProcess::new(&call, scope, self.again_max, &mut waiting, &mut begun, printed_bytes);
                match course.run(runner, log)? {
                    Over::Whole => {}
                    Over::WithoutLog => {
                        self.without_log.insert(program.name.clone());
                        one_by_one = true;
                    }
                    Over::Refused(cause) => refused = Some(cause),
                    Over::Stopped => return Ok(()),
                }
            }
            if let Some(cause) = refused
                && plain::execute(runner, &call, cause, &mut waiting, &mut begun)?.is_break()
            {
                return Ok(());
            }
            waiting.extend(rest);
        }
        Ok(())
    }

    /// Executes tests of a program with its own harness. If that harness can report each result, all tests run in one
    /// process. Otherwise each test runs in its own process and is judged by the exit code.
    pub(crate) fn execute_by_exit_code(
        &mut self,
        runner: &mut Runner,
        program: &Program,
        alone: bool,
        items: Vec<Item>,
    ) -> io::Result<()> {
        let mut begun = BTreeSet::new();
        let is_worth_it = runner.company.is_some() || items.len() >= MIMIC_SHARED_TESTS_MIN;
        if program.together && !alone && (is_worth_it || is_all(program, items.len())) {
            let log = log_of(&mut self.log, runner)?;
            let rest = mimic::execute(runner, program, log, &mut begun, items)?;
            return rest.iter().try_for_each(|item| alone::execute_as_fallback(runner, program, item, &mut begun));
        }
        items.iter().try_for_each(|item| alone::execute(runner, program, item, &mut begun, alone::Judged::ByExitCode))
    }
}

/// Returns the pipe for logs. It is created at the first use.
fn log_of<'a>(log: &'a mut Option<Log>, runner: &Runner) -> io::Result<&'a mut Log> {
    match log {
        Some(log) => Ok(log),
        none => Ok(none.insert(Log::create(&runner.dir.join(format!("log{}", runner.id)))?)),
    }
}
