//! Tests of how the workers of a cluster share a pytest suite.

use crate::support::nodes::Nodes;
use crate::support::{Sandbox, until};

/// Runs a suite on two workers with two slots each. Returns the lines that it has written to `$NOTED`.
fn run(files: &[(String, &str)], counts: &str) -> Option<Vec<String>> {
    let python = crate::support::python::python()?;
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _workers = ["w1", "w2"].map(|name| nodes.worker(&sandbox, name, "--slots 2"));
    sandbox.write("project/pytest.ini", "[pytest]\n");
    let noted = sandbox.path("noted");
    for (name, text) in files {
        sandbox.write(&format!("project/{name}"), text.replace("$NOTED", &noted.to_string_lossy()));
    }
    let line = format!("run --cluster {} --python {}", nodes.all(), python.display());
    let mut command = sandbox.muster(line.split(' '));
    command.current_dir(sandbox.path("project"));
    sandbox.start_command("run", command).wait().says(counts).exits(i32::from(counts.contains("failed")));
    Some(sandbox.lines("noted"))
}

#[test]
fn slow_module_fixtures_are_rarely_repeated() {
    let module = "\
import time, pytest

@pytest.fixture(scope='module', autouse=True)
def server():
    with open('$NOTED', 'a') as file: file.write(__name__ + '\\n')
    time.sleep(0.3)
    yield

@pytest.mark.parametrize('number', range(30))
def test_request(number): time.sleep(0.002)
";
    let files: Vec<_> = (0..8).map(|number| (format!("test_{number}.py"), module)).collect();
    let Some(setups) = run(&files, "240 selected = 240 passed") else { return };
    assert!(setups.len() <= 24, "{setups:?}");
}

/// No test ends before four run at once.
#[test]
fn each_slot_gets_a_class() {
    let module = "\
import time, pytest

class TestShop:
    @classmethod
    def setup_class(cls):
        with open('$NOTED', 'a') as file: file.write(__name__ + '\\n')
        while len(open('$NOTED').readlines()) < 4: time.sleep(0.01)

    @pytest.mark.parametrize('number', range(200))
    def test_request(self, number): pass
";
    let files: Vec<_> = (0..8).map(|number| (format!("test_{number}.py"), module)).collect();
    let Some(setups) = run(&files, "1600 selected = 1600 passed") else { return };
    assert_eq!(setups.len(), 8);
}

/// Each of the first tests ends only when the last one has run. So its worker has no slot for the tests behind them.
#[test]
fn slow_first_tests_hold_up_no_others() {
    let module = "\
import os, time, pytest

@pytest.fixture(scope='module', autouse=True)
def shared(): yield

@pytest.mark.parametrize('number', range(12))
def test_step(number):
    with open('$NOTED', 'a') as file: file.write(f'{number}\\n')
    while number < 2 and len(open('$NOTED').readlines()) < 12: time.sleep(0.01)
";
    let Some(ran) = run(&[("test_a.py".into(), module)], "12 selected = 12 passed") else { return };
    assert_eq!(ran.len(), 12);
}

/// The second test passes without the first. So another worker must not confirm its failure alone.
#[test]
fn failure_is_confirmed_after_the_earlier_tests() {
    let module = "\
import os

class TestShop:
    @classmethod
    def setup_class(cls): pass
    def test_closes(self): os.environ['SHOP'] = 'closed'
    def test_is_open(self):
        with open('$NOTED', 'a') as file: file.write('looked\\n')
        assert 'SHOP' not in os.environ
";
    let Some(looked) = run(&[("test_a.py".into(), module)], "2 selected = 1 passed + 1 failed") else { return };
    assert_eq!(looked.len(), 2);
}

/// The mark keeps both files in one process at first.
#[test]
fn failure_is_confirmed_after_an_earlier_file() {
    let head = "import os, pytest\npytestmark = pytest.mark.xdist_group('shop')\n";
    let closes = format!("{head}def test_closes(): os.environ['SHOP'] = 'closed'\n");
    let looks = format!(
        "{head}def test_is_open():\n    open('$NOTED', 'a').write('looked\\n')\n    assert 'SHOP' not in os.environ\n"
    );
    let files = [("test_a.py".into(), closes.as_str()), ("test_b.py".into(), looks.as_str())];
    let Some(looked) = run(&files, "2 selected = 1 passed + 1 failed") else { return };
    assert_eq!(looked.len(), 3);
}

/// Without the first file, the second worker would confirm another failure.
#[test]
fn other_failure_is_no_confirmation() {
    let head = "import os, pytest\npytestmark = pytest.mark.xdist_group('shop')\n";
    let opens = format!("{head}def test_opens(): os.environ['SHOP'] = 'open'\n");
    let once = format!(
        "{head}def test_once():\n    open('$NOTED', 'a').write('ran\\n')\n    assert 'SHOP' in os.environ\n    \
         if not os.path.exists('$NOTED.dir'): assert os.mkdir('$NOTED.dir')\n"
    );
    let files = [("test_a.py".into(), opens.as_str()), ("test_b.py".into(), once.as_str())];
    let Some(ran) = run(&files, "2 selected = 1 passed + 1 flaky") else { return };
    assert_eq!(ran.len(), 3);
}

