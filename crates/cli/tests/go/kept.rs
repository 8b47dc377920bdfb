//! The programs of a run stay while it needs them, whatever else runs in the project.

use std::fs;

use super::Module;
use crate::support::{Running, until};

/// A test that runs until the file that `HOLD` names exists. In the run `long`, its first attempt then fails.
const HELD: &str = r#"package held
import ("os"; "testing"; "time")
func TestHeld(t *testing.T) {
    name := os.Getenv("HOLD")
    first := os.Mkdir(name + ".began", 0700) == nil
    for _, err := os.Stat(name); err != nil; _, err = os.Stat(name) { time.Sleep(5 * time.Millisecond) }
    if first && name == "long" { t.Fail() }
}
"#;

fn module() -> Option<Module> {
    let module = Module::new("whole")?;
    module.sandbox.write("go.mod", "module m\ngo 1.17\n");
    module.sandbox.write("held/held_test.go", HELD);
    module.sandbox.write("quick/quick_test.go", "package quick\nimport \"testing\"\nfunc TestQuick(t *testing.T) {}\n");
    Some(module)
}

/// Starts a run, and waits until its held test has begun.
fn hold(module: &Module, name: &str, line: &str) -> Running {
    let mut command = module.sandbox.muster(line.split(' '));
    module.environment(command.env("HOLD", name));
    let run = module.sandbox.start_command(name, command);
    until(|| module.sandbox.path(format!("held/{name}.began")).exists(), || run.stdout() + &run.stderr());
    run
}

fn builds(module: &Module) -> usize {
    let entries = fs::read_dir(module.sandbox.data("go")).expect("programs are kept");
    entries.filter(|entry| entry.as_ref().expect("readable").file_name() != "latest").count()
}

/// Adds four builds, and waits until only the three newest and those of `live` older runs are left.
fn add_newer_builds(module: &Module, live: usize) {
    for _ in 0..3 {
        module.muster(&["run", "./quick"]).exits(0);
    }
    let last = hold(module, "last", "run ./held");
    until(|| builds(module) <= 3 + live, || format!("{} builds are kept", builds(module)));
    module.sandbox.write("held/last", "");
    last.wait().exits(0);
}

/// Its retry needs the program again.
const LONG: &str = "run --run-id long --slots 2 --retries 1 ./held";

#[test]
fn long_run_outlives_newer_builds() {
    let Some(module) = module() else { return };
    let long = hold(&module, "long", LONG);
    add_newer_builds(&module, 1);
    module.sandbox.write("held/long", "");
    long.wait().exits(0).says("0 passed + 1 flaky");
}

#[test]
fn run_without_its_command_keeps_programs() {
    let Some(module) = module() else { return };
    module.sandbox.write("cmds", "sh -c 'touch hosts; until [ -e hosted ]; do sleep 0.02; done'\n");
    let host = module.sandbox.start("host", "run --cmds cmds --slots 3");
    until(|| module.sandbox.path("hosts").exists(), || host.stderr());
    let long = hold(&module, "long", LONG);
    until(|| module.sandbox.last_run()["sealed"] == true, || long.stdout());
    drop(long.kill());
    add_newer_builds(&module, 1);
    module.sandbox.write("held/long", "");
    module.muster(&["attach", "long"]).exits(0).says("0 passed + 1 flaky");
    module.sandbox.write("hosted", "");
    host.wait().exits(0);
}

#[test]
fn programs_of_ended_runs_are_removed() {
    let Some(module) = module() else { return };
    add_newer_builds(&module, 0);
    module.muster(&["run", "./quick", "--", "-run", "Nothing"]).exits(4);
    assert_eq!(builds(&module), 3, "a build without a run is not kept");
}
