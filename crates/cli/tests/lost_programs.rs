//! Test programs whose worker is lost in their middle, and with it what their first tests have left in memory.

use crate::company::{CARGO_TOML, ONE_THREAD, has_go, start_project};
use crate::support::nodes::Nodes;
use crate::support::{Running, Sandbox, until};

/// `TestMain` fails after a leak. A test that calls `hold` does not end on the first worker.
const GO_HELPERS: &str = r#"package shop
import ("os"; "testing"; "time")
var leaks bool
func TestMain(m *testing.M) { if m.Run() != 0 || leaks { os.Exit(1) } }
func exists(name string) bool { _, err := os.Stat("$NOTED/" + name); return err == nil }
func await(name string) { for !exists(name) { time.Sleep(time.Millisecond) } }
func hold() { os.Mkdir("$NOTED/held", 0700); await("lost") }
func note(t *testing.T) {
    file, _ := os.OpenFile("$NOTED/ran", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0600)
    file.WriteString(t.Name() + "\n")
}
"#;
const GO_MOD: (&str, &str) = ("go.mod", "module example.org/shop\n\ngo 1.19\n");
const LEAKS: &str = "func TestLeaks(t *testing.T) { note(t); leaks = true }\n";
const HOLDS: &str = "func TestHolds(t *testing.T) { hold(); note(t) }\n";

/// A run that has lost its first worker after one result, and has a second one.
struct Moved {
    run: Running,
    _worker: Running,
    nodes: Nodes,
}

fn lose_worker(sandbox: &Sandbox, files: &[(&str, &str)], tests: u64, options: &str) -> Moved {
    sandbox.write("noted/ran", "");
    let nodes = Nodes::start(sandbox, 1);
    let first = nodes.worker(sandbox, "a", "--slots 2");
    let run = start_project(sandbox, files, &format!("--cluster {} {options}", nodes.all()));
    until(|| sandbox.path("noted/held").exists() && nodes.leased(sandbox) == tests - 1, || run.stdout());
    drop(first.kill());
    until(|| nodes.leased(sandbox) == 0, || "the tests of the worker to be lost".to_owned());
    sandbox.write("noted/lost", "");
    Moved { run, _worker: nodes.worker(sandbox, "b", "--slots 1"), nodes }
}

fn lose_package(sandbox: &Sandbox, tests: &[&str], options: &str) -> Option<Moved> {
    let source = format!("{GO_HELPERS}{}", tests.concat());
    has_go().then(|| lose_worker(sandbox, &[GO_MOD, ("shop_test.go", &source)], tests.len() as u64, options))
}

#[test]
fn lost_worker_does_not_hide_a_leak() {
    let parallel = "func TestHolds(t *testing.T) { t.Parallel(); hold() }\n";
    let skips = "func TestHolds(t *testing.T) { hold(); t.Skip() }\n";
    for tests in [[LEAKS, HOLDS], [parallel, LEAKS], [LEAKS, skips]] {
        let sandbox = Sandbox::new();
        let Some(moved) = lose_package(&sandbox, &tests, "") else { return };
        moved.run.wait().exits(1).says("2 selected = 1 passed + 1 failed").says("after its tests");
    }
}

#[test]
fn lost_worker_does_not_hide_a_failure_of_cargo() {
    let tests = "static CART: std::sync::OnceLock<()> = std::sync::OnceLock::new();\n\
                 #[test] fn a() { CART.get_or_init(|| ()); }\n\
                 #[test] fn b() { let _ = std::fs::create_dir(\"$NOTED/held\");\n\
                     while std::fs::metadata(\"$NOTED/lost\").is_err() { std::thread::yield_now() } }\n\
                 #[test] fn c() { assert!(CART.get().is_none(), \"not empty\") }\n";
    let files = [("Cargo.toml", CARGO_TOML), (".gitignore", "/target\n"), ("tests/shop.rs", tests)];
    let sandbox = Sandbox::new();
    let moved = lose_worker(&sandbox, &files, 3, ONE_THREAD);
    moved.run.wait().exits(1).says("3 selected = 2 passed + 1 failed").says("not empty");
}

