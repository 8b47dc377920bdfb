//! Tests `muster run` on cargo projects.

mod aborts;
mod after_tests;
mod compile_ahead;
mod coverage;
mod descriptors;
mod doc_tests;
mod inner_harness;
mod jobserver;
mod large;
mod mimic;
mod output;
mod runners;
mod settings;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::{Done, Sandbox};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../fixtures/cargo");

/// Result of a test, with the outcome of each attempt, the message and its place.
#[derive(Clone, Debug, Default, PartialEq)]
struct End {
    result: String,
    outcomes: Vec<String>,
    message: String,
    place: String,
}

/// A copy of a fixture.
struct Project {
    sandbox: Sandbox,
    model: BTreeMap<String, String>,
}

impl Project {
    fn new(fixture: &str) -> Self {
        let sandbox = Sandbox::new();
        let from = Path::new(FIXTURES).join(fixture);
        copy(&from, &sandbox.path("."));
        let model: serde_json::Value =
            serde_json::from_str(&fs::read_to_string(from.join("model.json")).expect("a model")).expect("JSON");
        let model = serde_json::from_value(model["tests"].clone()).expect("names and results");
        Self { sandbox, model }
    }

    fn muster(&self, words: &[&str]) -> Command {
        let mut command = self.sandbox.muster(["run", "--events", "events.ndjson"].iter().chain(words));
        // Pass the location of the toolchain. Cargo fetches nothing and does not read the machine's configuration.
        for name in ["RUSTUP_HOME", "RUSTUP_TOOLCHAIN"] {
            command.envs(std::env::var_os(name).map(|value| (name, value)));
        }
        let rustup = std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".rustup"));
        if std::env::var_os("RUSTUP_HOME").is_none() {
            command.envs(rustup.filter(|path| path.exists()).map(|path| ("RUSTUP_HOME", path)));
        }
        command.env("CARGO_NET_OFFLINE", "true").env("RUST_BACKTRACE", "0");
        command
    }

    fn run(&self, words: &[&str]) -> Done {
        self.sandbox.start_command("run", self.muster(words)).wait()
    }

    /// Returns the results by test name from the events of the last run. Each result must occur only once.
    fn ends(&self) -> BTreeMap<String, End> {
        let mut ends = BTreeMap::new();
        for line in self.sandbox.lines("events.ndjson") {
            let event: serde_json::Value = serde_json::from_str(&line).expect("JSON");
            if event["type"] != "result" {
                continue;
            }
            let task = &event;
            let attempts = task["attempts"].as_array().cloned().unwrap_or_default();
            let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
            let last = attempts.last().cloned().unwrap_or_default();
            let end = End {
                result: text(&task["result"]),
                outcomes: attempts.iter().map(|attempt| text(&attempt["outcome"])).collect(),
                message: text(&last["message"]),
                place: format!("{}:{}", text(&last["detail"]["file"]), last["detail"]["line"]),
            };
            let before = ends.insert(text(&task["name"]), end);
            assert_eq!(before, None, "two results: {task}");
        }
        ends
    }

    #[track_caller]
    fn assert_as_in_the_model(&self) -> BTreeMap<String, End> {
        let ends = self.ends();
        let results: BTreeMap<_, _> = ends.iter().map(|(name, end)| (name.clone(), end.result.clone())).collect();
        assert_eq!(results, self.model);
        ends
    }
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("writable");
    for entry in fs::read_dir(from).expect("a directory").map(|entry| entry.expect("readable")) {
        let (path, to) = (entry.path(), to.join(entry.file_name()));
        if path.is_dir() { copy(&path, &to) } else { assert!(fs::copy(path, to).is_ok()) }
    }
}

