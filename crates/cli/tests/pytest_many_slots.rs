//! What only happens with more than two slots.

mod support;

use support::suite::Suite;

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
