//! Tests that the end of a pytest session counts on a cluster, and when a finished run is shown again.

use crate::support::nodes::Nodes;
use crate::support::suite::Suite;
use crate::support::{Done, Sandbox, until};

/// Makes the session fail at its end if the option `limit` is `high`.
const CONFTEST: &str = "\
def pytest_sessionfinish(session):
    if session.config.getoption('limit') == 'high' and not hasattr(session.config, 'workerinput'):
        print('too little was covered')
        session.exitstatus = 1

def pytest_addoption(parser):
    parser.addoption('--limit', default='low')
";

/// Runs muster on the cluster, in the sandbox's directory `project`.
fn on_cluster(sandbox: &Sandbox, nodes: &Nodes, line: &str) -> Done {
    let mut command = sandbox.muster(format!("--cluster {} {line}", nodes.all()).split_whitespace());
    command.current_dir(sandbox.path("project"));
    sandbox.start_command("run", command).wait()
}

#[test]
fn failed_session_end_fails_the_run() {
    let Some(python) = crate::support::python::python() else { return };
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _worker = nodes.worker(&sandbox, "w1", "--slots 2");
    sandbox.write("project/pytest.ini", "[pytest]\n");
    sandbox.write("project/conftest.py", CONFTEST);
    sandbox.write("project/test_a.py", "def test_a(): pass\ndef test_b(): pass\n");
    let muster = |line: &str| on_cluster(&sandbox, &nodes, line);
    let run = |limit: &str| {
        let python = python.display();
        muster(&format!("run --run-id {limit} --python {python} -- --limit={limit}"))
    };
    run("low").exits(0).says("2 selected = 2 passed").does_not_say("pytest's end on w1");
    let done = run("high").exits(1);
    done.says("2 selected = 2 passed").says("too little was covered").says("w1: pytest failed after its last test");
    let again = muster("attach high").exits(1);
    again.says("too little was covered").says("w1: pytest failed after its last test");
    muster("attach low").exits(0);
}

#[test]
fn session_that_a_plugin_fails_is_failed() {
    let Some(python) = crate::support::python::python() else { return };
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _worker = nodes.worker(&sandbox, "w1", "--slots 1");
    sandbox.write("project/conftest.py", "def pytest_runtest_teardown(item): item.session.shouldfail = 'time is up'\n");
    sandbox.write("project/test_a.py", "def test_a(): pass\ndef test_b(): pass\n");
    for line in [&format!("run --run-id r --python {}", python.display()), "attach r"] {
        on_cluster(&sandbox, &nodes, line).exits(1).says("1 passed + 1 cancelled").says("time is up");
    }
}

#[test]
fn stop_after_the_last_test_is_not_green() {
    for attribute in ["shouldfail", "shouldstop"] {
        let tests =
            format!("def test_a(): pass\ndef test_b(request): request.session.{attribute} = 'a leak was found'\n");
        let Some(suite) = Suite::new(&[("test_a.py", &tests)]) else { return };
        suite.muster(&["--slots", "2", "--group-by", "file"]).exits(1).says("2 passed").says("a leak was found");
    }
}

#[test]
fn plugin_can_stop_for_reports_of_all_slots() {
    let conftest = "skips = []\ndef pytest_sessionstart(session): globals().update(session=session)\n\
                    def pytest_runtest_logreport(report):\n    skips.extend([1] * report.skipped)\n    \
                    session.shouldfail = len(skips) > 1 and 'too many skips'\n";
    let test = |mode| format!("import pytest\ndef test_it(): open('meeting', '{mode}').close(); pytest.skip()\n");
    let files = [("conftest.py", conftest), ("test_a.py", &test("w")), ("test_b.py", &test("r"))];
    let Some(suite) = Suite::new(&files) else { return };
    suite.sandbox.fifo("meeting");
    suite.muster(&["--slots", "2"]).exits(1).says("2 skipped").says("too many skips");
}

#[test]
fn hook_for_the_last_test_runs_once() {
    let conftest =
        "def pytest_runtest_teardown(nextitem):\n    if nextitem is None: open('ends', 'a').write('end\\n')\n";
    // With the duration of a slow test in the history, the worker gets its tests later.
    let tests = "import time\ndef test_a(): time.sleep(0.3)\ndef test_b(): time.sleep(0.3)\n";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", tests)]) else { return };
    for runs in 1..=2 {
        suite.muster(&["--slots", "2"]).exits(0);
        assert_eq!(suite.sandbox.lines("ends").len(), runs);
    }
}

