//! Tests of the process that runs each pytest test, and of the tests that run before it.

use crate::support::suite::Suite;
use crate::support::until;

/// State that muster does not see before the tests run.
const SHOP: (&str, &str) =
    ("shop.py", "class Goods(list): ...\nGOODS = Goods()\ndef shelf(): return globals()['GOODS']\n");

/// The second half of the file fails without the first half. The first half runs again once for all these tests, not
/// for each.
#[test]
fn ordered_tests_pass_on_two_slots() {
    let text = "\
import pytest
from shop import shelf

def note(name):
    with open('ran', 'a') as file: file.write(name + '\\n')

def test_open():
    note('open')
    shelf().append('bread')

@pytest.mark.parametrize('number', range(300))
def test_look(number): pass

@pytest.mark.parametrize('number', range(6))
def test_buy(number): assert shelf() == ['bread']
";
    let Some(suite) = Suite::new(&[SHOP, ("test_shop.py", text)]) else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("307 selected = 307 passed");
    let ran = suite.sandbox.lines("ran").len();
    assert!((1..=3).contains(&ran), "test_open ran {ran} times: once, and once for each slot that tries again");
}

#[test]
fn needed_order_is_named_and_remembered() {
    let text = "\
import os, time, pytest
from shop import shelf

def test_open():
    # Until the other slot has tried many tests without this one.
    while not os.path.exists('tried') or os.path.getsize('tried') < 30: time.sleep(0.01)
    shelf().append('bread')

@pytest.mark.parametrize('number', range(80))
def test_buy(number):
    with open('tried', 'a') as file: file.write('\\n')
    assert shelf() == ['bread']
";
    let Some(suite) = Suite::new(&[SHOP, ("test_shop.py", text)]) else { return };
    let first = suite.muster(&["--slots", "2"]).exits(0);
    first.says("81 selected = 81 passed").says("passed in pytest's: test_shop.py::test_buy[");
    let tried = suite.sandbox.read("tried").len();
    // Another command, so that the run does not count as a quick one.
    suite.muster(&["--slots", "2", "-k", "test"]).exits(0);
    assert_eq!(suite.sandbox.read("tried").len(), tried + 80);
}

#[test]
fn second_quick_run_uses_one_process() {
    let text = "\
def test_a(request):
    with open('ran', 'a') as file: file.write(f'{hasattr(request.config, \"workerinput\")}\\n')
def test_again(): pass
";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    for _ in 0..2 {
        suite.muster(&["--slots", "2"]).exits(0).says("2 selected = 2 passed");
    }
    // Earlier runs of one command say nothing about another command.
    suite.muster(&["--slots", "2", "-k", "a"]).exits(0);
    assert_eq!(suite.sandbox.lines("ran"), ["True", "False", "True"]);
}

#[test]
fn single_test_runs_in_pytests_own_session() {
    let text = "def test_a(request): assert not hasattr(request.config, 'workerinput')\ndef test_b(): pass\n";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    suite.muster(&["--slots", "2", "test_a.py::test_a"]).exits(0).says("1 selected = 1 passed");
}

#[test]
fn slow_suite_without_fork_is_loaded_once() {
    let text = "\
import threading, time
open('loaded', 'a').write('once\\n')
threading.Thread(target=threading.Event().wait, daemon=True).start()
time.sleep(1.5)
def test_a(): time.sleep(0.3)
def test_b(): time.sleep(0.3)
";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    suite.muster(&["--slots", "2"]).exits(0);
    let first = suite.sandbox.lines("loaded").len();
    suite.muster(&["--slots", "2"]).exits(0).says("2 selected = 2 passed");
    assert_eq!((first > 1, suite.sandbox.lines("loaded").len() - first), (true, 1));
}

#[test]
fn quick_run_that_was_killed_goes_on() {
    let text = "\
import os
def test_a(): pass
class TestB:
    def test_b(self):
        if not os.path.exists('gate'): return
        open('there', 'w').close()
        open('gate').read()
def test_c(): pass
";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    suite.muster(&["--slots", "2"]).exits(0);
    let gate = suite.sandbox.fifo("gate");
    let muster = suite.start("killed", &["--slots", "2", "--run-id", "r"]);
    until(|| suite.sandbox.path("there").exists(), || muster.stdout() + &muster.stderr());
    muster.kill();
    std::fs::remove_file(gate).expect("it is there");
    suite.muster(&["--slots", "2", "--run-id", "r"]).exits(0).says("3 selected = 3 passed");
}

