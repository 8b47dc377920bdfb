//! Lists the tests of a program. muster reads their names from the source of the program's `main`, so `TestMain` runs
//! only for the tests. If Go has left no source, the program itself lists them.

use std::fs;
use std::path::Path;
use std::process::Command;

use regex::Regex;

use super::arguments::Arguments;
use super::capture::MAIN;
use super::stop::Stop;
use crate::capture::Start;
use crate::limits::{LIST_ANSWER_MAX, LIST_BYTES_MAX};
use crate::process;

/// Returns the selected tests, in Go's order.
pub(super) fn list(start: &Start, arguments: &Arguments, stop: &Stop) -> Result<Vec<String>, String> {
    let (meant, skipped, wrapper) = (arguments.listed(), arguments.skipped(), &arguments.wrapper);
    match named(start, &meant, &skipped) {
        // Go starts such a program, too, and its `init` may fail. With coverage, the caller starts it.
        Some(tests) if tests.is_empty() && !has_main(start) && !arguments.covers => {
            return ask(start, wrapper, "^$", stop).map(|_| tests);
        }
        Some(tests) => return Ok(tests),
        None => {}
    }
    let mut tests = ask(start, wrapper, &meant, stop)?;
    let asked = |(pattern, is_whole): &(String, bool)| Ok((ask(start, wrapper, pattern, stop)?, *is_whole));
    let skipped = skipped.iter().map(asked).collect::<Result<Vec<_>, String>>()?;
    tests.retain(|test| !skipped.iter().find(|(names, _)| names.contains(test)).is_some_and(|(_, is_whole)| *is_whole));
    Ok(tests)
}

/// Returns true if the program has a `TestMain`. It runs even if no test is selected, and may fail.
pub(super) fn has_main(start: &Start) -> bool {
    source_of(start).is_some_and(|main| main.contains(".TestMain(m)"))
}

/// Returns true if the program has no tests at all, selected or not.
pub(super) fn has_no_tests(start: &Start) -> bool {
    source_of(start).is_some_and(|main| tests_of_main(&main) == Some(Vec::new()))
}

fn source_of(start: &Start) -> Option<String> {
    fs::read_to_string(Path::new(start.program.as_deref()?).with_file_name(MAIN)).ok()
}

/// Returns the selected tests that `main` names. Returns `None` if `main` or a pattern is not understood.
fn named(start: &Start, meant: &str, skipped: &[(String, bool)]) -> Option<Vec<String>> {
    let main = source_of(start)?;
    let compiled = |(pattern, is_whole): &(String, bool)| Some((Regex::new(pattern).ok()?, *is_whole));
    let (meant, skipped) = (Regex::new(meant).ok()?, skipped.iter().map(compiled).collect::<Option<Vec<_>>>()?);
    let is_skipped =
        |name: &str| skipped.iter().find(|(skip, _)| skip.is_match(name)).is_some_and(|(_, is_whole)| *is_whole);
    let is_meant = |name: &String| meant.is_match(name) && !is_skipped(name);
    Some(tests_of_main(&main)?.into_iter().filter(is_meant).collect())
}

/// Returns the names in the lists of tests, fuzz tests and examples. Each name begins a line: `{"TestA",
/// _test.TestA},`.
fn tests_of_main(text: &str) -> Option<Vec<String>> {
    let mut tests = Vec::new();
    for list in [
        "tests = []testing.InternalTest{",
        "fuzzTargets = []testing.InternalFuzzTarget{",
        "examples = []testing.InternalExample{",
    ] {
        let (_, list) = text.split_once(&format!("\nvar {list}\n"))?;
        let (list, _) = list.split_once("\n}\n")?;
        let name = |line: &str| Some(line.trim().strip_prefix("{\"")?.split_once('"')?.0.to_owned());
        tests.extend(list.lines().filter_map(name));
    }
    Some(tests)
}

fn ask(start: &Start, wrapper: &[String], pattern: &str, stop: &Stop) -> Result<Vec<String>, String> {
    let printed = run(start, wrapper, &[format!("-test.list={pattern}")], stop)?;
    Ok(tests_in(&String::from_utf8_lossy(&printed)))
}

