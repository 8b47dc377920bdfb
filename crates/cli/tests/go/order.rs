//! With `-p 1`, packages run in Go's order.

use super::Module;
use crate::support::Sandbox;
use crate::support::nodes::Nodes;

/// Later packages take longer, so that history would put them first. They wait while the first one runs.
fn module() -> Option<Module> {
    let module = Module { sandbox: Sandbox::new(), ..Module::new("whole")? };
    module.sandbox.write("project/go.mod", "module m\ngo 1.19\n");
    let log = module.sandbox.path("log");
    for (package, ms) in [("a", 1_000), ("b", 0), ("c", 0), ("d", 50), ("e", 100)] {
        let name = if package == "b" { "TestOther" } else { "TestA" };
        let text = format!(
            r#"package p
import ("os"; "testing"; "time")
func TestMain(m *testing.M) {{
    file, _ := os.OpenFile({log:?}, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
    file.WriteString("{package}")
    os.Exit(m.Run())
}}
func {name}(t *testing.T) {{ time.Sleep({ms} * time.Millisecond) }}
"#
        );
        module.sandbox.write(&format!("project/{package}/a_test.go"), text);
    }
    Some(module)
}

/// Without `-p 1` in the line, `GOMAXPROCS` stands for it.
fn order(module: &Module, line: &str) -> String {
    module.sandbox.write("log", "");
    let mut command = module.sandbox.muster(line.split_whitespace());
    command.envs((!line.contains("-p 1")).then_some(("GOMAXPROCS", "1")));
    module.environment(command.current_dir(module.sandbox.path("project")));
    module.sandbox.start_command("run", command).wait().exits(0);
    module.sandbox.read("log")
}

#[test]
fn history_does_not_change_the_order() {
    let Some(module) = module() else { return };
    for options in ["-- -p 1", "-- -p 1", "", "-- -p 1 -run TestA", "--run-id r -- -p 1 -cover -run TestA"] {
        assert_eq!(order(&module, &format!("run {options}")), "abcde", "{options}");
    }
    assert_eq!(order(&module, "run --run-id r -- -p 1 -cover -run TestA"), "");
}

#[test]
fn cluster_keeps_the_order() {
    let Some(module) = module() else { return };
    let nodes = Nodes::start(&module.sandbox, 1);
    let _workers = ["w1", "w2"].map(|name| nodes.worker(&module.sandbox, name, "--slots 2"));
    for options in ["", "", "-run TestA"] {
        assert_eq!(order(&module, &format!("{} -- -p 1 {options}", nodes.line("run"))), "abcde", "{options}");
    }
}
