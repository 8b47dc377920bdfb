"""A test that skips itself for lack of data is checked in pytest's order. Other skips are final."""

import sys

import pytest

HEAD = """\
import os, shutil, unittest, pytest

def orders(): return []

class Response:
    def __init__(self): self.status_code = 401

@pytest.fixture
def order():
    found = orders()
    return found[0] if found else pytest.skip("No orders available")

def test_0(): pass

"""
CASE = "class TestCase(unittest.TestCase):\n    def test_1(self):\n        found = {'items': None}\n        self.skipTest('No orders')"


def result_of(suite, keeper, test, env=None, first=1):
    suite(test_a=f"{HEAD}{test}\n")
    names = keeper.load(env=env)
    return keeper.fork(0, 2).run(*names[first:])[-1]


def body(*lines):
    return "\n    ".join(("def test_1():", *lines))


LACKING = body("found = orders()", "if not found: pytest.skip('No orders available')")


@pytest.mark.parametrize(
    "test",
    [
        LACKING,
        pytest.param(CASE, marks=pytest.mark.skipif(sys.version_info < (3, 11), reason="unittest drops the traceback of a skip")),
        "def test_1(order): pass",
        body("found = orders()", "if not found: pytest.skip('keine Bestellungen')"),
        body("if not orders(): pytest.skip('no order was created')"),
        body("if not orders(): pytest.skip('Run test_0 first')"),
        body("if not orders(): pytest.skip('no version from the previous test')"),
        body("answer = Response()", "pytest.skip('login failed')"),
        body("if not os.path.exists('model'): pytest.skip('no model was saved')"),
        body("try: orders()[0]", "except IndexError: pytest.skip('nothing in the database')"),
    ],
)
def test_skip_for_lack_of_data_is_checked(suite, keeper, test):
    result = result_of(suite, keeper, test)
    assert (result["outcome"], result.get("doubtful")) == ("skipped", True)


@pytest.mark.parametrize(
    "test",
    [
        "@pytest.mark.skip('no order was created')\ndef test_1(): pass",
        body("pytest.skip('too slow')"),
        body("import os", "pytest.skip('no sound card')"),
        body("pytest.importorskip('no_such_database')"),
        body("found = orders()", "pytest.skip('No GPU available')"),
        body("path = shutil.which('no-such-hg')", "pytest.skip('hg not found')"),
        body("found = []", "try: open('/no/such/shop')", "except OSError: pytest.skip('no shop')"),
        body("token = os.getenv('NO_SUCH')", "pytest.skip('no token')"),
        body("path = 'large.csv'", "if not os.path.exists(path): pytest.skip('test data not found')"),
        body("if not orders(): pytest.skip('no database')"),
        body("size = 3", "pytest.skip('odd sizes are covered elsewhere')"),
    ],
)
def test_other_skip_is_final(suite, keeper, test):
    result = result_of(suite, keeper, test)
    assert (result["outcome"], result.get("doubtful")) == ("skipped", None)


def test_skip_is_final_if_later_tests_can_leave_data(suite, keeper):
    """Its check would find that data in the database."""
    result = result_of(suite, keeper, body("import sqlite3", "sqlite3.connect('shop.db').close()", "pytest.skip('no order was created')"))
    assert (result["outcome"], result.get("doubtful")) == ("skipped", None)


@pytest.mark.parametrize("how", [{"first": 0}, {"env": {"MUSTER_INDEPENDENT": "1"}}])
def test_skip_is_final_if_order_cannot_be_its_cause(suite, keeper, how):
    result = result_of(suite, keeper, LACKING, **how)
    assert (result["outcome"], result.get("doubtful")) == ("skipped", None)
