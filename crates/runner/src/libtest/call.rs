//! Builds the call of a program with Rust's harness: its arguments, and the number of tests that run at once.

use std::env;
use std::path::Path;

use muster_frameworks::cargo::harness_words::Words;
use muster_frameworks::runner_protocol::Program;

use crate::selection::is_all;

/// Variable with the harness's number of threads. An argument overrides it.
const THREADS_VARIABLE: &str = "RUST_TEST_THREADS";
/// Variable that stops the harness from capturing the output of tests, unless it is 0.
const NOCAPTURE_VARIABLE: &str = "RUST_TEST_NOCAPTURE";

/// Tests that a process runs, and how many of them at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// One test.
    Alone,
    /// These tests, one after another.
    InTurn,
    /// These tests, in parallel: as many as there are slots, unless the user has set a number.
    Together { slots: usize },
}

/// A call of a program.
pub(super) struct Call {
    /// The program as described, except for variables that the harness would obey instead of muster.
    pub(super) program: Program,
    pub(super) args: Vec<String>,
    /// Arguments without muster's own options, for a program that cannot use them.
    pub(super) plain_args: Vec<String>,
    /// Largest number of tests at once.
    pub(super) threads: usize,
    /// True if the output of passing tests is wanted.
    pub(super) shows_output: bool,
    /// True if the tests print directly, one after another.
    pub(super) uncaptured: bool,
    /// True if the process runs all tests that cargo would run.
    pub(super) all: bool,
}

impl Call {
    /// Prepares a call of `program` for the tests with these names. `log`: file for the harness's log.
    pub(super) fn new(program: &Program, names: &[&str], scope: Scope, log: &Path) -> Self {
        let words = Words::read(&program.args);
        let mut program = program.clone();
        let variable = |name: &str| {
            let own = program.env.iter().rev().find(|(key, _)| key == name).map(|(_, value)| value.clone());
            own.or_else(|| env::var(name).ok())
        };
        let (nocapture, threads) =
            (variable(NOCAPTURE_VARIABLE).filter(|value| value != "0"), variable(THREADS_VARIABLE));
        let shows_output = scope != Scope::Alone && (words.shows_output || nocapture.is_some());
        let no_capture = words.no_capture || nocapture.is_some();
        if nocapture.is_some() {
            program.env.push((NOCAPTURE_VARIABLE.to_owned(), "0".to_owned()));
        }
        let all = matches!(scope, Scope::Together { .. }) && is_all(&program, names.len());
        let last = if all { words.last.clone() } else { words.last_without_filters() };
        let mut args = if all { words.selecting } else { names.iter().map(|name| (*name).to_owned()).collect() };
        if !all {
            args.push("--exact".to_owned());
        }
        args.extend(words.others);
        let own_threads = words.threads.iter().map(|threads| format!("--test-threads={threads}"));
        let plain_args = args.iter().cloned().chain(own_threads).chain(last.iter().cloned()).collect();
        args.extend(["--logfile".to_owned(), log.to_string_lossy().into_owned()]);
        let scope = if no_capture && scope != Scope::Alone && names.len() == 1 { Scope::InTurn } else { scope };
        let threads = match scope {
            Scope::Alone => {
                // With one thread the harness prints the test's name before the test runs, in the middle of its output.
                args.extend(["--nocapture", "--test-threads=2"].map(str::to_owned));
                1
            }
            Scope::InTurn => {
                args.push("--test-threads=1".to_owned());
                1
            }
            Scope::Together { slots } => {
                let said = words.threads.clone().or(threads).map(|threads| threads.parse().unwrap_or(slots));
                match (&words.threads, said) {
                    (Some(threads), _) => args.push(format!("--test-threads={threads}")),
                    (None, Some(_)) => {}
                    (None, None) => args.push(format!("--test-threads={slots}")),
                }
                said.unwrap_or(slots)
            }
        };
        // The output of tests that run side by side can only be told apart if it is captured.
        let uncaptured = shows_output && no_capture && threads == 1;
        if shows_output {
            args.push(if uncaptured { "--nocapture" } else { "--show-output" }.to_owned());
        }
        args.extend(last);
        Self { program, args, plain_args, threads, shows_output, uncaptured, all }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(args: &[&str], env: &[(&str, &str)], names: &[&str], scope: Scope) -> Call {
        let args = args.iter().map(|arg| (*arg).to_owned()).collect();
        let env = env.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let program = Program { args, env, tests: 2, ..Program::default() };
        Call::new(&program, names, scope, Path::new("/log"))
    }

    const TOGETHER: Scope = Scope::Together { slots: 4 };

    #[test]
    fn arguments_match_those_of_cargo() {
        let all = call(&["a", "--skip", "b", "--report-time"], &[], &["a1", "a2"], TOGETHER);
        assert_eq!(all.args, ["a", "--skip", "b", "--report-time", "--logfile", "/log", "--test-threads=4"]);
        assert_eq!((all.threads, all.shows_output), (4, false));
        let some = call(&["a"], &[], &["a2"], TOGETHER);
        assert_eq!(some.args, ["a2", "--exact", "--logfile", "/log", "--test-threads=4"]);
    }

    #[test]
    fn plain_arguments_keep_the_users_threads() {
        assert_eq!(call(&["a"], &[], &["a1", "a2"], TOGETHER).plain_args, ["a"]);
        let some = call(&["a", "--test-threads", "1"], &[], &["a2"], TOGETHER);
        assert_eq!(some.plain_args, ["a2", "--exact", "--test-threads=1"]);
    }

    #[test]
    fn words_after_two_dashes_stay_last() {
        let words = ["--", "a", "--db", "-q"];
        let all = call(&words, &[], &["a1", "a2"], TOGETHER);
        assert_eq!(all.args, ["--logfile", "/log", "--test-threads=4", "--", "a", "--db", "-q"]);
        let some = call(&words, &[], &["a2"], TOGETHER);
        assert_eq!(some.args, ["a2", "--exact", "--logfile", "/log", "--test-threads=4", "--", "--db", "-q"]);
    }

    #[test]
    fn user_sets_parallel_test_count() {
        let said = call(&["--test-threads", "3"], &[("RUST_TEST_THREADS", "1")], &["a"], TOGETHER);
        assert_eq!((said.threads, said.args.last().map(String::as_str)), (3, Some("--test-threads=3")));
        let said = call(&[], &[("RUST_TEST_THREADS", "1")], &["a"], TOGETHER);
        assert_eq!((said.threads, said.args.last().map(String::as_str)), (1, Some("/log")));
        let said = call(&["--test-threads", "3"], &[], &["a"], Scope::InTurn);
        assert_eq!((said.threads, said.args.last().map(String::as_str)), (1, Some("--test-threads=1")));
    }

    #[test]
    fn output_is_captured_only_side_by_side() {
        let direct = call(&["--nocapture", "--test-threads=1"], &[], &["a", "b"], TOGETHER);
        assert!(direct.uncaptured && direct.args.ends_with(&["--nocapture".to_owned()]));
        assert!(!call(&["--show-output"], &[], &["a"], TOGETHER).uncaptured);
        let shown = call(&["--nocapture"], &[], &["a", "b"], TOGETHER);
        assert!(shown.shows_output && shown.args.ends_with(&["--show-output".to_owned()]));
        assert!(!shown.args.contains(&"--nocapture".to_owned()));
        let shown = call(&[], &[("RUST_TEST_NOCAPTURE", "1")], &["a"], TOGETHER);
        assert!(shown.shows_output);
        assert_eq!(shown.program.env.last(), Some(&("RUST_TEST_NOCAPTURE".to_owned(), "0".to_owned())));
    }
}
