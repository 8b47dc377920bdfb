//! Tests that leave something changed, so that later tests fail in pytest.

use crate::support::suite::Suite;

#[test]
fn changed_working_directory_is_named() {
    let first = "\
import os, time, pytest

@pytest.fixture(scope='module')
def restores():
    before = os.getcwd()
    yield
    os.chdir(before)

def test_moves(ARGUMENT):
    while not os.path.exists('ran'): time.sleep(0.01)
    os.chdir('..')

def test_after(ARGUMENT): pass
";
    let later = "import os\ndef test_other(): pass\ndef test_later(): os.mkdir('ran')\n";
    let warning = "test_a.py::test_moves does not restore the working directory";
    for argument in ["", "restores"] {
        let Some(suite) = Suite::new(&[("test_a.py", &first.replace("ARGUMENT", argument)), ("test_b.py", later)])
        else {
            return;
        };
        let run = suite.muster(&["--slots", "2", "--group-by", "file"]);
        let run = run.exits(0).says("4 selected = 4 passed");
        if argument.is_empty() {
            run.says(warning)
        } else {
            run.does_not_say("working directory")
        };
    }
}

#[test]
fn code_that_cannot_be_read_runs_in_one_process() {
    let conftest = "import dis\ndef unknown(code): raise KeyError('NEW_OPERATION')\ndis.get_instructions = unknown\n";
    let first = "import os\ndef test_sets(): os.environ['MODE'] = 'a'\n";
    let later = "import os\ndef test_reads(): assert 'MODE' not in os.environ\n";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", first), ("test_b.py", later)]) else {
        return;
    };
    let run = suite.muster(&["--slots", "2"]);
    run.exits(1).says("1 passed + 1 failed").says("could not read their code (KeyError('NEW_OPERATION'))");
}

#[test]
fn changed_settings_of_the_process_are_named() {
    let first = "\
import locale, logging, os, time
from unittest import mock

def test_changes():
    while not os.path.exists('ran'): time.sleep(0.01)
    logging.disable()
    mock.patch('time.time', return_value=1).start()
    os.environ['TZ'] = 'ODD-1:23'
    time.tzset()
    locale.setlocale(locale.LC_TIME, 'C.UTF-8')
";
    let later = "import os\ndef test_later(): os.mkdir('ran')\n";
    let Some(suite) = Suite::new(&[("test_a.py", first), ("test_b.py", later)]) else { return };
    let run = suite.muster(&["--slots", "2", "--group-by", "file"]);
    let mut run = run.exits(0).does_not_say("working directory");
    for setting in ["logging.disable()", "time.time", "the time zone", "the locale"] {
        run = run.says(&format!("test_a.py::test_changes does not restore {setting}."));
    }
}

/// The first tests are slow, so free slots would run the later ones before they have changed anything.
#[test]
fn leaked_variable_and_deleted_file_fail_later_tests() {
    let shop = "RATE = 1\ndef rate(): return RATE\ndef set_rate(rate):\n    global RATE\n    RATE = rate\n";
    let Some(suite) = Suite::new(&[
        ("shop.py", shop),
        ("rates.csv", "1\n"),
        ("tests/test_a.py", "import shop, time\ndef test_sets(): time.sleep(0.3); shop.set_rate(2)\n"),
        ("tests/test_b.py", "import os, time\ndef test_deletes(): time.sleep(0.3); os.remove('rates.csv')\n"),
        ("tests/test_c.py", "import shop\ndef test_rate(): assert shop.rate() == 1\n"),
        ("tests/test_d.py", "def test_reads(): open('rates.csv').close()\n"),
    ]) else {
        return;
    };
    suite.muster(&["--slots", "4"]).exits(1).says("4 selected = 2 passed + 2 failed");
}

#[test]
fn file_of_a_later_test_does_not_repair_a_failure() {
    for more in [&[][..], &["--no-fork"]] {
        let Some(suite) = Suite::new(&[
            ("test_a.py", "import os, time\ndef test_waits():\n    while not os.path.isdir('ran'): time.sleep(0.01)\n"),
            ("test_b.py", "import os\ndef test_needs(): os.stat('rates.csv')\n"),
            ("test_c.py", "import os\ndef test_makes(): open('rates.csv', 'w').close(); os.mkdir('ran')\n"),
        ]) else {
            return;
        };
        let run = suite.muster(&[&["--slots", "2"], more].concat());
        run.exits(1).says("3 selected = 2 passed + 1 failed").says("a later test has changed rates.csv");
    }
}
