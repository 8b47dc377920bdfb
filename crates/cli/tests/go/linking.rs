//! A program of an earlier run is reused only if Go would link the same one.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use super::Module;
use crate::support::Done;

/// With `GODEBUG=inittrace=1`, the linker names its own packages.
const LINKS: &str = "init cmd/link/";
const TEST: &str = r#"package p
import ("testing"; "m/lib")
func TestValue(t *testing.T) { t.Fatal("got " + lib.Value() + ".") }
"#;
const LIBRARY: &str = r#"package lib
import _ "embed"
//go:embed text
var text string
var Flag string
//go:noinline
func Value() string { return "one " + text + Flag }
"#;

fn module() -> Option<Module> {
    let module = Module::new("whole")?;
    let files = [("go.mod", "module m\ngo 1.17\n"), ("p/p_test.go", TEST), ("lib/lib.go", LIBRARY), ("lib/text", "a")];
    for (name, text) in files {
        module.sandbox.write(name, text);
    }
    // Not traced: Go would keep what its compiler prints in the cache that all tests share.
    module.muster(&["run", "./p"]).exits(1).says("got one a.");
    Some(module)
}

fn run_with(module: &Module, variable: (&str, &str), flags: &[&str]) -> Done {
    let mut command = module.sandbox.muster([&["run", "./p", "--"], flags].concat());
    module.environment(command.env_remove("GOFLAGS").env(variable.0, variable.1));
    module.sandbox.start_command("foreground", command).wait().exits(1)
}

fn traced(module: &Module, flags: &[&str]) -> Done {
    run_with(module, ("GODEBUG", "inittrace=1"), flags)
}

#[test]
fn unchanged_program_is_linked_once() {
    let Some(module) = module() else { return };
    // More runs than the data directory keeps.
    for _ in 0..4 {
        traced(&module, &["-run", "Value"]).says("got one a.").does_not_say(LINKS);
    }
    traced(&module, &["-toolexec="]).says(LINKS);
}

#[test]
fn program_outlasts_runs_of_other_packages() {
    let Some(module) = module() else { return };
    module.sandbox.write("q/q_test.go", "package q\nimport \"testing\"\nfunc TestOther(t *testing.T) {}\n");
    for _ in 0..4 {
        module.muster(&["run", "./q"]).exits(0);
    }
    traced(&module, &[]).says("got one a.").does_not_say(LINKS);
}

#[test]
fn changed_input_gives_a_new_program() {
    let Some(module) = module() else { return };
    module.sandbox.write("lib/lib.go", LIBRARY.replace("one", "two"));
    module.muster(&["run", "./p"]).says("got two a.");
    module.sandbox.write("lib/text", "b");
    module.muster(&["run", "./p"]).says("got two b.");
    module.muster(&["run", "./p", "--", "-ldflags=-buildid= -X m/lib.Flag=x"]).says("got two bx.");
    module.sandbox.write("lib/text", "c");
    module.muster(&["run", "./p", "--", "-ldflags=-buildid= -X m/lib.Flag=x"]).says("got two cx.");
}

#[test]
fn damaged_program_is_linked_again() {
    let Some(module) = module() else { return };
    let below = |dir| fs::read_dir(dir).expect("readable").map(|entry| entry.expect("readable").path());
    let mut programs = below(module.sandbox.data("go")).flat_map(below).map(|dir| dir.join("p.test"));
    fs::write(programs.find(|path| path.exists()).expect("it is kept"), "#!/bin/sh\n").expect("writable");
    traced(&module, &[]).says("got one a.").says(LINKS);
}

#[test]
fn changed_c_library_is_linked_again() {
    let Some(module) = module() else { return };
    let library = "package lib\n// #cgo LDFLAGS: -L${SRCDIR}/.. -lv\n// char *value(void);\nimport \"C\"\n\
                   func Value() string { return C.GoString(C.value()) }\n";
    module.sandbox.write("lib/lib.go", library);
    for value in ["old", "new"] {
        module.sandbox.write("c/v.c", format!("char *value(void) {{ return \"{value}\"; }}"));
        let build = ["-c", "cc -fPIC -c c/v.c && ar rcs libv.a v.o"];
        assert!(Command::new("sh").args(build).current_dir(module.sandbox.path("")).status().expect("sh").success());
        let mut command = module.sandbox.muster(["run", "./p"]);
        module.environment(command.envs([("CGO_ENABLED", "1"), ("CC", "cc")]));
        module.sandbox.start_command("foreground", command).wait().says(&format!("got {value}."));
    }
}

/// Go 1.27 would find its own archives there, and refuse the `-L` of the test above.
#[test]
fn go_does_not_build_inside_the_module() {
    let Some(module) = module() else { return };
    let outside = tempfile::tempdir().expect("a temporary directory");
    for (data, builds_there) in [(module.sandbox.path(".muster"), false), (outside.path().join("data"), true)] {
        let data = data.to_str().expect("UTF-8");
        let done = run_with(&module, ("MUSTER_DATA_DIR", data), &["-x"]).says("WORK=");
        assert_eq!(done.stderr.contains(&format!("WORK={data}/")), builds_there, "{}", done.stderr);
    }
}

#[test]
fn own_toolexec_still_starts_the_linker() {
    let Some(module) = module() else { return };
    let script =
        "tool=$1; shift; case $tool:$1 in */link:-o) set -- -X m/lib.Flag=own \"$@\";; esac; exec \"$tool\" \"$@\"";
    let tool = module.sandbox.write("tool.sh", format!("#!/bin/sh\n{script}"));
    fs::set_permissions(&tool, fs::Permissions::from_mode(0o755)).expect("ours");
    let flag = format!("-toolexec={}", tool.display());
    let settings = module.sandbox.write("settings", format!("GOFLAGS={flag}\n"));
    module.muster(&["run", "./p", "--", &flag]).says("got one aown.");
    run_with(&module, ("GOENV", settings.to_str().expect("text")), &[]).says("got one aown.");
    module.muster(&["run", "./p"]).says("got one a.");
}

#[test]
fn tools_and_tests_keep_the_users_gogc() {
    let Some(module) = module() else { return };
    module
        .sandbox
        .write("lib/lib.go", "package lib\nimport \"os\"\nfunc Value() string { return os.Getenv(\"GOGC\") }");
    let wrapper = module.sandbox.write("wrapper", "#!/bin/sh\necho \"$GOGC.\" >>\"$0.log\"\nexec \"$@\"\n");
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).expect("it is ours");
    let flag = format!("-toolexec={}", wrapper.display());
    run_with(&module, ("GOGC", "70"), &[]).says("got 70.");
    run_with(&module, ("GOFLAGS", &flag), &[]).says("got .");
    run_with(&module, ("GOFLAGS", ""), &[&flag]).says("got .");
    let mut seen = module.sandbox.lines("wrapper.log");
    seen.dedup();
    assert_eq!(seen, ["."]);
}
