//! Runners of a target that cannot use muster's log: they have their own options, or their own file system.

use std::os::unix::fs::PermissionsExt;

use super::Project;

/// Behaves like wasm-bindgen's runner, with the tests `a` (passes), `b` (fails) and `c` (ignored).
const WASM: &str = r#"#!/bin/sh
shift
case $* in
    *--logfile*) echo "error: unexpected argument '--logfile' found" >&2; exit 1;;
    *--list*) printf '%s: test\n' a b c; exit;;
esac
[ -z "$ONLY_NODE" ] || { echo 'this suite needs a browser'; exit; }
echo 'running 3 tests'
case $1 in
    a) printf 'test a ... ok\n\ntest result: ok. 1 passed; 0 failed; 0 ignored; 2 filtered out\n'; exit;;
    c) printf 'test c ... ignored, later\n\ntest result: ok. 0 passed; 0 failed; 1 ignored; 2 filtered out\n'; exit;;
    '') printf 'test c ... ignored, later\ntest a ... ok\n';;
esac
printf 'test b ... FAIL\n\nfailures:\n\n---- b output ----\n    error output:\n'
printf '        %s\n' 'panicked at src/lib.rs:5:30:' 'reason of b' '' 'Stack:' 'at frame'
printf '\nfailures:\n\n    b\n\ntest result: FAILED. 1 passed; 1 failed; 1 ignored; 0 filtered out\n\nError: Node failed\n'
exit 1
"#;
/// Hides the log from the program, as a container or a virtual machine does.
const CONTAINER: &str = r#"#!/bin/sh
for word; do shift; [ "$last" = --logfile ] && word=/missing/log; last=$word; set -- "$@" "$word"; done
exec "$@"
"#;
const TESTS: &str =
    "#[test] fn a() {}\n#[test] fn b() { panic!(\"reason of b\") }\n#[test] #[ignore = \"later\"] fn c() {}\n";

fn project(runner: &str) -> Project {
    let project = Project::new("killers");
    project.sandbox.write("tests/one.rs", TESTS);
    project.sandbox.write(".cargo/config.toml", "target.'cfg(all())'.runner = './runner'");
    let path = project.sandbox.write("runner", runner);
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).expect("it is ours");
    project
}

fn words(options: &str) -> Vec<&str> {
    options.split(' ').chain(["--", "--test", "one"]).collect()
}

#[test]
fn runner_without_the_log_gives_all_results() {
    for runner in [WASM, CONTAINER] {
        let project = project(runner);
        for options in ["--slots 2", "--retries 1", "--isolate split", "--isolate process"] {
            let done = project.run(&words(options)).exits(1).says("3 selected = 1 passed + 1 skipped + 1 failed");
            let done = done.says("failed: reason of b").does_not_say("logfile").does_not_say("crashed");
            if options == "--slots 2" {
                done.says("1  later").does_not_say("Node failed");
            }
        }
    }
}

#[test]
fn runner_may_skip_a_whole_program() {
    let project = project(WASM);
    for options in ["--slots 2", "--isolate process"] {
        let mut command = project.muster(&words(options));
        command.env("ONLY_NODE", "1");
        let done = project.sandbox.start_command("run", command).wait().exits(0);
        done.says("3 selected = 0 passed + 3 skipped").says("this suite needs a browser");
    }
}

/// `b` needs `a`, and `c` does what is given. All together take longer than a time limit of 2 s.
fn in_container(c: &str) -> Project {
    let project = project(CONTAINER);
    let tests = format!(
        "static A: std::sync::OnceLock<()> = std::sync::OnceLock::new();\n\
         fn work() {{ std::thread::sleep(std::time::Duration::from_millis(750)) }}\n\
         #[test] fn a() {{ A.set(()).unwrap(); work() }}\n#[test] fn b() {{ work(); A.get().unwrap(); }}\n\
         #[test] fn c() {{ work(); {c} }}\n#[test] fn d() {{ A.get().unwrap(); }}\n"
    );
    project.sandbox.write("tests/one.rs", tests);
    project
}

#[test]
fn without_a_log_each_test_has_its_own_time() {
    in_container("").run(&words("--slots 1 --timeout 2s")).exits(0).says("4 selected = 4 passed");
}

#[test]
fn without_a_log_a_slow_check_is_not_stopped() {
    let project = in_container("assert!(A.get().is_none())");
    let done = project.run(&words("--slots 1 --timeout 2s --retries 1")).exits(1);
    done.says("4 selected = 3 passed + 1 failed").does_not_say("preempted");
}

#[test]
fn without_a_log_only_the_guilty_test_is_blamed() {
    for (c, result) in [("std::process::abort()", "crashed"), ("loop { std::thread::park() }", "timed_out")] {
        let project = in_container(c);
        project.run(&words("--slots 1 --timeout 2s")).exits(1);
        let results: Vec<String> = project.ends().into_values().map(|end| end.result).collect();
        assert_eq!(results, ["passed", "passed", result, "passed"]);
    }
}

#[test]
fn without_a_log_a_crash_in_company_counts() {
    let project = in_container("if A.get().is_some() { std::process::abort() }");
    project.sandbox.write(
        "tests/one.rs",
        project.sandbox.read("tests/one.rs").replace("fn d() { A.get().unwrap(); }", "fn d() {}"),
    );
    project.run(&words("--slots 1")).exits(1).says("4 selected = 3 passed + 1 crashed");
}

#[test]
fn container_shows_the_output_of_passing_tests() {
    let project = project(CONTAINER);
    let child = "std::process::Command::new(\"echo\").arg(\"from a child\").status().unwrap();";
    project
        .sandbox
        .write("tests/one.rs", TESTS.replace("fn a() {", &format!("fn a() {{ println!(\"from a\"); {child}")));
    let run = |harness: &[&str]| project.run(&[&words("--slots 2")[..], harness].concat()).exits(1).says("reason of b");
    run(&[]).does_not_say("from a");
    for harness in [&["--", "--nocapture"][..], &["--", "--show-output"], &["--", "--nocapture", "--test-threads=1"]] {
        run(harness).says("from a\n").says("from a child");
    }
}
