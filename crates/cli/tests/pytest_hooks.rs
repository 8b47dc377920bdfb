//! Tests of a suite's own hooks around the loop over its tests.

use crate::support::suite::Suite;

const STEPS: (&str, &str) = (
    "test_a.py",
    "import pytest\n@pytest.mark.parametrize('number', range(20))\ndef test_step(number): assert number != 7\n",
);

/// Runs the steps on two slots. Returns what muster printed, and the lines that `conftest.py` has noted.
fn run(conftest: &str, counts: &str) -> Option<(String, Vec<String>)> {
    let note = "import pytest\ndef note(text):\n    with open('noted', 'a') as file: file.write(f'{text}\\n')\n";
    let suite = Suite::new(&[STEPS, ("conftest.py", &format!("{note}{conftest}"))])?;
    let done = suite.muster(&["--slots", "2"]).exits(1);
    let done = done.says(&format!("20 selected = {counts}")).says("assert 7 != 7");
    Some((done.stdout, suite.sandbox.lines("noted")))
}

#[test]
fn hook_before_the_loop_runs_once() {
    let conftest = "def pytest_runtestloop(session): note(len(session.items))";
    let Some((printed, noted)) = run(conftest, "19 passed + 1 failed") else { return };
    assert_eq!(noted, ["20"]);
    assert!(!printed.contains("one process"), "{printed}");
}

#[test]
fn own_loop_decides_the_results() {
    let conftest = "\
def pytest_runtestloop(session):
    for item in session.items[5:]: item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
    return True
def pytest_runtest_call(item): note(item.name)
";
    let Some((printed, noted)) = run(conftest, "14 passed + 5 skipped + 1 failed") else { return };
    assert_eq!(noted.len(), 15);
    assert!(printed.contains("pytest_runtestloop in conftest.py has run the tests itself"), "{printed}");
}

#[test]
fn loop_that_goes_around_musters_decides_the_results() {
    let run_all = "for item in mine: item.ihook.pytest_runtest_protocol(item=item, nextitem=None)";
    for (kind, begin) in [
        ("hookwrapper", "mine, session.config.option.collectonly = session.items, True; yield"),
        ("hookwrapper", "mine, session.items = session.items[5:], session.items[:5]; yield"),
        ("tryfirst", "mine = session.items"),
    ] {
        let conftest = format!(
            "@pytest.hookimpl({kind}=True)\ndef pytest_runtestloop(session):\n    {begin}\n    {run_all}\n    return True\n\
             def pytest_runtest_call(item): note(item.name)\n"
        );
        let Some((_, noted)) = run(&conftest, "19 passed + 1 failed") else { return };
        assert_eq!(noted.len(), 20, "{conftest}");
    }
}

#[test]
fn wrapper_of_the_loop_ends_once() {
    let conftest = "\
@pytest.hookimpl(hookwrapper=True)
def pytest_runtestloop(session):
    yield
    note(session.testsfailed)
";
    let Some((_, noted)) = run(conftest, "19 passed + 1 failed") else { return };
    assert_eq!(noted, ["1"]);
}

#[test]
fn test_that_is_added_during_the_run_counts() {
    let conftest = "\
import pytest
def pytest_runtest_call(item):
    if item.name == 'test_b':
        item.session.items.append(pytest.Function.from_parent(item.parent, name='late', callobj=item.module.late))
";
    for (slots, answer, code) in [("1", 42, 0), ("1", 41, 1), ("2", 42, 0), ("2", 41, 1)] {
        let tests = format!(
            "def test_a(): pass\ndef test_b(): pass\ndef late():\n    open('noted', 'a').write('late\\n')\n    assert {answer} == 42\n"
        );
        let Some(suite) = Suite::new(&[("test_a.py", &tests), ("conftest.py", conftest)]) else { return };
        let done = suite.muster(&["--slots", slots]).exits(code);
        assert_eq!(suite.sandbox.lines("noted"), ["late"]);
        if code == 1 {
            done.says("a test that a plugin added has failed: test_a.py::late").says("assert 41 == 42");
        }
    }
}

#[test]
fn test_may_run_a_loop_of_its_own() {
    let conftest = "\
def pytest_runtest_call(item):
    listed, item.session.items = item.session.items, []
    note(item.ihook.pytest_runtestloop(session=item.session))
    item.session.items = listed
def pytest_sessionstart(session): session.config.option.continue_on_collection_errors = True
";
    let Some((_, noted)) = run(conftest, "19 passed + 1 failed") else { return };
    assert!(noted.len() >= 20 && noted.iter().all(|answer| answer == "True"), "{noted:?}");
}

#[test]
fn failure_that_the_suite_counts_itself_fails_the_run() {
    let tests = "def test_a(request): request.session.testsfailed += 1\ndef test_b(): pass\n";
    for slots in ["1", "2"] {
        let Some(suite) = Suite::new(&[("test_a.py", tests)]) else { return };
        suite.muster(&["--slots", slots]).exits(1).says("added a failure to session.testsfailed");
    }
}

