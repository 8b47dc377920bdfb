//! Tests that files come back from the workers of a cluster, if the user has asked for them.

use std::path::Path;

use crate::support::nodes::Nodes;
use crate::support::{Done, Running, Sandbox};

/// A cluster, and a pytest project with the option `--bless`.
struct Rig {
    workers: Vec<Running>,
    nodes: Nodes,
    sandbox: Sandbox,
    python: &'static Path,
}

impl Rig {
    fn new(workers: usize, tests: &str) -> Option<Self> {
        let (python, sandbox) = (crate::support::python::python()?, Sandbox::new());
        let nodes = Nodes::start(&sandbox, 1);
        let workers = (1..=workers).map(|n| nodes.worker(&sandbox, &format!("w{n}"), "--slots 1")).collect();
        let rig = Self { workers, nodes, sandbox, python };
        rig.write("conftest.py", "def pytest_addoption(parser): parser.addoption('--bless', action='store_true')");
        rig.write("test_a.py", &format!("import os\nfrom pathlib import Path\n{tests}"));
        Some(rig)
    }

    fn write(&self, name: &str, text: &str) {
        self.sandbox.write(&format!("project/{name}"), text);
    }

    fn read(&self, name: &str) -> Option<String> {
        std::fs::read_to_string(self.sandbox.path("project").join(name)).ok()
    }

    fn muster(&self, line: &str) -> Done {
        let mut command = self.sandbox.muster(format!("--cluster {} {line}", self.nodes.all()).split_whitespace());
        command.current_dir(self.sandbox.path("project")).env("OUTSIDE", self.sandbox.path(""));
        self.sandbox.start_command("run", command).wait()
    }

    fn run(&self, more: &str) -> Done {
        self.muster(&format!("run --python {} {more}", self.python.display()))
    }
}

const WRITES: &str = "
def test_a():
    os.makedirs('out', exist_ok=True)
    for name in ('expected', 'out/shot.png', 'other.log'): Path(name).write_text('new ' + name)
    Path('unused').unlink(missing_ok=True)
";

#[test]
fn only_wanted_files_come_back() {
    let Some(rig) = Rig::new(1, WRITES) else { return };
    rig.write("expected", "old");
    rig.write("unused", "old");
    let done = rig.run("--run-id a").exits(0);
    done.says(
        "tests changed 4 files on the workers: expected, other.log, out/shot.png, unused; to fetch: muster attach a",
    );
    assert_eq!((rig.read("expected").as_deref(), rig.read("other.log")), (Some("old"), None));

    rig.muster("attach a --fetch *.log").exits(0).says("updated 1 file from the workers: other.log");
    assert_eq!(rig.read("other.log").as_deref(), Some("new other.log"));
    rig.write("muster.toml", "[workspace]\nfetch = ['out']");
    rig.run("").exits(0).says("updated 1 file from the workers: out/shot.png").says("tests changed 2 files");
    assert_eq!(rig.read("out/shot.png").as_deref(), Some("new out/shot.png"));
    rig.run("--fetch ../x").exits(2).says("only files below the project's root come back");
    rig.muster("run --workspace snapshot --fetch x --each *.py -- true {}").exits(2).says("--fetch is for tests");
}

#[test]
fn tests_find_the_directories_that_they_write_to() {
    let tests = "
def test_a():
    assert os.listdir('logs') == [] and not os.path.exists('downloads')
    for name in ('logs/a.log', 'uploads/a.png', 'prepared/a'): Path(name).write_text('new')
";
    let Some(rig) = Rig::new(1, tests) else { return };
    rig.write(".gitignore", "*.log\ndownloads/\n");
    rig.write("muster.toml", "[workspace]\nprepare = 'mkdir prepared'");
    rig.write("logs/old.log", "old");
    rig.write("downloads/model", "old");
    for name in ["uploads", "prepared"] {
        std::fs::create_dir(rig.sandbox.path("project").join(name)).expect("writable");
    }
    rig.run("--fetch uploads").exits(0).says("1 passed");
    assert_eq!(rig.read("uploads/a.png").as_deref(), Some("new"));
}

#[test]
fn reports_outlive_an_error_in_the_last_hook() {
    let Some(rig) = Rig::new(2, "def test_a(): pass\ndef test_b(): pass") else { return };
    let conftest = "
import pathlib
def pytest_terminal_summary(terminalreporter):
    if passed := terminalreporter.stats.get('passed'): pathlib.Path('count').write_text(str(len(passed)))
def pytest_unconfigure(config):
    if config.pluginmanager.has_plugin('dsession'): raise OSError('cannot upload')
";
    rig.write("conftest.py", conftest);
    rig.run("").exits(1).says("cannot upload");
    assert_eq!(rig.read("count").as_deref(), Some("2"));
}

