//! Programs that fail although their tests pass, as under a sanitizer or valgrind. Only their output says why.

use super::Project;

/// The report comes partly during a test, and partly after the harness's last line.
const CHECKER: &str = r#"
extern "C" { fn atexit(handler: extern "C" fn()) -> i32; fn _exit(code: i32) -> !; fn close(fd: i32) -> i32; }
fn report(text: &str) { std::io::Write::write_all(&mut std::io::stderr(), text.as_bytes()).unwrap() }
extern "C" fn at_exit() { report("3 bytes leaked\n"); unsafe { _exit(23) } }
fn leak() { report("invalid read\n"); unsafe { atexit(at_exit) }; }
"#;

#[track_caller]
fn assert_shows_report(project: &Project, line: &str) {
    let done = project.run(&Vec::from_iter(line.split(' '))).exits(1).says("the program ended with exit code 23");
    let shown = |text: &str| done.stdout.lines().filter(|line| line.ends_with(text)).count();
    assert_eq!((shown("invalid read"), shown("3 bytes leaked")), (1, 1), "{line}:\n{}", done.stdout);
    done.does_not_say("test result:").does_not_say("... ok");
}

fn with_tests(tests: &str) -> Project {
    let project = Project::new("killers");
    project.sandbox.write("tests/one.rs", format!("#![allow(unused)]{CHECKER}{tests}"));
    project
}

#[test]
fn report_at_the_exit_is_shown() {
    let project = with_tests("#[test] fn a() { leak() }\n#[test] fn b() {}\n");
    for harness in
        ["--test-threads=1", "--test-threads=2", "--nocapture --test-threads=1", "--nocapture --test-threads=2"]
    {
        assert_shows_report(&project, &format!("-- --test one -- {harness}"));
    }
    assert_shows_report(&project, "--isolate process -- --test one");
}

#[test]
fn report_is_shown_without_a_log() {
    let project =
        with_tests("#[test] fn a() { for fd in 3..64 { unsafe { close(fd) }; } }\n#[test] fn b() { leak() }\n");
    assert_shows_report(&project, "-- --test one -- --test-threads=1");
}

#[test]
fn report_is_shown_with_libtest_mimic() {
    let project = Project::new("one-process");
    let main = "fn main() { libtest_mimic::run(&[(\"a\", || Ok(leak())), (\"b\", || Ok(()))]) }";
    project.sandbox.write("tests/listed.rs", format!("#![allow(unused)]{CHECKER}{main}"));
    assert_shows_report(&project, "-- --test listed");
}
