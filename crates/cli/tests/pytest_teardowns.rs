//! Teardowns of fixtures whose tests run in several processes. Their results are those of pytest.

use crate::support::suite::Suite;

/// The second test waits until the last one has run in another process. Bytes hide that file from muster's search.
const TESTS: &str = "\
import os, select, pytest

def test_first(shop): shop.open()

def test_waits(shop):
    while not os.path.exists('late'): select.select([], [], [], 0.01)

@pytest.mark.parametrize('number', range(12))
def test_look(shop, number): pass

def test_last(shop):
    shop.close()
    open(b'late', 'w').close()
";

/// `teardown` is one line of Python.
fn shop(scope: &str, teardown: &str) -> Option<Suite> {
    let conftest = format!(
        "import pytest\nfrom unittest import mock\n@pytest.fixture(scope='{scope}')\n\
         def shop():\n    shop = mock.Mock()\n    yield shop\n    {teardown}\n"
    );
    Suite::new(&[("conftest.py", &conftest), ("test_a.py", TESTS)])
}

fn failed(suite: &Suite) -> Vec<String> {
    suite.tasks().into_iter().filter(|(_, task)| task.outcomes != ["passed"]).map(|(name, _)| name).collect()
}

#[test]
fn teardown_may_need_tests_of_other_slots() {
    let (last, both) = ("shop.close.assert_called()", "shop.close.assert_called(); shop.open.assert_called()");
    for (scope, teardown, more) in [("module", last, "-q"), ("session", both, "-q"), ("module", both, "-x")] {
        let Some(suite) = shop(scope, teardown) else { return };
        let done = suite.muster(&["--slots", "2", "--junit", "junit.xml", "--", more]).exits(0);
        done.says("15 selected = 15 passed").says("passed in pytest's: test_a.py::");
        assert!(!suite.sandbox.read("junit.xml").contains("AssertionError"));
    }
}

#[test]
fn broken_teardown_fails_only_the_last_test() {
    let Some(suite) = shop("module", "raise OSError('no door')") else { return };
    suite.muster(&["--slots", "2"]).exits(1).says("no door");
    assert_eq!(failed(&suite), ["test_a.py::test_last"]);
}

/// With `--ff` or a random order, pytest leaves a file and returns to it later.
#[test]
fn broken_teardown_fails_each_part_of_a_file() {
    let conftest = "\
import pytest
@pytest.fixture(scope='module')
def shop():
    yield
    raise OSError('no door')
def pytest_collection_modifyitems(items): items.append(items.pop(1))
";
    let tests = "def test_0(shop): pass\ndef test_1(shop): pass\n";
    let others = "import pytest\n@pytest.mark.parametrize('number', range(12))\ndef test_other(number): pass\n";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", tests), ("test_b.py", others)]) else {
        return;
    };
    suite.muster(&["--slots", "2"]).exits(1).says("no door");
    assert_eq!(failed(&suite), ["test_a.py::test_0", "test_a.py::test_1"]);
}

#[test]
fn teardown_that_an_early_test_breaks_still_fails() {
    let Some(suite) = shop("session", "shop.open.assert_not_called()") else { return };
    suite.muster(&["--slots", "2"]).exits(1).says("15 selected = 14 passed + 1 failed").says("not have been called");
}

/// pytest tears such a fixture down in the setup of the first test with the next parameter.
#[test]
fn teardown_between_parameters_still_fails() {
    let Some(suite) = shop("module", "shop.open.assert_not_called() if request.param == 1 else None") else { return };
    let conftest = suite.sandbox.read("conftest.py").replace("'module'", "'module', params=[1, 2]");
    suite.sandbox.write("conftest.py", conftest.replace("shop():", "shop(request):"));
    suite.muster(&["--slots", "2"]).exits(1).says("not have been called");
}

/// pytest takes any error in the teardown of an `xfail` test for the expected one.
#[test]
fn xfail_hides_only_what_it_hides_in_pytest() {
    let waits = "    while not os.path.exists('late'): select.select([], [], [], 0.01)\n";
    let early = format!("@pytest.mark.xfail\ndef test_early(shop):\n{waits}");
    // The first teardown runs late: its slot has got the next test, and gives it back. In the second, that is known in time.
    let after_waiting = format!("def test_waits():\n{waits}@pytest.mark.xfail\ndef test_early(shop): pass\n");
    for (group, tests) in [("auto", early), ("file", after_waiting)] {
        for (scope, mark, code) in [
            ("session", "", 1),
            ("session", "@pytest.mark.xfail\n", 0),
            ("session", "@pytest.mark.xfail(False, reason='elsewhere')\n", 1),
            ("session", "@pytest.mark.xfail(raises=KeyError)\n", 1),
            ("module", "", 0),
        ] {
            let Some(suite) = shop(scope, "raise OSError('no door')") else { return };
            suite.sandbox.write("test_a.py", format!("import os, select, pytest\n{tests}"));
            suite
                .sandbox
                .write("test_b.py", format!("import pytest\n{mark}def test_late(): open(b'late', 'w').close()\n"));
            let done = suite.muster(&["--slots", "2", "--group-by", group]).exits(code);
            assert_eq!(done.stdout.contains("no door"), code == 1, "{}", done.stdout);
            assert!(!done.stdout.contains("muster_pytest"), "{}", done.stdout);
        }
    }
}

/// The last test of the fixture's scope has the error, although it neither uses the fixture nor leaves the cart open.
fn shop_with_open_cart(scope: &str, teardown: &str) -> Option<Suite> {
    let suite = shop(scope, teardown)?;
    let tests = "def test_opens(shop): shop.open()\ndef test_looks(shop): pass\ndef test_without(): pass\n";
    suite.sandbox.write("test_a.py", tests);
    suite.sandbox.write("test_b.py", "def test_other(): pass\n");
    Some(suite)
}

#[test]
fn retry_does_not_hide_a_broken_teardown() {
    for scope in ["module", "session"] {
        for options in [&["--slots", "1"][..], &["--slots", "2"], &["--slots", "2", "--independent"]] {
            let Some(suite) = shop_with_open_cart(scope, "shop.open.assert_not_called()") else { return };
            let done = suite.muster(&[options, &["--retries", "2"]].concat()).exits(1);
            done.says("4 selected = 3 passed + 1 failed").says("attempt 3 of 3");
        }
    }
}

#[test]
fn retry_does_not_hide_a_teardown_between_parameters() {
    for slots in ["1", "2"] {
        let Some(suite) = shop("module", "assert request.param == 2 or not shop.open.called") else { return };
        let conftest = suite.sandbox.read("conftest.py").replace("'module'", "'module', params=[1, 2]");
        suite.sandbox.write("conftest.py", conftest.replace("shop():", "shop(request):"));
        suite.sandbox.write("test_a.py", "def test_opens(shop): shop.open()\ndef test_looks(shop): pass\n");
        suite.muster(&["--slots", slots, "--group-by", "file", "--retries", "1"]).exits(1).says("attempt 2 of 2");
    }
}

#[test]
fn teardown_that_fails_once_is_flaky() {
    for slots in ["1", "2"] {
        let once = "import os; assert os.path.isdir('tried') or os.mkdir('tried')";
        let Some(suite) = shop_with_open_cart("module", once) else { return };
        let done = suite.muster(&["--slots", slots, "--group-by", "file", "--retries", "1"]).exits(0);
        done.says("4 selected = 3 passed + 1 flaky");
    }
}
