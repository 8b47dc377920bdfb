//! Compares `muster run` with pytest itself on the same suite: the same tests end the same way, and a killed process
//! costs only one test.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::Path;

use crate::support::python::python;
use crate::support::suite::Suite;
use crate::support::{Sandbox, until};
use rustix::process::Signal;

const ENDS: &str = "\
import pytest

def test_passes(): pass

def test_fails():
    print('printed by the test')
    assert 1 == 2

@pytest.mark.skip(reason='no gpu')
def test_is_skipped(): pass

@pytest.mark.xfail(reason='known')
def test_is_expected_to_fail(): assert False

@pytest.mark.xfail
def test_passes_unexpectedly(): pass

@pytest.fixture
def broken(): raise RuntimeError('no db')

def test_errors(broken): pass

class TestGroup:
    @pytest.mark.parametrize('x', [1, 'a/b', '::'])
    def test_each(self, x): pass
";

/// `-W error` applies to the suite: muster itself causes no warnings.
#[test]
fn strict_warnings_pass_clean_suite() {
    let Some(suite) = Suite::new(&[("test_a.py", "def test_a(): pass\ndef test_b(): pass\n")]) else { return };
    for slots in ["1", "2"] {
        let mut command = suite.sandbox.muster(["run", "--slots", slots, "--python"]);
        command.arg(suite.python).env("PYTHONWARNINGS", "error");
        suite.sandbox.start_command("run", command).wait().exits(0).says("2 selected = 2 passed");
    }
}

#[test]
fn results_and_names_match_pytest() {
    let Some(suite) = Suite::new(&[("tests/test_ends.py", ENDS)]) else { return };
    assert_eq!(suite.pytest(&["--junitxml", "theirs.xml"]), Some(1));
    let done = suite.muster(&["--junit", "ours.xml"]).exits(1);
    let done = done.says("9 selected = 6 passed + 1 skipped + 2 failed").says("1 xfailed and 1 xpassed");
    done.says("no gpu").says("tests/test_ends.py:7").says("error at setup").says("printed by the test");
    let (theirs, ours) = (suite.junit("theirs.xml"), suite.junit("ours.xml"));
    let without_reason = |junit: BTreeMap<String, String>| -> BTreeMap<String, String> {
        // The result of a passed test does not contain the reason of an expected failure.
        junit.into_iter().map(|(name, end)| (name, end.replace("pytest.xfail known", "pytest.xfail "))).collect()
    };
    assert_eq!(without_reason(ours), without_reason(theirs));
}

#[test]
fn headline_shows_interpreter() {
    let Some(suite) = Suite::new(&[("tests/test_a.py", "def test_a(): pass\ndef test_b(): pass\n")]) else { return };
    let done = suite.muster(&["--slots", "2", "-k", "test_b"]).exits(0);
    let line = done.stdout.lines().find(|line| line.starts_with("pytest ")).unwrap_or_default().to_owned();
    assert!(line.contains("Python 3.") && line.contains("(--python)"), "{}", done.stdout);
    assert!(
        line.contains("1 test collected in") && line.contains("(1 deselected)") && line.contains("2 slots"),
        "{line}"
    );
}

#[test]
fn collection_error_prevents_the_run() {
    let files = [("test_a.py", "def test_a(): pass\n"), ("test_b.py", "import no_such_module\n")];
    let Some(suite) = Suite::new(&files) else { return };
    let done = suite.muster(&[]).exits(2);
    done.says("no_such_module").says("test_b.py").says("--continue-on-collection-errors").does_not_say("selected =");
    let done = suite.muster(&["--", "--continue-on-collection-errors"]).exits(1);
    done.says("2 selected = 1 passed + 1 failed").says("no_such_module");
}

#[test]
fn no_tests_exit_4_bad_arguments_5() {
    let Some(suite) = Suite::new(&[("test_a.py", "def test_a(): pass\n")]) else { return };
    suite.muster(&["-k", "nothing_like_it"]).exits(4).says("nothing selected").says("(1 deselected)");
    suite.muster(&["--", "--no-such-option"]).exits(5).says("--no-such-option");
    suite.muster(&["no_such_file.py", "--framework", "pytest"]).exits(5).says("no_such_file.py");
}

