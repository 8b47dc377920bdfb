//! Chooses the message that says why a test has failed. Go prints `t.Log` and `t.Error` alike, and cleanups often log
//! last. Only the source shows the difference.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use muster_frameworks::parse::{CaseEnd, CaseOutcome, Logged};

use crate::limits::GO_SOURCE_BYTES_MAX;

const ERRORS: [&str; 6] = [".Error(", ".Errorf(", ".Fatal(", ".Fatalf(", "assert.", "require."];
const LOGS: [&str; 2] = [".Log(", ".Logf("];

/// The kind of call on a line of the source. A later variant is more likely to explain a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Call {
    Log,
    /// Another call, such as a helper. Also used if the line cannot be read.
    Unknown,
    Error,
}

impl Call {
    fn of(line: &str) -> Self {
        // `err.Error()` only returns a text, and fails no test.
        let line = line.replace(".Error()", "");
        let has = |words: &[&str]| words.iter().any(|word| line.contains(word));
        match (has(&ERRORS), has(&LOGS)) {
            (true, _) => Self::Error,
            (false, true) => Self::Log,
            (false, false) => Self::Unknown,
        }
    }
}

/// The calls in the files of one package, by line.
#[derive(Default)]
pub(super) struct Sources(BTreeMap<String, Vec<Call>>);

impl Sources {
    /// Gives a failure its likeliest message, and among equal ones the last. `dir` is that of the package.
    pub(super) fn choose_reason(&mut self, end: &mut CaseEnd, dir: &str) {
        if end.outcome != CaseOutcome::Failed || end.earlier.is_empty() {
            return;
        }
        let last = Logged { message: end.message.clone(), file: end.file.clone(), line: end.line };
        let all = std::mem::take(&mut end.earlier).into_iter().chain([last]);
        if let Some(reason) = all.max_by_key(|logged| self.call(logged, dir)) {
            (end.message, end.file, end.line) = (reason.message, reason.file, reason.line);
        }
    }

    fn call(&mut self, logged: &Logged, dir: &str) -> Call {
        let calls = self.0.entry(logged.file.clone()).or_insert_with(|| calls_in(&Path::new(dir).join(&logged.file)));
        (logged.line as usize).checked_sub(1).and_then(|at| calls.get(at).copied()).unwrap_or(Call::Unknown)
    }
}

/// Go names the files of other packages without their directory, so many do not exist here.
fn calls_in(path: &Path) -> Vec<Call> {
    let Some(file) = path.is_file().then(|| File::open(path).ok()).flatten() else { return Vec::new() };
    calls(BufReader::new(file.take(GO_SOURCE_BYTES_MAX)).lines().map_while(Result::ok))
}

fn calls(lines: impl Iterator<Item = String>) -> Vec<Call> {
    let mut calls = Vec::new();
    for line in lines {
        calls.push(Call::of(&line));
        if line.contains(".Fail()") || line.contains(".FailNow()") {
            // With such a call, a message on this line or the one before is an error.
            calls.iter_mut().rev().take(2).filter(|call| **call == Call::Log).for_each(|call| *call = Call::Error);
        }
    }
    calls
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_an_error_is_no_failure() {
        let lines = ["t.Log(err.Error())", "t.Fatal(err.Error())", "require.NoError(t, err)", "check(t, err.Error())"];
        assert_eq!(lines.map(Call::of), [Call::Log, Call::Error, Call::Error, Call::Unknown]);
    }

    #[test]
    fn log_right_before_fail_is_an_error() {
        let lines = ["t.Log(1)", "t.Log(2)", "t.FailNow()"].map(str::to_owned);
        assert_eq!(calls(lines.into_iter()), [Call::Log, Call::Error, Call::Unknown]);
    }
}
