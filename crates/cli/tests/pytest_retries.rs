//! Retries of pytest's tests. A test that always fails after the earlier tests of its group is not flaky.

use crate::support::suite::Suite;

const ALWAYS_FAILS: &str = "assert not self.items";
const FAILS_ONCE: &str = "assert self.items == [1] and (os.path.isdir(b'tried') or os.mkdir(b'tried'))";
/// The check, the run's exit code, and its last result.
const ENDS: [(&str, i32, &str); 2] = [(ALWAYS_FAILS, 1, "1 failed"), (FAILS_ONCE, 0, "1 flaky")];

/// `check` is the body of the class's second test, and `setup` makes its items.
fn cart(setup: &str, check: &str) -> Option<Suite> {
    let tests = format!(
        "import os\nclass TestCart:\n    \
         def test_adds(self): self.items.append(1)\n    \
         def test_checks(self): {check}\n{setup}\n"
    );
    let later = "import pytest\n@pytest.mark.parametrize('number', range(20))\ndef test_later(number): pass\n";
    let lists = "def pytest_runtest_logreport(report):\n    \
                 if report.when == 'call': print(report.head_line, file=open(b'reports', 'a'))\n";
    Suite::new(&[("test_a.py", &tests), ("test_b.py", later), ("conftest.py", lists)])
}

#[test]
fn retry_follows_the_earlier_tests_of_its_class() {
    for slots in ["1", "2"] {
        for (check, code, end) in ENDS {
            let Some(suite) = cart("    items = []", check) else { return };
            let done = suite.muster(&["--slots", slots, "--retries", "2"]).exits(code);
            // With two slots, a check may come before the retry.
            done.says(if code == 0 { "22 selected" } else { end });
        }
    }
}

#[test]
fn retry_repeats_the_tests_of_a_setup_that_is_gone() {
    for setup in ["    def setup_class(cls): cls.items = []", "def setup_module(): TestCart.items = []"] {
        for (check, code, end) in ENDS {
            let Some(suite) = cart(setup, check) else { return };
            let done = suite.muster(&["--slots", "1", "--retries", "2"]).exits(code);
            done.says(&format!("22 selected = 21 passed + {end}"));
            assert_eq!(suite.sandbox.read("reports").matches("test_adds").count(), 1, "plugins see it once");
        }
    }
}

/// The first slot comes to the retry while the second is in the group. It must go on to the late test, which ends the group.
#[test]
fn retry_waits_for_the_rest_of_its_group() {
    for (failure, retries) in [("assert False", "--retries"), ("os.abort()", "--crash-retries")] {
        let tests = format!(
            "import os, select, pytest\n\
             def note(word): print(word, end=' ', file=open(b'log', 'a'))\n\
             def wait(name):\n    while not os.path.isdir(name): select.select([], [], [], 0.01)\n\
             def test_first(): wait(b'begun'); select.select([], [], [], 0.4)\n\
             @pytest.mark.parametrize('number', range(30))\ndef test_early(number): pass\n\
             @pytest.mark.xdist_group('shop')\ndef test_fails():\n    note('fails')\n    \
             if not os.path.isdir(b'tried'): os.mkdir(b'tried'); {failure}\n\
             @pytest.mark.xdist_group('shop')\ndef test_last():\n    \
             note('begins'); os.makedirs(b'begun', exist_ok=True); wait(b'late'); note('ends')\n\
             def test_late(): os.makedirs(b'late', exist_ok=True)\n"
        );
        let Some(suite) = Suite::new(&[("test_a.py", &tests)]) else { return };
        let done = suite.muster(&["--slots", "2", "--head-start", "0", "--independent", retries, "1"]).exits(0);
        done.says("34 selected = 33 passed + 1 flaky");
        assert!(suite.sandbox.read("log").contains("begins ends"), "{}", suite.sandbox.read("log"));
    }
}

/// Each check would repeat the file.
#[test]
fn retry_that_fails_in_the_same_way_gets_no_check() {
    for (message, is_checked) in [("'closed'", false), ("len(open(b'ran').read().split('last'))", true)] {
        let tests = format!(
            "import pytest\ndef note(word): print(word, file=open(b'ran', 'a'))\n\
             def test_first(): note('first')\ndef test_last(): note('last'); pytest.fail(str({message}))\n"
        );
        let later = "import pytest\n@pytest.mark.parametrize('number', range(20))\ndef test_later(number): pass\n";
        let Some(suite) = Suite::new(&[("test_a.py", &tests), ("test_b.py", later)]) else { return };
        let done = suite.muster(&["--slots", "2", "--head-start", "0", "--retries", "3"]).exits(1);
        done.says("22 selected = 21 passed + 1 failed").says("attempt 4 of 4");
        let ran = suite.sandbox.read("ran");
        assert_eq!(ran.matches("first").count() > 2, is_checked, "{ran}");
    }
}