#[test]
fn cleanup_runs_once() {
    let conftest = "def pytest_configure(config): config.add_cleanup(lambda: note('stopped'))";
    let Some((printed, noted)) = run(conftest, "19 passed + 1 failed") else { return };
    assert_eq!(noted, ["stopped"]);
    assert!(!printed.contains("one process"), "{printed}");
}

#[test]
fn pytest_exit_may_ask_for_success() {
    let exit = "pytest.exit('no GPU', returncode=0)";
    for (hook, slots) in [("pytest_sessionstart", "2"), ("pytest_runtest_call", "1"), ("pytest_runtest_call", "2")] {
        let conftest = format!("import pytest\ndef {hook}(): {exit}\n");
        let Some(suite) = Suite::new(&[STEPS, ("conftest.py", &conftest)]) else { return };
        suite.muster(&["--slots", slots]).exits(0).says("pytest.exit: no GPU");
    }
}

#[test]
fn hook_records_each_test_once() {
    let conftest =
        "def pytest_runtest_logreport(report):\n    report.when == 'call' and open('log', 'a').write('test\\n')\n";
    let tests = "def test_a(): pass\ndef test_b(): pass\ndef test_c(): assert False\n";
    for how in ["--group-by=auto", "--no-fork"] {
        let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", tests)]) else { return };
        suite.muster(&["--slots", "2", how]).exits(1);
        assert_eq!(suite.sandbox.lines("log").len(), 3, "{how}");
    }
}

#[test]
fn hook_that_needs_a_fixture_stays_with_it() {
    let conftest = "import pytest\nbrowser = None\n@pytest.fixture\ndef page():\n    global browser\n    browser = 'shot'\n\
                    def pytest_runtest_logreport(report):\n    report.failed and browser and open(browser, 'w').close()\n";
    let tests = "def test_a(page): assert False\ndef test_b(): pass\n";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", tests)]) else { return };
    suite.muster(&["--slots", "2"]).exits(1);
    assert!(suite.sandbox.path("shot").is_file());
}

#[test]
fn hook_sees_the_state_of_its_test() {
    let tests =
        "import os, driver\ndef test_a(): assert os.path.exists('begun'); driver.page = 'shot'\ndef test_b(): pass\n";
    for (above, within) in [("import driver", "pass"), ("", "import driver")] {
        let conftest = format!(
            "{above}\ndef pytest_runtest_logstart(): open('begun', 'w').close()\n\
             def pytest_runtest_logreport():\n    {within}\n    driver.page and open(driver.page, 'w').close()\n"
        );
        let files = [("driver.py", "page = None"), ("conftest.py", &conftest), ("test_a.py", tests)];
        let Some(suite) = Suite::new(&files) else { return };
        suite.muster(&["--slots", "2"]).exits(0);
        assert!(suite.sandbox.path("shot").is_file(), "{conftest}");
    }
}

/// As in the suite of pyfakefs.
#[test]
fn test_sees_the_file_of_a_report_hook() {
    let conftest = "def pytest_runtest_logreport(report):\n    with open('report.txt', 'w') as file: file.write('x')\n";
    let tests = "\
import pathlib, pytest
@pytest.fixture
def report(): return pathlib.Path('report.txt')
def test_a(): pass
def test_b(report): assert report.exists()
";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", tests)]) else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("2 selected = 2 passed");
}

/// pytest-workflow runs its pipelines there, and then searches their output in threads.
#[test]
fn program_before_the_loop_runs_once_without_a_fork() {
    let conftest = "\
import subprocess, threading
def pytest_runtestloop(session):
    subprocess.run('echo ran >> noted', shell=True)
    threading.Thread(target=threading.Event().wait, daemon=True).start()
";
    let Some((printed, noted)) = run(conftest, "19 passed + 1 failed") else { return };
    assert_eq!(noted, ["ran"]);
    assert!(printed.contains("pytest_runtestloop in conftest.py runs a program"), "{printed}");
}

#[test]
fn plugin_that_a_fixture_registers_has_its_end() {
    let tests = "\
import pytest
class Budget:
    def pytest_terminal_summary(self, terminalreporter): terminalreporter.write_line('7 queries')
    def pytest_sessionfinish(self, session): session.exitstatus = STATUS
@pytest.fixture
def budget(request): request.config.pluginmanager.register(Budget())
def test_a(budget): pass
def test_b(): pass
";
    for (status, option) in [(0, "--group-by=none"), (1, "--group-by=none"), (1, "--no-fork")] {
        let Some(suite) = Suite::new(&[("test_a.py", &tests.replace("STATUS", &status.to_string()))]) else { return };
        assert_eq!(suite.pytest(&[]), Some(status));
        let done = suite.muster(&["--slots", "2", option]).exits(status);
        assert_eq!(done.stdout.matches("7 queries").count(), 1, "{}", done.stdout);
        assert_eq!(done.stdout.contains("--slots 1"), status != 0, "{}", done.stdout);
    }
}
