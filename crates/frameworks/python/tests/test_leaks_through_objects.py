"""Leaks in objects that a test gets from a function, a fixture or a library. Plain pytest shows whether each is one."""

import subprocess
import sys

import pytest

SHOP = """
import argparse, functools, os
CONFIG, ORDERS, PRICES, MODE, _lazy = {'debug': False}, ['old'], {'pen': 1}, os.environ.get('SHOP_MODE'), None
class Settings:
    def __init__(self): self.debug, self.mode, self.hosts = False, os.environ.get('SHOP_MODE'), ['a']
    def allow(self, host): self.hosts.append(host)
    def count(self): return len(self.hosts)
@functools.lru_cache
def cached(): return Settings()
def lazy():
    global _lazy
    if _lazy is None: _lazy = Settings()
    return _lazy
def fresh(): return Settings()
def mode(): return cached().mode
class ByNew(Settings):
    one = None
    def __new__(cls):
        if cls.one is None: cls.one = super().__new__(cls); Settings.__init__(cls.one)
        return cls.one
    def __init__(self): pass
class Once(type):
    made = {}
    def __call__(cls):
        if cls not in Once.made: Once.made[cls] = super().__call__()
        return Once.made[cls]
class ByMeta(Settings, metaclass=Once): pass
class ByMethod(Settings):
    one = None
    @classmethod
    def instance(cls):
        cls.one = cls.one or cls()
        return cls.one
class Cart:
    items, notes = ['bag'], ['none']
    def __init__(self): self.notes = ['none']
    def put(self, item): self.items.append(item)
    def note(self, text): self.notes.append(text)
    def size(self): return len(self.items) * len(self.notes)
def order(name):
    ORDERS.append(name)
    return len(ORDERS)
def price(name):
    if name not in PRICES: PRICES[name] = 2
    return PRICES[name]
parser = argparse.ArgumentParser()
client = argparse.Namespace(parser=parser)
parser.add_argument('--size')
"""
CONFTEST = """
import pytest, shop
@pytest.fixture
def settings(): return shop.cached()
@pytest.fixture
def config(): yield shop.CONFIG
@pytest.fixture
def copied(): return shop.CONFIG.copy()
@pytest.fixture(scope='session')
def parse(): return shop.parser.parse_args
@pytest.fixture
def clean():
    yield
    shop.cached.cache_clear()
"""
IMPORTS = "import asyncio, importlib, sys, shop\nfrom shop import cached, client, parser\n"
SET_MODE = "(monkeypatch): monkeypatch.setenv('SHOP_MODE', 'a'); "

LEAKS = [
    ("(): cached().debug = True", "(): assert not shop.cached().debug"),
    ("(): shop.lazy().debug = True", "(): assert not shop.lazy().debug"),
    ("(): s = cached(); s.mode = 'a'", "(): assert not shop.mode()"),
    ("(): cached().hosts.append('b')", "(): assert cached().count() == 1"),
    ("(): shop.lazy().allow('b')", "(): assert shop.lazy().hosts == ['a']"),
    ("(): shop.ByNew().hosts.append('b')", "(): assert shop.ByNew().count() == 1"),
    ("(): one = shop.ByMeta(); one.allow('b')", "(): assert shop.ByMeta().count() == 1"),
    ("(): shop.ByMethod.instance().allow('b')", "(): assert shop.ByMethod.instance().count() == 1"),
    (SET_MODE + "cached()", "(): assert not shop.mode()"),
    (SET_MODE + "cached.cache_clear(); assert cached().mode", "(): assert not shop.mode()"),
    (SET_MODE + "cached.cache_clear(); assert shop.mode()", "(): assert not shop.mode()"),
    (SET_MODE + "importlib.reload(shop)", "(): assert not shop.MODE"),
    ("(settings): settings.debug = True", "(settings): assert not settings.debug"),
    ("(config): config['debug'] = True", "(): assert not shop.CONFIG['debug']"),
    ("(): c = shop.CONFIG; c['debug'] = True", "(config): assert not config['debug']"),
    ("(): shop.ORDERS.clear(); shop.ORDERS.append('new')", "(): assert shop.ORDERS == ['old']"),
    ("(): assert shop.order('new')", "(): assert shop.ORDERS == ['old']"),
    ("(): shop.Cart().put('pen')", "(): assert shop.Cart().size() == 1"),
    ("(): parser._defaults[sys.platform] = 1", "(): assert sys.platform not in parser.parse_args([])"),
    ("(): parser._defaults['new'] = 1", "(): assert len(vars(client.parser.parse_args([]))) == 1"),
    ("(): parser._defaults['new'] = 1", "(parse): assert len(vars(parse([]))) == 1"),
    ("(): sys.modules['colorsys'] = shop", "(): import colorsys; colorsys.ONE_THIRD"),
    pytest.param(
        "(): asyncio.run(asyncio.sleep(0))",
        "(): asyncio.get_event_loop()",
        marks=pytest.mark.skipif(sys.version_info >= (3, 14), reason="the second test fails alone, too"),
    ),
]
HARMLESS = [
    ("(): cached()", "(): assert not shop.mode()"),
    ("(): cached().debug = True", "(): assert not shop.lazy().debug"),
    ("(): cached().debug = True", "(): assert not shop.mode()"),
    ("(): s = cached(); s.debug = True; s.debug = False", "(): assert not cached().debug"),
    ("(): s = cached(); s = shop.fresh(); s.debug = True", "(): assert not cached().debug"),
    ("(): shop.fresh().debug = True", "(): assert not shop.fresh().debug"),
    ("(): shop.Settings().allow('b')", "(): assert cached().count() == 1"),
    ("(clean): cached().debug = True", "(): assert not cached().debug"),
    ("(): cached().debug = True; cached.cache_clear()", "(): assert not cached().debug"),
    (SET_MODE + "cached.cache_clear(); cached(); cached.cache_clear()", "(): assert not shop.mode()"),
    ("(copied): copied['debug'] = True", "(config): assert not config['debug']"),
    ("(): assert shop.price('ink')", "(): assert shop.PRICES['pen']"),
    ("(): shop.Cart().note('a')", "(): assert shop.Cart().size() == 1"),
    ("(): parser._defaults[sys.platform] = 1; parser._defaults.clear()", "(): assert sys.platform not in parser.parse_args([])"),
    ("(): parser._defaults[sys.platform] = 1; parser._defaults = {}", "(): assert sys.platform not in parser.parse_args([])"),
]


def write(suite, first, later):
    tests = {"a": first, "b": "(): ...", "c": later}
    suite(shop=SHOP, **{"conftest.py": CONFTEST}, **{f"tests/test_{name}.py": f"{IMPORTS}def test{text}\n" for name, text in tests.items()})


def marks(keeper):
    keeper.load()
    return [row["mark"] for row in keeper.rows()]


def plain_progress(folder):
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--tb=no"]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False).stdout.split()[0]


@pytest.mark.parametrize(("first", "later"), LEAKS)
def test_files_share_a_process(suite, keeper, first, later):
    write(suite, first, later)
    assert plain_progress(suite.folder) == "..F"
    assert marks(keeper) == ["order", "", "order"]


@pytest.mark.parametrize(("first", "later"), HARMLESS)
def test_files_stay_apart(suite, keeper, first, later):
    write(suite, first, later)
    assert plain_progress(suite.folder) == "..."
    assert marks(keeper) == ["", "", ""]
