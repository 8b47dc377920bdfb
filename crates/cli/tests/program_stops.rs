//! A cancelled run stops a program of cargo or Go also while none of the run's tests is in flight.

use rustix::process::Signal;

use crate::company::{CARGO_TOML, ONE_THREAD, has_go, start_project};
use crate::support::nodes::Nodes;
use crate::support::{Done, Sandbox, until};

const GO_MOD: &str = "module example.org/shop\n\ngo 1.19\n";
const HANGING_SETUP: &str = "package shop\nimport (\"os\"; \"testing\"; \"time\")\n\
    func TestMain(m *testing.M) { os.Mkdir(\"$NOTED\", 0700); time.Sleep(time.Hour); m.Run() }\n\
    func TestA(t *testing.T) {}\nfunc TestB(t *testing.T) {}\n";

/// Sends SIGTERM to muster as soon as the project has created `noted`.
fn terminated(sandbox: &Sandbox, files: &[(&str, &str)], options: &str) -> Done {
    let muster = start_project(sandbox, files, options);
    until(|| sandbox.path("noted").exists(), || format!("{}{}", muster.stdout(), muster.stderr()));
    muster.signal(Signal::TERM);
    muster.wait().exits(130).does_not_say("between two tests")
}

#[test]
fn sigterm_stops_a_hanging_test_main() {
    if has_go() {
        let files = [("go.mod", GO_MOD), ("shop_test.go", HANGING_SETUP)];
        terminated(&Sandbox::new(), &files, "").says("2 selected = 0 passed + 2 cancelled");
    }
}

#[test]
fn worker_is_free_after_a_cancelled_test_main() {
    if !has_go() {
        return;
    }
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _worker = nodes.worker(&sandbox, "w1", "--slots 1");
    let place = format!("--cluster {}", nodes.all());
    terminated(&sandbox, &[("go.mod", GO_MOD), ("shop_test.go", HANGING_SETUP)], &place).says("2 cancelled");
    let mended = HANGING_SETUP.replace("time.Hour", "0");
    start_project(&sandbox, &[("shop_test.go", &mended)], &place).wait().exits(0).says("2 selected = 2 passed");
}

/// After the crash, `c` fails for lack of `a`. So its check repeats that test.
#[test]
fn sigterm_stops_the_company_of_a_check() {
    let tests = "static READY: std::sync::Once = std::sync::Once::new();
        #[test] fn a() {
            READY.call_once(|| ());
            if std::fs::create_dir(\"ran\").is_err() {
                std::fs::create_dir(\"$NOTED\").unwrap();
                loop { std::thread::park() }
            }
        }
        #[test] fn b() { std::process::abort() }
        #[test] fn c() { assert!(READY.is_completed()) }";
    let files = [("Cargo.toml", CARGO_TOML), ("tests/shop.rs", tests)];
    let done = terminated(&Sandbox::new(), &files, &format!("--crash-retries 0 {ONE_THREAD}"));
    done.says("3 selected = 1 passed + 1 crashed + 1 cancelled");
}

/// muster starts a package without tests where it is built, and waits for that. The pipe shows that the run has begun.
#[test]
fn sigterm_stops_a_package_without_tests() {
    if !has_go() {
        return;
    }
    let hangs = "package empty\nimport (\"os\"; \"time\")\n\
        func init() { os.ReadFile(\"$NOTED-pipe\"); os.Mkdir(\"$NOTED\", 0700); time.Sleep(time.Hour) }\n";
    let passes = "package a\nimport (\"os\"; \"testing\")\n\
        func TestA(t *testing.T) { f, _ := os.OpenFile(\"$NOTED-pipe\", os.O_WRONLY, 0); f.Close() }\n";
    let sandbox = Sandbox::new();
    sandbox.fifo("noted-pipe");
    let files = [("go.mod", GO_MOD), ("a/a_test.go", passes), ("empty/empty_test.go", hangs)];
    terminated(&sandbox, &files, "").says("1 selected").does_not_say("cannot list");
}