#[track_caller]
fn assert_junit_is_of_programs(text: &str) {
    let document = roxmltree::Document::parse(text).unwrap_or_else(|error| panic!("{error}: {text}"));
    let cases = document.descendants().filter(|node| node.has_tag_name("testcase"));
    let of = |case: roxmltree::Node<'_, '_>, name| case.attribute(name).map(str::to_owned);
    let cases: BTreeMap<_, _> = cases.map(|case| ((of(case, "classname"), of(case, "name")), case)).collect();
    assert_eq!(cases.len(), 14, "{text}");
    let case = |program: &str, name: &str| cases[&(Some(program.to_owned()), Some(name.to_owned()))];
    let child = |case: roxmltree::Node<'_, '_>, name: &str| {
        let found =
            case.children().find(|child| child.has_tag_name(name)).unwrap_or_else(|| panic!("{name} of {case:?}"));
        (found.attribute("message").unwrap_or_default().to_owned(), found.text().unwrap_or_default().to_owned())
    };
    let fails = case("alpha", "tests::fails");
    assert_eq!((fails.attribute("file"), fails.attribute("line")), (Some("alpha/src/lib.rs"), Some("24")));
    assert!(child(fails, "failure").0.contains("not four"));
    assert!(child(fails, "system-out").1.starts_with("printed by fails\n"));
    assert_eq!(child(case("alpha", "tests::ignored"), "skipped").0, "needs a moon");
    case("alpha::bin/tool", "of_the_binary");
    assert!(cases.contains_key(&(None, Some("alpha doc-tests".to_owned()))), "a program as a whole has no other");
}

#[test]
fn all_program_kinds_run_as_in_cargo() {
    let project = Project::new("workspace");
    let done = project.run(&["--junit", "junit.xml"]).exits(1);
    let ends = project.assert_as_in_the_model();
    assert_junit_is_of_programs(&project.sandbox.read("junit.xml"));
    done.says("14 selected = 9 passed + 1 skipped + 4 failed")
        .says("printed by fails")
        .says("from a child")
        .says("not four");
    assert_eq!(ends["alpha tests::fails"].place, "alpha/src/lib.rs:24");
    assert!(ends["alpha tests::fails"].message.contains("not four"), "{:?}", ends["alpha tests::fails"]);
    assert_eq!(ends["alpha tests::says_an_error"].message, "Error: \"not today\"");
    assert!(ends["alpha tests::does_not_panic"].message.contains("did not panic"));

    // The results must be the same if each test has its own process.
    project.run(&["--isolate", "process"]).exits(1);
    let isolated = project.assert_as_in_the_model();
    assert_eq!(isolated["alpha tests::fails"].place, "alpha/src/lib.rs:24");
    let logs = project.sandbox.run_args(["logs", "last", "alpha tests::fails"]).exits(0);
    assert!(logs.stdout.starts_with("printed by fails\n"), "{logs:?}");
    logs.does_not_say("running 1 test").does_not_say("test result");

    // The rerun must pass the same options to cargo.
    project.sandbox.write("alpha/src/bin/tool.rs", "fn main() {}\n");
    let mut again = project.sandbox.muster(["rerun", "last", "--failed"]);
    again.env(
        "RUSTUP_HOME",
        std::env::var_os("RUSTUP_HOME").unwrap_or_else(|| {
            PathBuf::from(std::env::var_os("HOME").expect("a home")).join(".rustup").into_os_string()
        }),
    );
    project.sandbox.start_command("again", again).wait().exits(1).says("4 selected = 0 passed + 4 failed");
}

#[test]
fn selection_matches_cargo_test() {
    let project = Project::new("workspace");
    let names = |words: &[&str]| {
        project.run(words);
        project.ends().into_keys().collect::<Vec<_>>()
    };
    let only = ["--", "-p", "alpha", "--features", "extra", "--lib", "--", "--skip", "panic", "feature", "adds"];
    assert_eq!(names(&only), ["alpha tests::adds", "alpha tests::only_with_the_feature"]);
    assert_eq!(names(&["--", "-p", "alpha", "--lib", "--", "--", "adds", "--list"]), ["alpha tests::adds"]);
    let ignored = ["--", "-p", "alpha", "--lib", "--", "--ignored"];
    assert_eq!(names(&ignored), ["alpha tests::ignored"]);
    assert_eq!(project.ends()["alpha tests::ignored"].result, "failed", "it was asked for");
    assert_eq!(names(&["alpha", "--", "--bench", "timing"]), ["alpha::bench/timing of_the_benchmark"]);
    assert_eq!(names(&["--", "-p", "beta", "--tests"]), ["beta::own_harness"]);
    project.run(&["--", "--lib", "--", "no_such_test"]).exits(4).says("nothing selected");
    project.run(&["alpha", "beta"]).exits(4).says("name several packages with -- -p ONE -p OTHER");
    project.run(&["--", "--", "--logfile", "x"]).exits(2).says("--junit");
    project.run(&["nowhere"]).exits(4).says("Cargo.toml in");
}

