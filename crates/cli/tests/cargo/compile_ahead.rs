//! Doc tests are compiled while earlier tests run, and still run in cargo's order.

use std::collections::BTreeMap;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use super::Project;
use crate::support::{Running, until};

/// `note!()` records each compilation of a doc test, and gives it the text of a file at that time.
const MACRO: &str = r#"
#[proc_macro]
pub fn note(_: proc_macro::TokenStream) -> proc_macro::TokenStream {
    use std::io::Write;
    let text = std::fs::read_to_string("text").unwrap();
    let mut log = std::fs::File::options().append(true).create(true).open("compiled.log").unwrap();
    log.write_all(format!("{}\n", std::env::var("MUSTER_COOKIE").unwrap()).as_bytes()).unwrap();
    format!("{text:?}").parse().unwrap()
}
"#;
/// A test that ends when the pipe `gate.log` is released. muster ignores changes of such files.
const WAITS: &str = r#"std::fs::read("gate.log").unwrap(); std::fs::write("ended.log", "").unwrap();"#;
const AFTER_TEST: &str = r#"assert!(std::fs::exists("ended.log").unwrap());"#;

fn package(edition: &str, test: &str, example: &str) -> Project {
    let project = Project { sandbox: crate::support::Sandbox::new(), model: BTreeMap::new() };
    let head = |name: &str| format!("[package]\nname = '{name}'\nversion = '0.1.0'\nedition = '{edition}'\n");
    let write = |name: &str, text: &str| project.sandbox.write(&format!("w/{name}"), text);
    write("Cargo.toml", &(head("a") + "[dependencies]\nm.path = 'm'\n[workspace]\n"));
    write("m/Cargo.toml", &(head("m") + "[lib]\nproc-macro = true\n"));
    write("m/src/lib.rs", MACRO);
    write("text", "old");
    // Before edition 2024, rustdoc only reads the library ahead.
    let (note, in_library) = match edition {
        "2021" => ("", "#[cfg(doctest)] const _: &str = m::note!();"),
        _ => ("let text = m::note!();", ""),
    };
    write("src/lib.rs", &format!("//! ```\n//! {note} {example}\n//! ```\n{in_library}\n#[test] fn t() {{ {test} }}"));
    project.sandbox.fifo("w/gate.log");
    project
}

impl Project {
    fn start(&self, words: &[&str]) -> Running {
        let mut command = self.muster(&[&["--slots", "2"], words].concat());
        command.current_dir(self.sandbox.path("w"));
        self.sandbox.start_command("run", command)
    }

    /// Starts muster, and waits until it has compiled the doc test beside the test.
    fn start_and_compile(&self) -> Running {
        let running = self.start(&[]);
        until(|| self.compilations() > 0, || format!("no doc test is compiled: {}", running.stderr()));
        running
    }

    fn compilations(&self) -> usize {
        std::fs::read_to_string(self.sandbox.path("w/compiled.log")).map_or(0, |log| log.lines().count())
    }

    /// Returns the processes of the doc tests whose `/proc/PID/stat` contains `text`.
    fn compilers(&self, text: &str) -> Vec<Pid> {
        let chosen = |entry: std::fs::DirEntry| {
            let variables = std::fs::read(entry.path().join("environ")).ok()?;
            variables.split(|byte| *byte == 0).find(|variable| variable == b"MUSTER_TASK=a doc-tests")?;
            entry.path().join("cwd").read_link().ok().filter(|cwd| *cwd == self.sandbox.path("w"))?;
            std::fs::read_to_string(entry.path().join("stat")).ok().filter(|stat| stat.contains(text))?;
            Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)
        };
        std::fs::read_dir("/proc").expect("readable").flatten().filter_map(chosen).collect()
    }
}

#[test]
fn doc_test_is_compiled_once_and_runs_last() {
    for edition in ["2021", "2024"] {
        let metric = r#"std::fs::write(std::env::var("MUSTER_METRICS").unwrap(), "examples 7").unwrap();"#;
        let project = package(edition, WAITS, &format!("{AFTER_TEST} {metric}"));
        let running = project.start_and_compile();
        project.sandbox.release("w/gate.log");
        running.wait().exits(0).says("2 selected = 2 passed");
        assert_eq!(project.compilations(), 1, "{edition}");
        assert!(project.sandbox.read("w/events.ndjson").contains("\"examples\""), "{edition}");
    }
}

