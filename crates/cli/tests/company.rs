//! Tests that fail or crash only because of other tests in their process. Alone they pass, but the run must fail, as it
//! does with the plain tool. The other way round, a test that needs the others must pass after its process has died.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::nodes::Nodes;
use crate::support::{Done, Running, Sandbox};

pub(crate) const CARGO_TOML: &str =
    "[package]\nname = \"shop\"\nversion = \"0.1.0\"\nedition = \"2021\"\n[workspace]\n";
pub(crate) const ONE_THREAD: &str = "-- --test shop -- --test-threads 1";

/// Runs a project on workers with these numbers of slots, or locally. `$NOTED` in a file is the path of `noted`.
fn run(sandbox: &Sandbox, slots: &[u32], files: &[(&str, &str)], options: &str) -> Done {
    let nodes = (!slots.is_empty()).then(|| Nodes::start(sandbox, 1));
    let start = |nodes: &Nodes, at: usize| nodes.worker(sandbox, &format!("w{at}"), &format!("--slots {}", slots[at]));
    let _workers: Vec<_> = nodes.iter().flat_map(|nodes| (0..slots.len()).map(move |at| start(nodes, at))).collect();
    let place = nodes.as_ref().map_or_else(|| "--slots 2".to_owned(), |nodes| format!("--cluster {}", nodes.all()));
    start_project(sandbox, files, &format!("{place} {options}")).wait()
}

pub(crate) fn start_project(sandbox: &Sandbox, files: &[(&str, &str)], options: &str) -> Running {
    for (name, text) in files {
        sandbox.write(&format!("project/{name}"), text.replace("$NOTED", &sandbox.path("noted").to_string_lossy()));
    }
    let mut command = sandbox.muster(format!("run {options}").split_whitespace());
    let rustup = std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".rustup")).filter(|path| path.exists());
    command.envs(rustup.map(|path| ("RUSTUP_HOME", path)));
    for name in ["RUSTUP_HOME", "RUSTUP_TOOLCHAIN"] {
        command.envs(std::env::var_os(name).map(|value| (name, value)));
    }
    command.env("CARGO_NET_OFFLINE", "true").env("GOCACHE", Path::new(env!("CARGO_TARGET_TMPDIR")).join("go-cache"));
    command.env("GOPROXY", "off").env("GOTOOLCHAIN", "local").env("GOPATH", "/nonexistent");
    command.current_dir(sandbox.path("project"));
    sandbox.start_command("run", command)
}

pub(crate) fn cargo(sandbox: &Sandbox, workers: usize, tests: &str, options: &str) -> Done {
    let tests = format!(
        "#![allow(unused)]\nuse std::sync::atomic::{{AtomicBool, Ordering::SeqCst}};\n\
         static CLOSED: AtomicBool = AtomicBool::new(false);\n{tests}"
    );
    run(
        sandbox,
        &vec![2; workers],
        &[("Cargo.toml", CARGO_TOML), (".gitignore", "/target\n"), ("tests/shop.rs", &tests)],
        options,
    )
}

fn go(sandbox: &Sandbox, tests: &str, options: &str) -> Option<Done> {
    go_on(sandbox, &[2, 2], tests, options)
}

pub(crate) fn has_go() -> bool {
    let is_there = Command::new("go").arg("version").output().is_ok();
    assert!(is_there || std::env::var_os("CI").is_none(), "CI must not pass without Go");
    is_there
}

pub(crate) fn go_on(sandbox: &Sandbox, slots: &[u32], tests: &str, options: &str) -> Option<Done> {
    if !has_go() {
        return None;
    }
    let tests = format!("package shop\nimport (\"os\"; \"testing\")\nvar closed = len(os.Args) == 0\n{tests}");
    Some(run(sandbox, slots, &[("go.mod", "module example.org/shop\n\ngo 1.19\n"), ("shop_test.go", &tests)], options))
}

#[test]
fn cargo_failure_is_confirmed_in_company() {
    let tests = "#[test] fn a() { CLOSED.store(true, SeqCst) }\n#[test] fn b() { assert!(!CLOSED.load(SeqCst), \"shut\") }\n\
                 #[test] fn c() { assert!(!CLOSED.load(SeqCst)) }\n#[test] fn d() {}\n";
    cargo(&Sandbox::new(), 2, tests, ONE_THREAD).exits(1).says("4 selected = 2 passed + 2 failed").says("shut");
}

