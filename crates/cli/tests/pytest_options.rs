//! Options that muster takes over, when the suite's hooks set or use them.

use std::collections::BTreeSet;

use crate::support::nodes::Nodes;
use crate::support::suite::Suite;

const TESTS: &str = "\
import pytest
@pytest.mark.parametrize('number', range(20))
def test_step(number, record_testsuite_property, worker_id):
    if __name__ == 'test_b' and number == 5: record_testsuite_property('build', '7')
    with open('ran', 'a') as file: file.write(f'{worker_id}\\n')
    assert number != 1
";
const SETS_PATH: &str = "def pytest_configure(config): config.option.xmlpath = 'own.xml'";
const EDITS_FILE: &str = "\
import pathlib
def pytest_unconfigure():
    file = pathlib.Path('own.xml')
    file.write_text(file.read_text().replace('test_step', 'edited'))
";

fn suite(conftest: &str) -> Option<Suite> {
    Suite::new(&[("test_a.py", TESTS), ("test_b.py", TESTS), ("conftest.py", conftest)])
}

#[track_caller]
fn assert_whole(report: &str, name: &str) {
    let counts =
        [&format!(" name=\"{name}["), "<failure", "name=\"build\"", "muster."].map(|text| report.matches(text).count());
    assert_eq!(counts, [40, 2, 1, 0], "{report}");
}

#[test]
fn junit_file_of_a_hook_has_all_tests() {
    for (conftest, name) in [(SETS_PATH, "test_step"), (EDITS_FILE, "edited")] {
        for mode in ["--slots=1", "--slots=2", "--no-fork"] {
            let Some(suite) = suite(conftest) else { return };
            let option = if conftest == SETS_PATH { "-q" } else { "--junitxml=own.xml" };
            suite.muster(&[mode, "--junit", "all.xml", "--", option]).exits(1).does_not_say("after its last test");
            assert_whole(&suite.sandbox.read("own.xml"), name);
            assert_eq!(suite.sandbox.read("all.xml").matches("<testcase ").count(), 40);
        }
    }
}

#[test]
fn junit_file_of_a_hook_covers_all_workers() {
    let files = [
        ("project/test_a.py", TESTS),
        ("project/test_b.py", TESTS),
        ("project/conftest.py", EDITS_FILE),
        ("project/pytest.ini", ""),
    ];
    let Some(suite) = Suite::new(&files) else { return };
    let sandbox = &suite.sandbox;
    let nodes = Nodes::start(sandbox, 1);
    let _workers = ["w1", "w2"].map(|name| nodes.worker(sandbox, name, "--slots 1"));
    let mut command = sandbox.muster(nodes.line("run").split_whitespace());
    command.arg("--python").arg(suite.python).args(["--", "--junitxml=own.xml"]).current_dir(sandbox.path("project"));
    sandbox.start_command("run", command).wait().exits(1).does_not_say("after its last test");
    assert_whole(&sandbox.read("project/own.xml"), "edited");
}

#[test]
fn usage_error_names_the_command_pytest() {
    let Some(suite) = suite("") else { return };
    suite.muster(&["--", "--unknown"]).exits(5).says("pytest: error: unrecognized").does_not_say("pytest.main");
}

#[test]
fn error_inside_pytest_leaves_a_junit_file() {
    let Some(suite) = suite("def pytest_collection_modifyitems(): 1 / 0") else { return };
    suite.muster(&["--", "--junitxml=own.xml"]).exits(5);
    assert!(suite.sandbox.read("own.xml").contains("ZeroDivisionError"));
}

#[test]
fn hook_may_turn_xdist_on() {
    let conftest = "import pytest\n@pytest.hookimpl(tryfirst=True)\ndef pytest_cmdline_main(config): config.option.numprocesses = 2";
    let Some(suite) = suite(conftest) else { return };
    suite.muster(&[]).exits(1).says("40 selected = 38 passed + 2 failed");
}

#[test]
fn no_workers_means_one_process() {
    for option in ["-n0", "-n1"] {
        let Some(suite) = suite("") else { return };
        suite.muster(&["--slots=2", "--", "-n", "auto", option]).exits(1).says("all tests run in one process");
        assert_eq!(suite.sandbox.lines("ran"), ["master"; 40]);
    }
}

#[test]
fn scope_of_an_own_scheduler_stays_together() {
    let conftest = "\
from xdist.scheduler import LoadScopeScheduling
class ByDatabase(LoadScopeScheduling):
    def _split_scope(self, nodeid): return 'database'
def pytest_xdist_make_scheduler(config, log): return ByDatabase(config, log)
";
    let Some(suite) = suite(conftest) else { return };
    suite.muster(&["--slots=2", "--", "-n2", "--dist=loadfile"]).exits(1).says("38 passed + 2 failed");
    assert_eq!(BTreeSet::from_iter(suite.sandbox.lines("ran")).len(), 1);
}

