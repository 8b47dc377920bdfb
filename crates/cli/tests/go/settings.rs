//! Go's settings count wherever they are made.

use super::Module;
use crate::support::{Done, Sandbox};

const TESTS: &str = r#"package p
import "testing"
var rounds int
func TestA(t *testing.T) { rounds += One(); t.Log("round", rounds) }
func BenchmarkA(b *testing.B) {}
"#;

fn module(dir: &str) -> Option<Module> {
    let module = Module { sandbox: Sandbox::new(), ..Module::new("whole")? };
    let code = "package p\nfunc One() int { return 1 }\n";
    for (name, text) in [("go.mod", "module m\ngo 1.19\n"), ("p/p.go", code), ("p/p_test.go", TESTS)] {
        module.sandbox.write(&format!("{dir}/{name}"), text);
    }
    Some(module)
}

/// Runs muster after `go env -w GOFLAGS=...`.
fn run(module: &Module, written: &str, variable: &str) -> Done {
    module.sandbox.write("config/go/env", format!("GOFLAGS={written}\n"));
    let mut command = module.sandbox.muster(["run", "--slots", "2"]);
    module.environment(command.env("XDG_CONFIG_HOME", module.sandbox.path("config")).env("GOFLAGS", variable));
    module.sandbox.start_command("run", command).wait().exits(0)
}

#[test]
fn flags_of_go_env_count() {
    let Some(module) = module(".") else { return };
    run(&module, "--p=1 -v -count=2", "").says("1 slot").says("round 2");
    run(&module, "--p=1 -count=2", "-v").says("2 slots").says("round 1").does_not_say("round 2");
    run(&module, "-bench=. -benchtime=1x", "").says("ns/op");
    run(&module, "", "-coverprofile=c.out");
    assert!(module.sandbox.read("c.out").ends_with(" 1 1\n"));
}

#[test]
fn c_flag_selects_the_module() {
    let Some(module) = module("service") else { return };
    module.muster(&["run", "--", "-C", "service", "-coverprofile=c.out", "./..."]).exits(0).says("statements · p\n");
    assert!(module.sandbox.read("service/c.out").ends_with(" 1 1\n"));
    module.muster(&["run", "--", "-C", "service/typo"]).exits(2).says("typo is not a directory");
}

#[test]
fn workspace_root_runs_all_its_modules() {
    let Some(module) = module("one") else { return };
    module.sandbox.write("go.work", "go 1.19\nuse ./one\nuse ./libs/two\n");
    for dir in ["libs/two", "unused"] {
        module.sandbox.write(&format!("{dir}/go.mod"), "module two\ngo 1.19\n");
        module
            .sandbox
            .write(&format!("{dir}/a_test.go"), "package a\nimport \"testing\"\nfunc TestB(t *testing.T) {}\n");
    }
    module.muster(&["run"]).exits(0);
    assert_eq!(module.tasks().into_keys().collect::<Vec<_>>(), ["libs/two TestB", "one/p TestA"]);
}

#[test]
fn import_paths_and_files_select_packages() {
    let Some(module) = module(".") else { return };
    for paths in [&["m/p"][..], &["p/p.go", "p/p_test.go"]] {
        module.muster(&[&["run"][..], paths].concat()).exits(0);
        assert_eq!(module.tasks().into_keys().collect::<Vec<_>>(), ["p TestA"]);
    }
    for typo in ["m/typo", "p/typo.go", "tests/test_typo.py"] {
        module.muster(&["run", typo]).exits(4).says("nothing selected");
    }
}

#[test]
fn import_paths_work_in_a_workspace() {
    let Some(module) = module("one") else { return };
    module.sandbox.write("go.work", "go 1.19\nuse (\n\t./one\n)\n");
    module.muster(&["run", "m/p"]).exits(0).says("1 selected = 1 passed");
}

/// The runner limits hangs only if the program has a `-timeout`, even one of zero.
#[test]
fn own_timeout_of_zero_leaves_no_limit() {
    let Some(module) = module(".") else { return };
    let tests = "package p\nimport (\"os\"; \"testing\")\n\
                 func TestA(t *testing.T) { _, has := t.Deadline(); t.Log(\"deadline\", has, os.Args) }\n";
    module.sandbox.write("p/p_test.go", tests);
    let run = |flags: &[&str]| module.muster(&[&["run", "--timeout", "1m", "--", "-v"], flags].concat()).exits(0);
    run(&[]).says("deadline false").says("-test.timeout=0s");
    run(&["-timeout=0"]).says("deadline false").does_not_say("-test.timeout");
    run(&["-timeout=1h", "-timeout=0"]).says("deadline false");
}
