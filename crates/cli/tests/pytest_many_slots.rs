//! Runs pytest suites on three or more slots.

use crate::support::suite::Suite;

/// The second failure comes only after the keeper knows of the first: that process has been told to end.
const ONE_SERVER: &str = "\
import os, socket, time, pytest
@pytest.fixture(scope='session')
def server():
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind('\\0' + os.getcwd())
        yield
def pytest_unconfigure(config):
    if hasattr(config, 'workerinput'): open('one has left', 'w').close()
@pytest.fixture
def late():
    while not os.path.exists('one has left'): time.sleep(0.01)
";

fn with_one_server(last: &str) -> Option<Suite> {
    let early = "def test_early(server, late): pass";
    let late = format!(
        "import os, pytest\ndef test_wait(late): pass\n@pytest.mark.parametrize('n', range(20))\ndef test_idle(n): pass\n\
         def test_late(server): pass\ndef test_last(server): {last}"
    );
    let files = [("test_a.py", early), ("test_b.py", early), ("test_c.py", &late), ("test_d.py", &late)];
    let suite = Suite::new(&files)?;
    suite.sandbox.write("conftest.py", ONE_SERVER);
    Some(suite)
}

#[test]
fn every_slot_gives_way_to_the_only_server() {
    for (last, code, counts) in
        [("pass", 0, "48 passed"), ("assert 0", 1, "46 passed + 2 failed"), ("os._exit(1)", 1, "46 passed + 2 crashed")]
    {
        let Some(suite) = with_one_server(last) else { return };
        let done = suite.muster(&["--slots=4", "--group-by=file"]);
        done.exits(code).says(counts).does_not_say("in use").does_not_say("another order");
    }
}

/// The first test ends only once the last one has begun.
const MEETING_CLASS: &str = "\
import os, time, pytest
class TestSteps:
    @pytest.mark.parametrize('n', range(COUNT))
    def test_step(self, n):
        os.mkdir(str(n))
        while n == 0 and not os.path.isdir(str(COUNT - 1)): time.sleep(0.01)
";

#[test]
fn classes_are_divided_if_the_user_allows_it() {
    for (count, options) in [("3", &["--slots=3", "--independent"][..]), ("11", &["--", "-n3"])] {
        let Some(suite) = Suite::new(&[("test_a.py", &MEETING_CLASS.replace("COUNT", count))]) else { return };
        suite.muster(options).exits(0).says(&format!("{count} passed"));
    }
}

#[test]
fn independent_tests_run_once_and_marks_still_count() {
    let tests = "\
import os, pytest
@pytest.mark.parametrize('n', range(30))
def test_step(n):
    with open(__name__, 'a') as file: file.write(f'{os.getpid()}\\n')
    assert n % 10 != 9
";
    let marked = format!("{tests}pytestmark = pytest.mark.xdist_group('database')");
    let Some(suite) = Suite::new(&[("test_a.py", tests), ("test_b.py", &marked)]) else { return };
    suite.muster(&["--slots=4", "--independent", "--run-id=r"]).exits(1).says("54 passed + 6 failed");
    let [free, marked] = ["test_a", "test_b"].map(|name| suite.sandbox.lines(name));
    assert_eq!((free.len(), &marked), (30, &vec![marked[0].clone(); 30]));
    assert!(suite.muster(&["--run-id=r"]).stderr.contains("--independent: now false"));
}

#[test]
fn many_failed_loads_leave_the_first_runner_its_tests() {
    // The others fail while the first test runs.
    let conftest = "\
import glob, os, time, pytest
if os.getenv('PYTEST_XDIST_WORKER', 'gw0') != 'gw0':
    while not os.path.exists('begun'): time.sleep(0.01)
    os.mkdir(f'{os.getpid()}.pid')
    raise LookupError('no database')
@pytest.fixture(autouse=True)
def others_have_failed():
    open('begun', 'w').close()
    while sum(not os.path.exists(f'/proc/{name[:-4]}') for name in glob.glob('*.pid')) < 5: time.sleep(0.01)
";
    let tests = "import pytest\n@pytest.mark.parametrize('n', range(40))\ndef test_step(n): pass";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", tests)]) else { return };
    suite.muster(&["--slots=6"]).exits(0).says("40 selected = 40 passed");
}