/// pytest sets up a module parameter once for all tests that use it. This separates tests of the same class.
#[test]
fn single_slot_keeps_pytest_order() {
    let text = "\
import pytest

@pytest.fixture(scope='module', params=range(40))
def shop(request): return request.param

@pytest.fixture(autouse=True)
def note(request):
    yield
    with open('ran', 'a') as file: file.write(request.node.name + '\\n')

class TestA:
    def test_1(self, shop): pass
    def test_2(self, shop): pass
class TestB:
    def test_3(self, shop): pass
";
    let Some(suite) = Suite::new(&[("test_shop.py", text)]) else { return };
    assert_eq!(suite.pytest(&[]), Some(0));
    let listed = suite.sandbox.lines("ran");
    std::fs::remove_file(suite.sandbox.path("ran")).expect("it is there");
    suite.muster(&["--slots", "1"]).exits(0).says("120 selected = 120 passed");
    assert_eq!(suite.sandbox.lines("ran"), listed);
}

/// The first test ends only when the runner that saw the failure has made room for its check.
const SLOW_OPENING: &str = "\
import os, time, pytest, shop

def test_open():
    while not os.path.islink('runner') or os.path.exists('runner'): time.sleep(0.01)
    shop.shelf().append('bread')

@pytest.mark.parametrize('number', range(8))
def test_look(number): pass
";

const BUYING: &str = "\
import os, pytest, shop

@pytest.mark.parametrize('number', range(8))
def test_buy(number):
    if not os.path.islink('runner'): os.symlink(f'/proc/{os.getpid()}', 'runner')
    assert shop.GOODS == ['bread']
";

#[test]
fn check_waits_for_earlier_tests() {
    let both = format!("{SLOW_OPENING}{BUYING}");
    let Some(suite) = Suite::new(&[SHOP, ("test_a.py", &both)]) else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("17 selected = 17 passed");
}

#[test]
fn test_may_need_an_earlier_file() {
    let files = [SHOP, ("test_a.py", SLOW_OPENING), ("test_b.py", BUYING)];
    let Some(suite) = Suite::new(&files) else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("17 selected = 17 passed").says("passed in pytest's: test_b.py");
}

/// The first test ends only when another runner has come to `test_done`.
const OPEN_UNTIL_DONE: &str = "\
import os, time, pytest

def test_open():
    with open('opened', 'a') as log: print(os.getpid(), file=log)
    while not os.path.exists('done'): time.sleep(0.01)

@pytest.mark.parametrize('number', range(8))
def test_look(number): pass
";

const OPENED_SHOP: &str = "\
import pytest, shop

@pytest.fixture(scope='session', autouse=True)
def opened(request):
    shop.GOODS[:] = ['bread'] if request._pyfuncitem.name == 'test_open' else []
    yield
    shop.GOODS.clear()
";

const DELIVERY: &str = "\
import shop
def test_deliver(): shop.shelf().append('milk')
def test_buy(): assert shop.GOODS == ['bread', 'milk']
def test_broken(): assert shop.GOODS == []
";

/// Returns how often the first test has run.
fn openings(options: &[&str], more: &[(&str, &str)]) -> Option<usize> {
    let files = [SHOP, ("conftest.py", OPENED_SHOP), ("test_a.py", OPEN_UNTIL_DONE), ("test_b.py", DELIVERY)];
    let suite = Suite::new(&[&files, more].concat())?;
    let done = suite.muster(&[&["--slots", "2", "--group-by", "file"], options].concat()).exits(1);
    done.says("assert ['bread', 'milk'] == []").says("passed in pytest's: test_b.py::test_buy");
    Some(suite.sandbox.lines("opened").len())
}

const DONE: (&str, &str) = ("test_c.py", "def test_done(): open('done', 'w').close()");

#[test]
fn first_runner_goes_on_to_check_failures() {
    for options in [&[][..], &["--fail-fast"]] {
        let Some(count) = openings(options, &[DONE]) else { return };
        assert_eq!(count, 1);
    }
}

#[test]
fn suite_with_locks_is_checked_alone() {
    let locks = ("muster.toml", "[[override]]\ntests = 'test_c.py::*'\nlocks = 'shelf'\n");
    let Some(count) = openings(&[], &[DONE, locks]) else { return };
    assert_eq!(count, 2);
}