#[test]
fn rewritten_results_come_back() {
    let Some(rig) = Rig::new(1, WRITES) else { return };
    rig.write("expected", "old");
    rig.write("unused", "old");
    rig.write("muster.toml", "[workspace]\nfetch = ['other']");
    let done = rig.run("--run-id listed --collect worker -- --bless").exits(3);
    done.says("1 selected = 1 passed").says("the files for --bless are still on the workers");
    rig.muster("attach listed").exits(3);

    rig.run("--run-id a -- --bless").exits(0).says("updated 4 files from the workers").does_not_say("WARNING");
    assert_eq!((rig.read("expected").as_deref(), rig.read("unused")), (Some("new expected"), None));
    rig.muster("attach a").exits(0);
    rig.run("--workspace none -- --bless").exits(0);
}

#[test]
fn edit_during_the_run_is_kept() {
    let tests = "def test_a():
    Path('expected').write_text('of the test')
    Path(os.environ['OUTSIDE'], 'project/expected').write_text('of the user')";
    let Some(rig) = Rig::new(1, tests) else { return };
    rig.run("-- --bless").exits(3).says("they have changed here since the run began: expected");
    assert_eq!(rig.read("expected").as_deref(), Some("of the user"));
}

#[test]
fn run_that_loses_its_files_is_not_green() {
    let Some(mut rig) = Rig::new(1, "def test_a(): pass") else { return };
    let options = "def pytest_addoption(parser): parser.addoption('--allure', dest='allure_report_dir')";
    rig.write("conftest.py", options);
    rig.run("-- --allure=../outside").exits(3).says("the files for --allure stay on the workers");
    rig.run("--run-id a -- --allure=inside").exits(0);
    rig.workers.drain(..).for_each(|worker| drop(worker.kill()));
    rig.muster("attach a").exits(3).says("cannot read the files that tests wrote on w1");
}

#[test]
fn report_of_a_conftest_comes_back() {
    let conftest = "
SEEN = []
def pytest_runtest_setup(item): SEEN.append(item.name)
def pytest_sessionfinish():
    for name in ('results.txt', 'code.py'):
        with open(name, 'w') as file: file.write(' '.join(SEEN))
";
    let Some(rig) = Rig::new(1, "def test_a(): pass\ndef test_b(): pass") else { return };
    rig.write("conftest.py", conftest);
    rig.run("").exits(0).says("all tests run in one process").says("tests changed 1 file on the workers: code.py");
    assert_eq!(rig.read("results.txt").as_deref(), Some("test_a test_b"));
}

/// Each of the two tests waits for the other, so they run on different workers.
const HALVES: &str = "
def meet(mode):
    with open(os.environ['OUTSIDE'] + '/meeting', mode): pass
    os.mkdir('out')
    for name in ('out/both', 'out/' + mode): open(name, 'x').write(mode)
def test_a(): meet('w')
def test_b(): meet('r')
";

const OWN_REPORT: &str = "
SEEN = []
def pytest_runtest_logreport(report):
    if report.when == 'call': SEEN.append(report.nodeid)
def pytest_sessionfinish():
    with open('results.txt', 'w') as file: file.write(' '.join(sorted(SEEN)))
";

#[test]
fn files_of_two_workers_are_put_together() {
    let Some(rig) = Rig::new(2, HALVES) else { return };
    rig.write("conftest.py", OWN_REPORT);
    rig.sandbox.fifo("meeting");
    rig.run("--group-by none --fetch .").exits(0).says("WARNING the workers disagree about out/both;");
    assert_eq!(rig.read("results.txt").as_deref(), Some("test_a.py::test_a test_a.py::test_b"));
    let mut found = ["out/r", "out/w", "out/both.from-w1", "out/both.from-w2"].map(|name| rig.read(name).expect(name));
    found.sort();
    assert_eq!(found, ["r", "r", "w", "w"]);
}

#[test]
fn last_failed_sees_the_run_on_a_cluster() {
    let tests = "def test_a(): pass\ndef test_b(): assert Path('fixed').exists()\ndef test_c(): pass";
    let Some(rig) = Rig::new(2, tests) else { return };
    let only_failed = "-- --lf --last-failed-no-failures none";
    rig.run("").exits(1).says("3 selected = 2 passed + 1 failed");
    assert!(rig.read(".pytest_cache/.gitignore").is_some());
    rig.run(only_failed).exits(1).says("1 selected = 0 passed + 1 failed");
    rig.write("fixed", "");
    rig.muster("rerun last --failed").exits(0).says("1 selected = 1 passed");
    rig.run(only_failed).exits(4);
}
