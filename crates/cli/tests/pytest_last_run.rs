//! The last run of the same command tells whether a suite is too quick to be divided.

use crate::support::Done;
use crate::support::suite::Suite;

/// Makes the tests here quick on any machine.
const TWO_SLOTS: [&str; 4] = ["--slots", "2", "--head-start", "30s"];
const NOTES_WORKER: &str = "\
import pytest
@pytest.fixture(autouse=True)
def note(request):
    with open('in-worker', 'w') as file: print(hasattr(request.config, 'workerinput'), file=file)
";
const ONE_FAILURE: &str = "\
import os, pytest
@pytest.mark.parametrize('n', range(5))
def test_good(n): pass
def test_bad(): assert os.path.exists('mended')
";

fn suite(tests: &str) -> Option<Suite> {
    Suite::new(&[("conftest.py", NOTES_WORKER), ("test_a.py", tests)])
}

fn had_workers(suite: &Suite, done: Done) -> bool {
    done.exits(0);
    suite.sandbox.lines("in-worker") == ["True"]
}

#[test]
fn quick_rerun_says_nothing_about_its_suite() {
    let slow = "import os, time\ndef test_good(): time.sleep(0.3)\ndef test_bad(): assert os.path.exists('mended')\n";
    let Some(suite) = suite(slow) else { return };
    suite.muster(&["--slots", "2"]).exits(1);
    suite.sandbox.write("mended", "");
    suite.sandbox.run("rerun last --failed").exits(0);
    assert!(had_workers(&suite, suite.muster(&["--slots", "2"])));
}

/// Once no failure is left, `--lf` selects all tests.
#[test]
fn command_that_selects_far_more_is_divided() {
    let Some(suite) = suite(ONE_FAILURE) else { return };
    let last_failed = [&TWO_SLOTS[..], &["--", "--lf"]].concat();
    suite.muster(&TWO_SLOTS).exits(1);
    suite.sandbox.write("mended", "");
    suite.muster(&last_failed).exits(0).says("1 selected = 1 passed");
    assert!(had_workers(&suite, suite.muster(&last_failed).says("6 selected")));
    assert!(!had_workers(&suite, suite.muster(&last_failed)));
}

/// Returns whether each run of two tests had workers. They use the fixture `slow`, or `other` for the second one.
fn runs_with_workers<const RUNS: usize>(fixture: &str, second: &str) -> Option<[bool; RUNS]> {
    let define = |name| format!("@pytest.fixture({fixture})\ndef {name}(): time.sleep(2.5)\n");
    let tests = format!("def test_a(slow): pass\ndef test_b({second}): pass\n");
    let suite = suite(&["import pytest, time\n", &define("slow"), &define("other"), &tests].concat())?;
    Some([(); RUNS].map(|()| had_workers(&suite, suite.muster(&["--slots", "2", "--head-start", "2s"]))))
}

#[test]
fn slow_session_fixture_alone_needs_no_workers() {
    let Some(runs) = runs_with_workers("scope='session'", "slow") else { return };
    assert_eq!(runs, [true, false, false]);
}

#[test]
fn fixtures_that_slots_can_divide_need_workers() {
    for (fixture, second) in [("scope='session'", "other"), ("scope='session', params=[1, 2]", "")] {
        let Some(runs) = runs_with_workers(fixture, second) else { return };
        assert_eq!(runs, [true, true], "{fixture}");
    }
}
