//! Tests that take the descriptor of the harness's log, as tests of socket activation and of daemons do.

use super::Project;

const CLOSES: &str = "for fd in 3..64 { close(fd); }";
const REPLACES: &str = "dup2(std::os::fd::IntoRawFd::into_raw_fd(std::fs::File::create(\"/dev/null\").unwrap()), 3);";

/// Returns a project whose test `a` fails only the first time, and whose test `b` does `takes`.
fn project(takes: &str) -> Project {
    let project = Project::new("killers");
    let tests = format!(
        "#![allow(unused)]\nextern \"C\" {{ fn close(fd: i32) -> i32; fn dup2(from: i32, to: i32) -> i32; }}\n\
         #[test] fn a() {{ assert!(std::fs::create_dir(\"ran\").is_err(), \"first time\") }}\n\
         #[test] fn b() {{ unsafe {{ {takes} }} }}\n\
         #[test] fn c() {{ panic!(\"reason of c\") }}\n\
         #[test] #[ignore] fn d() {{}}\n\
         #[test] fn e() {{}}\n"
    );
    project.sandbox.write("tests/one.rs", tests);
    project
}

#[test]
fn lost_log_changes_no_result() {
    for takes in [CLOSES, REPLACES] {
        let project = project(takes);
        for options in ["--slots 1", "--isolate split", "--isolate process"] {
            let words: Vec<&str> = options.split(' ').chain(["--", "--test", "one"]).collect();
            let done = project.run(&words).exits(1).says("5 selected = 2 passed + 1 skipped + 2 failed");
            let done = done.says("failed: reason of c").does_not_say("RETRY");
            if (takes, options) == (CLOSES, "--slots 1") {
                done.says("this test program ran twice");
            }
            std::fs::remove_dir(project.sandbox.path("ran")).expect("`a` has made it");
        }
    }
}

#[test]
fn failure_before_a_closed_log_counts_once() {
    let project = project(CLOSES);
    let tests = project.sandbox.read("tests/one.rs").replace("is_err()", "is_ok() && false").replace("panic!", "drop");
    project.sandbox.write("tests/one.rs", tests);
    project.run(&["--slots", "1", "--", "--test", "one"]).exits(1).says("5 selected = 3 passed + 1 skipped + 1 failed");
}
