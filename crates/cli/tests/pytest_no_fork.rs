//! A suite that cannot be forked is loaded again only if further processes may save that time.

use crate::support::Done;
use crate::support::suite::Suite;

const STARTS_A_THREAD: &str = "\
import threading, time
with open('loads', 'a') as file: print('once', file=file)
threading.Thread(target=threading.Event().wait, daemon=True).start()
";
const LOADS_SLOWLY: &str = "time.sleep(1.5)\n";
const LOADS_AGAIN: &str = "each slot loads the suite by itself";

const CART: &str = "\
class TestCart:
    def test_add(self): pass
    def test_remove(self): pass
";
const FUNCTIONS: &str = "def test_a(): pass\ndef test_b(): pass\n";

fn suite(conftest: &str, files: &[(&str, &str)]) -> Option<Suite> {
    Suite::new(&[&[("conftest.py", &*[STARTS_A_THREAD, conftest].concat())], files].concat())
}

/// Returns how often `run` has loaded the suite.
fn loads(suite: &Suite, run: impl FnOnce() -> Done) -> usize {
    suite.sandbox.write("loads", "");
    run();
    suite.sandbox.lines("loads").len()
}

fn green_loads(suite: &Suite, args: &[&str]) -> usize {
    loads(suite, || suite.muster(&[&["--slots", "2"], args].concat()).exits(0))
}

#[test]
fn single_class_is_loaded_once() {
    let Some(suite) = suite("", &[("test_cart.py", CART)]) else { return };
    let run = || suite.muster(&["--slots", "2"]).exits(0).says("2 selected = 2 passed").does_not_say(LOADS_AGAIN);
    assert_eq!(loads(&suite, run), 1);
}

#[test]
fn file_that_is_one_group_is_loaded_once() {
    let Some(suite) = suite("", &[("test_a.py", FUNCTIONS)]) else { return };
    assert_eq!(green_loads(&suite, &["--group-by", "file"]), 1);
}

#[test]
fn class_gets_workers_with_n() {
    let Some(suite) = suite("", &[("test_cart.py", CART)]) else { return };
    assert!(green_loads(&suite, &["--", "-n2"]) > 1);
}

#[test]
fn tests_of_another_command_are_loaded_once() {
    let skips = "import pytest\n@pytest.mark.skipif(True, reason='no')\nclass TestOff:\n    def test_c(self): pass\n\
        @pytest.mark.skip\ndef test_d(): pass\n";
    let files = [("test_a.py", &*[FUNCTIONS, skips].concat()), ("test_cart.py", CART)];
    let Some(suite) = suite(LOADS_SLOWLY, &files) else { return };
    suite.muster(&["--slots", "1"]).exits(0);
    assert_eq!(green_loads(&suite, &["test_a.py"]), 1);
}

#[test]
fn tests_that_were_skipped_may_be_slow() {
    let skips = "import os, pytest\npytestmark = pytest.mark.skipif(not os.path.exists('on'), reason='off')\n";
    let files = [("test_a.py", &*[skips, FUNCTIONS].concat()), ("test_cart.py", CART)];
    let Some(suite) = suite("", &files) else { return };
    suite.muster(&["--slots", "1"]).exits(0);
    suite.sandbox.write("on", "");
    suite.muster(&["--slots", "2", "test_a.py"]).exits(0).says("2 selected = 2 passed").says(LOADS_AGAIN);
}

#[test]
fn rerun_of_one_failure_is_loaded_once() {
    let files = [("test_a.py", "import os\ndef test_x(): assert os.path.exists('mended')\n"), ("test_b.py", FUNCTIONS)];
    let Some(suite) = suite("", &files) else { return };
    suite.muster(&["--slots", "2"]).exits(1).says(LOADS_AGAIN);
    suite.sandbox.write("mended", "");
    let rerun = || suite.sandbox.run("rerun last --failed --slots 2").exits(0).says("1 selected = 1 passed");
    assert_eq!(loads(&suite, rerun), 1);
}

#[test]
fn crash_in_a_single_class_spares_the_rest() {
    let crashes = "import os\nclass TestCart:\n    def test_a(self): pass\n    def test_b(self): os._exit(1)\n    def test_c(self): pass\n";
    let Some(suite) = suite("", &[("test_cart.py", crashes)]) else { return };
    suite.muster(&["--slots", "2"]).exits(1).says("3 selected = 2 passed + 1 crashed").does_not_say(LOADS_AGAIN);
}