/// The first test holds a directory until the other has failed on it, and its runner holds it until the end.
#[test]
fn collision_is_checked_alone() {
    let first = "\
import os, time, pytest

@pytest.fixture(scope='session')
def holds():
    if not os.path.exists('collided'):
        os.mkdir('work')
        yield
        os.rmdir('work')
    else:
        yield

@pytest.mark.parametrize('number', range(8))
def test_first(number, holds):
    while not os.path.exists('collided'): time.sleep(0.01)
";
    let second = "\
import os, time, pytest

@pytest.mark.parametrize('number', range(8))
def test_second(number):
    while not (os.path.exists('work') or os.path.exists('collided')): time.sleep(0.01)
    try:
        os.mkdir('work')
    finally:
        open('collided', 'a').close()
    os.rmdir('work')
";
    for more in [&[][..], &["--fail-fast"]] {
        let Some(suite) = Suite::new(&[("test_a.py", first), ("test_b.py", second)]) else { return };
        let args = [&["--slots", "3", "--group-by", "file"], more].concat();
        suite.muster(&args).exits(0).says("16 selected = 16 passed").says("passed in pytest's: test_b.py");
    }
}

/// The first test is in pytest's order, and fails only in an assertion. The others overwrite its file until it has failed.
/// Bytes hide that file from muster, which would give it to one slot.
#[test]
fn overwritten_file_is_a_collision() {
    let store = "\
import os, time
def put(text): open(b'value', 'w').write(text)
def get(): return open(b'value').read()
def until(holds):
    while not holds(): time.sleep(0.01)
";
    let first = "\
import os, pytest, store
def test_own_value():
    store.put('a')
    if not os.path.islink('runner'):
        os.symlink(f'/proc/{os.getpid()}', 'runner')
        store.until(lambda: store.get() == 'b')
        assert False
    assert store.get() == 'a'
@pytest.mark.parametrize('number', range(7))
def test_next(number): open('idle', 'a').close()
";
    let second = "\
import os, pytest, store
@pytest.mark.parametrize('number', range(8))
def test_overwrites(number):
    store.until(lambda: os.path.islink('runner'))
    store.until(lambda: os.path.exists('idle') or store.put('b'))
";
    let Some(suite) = Suite::new(&[("store.py", store), ("test_a.py", first), ("test_b.py", second)]) else { return };
    suite.muster(&["--slots", "2", "--group-by", "file"]).exits(0).says("16 selected = 16 passed");
}

/// The first test waits for all others. So the other slot must go back, and take the tests that the first one was given.
const GOING_BACK: &str = "\
import os, time, pytest

@pytest.mark.parametrize('number', range(24))
def test_step(number):
    # The others must not all end before the first one counts as long.
    if number == 0: time.sleep(0.1)
    while number > 0 and not os.path.exists('ran'): time.sleep(0.01)
    with open('ran', 'a') as file: file.write(f'{os.getpid()} {number:02}\\n')
    while number == 0 and len(open('ran').readlines()) < 24: time.sleep(0.01)
";

#[test]
fn earlier_tests_get_a_new_process() {
    let Some(suite) = Suite::new(&[("test_a.py", GOING_BACK)]) else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("24 selected = 24 passed");
    let ran = suite.sandbox.lines("ran");
    let mut last = std::collections::BTreeMap::new();
    for (process, number) in ran.iter().filter_map(|line| line.split_once(' ')) {
        assert!(last.insert(process, number) < Some(number), "{ran:?}");
    }
}

#[test]
fn session_teardown_runs_once_for_each_slot() {
    let conftest = "\
import pytest

@pytest.fixture(scope='session', autouse=True)
def server():
    yield
    with open('stopped', 'a') as file: file.write('server\\n')
";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", GOING_BACK)]) else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("24 selected = 24 passed");
    assert_eq!(suite.sandbox.lines("stopped").len(), 2);
}

/// The two tests can only end together. They follow quick tests, so one runner usually gets both.
#[test]
fn long_test_holds_up_no_other() {
    let text = "\
import os, time, pytest

@pytest.mark.parametrize('number', range(60))
def test_step(number):
    if number in (10, 11):
        open(f'begun{number}', 'w').close()
        while not os.path.exists(f'begun{21 - number}'): time.sleep(0.01)
";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("60 selected = 60 passed");
}

