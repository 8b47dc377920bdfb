//! Selects some tests of a program with libtest-mimic. That harness takes only one filter, so all others are skipped by
//! name.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use muster_frameworks::cargo::harness_words::Words;
use muster_frameworks::parse::libtest_text::listed_test;
use muster_frameworks::runner_protocol::{Item, Program};

use super::batch::wait;
use super::log::Log;
use super::mimic_log::without_kind;
use crate::child::Process;
use crate::limits::{LIBTEST_NAMES_BYTES_MAX, MIMIC_LIST_BYTES_MAX};
use crate::runner::Runner;
use crate::selection::is_all;

/// Bytes that the system needs for an argument besides its text: a pointer and a final zero.
const ARGUMENT_BYTES: usize = 9;

/// Chooses the arguments for the processes of one batch.
pub(super) struct Selector<'a> {
    program: &'a Program,
    /// Names of all tests of the program, whatever the user has selected. They are listed at the first need.
    names: Option<Vec<String>>,
}

impl<'a> Selector<'a> {
    pub(super) fn new(program: &'a Program) -> Self {
        Self { program, names: None }
    }

    /// Returns the user's words, changed so that they select just `items`, and puts those into the harness's order.
    /// Returns `None` if the program cannot select them.
    pub(super) fn select(
        &mut self,
        runner: &mut Runner,
        log: &mut Log,
        items: &mut [Item],
    ) -> io::Result<Option<Words>> {
        let words = Words::read(&self.program.args);
        if is_all(self.program, items.len()) {
            return Ok(Some(words));
        }
        let mut words = Words { selecting: Vec::new(), last: words.last_without_filters(), ..words };
        if self.names.is_none() {
            self.names = list(runner, self.program, log, &words)?;
        }
        let Some(names) = &self.names else { return Ok(None) };
        let wanted: BTreeSet<&str> = items.iter().map(Item::name).collect();
        let others: Vec<&str> = names.iter().map(String::as_str).filter(|name| !wanted.contains(name)).collect();
        // Before 0.7, libtest-mimic lists the kind of a test, but does not skip by it.
        let mut spellings = vec![others.clone(), others.into_iter().map(without_kind).collect()];
        spellings.dedup();
        for skipped in spellings {
            words.selecting =
                skipped.iter().map(|name| format!("--skip={name}")).chain(["--exact".to_owned()]).collect();
            if words.selecting.iter().map(|word| word.len() + ARGUMENT_BYTES).sum::<usize>() > LIBTEST_NAMES_BYTES_MAX {
                continue;
            }
            // A program may ignore `--skip`, or have other names in each start.
            let selected = list(runner, self.program, log, &words)?.unwrap_or_default();
            let places: BTreeMap<&str, usize> = selected.iter().map(String::as_str).zip(0..).collect();
            if selected.len() == items.len() && places.keys().eq(&wanted) {
                items.sort_by_cached_key(|item| places.get(item.name()).copied());
                return Ok(Some(words));
            }
        }
        Ok(None)
    }
}

/// Returns the tests that these words select. Returns `None` if the program does not list them.
fn list(runner: &mut Runner, program: &Program, log: &mut Log, words: &Words) -> io::Result<Option<Vec<String>>> {
    log.clear()?;
    runner.flush()?;
    let own = ["--list".to_owned(), "--format=terse".to_owned(), format!("--logfile={}", log.path().display())];
    let args = words.selecting.iter().chain(&words.others).chain(&own).chain(&words.last);
    let args: Vec<&str> = args.map(String::as_str).collect();
    let Ok(mut process) = Process::start(program, &args, None, runner.printed.pipe()?) else { return Ok(None) };
    let (mut names, mut bytes, mut has_ended) = (Vec::new(), 0, false);
    while !has_ended {
        has_ended = wait(runner, &process, log)?;
        log.receive()?;
        while let Some(line) = log.line() {
            bytes += line.len() + 1;
            names.extend(listed_test(&String::from_utf8_lossy(&line)).map(str::to_owned));
        }
        if bytes > MIMIC_LIST_BYTES_MAX {
            process.kill();
            return process.wait().map(|_| None);
        }
    }
    Ok((process.wait()?.code == Some(0)).then_some(names))
}
