//! Tests of Go's dialect with scripts in place of Go programs. They check the messages to the keeper.

use super::*;
use crate::testing::run_script;

/// Runs `script` for these tests, with the pattern as its first argument. Returns the messages about each test.
fn told_of(script: &str, names: &[&str]) -> Vec<String> {
    told_with(&[], script, names)
}

/// Like `told_of`, with additional arguments of `go test`.
fn told_with(flags: &[&str], script: &str, names: &[&str]) -> Vec<String> {
    let execute = |runner: &mut Runner, program: &Program, items| {
        let mut program = program.clone();
        program.argv.extend(flags.iter().map(|flag| (*flag).to_owned()));
        execute(runner, &program, false, items)
    };
    run_script(script, names, execute).said
}

#[test]
fn starts_and_results_follow_output() {
    let script = "echo '=== RUN   TestA'; echo '--- PASS: TestA (0.00s)'; echo '=== RUN   TestB'; \
        echo '    b_test.go:4: got 1'; echo '--- FAIL: TestB (0.00s)'; echo FAIL; exit 1";
    let wanted = ["start 1", "result 1 passed", "start 2", "result 2 failed got 1"];
    assert_eq!(told_of(script, &["TestA", "TestB"]), wanted);
}

#[test]
fn crash_suspects_all_tests_in_flight() {
    let script =
        "case $1 in *TestA*) ;; *) echo '=== RUN   TestC'; echo '--- PASS: TestC (0.00s)'; echo PASS; exit;; esac
        for name in TestA TestB TestC; do echo \"=== RUN   $name\"; echo \"=== PAUSE $name\"; done
        echo '=== CONT  TestA'; echo '=== CONT  TestB'; exit 4";
    let wanted = ["start 1", "start 2", "result 1 suspect", "result 2 suspect", "start 3", "result 3 passed"];
    assert_eq!(told_of(script, &["TestA", "TestB", "TestC"]), wanted);
}

#[test]
fn panic_fails_only_its_own_test() {
    let script = "case $1 in *TestA*) ;; *) echo '=== RUN   TestB'; echo '--- PASS: TestB (0.00s)'; echo PASS; exit;; esac
        for name in TestA TestB; do echo \"=== RUN   $name\"; echo \"=== PAUSE $name\"; done
        echo '=== CONT  TestA'; echo '=== CONT  TestB'; echo '--- FAIL: TestA (0.00s)'; echo 'panic: e [recovered]'; exit 2";
    let wanted = ["start 1", "start 2", "result 1 failed panic: e", "result 2 passed"];
    assert_eq!(told_of(script, &["TestA", "TestB"]), wanted);
}

#[test]
fn missing_test_is_reported_as_env() {
    let said = told_of("echo 'testing: warning: no tests to run'; echo PASS", &["TestA"]);
    assert!(said.len() == 2 && said[1].starts_with("result 1 env") && said[1].contains("no such test"), "{said:?}");
}

#[test]
fn exit_failure_fails_the_last_test() {
    let script = "echo '=== RUN   TestA'; echo '--- PASS: TestA (0.00s)'; echo PASS; echo 'a leak'; exit 1";
    let said = told_of(script, &["TestA"]);
    assert_eq!(said[1], "result 1 failed after its tests, the program ended with exit code 1: a leak");
}

#[test]
fn early_death_restarts_are_limited() {
    let said = told_of("echo 'panic: no database'; exit 2", &["TestA", "TestB"]);
    assert_eq!(said.iter().filter(|line| line.contains("crashed") && line.contains("no database")).count(), 2);
}

/// Like `told_of` for one test, with a limit that begins at the first output.
fn told_within(max: Duration, rounds: usize, script: &str) -> Vec<String> {
    let execute = |runner: &mut Runner, program: &Program, mut items: Vec<Item>| {
        let mut tests = BTreeMap::from([("TestA".to_owned(), Test::new(items.remove(0), false))]);
        let (mut asked, limit) = (TestFlags::of(program), TimeLimit::BetweenTests { since: None, max });
        asked.rounds = rounds;
        BatchProcess::new(program, &asked, false, limit, &mut tests).run(runner).map(drop)
    };
    run_script(script, &["TestA"], execute).said
}

#[test]
fn hang_before_the_tests_fails_them() {
    for wait in ["exec sleep 1000", "while :; do echo no database; done"] {
        let said = told_within(Duration::ZERO, 1, &format!("echo connecting; {wait}"));
        assert!(said[1].starts_with("result 1 failed") && said[1].contains("no test began or ended"), "{said:?}");
    }
}