#[test]
fn pass_after_the_earlier_file_is_flaky() {
    let head = "import os, pytest\npytestmark = pytest.mark.xdist_group('shop')\n";
    let first = format!("{head}def test_first(): open('$NOTED', 'a').write('first\\n')\n");
    let once =
        format!("{head}def test_once():\n    if not os.path.exists('$NOTED.dir'): assert os.mkdir('$NOTED.dir')\n");
    let files = [("test_a.py".into(), first.as_str()), ("test_b.py".into(), once.as_str())];
    let Some(ran) = run(&files, "2 selected = 1 passed + 1 flaky") else { return };
    assert_eq!(ran.len(), 2);
}

#[test]
fn process_that_only_lists_runs_no_other_loop() {
    let conftest = "\
import pytest
@pytest.hookimpl(hookwrapper=True)
def pytest_runtestloop(session):
    session.config.option.collectonly = True
    yield
    for item in session.items: item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
def pytest_runtest_call(item): open('$NOTED', 'a').write(item.name + '\\n')
";
    let files = [("conftest.py".into(), conftest), ("test_a.py".into(), "def test_a(): pass\ndef test_b(): pass\n")];
    let Some(ran) = run(&files, "2 selected = 2 passed") else { return };
    assert_eq!(ran, ["test_a", "test_b"]);
}

#[test]
fn tests_with_changing_names_are_found() {
    let module = "\
import time, uuid, pytest
@pytest.mark.parametrize('kind, value', [('clock', time.time_ns()), *((f'id{n}', str(uuid.uuid4())) for n in 'xyz')])
def test_value(kind, value): open('$NOTED', 'a').write(kind + '\\n')
";
    // After `getpid`, each runner loads the suite once more, with names of its own.
    for conftest in ["", "import os\nos.getpid()\n"] {
        let files = [("conftest.py".into(), conftest), ("test_a.py".into(), module)];
        let Some(mut ran) = run(&files, "4 selected = 4 passed") else { return };
        ran.sort();
        assert_eq!(ran, ["clock", "idx", "idy", "idz"]);
    }
}

#[test]
fn suite_in_one_process_reports_its_end() {
    let conftest = "\
seen = []
def pytest_runtest_call(item): seen.append(item.name)
def pytest_sessionfinish():
    if seen: open('$NOTED', 'a').write(' '.join(seen) + '\\n')
";
    let files = [("conftest.py".into(), conftest), ("test_a.py".into(), "def test_a(): pass\ndef test_b(): pass\n")];
    let Some(ends) = run(&files, "2 selected = 2 passed") else { return };
    assert_eq!(ends, ["test_a test_b"]);
}

#[test]
fn process_that_only_lists_cleans_up() {
    let conftest = "\
import time
def pytest_unconfigure(config):
    if config.option.collectonly:
        time.sleep(0.2)
        open('$NOTED', 'a').write('cleaned\\n')
";
    let files = [("conftest.py".into(), conftest), ("test_a.py".into(), "def test_a(): pass\n")];
    let Some(ends) = run(&files, "1 selected = 1 passed") else { return };
    assert_eq!(ends, ["cleaned"]);
}

#[test]
fn run_does_not_wait_for_a_restarted_worker() {
    let text = "\
import os, time
def test_a(): pass
def test_b():
    open('$DIR/started', 'a').write('once\\n')
    while not os.path.exists('$DIR/go'): time.sleep(0.01)
";
    let Some(python) = crate::support::python::python() else { return };
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let first = nodes.worker(&sandbox, "w1", "--slots 1");
    sandbox.write("project/pytest.ini", "[pytest]\n");
    sandbox.write("project/test_a.py", text.replace("$DIR", &sandbox.path("").to_string_lossy()));
    sandbox.write("started", "");
    let mut command = sandbox.muster(format!("{} --python {}", nodes.line("run"), python.display()).split(' '));
    command.current_dir(sandbox.path("project"));
    let run = sandbox.start_command("run", command);
    until(|| sandbox.lines("started").len() == 1 && nodes.leased(&sandbox) == 1, || run.stderr());
    first.kill();
    let _other = nodes.worker(&sandbox, "w2", "--slots 1");
    until(|| sandbox.lines("started").len() == 2, || run.stderr());
    let _restarted = nodes.worker(&sandbox, "w1", "--slots 1");
    sandbox.write("go", "");
    run.wait().exits(0).says("2 selected = 2 passed").says("the worker was restarted");
}