#[test]
fn doc_test_sees_a_file_that_a_test_has_changed() {
    let test = format!(r#"{WAITS} std::fs::write("text", "new").unwrap();"#);
    let example = r#"std::fs::write(format!("ran-{text}"), "").unwrap(); assert_eq!(text, "old");"#;
    let project = package("2024", &test, example);
    let running = project.start_and_compile();
    project.sandbox.release("w/gate.log");
    running.wait().exits(1).says("left: \"new\"");
    assert!(!project.sandbox.path("w/ran-old").exists());
}

#[test]
fn failed_doc_test_keeps_its_output() {
    let project = package("2024", WAITS, r#"print!("{}", "line\n".repeat(40_000)); panic!("the reason");"#);
    let running = project.start_and_compile();
    project.sandbox.release("w/gate.log");
    running.wait().exits(1).says("the reason").says("src/lib.rs - (line 1)").does_not_say("\\x00");
}

#[test]
fn stopped_run_runs_no_doc_test() {
    for is_killed in [false, true] {
        let project = package("2024", WAITS, r#"std::fs::write("ran", "").unwrap();"#);
        let running = project.start_and_compile();
        running.signal(if is_killed { Signal::KILL } else { Signal::TERM });
        running.wait();
        until(|| project.compilers("").is_empty(), || format!("processes are left: {:?}", project.compilers("")));
        assert!(!project.sandbox.path("w/ran").exists());
    }
}

#[test]
fn killed_compiler_costs_no_attempt() {
    for victims in ["", "(rustdoc)"] {
        let project = package("2024", WAITS, AFTER_TEST);
        let running = project.start_and_compile();
        let handles =
            project.compilers(victims).into_iter().filter_map(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
        for handle in handles.filter(|handle| pidfd_send_signal(handle, Signal::KILL).is_ok()) {
            // A process that is still dying in its turn would count as crashed.
            poll(&mut [PollFd::new(&handle, PollFlags::IN)], None).expect("it ends");
        }
        project.sandbox.release("w/gate.log");
        running.wait().exits(0).says("2 selected = 2 passed");
        assert_eq!(project.compilations(), 2, "{victims}");
    }
}

#[test]
fn compiler_pauses_while_tests_use_all_slots() {
    let project = package("2024", &format!(r#"{WAITS} }} #[test] fn u() {{ std::fs::read("other.log").unwrap();"#), "");
    project.sandbox.fifo("w/other.log");
    let running = project.start(&[]);
    let is_paused = || !project.compilers(") T ").is_empty();
    until(is_paused, || "no compiler is paused".to_owned());
    project.sandbox.release("w/other.log");
    until(|| !is_paused() && project.compilations() == 1, || "the compiler does not continue".to_owned());
    project.sandbox.release("w/gate.log");
    running.wait().exits(0).says("3 selected = 3 passed");
}

#[test]
fn doc_test_has_a_time_limit_and_leaves_no_daemon() {
    let daemon = r#"std::process::Command::new("setsid").args(["-f", "sleep", "1000"]).status().unwrap();"#;
    let project = package("2021", WAITS, &format!("{daemon} loop {{ std::thread::park() }}"));
    project.sandbox.write("w/muster.toml", "[[override]]\ntests = 'a doc-tests'\ntimeout = '3s'\n");
    let running = project.start_and_compile();
    project.sandbox.release("w/gate.log");
    running.wait().exits(1).says("1 timed_out");
    assert_eq!(project.compilers(""), []);
}

#[test]
fn limited_jobs_compile_in_their_turn() {
    let project = package("2024", r#"assert!(!std::fs::exists("compiled.log").unwrap());"#, "");
    project.start(&["--", "-j1"]).wait().exits(0).says("2 selected = 2 passed");
    // The cookie of an attempt ends with the token of its lease, and that of another process with a number from 2^63 on.
    let token = project.sandbox.read("w/compiled.log").rsplit('.').next().map(|token| token.trim().parse::<i64>());
    assert!(matches!(token, Some(Ok(_))), "{token:?}");
}
