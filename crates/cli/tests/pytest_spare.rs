//! The process of the first tests waits for the check of a late failure.

use crate::support::Done;
use crate::support::suite::Suite;

const CONFTEST: &str = "\
import os, time, pytest

@pytest.fixture(autouse=True)
def note(request):
    with open('log', 'a') as file: print(request.node.name, os.getpid(), file=file)
";
const HEAD: &str = "\
import os, signal, socket, time, pytest
def wait_for(name):
    while name not in open('log').read(): time.sleep(0.01)
def stock(): return vars(socket).setdefault('stock', [])
@pytest.mark.parametrize('number', range(9))
def test_quick(number): pass
";

/// Returns a file that stays in one process. It begins once the log has the `awaited` text.
fn file(name: &str, awaited: &str) -> String {
    let waits = format!("with open('log', 'a') as file: file.write('{name} begins\\n')\n    wait_for('{awaited}')");
    let fixture = format!("@pytest.fixture(scope='module', autouse=True)\ndef begin():\n    {waits}\n");
    format!("{HEAD}pytestmark = pytest.mark.xdist_group('{name}')\n{fixture}")
}

fn run_after(first: &str, files: &[(&str, &str)]) -> Option<(Suite, Done)> {
    let a = file("a", "b begins") + &format!("def test_a(request): time.sleep(0.3); print('of a'); {first}\n");
    let suite = Suite::new(&[&[("conftest.py", CONFTEST), ("test_a.py", &a)], files].concat())?;
    let done = suite.muster(&["--slots", "2", "--head-start", "0", "--", "-s"]);
    Some((suite, done))
}

/// The first slot ends `test_a` while the second one is in `test_b`, so it must take over `test_c`.
fn run(first: &str, last: &str) -> Option<(Suite, Done)> {
    let c = format!("from test_a import *\ndel test_a, test_quick, pytestmark, begin\ndef test_c(): {last}\n");
    run_after(first, &[("test_b.py", &file("b", "test_c")), ("test_c.py", &c)])
}

/// Returns the process of each run of this test.
fn processes(suite: &Suite, name: &str) -> Vec<String> {
    suite
        .sandbox
        .lines("log")
        .iter()
        .filter_map(|line| Some(line.strip_prefix(name)?.strip_prefix(' ')?.into()))
        .collect()
}

#[test]
fn late_failure_does_not_repeat_the_first_tests() {
    let Some((suite, done)) = run("pass", "assert False") else { return };
    done.exits(1).says("20 selected = 19 passed + 1 failed").does_not_say("│ of a");
    let [first, last] = ["test_a", "test_c"].map(|name| processes(&suite, name));
    assert!(first.len() == 1 && last.len() == 2 && last[1] == first[0], "{first:?} {last:?}");
}

#[test]
fn check_finds_what_the_first_tests_have_left() {
    let Some((suite, done)) = run("stock().append(1)", "assert stock() == [1]") else { return };
    done.exits(0).says("20 selected = 20 passed");
    assert_eq!(processes(&suite, "test_a").len(), 1);
}

#[test]
fn collision_is_checked_after_the_spare_has_ended() {
    let first = "open('taken', 'w').close(); request.config.add_cleanup(lambda: os.remove('taken'))";
    let Some((_, done)) = run(first, "os.path.exists('again') or (os.mkdir('again'), os.mkdir('taken'))") else {
        return;
    };
    done.exits(0).says("20 selected = 20 passed");
}

#[test]
fn killed_spare_is_replaced_by_a_new_process() {
    let kill = "pids = [line.split()[1] for line in open('log') if line.startswith('test_a')]; \
                len(pids) == 1 and os.kill(int(pids[0]), signal.SIGKILL); assert stock() == [1]";
    let Some((suite, done)) = run("stock().append(1)", kill) else { return };
    done.says("20 selected = 20 passed").says("a runner ended between two tests: killed by SIGKILL");
    assert_eq!(processes(&suite, "test_a").len(), 2);
}

#[test]
fn process_with_an_open_socket_is_no_spare() {
    let Some((suite, done)) = run("stock().append(socket.socket())", "pass") else { return };
    done.exits(0);
    assert_eq!(processes(&suite, "test_a"), processes(&suite, "test_c"));
}

#[test]
fn spare_waits_for_the_group_of_a_failure() {
    let b = file("b", "test_a") + "def test_fails(): assert False\ndef test_slow(): time.sleep(0.6)\n";
    let Some((suite, done)) = run_after("wait_for('test_slow')", &[("test_b.py", &b)]) else { return };
    done.exits(1).says("21 selected = 20 passed + 1 failed");
    assert_eq!(processes(&suite, "test_a").len(), 1);
}
