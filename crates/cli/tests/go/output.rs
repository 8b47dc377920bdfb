//! Output of tests and of `TestMain` is shown where `go test` shows it.

use super::{Module, run_code};

const CODE: &str = "\
func TestMain(m *testing.M) { println(\"db is up\"); code := m.Run(); println(\"db is down\"); os.Exit(code) }
func TestFails(t *testing.T) { t.Error(\"wrong\") }
func TestFailsToo(t *testing.T) { t.Error(\"also wrong\") }
func TestPasses(t *testing.T) { t.Log(\"logged\") }";

#[test]
fn verbose_and_failed_runs_show_main_once() {
    let expected = [
        ("", "-run Passes", [0, 0, 0]),
        ("", "-run Passes -v", [1, 1, 1]),
        ("-v", "-run Passes", [1, 1, 1]),
        ("-v", "-run Passes -v=false", [0, 0, 0]),
        ("", "-run Passes -json", [1, 1, 1]),
        ("", "", [1, 1, 0]),
        ("", "-run Fails", [1, 1, 0]),
    ];
    for (goflags, args, shown) in expected {
        let Some(done) = run_code(CODE, goflags, &format!(". {args}")) else { return };
        let counts = ["db is up", "db is down", "logged"].map(|text| done.stdout.matches(text).count());
        assert_eq!(counts, shown, "GOFLAGS={goflags} {args}: {}", done.stdout);
    }
}

#[test]
fn failure_of_main_shows_its_earlier_output() {
    let Some(done) = run_code(&CODE.replace("os.Exit(code)", "os.Exit(code + 3)"), "", ". -run Passes") else { return };
    done.exits(1).says("after its tests").says("│ db is up").says("│ db is down");
}

const TABLE: &str = "\
func TestTable(t *testing.T) {
    for _, name := range []string{\"good\", \"bad\", \"left\", \"last\"} {
        t.Run(name, func(t *testing.T) {
            t.Log(\"input of \" + name)
            switch name {
            case \"good\": println(\"printed by good\")
            case \"bad\": t.Error(\"wrong\\nand why\")
            case \"left\": t.Skip(\"not today\")
            case \"last\": if testing.Short() { os.Exit(3) }
            }
        })
    }
}";

#[test]
fn failed_table_shows_only_its_failed_cases() {
    let Some(done) = run_code(TABLE, "", ".") else { return };
    let texts = [
        "printed by good",
        "--- FAIL: TestTable/bad",
        "input of bad",
        "and why\n",
        "input of good",
        "not today",
        "--- PASS",
    ];
    assert_eq!(
        texts.map(|text| done.stdout.contains(text)),
        [true, true, true, true, false, false, false],
        "{}",
        done.stdout
    );
    let Some(verbose) = run_code(TABLE, "", ". -v") else { return };
    verbose.says("input of good").says("--- PASS: TestTable/good");
}

#[test]
fn crashed_table_shows_what_its_cases_have_logged() {
    let Some(done) = run_code(TABLE, "", ". -short") else { return };
    done.exits(1).says("input of bad").says("input of last");
}

#[test]
fn test_that_times_out_shows_its_output() {
    let Some(module) = Module::new("whole") else { return };
    let code = r#"package p
import ("testing"; "time")
func TestHangs(t *testing.T) {
    println("printed")
    t.Run("case", func(t *testing.T) { t.Log("waits for the server"); time.Sleep(time.Hour) })
}"#;
    module.sandbox.write("hangs/p_test.go", code);
    let done = module.muster(&["run", "./hangs", "--timeout", "2s"]).exits(1);
    done.says("1 timed_out").says("printed").says("waits for the server");
}

#[test]
fn message_of_a_cleanup_is_not_the_reason() {
    let code = "\
func open(t *testing.T) { t.Cleanup(func() { t.Log(\"closed\") }) }
func check(t *testing.T) { t.Helper(); t.Error(\"not equal\") }
func TestA(t *testing.T) { open(t)
    t.Fatal(\"no such user\") }
func TestB(t *testing.T) { t.Run(\"case\", func(t *testing.T) { open(t)
    check(t) }) }";
    let Some(done) = run_code(code, "", ".") else { return };
    done.exits(1).says("a_test.go:7 · failed: no such user").says("a_test.go:9 · case failed: not equal");
}

/// Go names the test that continued last, and that one passes.
const PARALLEL: &str = "\
var began, printed = make(chan bool), make(chan bool)
func TestFails(t *testing.T) { t.Parallel(); <-began; println(\"query failed\"); close(printed); t.Error(\"wrong\") }
func TestPasses(t *testing.T) { t.Parallel(); t.Log(\"logged\\nby another\"); close(began); <-printed }
func TestSerial(t *testing.T) { println(\"printed earlier\") }";

#[test]
fn parallel_failure_shows_what_was_printed() {
    for (args, shown) in [("", [1, 0, 0, 0]), ("-v", [1, 1, 1, 1])] {
        let Some(done) = run_code(PARALLEL, "", &format!(". -parallel 2 {args}")) else { return };
        let texts = ["query failed", "logged", "by another", "printed earlier"];
        assert_eq!(texts.map(|text| done.stdout.matches(text).count()), shown, "{args}: {}", done.stdout);
    }
}

#[test]
fn crash_and_timeout_show_the_output_of_main() {
    for body in ["os.Exit(3)", "select {}"] {
        let code = CODE.replace("t.Error(\"wrong\")", body);
        let Some(done) = run_code(&code, "", ". -run Fails$ -timeout 1s") else { return };
        done.exits(1).says("│ db is up");
    }
}
