//! Asks test programs for the list of their tests.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::panic::resume_unwind;
use std::path::Path;
use std::process::Command;
use std::thread;

use rustix::fs::{CWD, FileType, Mode, mknodat};

use super::CargoError;
use super::capture::Start;
use super::harness_words::split_options;
use super::manifest::Harness;
use crate::limits::{LIST_ANSWER_MAX, LIST_BYTES_MAX};
use crate::parse::libtest_text::listed_test;
use crate::process::{self, Answer};

/// Byte that ends a list in a pipe. No UTF-8 text contains it.
const END: u8 = 0xff;

/// Program that is asked for its tests.
pub(super) struct ListCommand<'a> {
    pub(super) start: &'a Start,
    /// Command that starts the program, with the user's own runner if there is one.
    pub(super) argv: Vec<String>,
    /// Arguments from the recorded start, without those that only change how the harness prints.
    pub(super) args: Vec<String>,
    pub(super) harness: Harness,
}

/// Asks each of these programs for its tests, several at once. The results are in the order of the programs. `dir` is
/// for files. `None` means that the program has its own harness, which cannot list any tests.
///
/// # Errors
/// Returns the error of the first program that does not answer as expected.
pub(super) fn list_all(asked: &[ListCommand<'_>], dir: &Path) -> Result<Vec<Option<Vec<String>>>, CargoError> {
    let numbered: Vec<(usize, &ListCommand<'_>)> = asked.iter().enumerate().collect();
    let is_alone = asked.len() == 1;
    let first = |(number, asked): &(usize, &ListCommand<'_>)| list(asked, &dir.join(format!("list{number}")), is_alone);
    let answers = process::side_by_side(&numbered, first).into_iter().zip(numbered);
    // Cargo starts one program at a time, so the code before a harness may take a fixed port or directory.
    let settle = |(answer, (number, asked))| match answer {
        Err(_) if !is_alone => list(asked, &dir.join(format!("list{number}-alone")), true),
        answer => answer,
    };
    answers.map(settle).collect()
}

/// Unless the program `is_alone`, each failure of it is an error.
fn list(asked: &ListCommand<'_>, log: &Path, is_alone: bool) -> Result<Option<Vec<String>>, CargoError> {
    if asked.harness == Harness::Standard {
        let answer = ask(asked, &asked.args, Some(log))?;
        // The log contains only the list, without other output of the program. A harness without a log refuses the
        // option.
        let takes_log = answer.status.success();
        let answer = if takes_log { answer } else { ask(asked, &asked.args, None)? };
        let logged = fs::read_to_string(log).unwrap_or_default();
        let tests = if logged.is_empty() { tests_in(&text_of(asked, &answer)?) } else { logged_in(&logged) };
        // As with `#![test_runner]`, or a runner that passes no arguments on.
        let ignores_options = takes_log && tests.is_empty() && !log.exists();
        return Ok((!ignores_options).then_some(tests));
    }
    let fail = |source| CargoError::Io { path: log.to_owned(), source };
    mknodat(CWD, log, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).map_err(|error| fail(error.into()))?;
    let listed = |args: &[String]| -> Result<Vec<String>, CargoError> {
        let (answer, logged) = reading(log, || ask(asked, args, Some(log))).map_err(fail)?;
        let answer = answer?;
        if !is_alone {
            text_of(asked, &answer)?;
        }
        let text = String::from_utf8_lossy(if logged.is_empty() { &answer.stdout } else { &logged });
        Ok(if answer.status.success() { tests_in(&text) } else { Vec::new() })
    };
    let tests = listed(&asked.args)?;
    if !tests.is_empty() || asked.args.is_empty() {
        return Ok(Some(tests).filter(|tests| !tests.is_empty()));
    }
    // The program may have tests of which none was selected.
    Ok((!listed(&[])?.is_empty()).then(Vec::new))
}

/// Calls `work`, and also returns what was written to a named pipe meanwhile. A program may call its harness several
/// times, and each call would empty an ordinary file.
fn reading<T>(pipe: &Path, work: impl FnOnce() -> T) -> io::Result<(T, Vec<u8>)> {
    // Opened for both directions, so that neither side waits for the other to open it.
    let own_end = File::options().read(true).write(true).open(pipe)?;
    let from = File::open(pipe)?;
    thread::scope(|scope| {
        let reader = scope.spawn(move || {
            let mut bytes = Vec::new();
            let mut from = BufReader::new(from);
            from.by_ref().take(LIST_BYTES_MAX).read_until(END, &mut bytes)?;
            if bytes.pop() == Some(END) {
                return Ok(bytes);
            }
            from.skip_until(END)?;
            Err(io::Error::other(format!("the list of tests has more than {LIST_BYTES_MAX} bytes")))
        });
        let done = work();
        // A process that the program has left running may keep the pipe open.
        let told = (&own_end).write_all(&[END]);
        drop(own_end);
        let bytes = reader.join().unwrap_or_else(|panic| resume_unwind(panic))?;
        told.map(|()| (done, bytes))
    })
}

fn ask(asked: &ListCommand<'_>, args: &[String], log: Option<&Path>) -> Result<Answer, CargoError> {
    let ListCommand { start, argv, .. } = asked;
    let fail = |why: String| CargoError::Listing { program: argv.join(" "), why };
    let (program, own) = argv.split_first().ok_or_else(|| fail("it has no name".into()))?;
    let mut command = Command::new(program);
    let (options, last) = split_options(args);
    command.args(own).args(options).args(["--list", "--format", "terse"]);
    if let Some(log) = log {
        command.arg("--logfile").arg(log);
    }
    command.args(last).current_dir(&start.cwd).env_clear().envs(start.env.iter().map(|(key, value)| (key, value)));
    process::ask(&mut command, LIST_ANSWER_MAX, LIST_BYTES_MAX).map_err(|error| fail(error.to_string()))
}

fn text_of(asked: &ListCommand<'_>, answer: &Answer) -> Result<String, CargoError> {
    if answer.status.success() {
        return Ok(String::from_utf8_lossy(&answer.stdout).into_owned());
    }
    let why = format!("{}\n{}", answer.status, String::from_utf8_lossy(&answer.stderr).trim());
    Err(CargoError::Listing { program: asked.argv.join(" "), why })
}

/// Reads lines such as `NAME: test` and `NAME: benchmark`. Other output of the program is ignored.
fn tests_in(text: &str) -> Vec<String> {
    text.lines().filter_map(listed_test).map(str::to_owned).collect()
}

/// Reads lines such as `test NAME` and `bench NAME`, which the standard harness writes to its log.
fn logged_in(text: &str) -> Vec<String> {
    let test = |line: &str| line.split_once(' ').map(|(_, name)| name.to_owned());
    text.lines().filter_map(test).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asks a script for its tests. The script decides by its arguments what to answer.
    fn asked(script: &str, args: &[&str], harness: Harness) -> Result<Option<Vec<String>>, CargoError> {
        let start = Start { cwd: "/".into(), env: vec![("PATH".into(), "/usr/bin:/bin".into())], ..Start::default() };
        let argv: Vec<String> = ["sh", "-c", script, "sh"].map(str::to_owned).into();
        let args = args.iter().map(|arg| (*arg).to_owned()).collect();
        let dir = tempfile::tempdir().expect("a temporary directory");
        list_all(&[ListCommand { start: &start, argv, args, harness }], dir.path()).map(|mut all| all.remove(0))
    }

    /// Each program fails at first, as if the other one had its port.
    #[test]
    fn failed_program_is_asked_again_alone() {
        let script = "echo >>$0; [ $(wc -l <$0) -gt $1 ] && echo 'a: test'";
        let dir = tempfile::tempdir().expect("a temporary directory");
        let cwd = dir.path().to_str().expect("text").to_owned();
        let start = Start { cwd, env: vec![("PATH".into(), "/usr/bin:/bin".into())], ..Start::default() };
        // The standard harness is also asked without a log.
        let asked =
            [("one", "2", Harness::Standard), ("two", "1", Harness::Listing)].map(|(name, failures, harness)| {
                let argv = ["sh", "-c", script, name, failures].map(str::to_owned).into();
                ListCommand { start: &start, argv, args: Vec::new(), harness }
            });
        let listed = list_all(&asked, dir.path()).expect("both list their tests");
        assert_eq!(listed, [Some(vec!["a".to_owned()]), Some(vec!["a".to_owned()])]);
    }

    #[test]
    fn only_tests_and_benches_are_listed() {
        let text = "tests::a: test\nbenches::b: benchmark\nstarting up: fine\n\na b: test\n2 tests, 1 benchmark\n";
        assert_eq!(tests_in(text), ["tests::a", "benches::b", "a b"]);
    }

    #[test]
    fn output_before_the_list_is_ignored() {
        let script =
            "for word; do log=$word; done; printf 'loading... a: test\\n'; printf 'test a\\nbench b\\n' >\"$log\"";
        let tests = asked(script, &[], Harness::Standard).expect("it lists");
        assert_eq!(tests.expect("tests"), ["a", "b"]);
    }

    #[test]
    fn missing_log_is_replaced_by_stdout() {
        let script = "case $* in *--logfile*) exit 2;; esac; echo 'a: test'";
        assert_eq!(asked(script, &[], Harness::Standard).expect("it lists").expect("tests"), ["a"]);
    }

    #[test]
    fn program_that_ignores_options_is_one_test() {
        assert_eq!(asked("echo all is well", &[], Harness::Standard).expect("no error"), None);
        let empty = "for word; do log=$word; done; : >\"$log\"";
        assert_eq!(asked(empty, &[], Harness::Standard).expect("no error"), Some(Vec::new()));
    }

    #[test]
    fn failed_listing_reports_exit_code() {
        let error =
            asked("echo no such option >&2; exit 2", &[], Harness::Standard).expect_err("it failed").to_string();
        assert!(error.contains("no such option") && error.contains("exit status: 2"), "{error}");
    }

    #[test]
    fn each_call_of_a_harness_adds_to_the_list() {
        let script = "for word; do log=$word; done; seq 20000 | sed 's/$/: test/' >\"$log\"; echo 'b: test' >\"$log\"";
        let tests = asked(script, &[], Harness::Listing).expect("it lists").expect("tests");
        assert_eq!((tests.len(), tests[0].as_str(), tests[20_000].as_str()), (20_001, "1", "b"));
    }

    #[test]
    fn harness_without_list_is_one_test() {
        assert_eq!(asked("exit 2", &[], Harness::Listing).expect("no error"), None);
        assert_eq!(asked("exit 0", &["x"], Harness::Listing).expect("no error"), None);
        let script = "case $* in x*) ;; *) echo 'a: test';; esac";
        assert_eq!(asked(script, &["x"], Harness::Listing).expect("no error"), Some(Vec::new()), "none is selected");
    }
}