/// As pytest-forked does it. The last failure is checked, so earlier ones also run while a time limit is pending.
#[test]
fn tests_in_forked_children_have_their_results() {
    let conftest = "\
import os, pickle, pytest
from _pytest.runner import runtestprotocol

@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item):
    reading, writing = os.pipe()
    if not os.fork():
        os.write(writing, pickle.dumps([report._to_json() for report in runtestprotocol(item, log=False)]))
        os._exit(0)
    os.close(writing)
    with open(reading, 'rb') as file: reports = pickle.load(file)
    os.wait()
    for report in reports: item.ihook.pytest_runtest_logreport(report=pytest.TestReport._from_json(report))
    return True
";
    let text = "import time, pytest\n@pytest.mark.parametrize('n', range(12))\ndef test_n(n): time.sleep(0.02); assert n % 11\n";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", text)]) else { return };
    suite.muster(&["--slots", "2"]).exits(1).says("12 selected = 10 passed + 2 failed");
}

/// Each slot gets two files. `test_open` and `test_spoil` are too slow for a sample, so it takes a second check to fail.
#[test]
fn long_suite_has_the_results_of_pytest() {
    let opening = "\
import os, time, pytest
def test_open():
    with open('opened', 'a') as log: print(os.getpid(), file=log)
    time.sleep(3)
    while not os.path.exists('tried'): time.sleep(0.01)
@pytest.mark.parametrize('number', range(10))
def test_look(number): pass
";
    let spoiling = "import time, shop\ndef test_spoil(): time.sleep(2.1); shop.shelf().append('mould')\n";
    let buying = "\
import shop
def test_fresh(): assert 'mould' not in shop.shelf()
def test_buy():
    open('tried', 'w').close()
    assert 'bread' in shop.shelf()
";
    let baking = "import shop\ndef test_bake(): shop.shelf().append('bread')\n";
    let files = [SHOP, ("test_a.py", baking), ("test_b.py", opening), ("test_c.py", spoiling), ("test_d.py", buying)];
    let Some(suite) = Suite::new(&files) else { return };
    let done = suite
        .muster(&["--slots", "2", "--group-by", "file"])
        .exits(1)
        .says("14 passed")
        .says("assert 'mould' not in ['bread', 'mould']");
    done.says("passed in pytest's: test_d.py::test_buy");
    assert_eq!(suite.sandbox.lines("opened").len(), 1);
}

/// The slow class has more tests than a worker can hold, so the worker cannot restore their order.
#[test]
fn history_does_not_reorder_a_large_suite_on_one_slot() {
    let text = "\
import time, pytest
from shop import shelf

def test_first(): assert not shelf()

class TestMany:
    def test_slow(self):
        shelf().append('bread')
        time.sleep(2.2)

    @pytest.mark.parametrize('number', range(4100))
    def test_quick(self, number): pass
";
    let Some(suite) = Suite::new(&[SHOP, ("test_shop.py", text)]) else { return };
    for _ in 0..2 {
        suite.muster(&["--slots", "1"]).exits(0).says("4102 selected = 4102 passed");
    }
}

/// The other slot is busy until the test between the two files of the group has run.
#[test]
fn files_within_a_group_get_a_new_process() {
    let marked = |code: &str| format!("import pytest\n@pytest.mark.xdist_group('g')\ndef test_0(): {code}\n");
    let (first, last) = (marked("import test_d; test_d.until('busy')"), marked("import wsgiref.validate"));
    let between = "import test_d, wsgiref\ndef test_lacks_an_import(): test_d.note('ran'); wsgiref.validate\n";
    let busy = "\
import os, time, pytest
def note(name): os.makedirs('.' + name, exist_ok=True)
def until(name):
    while not os.path.exists('.' + name): time.sleep(0.01)
class TestInOneSlot:
    @pytest.mark.parametrize('number', range(40))
    def test_0(self, number): note('busy'); until('ran')
";
    let files = [("test_a.py", first.as_str()), ("test_b.py", between), ("test_c.py", &last), ("test_d.py", busy)];
    let Some(suite) = Suite::new(&files) else { return };
    suite.muster(&["--slots", "2"]).exits(1).says("42 passed + 1 failed").says("no attribute 'validate'");
}
