//! Compares coverage with that of `go test`.

use std::collections::BTreeMap;
use std::process::Command;

use super::Module;
use crate::support::nodes::Nodes;
use crate::support::{Done, Sandbox};

/// Its test starts the program again, and only that child covers `main`.
const CHILD: &str = r#"package main
import ("os"; "os/exec"; "testing")
func TestMain(m *testing.M) { if os.Getenv("BE_MAIN") != "" { main(); os.Exit(0) }; os.Exit(m.Run()) }
func child(t testing.TB) {
    command := exec.Command(os.Args[0])
    command.Env = append(os.Environ(), "BE_MAIN=1")
    if printed, _ := command.CombinedOutput(); string(printed) != "hello\n" { t.Fatalf("got %q", printed) }
}
func TestChild(t *testing.T) { child(t) }
func TestChildAgain(t *testing.T) { child(t) }
func BenchmarkChild(b *testing.B) { child(b) }
"#;

fn module() -> Option<Module> {
    let module = Module { sandbox: Sandbox::new(), ..Module::new("whole")? };
    let write = |name: &str, text: &str| module.sandbox.write(&format!("project/{name}"), text);
    write("go.mod", "module example.com/m\n\ngo 1.19\n");
    write("cli/a.go", "package main\nimport \"fmt\"\nfunc main() { fmt.Println(\"hello\") }\n");
    write("cli/a_test.go", CHILD);
    for (package, test) in [
        ("first", "func TestFirst(t *testing.T) { F() }"),
        ("second", "func TestSecond(t *testing.T) { F() }"),
        ("bench", "func BenchmarkF(b *testing.B) { F() }"),
        ("only", "func TestMain(m *testing.M) { F(); m.Run() }"),
    ] {
        write(&format!("{package}/a.go"), "package p\nfunc F() int { return 1 }\n");
        write(&format!("{package}/a_test.go"), &format!("package p\nimport \"testing\"\n{test}\n"));
    }
    write("untested/a.go", "package p\nfunc F() int { return 1 }\n");
    Some(module)
}

fn muster(module: &Module, line: &str) -> Done {
    let mut command = module.sandbox.muster(line.split_whitespace());
    module.environment(command.current_dir(module.sandbox.path("project")));
    module.sandbox.start_command("run", command).wait()
}

/// Returns the count of each block.
fn counts(module: &Module, name: &str) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for line in module.sandbox.read(format!("project/{name}")).lines().skip(1) {
        let (block, count) = line.rsplit_once(' ').expect("a count");
        *counts.entry(block.to_owned()).or_default() += count.parse::<u64>().expect("a number");
    }
    counts
}

/// Runs `go test`, and returns the coverage lines of the tested packages in muster's form.
fn go(module: &Module, flags: &str) -> Vec<String> {
    let mut go = Command::new("go");
    module
        .environment(go.args(["test", "-count=1"]).args(flags.split(' ')).current_dir(module.sandbox.path("project")));
    let done = go.output().expect("Go starts");
    assert!(done.status.success(), "{done:?}");
    let line = |line: &str| {
        let ["ok  ", package, _, told] = line.split('\t').collect::<Vec<_>>()[..] else { return None };
        Some(format!("{} · {}\n", told.trim_end_matches(" [no tests to run]"), package.rsplit('/').next()?))
    };
    String::from_utf8_lossy(&done.stdout).lines().filter_map(line).collect()
}

/// Checks that `run` gives Go's profile and percentages.
#[track_caller]
fn compare(module: &Module, run: &str, flags: &str) -> Done {
    let lines = go(module, &format!("-covermode=count -coverprofile=go.out {flags}"));
    let done = muster(module, &format!("{run} -- -covermode=count -coverprofile=muster.out {flags}")).exits(0);
    assert_eq!(counts(module, "muster.out"), counts(module, "go.out"));
    assert!(!lines.is_empty());
    for line in lines {
        assert!(done.stdout.contains(&line) || done.stderr.contains(&line), "{line}{}{}", done.stdout, done.stderr);
    }
    done
}

#[test]
fn coverage_of_child_processes_counts() {
    let Some(module) = module() else { return };
    compare(&module, "run", "./cli");
    // A shared directory would count the first child twice.
    muster(&module, "run --isolate process --slots 1 -- -covermode=count -coverprofile=muster.out ./cli").exits(0);
    assert_eq!(counts(&module, "muster.out"), counts(&module, "go.out"));
}

#[test]
fn whole_package_has_a_coverage_directory() {
    let Some(module) = module() else { return };
    muster(&module, "run -- -cover -run ^$ -bench . -benchtime 1x ./cli").exits(0).says("ns/op").says(" · cli\n");
}

#[test]
fn packages_without_selected_tests_are_covered() {
    let Some(module) = module() else { return };
    compare(&module, "run --junit r.xml", "-run TestFirst ./...").does_not_say("\\t");
    assert!(module.sandbox.read("project/r.xml").contains("<testcase name=\"only\""));
}

#[test]
fn ended_run_keeps_its_profile() {
    let Some(module) = module() else { return };
    for _ in 0..2 {
        muster(&module, "run --run-id same -- -coverprofile=muster.out ./first").exits(0);
        assert_eq!(Vec::from_iter(counts(&module, "muster.out").into_values()), [1]);
    }
}

#[test]
fn ended_run_with_a_whole_package_is_shown() {
    let Some(module) = module() else { return };
    for _ in 0..2 {
        muster(&module, "run --run-id same -- ./first ./only").exits(0).says("2 selected = 2 passed");
    }
}

#[test]
fn covered_test_main_can_fail() {
    let Some(module) = module() else { return };
    let main = "package p\nimport \"testing\"\nfunc TestMain(m *testing.M) { panic(\"the reason\") }\n";
    module.sandbox.write("project/only/a_test.go", main);
    muster(&module, "run -- -cover ./only ./first").exits(1).says("the reason").says("1 passed + 1 failed");
}

#[test]
fn coverpkg_counts_packages_not_imported() {
    let Some(module) = module() else { return };
    compare(&module, "run", "-coverpkg=./... ./...");
}

#[test]
fn cluster_has_the_coverage_of_go_test() {
    let Some(module) = module() else { return };
    let nodes = Nodes::start(&module.sandbox, 1);
    let _worker = nodes.worker(&module.sandbox, "w1", "--slots 2");
    compare(&module, &nodes.line("run"), "-coverpkg=./... ./...");
}

#[test]
fn panic_warns_of_lost_coverage() {
    let Some(module) = module() else { return };
    let tests = "func TestA(t *testing.T) { F() }\nfunc TestB(t *testing.T) { panic(1) }\nfunc TestC(t *testing.T) {}";
    module.sandbox.write("project/first/a_test.go", format!("package p\nimport \"testing\"\n{tests}\n"));
    muster(&module, "run ./first -- -cover").exits(1).says("WARNING a test has panicked: coverage may lack");
    muster(&module, "run ./first").exits(1).does_not_say("coverage");
}