/// Runs the program with more `flags`, and returns its standard output. Fails unless it exits with 0.
pub(super) fn run(start: &Start, wrapper: &[String], flags: &[String], stop: &Stop) -> Result<Vec<u8>, String> {
    let mut words = wrapper.iter().chain(&start.program);
    let mut command = Command::new(words.next().ok_or("it has no name")?);
    command.args(words);
    // These flags come first, because the program reads no flags after the first other argument.
    command.args(flags).args(&start.args);
    command.current_dir(&start.cwd).env_clear().envs(start.env.iter().map(|(key, value)| (key, value)));
    let answer = process::ask_unless(&mut command, LIST_ANSWER_MAX, LIST_BYTES_MAX, &|| stop.is_asked());
    let answer = answer.map_err(|error| error.to_string())?;
    if !answer.status.success() {
        return Err(answer.status.to_string());
    }
    Ok(answer.stdout)
}

/// Reads one name per line. Benchmarks and other output of the program are ignored.
fn tests_in(text: &str) -> Vec<String> {
    text.lines().filter(|line| is_test(line)).map(str::to_owned).collect()
}

/// Applies Go's rule for names: `Test`, and then anything except a lowercase letter.
fn is_test(name: &str) -> bool {
    let rest = ["Test", "Example", "Fuzz"].iter().find_map(|word| name.strip_prefix(word));
    rest.is_some_and(|rest| {
        !rest.starts_with(char::is_lowercase) && rest.chars().all(|char| char.is_alphanumeric() || char == '_')
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn benchmarks_are_not_listed() {
        let text = "starting\nTestA\nTest\nTestify\nTest_x\nBenchmarkB\nExampleT_M\nFuzzÄ\nTests done\nok  \tm\t0.1s\n";
        assert_eq!(tests_in(text), ["TestA", "Test", "Test_x", "ExampleT_M", "FuzzÄ"]);
    }

    const SOURCE: &str = "package main\n\nvar tests = []testing.InternalTest{\n\n\t{\"TestA\", _test.TestA},\n\n\t\
        {\"TestB\", _xtest.TestB},\n\n}\n\nvar benchmarks = []testing.InternalBenchmark{\n\n\t{\"BenchmarkA\", _test.BenchmarkA},\n\n}\n\n\
        var fuzzTargets = []testing.InternalFuzzTarget{\n\n}\n\nvar examples = []testing.InternalExample{\n\n\t\
        {\"ExampleA\", _test.ExampleA, \"{\\\"x\\\"}\\n\", false},\n\n}\n\nfunc main() {\n}\n";

    #[test]
    fn main_source_names_the_tests() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        fs::write(dir.path().join(MAIN), SOURCE).expect("writable");
        let program = dir.path().join("a.test").to_str().map(str::to_owned);
        let start = Start { program, ..Start::default() };
        let list = |run: Option<&str>, skip: Option<&str>| {
            let (run, skip) = (run.map(str::to_owned), skip.map(str::to_owned));
            list(&start, &Arguments { run, skip, ..Arguments::default() }, &Stop::default())
        };
        assert_eq!(list(None, None).expect("named"), ["TestA", "TestB", "ExampleA"]);
        assert_eq!(list(Some("A$/x"), Some("^Ex")).expect("named"), ["TestA"]);
        assert_eq!(list(None, Some("TestA/x|Test")).expect("named"), ["TestA", "ExampleA"]);
        assert_eq!(list(None, Some("Test|TestA/x")).expect("named"), ["ExampleA"]);
        list(Some("(?<"), None).expect_err("then the program is asked, which is not there");
    }

    #[test]
    fn failed_listing_has_exit_status() {
        let start = Start { program: Some("/bin/false".into()), cwd: "/".into(), ..Start::default() };
        assert_eq!(list(&start, &Arguments::default(), &Stop::default()), Err("exit status: 1".to_owned()));
    }
}
