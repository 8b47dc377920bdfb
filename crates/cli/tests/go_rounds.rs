//! Go's `-count` in a process that ends early. Tests that have passed their first round have no result yet.

use crate::company::{has_go, start_project};
use crate::support::{Done, Sandbox};

const HELPERS: &str = r#"package shop
import ("os"; "testing"; "time")
var stocked bool
func note(name string) { os.Mkdir("$NOTED/" + name, 0700) }
func exists(name string) bool { _, err := os.Stat("$NOTED/" + name); return err == nil }
func await(name string) { for !exists(name) { time.Sleep(time.Millisecond) } }
func TestMain(m *testing.M) { os.CreateTemp("$NOTED/starts", ""); os.Exit(m.Run()) }
"#;

fn run(sandbox: &Sandbox, tests: &str, options: &str) -> Option<Done> {
    std::fs::create_dir_all(sandbox.path("noted/starts")).expect("a writable directory");
    let files = [("go.mod", "module shop\n"), ("shop_test.go", &format!("{HELPERS}{tests}"))];
    has_go().then(|| start_project(sandbox, &files, &format!("--slots 2 {options} -- -count=2 -parallel=2")).wait())
}

#[test]
fn timeout_does_not_part_the_earlier_tests() {
    let needs = |number| format!("func TestNeeds{number}(t *testing.T) {{ if !stocked {{ t.Fatal() }} }}\n");
    let tests = format!(
        "func TestStocks(t *testing.T) {{ stocked = true }}\n{}func TestHangs(t *testing.T) {{ await(\"never\") }}\n{}",
        (0..19).map(needs).collect::<String>(),
        needs(19)
    );
    let sandbox = Sandbox::new();
    let Some(done) = run(&sandbox, &tests, "--timeout 3s") else { return };
    done.exits(1).says("22 selected = 21 passed + 1 timed_out").does_not_say("crashed");
    let starts = std::fs::read_dir(sandbox.path("noted/starts")).expect("it was made").count();
    assert!(starts < 10, "{starts} starts");
}

#[test]
fn timeout_is_no_crash_that_a_retry_hides() {
    let tests = r#"
func TestPasses(t *testing.T) {}
func TestHangsOnce(t *testing.T) { if !exists("hung") { note("hung"); await("never") } }
"#;
    let Some(done) = run(&Sandbox::new(), tests, "--timeout 3s") else { return };
    done.exits(1).says("2 selected = 1 passed + 1 timed_out");
}

/// The first test has no result until both suspects have run alone. They do so in the order of their names.
#[test]
fn suspect_is_checked_with_tests_of_the_first_round() {
    let tests = r#"
func TestStocks(t *testing.T) { stocked = true; if exists("died") { await("alone") } }
func TestNeeds(t *testing.T) {
    t.Parallel()
    if !stocked { t.Skip() }
    if !exists("died") { note("beside"); await("never") }
}
func TestQuits(t *testing.T) {
    t.Parallel()
    if exists("died") { note("alone") }
    await("beside"); note("died"); os.Exit(3)
}
"#;
    let Some(done) = run(&Sandbox::new(), tests, "") else { return };
    done.exits(1).says("3 selected = 2 passed + 1 crashed");
}
