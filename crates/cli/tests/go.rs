//! Runs the projects below `fixtures/go` with muster. Each test must end as the fixture's model says, and passed tests
//! must run only once.

mod coverage;
mod fail_fast;
mod json;
mod kept;
mod linking;
mod notes;
mod order;
mod output;
mod settings;
mod sizes;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::model::Model;
use crate::support::nodes::Nodes;
use crate::support::{Done, Sandbox, fixture};
use serde_json::Value;

const HOME: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../fixtures/go");

/// A fixture in its own directory.
struct Module {
    model: Model,
    sandbox: Sandbox,
}

/// A task of a run.
struct Task {
    /// Result, place and message of the task.
    end: String,
    outcomes: Vec<String>,
    output: String,
}

impl Module {
    /// Returns `None` and prints a clear message if Go is not installed.
    fn new(name: &str) -> Option<Self> {
        if Command::new("go").arg("version").output().is_err() {
            assert!(std::env::var_os("CI").is_none(), "CI must not pass without Go");
            // Write directly to standard error, because the test harness would hide captured output.
            writeln!(std::io::stderr(), "SKIPPED: go is not installed").expect("standard error is there");
            return None;
        }
        let (home, sandbox) = (PathBuf::from(HOME).join(name), Sandbox::new());
        fixture::copy(&home, &sandbox.path(""));
        Some(Self { model: Model::of(&home), sandbox })
    }

    fn muster(&self, args: &[&str]) -> Done {
        let mut command = self.sandbox.muster(args.iter().map(OsString::from));
        self.environment(&mut command);
        self.sandbox.start_command("foreground", command).wait()
    }

    fn environment(&self, command: &mut Command) {
        // All tests share this cache, so the standard library is built only once.
        let cache = Path::new(env!("CARGO_TARGET_TMPDIR")).join("go-cache");
        command.env("GOCACHE", cache).env("GOPROXY", "off").env("GOTOOLCHAIN", "local").env("GOPATH", "/nonexistent");
    }

    /// Runs the fixture and compares the results with the model.
    #[track_caller]
    fn check(&self, more: &[&str]) {
        let slots = self.model.slots.to_string();
        let own = self.model.options.iter().map(String::as_str);
        let args: Vec<&str> = ["run", "--slots", &slots].into_iter().chain(own).chain(more.iter().copied()).collect();
        let done = self.muster(&args).exits(self.model.exit);
        self.model.says.iter().fold(done, |done, text| done.says(text));
        if self.model.tests.is_empty() {
            return;
        }
        let tasks = self.tasks();
        let ends: BTreeMap<String, String> =
            tasks.iter().map(|(name, task)| (name.clone(), task.end.clone())).collect();
        assert_eq!(ends, self.model.tests);
        for (name, task) in tasks.iter().filter(|(_, task)| task.end == "passed") {
            let passed = task.outcomes.iter().filter(|outcome| *outcome == "passed").count();
            assert_eq!(passed, 1, "{name} passed more than once: {:?}", task.outcomes);
        }
        for (name, texts) in &self.model.output {
            let output = &tasks[name].output;
            assert!(texts.iter().all(|text| output.contains(text)), "{texts:?} is not in that of {name}:\n{output}");
        }
    }