#[test]
fn missing_tests_show_search_patterns() {
    let sandbox = Sandbox::new();
    sandbox.run("run").exits(4).says("pytest.ini").says("test_*.py").says("--cmds FILE");
    sandbox.run("run --framework command").exits(2).says("--each");
    assert!(!sandbox.data("").exists(), "nothing was stored for it");
}

#[test]
fn missing_pytest_names_interpreter() {
    let sandbox = Sandbox::new();
    sandbox.write("test_a.py", "def test_a(): pass\n");
    sandbox.run("run --python no-such-python").exits(5).says("no-such-python").says("--python");
    sandbox.run("run --python true").exits(5).says("does not answer as a Python interpreter");
}

#[test]
fn plugin_that_cannot_be_written_names_the_directory() {
    let Some(python) = python() else { return };
    let sandbox = Sandbox::new();
    sandbox.write("test_a.py", "def test_a(): pass\n");
    sandbox.write("data/plugins", "");
    let command = format!("run --data-dir data --python {}", python.display());
    sandbox.run(&command).exits(5).says("cannot use the data directory").says("--data-dir");
}

const KILLED: &str = "\
import os, signal, pytest

@pytest.fixture(scope='module')
def shared(): return 1

def test_1(shared): pass
def test_2(shared): os.kill(os.getpid(), signal.SIGKILL)
def test_3(shared): pass

class TestMore:
    def test_4(self): pass
    def test_5(self): os._exit(7)
    def test_6(self): pass
";

#[test]
fn crash_fails_alone_in_any_grouping() {
    let Some(suite) = Suite::new(&[("test_killed.py", KILLED)]) else { return };
    for slots in ["1", "2"] {
        for by in ["auto", "none", "file", "class", "mark"] {
            let done = suite.muster(&["--slots", slots, "--group-by", by, "--junit", "junit.xml"]).exits(1);
            done.says("6 selected = 4 passed + 2 crashed").says("SIGKILL");
            let junit = suite.junit("junit.xml");
            let bad: Vec<&String> = junit.iter().filter(|(_, end)| *end != "passed").map(|(name, _)| name).collect();
            assert_eq!(bad, ["test_killed.TestMore::test_5", "test_killed::test_2"], "--slots {slots} --group-by {by}");
            assert_eq!(junit.len(), 6);
        }
    }
}

#[test]
fn shared_fixtures_run_once_per_group() {
    let text = "\
import pytest

@pytest.fixture(scope='module')
def shared():
    with open('effects', 'a') as file: file.write('up\\n')
    yield
    with open('effects', 'a') as file: file.write('down\\n')

@pytest.mark.parametrize('n', range(20))
def test_uses(shared, n): pass
";
    let Some(suite) = Suite::new(&[("test_shared.py", text)]) else { return };
    suite.muster(&["--slots", "2", "--group-by", "file"]).exits(0).says("20 selected = 20 passed");
    assert_eq!(suite.sandbox.lines("effects"), ["up", "down"]);
}

#[test]
fn rerun_names_missing_tests() {
    let before = "def test_a(): pass\ndef test_b(): assert False\ndef test_c(): assert False\n";
    let Some(suite) = Suite::new(&[("test_a.py", before)]) else { return };
    suite.muster(&["--run-id", "first"]).exits(1).says("muster rerun first --failed");
    suite.sandbox.write("test_a.py", "def test_a(): assert False\ndef test_b(): pass\n");
    let done = suite.sandbox.run("rerun first --failed").exits(3);
    done.says("1 selected = 1 passed").says("test_a.py::test_c").says("were not found");
    suite.sandbox.write("test_a.py", before.replace("assert False", "pass"));
    suite.sandbox.run("rerun first --failed").exits(0).says("2 selected = 2 passed");
    suite.sandbox.write("test_a.py", "def test_z(): pass\n");
    suite.sandbox.run("rerun first --failed").exits(4).says("test_b");
    // A rerun uses the current state of the suite.
    suite.sandbox.write("pytest.ini", "[pytest]\naddopts = --no-such-option\n");
    suite.sandbox.run("rerun first --failed").exits(5).says("--no-such-option");
}

