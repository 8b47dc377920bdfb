//! Tests that use a database, or a server which was running before them. It sees them in pytest's order.

use std::net::TcpListener;

use crate::support::suite::Suite;

/// Each use of the server is a line in a file. Bytes hide that file from muster's search.
const CONFTEST: &str = "\
import socket, pytest

@pytest.fixture(scope='session')
def api():
    with socket.create_connection(('127.0.0.1', PORT)), open(b'requests', 'a', buffering=1) as file:
        print('login', file=file)
        yield lambda word: print(word, file=file)
        print('logout', file=file)
";

const SLOW: &str = "import time\ndef test_slow(): time.sleep(0.5)\n";

fn sends(word: &str) -> String {
    format!("def test_{word}(api): api('{word}')\n")
}

fn assert_order(files: &[(&str, &str)], expected: &str) {
    assert_run(files, 0, expected);
}

/// Runs the files on several numbers of slots, and compares the exit code and what the server gets.
fn assert_run(files: &[(&str, &str)], code: i32, expected: &str) {
    // Ports that the system gives away do not count.
    let mut ports = (20_000 + std::process::id() % 10_000..32_768).filter_map(|port| u16::try_from(port).ok());
    let server = ports.find_map(|port| TcpListener::bind(("127.0.0.1", port)).ok()).expect("a free port");
    let conftest = CONFTEST.replace("PORT", &server.local_addr().expect("its address").port().to_string());
    for slots in ["2", "5"] {
        let Some(suite) = Suite::new(&[files, &[("conftest.py", &conftest)]].concat()) else { return };
        suite.muster(&["--slots", slots]).exits(code);
        let requests = suite.sandbox.read("requests").replace('\n', " ");
        assert_eq!(requests, format!("login {expected} logout "), "on {slots} slots");
    }
}

#[test]
fn slot_with_the_server_passes_no_test() {
    let quick = "import pytest\n@pytest.mark.parametrize('number', range(20))\ndef test_quick(number): pass\n";
    let class =
        "import time\nclass TestShop:\n    def test_slow(self): time.sleep(0.5)\n    def test_b(self, api): api('b')\n";
    let (first, last) = (sends("a") + quick, format!("{quick}{}", sends("c")));
    assert_order(&[("test_a.py", &first), ("test_b.py", class), ("test_c.py", &last)], "a b c");
}

#[test]
fn later_test_does_not_take_the_server_first() {
    let first = format!("import time\ndef test_slow(): time.sleep(3.5)\n{}", sends("a"));
    assert_order(&[("test_a.py", &first), ("test_b.py", &(sends("b") + SLOW)), ("test_c.py", &sends("c"))], "a b c");
}

#[test]
fn files_that_share_a_variable_pass_no_file() {
    let sets = format!("import state\ndef test_login(): state.token = 'key'\n{}", sends("a"));
    let reads = format!("import state\ndef test_token(): assert state.token\n{}", sends("c"));
    let files =
        [("state.py", "token = None\n"), ("test_a.py", &sets), ("test_b.py", &sends("b")), ("test_c.py", &reads)];
    assert_order(&files, "a b c");
}

#[test]
fn class_keeps_its_state_when_it_moves() {
    let class =
        "class TestShop:\n    def test_plan(self): type(self).word = 'b'\n    def test_b(self, api): api(self.word)\n";
    assert_order(&[("test_a.py", &(sends("a") + SLOW)), ("test_b.py", class)], "a b");
}

#[test]
fn later_data_hides_no_failure() {
    let units =
        "import pytest, time\n@pytest.mark.parametrize('number', range(8))\ndef test_unit(number): time.sleep(0.05)\n";
    let looks = "import subprocess, time\ndef test_looks(api):
    subprocess.run('true'), time.sleep(0)
    assert 'c' in open(b'requests').read()\n";
    let (first, last) = (sends("a"), format!("{looks}{}", sends("c")));
    assert_run(&[("test_a.py", &first), ("test_b.py", units), ("test_c.py", &last)], 1, "a c");
}

/// The application makes its table only if the file is missing, and nothing empties it.
const SHOP: &str = "\
import os, sqlite3
def add():
    is_new = not os.path.exists('shop.db')
    database = sqlite3.connect('shop.db', isolation_level=None)
    if is_new: database.execute('create table orders (id)')
    return database.execute('insert into orders values (1)').lastrowid
";

/// Slow tests without data come first, so a slot from the middle reaches the database early.
fn assert_shop(checks: &[&str], result: &str) {
    let units = "import pytest, time\n@pytest.mark.parametrize('n', range(4))\ndef test_unit(n): time.sleep(0.4)\n";
    let tests =
        checks.iter().zip(1..).map(|(check, number)| format!("def test_{number}(): assert shop.add() {check}\n"));
    let orders = format!("from app import shop\n{}", tests.collect::<String>());
    let Some(suite) = Suite::new(&[("app/shop.py", SHOP), ("test_a.py", units), ("test_b.py", &orders)]) else {
        return;
    };
    for slots in ["2", "2", "4"] {
        suite.muster(&["--slots", slots]).says(result);
        std::fs::remove_file(suite.sandbox.path("shop.db")).expect("the tests have made it");
    }
}

#[test]
fn tests_build_on_each_other_in_a_database() {
    assert_shop(&["== 1", "== 2", "== 3", "== 4", "== 5", "== 6", "== 7", "== 8"], "12 selected = 12 passed");
}

#[test]
fn later_rows_hide_no_failure() {
    assert_shop(&["== 1", "> 2", "== 3"], "7 selected = 6 passed + 1 failed");
}