/// Each of the two tests waits for the other, so they run on different workers.
const HALVES: &str = "\
import os, code_under_test
def meet(mode):
    with open(os.environ['MEETING'], mode): pass
def test_a(): meet('w'); code_under_test.a()
def test_b(): meet('r'); code_under_test.b()
";

/// Kills the submitting command while it joins the reports, if the file `kill` is beside the project.
const KILL: &str = "
def pytest_runtest_logreport():
    import os
    if os.path.exists('../kill'):
        os.remove('../kill')
        os.kill(os.getppid(), 9)
";

#[test]
fn reports_of_all_workers_are_joined() {
    let Some(python) = crate::support::python::python() else { return };
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let workers = ["w1", "w2"].map(|name| nodes.worker(&sandbox, name, "--slots 1"));
    sandbox.write("project/pytest.ini", "[pytest]\n");
    sandbox.write("project/conftest.py", format!("{CONFTEST}{KILL}"));
    sandbox.write("project/test_a.py", HALVES);
    sandbox.fifo("meeting");
    let muster = |line: &str| on_cluster(&sandbox, &nodes, line);
    let run = |id: &str, code: &str, more: &str| {
        sandbox.write("project/code_under_test.py", format!("def a():\n    pass\ndef b():\n    pass\n{code}"));
        let (python, meeting) = (python.display(), sandbox.path("meeting"));
        muster(&format!(
            "run --run-id {id} --python {python} --group-by none --env MEETING={} -- --cov=code_under_test \
             --cov-fail-under=100 --cov-report=term --cov-report=xml {more}",
            meeting.display()
        ))
    };
    let is_whole = |done: Done| done.exits(0).says("Total coverage: 100.00%").does_not_say("WARNING");
    is_whole(run("full", "", "")).does_not_say("pytest's end on");
    let report = sandbox.read("project/coverage.xml");
    assert!(report.contains("lines-covered=\"4\"") && !report.contains("workspaces"), "{report}");
    is_whole(muster("attach full"));
    is_whole(run("full", "", ""));
    muster("report full --output json").exits(0).says(r#""verdict":"passed""#).says(r#""ends":[]"#);

    run("low", "def unused():\n    pass\n", "").exits(1).says("Total coverage: 83.33%").says("2 selected = 2 passed");
    muster("attach low").exits(1).says("Total coverage: 83.33%");
    muster("report low --output json").says(r#""verdict":"failed""#).says("83.33%");
    run("plugin", "", "--limit=high").exits(1).says("too little was covered");

    std::fs::remove_file(sandbox.path("project/coverage.xml")).expect("it is there");
    sandbox.write("kill", "");
    run("killed", "", "").does_not_say("Total coverage");
    muster("attach killed").exits(3).says("repeat `muster run` with --run-id killed");
    muster("report killed --output json").says(r#""failed":false"#).does_not_say(r#""failed":true"#);
    is_whole(run("killed", "", ""));
    assert!(sandbox.path("project/coverage.xml").is_file());

    sandbox.write("kill", "");
    run("lost", "", "");
    workers.into_iter().for_each(|worker| drop(worker.kill()));
    is_whole(muster("attach killed"));
    muster("attach lost").exits(3).says("no record of how pytest ended on w1");
}

#[test]
fn leftover_processes_are_named() {
    let tests = "\
import multiprocessing, threading, time
def test_process(): multiprocessing.get_context('fork').Process(target=time.sleep, args=(1000,), name='left').start()
def test_thread(): threading.Thread(target=time.sleep, args=(1000,), name='lost').start()
";
    for slots in ["1", "2"] {
        let Some(suite) = Suite::new(&[("test_a.py", tests)]) else { return };
        let done = suite.muster(&["--slots", slots]).exits(0).says("2 selected = 2 passed");
        done.says("stopped what tests had left running: ").says("process left").says("thread lost");
    }
}

/// Another process hosts the coordinator, and its worker runs the tests.
#[test]
fn coverage_limit_holds_in_joined_run() {
    let tests = "def test_a(): pass\ndef test_b(): pass\ndef unused():\n    return 1\n";
    let Some(suite) = Suite::new(&[("test_a.py", tests)]) else { return };
    suite.sandbox.write("jobs.txt", "sh -c 'read x < gate'\n");
    suite.sandbox.fifo("gate");
    let host = suite.sandbox.start("host", "run --cmds jobs.txt --slots 4 --run-id host");
    host.until_stdout(|stdout| stdout.contains("run host"));
    for (limit, code) in [("10", 0), ("100", 1)] {
        let limit = format!("--cov-fail-under={limit}");
        suite.muster(&["--", "--cov=test_a", &limit]).exits(code).says("joined process").says("2 selected = 2 passed");
    }
    suite.sandbox.release("gate");
    host.wait().exits(0);
}

#[test]
fn ended_run_repeats_its_exit_code() {
    let files = [("conftest.py", CONFTEST), ("test_a.py", "def test_a(): pass\ndef test_b(): pass\n")];
    let Some(suite) = Suite::new(&files) else { return };
    for slots in ["1", "2"] {
        for (limit, code) in [("low", 0), ("high", 1)] {
            let id = format!("{limit}-{slots}");
            let run = ["--run-id", &id, "--slots", slots, "--", &format!("--limit={limit}")];
            suite.muster(&run).exits(code).does_not_say("no record");
            suite.muster(&run).exits(code).does_not_say("no record").says("ended · pytest");
            suite.sandbox.run(&format!("attach {id}")).exits(code).does_not_say("no record");
        }
    }
}

#[test]
fn last_event_has_the_verdict_of_the_end() {
    let Some(suite) = Suite::new(&[("conftest.py", CONFTEST), ("test_a.py", "def test_a(): pass")]) else { return };
    suite.muster(&["--output", "json", "--", "--limit=high"]).exits(1).says(r#""verdict":"failed""#);
}

#[test]
fn plugin_can_set_the_exit_code_to_zero() {
    let conftest = "def pytest_sessionfinish(session): session.exitstatus = 0";
    let tests = "import os\ndef test_fails(): assert False\ndef test_dies(): os._exit(1)\n";
    for slots in ["1", "2"] {
        let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", tests)]) else { return };
        for selected in ["fails", "nothing"] {
            suite.muster(&["--slots", slots, "-k", selected]).exits(0).says("a plugin set pytest's exit code to 0");
        }
        // Plain pytest would have died, too.
        suite.muster(&["--slots", slots]).exits(1);
    }
}

#[test]
fn exit_code_zero_covers_a_failure_of_the_end() {
    let conftest = "def pytest_sessionfinish(session):\n    session.testsfailed += 1\n    session.exitstatus = 0\n";
    let tests = "def test_fails(): assert False\ndef test_passes(): pass\n";
    for slots in ["1", "2"] {
        let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", tests)]) else { return };
        suite.muster(&["--slots", slots]).exits(0).says("a plugin set pytest's exit code to 0");
    }
}

#[test]
fn session_without_tests_has_its_end() {
    let conftest = "def pytest_unconfigure(): open('ended', 'w').write('yes')";
    for (tests, code) in [("", 4), ("import missing", 2)] {
        let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", tests)]) else { return };
        suite.muster(&["--slots", "2"]).exits(code);
        assert_eq!(suite.sandbox.read("ended"), "yes");
    }
}

/// The slot with the database keeps its fixture until the other test has ended, and that one waits for its result.
const LATE_TEARDOWN: &str = "\
import os, sqlite3, time, pytest

@pytest.fixture(scope='session')
def database():
    sqlite3.connect('shop.db').execute('create table orders (id)')
    yield
    raise RuntimeError('cannot drop')

def test_orders(database):
    while not os.path.exists(b'begun'): time.sleep(0.01)
";

#[test]
fn teardown_without_a_test_is_an_error_in_junit() {
    let waits = "import os, time\ndef test_waits():\n    open(b'begun', 'w').close()\n    \
                 while not os.path.exists(b'open'): time.sleep(0.01)\n";
    let Some(suite) = Suite::new(&[("test_a.py", LATE_TEARDOWN), ("test_b.py", waits)]) else { return };
    let run = suite.start("run", &["--slots", "2", "--junit", "run.xml", "--events", "events"]);
    let has_result =
        || std::fs::read_to_string(suite.sandbox.path("events")).is_ok_and(|text| text.contains("test_orders"));
    until(has_result, || run.stdout());
    suite.sandbox.write("open", "");
    let done = run.wait().exits(1);
    done.says("2 selected = 2 passed").says("cannot drop").does_not_say("teardown_exact").does_not_say("exit code");
    suite.sandbox.run("report last --junit later.xml").exits(0);
    for file in ["run.xml", "later.xml"] {
        assert_eq!(
            suite.junit(file)["pytest::teardown"],
            "error  the teardown of a fixture failed after its last test"
        );
        assert!(suite.sandbox.read(file).contains("RuntimeError: cannot drop"), "{file}");
    }
}