#[test]
fn pytest_stop_and_junit_options_work() {
    let text = "import pytest\n@pytest.mark.parametrize('n', range(40))\ndef test_a(n): assert False\n";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    let done = suite.muster(&["--slots", "1", "--", "-x", "--junitxml=test_a.py/junit.xml"]);
    done.exits(2).says("--junit").says("test_a.py/junit.xml");
    let done = suite.muster(&["--slots", "1", "--", "-x", "--junitxml=junit.xml"]).exits(1);
    done.says("stopped at the failure limit").says("cancelled");
    assert_eq!(suite.junit("junit.xml").len(), 40);
    suite
        .muster(&["--slots", "1", "--max-fail", "100", "--", "-x"])
        .exits(1)
        .says("40 selected = 0 passed + 40 failed");
}

#[test]
fn missed_coverage_limit_fails_run() {
    let code = "def used(): return 1\n\ndef unused():\n    a = 1\n    b = 2\n    return a + b\n";
    let files = [("code.py", code), ("test_code.py", "import code\ndef test_a(): assert True\n")];
    let Some(suite) = Suite::new(&files) else { return };
    let done =
        suite.muster(&["--", "--cov=code", "--cov-report=term", "--cov-fail-under=99", "-p", "no:cacheprovider"]);
    done.exits(1).says("1 selected = 1 passed").says("TOTAL").says("pytest failed after its last test");
}

#[test]
fn joined_process_lists_its_own_tests() {
    let Some(suite) = Suite::new(&[("test_a.py", "def test_a(): pass\n")]) else { return };
    let sandbox = &suite.sandbox;
    sandbox.write("jobs.txt", "sh -c 'read x < gate'\n");
    sandbox.fifo("gate");
    let host = sandbox.start("host", "run --cmds jobs.txt --slots 2 --run-id host");
    host.until_stdout(|stdout| stdout.contains("run host"));
    suite.muster(&["--run-id", "joined"]).exits(0).says("joined process").says("1 selected = 1 passed");
    sandbox.release("gate");
    host.wait().exits(0);
}

#[test]
fn tests_get_terminal_environment() {
    let text = "\
import os
def test_a():
    assert os.environ['OF_THE_TERMINAL'] == 'yes'
    assert 'MUSTER_DATA_DIR' not in os.environ
";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    let mut command = suite.sandbox.muster([OsStr::new("run"), OsStr::new("--python"), suite.python.as_os_str()]);
    let data = suite.sandbox.path("data");
    let done = command.env("OF_THE_TERMINAL", "yes").env("MUSTER_DATA_DIR", data).output().expect("muster runs");
    assert_eq!(done.status.code(), Some(0), "{done:?}");
}

/// A module that writes its process id and then waits while it is loaded.
const WAITS: &str = "\
import os
with open('loading', 'a') as file: file.write(f'{os.getpid()}\\n')
open('gate').read()
def test_a(): pass
";

fn until_gone(pid: &str) {
    until(|| !Path::new("/proc").join(pid).exists(), || format!("process {pid} is left over"));
}