#[test]
fn go_failure_is_confirmed_among_the_selected_tests() {
    let tests = "func TestZ(t *testing.T) { closed = true }\n\
                 func TestLeftOut(t *testing.T) { os.WriteFile(\"$NOTED\", nil, 0600) }\n\
                 func TestB(t *testing.T) { if closed { t.Fatal(\"shut\") } }\n";
    let sandbox = Sandbox::new();
    let Some(done) = go(&sandbox, tests, "-- -run Test[ZB]") else { return };
    done.exits(1).says("2 selected = 1 passed + 1 failed").says("shut");
    assert!(!sandbox.path("noted").exists());
}

/// Another test ends last on the second worker.
#[test]
fn failure_after_the_tests_is_confirmed() {
    let tests = "func TestMain(m *testing.M) { m.Run(); if closed { os.WriteFile(\"$NOTED\", nil, 0600); os.Exit(3) } }\n\
                 func TestA(t *testing.T) { closed = true; if _, err := os.Stat(\"$NOTED\"); err == nil { t.Parallel() } }\n\
                 func TestB(t *testing.T) {}\n";
    let Some(done) = go(&Sandbox::new(), tests, "") else { return };
    done.exits(1).says("2 selected = 1 passed + 1 failed").says("exit code 3");
}

#[test]
fn failure_that_does_not_recur_is_flaky() {
    let tests = "#[test] fn a() {}\n#[test] fn b() { assert!(std::fs::create_dir(\"$NOTED\").is_err()) }\n";
    cargo(&Sandbox::new(), 2, tests, ONE_THREAD).exits(0).says("2 selected = 1 passed + 1 flaky");
}

#[test]
fn hanging_companion_does_not_hold_the_run() {
    let tests = "#[test] fn a() { while std::fs::metadata(\"$NOTED\").is_ok() { std::thread::park() } }\n\
                 #[test] fn b() { assert!(std::fs::create_dir(\"$NOTED\").is_err()) }\n";
    let options = format!("--timeout 3s {ONE_THREAD}");
    cargo(&Sandbox::new(), 2, tests, &options).exits(0).says("2 selected = 1 passed + 1 flaky");
}

/// The second worker needs its only slot again, to confirm the timeout.
#[test]
fn companion_that_hangs_after_the_failure_is_stopped() {
    let tests = "func TestA(t *testing.T) { closed = true }\nfunc TestB(t *testing.T) { if closed { t.Fatal(\"shut\") } }\n\
                 func TestC(t *testing.T) { pipe, end, _ := os.Pipe(); defer end.Close(); pipe.Read([]byte{0}) }\n";
    let Some(done) = go_on(&Sandbox::new(), &[1, 1], tests, "--timeout 2s") else { return };
    done.exits(1).says("3 selected = 1 passed + 1 failed + 1 timed_out");
}

#[test]
fn go_crash_for_lack_of_a_test_is_checked() {
    let tests = "func TestA(t *testing.T) { closed = true }\nfunc TestB(t *testing.T) { panic(\"one\") }\n\
                 func TestC(t *testing.T) { if !closed { os.Exit(3) } }\n";
    let Some(done) = go(&Sandbox::new(), tests, "--confirm-failures off") else { return };
    done.exits(1).says("3 selected = 2 passed + 1 failed");
}

#[test]
fn crash_of_two_tests_fails_on_a_cluster() {
    let tests = "static BOTH: std::sync::Barrier = std::sync::Barrier::new(2);\n\
                 fn meet() { if std::env::args().any(|word| word == \"--exact\") { return } BOTH.wait(); die() }\n\
                 fn die() { std::io::Write::write_all(&mut std::io::stderr(), b\"double free\\n\").ok(); std::process::abort() }\n\
                 #[test] fn a() { meet() }\n#[test] fn b() { meet() }\n";
    for (workers, options) in [(3, "-- --test shop"), (0, "--retries 2 -- --test shop")] {
        let done = cargo(&Sandbox::new(), workers, tests, options);
        done.exits(1)
            .says("2 selected = 1 passed + 1 failed")
            .says("while it ran beside other tests")
            .says("│ double free");
    }
}