#[test]
fn build_error_prevents_all_tests() {
    let project = Project::new("workspace");
    project.sandbox.write("alpha/src/lib.rs", "pub fn add( {}\n");
    project.sandbox.write("junit.xml", "old");
    project.sandbox.write("events.ndjson", "old");
    let done = project.run(&["--junit=junit.xml"]).exits(5);
    done.says("error").says("alpha/src/lib.rs:1").says("could not build the tests");
    assert!(project.sandbox.read("junit.xml").contains("<error message=\"cargo test could not build the tests"));
    assert_eq!(project.sandbox.read("events.ndjson"), "");
}

#[test]
fn nextest_config_is_named_as_ignored() {
    let project = Project::new("workspace");
    project.sandbox.write(".config/nextest.toml", "[profile.default]\nretries = 2\n");
    project.run(&["--", "-p", "beta", "--lib"]).exits(4).says("nothing selected");
    project.run(&["--", "-p", "alpha", "--bins"]).exits(0).says("nextest.toml is ignored");
}

#[test]
fn message_is_the_reason_of_the_failure() {
    let project = Project::new("killers");
    let tests = "#[test] fn caught() { let _ = std::panic::catch_unwind(|| panic!(\"expected\"));\n\
                 panic!(\"the reason\") }\n\
                 #[test] #[should_panic(expected = \"abc\")] fn other() { panic!(\"xyz\") }\n";
    project.sandbox.write("tests/reasons.rs", tests);
    for isolate in ["batch", "process"] {
        project.run(&["--isolate", isolate, "--", "--test", "reasons"]).exits(1).says("│ note: panic did not contain");
        let ends = project.ends();
        let (caught, other) = (&ends["killers::reasons caught"], &ends["killers::reasons other"]);
        assert_eq!((&*caught.message, &*caught.place), ("the reason", "tests/reasons.rs:2"));
        assert!(other.message.starts_with("panic did not contain") && other.message.contains("abc"), "{other:?}");
        assert_eq!(other.place, "tests/reasons.rs:3");
    }
}

#[test]
fn crash_that_needs_company_fails() {
    let text = "\
static BOTH: std::sync::Barrier = std::sync::Barrier::new(2);
fn meet() {
    // Alone, a test has a task's variables.
    if std::env::var_os(\"MUSTER_TASK\").is_none() {
        BOTH.wait();
        std::process::abort();
    }
}
#[test] fn a() { meet() }
#[test] fn b() { meet() }
";
    let project = Project::new("killers");
    project.sandbox.write("tests/race.rs", text);
    let done = project.run(&["--slots", "2", "--", "--test", "race"]).exits(1);
    done.says("2 selected = 1 passed + 1 failed").says("while it ran beside other tests");
}

#[test]
fn tests_that_parse_arguments_get_those_of_cargo() {
    let project = Project::new("killers");
    for refuse in [
        "{ let _ = writeln!(std::io::stderr(), \"unexpected {word}\"); std::process::exit(2) }",
        "{ panic!(\"{word}\") }",
    ] {
        let text = format!(
            "#![allow(unused)] use std::io::Write;\n#[test] fn a() {{}}\n#[test] #[ignore] fn skipped() {{}}\n\
             #[test] fn parses() {{ if let Some(word) = std::env::args().nth(1) {refuse} }}\n\
             #[test] fn wrong() {{ panic!(\"the reason\") }}\n"
        );
        project.sandbox.write("tests/parses.rs", text);
        let done = project.run(&["--slots", "1", "--", "--test", "parses", "--message-format", "short"]).exits(1);
        done.says("4 selected = 2 passed + 1 skipped + 1 failed").says("failed: the reason");
    }
}

#[test]
fn crashing_tests_fail_alone() {
    let apart: &[&str] = &["--slots", "2", "--isolate", "process"];
    for how in [&["--slots", "1"] as &[&str], &["--slots", "2"], &["--slots", "2", "--isolate", "split"], apart] {
        let project = Project::new("killers");
        let words: Vec<&str> = how.iter().chain(&["--", "--test", "killers"]).copied().collect();
        let done = project.run(&words).exits(1);
        let ends = project.assert_as_in_the_model();
        done.says("14 selected = 6 passed + 1 skipped + 2 failed + 5 crashed")
            .says("printed by f")
            .says("overflowed its stack");
        for (name, end) in &ends {
            // A test that was running beside one that ended the process is run again, although it did not fail.
            let tries: Vec<&String> = end.outcomes.iter().filter(|outcome| *outcome != "preempted").collect();
            let wanted = if end.result == "crashed" { 2 } else { 1 };
            assert_eq!(tries, vec![end.result.as_str(); wanted], "{name} {how:?}");
        }
        assert!(ends["killers::killers b_aborts"].message.contains("SIGABRT"));
        assert!(ends["killers::killers d_exits_with_success"].message.contains("exit code 0"));
        let printed = &ends["killers::killers j_prints_a_hundred_megabytes_and_fails"];
        assert!(printed.message.contains("after a hundred megabytes"), "{printed:?}");
        let child = fs::read_to_string(project.sandbox.path("child.pid")).expect("it was left");
        assert!(!Path::new("/proc").join(child).exists(), "nothing outlives the run");
    }
}

