"""Tests that stay together because one leaves a variable changed."""

import pytest

HELPERS = """
import os, pytest
MODE, COUNT, USERS, CONFIG = 'a', 0, ['root'], {'debug': False, 'tries': 1}
class Settings: debug = False
def set_mode(mode):
    global MODE
    MODE = mode
def mode(): return MODE
def count():
    global COUNT
    COUNT += 1
def add(name): USERS.append(name)
def sign_up(): add('x')
def configure(key): CONFIG[key] = True
@pytest.fixture
def user(): add('x')
@pytest.fixture
def clean():
    yield
    USERS.clear()
@pytest.fixture(scope='module')
def cart(): return ['apple']
@pytest.fixture(scope='session')
def app(): return object()
"""


def marks(keeper):
    keeper.load()
    return [row["mark"] for row in keeper.rows()]


@pytest.mark.parametrize(
    ("coupled", "first", "second"),
    [
        (True, "(): set_mode('b')", "(): assert mode() == 'a'"),
        (True, "(): count()", "(): assert count() == 1"),
        (True, "(): sign_up()", "(): assert len(USERS) == 1"),
        (True, "(): sign_up()", "(): sign_up()"),
        (True, "(user): ...", "(): assert len(USERS) == 1"),
        (True, "(): configure('debug')", "(): assert not CONFIG['debug']"),
        (True, "(): CONFIG['tries'] += 1", "(): assert CONFIG['tries'] == 1"),
        (True, "(): del CONFIG['tries']", "(): assert CONFIG['tries']"),
        (True, "(): Settings.debug = True", "(): assert not Settings.debug"),
        (True, "(): os.environ['ID'] = '1'", "(): assert not os.getenv('ID')"),
        (True, "(cart): cart.pop()", "(cart): assert cart"),
        (True, "(app): app.config['debug'] = True", "(app): assert not app.config['debug']"),
        (True, "(app): app.calls += 1", "(app): assert not app.calls"),
        (False, "(): mode()", "(): set_mode('b')"),
        (False, "(): set_mode('b')", "(): set_mode('c'); mode()"),
        (False, "(clean): sign_up()", "(): assert USERS"),
        (False, "(): USERS.append(1); USERS.pop()", "(): assert USERS"),
        (False, "(): CONFIG['debug'] = True", "(): assert CONFIG['tries']"),
        (False, "(): Settings.debug = True; Settings.debug = False", "(): assert not Settings.debug"),
        (False, "(): os.environ['ID'] = '1'; os.environ.pop('ID')", "(): os.getenv('ID')"),
        (False, "(): os.remove('a')", "(): os.remove('b')"),
        (False, "(app): app.insert(1)", "(app): app.insert(2)"),
    ],
)
def test_file_stays_whole(suite, keeper, coupled, first, second):
    suite(test_a=f"{HELPERS}def test_0{first}\ndef test_1{second}\n")
    assert set(marks(keeper)) == {"test_a.py" if coupled else ""}


def test_large_file_can_be_divided(suite, keeper):
    suite(test_a=f"{HELPERS}def test_0(): set_mode('')\n@pytest.mark.parametrize('n', range(200))\ndef test_1(n): mode()\n")
    assert set(marks(keeper)) == {""}


def test_condition_in_a_string_uses_a_variable(suite, keeper):
    suite(test_a=f"{HELPERS}def test_0(): set_mode('')\n@pytest.mark.skipif('MODE')\ndef test_1(): assert 0\n")
    assert marks(keeper) == ["test_a.py"] * 2


@pytest.mark.parametrize(
    ("first", "later", "files", "mark"),
    [
        ("set_mode('b')", "MODE", 1, "order"),
        ("MODE = 'b'", "mode()", 4, "order"),
        ("MODE = 'b'", "mode()", 5, ""),
        ("count()", "count()", 1, ""),
    ],
)
def test_a_few_files_share_a_process(suite, keeper, first, later, files, mark):
    test = "import shop\ndef test_0(): shop.{}\n".format
    suite(shop=HELPERS, test_a=test(first), test_b=test("os"), **{f"test_c{number}": test(later) for number in range(files)})
    assert marks(keeper) == [mark, "", *[mark] * files]


def test_objects_of_the_suite_are_not_touched(suite, keeper):
    suite(
        shop="""
        class Proxy:
            def __getattribute__(self, name): raise SystemExit(name)
            __bool__ = __eq__ = __len__ = None
        proxy = Proxy()
        """,
        test_a="import shop\ndef test_0(): shop.proxy.a = shop.proxy.b.c = 1\ndef test_1(): shop.proxy.a\n",
    )
    assert marks(keeper) == ["test_a.py"] * 2
