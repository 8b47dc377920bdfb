"""Tests that build on each other's data in a database. A runner with later tests connects first."""

import contextlib
import sqlite3

import pytest
from test_servers import listen, told

LOCAL = {"MUSTER_ONLY_WORKER": "1"}
SHOP = """
import sqlite3
def connect(): return sqlite3.connect({name!r}, isolation_level=None)
def add(): connect().execute("create table if not exists orders (id)")
def begin(): connect().execute("drop table if exists orders")
def price(): return 1
"""
CONFTEST = """
import pytest, shop
def pytest_runtest_setup(item):
    item.config.pluginmanager.get_plugin("muster").runner.databases.take.__globals__["limits"].DATABASE_WAIT_MS = 10
@pytest.fixture(scope={scope!r})
def db():
    {setup}
"""
TESTS = """
import shop
def test_unit(): shop.price()
def test_earlier({earlier[0]}): {earlier[1]}
def test_later({later[0]}): {later[1]}
"""
BY_FIXTURE, BY_CODE = ("db", "pass"), ("", "shop.add(), shop.price()")


def load(suite, keeper, earlier=BY_FIXTURE, later=BY_FIXTURE, scope="function", setup="shop.add()", name="shop.db", shop=SHOP):
    suite(shop=shop.format(name=name), conftest=CONFTEST.format(scope=scope, setup=setup), test_a=TESTS.format(earlier=earlier, later=later))
    return keeper.load(env=LOCAL)


def outcome_of_later(suite, keeper, **parts):
    unit, _, later = load(suite, keeper, **parts)
    keeper.fork(0, 2).run(unit, others=True)
    return keeper.fork(1, 2).run(later, others=True)[0]["outcome"]


@pytest.mark.parametrize(
    "parts",
    [
        {},
        {"earlier": BY_CODE, "later": BY_CODE},
        {"scope": "session"},
        {"scope": "session", "setup": "shop.begin()"},
        {"setup": "'A clean database.'; shop.add(), {}.clear()"},
        {"name": "e2e.sqlite3"},
    ],
    ids=str,
)
def test_later_test_leaves_it_to_a_similar_earlier_one(suite, keeper, parts):
    assert outcome_of_later(suite, keeper, **parts) == "elsewhere"
    # An application may create its tables only if the file is missing.
    assert not (suite.folder / parts.get("name", "shop.db")).exists()


@pytest.mark.parametrize(
    "parts",
    [
        {"earlier": ("", "pass")},
        {"earlier": ("", "shop.price()"), "later": BY_CODE},
        {"setup": "shop.begin()"},
        {"setup": "yield shop.add(); shop.connect().rollback()"},
        {"setup": "shop.begin()", "scope": "module"},
        {"name": "shop-4f1c.db"},
    ],
    ids=str,
)
def test_later_test_takes_it_if_the_order_seems_no_matter(suite, keeper, parts):
    assert outcome_of_later(suite, keeper, **parts) == "passed"


@pytest.mark.parametrize(("setup", "shared"), [("shop.add()", [True]), ("shop.begin()", [])])
def test_first_user_keeps_the_order_unless_the_data_is_reset(suite, keeper, setup, shared):
    *_, later = load(suite, keeper, earlier=("", "pass"), setup=setup)
    runner = keeper.fork(1, 2)
    runner.run(later, others=True)
    assert told(runner) == shared


def test_earlier_test_reaches_the_database_through_another_function(suite, keeper):
    application = suite(shop="") / "application"
    application.mkdir()
    (application / "orders.py").write_text(SHOP.format(name="shop.db"))
    parts = {"earlier": ("", "shop.begin()"), "later": BY_CODE, "shop": "from application.orders import *"}
    assert outcome_of_later(suite, keeper, **parts) == "elsewhere"


def test_old_file_may_only_be_read(suite, keeper):
    with contextlib.closing(sqlite3.connect(suite(shop="") / "shop.db")) as database:
        database.execute("create table orders (id)")
    assert outcome_of_later(suite, keeper) == "passed"


REDIS = "import redis\ndef add(): redis.Connection('127.0.0.1', {name}, db=15)._connect()\ndef price(): return 1\n"


def test_server_of_a_database(suite, keeper):
    with listen() as server:
        assert outcome_of_later(suite, keeper, shop=REDIS, name=server.getsockname()[1]) == "elsewhere"


@pytest.mark.parametrize(("setup", "is_checked"), [("shop.add()", False), ("shop.begin()", True)])
def test_failure_is_checked_only_if_a_fixture_resets_the_data(suite, keeper, setup, is_checked):
    tests = "def test_connects(db): pass\ndef test_passed_over(): pass\ndef test_fails(db): 1 / 0\n"
    suite(shop=SHOP.format(name="shop.db"), conftest=CONFTEST.format(scope="session", setup=f"{setup}, shop.add()"), test_a=tests)
    connects, _, fails = keeper.load(env=LOCAL)
    assert keeper.fork(0, 2).run(connects, fails, others=True)[1].get("doubtful", False) == is_checked
