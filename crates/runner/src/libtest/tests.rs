//! Tests this dialect with scripts in place of Rust's harness. They check the messages to the keeper and the tests'
//! outputs.

use super::*;
use crate::testing::{Transcript, run_script};

/// Reads the arguments as the harness does: the log's path into `$log`, and the names into `$names`.
const HARNESS: &str = "log=; names=
    while [ $# -gt 0 ]; do case $1 in --logfile) log=$2; shift;; --*) ;; *) names=\"$names $1\";; esac; shift; done
    entry() { echo \"$*\" >> \"$log\"; }\n";

fn told_of(script: &str, names: &[&str]) -> Transcript {
    told_within(AGAIN_MAX, script, names)
}

fn told_within(again_max: Duration, script: &str, names: &[&str]) -> Transcript {
    run_script(&(HARNESS.to_owned() + script), names, |runner, program, items| {
        Libtest { again_max, ..Libtest::default() }.execute(runner, program, false, items)
    })
}

#[test]
fn log_decides_sections_give_output() {
    let script = "echo; echo 'running 3 tests'; echo 'test a ... ok'; entry ok a
        echo 'test b ... FAILED'; entry failed b; echo 'test c ... ignored'; entry ignored: slow c
        echo; echo failures:; echo; echo '---- b stdout ----'; echo; echo \"thread 'b' (1) panicked at src/x.rs:3:5:\"
        echo no; echo; echo failures:; echo '    b'; echo; echo 'test result: FAILED. 1 passed; 1 failed;'; exit 101";
    let told = told_of(script, &["a", "b", "c"]);
    let wanted = [
        "start 1",
        "result 1 passed",
        "start 2",
        "result 2 failed failed (more)",
        "start 3",
        "result 2 failed no",
        "result 3 skipped slow",
    ];
    assert_eq!(told.said, wanted);
    assert_eq!(told.outputs, ["", "\nthread 'b' (1) panicked at src/x.rs:3:5:\nno\n\n", ""]);
}

#[test]
fn failure_without_output_runs_once() {
    let script = "[ -n \"$log\" ] || exit 9; entry failed a; entry failed b
        printf '\\nfailures:\\n\\n---- b stdout ----\\nError: 1\\n\\nfailures:\\n    a\\n    b\\n\\ntest result: FAILED.\\n'; exit 101";
    let told = told_of(script, &["a", "b"]);
    assert_eq!(told.said[4..], ["result 1 failed failed", "result 2 failed Error: 1"]);
}

/// A shell opens that name anew, and would empty a file.
#[test]
fn output_survives_a_redirection_to_stderr() {
    let script = "printf 'test a ... '; echo first; echo second >/dev/stderr; echo FAILED; entry failed a
        printf '\\nfailures:\\n\\n---- a stdout ----\\nError: 1\\n\\nfailures:\\n    a\\n\\ntest result: FAILED.\\n'; exit 101";
    assert_eq!(told_of(script, &["a"]).outputs, ["first\nsecond\nError: 1\n\n"]);
}

#[test]
fn failure_of_a_child_is_not_that_of_its_test() {
    let told = told_of("entry failed a; entry ok a; entry ok b; echo 'test result: ok. 2 passed'; echo", &["a", "b"]);
    assert_eq!(told.said[3..], ["result 1 passed", "result 2 passed"]);
}

#[test]
fn other_tests_continue_after_crash() {
    let script = "case $names in *b*) ;; *) echo 'test c ... ok'; entry ok c; echo 'test result: ok. 1 passed'; exit;; esac
        echo 'warning: `--logfile` is deprecated'; echo; echo 'running 3 tests'; printf 'test a ... '; echo ok; entry ok a
        printf 'test b ... '; echo last words; kill -SEGV $$";
    let told = told_of(script, &["a", "b", "c"]);
    assert_eq!(told.said[..2], ["start 1", "result 1 passed"]);
    assert_eq!(told.said[2..], ["start 2", "result 2 crashed", "start 3", "result 3 passed"]);
    assert_eq!(told.outputs, ["", "last words\n", ""]);
}

#[test]
fn crashed_test_keeps_long_output() {
    let script = "echo; echo 'running 1 test'; printf 'test a ... '; yes words | head -c 600000; kill -SEGV $$";
    let told = told_of(script, &["a"]);
    assert_eq!(told.said, ["start 1", "result 1 crashed"]);
    assert!(told.outputs[0].starts_with("words\nwords\n") && told.outputs[0].len() == 600_000);
}

#[test]
fn without_log_each_test_runs_alone() {
    let script = "[ -z \"$log\" ] || { echo \"error: Unrecognized option: 'logfile'\"; exit 104; }
        case $names in
            ' a') yes | head -c 600000; echo 'test a ... ok'; echo 'test result: ok. 1 passed; 0 failed; 0 ignored;';;
            ' b') echo 'test result: FAILED. 0 passed; 1 failed;'; exit 101;;
            ' c') echo 'running 1 test'; exit 0;;
            *) echo 'test result: ok. 0 passed;';;
        esac";
    let told = told_of(script, &["a", "b", "c", "d"]);
    let results: Vec<&str> = told.said.iter().map(String::as_str).filter(|line| line.starts_with("result")).collect();
    let not_here = "result 4 env its program has no such test: was it rebuilt?";
    assert_eq!(results, ["result 1 passed", "result 2 failed failed", "result 3 crashed", not_here]);
    assert_eq!(told.said.iter().filter(|line| line.starts_with("start")).count(), 4, "each begins once");
}

