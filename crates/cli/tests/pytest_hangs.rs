//! Tests that hang because an earlier test ran in another slot, or because another slot has their port.

use rustix::process::Signal;

use crate::support::suite::Suite;
use crate::support::until;

/// Opens the shop once another slot has tried a buyer, in a way that muster cannot read from the code.
const OPENS: &str = "\
import os, select, signal

def test_open():
    with open(b'opened', 'a') as file: print(file=file)
    while not os.path.exists(b'tried'): select.select([], [], [], 0.01)
    signal.signal(signal.SIGUSR1, signal.SIG_IGN)
";
const IS_CLOSED: &str = "signal.getsignal(signal.SIGUSR1) != signal.SIG_IGN";
const POLLS: &str = "[select.select([], [], [], 0.01) for _ in itertools.count()]";
/// Long enough for the first test to see a buyer on a busy machine.
const LIMIT: [&str; 4] = ["--slots", "2", "--timeout", "5s"];

fn buyers(count: usize, condition: &str, hang: &str) -> Option<Suite> {
    let buys = format!(
        "import itertools, queue, select, signal, threading, pytest\n\
         @pytest.mark.parametrize('number', range({count}))\n\
         def test_buy(number):\n    \
             with open(b'tried', 'a') as file: print(number, file=file)\n    \
             if {condition}: {hang}\n"
    );
    Suite::new(&[("test_a.py", OPENS), ("test_b.py", &buys)])
}

#[test]
fn timeout_out_of_order_is_checked() {
    for more in [&[][..], &["--fail-fast", "--no-fork"]] {
        let Some(suite) = buyers(1, IS_CLOSED, POLLS) else { return };
        let done = suite.muster(&[&LIMIT[..], more].concat()).exits(0);
        done.says("2 selected = 2 passed").says("passed in pytest's: test_b.py::test_buy[0]");
    }
}

#[test]
fn true_timeout_is_checked_once() {
    let Some(suite) = buyers(1, "True", &format!("print('waiting'); {POLLS}")) else { return };
    suite.muster(&LIMIT).exits(1).says("2 selected = 1 passed + 1 timed_out");
    let task = &suite.tasks()["test_b.py::test_buy[0]"];
    assert_eq!(task.outcomes, ["timed_out"]);
    assert_eq!(task.output.matches("waiting").count(), 1, "{task:?}");
    assert_eq!([suite.sandbox.lines("opened").len(), suite.sandbox.lines("tried").len()], [2, 2]);
}

#[test]
fn true_timeouts_share_one_check() {
    let Some(suite) = buyers(3, "True", POLLS) else { return };
    suite.muster(&LIMIT).exits(1).says("4 selected = 1 passed + 3 timed_out");
    assert_eq!(suite.sandbox.lines("opened").len(), 2);
}

#[test]
fn timeout_of_an_independent_test_is_final() {
    let Some(suite) = buyers(1, IS_CLOSED, POLLS) else { return };
    suite.muster(&[&LIMIT[..], &["--independent"]].concat()).exits(1).says("1 passed + 1 timed_out");
}

#[test]
fn deadlock_out_of_order_needs_no_timeout() {
    let hang = "thread = threading.Thread(target=queue.Queue().get); thread.start(); thread.join()";
    let Some(suite) = buyers(400, IS_CLOSED, hang) else { return };
    let done = suite.muster(&["--slots", "2"]).exits(0);
    done.says("401 selected = 401 passed").says("passed in pytest's: test_b.py::test_buy[");
    assert!(suite.sandbox.lines("tried").len() < 2 * 400, "the tests share their check");
}

/// The sleep is the slow work: it outlasts the time after which muster looks for a deadlock.
#[test]
fn wait_for_a_slow_thread_is_no_deadlock() {
    let wait = "thread = threading.Thread(target=select.select, args=([], [], [], 6)); thread.start(); thread.join()";
    let Some(suite) = buyers(1, "True", wait) else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("2 selected = 2 passed");
    assert_eq!(suite.sandbox.lines("tried").len(), 1);
}

/// The first test keeps the port until two servers have failed. Only the second one says why.
#[test]
fn wait_for_a_failed_server_is_checked_alone() {
    let holds = "\
import os, select

def test_holds():
    os.mkdir(b'port')
    while not os.path.exists(b'failed') or os.path.getsize(b'failed') < 2: select.select([], [], [], 0.01)
    os.rmdir(b'port')
";
    let serves = "\
import os, select, subprocess, pytest

@pytest.mark.parametrize('number', range(3))
def test_serves(number):
    while not os.path.exists(b'failed') and not os.path.exists(b'port'): select.select([], [], [], 0.01)
    server = subprocess.Popen('test ! -e port && echo ready', shell=True, stdout=subprocess.PIPE)
    if not server.stdout.readline():
        if os.path.exists(b'failed'):
            print('OSError: [Errno 98] Address already in use')
        with open(b'failed', 'a') as file: print(file=file)
        select.select([], [], [])
";
    let Some(suite) = Suite::new(&[("test_a.py", holds), ("test_b.py", serves)]) else { return };
    let done = suite.muster(&["--slots", "2"]).exits(0);
    done.says("4 selected = 4 passed").says("waited for a server that had failed, so fewer slots were used");
}

/// The second test may have collided, so a new process checks it behind the first.
#[test]
fn sigterm_stops_the_tests_that_a_check_repeats() {
    let text = "\
import os, select

def test_hangs_when_repeated():
    if os.path.exists('ran'): os.mkdir('hung'); select.select([], [], [])
    os.mkdir('ran')

def test_fails(): open('missing')
";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    let muster = suite.start("run", &["--slots", "2", "--group-by", "file"]);
    until(|| suite.sandbox.path("hung").exists(), || muster.stdout());
    muster.signal(Signal::TERM);
    muster.wait().exits(130).says("2 selected = 1 passed + 1 cancelled").does_not_say("between two tests");
}
