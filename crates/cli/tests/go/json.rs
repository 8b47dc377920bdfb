//! Compares `-json` with that of `go test`.

use std::process::Command;

use serde_json::Value;

use super::{Module, Sandbox};

const TESTS: &str = r#"package m
import "testing"
func TestPasses(t *testing.T) { t.Log("a \"line\"") }
func TestSkips(t *testing.T) { t.Skip() }
func TestLogsInTurn(t *testing.T) {
    t.Run("a", func(t *testing.T) { t.Run("b", func(t *testing.T) { t.Log("of b") }); t.Log("of a") })
    t.Log("of the parent")
}
func TestParts(t *testing.T) {
    t.Parallel()
    t.Run("good", func(t *testing.T) { t.Parallel(); t.Run("deep", (*testing.T).SkipNow) })
    t.Run("bad", func(t *testing.T) { t.Parallel(); t.Fatal("the reason") })
}
"#;

fn module(other: &str) -> Option<Module> {
    let module = Module { sandbox: Sandbox::new(), ..Module::new("whole")? };
    module.sandbox.write("go.mod", "module example.com/m\n\ngo 1.19\n");
    module.sandbox.write("a_test.go", TESTS);
    module.sandbox.write("n/a_test.go", format!("package m\nimport (\"os\"; \"testing\")\nvar _ = os.Exit\n{other}\n"));
    Some(module)
}

/// Returns the starts and ends, and the lines that tests have logged.
fn events(printed: &str) -> Vec<String> {
    let event = |line: &str| {
        let event: Value = serde_json::from_str(line).expect("only JSON");
        let fields = ["Action", "Package", "Test", "Output"].map(|key| event[key].as_str().unwrap_or_default());
        let counts = ["run", "pass", "fail", "skip"].contains(&fields[0]) || fields[3].contains("    a_test.go:");
        counts.then(|| fields.join(" ").trim().to_owned())
    };
    let mut events: Vec<String> = printed.lines().filter_map(event).collect();
    events.sort();
    events
}

#[test]
fn events_are_those_of_go_test() {
    let Some(module) = module("func TestOther(t *testing.T) {}") else { return };
    let mut go = Command::new("go");
    module.environment(go.args(["test", "-json", "./..."]).current_dir(module.sandbox.path("")));
    let wanted = events(&String::from_utf8_lossy(&go.output().expect("Go starts").stdout));
    assert!(wanted.contains(&"fail example.com/m TestParts/bad".to_owned()), "{wanted:?}");
    // The second command finds the run ended.
    for _ in 0..2 {
        let done = module.muster(&["run", "--run-id", "a", "--", "-json", "./..."]).exits(1);
        assert_eq!(events(&done.stdout), wanted);
        assert_eq!(done.stderr, "", "gotestsum counts each line as an error");
    }
    module.muster(&["run", "--output", "json", "--", "-json"]).exits(2).says("--events");
}

#[test]
fn red_run_has_a_failure() {
    let crash = "func TestA(t *testing.T) { t.Run(\"x\", func(*testing.T) { os.Exit(3) }) }";
    for (other, code, event) in
        [(crash, 1, "fail example.com/m/n TestA/x"), ("func TestA(t *testing.T) { no() }", 5, "fail muster")]
    {
        let Some(module) = module(other) else { return };
        let done = module.muster(&["run", "--", "-json", "-run", "TestA|Passes"]).exits(code);
        assert!(events(&done.stdout).contains(&event.to_owned()), "{}", done.stdout);
    }
}