#[test]
fn go_crash_of_two_tests_shows_its_trace() {
    let tests = "var both = make(chan bool)\n\
                 var begun int\n\
                 func meet(t *testing.T) { begun++; t.Parallel(); if begun < 2 { return }\n\
                 select { case both <- true: case <-both: println(\"last words\"); go die() }; <-both }\n\
                 func die() { panic(\"together\") }\n\
                 func TestA(t *testing.T) { meet(t) }\nfunc TestB(t *testing.T) { meet(t) }\n";
    for slots in [&[][..], &[2, 2]] {
        let Some(done) = go_on(&Sandbox::new(), slots, tests, "-- -parallel 2") else { return };
        let done = done.exits(1).says("2 selected = 1 passed + 1 failed").says("while it ran beside other tests");
        let counts = ["│ last words", "shop.die()"].map(|text| done.stdout.matches(text).count());
        assert_eq!(counts, [1, 1], "{}", done.stdout);
    }
}

#[test]
fn cargo_crash_after_another_test_stays_a_crash() {
    let tests = "#[test] fn a() { CLOSED.store(true, SeqCst) }\n\
                 #[test] fn b() { if CLOSED.load(SeqCst) { std::process::abort() } }\n";
    cargo(&Sandbox::new(), 0, tests, ONE_THREAD).exits(1).says("2 selected = 1 passed + 1 crashed");
}

#[test]
fn pytest_crash_after_another_test_stays_a_crash() {
    let Some(python) = crate::support::python::python() else { return };
    let tests = "import os\nclass TestShop:\n    closed = []\n    def test_a(self): self.closed.append(1)\n    \
                 def test_b(self):\n        if self.closed: os.abort()\n";
    let options = format!("--python {}", python.display());
    let done = run(&Sandbox::new(), &[], &[("pytest.ini", "[pytest]\n"), ("test_shop.py", tests)], &options);
    done.exits(1).says("2 selected = 1 passed + 1 crashed");
}

/// Shell commands that kill the test process, its runner and its keeper.
pub(crate) const KILLS: [&str; 3] = [
    "kill -9 $PPID",
    "kill -9 $(cut -d' ' -f4 /proc/$PPID/stat)",
    "kill -9 $(cut -d' ' -f4 /proc/$(cut -d' ' -f4 /proc/$PPID/stat)/stat)",
];

#[test]
fn cargo_test_keeps_its_company_after_a_kill() {
    for kill in KILLS {
        let tests = format!(
            "#[test] fn a() {{ CLOSED.store(true, SeqCst) }}\n\
             #[test] fn b() {{ if std::fs::create_dir(\"$NOTED\").is_ok() {{\n\
                 std::process::Command::new(\"sh\").args([\"-c\", \"{kill}\"]).status();\n\
                 loop {{ std::thread::park() }} }} }}\n\
             #[test] fn c() {{ assert!(CLOSED.load(SeqCst)) }}\n#[test] fn d() {{ panic!(\"always\") }}\n"
        );
        let done = cargo(&Sandbox::new(), 0, &tests, ONE_THREAD).exits(1);
        done.says("+ 1 failed").says("always").does_not_say("assertion failed");
    }
}

#[test]
fn go_test_keeps_its_company_after_a_kill() {
    for kill in KILLS {
        let tests = format!(
            "func TestA(t *testing.T) {{ closed = true }}\n{}func TestC(t *testing.T) {{ if !closed {{ t.Fail() }} }}\n",
            killing_once(kill)
        );
        let Some(done) = go(&Sandbox::new(), &tests, "--confirm-failures off") else { return };
        done.exits(0).says("3 selected");
    }
}

#[test]
fn go_test_is_not_skipped_for_what_a_kill_has_taken() {
    for kill in KILLS {
        let tests = format!(
            "func TestA(t *testing.T) {{ closed = true }}\n{}\
             func TestC(t *testing.T) {{ if !closed {{ t.Skip() }}; t.Fail() }}\nfunc TestD(t *testing.T) {{ t.Skip() }}\n",
            killing_once(kill)
        );
        let Some(done) = go(&Sandbox::new(), &tests, "--confirm-failures off") else { return };
        done.exits(1).says("+ 1 skipped + 1 failed");
    }
}