#[test]
fn hang_after_the_tests_fails_the_last_one() {
    let script = r"printf '%s\n' '=== RUN   TestA' '--- PASS: TestA (0.00s)' PASS >all; cat all; exec sleep 1000";
    let said = told_within(Duration::from_millis(100), 1, script).pop().expect("a result");
    assert!(said.starts_with("result 1 failed after its tests") && said.contains("no test began or ended"), "{said}");
}

#[test]
fn hang_in_a_later_round_fails_its_test() {
    let script = r"printf '%s\n' '=== RUN   TestA' '--- PASS: TestA (0.00s)' '=== RUN   TestA' >all
        cat all; exec sleep 1000";
    let said = told_within(Duration::ZERO, 2, script).pop().expect("a result");
    assert!(said.starts_with("result 1 failed no test began or ended"), "{said}");
}

#[test]
fn duplicate_test_name_gives_env() {
    let script = "echo '=== RUN   TestA'; echo '--- PASS: TestA (0.00s)'; echo PASS";
    let said = told_of(script, &["TestA", "TestA"]);
    assert_eq!(
        said,
        ["start 2", "result 2 env another test of its batch has the same name", "start 1", "result 1 passed"]
    );
}

const PASSES: &str = "passes() { echo \"=== RUN   $1\"; echo \"--- PASS: $1 (0.00s)\"; }; ";
const FAILS: &str = "fails() { echo \"=== RUN   $1\"; echo \"--- FAIL: $1 (0.00s)\"; }; ";

#[test]
fn result_comes_after_the_last_round() {
    let script = format!("{PASSES}{FAILS}passes TestA; passes TestB; passes TestA; fails TestB; echo FAIL; exit 1");
    let said = told_with(&["-test.count=2"], &script, &["TestA", "TestB"]);
    let first = ["start 1", "result 1 suspect (more)", "start 2", "result 2 suspect (more)"];
    assert_eq!(said, [&first[..], &["result 1 passed", "result 2 failed failed"]].concat());
}

#[test]
fn failfast_skips_what_was_not_run() {
    let script = format!("{FAILS}fails TestA; echo FAIL; exit 1");
    let said = told_with(&["-test.failfast=true"], &script, &["TestA", "TestB"]);
    assert_eq!(said[3], "result 2 skipped not run: TestA failed, and -failfast is set");
}

#[test]
fn timeout_fails_only_running_test() {
    let script = format!(
        "{PASSES}case $1 in *TestA*) ;; *) passes TestB; echo PASS; exit;; esac
        echo '=== RUN   TestA'; echo 'panic: test timed out after 1s'; exit 2"
    );
    let wanted = ["start 1", "result 1 failed test timed out after 1s", "start 2", "result 2 passed"];
    assert_eq!(told_with(&["-test.timeout=1s"], &script, &["TestA", "TestB"]), wanted);
}

#[test]
fn clean_exit_skips_unreported_tests() {
    let said = told_of("echo 'needs a database'; exit 0", &["TestA"]);
    let why = "its program ended with exit code 0 before it reported a test: needs a database";
    assert_eq!(said, ["start 1", &format!("result 1 skipped {why}")]);
}

fn argv(words: &[&str]) -> Vec<String> {
    let program = Program { argv: words.iter().map(|word| (*word).to_owned()).collect(), ..Program::default() };
    let asked = TestFlags::of(&program);
    told(&program, &asked, asked.profile.as_ref().map(|_| Path::new("/own")), ["TestA", "TestÄ"].into_iter()).argv
}

#[test]
fn test_names_precede_other_arguments() {
    assert_eq!(argv(&["/b", "-test.v=true", "x"]), ["/b", "-test.run=^(TestA|TestÄ)$", "-test.v=true", "x"]);
}

#[test]
fn process_gets_own_profile_and_marks() {
    let words = ["/b", "-test.v=test2json", "-test.coverprofile=/all", "-test.v=true"];
    let told = ["/b", "-test.run=^(TestA|TestÄ)$", "-test.coverprofile=/own", "-test.v=test2json"];
    assert_eq!(argv(&words), told);
}

#[test]
fn what_is_asked_of_subtests_is_kept() {
    assert_eq!(argv(&["/b", "-test.run=/sub/[/]x"]), ["/b", "-test.run=^(TestA|TestÄ)$/sub/[/]x"]);
    assert_eq!(argv(&["/b", "-test.run=TestA"]), ["/b", "-test.run=^(TestA|TestÄ)$"]);
}