#[test]
fn ignored_test_of_a_child_does_not_hide_a_crash() {
    let script = "[ -z \"$log\" ] || { echo \"error: Unrecognized option: 'logfile'\"; exit 104; }
        echo 'test result: ok. 0 passed; 0 failed; 1 ignored;'; exit 3";
    assert_eq!(told_of(script, &["a"]).said, ["start 1", "result 1 crashed"]);
}

#[test]
fn missing_test_is_reported_as_env() {
    let told = told_of("echo 'running 1 test'; entry ok a; echo 'test result: ok. 1 passed'", &["a", "b"]);
    assert_eq!(told.said[..2], ["start 1", "result 1 passed"]);
    assert!(told.said[3].starts_with("result 2 env") && told.said[3].contains("has no test b"), "{:?}", told.said);
}

#[test]
fn duplicate_test_name_gives_env() {
    let told = told_of("entry ok a; echo 'test result: ok. 1 passed'", &["a", "a"]);
    let twin = "result 2 env another test of its batch has the same name";
    assert_eq!(told.said, ["start 2", twin, "start 1", "result 1 passed"]);
}

/// In a batch, `a` fails and prints something that bypasses the capture. Then `b` crashes the process.
const DIES: &str =
    "[ -z \"$log\" ] || { echo 'test a ... of the batch'; entry failed a; echo 'test b ... '; kill -SEGV $$; }\n";

#[test]
fn failure_reruns_for_missing_output() {
    let again = "echo \"thread 'a' (1) panicked at x.rs:1:2:\"; echo no
        echo; echo 'test a ... FAILED'; echo 'test result: FAILED.'; exit 101";
    let told = told_of(&(DIES.to_owned() + again), &["a", "b"]);
    assert_eq!(told.said[..3], ["start 1", "result 1 failed failed (more)", "start 2"]);
    assert_eq!(told.said[3..], ["result 1 failed no", "result 2 crashed"]);
    assert!(told.outputs[0].starts_with("thread 'a'"), "and of the batch nothing is left: {}", told.outputs[0]);
}

#[test]
fn hanging_rerun_leaves_test_failed() {
    let told = told_within(Duration::from_millis(50), &(DIES.to_owned() + "exec sleep 1000"), &["a", "b"]);
    let why = "failed among other tests in a process that died; run again for its output, it did not end";
    assert_eq!(told.said[3..], [format!("result 1 failed {why}"), "result 2 crashed".to_owned()]);
}