    fn tasks(&self) -> BTreeMap<String, Task> {
        let lines = self.sandbox.json("tasks last --output json");
        let tasks = lines.iter().filter(|line| line["type"] == "task");
        tasks.map(|line| (text(&line["name"]), task(line))).collect()
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn task(line: &Value) -> Task {
    let attempts = line["attempts"].as_array().cloned().unwrap_or_default();
    let last = attempts.last().cloned().unwrap_or_default();
    let mut end = text(&line["result"]);
    if end == "crashed" {
        match last["signal"].as_u64().filter(|signal| *signal > 0) {
            Some(signal) => end.push_str(&format!(" signal {signal}")),
            None => end.push_str(&format!(" {}", last["exit_code"])),
        }
    }
    if let Some(file) = last["detail"]["file"].as_str().filter(|file| !file.is_empty()) {
        end.push_str(&format!(" {file}:{}", last["detail"]["line"]));
    }
    if let Some(message) = last["message"].as_str().filter(|message| !message.is_empty() && end != "timed_out") {
        end.push_str(&format!(": {message}"));
    }
    Task {
        end,
        outcomes: attempts.iter().map(|attempt| text(&attempt["outcome"])).collect(),
        output: text(&last["output_head"]) + &text(&last["output_tail"]),
    }
}

#[test]
fn every_test_ends_as_go_has_it() {
    let Some(module) = Module::new("outcomes") else { return };
    module.check(&[]);
    let kept = fs::read_dir(module.sandbox.data("go")).expect("programs are kept").count();
    assert_eq!(kept, 2, "the build, and the latest program of each package");
}

#[test]
fn separate_processes_keep_output() {
    let Some(module) = Module::new("outcomes") else { return };
    module.check(&["--isolate", "process", "--junit", "junit.xml"]);
    let text = module.sandbox.read("junit.xml");
    let document = roxmltree::Document::parse(&text).expect("well-formed XML");
    let case = |program: &str, name: &str| {
        let is_it = |node: &roxmltree::Node<'_, '_>| {
            node.attribute("classname") == Some(program) && node.attribute("name") == Some(name)
        };
        document.descendants().find(is_it).unwrap_or_else(|| panic!("no {program} {name}: {text}"))
    };
    let child = |program: &str, test: &str, name: &str| {
        let found = case(program, test).children().find(|child| child.has_tag_name(name));
        found.unwrap_or_else(|| panic!("{program} {test} has no {name}: {text}"))
    };
    assert_eq!(child("sub/deep", "TestFails", "failure").attribute("message"), Some("deep down"));
    assert_eq!(child("outcomes", "TestSkipped", "skipped").attribute("message"), Some("not today"));
    let printed = child("outcomes", "TestFails", "system-out").text().unwrap_or_default();
    assert!(printed.contains("printed before\n"), "{printed}");
    assert!(case("main", "TestMainRan").children().all(|child| child.tag_name().name() != "failure"));
    let done = module.sandbox.run_args(["logs", "last", "outcomes TestPasses"]).exits(0);
    assert_eq!(done.stdout.trim_end(), "without a newline");
}

#[test]
fn broken_package_stops_no_other() {
    let Some(module) = Module::new("broken") else { return };
    module.check(&[]);
    module
        .muster(&["attach", "last", "--junit=r.xml"])
        .exits(3)
        .says("1 selected = 1 passed")
        .says("INCOMPLETE: not all");
    assert!(module.sandbox.read("r.xml").contains("tests=\"2\" skipped=\"0\" failures=\"0\" errors=\"1\""));
    let again = module.muster(&["rerun", "last"]).exits(5).says("could not build").does_not_say("selected");
    again.says("did not list all its tests");
}

#[test]
fn total_build_failure_runs_nothing() {
    let Some(module) = Module::new("broken") else { return };
    module.muster(&["run", "."]).exits(5).says("t.NoSuchThing undefined").does_not_say("selected");
    assert_eq!(fs::read_dir(module.sandbox.data("go")).map_or(0, Iterator::count), 0, "nothing is kept");
}

#[test]
fn only_the_crashing_test_is_blamed() {
    let Some(module) = Module::new("crashes") else { return };
    module.check(&[]);
}

#[test]
fn parallel_suspects_rerun_alone() {
    let Some(module) = Module::new("several") else { return };
    module.check(&[]);
}

#[test]
fn crash_that_needs_company_fails() {
    let Some(module) = Module::new("together") else { return };
    module.check(&[]);
}

#[test]
fn tests_of_the_same_name_are_one_task() {
    let Some(module) = Module::new("twins") else { return };
    module.check(&[]);
    module.check(&["--isolate", "process"]);
    module.check(&["--", "-count=2"]);
}

#[test]
fn hanging_test_stops_and_others_pass() {
    let Some(module) = Module::new("hangs") else { return };
    module.check(&[]);
}

#[test]
fn tests_beside_a_hanging_one_keep_results() {
    let Some(module) = Module::new("beside") else { return };
    module.check(&["--", "-parallel=2"]);
}

#[test]
fn tests_see_what_they_see_under_go_test() {
    let Some(module) = Module::new("unseen") else { return };
    module.check(&[]);
}

#[test]
fn go_flags_apply_to_reruns() {
    let Some(module) = Module::new("outcomes") else { return };
    let names = || module.tasks().into_keys().collect::<Vec<_>>();
    module.muster(&["run", "sub/...", "--", "-run", "Fails|Directory"]).exits(1);
    assert_eq!(names(), ["sub/deep TestDirectoryIsThePackages", "sub/deep TestFails"]);
    module.muster(&["rerun", "last", "--failed"]).exits(1);
    assert_eq!(names(), ["sub/deep TestFails"]);
    module.muster(&["run", ".", "--", "-short", "-run=Subtests$/good"]).exits(0);
    assert_eq!(names(), ["outcomes TestSubtests"], "of it only the part that passes");
    module.muster(&["run", "--", "-list", "."]).exits(2).says("use -run");
    module.muster(&["run", "--", "-run", "Nobody"]).exits(4);
}

/// The tests of a package meet in one process and check their order. They also print text that looks like Go's own
/// output.
#[test]
fn package_runs_once_in_one_process() {
    let Some(module) = Module::new("whole") else { return };
    module.check(&[]);
    assert_eq!(module.sandbox.lines("runs-of-main"), ["once"]);
}

#[test]
fn count_repeats_tests_in_one_process() {
    let Some(module) = Module::new("whole") else { return };
    let run = ["run", "./signs", "--env", "SECOND_ROUND_FAILS=1", "--", "-count", "2"];
    module.muster(&run).exits(1).says("3 selected = 2 passed + 1 failed");
    assert_eq!(module.tasks()["signs TestInEachRound"].end, "failed signs/signs_test.go:20: not twice");
    module.muster(&["run", "./signs", "--", "-count=3", "-cpu=1,2"]).exits(0).says("3 selected = 3 passed");
}

#[test]
fn package_timeout_fails_running_test() {
    let Some(module) = Module::new("hangs") else { return };
    module.muster(&["run", "--", "-timeout=1s"]).exits(1).says("3 selected = 2 passed + 1 failed");
    assert_eq!(module.tasks()["hangs TestNeverEnds"].end, "failed: test timed out after 1s");
}

#[test]
fn verbose_shows_passing_test_output() {
    let Some(module) = Module::new("whole") else { return };
    let done = module.muster(&["run", "./signs", "--", "-v"]).exits(0);
    done.says("signs_test.go:18: round 1\n--- PASS: TestInEachRound");
}

#[test]
fn coverage_profile_matches_go_test() {
    let Some(module) = Module::new("whole") else { return };
    let flags = ["-count=1", "-covermode=count", "-coverpkg=./signs"];
    let mut go = Command::new("go");
    module.environment(&mut go);
    go.arg("test").args(flags).args(["-coverprofile=go.out", "./signs/..."]).current_dir(module.sandbox.path(""));
    assert!(go.output().expect("go runs").status.success());
    let run = ["run", "signs/...", "--", "-coverprofile", "muster.out"];
    let done = module.muster(&[&run[..], &flags].concat()).exits(0);
    done.says("coverage: 40.0% of statements in ./signs · signs\n");
    let lines = |name: &str| {
        let mut lines = module.sandbox.lines(name);
        lines[1..].sort();
        lines
    };
    assert_eq!(lines("muster.out"), lines("go.out"));
}

#[test]
fn p_flag_limits_parallel_packages() {
    let Some(module) = Module::new("whole") else { return };
    module.muster(&["run", "./signs/...", "--slots", "2", "--", "-p", "1"]).exits(0).says(" · 1 slot · ");
}

/// Each package holds a directory while it runs, and logs the start of its process.
const EXCLUSIVE: &str = r#"package p
import ("os"; "testing")
func TestMain(m *testing.M) {
    if os.Mkdir(os.Getenv("HOME") + "/taken", 0o700) != nil { os.Exit(9) }
    log, _ := os.OpenFile(os.Getenv("HOME") + "/starts", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
    log.WriteString("start\n")
    code := m.Run()
    os.Remove(os.Getenv("HOME") + "/taken")
    os.Exit(code)
}
"#;

#[test]
fn p_flag_holds_for_a_whole_cluster() {
    let Some(module) = Module::new("whole") else { return };
    let module = Module { sandbox: Sandbox::new(), ..module };
    let sandbox = &module.sandbox;
    sandbox.write("project/go.mod", "module m\n\ngo 1.19\n");
    // Together they have more tests than a worker can hold.
    for (package, tests) in [0, 1_500, 1_500, 1_500, 1].into_iter().enumerate() {
        let tests: Vec<_> = (0..tests).map(|number| format!("func Test{number}(t *testing.T) {{}}\n")).collect();
        sandbox.write(&format!("project/p{package}/a_test.go"), format!("{EXCLUSIVE}{}", tests.concat()));
    }
    let nodes = Nodes::start(sandbox, 1);
    let _workers = ["w1", "w2"].map(|name| nodes.worker(sandbox, name, "--slots 2"));
    for (goflags, args) in [("", "-p 1"), ("-p=1", "")] {
        sandbox.write("starts", "");
        let mut command = sandbox.muster(format!("{} -- {args}", nodes.line("run")).split_whitespace());
        module.environment(&mut command);
        command.env("GOFLAGS", goflags).current_dir(sandbox.path("project"));
        sandbox.start_command("run", command).wait().exits(0).says("4502 selected = 4502 passed");
        assert_eq!(sandbox.lines("starts").len(), 5);
    }
}

/// Runs a package with this code, beside one with a passing `TestOther`.
fn run_code(code: &str, goflags: &str, args: &str) -> Option<Done> {
    let module = Module { sandbox: Sandbox::new(), ..Module::new("whole")? };
    module.sandbox.write("go.mod", "module m\n\ngo 1.19\n");
    module.sandbox.write("other/a_test.go", "package other\nimport \"testing\"\nfunc TestOther(t *testing.T) {}\n");
    let head = "package m\nimport (\"flag\"; \"os\"; \"testing\")\nvar _, _ = flag.Parse, os.Exit\n";
    module.sandbox.write("a_test.go", format!("{head}{code}\n"));
    let mut command = module.sandbox.muster(format!("run -- {args}").split(' ').filter(|word| !word.is_empty()));
    module.environment(&mut command);
    command.env("GOFLAGS", goflags);
    Some(module.sandbox.start_command("run", command).wait())
}

#[test]
fn selection_is_that_of_go_test() {
    let tests = "func TestA(t *testing.T) { t.Run(\"x\", func(*testing.T) {}); t.Run(\"y\", (*testing.T).Fail) }\n\
                 func TestB(t *testing.T) { t.Run(\"x\", (*testing.T).Fail); t.Run(\"y\", func(*testing.T) {}) }";
    for (goflags, args, counts) in
        [("-run=A/x", "", "1 selected = 1 passed"), ("", "-run A/x|B/y", "2 selected = 2 passed")]
    {
        let Some(done) = run_code(tests, goflags, args) else { return };
        done.exits(0).says(counts);
    }
}

#[test]
fn tests_get_their_own_flags() {
    let tests = "var update, db, rounds = flag.Bool(\"update\", false, \"\"), flag.String(\"db\", \"\", \"\"), 0\n\
                 func TestMain(m *testing.M) { if m.Run() != 0 || rounds != 2 { os.Exit(1) } }\n\
                 func TestA(t *testing.T) { rounds++; if !*update || *db != \"pg\" { t.Fail() } }\n\
                 func TestB(t *testing.T) { t.Fail() }";
    for (goflags, args) in [
        ("", ". -update -db pg -count 2 -run A"),
        ("-count=2", ". -db=pg -update -run A"),
        ("", ". -args -test.v -test.count 2 -db pg -update -test.run A"),
    ] {
        let Some(done) = run_code(tests, goflags, args) else { return };
        done.exits(0).says("1 selected = 1 passed");
    }
}

#[test]
fn exec_flag_starts_the_programs() {
    // The second test runs in another process, which gets more flags.
    let tests = "func TestA(t *testing.T) { os.Exit(3) }\n\
                 func TestB(t *testing.T) { if os.Getenv(\"A\") != \"1\" { t.Fail() } }";
    let dir = tempfile::tempdir().expect("a temporary directory");
    let wrapper = dir.path().join("with-a");
    fs::write(&wrapper, "#!/bin/sh\nA=1 exec \"$@\"\n").expect("writable");
    fs::set_permissions(&wrapper, std::os::unix::fs::PermissionsExt::from_mode(0o755)).expect("ours");
    for (goflags, args) in [("-exec=false", ". -exec=env\tA=1"), (&format!("-exec={}", wrapper.display()), ".")] {
        let Some(done) = run_code(tests, goflags, args) else { return };
        done.exits(1).says("2 selected = 1 passed + 1 ");
    }
}

#[test]
fn cluster_uses_exec_and_ignores_failfast() {
    let Some(module) = Module::new("whole") else { return };
    let sandbox = &Sandbox::new();
    let tests = "package m\nimport (\"os\"; \"testing\")\nfunc TestA(t *testing.T) { t.Fail() }\n\
                 func TestB(t *testing.T) { if os.Getenv(\"A\") != \"1\" { t.Fail() } }";
    sandbox.write("project/go.mod", "module m\n\ngo 1.19\n");
    sandbox.write("project/a_test.go", tests);
    let nodes = Nodes::start(sandbox, 1);
    let _workers = ["w1", "w2"].map(|name| nodes.worker(sandbox, name, "--slots 1"));
    let mut command =
        sandbox.muster(nodes.line("run").split_whitespace().chain(["--", "-failfast", "-exec", "env A=1"]));
    module.environment(&mut command);
    command.current_dir(sandbox.path("project"));
    let done = sandbox.start_command("run", command).wait();
    done.exits(1).says("-failfast is ignored").says("2 selected = 1 passed + 1 failed");
}

#[test]
fn test_main_decides_as_with_go_test() {
    let tests = "func TestA(t *testing.T) {}\nfunc TestB(t *testing.T) { t.Fail() }\n";
    let unfiltered = "if flag.Lookup(\"test.run\").Value.String() != \"\" { os.Exit(3) }";
    for (tests, main, exit, counts) in [
        ("", "os.Exit(1)", 1, "2 selected = 1 passed + 1 failed"),
        (tests, "flag.Set(\"test.run\", \"A\")", 0, "3 selected = 2 passed + 1 skipped"),
        (tests, "flag.Set(\"test.v\", \"false\")", 1, "3 selected = 1 passed + 1 skipped + 1 failed"),
        (tests, unfiltered, 1, "3 selected = 2 passed + 1 failed"),
    ] {
        let code = format!("{tests}func TestMain(m *testing.M) {{ flag.Parse(); {main}; m.Run() }}");
        let Some(done) = run_code(&code, "", "") else { return };
        done.exits(exit).says(counts);
    }
}

#[test]
fn test_main_runs_without_selected_tests() {
    for (main, exit, counts) in [("os.Exit(3)", 1, "1 passed + 1 failed"), ("m.Run()", 0, "2 selected = 2 passed")] {
        let code = format!("func TestB(t *testing.T) {{ t.Fail() }}\nfunc TestMain(m *testing.M) {{ {main} }}");
        let Some(done) = run_code(&code, "", "-run Other") else { return };
        done.exits(exit).says(counts);
    }
}

#[test]
fn init_runs_without_selected_tests() {
    for (init, exit, counts) in [("os.Exit(3)", 1, "1 passed + 1 failed"), ("os.Getpid()", 0, "1 selected = 1 passed")]
    {
        let code = format!("func TestB(t *testing.T) {{ t.Fail() }}\nfunc init() {{ {init} }}");
        let Some(done) = run_code(&code, "", "-run Other") else { return };
        done.exits(exit).says(counts);
    }
}

#[test]
fn failure_of_a_second_round_is_named() {
    let code = "var second bool\nfunc TestA(t *testing.T) { if second { t.Fatal(\"the reason\") } }\n\
                func TestB(t *testing.T) {}\nfunc TestMain(m *testing.M) { m.Run(); second = true; m.Run() }";
    let Some(done) = run_code(code, "", "") else { return };
    done.exits(1).says("TestA failed when TestMain ran it again: the reason");
}

/// Programs look at their own path to find out whether Go has built them just for this run.
#[test]
fn program_is_in_a_go_build_directory() {
    let code = "func TestA(t *testing.T) { for at := range os.Args[0][9:] { if os.Args[0][at:at+9] == \"/go-build\" \
                { return } }; t.Fatal(os.Args[0]) }";
    let Some(done) = run_code(code, "", "-benchmem -benchtime 1x") else { return };
    done.exits(0).says("2 selected = 2 passed");
}

#[test]
fn benchmarks_run_and_can_fail() {
    let code = "func BenchmarkA(b *testing.B) {}\nfunc BenchmarkB(b *testing.B) { b.Fatal(\"the reason\") }";
    let Some(done) = run_code(code, "", "-run ^$ -bench A -benchtime 1x") else { return };
    done.exits(0).says("ns/op").says("1 slot");
    let Some(done) = run_code(code, "", "-bench . -benchtime 1x") else { return };
    done.exits(1).says("the reason");
}

#[test]
fn every_fixture_is_tested() {
    let here = include_str!("go.rs");
    for fixture in fs::read_dir(HOME).expect("fixtures") {
        let name = fixture.expect("readable").file_name().into_string().expect("a plain name");
        assert!(here.contains(&format!("Module::new(\"{name}\")")), "{name} is not tested");
    }
}