/// The last three tests end only if they run side by side. The quick ones make them seem quick, too.
const MEETING_AT_THE_END: &str = "\
import glob, os, time, pytest
def meet(name, own):
    os.mkdir(f'{name}-{own}')
    while len(glob.glob(f'{name}-*')) < 3: time.sleep(0.001)
@pytest.fixture(scope='session', autouse=True)
def database(worker_id):
    meet('setup', worker_id)
    yield
    print('dropped')
@pytest.mark.parametrize('n', range(90))
def test_quick(n): pass
@pytest.mark.parametrize('n', range(3))
def test_slow(n): meet('slow', n)
";

#[test]
fn slow_tests_spread_despite_session_fixtures() {
    let Some(suite) = Suite::new(&[("test_a.py", MEETING_AT_THE_END)]) else { return };
    suite.muster(&["--slots=3", "--timeout=20s"]).exits(0).says("93 passed");
}

#[test]
fn timing_failure_is_checked_alone() {
    let head = "import os, time\ndef until(name):\n    while not os.path.exists(name): time.sleep(0.01)\n";
    let busy = "def test_busy(): os.mkdir('s/busy'); until('s/tried'); os.rmdir('s/busy'); os.mkdir('s/done')\n";
    let quick = "\
def test_quick():
    is_alone = os.path.exists('s/done') or until('s/busy')
    os.makedirs('s/tried', exist_ok=True)
    assert is_alone
";
    let files = [("test_a.py", &*[head, busy].concat()), ("test_b.py", &[head, quick].concat()), ("s/keep", "")];
    let Some(suite) = Suite::new(&files) else { return };
    let done = suite.muster(&["--slots=2", "--independent"]).exits(0).says("2 passed");
    done.says("but passed alone: test_b.py::test_quick").does_not_say("another order");
}

/// The first test is slow in the first run. In the second one, it ends once the last test has run.
#[test]
fn slow_first_test_is_no_slow_setup() {
    let tests = "\
import os, time, pytest
@pytest.fixture(scope='module', autouse=True)
def shared(): yield
def test_first():
    if not os.path.exists(b'again'): return time.sleep(3)
    deadline = time.monotonic() + 6
    while not os.path.exists(b'again/last'):
        if time.monotonic() > deadline: return os.mkdir(b'again/idle')
        time.sleep(0.01)
@pytest.mark.parametrize('n', range(4))
def test_next(n):
    if n == 3 and os.path.exists(b'again'): os.mkdir(b'again/last')
";
    let Some(suite) = Suite::new(&[("test_a.py", tests)]) else { return };
    suite.muster(&["--slots=3"]).exits(0);
    suite.sandbox.write("again/run", "");
    suite.muster(&["--slots=3"]).exits(0).says("5 selected = 5 passed");
    assert!(!suite.sandbox.path("again/idle").exists());
}

/// Two tests are slow in the first run. In the second one, all others wait until the second of them has begun.
#[test]
fn long_test_does_not_wait_behind_another() {
    let tests = "\
import os, time, pytest
@pytest.mark.parametrize('n', range(20))
def test_step(n):
    if not os.path.exists(b'again'): return time.sleep(1.5 if n < 2 else 0)
    if n == 1: os.mkdir(b'again/begun')
    deadline = time.monotonic() + 10
    while not os.path.exists(b'again/begun'):
        if time.monotonic() > deadline: return os.makedirs(b'again/late', exist_ok=True)
        time.sleep(0.01)
";
    let Some(suite) = Suite::new(&[("test_a.py", tests)]) else { return };
    suite.muster(&["--slots=2"]).exits(0);
    suite.sandbox.write("again/run", "");
    suite.muster(&["--slots=2"]).exits(0).says("20 selected = 20 passed");
    assert!(!suite.sandbox.path("again/late").exists());
}
