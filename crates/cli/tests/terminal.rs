//! Tests of the output on a real terminal, and of the run after the terminal is closed.

use std::fs::File;
use std::io::Read;
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use crate::support::suite::Suite;
use crate::support::terminal::open;
use crate::support::{Sandbox, until};

/// A terminal of 80 columns that remembers what was written to it.
struct Terminal {
    child: Child,
    seen: Arc<Mutex<Vec<u8>>>,
    reader: JoinHandle<()>,
}

impl Terminal {
    fn start(sandbox: &Sandbox, line: &str) -> Self {
        let (main, side) = open();
        let mut command = sandbox.muster(line.split(' '));
        let child = command.env("TERM", "xterm").stdout(side).stderr(Stdio::null()).spawn().expect("muster starts");
        drop(command);
        let seen = Arc::new(Mutex::new(Vec::new()));
        let all = seen.clone();
        let reader = std::thread::spawn(move || {
            let (mut main, mut bytes) = (File::from(main), [0; 4096]);
            // At the end of a terminal, reading returns an error.
            while let Ok(n @ 1..) = main.read(&mut bytes) {
                all.lock().expect("no panics while locked").extend_from_slice(&bytes[..n]);
            }
        });
        Self { child, seen, reader }
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.seen.lock().expect("no panics while locked")).into_owned()
    }

    fn wait(mut self) -> (Option<i32>, String) {
        let status = self.child.wait().expect("our own child");
        self.reader.join().expect("it only reads");
        let text = String::from_utf8_lossy(&self.seen.lock().expect("no panics while locked")).into_owned();
        (status.code(), text)
    }
}

#[test]
fn progress_gives_way_to_the_report() {
    let sandbox = Sandbox::new();
    sandbox.write("jobs.txt", "waits\tsh -c 'read x < gate'\nbad\tsh -c 'printf \"\\033[2Jno\\n\"; exit 1'\n");
    sandbox.fifo("gate");
    let terminal = Terminal::start(&sandbox, "run --cmds jobs.txt --slots 2");
    until(|| terminal.text().contains("1 of 2") && terminal.text().contains("waits"), || terminal.text());
    sandbox.release("gate");
    let (code, text) = terminal.wait();
    assert_eq!(code, Some(1), "{text:?}");
    assert!(!text.contains("\x1b[2J"), "output of a test cannot clear the screen: {text:?}");
    assert!(text.contains("\\x1b[2Jno"), "{text:?}");
    let end = text.rsplit_once("selected = ").expect("the ledger").1;
    assert!(!end.contains("waits  ") && !end.contains("1 of 2"), "the region is gone at the end: {end:?}");
}

/// An error of the system may be a collision, so its check waits for the other slot.
#[test]
fn failure_is_shown_while_it_waits_for_its_check() {
    let (waits, fails) = ("def test_waits(): open('gate').read()\n", "def test_fails(): raise OSError(98, 'in use')\n");
    let Some(suite) = Suite::new(&[("test_a.py", waits), ("test_b.py", fails)]) else { return };
    suite.sandbox.fifo("gate");
    let line = format!("run --slots 2 --independent --color never --python {}", suite.python.display());
    let terminal = Terminal::start(&suite.sandbox, &line);
    let shown = ["0 of 2 · 1 to check", "to check  test_b.py::test_fails"];
    until(|| shown.iter().all(|text| terminal.text().contains(text)), || terminal.text());
    suite.sandbox.release("gate");
    let (code, text) = terminal.wait();
    assert!(code == Some(1) && text.contains("1 passed + 1 failed"), "{text:?}");
}

/// The second slot cannot make the fixture, so its test waits for the first slot.
#[test]
fn postponed_test_is_not_shown_as_running() {
    let conftest = "import os, pytest\n@pytest.fixture(scope='session', autouse=True)\ndef work():\n    \
        if 'later' in os.environ['PYTEST_CURRENT_TEST']: open('made').read()\n    \
        os.mkdir('work')\n";
    let (first, later) = ("def test_first(): open('gate').read()", "def test_later(): open('last').read()");
    let files = [("conftest.py", conftest), ("test_a.py", first), ("test_b.py", later)];
    let Some(suite) = Suite::new(&files) else { return };
    for name in ["made", "gate", "last"] {
        suite.sandbox.fifo(name);
    }
    let line = format!("run --slots 2 --color never --python {}", suite.python.display());
    let terminal = Terminal::start(&suite.sandbox, &line);
    // Looks at the last region that is drawn completely.
    let shows = |name: &str, hidden: &str| {
        let text = terminal.text();
        let regions: Vec<&str> = text.split(" of 2").collect();
        regions.iter().rev().nth(1).is_some_and(|region| region.contains(name) && !region.contains(hidden))
    };
    until(|| suite.sandbox.path("work").exists() && shows("test_later", "failed"), || terminal.text());
    suite.sandbox.release("made");
    until(|| shows("test_first", "test_later"), || terminal.text());
    suite.sandbox.release("gate");
    until(|| shows("test_later", "test_first"), || terminal.text());
    suite.sandbox.release("last");
    assert_eq!(terminal.wait().0, Some(0));
}

#[test]
fn disabled_colours_write_no_escapes() {
    let sandbox = Sandbox::new();
    sandbox.write("jobs.txt", "bad\tsh -c 'printf \"\\033[31mred\\n\"; exit 1'\n");
    let (code, text) = Terminal::start(&sandbox, "run --cmds jobs.txt --no-progress --color never").wait();
    assert_eq!(code, Some(1));
    assert!(!text.contains('\x1b'), "{text:?}");
    let (_, text) = Terminal::start(&sandbox, "run --cmds jobs.txt --no-progress").wait();
    assert!(text.contains("\x1b[31mred\x1b[0m"), "colours of a test end with their line: {text:?}");
}

#[test]
fn closed_terminal_stops_no_run() {
    let sandbox = Sandbox::new();
    sandbox.write("jobs.txt", "waits\tsh -c 'echo started >> effects; read x < gate'\nbad\tsh -c 'exit 1'\n");
    sandbox.fifo("gate");
    let (main, side) = open();
    let mut command = sandbox.muster(["run", "--cmds", "jobs.txt", "--slots", "1"]);
    let mut child = command.env("TERM", "xterm").stdout(side).stderr(Stdio::null()).spawn().expect("muster starts");
    drop(command);
    until(|| sandbox.lines("effects") == ["started"], || "the task does not start".into());
    drop(main);
    sandbox.release("gate");
    assert_eq!(child.wait().expect("our own child").code(), Some(1));
    assert_eq!(sandbox.last_run()["ledger"]["passed"], 1);
}
