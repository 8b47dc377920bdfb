//! Tests `-failfast`.

use std::fs;
use std::process::Command;

use super::Module;

#[test]
fn failfast_stops_the_package() {
    let Some(module) = Module::new("whole") else { return };
    let done = module.muster(&["run", "./words", "--", "-failfast"]).exits(1);
    done.says("5 selected = 1 passed + 3 skipped + 1 failed");
    let last = &module.tasks()["words TestLastHasNoEnd"].end;
    assert_eq!(last, "skipped: not run: TestLogsBehindIt failed, and -failfast is set");
    // The rerun must not be green without them.
    module.muster(&["rerun", "last", "--failed"]).exits(1).says("4 of 5 tasks");
}

/// Go's answer depends on its version.
#[test]
fn failfast_starts_the_packages_that_go_starts() {
    let Some(module) = Module::new("whole") else { return };
    for (package, body) in [("a", "t.Fail()"), ("b", "")] {
        let test = format!("func TestIt(t *testing.T) {{ os.WriteFile(\"../{package}.ran\", nil, 0o600); {body} }}");
        module
            .sandbox
            .write(&format!("{package}/a_test.go"), format!("package x\nimport (\"os\"; \"testing\")\n{test}\n"));
    }
    let words = ["-p", "1", "-count=1", "-failfast", "./a", "./b"];
    let have_run = || ["a.ran", "b.ran"].map(|name| fs::remove_file(module.sandbox.path(name)).is_ok());
    let mut go = Command::new("go");
    module.environment(go.arg("test").args(words).current_dir(module.sandbox.path("")));
    assert_eq!(go.output().expect("go starts").status.code(), Some(1));
    let with_go = have_run();
    assert!(with_go[0]);
    module.muster(&[&["run", "--"], &words[..]].concat()).exits(1);
    assert_eq!(have_run(), with_go);
    module.muster(&[&["run", "--max-fail", "2", "--"], &words[..]].concat()).exits(1).says("1 passed + 1 failed");
}

#[test]
fn excused_failure_skips_no_tests() {
    let Some(module) = Module::new("whole") else { return };
    let retried = module.muster(&["run", "./words", "--retries", "1", "--", "-failfast"]);
    retried.exits(1).says("-failfast is ignored").does_not_say("skipped");
    let quarantine = "[[quarantine]]\ntests = \"*TestLogsBehindIt\"\nowner = \"ann\"\nuntil = \"2999-12-31\"\n";
    module.sandbox.write("muster.toml", quarantine);
    for (goflags, args) in [("", "-failfast"), ("", "-args -test.failfast"), ("-failfast", "")] {
        let mut command = module.sandbox.muster(format!("run ./words -- {args}").split_whitespace());
        module.environment(&mut command);
        command.env("GOFLAGS", goflags);
        module.sandbox.start_command("run", command).wait().says("-failfast is ignored").does_not_say("skipped");
    }
}
