//! Programs with libtest-mimic of which a process runs only some tests, as after a crash.

use super::Project;

const TESTS: usize = 60;

/// Returns a project with the tests `t0` to `t59`. The first one prepares something, and `special` replaces some others.
/// Each start of the program adds a line to the file `starts`.
fn project(run: &str, special: &[(usize, &str)]) -> Project {
    let project = Project::new("one-process");
    let changes: String = special.iter().map(|(at, body)| format!("tests[{at}].1 = || {{ {body} }};\n")).collect();
    let code = format!(
        "static READY: std::sync::Once = std::sync::Once::new();
        fn main() {{
            let mut starts = std::fs::File::options().create(true).append(true).open(\"starts\").unwrap();
            std::io::Write::write_all(&mut starts, b\"start\\n\").unwrap();
            let names: Vec<String> = (0..{TESTS}).map(|number| format!(\"t{{number}}\")).collect();
            let mut tests: Vec<libtest_mimic::Test> = Vec::new();
            names.iter().for_each(|name| tests.push((name, || Ok(()))));
            tests[0].1 = || Ok(READY.call_once(|| ()));
            {changes}
            libtest_mimic::{run}(&tests)
        }}"
    );
    project.sandbox.write("tests/listed.rs", code);
    project
}

const CRASH: &str = "std::process::abort()";
const HANG: &str = "loop { std::thread::park() }";
const NEEDS_THE_FIRST: &str = "if READY.is_completed() { Ok(()) } else { Err(\"not prepared\".into()) }";

/// Returns the names and results of the tests that have not passed.
fn not_passed(project: &Project) -> Vec<String> {
    let ends = project.ends().into_iter().filter(|(_, end)| end.result != "passed");
    ends.map(|(name, end)| format!("{} {}", name.trim_start_matches("one-process::listed "), end.result)).collect()
}

#[test]
fn lagging_log_blames_only_the_crashed_test() {
    for culprit in [2, 25, TESTS - 1] {
        let project = project("run_lagging", &[(culprit, CRASH)]);
        project.run(&["--slots", "2", "--", "--test", "listed"]).exits(1);
        assert_eq!(not_passed(&project), [format!("t{culprit} crashed")]);
    }
}

#[test]
fn tests_after_a_crash_share_a_process() {
    for slots in ["1", "2"] {
        let project = project("run", &[(5, CRASH), (40, NEEDS_THE_FIRST)]);
        project.run(&["--slots", slots, "--", "--test", "listed"]).exits(1);
        assert_eq!(not_passed(&project), ["t5 crashed"], "{slots} slots");
        let starts = project.sandbox.lines("starts").len();
        assert!(starts < TESTS / 3, "{starts} starts on {slots} slots");
    }
}

#[test]
fn tests_after_a_timeout_share_a_process() {
    let project = project("run", &[(5, HANG), (40, NEEDS_THE_FIRST)]);
    project.run(&["--slots", "1", "--timeout", "2s", "--", "--test", "listed"]).exits(1);
    assert_eq!(not_passed(&project), ["t5 timed_out"]);
    let starts = project.sandbox.lines("starts").len();
    assert!(starts < TESTS / 3, "{starts} starts");
}

#[test]
fn filter_still_holds_after_a_crash() {
    let project = project("run", &[(1, CRASH), (2, "std::fs::write(\"ran\", \"\").map_err(|_| String::new())")]);
    let done = project.run(&["--slots", "1", "--", "--test", "listed", "--", "t1"]).exits(1);
    done.says("11 selected = 10 passed + 1 crashed");
    assert!(!project.sandbox.path("ran").exists(), "t2 was not selected");
}

#[test]
fn every_crashing_test_has_its_result() {
    let all: Vec<_> = (0..TESTS).map(|at| (at, CRASH)).collect();
    let project = project("run", &all);
    for slots in ["1", "2"] {
        project.run(&["--slots", slots, "--", "--test", "listed"]).exits(1).says("60 selected = 0 passed + 60 crashed");
    }
}

fn with_main(main: &str) -> Project {
    let project = Project::new("one-process");
    project.sandbox.write("tests/listed.rs", format!("fn main() {{ {main} }}"));
    project
}

#[test]
fn test_with_a_kind_fails_in_its_own_process() {
    let project = with_main(r#"libtest_mimic::run(&[("[k] a", || Ok(())), ("[k] b", || Err("the reason".into()))])"#);
    let done = project.run(&["--isolate", "process", "--", "--test", "listed"]).exits(1);
    done.says("2 selected = 1 passed + 1 failed").says("the reason").does_not_say("running 0 tests");
}

#[test]
fn tests_with_a_kind_share_a_process() {
    let project = with_main(&format!(
        r#"static READY: std::sync::Once = std::sync::Once::new();
        libtest_mimic::run(&[("[k] t0", || Ok(READY.call_once(|| ()))), ("[k] t1", || {CRASH}), ("[k] t2", || {NEEDS_THE_FIRST})])"#
    ));
    project.run(&["--slots", "1", "--", "--test", "listed"]).exits(1);
    assert_eq!(not_passed(&project), ["[k] t1 crashed"]);
}

#[test]
fn test_that_has_not_run_does_not_pass() {
    let project = with_main(r#"libtest_mimic::run(&[(&format!("t{}", std::process::id()), || Err(String::new()))])"#);
    let done = project.run(&["--isolate", "process", "--infra-retries", "0", "--", "--test", "listed"]).exits(3);
    done.says("1 selected = 0 passed + 1 infra").says("no such test");
}

/// With `--skip`, the program refuses to start, or has one more test, which must not run.
#[test]
fn tests_run_alone_if_skip_does_not_select_them() {
    let more = r#"tests.push(("more", || std::fs::write("ran", "").map_err(|_| String::new())))"#;
    for with_skip in ["std::process::exit(2)", more] {
        let project = with_main(&format!(
            r#"let mut tests: Vec<libtest_mimic::Test> = vec![("t0", || {CRASH}), ("t1", || Ok(())), ("t2", || Err(String::new()))];
            if std::env::args().any(|word| word.starts_with("--skip")) {{ {with_skip} }}
            libtest_mimic::run(&tests)"#
        ));
        project.run(&["--slots", "1", "--", "--test", "listed"]).exits(1).says("[this test ran alone, without");
        assert_eq!(not_passed(&project), ["t0 crashed", "t2 failed"], "{with_skip}");
        assert!(!project.sandbox.path("ran").exists());
    }
}
