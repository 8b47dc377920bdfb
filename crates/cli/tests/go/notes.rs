//! Attributes and artifacts of tests. Go has both from version 1.26.

use std::process::Command;

use serde_json::Value;

use super::{Module, Sandbox};
use crate::support::go_has_artifacts;

const TESTS: &str = r#"package m
import ("os"; "strconv"; "testing")
func TestNotes(t *testing.T) {
    t.Attr("owner", "Ann <Lee>")
    t.Attr("coverage", "of the login")
    t.Run("part", func(t *testing.T) { t.Parallel(); t.Attr("issue", "7") })
    os.WriteFile(t.ArtifactDir()+"/shot", nil, 0o666)
}
func TestMany(t *testing.T) { if testing.Short() { return }; for n := range 100000 { t.Attr("key", strconv.Itoa(n)) } }
"#;

fn module() -> Option<Module> {
    let module = Module { sandbox: Sandbox::new(), ..Module::new("whole").filter(|_| go_has_artifacts())? };
    module.sandbox.write("go.mod", "module example.com/m\n\ngo 1.26\n");
    module.sandbox.write("a_test.go", TESTS);
    Some(module)
}

#[test]
fn attributes_become_properties() {
    let Some(module) = module() else { return };
    module.muster(&["run", "--junit", "r.xml", "--", "-count=2"]).exits(0).does_not_say("of the login");
    let report = module.sandbox.read("r.xml");
    let report = roxmltree::Document::parse(&report).expect("XML");
    let case = report.descendants().find(|node| node.attribute("name") == Some("TestNotes")).expect("the test");
    let all = case.descendants().filter_map(|node| node.attribute("name").zip(node.attribute("value")));
    let own: Vec<_> = all.filter(|(name, _)| !name.starts_with("muster.")).collect();
    assert_eq!(own, [("owner", "Ann <Lee>"), ("attr.coverage", "of the login"), ("part/issue", "7")]);
}

#[test]
fn events_of_notes_are_those_of_go_test() {
    let Some(module) = module() else { return };
    let notes = |printed: &str| -> Vec<String> {
        let events = printed.lines().map(|line| serde_json::from_str::<Value>(line).expect("only JSON"));
        let notes = events.filter(|event| event["Action"] == "attr" || event["Action"] == "artifacts");
        let has_shot = |event: &Value| event["Path"].as_str().map(|dir| module.sandbox.path(dir).join("shot").exists());
        notes
            .map(|event| format!("{} {} {} {:?}", event["Test"], event["Key"], event["Value"], has_shot(&event)))
            .collect()
    };
    let flags = ["-json", "-short", "-artifacts", "./..."];
    let mut go = Command::new("go");
    module.environment(go.arg("test").args(flags).current_dir(module.sandbox.path("")));
    let wanted = notes(&String::from_utf8_lossy(&go.output().expect("go runs").stdout));
    assert_eq!(wanted.iter().filter(|note| note.ends_with("Some(true)")).count(), 1, "{wanted:?}");
    let done = module.muster(&[&["run", "--"][..], &flags].concat()).exits(0);
    assert_eq!((notes(&done.stdout), wanted.len()), (wanted, 4));
}
