//! Adapters: frameworks that a project describes in its `muster.toml`. `docs/adapters.md` explains each key.
//!
//! A command runs one test ([`single`], [`exit_code`]) or several ([`batch`]). It reports events on its standard
//! output, which is read as it arrives, or in a file that is read at its end ([`results`]).

mod batch;
mod exit_code;
mod matching;
mod output;
mod results;
mod single;
mod tally;

use std::io;
use std::path::PathBuf;

use muster_frameworks::adapter::template::{RESULTS_VARIABLE, Values, fill, fill_text};
use muster_frameworks::adapter::{Dialect, Parse};
use muster_frameworks::limits::ADAPTER_BATCH_BYTES_MAX;
use muster_frameworks::parse::Format;
use muster_frameworks::runner_protocol::{Item, Outcome, Program, TestResult};

use crate::child::End;
use crate::process_end::ended_with;
use crate::runner::Runner;
use crate::unrunnable::not_here;

/// Executes tests of an adapter and reports their results.
pub(crate) fn execute(
    runner: &mut Runner,
    program: &Program,
    dialect: &Dialect,
    alone: bool,
    items: Vec<Item>,
) -> io::Result<()> {
    match (dialect.parse, dialect.batch) {
        (Parse::ExitCode, _) => items.iter().try_for_each(|item| exit_code::execute(runner, program, dialect, item)),
        (_, None) => items.iter().try_for_each(|item| single::execute(runner, program, dialect, item)),
        (_, Some(most)) => {
            let mut items = items.into_iter().peekable();
            while items.peek().is_some() {
                let part = part(&mut items, if alone { 1 } else { most });
                batch::execute(runner, program, dialect, part)?;
            }
            Ok(())
        }
    }
}

/// Takes the tests for one process: at most `most`, and only as many as fit into its arguments.
fn part(items: &mut std::iter::Peekable<impl Iterator<Item = Item>>, most: usize) -> Vec<Item> {
    let (mut part, mut bytes) = (Vec::new(), 0);
    while let Some(item) = items.next_if(|item| {
        let fits = part.is_empty() || bytes + item.name().len() < ADAPTER_BATCH_BYTES_MAX;
        part.len() < most && fits
    }) {
        bytes += item.name().len();
        part.push(item);
    }
    part
}

/// A command with all placeholders filled in.
struct Filled {
    program: Program,
    /// File for the results, if the command writes one.
    results: Option<PathBuf>,
}

fn filled(runner: &Runner, program: &Program, dialect: &Dialect, ids: &[&str]) -> Filled {
    let slot = std::env::var("MUSTER_SLOT").unwrap_or_else(|_| "0".to_owned());
    let values = Values { ids, slot: &slot, results: "" };
    let results = (dialect.parse == Parse::Junit).then(|| match &dialect.results {
        Some(path) => PathBuf::from(&program.cwd).join(fill_text(path, values)),
        None => runner.dir.join(format!("results{}.xml", runner.id)),
    });
    let path = results.as_ref().map(|path| path.to_string_lossy().into_owned());
    let values = Values { results: path.as_deref().unwrap_or_default(), ..values };
    let variable = |(key, value): &(String, String)| (key.clone(), fill_text(value, values));
    let own = path.clone().map(|path| (RESULTS_VARIABLE.to_owned(), path));
    let program = Program {
        argv: fill(&program.argv, values),
        env: program.env.iter().map(variable).chain(own).collect(),
        ..program.clone()
    };
    Filled { program, results }
}

/// Returns the format of the command's output, if the results are in that output.
fn format_of(dialect: &Dialect) -> Option<Format> {
    match dialect.parse {
        Parse::Printed(format) => Some(format),
        Parse::ExitCode | Parse::Junit => None,
    }
}

fn not_started(item: &Item, program: &Program, error: &io::Error) -> TestResult {
    let name = program.argv.first().map_or("a program without a name", String::as_str);
    not_here(item, format!("cannot start {name}: {error}"))
}

/// Returns the result of a test whose process crashed.
fn crashed(item: &Item, end: End) -> TestResult {
    ended_with(TestResult { token: item.token, outcome: Outcome::Crashed, ..TestResult::default() }, end)
}

#[cfg(test)]
mod tests;
