//! Output that tests print past the capture of the harness.

use super::Project;

#[test]
fn nocapture_shows_what_loggers_print() {
    let project = Project::new("killers");
    let tests = "#[test] fn logs() { std::io::Write::write_all(&mut std::io::stderr(), b\"DEBUG it\\n\").unwrap() }\n\
                 #[test] fn is_silent() {}\n";
    project.sandbox.write("tests/one.rs", tests);
    for (slots, option) in [("2", "--nocapture"), ("1", "--show-output")] {
        let done = project.run(&["--slots", slots, "--", "--test", "one", "--", option]).exits(0);
        assert_eq!(done.stdout.matches("DEBUG it").count(), 1, "{}", done.stdout);
    }
}

#[test]
fn loggers_lose_no_line_while_other_tests_end() {
    let project = Project::new("killers");
    let logs = "static ENDED: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);\n\
        use std::sync::atomic::Ordering::SeqCst;\n\
        #[test] fn a_logs() { let mut lines = 0; while ENDED.load(SeqCst) < 300 && lines < 500_000 {\n\
        std::io::Write::write_all(&mut std::io::stderr(), b\"LOG\\n\").unwrap(); lines += 1 }\n\
        std::fs::write(\"lines\", lines.to_string()).unwrap() }\n";
    let others: String = (0..300).map(|n| format!("#[test] fn b{n}() {{ ENDED.fetch_add(1, SeqCst); }}\n")).collect();
    project.sandbox.write("tests/one.rs", format!("{logs}{others}"));
    let done = project.run(&["--slots", "2", "--", "--test", "one", "--", "--nocapture"]).exits(0);
    assert_eq!([done.stdout.matches("LOG").count().to_string()], project.sandbox.lines("lines")[..]);
}

/// trybuild reports its cases past the capture, in the harness's words.
#[test]
fn reports_of_a_test_stay_in_its_output() {
    let project = Project::new("killers");
    let said = "\\ntest ui/a.rs ... ok\\ntest b ... mismatch\\nthe difference\\n";
    let fails = format!("std::io::Write::write_all(&mut std::io::stderr(), b\"{said}\").unwrap(); panic!(\"why\")");
    project.sandbox.write("tests/one.rs", format!("#[test] fn ui() {{ {fails} }}\n#[test] #[ignore] fn z() {{}}\n"));
    for (slots, option) in [("1", "--show-output"), ("1", "--nocapture"), ("2", "--show-output")] {
        let done = project.run(&["--slots", slots, "--", "--test", "one", "--", option]).exits(1);
        done.says("a.rs ... ok").says("the difference").says("failed: why");
    }
}

/// Tests that redirect their standard output, as with the crate gag, need `--nocapture`.
#[test]
fn nocapture_lets_tests_redirect_output() {
    let project = Project::new("killers");
    let redirects = "use std::os::fd::AsRawFd;\n\
        extern \"C\" { fn dup(fd: i32) -> i32; fn dup2(fd: i32, to: i32) -> i32; }\n\
        #[test] fn redirects() { let (file, old) = (std::fs::File::create(\"out\").unwrap(), unsafe { dup(1) });\n\
        unsafe { dup2(file.as_raw_fd(), 1) }; println!(\"mine\"); unsafe { dup2(old, 1) };\n\
        assert_eq!(std::fs::read(\"out\").unwrap(), b\"mine\\n\"); println!(\"said by it\") }\n";
    let fails = "#[test] fn fails() { println!(\"before\"); panic!(\"the reason\") }\n";
    project.sandbox.write("tests/one.rs", redirects);
    project.run(&["--slots", "2", "--", "--test", "one", "--", "--nocapture"]).exits(0).says("said by it");
    project.sandbox.write("tests/two.rs", format!("{redirects}{fails}"));
    let done = project.run(&["--", "--test", "two", "--", "--nocapture", "--test-threads=1"]).exits(1);
    done.says("2 selected = 1 passed + 1 failed").says("failed: the reason").says("before");
    assert_eq!(project.ends()["killers::two fails"].outcomes, ["failed"]);
    let logs = project.sandbox.run_args(["logs", "last", "killers::two redirects"]).exits(0);
    assert_eq!(logs.stdout.trim(), "said by it");
}
