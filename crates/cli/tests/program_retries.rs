//! Retries of cargo and Go. They run alone, and must not hide a failure that other tests of the program cause.

use crate::company::{KILLS, ONE_THREAD, cargo, go_on, has_go, killing_once, start_project};
use crate::support::Sandbox;

#[test]
fn retry_does_not_hide_a_failure_of_the_program() {
    let leak = "func TestMain(m *testing.M) { m.Run(); if closed { os.Exit(1) } }\n\
                func TestA(t *testing.T) { closed = true }\nfunc TestB(t *testing.T) {}\n";
    let late_panic = "var begun = make(chan bool, 1)\n\
                      func TestA(t *testing.T) { closed = true; go func() { <-begun; panic(\"late\") }() }\n\
                      func TestB(t *testing.T) { begun <- true; if closed { select {} } }\n";
    for (tests, slots) in [(leak, &[][..]), (leak, &[2, 2]), (late_panic, &[])] {
        let Some(done) = go_on(&Sandbox::new(), slots, tests, "--retries 2") else { return };
        done.exits(1).says("2 selected = 1 passed + 1 failed").says("attempt 3");
    }
}

#[test]
fn program_that_fails_once_is_flaky() {
    let tests = "func TestMain(m *testing.M) { m.Run(); if os.Mkdir(\"$NOTED\", 0700) == nil { os.Exit(1) } }\n\
                 func TestA(t *testing.T) {}\nfunc TestB(t *testing.T) {}\n";
    let Some(done) = go_on(&Sandbox::new(), &[], tests, "--retries 1") else { return };
    done.exits(0).says("2 selected = 1 passed + 1 flaky");
}

#[test]
fn retry_does_not_hide_a_race_between_tests() {
    // The file orders the two writes, but the race detector does not see that.
    let tests = "func TestA(t *testing.T) { go func() { closed = true; os.Mkdir(\"$NOTED\", 0700) }(); awaits = true }\n\
                 var awaits bool\n\
                 func TestB(t *testing.T) { t.Run(\"x\", func(t *testing.T) {\n\
                     for awaits && os.Remove(\"$NOTED\") != nil {}\nclosed = false }) }\n";
    let Some(done) = go_on(&Sandbox::new(), &[], tests, "--retries 1 -- -race") else { return };
    done.exits(1).says("2 selected = 1 passed + 1 failed").says("race detected");
}

#[test]
fn retry_does_not_hide_what_an_earlier_test_has_left() {
    let tests =
        "func TestA(t *testing.T) { closed = true }\nfunc TestB(t *testing.T) { if closed { t.Fatal(\"shut\") } }\n";
    for (slots, options) in
        [(&[][..], ""), (&[2, 2], ""), (&[2, 2], "--confirm-failures off --retry-elsewhere require")]
    {
        let Some(done) = go_on(&Sandbox::new(), slots, tests, &format!("--retries 1 {options}")) else { return };
        done.exits(1).says("2 selected = 1 passed + 1 failed").says("shut");
    }
    let tests = "#[test] fn a() { CLOSED.store(true, SeqCst) }\n#[test] fn b() { assert!(!CLOSED.load(SeqCst)) }\n";
    let done = cargo(&Sandbox::new(), 0, tests, &format!("--retries 2 {ONE_THREAD}"));
    done.exits(1).says("2 selected = 1 passed + 1 failed").says("attempt 3");
}

/// The last attempt is on the first worker again, whose new keeper knows no other test.
#[test]
fn retry_gets_its_company_after_a_lost_keeper() {
    let killed = killing_once(KILLS[2]).replace("select {} }", "select {} }; if closed { t.Fail() }");
    let tests = format!("func TestA(t *testing.T) {{ closed = true }}\n{killed}");
    let options = "--retries 1 --confirm-failures off --retry-elsewhere require";
    let Some(done) = go_on(&Sandbox::new(), &[1, 1], &tests, options) else { return };
    done.exits(1).says("2 selected = 1 passed + 1 failed");
}