#[test]
fn go_test_is_not_skipped_for_what_a_panic_has_taken() {
    let tests = "func TestA(t *testing.T) { closed = true }\nfunc TestB(t *testing.T) { panic(1) }\n\
                 func TestC(t *testing.T) { if !closed { t.Skip() } }\nfunc TestD(t *testing.T) { t.Skip() }\n";
    let Some(done) = go_on(&Sandbox::new(), &[], tests, "") else { return };
    done.exits(1).says("4 selected = 2 passed + 1 skipped + 1 failed");
}

/// The two parallel tests meet, so both are suspects of the crash.
#[test]
fn suspect_is_not_skipped_for_lack_of_an_earlier_test() {
    let tests = "var meet = make(chan bool)\nfunc TestA(t *testing.T) { closed = true }\n\
                 func TestB(t *testing.T) { t.Parallel(); if !closed { t.Skip() }\n\
                     if os.Mkdir(\"$NOTED\", 0700) == nil { meet <- true; select {} } }\n\
                 func TestC(t *testing.T) { t.Parallel(); if closed { <-meet }; os.Exit(3) }\n";
    let Some(done) = go_on(&Sandbox::new(), &[], tests, "--crash-retries 0 -- -parallel 2") else { return };
    done.exits(1).says("3 selected = 2 passed + 1 crashed");
}

#[test]
fn go_coverage_lost_in_a_kill_is_named() {
    for (option, is_named) in [("-cover", true), ("-coverprofile=cover.out", true), ("-short", false)] {
        let Some(done) = go(&Sandbox::new(), &killing_once(KILLS[0]), &format!("-- {option}")) else { return };
        let done = done.exits(0);
        assert_eq!(done.stdout.contains("coverage may lack some tests"), is_named, "{}", done.stdout);
    }
}

/// Returns a Go test that kills with this command, the first time that it runs.
pub(crate) fn killing_once(kill: &str) -> String {
    format!(
        "func TestKill(t *testing.T) {{ if os.Mkdir(\"$NOTED\", 0700) == nil {{\n\
         os.StartProcess(\"/bin/sh\", []string{{\"sh\", \"-c\", \"{kill}\"}}, &os.ProcAttr{{}}); select {{}} }} }}\n"
    )
}

#[test]
fn rest_of_a_lost_package_runs_in_one_process() {
    let rest: String = (0..30).map(|n| format!("func Test{n}(t *testing.T) {{}}\n")).collect();
    let main = "func TestMain(m *testing.M) { if len(os.Args) > 2 { os.CreateTemp(\"$NOTED\", \"\") }; m.Run() }\n";
    let sandbox = Sandbox::new();
    let Some(done) = go(&sandbox, &format!("{main}{}{rest}", killing_once(KILLS[2])), "") else { return };
    done.exits(0).says("31 selected = 31 passed");
    assert_eq!(std::fs::read_dir(sandbox.path("noted")).expect("the kill has made it").count(), 1);
}

/// Each step needs the one before. The steps take time, so that one fails before the check of the one before has ended.
#[test]
fn chain_of_tests_passes_after_a_kill() {
    let next = "var step int\nfunc next(t *testing.T, n int) {\n\
                p, _ := os.StartProcess(\"/bin/sleep\", []string{\"sleep\", \"0.1\"}, &os.ProcAttr{}); p.Wait()\n\
                if step != n { t.FailNow() }; step++ }\n";
    let step = |n: usize| format!("func TestStep{n}(t *testing.T) {{ next(t, {n}) }}\n");
    let tests = [next.to_owned(), step(0), killing_once(KILLS[2]), step(1), step(2), step(3)].concat();
    for options in ["--confirm-failures off", "--confirm-failures off --fail-fast"] {
        let Some(done) = go(&Sandbox::new(), &tests, options) else { return };
        done.exits(0).says("5 selected = 5 passed");
    }
}

