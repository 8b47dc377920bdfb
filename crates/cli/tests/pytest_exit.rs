//! Tests that end the session while earlier ones still run in another slot.

use crate::support::suite::Suite;

/// The first test waits until the guard's first process has ended. Bytes and `vars()` hide the state from muster.
const TESTS: &str = "\
import os, select, pytest

def test_login():
    while not os.path.islink(b'guard') or os.path.exists(b'guard'): select.select([], [], [], 0.01)
    vars(select).update(token=TOKEN)

@pytest.mark.parametrize('number', range(12))
def test_look(number): pass

def test_guard(request):
    os.path.islink(b'guard') or os.symlink(f'/proc/{os.getpid()}', b'guard')
    if not vars(select).get('TO'.lower() + 'ken'): END

@pytest.mark.parametrize('number', range(3))
def test_delete(number): open(b'deleted', 'w').close()
";
const ENDS: [&str; 2] = ["pytest.exit('no login')", "request.session.shouldstop = 'no login'; assert False"];

fn shop(token: &str, end: &str) -> Option<Suite> {
    Suite::new(&[("test_a.py", &TESTS.replace("TOKEN", token).replace("END", end))])
}

#[test]
fn exit_out_of_order_does_not_end_the_run() {
    for end in ENDS {
        let Some(suite) = shop("1", end) else { return };
        let done = suite.muster(&["--slots", "2"]).exits(0);
        done.says("17 selected = 17 passed").says("but passed in pytest's: test_a.py::test_guard");
    }
}

#[test]
fn true_exit_cancels_only_later_tests() {
    for end in ENDS {
        let Some(suite) = shop("None", end) else { return };
        suite.muster(&["--slots", "2"]).exits(1).says("17 selected = 13 passed + 1 failed + 3 cancelled");
        assert!(!suite.sandbox.path("deleted").exists());
    }
}

#[test]
fn one_check_serves_all_later_exits() {
    let counted = "    with open(b'logins', 'a') as file: file.write('+')\n    vars(select).update";
    let text = TESTS.replace("    vars(select).update", counted).replace("TOKEN", "1").replace("END", ENDS[0]);
    let text = text.replace("def test_guard(request", "@pytest.mark.parametrize('n', range(30))\ndef test_guard(n");
    let Some(suite) = Suite::new(&[("test_a.py", &text)]) else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("46 selected = 46 passed");
    assert_eq!(suite.sandbox.read("logins"), "+");
}

#[test]
fn handed_over_test_is_cancelled_with_the_run() {
    let Some(suite) = shop("pytest.exit('no server')", ENDS[0]) else { return };
    suite.muster(&["--slots", "2"]).exits(1).says("+ 1 failed +");
    assert!(!suite.tasks()["test_a.py::test_guard"].outcomes.contains(&"failed".to_owned()));
}

#[test]
fn good_exit_out_of_order_hides_no_failure() {
    let Some(suite) = shop("1", "pytest.exit('no login', returncode=0)\n    assert False") else { return };
    suite.muster(&["--slots", "2"]).exits(1).says("17 selected = 16 passed + 1 failed");
}
