"""Tests that leave a library's setting, a module's first import or a cache changed."""

import pytest
from test_leaks_through_objects import marks, plain_progress

SHOP = """
import functools, logging, logging.config
log = logging.getLogger('shop')
def sell(): log.warning('sold')
def configure(): logging.config.dictConfig({'version': 1})
def main():
    configure()
    return 0
class Command:
    def __init__(self, callback): self.callback = callback
    def invoke(self): self.callback()
cli = Command(main)
def rate(name): return 1
@functools.cache
def price(name): return rate(name)
"""
CONFTEST = """
import pytest, shop
@pytest.fixture
def restored():
    yield
    shop.log.setLevel(0)
"""
CONFIG = "import os\nMODE = os.getenv('MODE')"
IMPORTS = "import decimal, importlib, logging, shop\nfrom unittest import mock\n"
LOGS = "def test(caplog): shop.sell(); assert caplog.text"
WITH_MODE = "def test(monkeypatch): monkeypatch.setenv('MODE', 'a'); "
MOCKS = "@mock.patch('shop.rate')\ndef test(rate): shop.price('pen')"
LEAKS = [
    ("def test(): logging.getLogger('shop').setLevel('ERROR')", LOGS),
    ("def test(): logging.basicConfig(level='ERROR', force=True)", LOGS),
    ("def test(): shop.cli.invoke()", LOGS),
    ("def test(): decimal.getcontext().prec = 2", "def test(): assert decimal.Decimal(100) + 1 == 101"),
    (WITH_MODE + "import config", "def test(): from config import MODE; assert not MODE"),
    ("def test(): from shop import config; config.MODE = 'a'", "def test(): import shop.config; assert not shop.config.MODE"),
    (MOCKS, "def test(): assert shop.price('pen') == 1"),
]
HARMLESS = [
    "def test_restores(): shop.log.setLevel('ERROR'); shop.log.setLevel(0)",
    "def test_with_teardown(restored): shop.log.setLevel('ERROR')",
    "def test_without_effect(): logging.basicConfig(level='ERROR')",
    "def test_only_imports(): import config",
    WITH_MODE + "import colorsys",
    "def test_without_mock(): shop.price('pen')",
    MOCKS.replace("test", "test_clears") + "; shop.price.cache_clear()",
]


def write(suite, first, later):
    tests = {"a": first, "b": "def test(): ...", "c": later}
    suite(config=CONFIG, conftest=CONFTEST, **{"shop/__init__": SHOP, "shop/config": CONFIG})
    suite(**{f"tests/test_{name}": IMPORTS + text for name, text in tests.items()})


@pytest.mark.parametrize(("first", "later"), LEAKS)
def test_files_share_a_process(suite, keeper, first, later):
    write(suite, first, later)
    assert plain_progress(suite.folder) == "..F"
    assert marks(keeper) == ["order", "", "order"]


def test_files_stay_apart(suite, keeper):
    write(suite, "\n".join(HARMLESS), LOGS + "; import colorsys, config; assert shop.price('pen') == 1")
    assert set(plain_progress(suite.folder)) == {"."}
    assert set(marks(keeper)) == {""}
