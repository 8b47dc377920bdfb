//! Tests that print the words of a test harness, because they start their own program again or use rspec.

use super::Project;

/// Returns a project whose test `b` starts its program for the test `b_child`, and then does `last`.
fn with_child(child: &str, last: &str) -> Project {
    let project = Project::new("killers");
    let tests = format!(
        "#[test] fn a() {{}}\n\
         #[test] fn b() {{ std::process::Command::new(std::env::current_exe().unwrap())\n\
         .args([\"b_child\", \"--exact\"]).env(\"CHILD\", \"1\").status().unwrap(); {last} }}\n\
         #[test] fn b_child() {{ if std::env::var(\"CHILD\").is_ok() {{ {child} }} }}\n\
         #[test] fn c() {{ panic!(\"reason of c\") }}\n"
    );
    project.sandbox.write("tests/one.rs", tests);
    project
}

#[test]
fn summary_of_a_child_does_not_hide_a_crash() {
    for (child, code) in [("", 0), ("panic!()", 101)] {
        let project = with_child(child, &format!("std::process::exit({code})"));
        for options in ["--slots 1", "--slots 2", "--isolate process"] {
            let words: Vec<&str> = options.split(' ').chain(["--", "--test", "one"]).collect();
            project.run(&words).exits(1).says("4 selected = 2 passed + 1 failed + 1 crashed");
        }
    }
}

#[test]
fn harness_of_a_child_does_not_end_the_output() {
    for child in ["", "panic!()", "std::process::exit(3)"] {
        let project = with_child(child, "panic!(\"reason of b\")");
        project.run(&["--slots", "1", "--", "--test", "one", "--", "--nocapture"]).exits(1);
        for (test, own, other) in [("b", "reason of b", "reason of c"), ("c", "reason of c", "reason of b")] {
            let output = project.sandbox.run_args(["logs", "last", &format!("killers::one {test}")]).exits(0).stdout;
            assert!(output.contains(own) && !output.contains(other), "{child}: {output}");
        }
    }
}