#[test]
fn test_that_skips_in_workers_runs() {
    let fixture = "import os, pytest\ndef is_parallel(): return 'PYTEST_XDIST_WORKER' in os.environ\n\
                   @pytest.fixture(autouse=True)\ndef serial():\n    if is_parallel(): pytest.skip('not with xdist')";
    let Some(suite) = suite(fixture) else { return };
    suite.muster(&["--slots=2"]).exits(1).says("conftest.py:5 skips or stops").says("38 passed + 2 failed");
    suite.muster(&["--slots=2", "--", "-n", "auto"]).exits(0).says("40 skipped");
}

#[test]
fn only_guards_about_workers_mean_one_process() {
    for (code, is_guard) in [
        (
            "def pytest_configure(config):\n    n = config.getoption('numprocesses')\n    if n: raise Exception('no -n here')",
            true,
        ),
        ("serial = pytest.mark.skipif('PYTEST_XDIST_WORKER' in os.environ, reason='needs the port')", true),
        (
            "def mark(item, worker_id):\n    if worker_id == 'master': return\n    item.add_marker(pytest.mark.skip('serial'))",
            true,
        ),
        ("def database(worker_id):\n    if not os.path.exists(worker_id): pytest.skip('no database')", false),
        ("def tool(worker_id, has_xdist):\n    if not has_xdist: pytest.skip('needs xdist')", false),
    ] {
        let Some(suite) = suite(&format!("import os, pytest\n{code}")) else { return };
        assert_eq!(suite.muster(&["--slots=2"]).exits(1).stdout.contains("skips or stops"), is_guard, "{code}");
    }
}

#[test]
fn each_worker_finds_what_the_controller_prepares() {
    let fixture = "import os, pytest\n@pytest.fixture(autouse=True)\n\
                   def database(worker_id): assert worker_id == 'master' or os.path.exists(worker_id)";
    for (hook, is_parallel) in [
        ("pytest_xdist_setupnodes(specs): [os.mkdir(spec.id) for spec in specs]", true),
        ("pytest_configure_node(node): node.config.option.numprocesses > 1 and open(node.gateway.id, 'w')", true),
        ("pytest_configure(config): [os.mkdir(f'gw{n}') for n in range(config.option.numprocesses or 0)]", false),
    ] {
        let Some(suite) = suite(&format!("{fixture}\ndef {hook}")) else { return };
        suite.muster(&["--slots=2", "--", "-n2"]).exits(1).says("38 passed + 2 failed");
        assert_eq!(suite.sandbox.read("ran").contains("gw"), is_parallel, "{hook}");
    }
}

#[test]
fn new_process_of_a_slot_keeps_what_was_prepared() {
    let conftest = "\
import os, pytest
is_controller = False
def pytest_configure_node(node):
    os.mkdir(node.gateway.id)
    node.workerinput['dir'] = node.gateway.id
def pytest_testnodedown(node): os.rmdir(node.workerinput['dir'])
@pytest.fixture(autouse=True)
def database(pytestconfig): assert os.path.isdir(pytestconfig.workerinput['dir']) and not is_controller
";
    for more in ["", "def pytest_xdist_setupnodes(): globals().update(is_controller=True)"] {
        let Some(suite) = suite(&format!("{conftest}{more}")) else { return };
        suite.sandbox.write("test_0.py", "import os\ndef test_exit(): os._exit(1)");
        suite
            .muster(&["--slots=2"])
            .exits(1)
            .says("38 passed + 2 failed + 1 crashed")
            .does_not_say("after its last test");
    }
}

#[test]
fn comment_leaves_the_junit_file_to_muster() {
    let Some(suite) = suite("\"\"\"CI gives\n--junitxml.\"\"\"\n# See own.xml\ndef pytest_configure(): pass") else {
        return;
    };
    suite.muster(&["--", "--junitxml=own.xml"]).exits(1);
    assert!(suite.sandbox.read("own.xml").contains("file=\"test_a.py\""));
}

#[test]
fn late_default_of_a_hook_changes_nothing() {
    let conftest = "def pytest_configure(config): config.option.numprocesses = config.option.numprocesses or 'auto'";
    let Some(suite) = suite(conftest) else { return };
    suite.muster(&["--slots=2", "--", "-n1"]).exits(1).says("-n 1 was given");
    suite.sandbox.write("test_c.py", "import missing");
    suite.muster(&[]).exits(2);
}
