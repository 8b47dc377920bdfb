//! Go's test programs. A batch of tests shares one process, as with `go test`: in Go's order, and in parallel if the
//! tests ask for it. If a test crashes the process, the remaining tests continue in another one.
//!
//! With `-test.v` the program reports events on its output. [`batch`] is one process of the program, [`test`] is one
//! test, and [`flags`] reads the arguments that `go test` gave the program.

mod attributes;
mod batch;
mod coverage;
mod flags;
mod main_output;
mod meanwhile;
mod reason;
mod subtest_logs;
mod test;
#[cfg(test)]
mod tests;
mod time_limit;
mod whole;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use muster_frameworks::go::arguments::first_argument;
use muster_frameworks::go::pattern;
use muster_frameworks::runner_protocol::{Item, Program};

use crate::limits::GO_NAMES_BYTES_MAX;
use crate::runner::Runner;
use crate::selection::{is_all, split_off_later};
use batch::BatchProcess;
use flags::TestFlags;
use test::Test;
use time_limit::TimeLimit;

/// Option that selects the tests.
const RUN: &str = "-test.run=";
/// Option that skips all tests after a failure.
const FAIL_FAST: &str = "-test.failfast=true";
/// Option for the file to which a process writes its coverage.
const PROFILE: &str = "-test.coverprofile=";

/// Executes tests of `program` and reports their results.
pub(crate) fn execute(runner: &mut Runner, program: &Program, alone: bool, items: Vec<Item>) -> io::Result<()> {
    let mut program = program.clone();
    if runner.company.is_some() {
        // The failure of a companion counts for nothing, so it must not skip the tests that need a result.
        program.argv.retain(|word| word != FAIL_FAST);
    }
    let program = &program;
    let (asked, mut named) = (TestFlags::of(program), runner.by_name(items)?);
    let profile = asked.profile.as_ref().map(|_| coverage::own(runner));
    // A test without a name stands for the whole package.
    if let Some(item) = named.remove("") {
        let mut program = told(program, &asked, profile.as_deref(), std::iter::once(""));
        let _dir = coverage::give_dir(runner, &mut program)?;
        whole::execute(runner, &program, &asked, &item)?;
    }
    let mut tests: BTreeMap<String, Test> =
        named.into_iter().map(|(name, item)| (name, Test::new(item, alone || asked.verbose))).collect();
    let timeout_ms = tests.values().map(|test| test.item.timeout_ms).max().unwrap_or(0);
    while !tests.is_empty() {
        let rest = split_off_later(&mut tests, program, alone, GO_NAMES_BYTES_MAX);
        let mut program = told(program, &asked, profile.as_deref(), tests.keys().map(String::as_str));
        let _dir = coverage::give_dir(runner, &mut program)?;
        let limit = TimeLimit::new(asked.timeout, Duration::from_millis(timeout_ms), Instant::now());
        if BatchProcess::new(&program, &asked, alone, limit, &mut tests).run(runner)?.is_break() {
            break;
        }
        tests.extend(rest);
    }
    Ok(())
}

/// Returns the program with arguments that select these tests. They come before all others, because the program ignores
/// options after the first word that is not an option. An existing pattern keeps its part for subtests. `profile`: file
/// for the coverage.
fn told<'a>(
    program: &Program,
    asked: &TestFlags,
    profile: Option<&Path>,
    names: impl Iterator<Item = &'a str>,
) -> Program {
    let mut told = program.clone();
    let mut own = None;
    told.argv.retain(|word| match word.strip_prefix(RUN) {
        Some(pattern) => {
            own = Some(pattern.to_owned());
            false
        }
        // Remove these options: the program would use the last value.
        None => !(word.starts_with(PROFILE) || asked.marked && word == "-test.v=true"),
    });
    let names: Vec<&str> = names.collect();
    let run =
        if is_all(program, names.len()) { own } else { Some(pattern::narrowed(&own.unwrap_or_default(), &names)) };
    let profile = profile.map(|path| format!("{PROFILE}{}", path.display()));
    let at = first_argument(&program.argv);
    told.argv.splice(at..at, run.map(|run| format!("{RUN}{run}")).into_iter().chain(profile));
    told
}