#[test]
fn tests_of_a_program_share_a_process() {
    let project = Project::new("one-process");
    let done = project.run(&["--slots", "2"]).exits(1);
    let ends = project.assert_as_in_the_model();
    done.says("17 selected = 15 passed + 2 failed").says("it was run as a whole");
    assert!(ends["one-process::listed fails"].message.contains("not \"today\""), "{ends:?}");
    let order = project.sandbox.lines("order");
    let mut programs = order.clone();
    programs.dedup();
    assert_eq!((order.len(), programs.len()), (12, 2), "one process each, one after the other: {order:?}");
    assert!(programs[0].starts_with("lib ") && programs[1].starts_with("shared "), "in cargo's order: {programs:?}");
}

#[test]
fn crash_of_listed_tests_in_company_fails() {
    let project = Project::new("one-process");
    let code = "static RUN: std::sync::Once = std::sync::Once::new();
        fn once() -> Result<(), String> { if RUN.is_completed() { std::process::abort() } RUN.call_once(|| ()); Ok(()) }
        fn main() { libtest_mimic::run(&[(\"a\", once), (\"b\", once), (\"c\", once)]) }";
    project.sandbox.write("tests/listed.rs", code);
    let done = project.run(&["--slots", "2", "--", "--test", "listed"]).exits(1);
    done.says("3 selected = 2 passed + 1 failed").says("alone, each of them passes");
}

#[test]
fn hang_of_a_listed_test_keeps_an_earlier_failure() {
    let project = Project::new("one-process");
    let code = "fn main() { libtest_mimic::run(&[(\"a\", || Err(\"the reason\".into())), (\"b\", || loop { std::thread::park() })]) }";
    project.sandbox.write("tests/listed.rs", code);
    project.run(&["--slots", "1", "--timeout", "1s", "--", "--test", "listed"]).exits(1).says("the reason");
    assert_eq!(project.ends()["one-process::listed b"].outcomes, ["timed_out"]);
}

#[test]
fn many_tests_use_one_process() {
    let project = Project::new("one-process");
    let test = |number| format!("#[test] fn t{number}() {{ note() }}\n");
    let note = "use std::io::Write;\nfn note() {\n    \
        let mut order = std::fs::File::options().create(true).append(true).open(\"order\").expect(\"writable\");\n    \
        order.write_all(format!(\"{}\\n\", std::process::id()).as_bytes()).expect(\"writable\");\n}\n";
    project.sandbox.write("tests/shared.rs", note.to_owned() + &(0..4_200).map(test).collect::<String>());
    project.run(&["--slots", "1", "--", "--test", "shared"]).exits(0).says("4200 selected = 4200 passed");
    let mut processes = project.sandbox.lines("order");
    processes.dedup();
    assert_eq!(processes.len(), 1, "{processes:?}");
}

#[test]
fn split_program_uses_every_slot() {
    let project = Project::new("one-process");
    project.run(&["--slots", "2", "--isolate", "split", "--", "--test", "shared"]).exits(0);
    let mut processes = project.sandbox.lines("order");
    processes.sort();
    processes.dedup();
    assert!(processes.len() > 1, "{processes:?}");
}

#[test]
fn options_of_ci_scripts_are_taken() {
    let project = Project::new("one-process");
    let words = ["--", "--no-fail-fast", "--test", "shared", "--", "--nocapture", "--test-threads=1"];
    project.run(&words).exits(0).says("4 selected = 4 passed").says("printed by k");
    let logs = project.sandbox.run_args(["logs", "last", "one-process::shared j"]).exits(0);
    assert_eq!(logs.stdout.trim(), "printed by j");
}

#[test]
fn hanging_test_is_stopped_alone() {
    let project = Project::new("killers");
    let words = [
        "--timeout",
        "300ms",
        "--slots",
        "1",
        "--",
        "--test",
        "killers",
        "--",
        "--include-ignored",
        "innocent",
        "f_fails",
        "never",
    ];
    let done = project.run(&words);
    done.exits(1).says("7 selected = 5 passed + 1 failed + 1 timed_out").says("to see it, use --isolate process");
    let ends = project.ends();
    assert_eq!(ends["killers::killers m_never_ends"].outcomes, ["timed_out"]);
    assert_eq!(ends["killers::killers f_fails"].outcomes, ["failed"]);
    assert!(ends["killers::killers n_innocent"].outcomes.iter().all(|outcome| outcome != "failed"));
}

/// Creates a script beside the project. It ends by replacing itself with a program.
fn runner(project: &Project, text: &str) -> PathBuf {
    let path = project.sandbox.write("runner.sh", format!("#!/bin/sh\n{text}"));
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("it is ours");
    path
}

fn triple() -> String {
    format!("{}-unknown-linux-gnu", std::env::consts::ARCH)
}

#[test]
fn custom_runner_runs_doc_tests_too() {
    let project = Project::new("workspace");
    let script = "echo \"$@\" >> \"$(dirname \"$0\")/ran\"\n[ \"$1\" = one ] && shift\nexec \"$@\"\n";
    runner(&project, script);
    let ran = |muster: Command| {
        project.sandbox.write("ran", "");
        project.sandbox.start_command("run", muster).wait().exits(0);
        let ran = project.sandbox.read("ran");
        assert!(ran.contains("/alpha-") && ran.contains("rust_out"), "tests and doc tests: {ran}");
        assert!(!ran.contains("capture"), "muster ran by way of it: {ran}");
        ran
    };
    let words = ["--slots", "1", "--", "-p", "alpha", "--", "adds", "line"];
    for shape in ["\"./runner.sh one\"", "[\"./runner.sh\", \"one\"]"] {
        project.sandbox.write(".cargo/config.toml", format!("[target.{}]\nrunner = {shape}\n", triple()));
        let ran = ran(project.muster(&words));
        assert!(ran.lines().all(|line| line.starts_with("one /")), "{ran}");
    }
    project.sandbox.write(".cargo/config.toml", "[target.'cfg(unix)']\nrunner = [\"./runner.sh\", \"one\"]\n");
    ran(project.muster(&words));
    fs::remove_dir_all(project.sandbox.path(".cargo")).expect("it was there");
    let mut muster = project.muster(&words);
    let variable = format!("CARGO_TARGET_{}_RUNNER", triple().to_uppercase().replace('-', "_"));
    muster.env(variable, "./runner.sh");
    ran(muster);
}

#[test]
fn tests_do_not_see_capture_variables() {
    let project = Project::new("workspace");
    let test = "#[test]\nfn of_the_binary() {\n    for (name, value) in std::env::vars() {\n        \
        assert!(!name.ends_with(\"_RUNNER\") && !name.starts_with(\"MUSTER_CAPTURE\"), \"{name}={value}\");\n    }\n}\n";
    project.sandbox.write("alpha/src/bin/tool.rs", format!("fn main() {{}}\n{test}"));
    project.run(&["--", "-p", "alpha", "--bins"]).exits(0).says("1 selected = 1 passed");
}

#[test]
fn bypassing_muster_is_an_error() {
    let project = Project::new("workspace");
    let script =
        format!("case $1 in */surroundings-*) exit 0;; esac\nexec {} capture \"$@\"\n", crate::support::MUSTER);
    let path = runner(&project, &script);
    // A wrapper of cargo sets a runner that muster cannot know.
    let config = format!("target.{}.runner='{}'", triple(), path.display());
    let wrapper = format!("#!/bin/sh\nPATH=${{PATH#*:}}; exec cargo --config \"{config}\" \"$@\"\n");
    fs::set_permissions(project.sandbox.write("bin/cargo", wrapper), fs::Permissions::from_mode(0o755)).expect("ours");
    let mut muster = project.muster(&["--", "-p", "alpha", "--lib", "--tests"]);
    muster.env("PATH", format!("{}:{}", project.sandbox.path("bin").display(), std::env::var("PATH").expect("set")));
    project.sandbox.start_command("run", muster).wait().exits(5).says("alpha::surroundings").says("without muster");
    assert!(project.ends().is_empty(), "nothing has run");
}
