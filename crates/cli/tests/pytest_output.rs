//! What pytest would have printed of a test is shown once, with that test.

use crate::support::nodes::Nodes;
use crate::support::suite::Suite;

const TESTS: &str = "\
import logging
def test_talks():
    print('printed')
    logging.warning('logged')
def test_insists(capsys):
    with capsys.disabled(): print('insisted')
def test_is_silent(): pass
";

fn counts(text: &str) -> [usize; 3] {
    ["printed", "logged", "insisted"].map(|word| text.lines().filter(|line| line.ends_with(word)).count())
}

#[test]
fn options_show_the_output_of_passing_tests() {
    let expected = [
        ("-ra", [0, 0, 1]),
        ("-s", [1, 0, 1]),
        ("--capture=tee-sys", [1, 0, 1]),
        ("--log-cli-level=INFO", [0, 1, 1]),
        ("-rA", [1, 1, 1]),
    ];
    let Some(suite) = Suite::new(&[("test_a.py", TESTS)]) else { return };
    for (option, shown) in expected {
        for slots in ["2", "1"] {
            let done = suite.muster(&["--slots", slots, "--", option]).exits(0);
            assert_eq!(counts(&done.stdout), shown, "{option} on {slots}: {}", done.stdout);
            assert!(!done.stdout.contains("output of test_a.py::test_is_silent"), "{}", done.stdout);
        }
    }
}

#[test]
fn output_comes_from_a_cluster_and_changes_no_report() {
    let Some(suite) = Suite::new(&[("test_a.py", TESTS)]) else { return };
    let nodes = Nodes::start(&suite.sandbox, 1);
    let _worker = nodes.worker(&suite.sandbox, "w", "--slots 2");
    let done = suite.muster(&["--cluster", &nodes.all(), "--workspace", "none", "--junit", "r.xml", "--", "-s"]);
    done.exits(0).says("output of test_a.py::test_talks:\nprinted\n");
    let tasks = suite.sandbox.run(&format!("tasks last --output json --cluster {}", nodes.all())).exits(0).stdout;
    for report in [tasks, suite.sandbox.read("r.xml")] {
        assert!(report.contains("test_talks") && !report.contains(muster_proto::SHOWN_FROM), "{report}");
    }
}

#[test]
fn output_of_loading_is_shown_once() {
    let conftest = "def pytest_configure(config): print('seed', 7)";
    let Some(suite) = Suite::new(&[("test_a.py", TESTS), ("conftest.py", conftest)]) else { return };
    for options in [&["--slots", "2", "--no-fork"][..], &["--slots", "2"], &["--slots", "1"]] {
        let done = suite.muster(options).exits(0);
        assert_eq!(done.stdout.matches("seed 7").count(), 1, "{options:?}: {}", done.stdout);
    }
}

/// The first file waits for the second, so the failure is out of order.
#[test]
fn check_adds_no_output() {
    let first = "\
import os, time
def test_first():
    print('said 1')
    while not os.path.exists('reached'): time.sleep(0.01)
";
    let second = "\
import os
def test_fails():
    print('said', 2)
    assert False
def test_last():
    print('said 3')
    os.makedirs('reached', exist_ok=True)
";
    let Some(suite) = Suite::new(&[("test_a.py", first), ("test_b.py", second)]) else { return };
    let done = suite.muster(&["--slots", "2", "--group-by", "file", "--", "-s"]).exits(1);
    assert_eq!(["said 1", "said 2", "said 3"].map(|text| done.stdout.matches(text).count()), [1; 3], "{}", done.stdout);
}

#[test]
fn output_of_exit_handlers_is_shown_once() {
    let tests = "\
import atexit, sys, pytest
class Server:
    def __del__(self): raise OSError('still ' + 'open')
@pytest.fixture(scope='session')
def server():
    sys.server = Server()
    atexit.register(print, 'peak memory')
    atexit.register(int, 'no number')
@pytest.mark.parametrize('number', range(4))
def test_a(server, number): pass
";
    let conftest = "import atexit\natexit.register(print, 'suite is over')";
    let counts = |tests: &str, option: &str| {
        let suite = Suite::new(&[("test_a.py", tests), ("conftest.py", conftest)])?;
        let done = suite.muster(&["--slots", "2", option]).exits(0);
        Some(["peak memory", "10: 'no number'", "still open", "is over"].map(|text| done.stdout.matches(text).count()))
    };
    let Some(forked) = counts(tests, "--group-by=none") else { return };
    assert_eq!(forked, [1; 4]);
    assert_eq!(counts(tests, "--no-fork").expect("Python")[..3], [1; 3]);
    assert_eq!(counts("def test_a(): pass\ndef test_b(): pass", "--no-fork"), Some([0, 0, 0, 1]));
}