#[test]
fn package_begins_again_only_in_a_copy_of_the_project() {
    let first = "func TestFirst(t *testing.T) { note(t) }\n";
    for (workspace, times) in [("snapshot", 2), ("none", 1)] {
        let sandbox = Sandbox::new();
        let Some(moved) = lose_package(&sandbox, &[first, HOLDS], &format!("--workspace {workspace}")) else { return };
        moved.run.wait().exits(0).says("2 selected = 2 passed");
        assert_eq!(sandbox.lines("noted/ran"), [vec!["TestFirst"; times], vec!["TestHolds"]].concat());
    }
}

/// The second worker is busy with one confirmation. So the next one and the rest may wait there together.
#[test]
fn confirmation_does_not_take_the_repeated_tests() {
    let tests = "func TestWaits(t *testing.T) { await(\"joined\"); if !leaks { hold() }; t.Fail() }\n\
                 func TestFails(t *testing.T) { await(\"held\"); t.Fail() }\n\
                 func TestSpoilt(t *testing.T) { note(t); await(\"lost\"); if leaks { t.Fail() } }\n";
    let sandbox = Sandbox::new();
    let source = format!("{GO_HELPERS}{LEAKS}{tests}");
    if !has_go() {
        return;
    }
    sandbox.write("noted/ran", "");
    let nodes = Nodes::start(&sandbox, 1);
    let first = nodes.worker(&sandbox, "a", "--slots 1");
    let run = start_project(&sandbox, &[GO_MOD, ("shop_test.go", &source)], &format!("--cluster {}", nodes.all()));
    until(|| !sandbox.lines("noted/ran").is_empty(), || run.stdout());
    let _second = nodes.worker(&sandbox, "b", "--slots 1");
    sandbox.write("noted/joined", "");
    run.until_stdout(|shown| shown.contains("SUSPECT shop TestFails"));
    drop(first.kill());
    run.until_stdout(|shown| shown.contains("attempt 1 lost"));
    sandbox.write("noted/lost", "");
    run.wait().exits(1).says("4 selected = 1 passed + 3 failed");
}

/// The retry of the crash is lost too. It is the first lost test, but has a company of its own.
#[test]
fn lost_retry_does_not_take_the_company_of_the_rest() {
    let tests = "func TestFills(t *testing.T) { filled = true }\nvar filled bool\n\
                 func TestCrashes(t *testing.T) { if os.Mkdir(\"$NOTED/crashed\", 0700) != nil { hold() }; os.Exit(3) }\n\
                 func TestNeeds(t *testing.T) { await(\"lost\"); if !filled { t.Fail() } }\n";
    let (sandbox, source) = (Sandbox::new(), format!("{GO_HELPERS}{tests}"));
    if has_go() {
        let moved = lose_worker(&sandbox, &[GO_MOD, ("shop_test.go", &source)], 3, "--confirm-failures off");
        moved.run.wait().exits(1).says("3 selected = 2 passed + 1 crashed");
    }
}

#[test]
fn repeated_test_that_fails_skips_no_other() {
    let once = "func TestOnce(t *testing.T) { if exists(\"lost\") { t.Fail() } }\n";
    let sandbox = Sandbox::new();
    let Some(moved) = lose_package(&sandbox, &[once, HOLDS], "--confirm-failures off -- -failfast") else { return };
    moved.run.wait().exits(0).says("2 selected = 2 passed");
}

/// Otherwise a second loss would take all results of the rest.
#[test]
fn results_come_before_the_package_ends() {
    let (next, last) = ("func TestNext(t *testing.T) {}\n", "func TestLast(t *testing.T) { await(\"seen\") }\n");
    let sandbox = Sandbox::new();
    let Some(moved) = lose_package(&sandbox, &[LEAKS, HOLDS, next, last], "") else { return };
    let has_begun = || sandbox.lines("noted/ran").contains(&"TestHolds".to_owned());
    until(|| has_begun() && moved.nodes.leased(&sandbox) < 3, || moved.run.stdout());
    sandbox.write("noted/seen", "");
    moved.run.wait().exits(1).says("4 selected = 3 passed + 1 failed");
}
