//! Retries of pytest's tests. A test that always fails after the earlier tests of its group is not flaky.

use crate::support::suite::Suite;

/// `check` is the body of the class's second test.
fn cart(check: &str) -> Option<Suite> {
    let tests = format!(
        "import os, pytest\n\
         class TestCart:\n    items = []\n    \
         def test_adds(self): self.items.append(1)\n    \
         def test_checks(self): {check}\n\
         @pytest.mark.parametrize('number', range(20))\ndef test_later(number): pass\n"
    );
    Suite::new(&[("test_a.py", &tests)])
}

#[test]
fn retry_follows_the_earlier_tests_of_its_class() {
    for slots in ["1", "2"] {
        let Some(suite) = cart("assert not self.items") else { return };
        suite.muster(&["--slots", slots, "--retries", "2"]).exits(1).says("22 selected = 21 passed + 1 failed");
    }
}

#[test]
fn flaky_test_of_a_class_still_passes() {
    let once = "assert self.items == [1] and (os.path.isdir(b'tried') or os.mkdir(b'tried'))";
    let Some(suite) = cart(once) else { return };
    suite.muster(&["--slots", "2", "--retries", "1"]).exits(0).says("22 selected");
}