#[test]
fn interrupt_stops_collection() {
    let Some(suite) = Suite::new(&[("test_waits.py", WAITS)]) else { return };
    suite.sandbox.fifo("gate");
    let muster = suite.start("run", &[]);
    until(|| !suite.sandbox.lines("loading").is_empty(), || muster.stdout() + &muster.stderr());
    muster.signal(Signal::INT);
    assert_eq!(muster.wait().code, Some(130));
    until_gone(&suite.sandbox.lines("loading")[0]);
    // Files that the interrupted run left behind do not disturb the next one.
    suite.sandbox.write("test_waits.py", "def test_a(): pass\n");
    suite.muster(&[]).exits(0);
    let left: Vec<_> = std::fs::read_dir(suite.sandbox.data("tmp")).expect("it is there").collect();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
fn killed_joined_run_ends_collector() {
    let Some(suite) = Suite::new(&[("test_waits.py", WAITS)]) else { return };
    let sandbox = &suite.sandbox;
    sandbox.write("jobs.txt", "sh -c 'read x < job'\n");
    sandbox.fifo("gate");
    sandbox.fifo("job");
    let host = sandbox.start("host", "run --cmds jobs.txt --slots 2 --run-id host");
    host.until_stdout(|stdout| stdout.contains("run host"));
    let muster = suite.start("run", &[]);
    until(|| !sandbox.lines("loading").is_empty(), || muster.stdout() + &muster.stderr());
    assert_eq!(muster.kill().signal, Some(9));
    until_gone(&sandbox.lines("loading")[0]);
    sandbox.release("job");
    host.wait().exits(0);
}

#[test]
fn collection_crash_shows_its_output() {
    let text = "import os, sys\nprint('about to die', file=sys.__stderr__, flush=True)\nos._exit(9)\n";
    let Some(suite) = Suite::new(&[("test_dies.py", text)]) else { return };
    suite.muster(&["--", "-s"]).exits(5).says("ended with exit code 9").says("about to die");
}

#[test]
fn run_resumes_after_process_kill() {
    let text = "\
import pytest
@pytest.mark.parametrize('n', range(6))
def test_a(n):
    with open('effects', 'a') as file: file.write(f'{n}\\n')
    if n == 3: open('gate').read()
";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    let sandbox = &suite.sandbox;
    sandbox.fifo("gate");
    let muster = suite.start("first", &["--slots", "1", "--run-id", "r"]);
    until(|| sandbox.lines("effects").contains(&"3".to_owned()), || muster.stdout() + &muster.stderr());
    muster.kill();
    let muster = suite.start("again", &["--slots", "2", "--run-id", "r"]);
    // The killed process may still be exiting. What it reads from the fifo does not reach any other process.
    let begun = || sandbox.lines("effects").iter().filter(|line| *line == "3").count();
    until(|| begun() == 2, || muster.stdout() + &muster.stderr());
    until(|| sandbox.try_release("gate"), || muster.stdout() + &muster.stderr());
    muster.wait().exits(0).says("continues").says("6 selected = 6 passed");
    let done = suite.muster(&["--run-id", "r"]).exits(0);
    done.says("ended").says("6 selected = 6 passed").does_not_say("collected in");
    suite.muster(&["--run-id", "r", "-k", "other"]).exits(2).says("run r already exists").says("-k other");
}

#[test]
fn flaky_test_reports_first_attempt() {
    let text = "\
import os
def test_a():
    if not os.path.exists('mark'):
        open('mark', 'w').close()
        assert False, 'the first time'
";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    let done = suite.muster(&["--retries", "1", "--junit", "junit.xml"]).exits(0);
    done.says("1 selected = 0 passed + 1 flaky").says("FLAKY").says("the first time");
    let junit = suite.sandbox.read("junit.xml");
    assert!(junit.contains("<flakyFailure") && junit.contains("the first time"), "{junit}");
}

#[test]
fn long_failure_output_is_shown_whole() {
    let text = "def test_a():\n    for n in range(2000): print('line', n)\n    assert False\n";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    suite.muster(&["--run-id", "r"]).exits(1).says("│ line 1000\n").does_not_say("left out");
    suite.sandbox.run("attach r").exits(1).says("│ line 1000\n").does_not_say("left out");
}

#[test]
fn rewritten_modules_are_kept_with_the_data() {
    let Some(suite) = Suite::new(&[("test_a.py", "def test_a(): assert 1 + 1 == 3")]) else { return };
    let run = || suite.muster(&["--slots", "2", "--env", "PYTHONDONTWRITEBYTECODE=1"]).exits(1).says("(1 + 1) == 3");
    run();
    assert!(std::fs::read_dir(suite.sandbox.data("plugins/rewritten")).expect("it is there").count() > 0);
    run();
    assert!(!suite.sandbox.path("__pycache__").exists());
}