/// Together, the checked tests take longer than one of them may.
#[test]
fn time_limit_of_a_companion_ends_with_it() {
    let slow = "(t *testing.T) { if !closed { t.FailNow() }\n\
                p, _ := os.StartProcess(\"/bin/sleep\", []string{\"sleep\", \"1\"}, &os.ProcAttr{}); p.Wait() }\n";
    let slow: String = (0..6).map(|n| format!("func TestSlow{n}{slow}")).collect();
    let tests =
        format!("func TestA(t *testing.T) {{ closed = true }}\nfunc TestB(t *testing.T) {{ panic(1) }}\n{slow}");
    let Some(done) = go_on(&Sandbox::new(), &[], &tests, "--timeout 4s") else { return };
    done.exits(1).says("8 selected = 7 passed + 1 failed");
}

#[test]
fn killed_test_is_company_for_the_next() {
    for kill in KILLS {
        let killed = killing_once(kill).replace("select {} }", "select {} }; closed = true");
        let tests = format!("{killed}func TestNext(t *testing.T) {{ if !closed {{ t.Fail() }} }}\n");
        let Some(done) = go(&Sandbox::new(), &tests, "--confirm-failures off") else { return };
        done.exits(0).says("2 selected");
    }
}

#[test]
fn skip_on_another_worker_does_not_undo_a_failure() {
    let tests = "func TestA(t *testing.T) { if os.Mkdir(\"$NOTED\", 0700) != nil { t.Skip(\"no GPU\") }; t.Fatal(\"wrong\") }\n";
    let Some(done) = go(&Sandbox::new(), tests, "-- -json") else { return };
    done.exits(1).says(r#""Action":"fail""#).says("wrong").does_not_say("no GPU");
}

#[test]
fn retry_that_does_not_run_its_test_keeps_the_failure() {
    let Some(python) = crate::support::python::python() else { return };
    for verb in ["skip", "xfail"] {
        let tests = format!(
            "import os, pytest\ndef test_a():\n    if os.path.exists('$NOTED'): pytest.{verb}('tried')\n    \
             os.mkdir('$NOTED')\n    assert 'it' == 'broken'\n"
        );
        let (sandbox, options) = (Sandbox::new(), format!("--python {} --retries 2 --junit j.xml", python.display()));
        let done = run(&sandbox, &[], &[("pytest.ini", ""), ("test_a.py", &tests)], &options);
        done.exits(1).says("1 selected = 0 passed + 1 failed").says("assert 'it' == 'broken'");
        let junit = sandbox.read("project/j.xml");
        assert!(junit.contains("<failure") && junit.contains("broken") && !junit.contains("<skipped"), "{junit}");
    }
}

const NEEDS_CLOSED: &str = "(t *testing.T) { if !closed { t.Fatal(\"lacks it\") } }\n";

#[test]
fn go_test_keeps_its_company_after_panics() {
    let tests = format!(
        "func TestA(t *testing.T) {{ closed = true }}\nfunc TestB(t *testing.T) {{ panic(\"one\") }}\nfunc TestC{NEEDS_CLOSED}\
         func TestD(t *testing.T) {{ panic(\"two\") }}\nfunc TestE{NEEDS_CLOSED}"
    );
    let Some(done) = go(&Sandbox::new(), &tests, "--confirm-failures off") else { return };
    done.exits(1).says("5 selected = 3 passed + 2 failed").does_not_say("lacks it");
}

#[test]
fn go_test_keeps_its_company_after_a_timeout() {
    let tests = format!(
        "func TestA(t *testing.T) {{ closed = true }}\n\
         func TestB(t *testing.T) {{ pipe, end, _ := os.Pipe(); defer end.Close(); pipe.Read([]byte{{0}}) }}\nfunc TestC{NEEDS_CLOSED}"
    );
    for limit in ["--timeout 2s", "-- -timeout 2s"] {
        let Some(done) = go(&Sandbox::new(), &tests, &format!("--confirm-failures off {limit}")) else { return };
        done.exits(1).says("3 selected = 2 passed + 1 ").does_not_say("lacks it");
    }
}

#[test]
fn cargo_test_keeps_its_company_after_a_death() {
    for (death, result) in [("std::process::abort()", "crashed"), ("loop { std::thread::park() }", "timed_out")] {
        let tests = format!(
            "#[test] fn a() {{ CLOSED.store(true, SeqCst) }}\n#[test] fn b() {{ {death} }}\n\
             #[test] fn c() {{ assert!(CLOSED.load(SeqCst)) }}\n#[test] fn d() {{ panic!(\"always\") }}\n"
        );
        let done = cargo(&Sandbox::new(), 0, &tests, &format!("--timeout 2s {ONE_THREAD}")).exits(1);
        done.says(&format!("4 selected = 2 passed + 1 failed + 1 {result}")).says("always");
    }
}

#[test]
fn retry_that_fails_elsewhere_gets_its_company() {
    let tests = "#[test] fn a() { CLOSED.store(true, SeqCst) }\n#[test] fn b() { assert!(CLOSED.load(SeqCst));\n\
                 assert!(std::fs::create_dir(\"$NOTED\").is_err()) }\n";
    cargo(&Sandbox::new(), 0, tests, &format!("--retries 1 {ONE_THREAD}")).exits(0).says("1 passed + 1 flaky");
}

#[test]
fn retry_on_another_worker_gets_its_company() {
    let tests = "#[test] fn a() { CLOSED.store(true, SeqCst) }\n#[test] fn b() { assert!(CLOSED.load(SeqCst));\n\
                 assert!(std::fs::create_dir(\"$NOTED\").is_err()) }\n";
    let options = format!("--retries 1 --retry-elsewhere require --confirm-failures off {ONE_THREAD}");
    cargo(&Sandbox::new(), 2, tests, &options).exits(0).says("1 passed + 1 flaky");
}

#[test]
fn retry_with_the_same_failure_repeats_no_other_test() {
    let tests = "#[test] fn a() { if std::fs::create_dir(\"$NOTED\").is_err() { std::fs::write(\"$NOTED/again\", \"\"); } }\n\
                 #[test] fn b() { panic!(\"always\") }\n";
    let sandbox = Sandbox::new();
    cargo(&sandbox, 0, tests, &format!("--retries 2 {ONE_THREAD}")).exits(1).says("1 passed + 1 failed");
    assert!(!sandbox.path("noted/again").exists());
}

#[test]
fn second_worker_does_not_replace_the_failure() {
    let tests = "func TestA(t *testing.T) { closed = true }\n\
                 func TestB(t *testing.T) { if !closed { panic(\"lacks it\") }\nt.Fatal(\"wrong\") }\n\
                 func TestC(t *testing.T) { if !closed { os.Exit(3) }\nif os.Mkdir(\"$NOTED\", 0700) == nil { t.Fail() } }\n";
    let Some(done) = go(&Sandbox::new(), tests, "") else { return };
    done.exits(1).says("3 selected = 1 passed + 1 flaky + 1 failed").says("wrong").does_not_say("lacks it");
}

#[test]
fn retry_of_a_crash_does_not_replace_it() {
    let tests = "#[test] fn a() { CLOSED.store(true, SeqCst) }\n#[test] fn b() { assert!(CLOSED.load(SeqCst)); std::process::abort() }\n";
    cargo(&Sandbox::new(), 0, tests, ONE_THREAD).exits(1).says("2 selected = 1 passed + 1 crashed");
}

#[test]
fn second_worker_gets_past_tests_that_end_the_process() {
    let tests = "func TestA(t *testing.T) { closed = true }\nfunc TestB(t *testing.T) { panic(\"one\") }\n\
                 func TestC(t *testing.T) { os.Exit(3) }\n\
                 func TestD(t *testing.T) { if !closed { t.Fatal(\"lacks it\") }\nt.Fatal(\"wrong\") }\n";
    let Some(done) = go(&Sandbox::new(), tests, "") else { return };
    done.exits(1).says("4 selected = 1 passed + 2 failed + 1 crashed").says("wrong").does_not_say("lacks it");
}

#[test]
fn killed_test_finds_its_company_on_another_worker() {
    let killed = killing_once(KILLS[0]).replace("select {} }", "select {} }; if !closed { t.Fail() }");
    let tests = format!("func TestA(t *testing.T) {{ closed = true }}\n{killed}");
    let Some(done) = go(&Sandbox::new(), &tests, "") else { return };
    done.exits(0).says("2 selected = 1 passed + 1 flaky");
}

#[test]
fn check_goes_on_without_a_test_that_hangs_in_it() {
    let tests = format!(
        "func TestA(t *testing.T) {{ closed = true }}\nfunc TestB(t *testing.T) {{ panic(1) }}\n\
         func TestC(t *testing.T) {{ if !closed {{ t.FailNow() }}\n\
         pipe, end, _ := os.Pipe(); defer end.Close(); pipe.Read([]byte{{0}}) }}\n\
         func TestD{NEEDS_CLOSED}"
    );
    let Some(done) = go(&Sandbox::new(), &tests, "--confirm-failures off --timeout 2s") else { return };
    done.exits(1).says("4 selected = 2 passed + 1 failed + 1 timed_out");
}

#[test]
fn crash_gets_a_new_check_after_a_hang_in_the_first() {
    let tests = "func TestA(t *testing.T) { closed = true }\nfunc TestB(t *testing.T) { panic(1) }\n\
                 func TestC(t *testing.T) { if !closed { t.FailNow() }\n\
                     pipe, end, _ := os.Pipe(); defer end.Close(); pipe.Read([]byte{0}) }\n\
                 func TestD(t *testing.T) { if !closed { os.Exit(3) } }\n";
    let Some(done) = go_on(&Sandbox::new(), &[], tests, "--timeout 2s") else { return };
    done.exits(1).says("4 selected = 2 passed + 1 failed + 1 timed_out");
}

/// The server notes its process id, and the next start fails while that process exists. The second one ignores SIGTERM.
/// The third one is often in an exec, where it shows no environment.
#[test]
fn server_of_a_dead_package_is_stopped() {
    let starting = format!("setsid {}sleep 600", "env ".repeat(300));
    for server in ["sleep 600", "setsid env --ignore-signal=TERM sleep 600", &starting] {
        let tests = format!(
            "func TestMain(m *testing.M) {{ if len(os.Args) > 2 {{\n\
             script := \"! kill -0 $(cat $NOTED) && {{ {server} & echo $! >$NOTED; }}\"\n\
             p, _ := os.StartProcess(\"/bin/sh\", []string{{\"sh\", \"-c\", script}}, &os.ProcAttr{{}})\n\
             if end, _ := p.Wait(); !end.Success() {{ os.Exit(7) }} }}; m.Run() }}\n\
             func TestA(t *testing.T) {{ panic(1) }}\nfunc TestB(t *testing.T) {{}}\n"
        );
        let Some(done) = go(&Sandbox::new(), &tests, "--confirm-failures off") else { return };
        done.exits(1).says("2 selected = 1 passed + 1 failed");
    }
}

/// The failure of the other suspect comes first, and already explains the crash.
#[test]
fn crash_beside_a_failure_stays_a_crash() {
    let tests = "static BOTH: std::sync::Barrier = std::sync::Barrier::new(2);\n\
                 fn is_alone() -> bool { std::env::args().any(|word| word == \"--exact\") && !CLOSED.load(SeqCst) }\n\
                 #[test] fn a() { CLOSED.store(true, SeqCst) }\n\
                 #[test] fn b() { if is_alone() { panic!() } BOTH.wait(); loop { std::thread::park() } }\n\
                 #[test] fn c() { if !is_alone() { BOTH.wait(); } std::process::abort() }\n";
    let done = cargo(&Sandbox::new(), 0, tests, "--timeout 3s -- --test shop");
    done.exits(1).says("3 selected = 1 passed + 1 failed + 1 crashed");
}

#[test]
fn deadlock_of_two_tests_fails_on_a_cluster() {
    let tests = "static BOTH: std::sync::Barrier = std::sync::Barrier::new(2);\n\
                 fn meet() { if std::env::args().any(|word| word == \"--exact\") { return } BOTH.wait(); loop { std::thread::park() } }\n\
                 #[test] fn a() { meet() }\n#[test] fn b() { meet() }\n";
    cargo(&Sandbox::new(), 2, tests, "--timeout 2s -- --test shop").exits(1).says("timed_out");
}
