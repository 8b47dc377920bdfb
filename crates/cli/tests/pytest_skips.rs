//! Tests that skip themselves without the data of an earlier test. Their results are those of pytest.

use crate::support::suite::Suite;

/// State that muster does not see before the tests run.
const SHOP: &str = "class Orders(list): ...\nORDERS = Orders()\ndef orders(): return globals()['ORDERS']\n";

/// The first test waits until the last one has run in another process. Bytes hide that file from muster's search.
const TESTS: &str = "\
import os, select, pytest
from shop import orders

def test_order():
    while not os.path.exists('late'): select.select([], [], [], 0.01)
    orders().extend(ORDERED)

@pytest.mark.parametrize('number', range(12))
def test_look(number): pass

def test_pay():
    with open(b'late', 'a') as file: file.write('\\n')
    found = orders()[:]
    if not found: pytest.skip('No orders available')
    assert found == ['bread']
";

fn shop(ordered: &str) -> Option<Suite> {
    Suite::new(&[("shop.py", SHOP), ("test_a.py", &TESTS.replace("ORDERED", ordered))])
}

#[test]
fn skip_out_of_order_hides_no_pass() {
    let Some(suite) = shop("['bread']") else { return };
    let done = suite.muster(&["--slots", "2"]).exits(0);
    done.says("14 selected = 14 passed")
        .says("was skipped in another order, but passed in pytest's: test_a.py::test_pay");
}

#[test]
fn skip_out_of_order_hides_no_failure() {
    let Some(suite) = shop("['stone']") else { return };
    suite.muster(&["--slots", "2"]).exits(1).says("14 selected = 13 passed + 1 failed").says("stone");
}

#[test]
fn true_skip_is_checked_once() {
    let Some(suite) = shop("[]") else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("14 selected = 13 passed + 1 skipped");
    assert_eq!(suite.sandbox.read("late").len(), 2);
}