/// One retry kills the keeper, so the two failures lose their first retries, or the keeper that knew their company.
#[test]
fn lost_retries_keep_their_company() {
    let killer = killing_once(KILLS[2]).replacen('{', "{ if closed { t.Fatal() }\n", 1);
    let tests = format!(
        "func TestA(t *testing.T) {{ closed = true }}\n{killer}func TestB(t *testing.T) {{ if closed {{ t.Fail() }} }}\n"
    );
    for slots in [&[][..], &[1]] {
        let Some(done) = go_on(&Sandbox::new(), slots, &tests, "--retries 2") else { return };
        done.exits(1).says("3 selected = 1 passed + 2 failed");
    }
}

#[test]
fn retry_is_not_skipped_for_lack_of_an_earlier_test() {
    let tests = "func TestA(t *testing.T) { closed = true }\n\
                 func TestB(t *testing.T) { if !closed { t.Skip() }; if os.Mkdir(\"$NOTED\", 0700) == nil { t.Fail() } }\n";
    let Some(done) = go_on(&Sandbox::new(), &[], tests, "--retries 1") else { return };
    done.exits(0).says("2 selected = 1 passed + 1 flaky");
}

/// It had a process of its own, and a repetition would lack the lock.
#[test]
fn test_with_a_lock_is_not_repeated_for_a_retry() {
    let tests = "func TestLocks(t *testing.T) { if os.Mkdir(\"$NOTED.locked\", 0700) != nil { os.Mkdir(\"$NOTED/again\", 0700) } }\n\
                 func TestFlaky(t *testing.T) { if os.Mkdir(\"$NOTED\", 0700) == nil { t.Fail() } }\n";
    for slots in [&[][..], &[1, 1]] {
        let sandbox = Sandbox::new();
        sandbox.write("project/muster.toml", "[[override]]\ntests = '*TestLocks'\nlocks = ['db']\n");
        let Some(done) = go_on(&sandbox, slots, tests, "--retries 1") else { return };
        done.exits(0).says("2 selected = 1 passed + 1 flaky");
        assert!(!sandbox.path("noted/again").exists(), "workers: {slots:?}");
    }
}

#[test]
fn retry_that_can_pass_only_once_is_flaky() {
    let tests = "func TestA(t *testing.T) {}\n\
                 func TestB(t *testing.T) { if os.Mkdir(\"$NOTED\", 0700) == nil { t.Fatal(\"by chance\") }\n\
                     if os.Mkdir(\"$NOTED/row\", 0700) != nil { t.Fatal(\"exists already\") } }\n";
    let sandbox = Sandbox::new();
    let Some(done) = go_on(&sandbox, &[], tests, "--retries 1 --events events.json") else { return };
    done.exits(0).says("2 selected = 1 passed + 1 flaky");
    assert!(sandbox.read("project/events.json").contains("among the other tests: exists already"));
}

/// The setup takes longer than the pauses before all retries, so most of them are due together.
#[test]
fn failed_setup_is_not_repeated_for_each_test() {
    let main = "func TestMain(m *testing.M) { os.CreateTemp(\"$NOTED\", \"\"); time.Sleep(300 * time.Millisecond)\n\
                println(\"no database\"); os.Exit(1) }\n";
    let tests: String = (0..20).map(|number| format!("func Test{number}(t *testing.T) {{}}\n")).collect();
    let source = format!("package shop\nimport (\"os\"; \"testing\"; \"time\")\n{main}{tests}");
    if !has_go() {
        return;
    }
    let sandbox = Sandbox::new();
    std::fs::create_dir(sandbox.path("noted")).expect("a writable directory");
    let done = start_project(&sandbox, &[("go.mod", "module shop\n"), ("shop_test.go", &source)], "--slots 1").wait();
    done.exits(1).says("20 selected = 0 passed + 20 crashed").says("no database");
    let starts = std::fs::read_dir(sandbox.path("noted")).expect("it was made").count();
    assert!((2..10).contains(&starts), "{starts} starts");
}

#[test]
fn setup_that_fails_once_is_flaky() {
    let tests = "func TestMain(m *testing.M) { if os.Mkdir(\"$NOTED\", 0700) == nil { os.Exit(1) }; m.Run() }\n\
                 func TestA(t *testing.T) { closed = true }\n\
                 func TestB(t *testing.T) { if !closed { t.Fatal(\"needs TestA\") } }\n";
    for slots in [&[][..], &[2, 2]] {
        let Some(done) = go_on(&Sandbox::new(), slots, tests, "") else { return };
        done.exits(0).says("2 selected = 0 passed + 2 flaky");
    }
}
