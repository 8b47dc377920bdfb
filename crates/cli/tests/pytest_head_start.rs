//! A small suite begins in one slot.

use crate::support::suite::Suite;

const NOTES: &str = "\
import os, time, pytest

@pytest.fixture(autouse=True)
def note(request):
    with open('log', 'a') as file: print(request.node.name, os.getpid(), file=file)
    while request.node.name == 'test_SLOW' and 'test_e' not in open('log').read(): time.sleep(0.01)
";

/// The first and the third file are one group. The `slow` test waits for the last one, which runs `last`.
fn suite(slow: &str, last: &str) -> Option<Suite> {
    let grouped = |name: &str| format!("import pytest\n@pytest.mark.xdist_group('g')\ndef test_{name}(): pass\n");
    Suite::new(&[
        ("conftest.py", &NOTES.replace("SLOW", slow)),
        ("test_a.py", &grouped("a")),
        ("test_b.py", "import mimetypes\ndef test_b(): mimetypes.add_type('a/b', '.ours')\n"),
        ("test_c.py", &grouped("c")),
        ("test_d.py", "def test_d(): pass\n"),
        ("test_e.py", &format!("import mimetypes\ndef test_e(): {last}\n")),
    ])
}

/// Returns the tests that have run in the process of the first one.
fn of_first_process(suite: &Suite) -> Vec<String> {
    let log = suite.sandbox.read("log");
    let lines: Vec<_> = log.lines().filter_map(|line| line.strip_prefix("test_")?.split_once(' ')).collect();
    lines.iter().filter(|line| line.1 == lines[0].1).map(|line| line.0.to_owned()).collect()
}

#[test]
fn quick_suite_has_the_order_of_pytest() {
    for more in [&[][..], &["--no-fork"]] {
        let Some(suite) = suite("", "assert not mimetypes.guess_type('a.ours')[0]") else { return };
        suite.muster(&[&["--slots", "2", "--head-start", "1h"], more].concat()).exits(1).says("4 passed + 1 failed");
        assert_eq!(of_first_process(&suite), ["a", "b", "c", "d", "e"]);
    }
}

#[test]
fn failure_in_the_head_start_is_no_collision() {
    let Some(suite) = suite("", "raise TimeoutError") else { return };
    suite.muster(&["--slots", "2", "--head-start", "1h"]).exits(1).says("4 passed + 1 failed");
    assert_eq!(suite.sandbox.read("log").lines().count(), 5);
}

#[test]
fn slots_join_a_slow_suite_and_spare_its_groups() {
    for slow in ["a", "b"] {
        let Some(suite) = suite(slow, "pass") else { return };
        suite.muster(&["--slots", "3", "--head-start", "500ms"]).exits(0).says("5 selected = 5 passed");
        assert!(of_first_process(&suite).contains(&"c".to_owned()), "{}", suite.sandbox.read("log"));
    }
}

/// Each test is a file, with its group and the test that it waits for.
fn run_groups(tests: &[(&str, &str, &str)], head_start: &str) {
    let Some(suite) = Suite::new(&[("conftest.py", NOTES)]) else { return };
    for (name, group, awaited) in tests {
        let wait = format!("while 'test_{awaited}' not in open('log').read(): time.sleep(0.01)");
        let text = format!("import pytest, time\n@pytest.mark.xdist_group('{group}')\ndef test_{name}():\n {wait}\n");
        suite.sandbox.write(&format!("test_{name}.py"), text);
    }
    suite.muster(&["--slots", "3", "--head-start", head_start]).exits(0).says(&format!("{} passed", tests.len()));
}

#[test]
fn interleaved_groups_run_side_by_side() {
    run_groups(&[("a", "g", ""), ("b", "h", ""), ("c", "g", "d"), ("d", "h", "c")], "1h");
}

#[test]
fn open_group_does_not_wait_for_other_slots() {
    run_groups(&[("a", "g", ""), ("b", "h", "c"), ("c", "i", "d"), ("d", "g", "")], "500ms");
}

#[test]
fn runner_that_has_loaded_first_begins() {
    let Some(suite) = suite("", "pass") else { return };
    let late = "while os.getenv('PYTEST_XDIST_WORKER') == 'gw0' and not os.path.exists('log'): time.sleep(0.01)\n";
    suite.sandbox.write("conftest.py", format!("{NOTES}{late}"));
    suite.muster(&["--slots", "2", "--head-start", "1h", "--no-fork"]).exits(0).says("5 passed");
    assert_eq!(of_first_process(&suite), ["a", "b", "c", "d", "e"]);
}

/// As when the tests' server was not running.
#[test]
fn skipped_suite_does_not_count_as_quick() {
    let Some(suite) = suite("b", "pass") else { return };
    let conftest = suite.sandbox.read("conftest.py");
    suite.sandbox.write("conftest.py", "import pytest\ndef pytest_runtest_setup(): pytest.skip()\n");
    suite.muster(&["--slots", "2", "--head-start", "500ms"]).says("5 skipped");
    suite.sandbox.write("conftest.py", conftest);
    suite.muster(&["--slots", "2", "--head-start", "500ms"]).exits(0).says("5 passed");
}

#[test]
fn parallel_tests_have_no_head_start() {
    for more in [&["--independent"][..], &["--", "-n", "2"]] {
        let Some(suite) = suite("b", "pass") else { return };
        suite.muster(&[&["--slots", "2", "--head-start", "1h"], more].concat()).exits(0).says("5 passed");
    }
}
