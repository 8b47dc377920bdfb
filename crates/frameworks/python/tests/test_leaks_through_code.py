"""Leaks that go through the code under test, through methods, or through a setup without a teardown."""

import sys

import pytest

SHOP = """
import os
RATE, HANDLERS, _cache, _zone = 1, {'card': 1}, None, 'eu'
def send(): return 'sent'
def order(): return send()
def rate(): return RATE
def prices(): return [rate() for _ in 'a']
def set_rate(rate):
    global RATE
    RATE = rate
def register(name): HANDLERS[name] = 1
def ways(): return len(HANDLERS)
def mode(): return os.environ.get('SHOP_MODE')
def cached():
    global _cache
    _cache = _cache or [1]
    return _cache
class Cart:
    limit = 5
    def total(self): return self.tax
    @property
    def tax(self): return rate()
    def room(self): return self.limit
    @classmethod
    def set_limit(cls, limit): cls.limit = limit
class Stock:
    def __init__(self): self.items = ['pen']
    def put(self, name): self.items.append(name)
    def size(self): return len(self.items)
    def reset(self): self.items = ['pen']
stock = Stock()
def count(): return stock.size()
def set_late_rate(rate):
    from . import core
    core.RATE = rate
"""
IMPORTS = "import os, unittest, pytest, shop.core\nfrom unittest import mock\nfrom shop import core\nfrom shop.core import Cart, stock\n"
CASE = "class TestA(unittest.TestCase):\n    def test_0(self): ...\n    "

# The second test passes alone, and fails after the first.
LEAKS = [
    ("def test_0(): core.RATE = 2", "assert core.prices() == [1]"),
    ("def test_0(): core.send = mock.Mock()", "assert shop.core.order() == 'sent'"),
    ("def test_0(): os.environ['SHOP_MODE'] = 'a'", "assert not core.mode()"),
    ("def test_0(): os.environ.update({'SHOP_MODE': 'a'})", "assert not core.mode()"),
    ("def test_0(): core.set_rate(2)", "assert Cart().total() == 1"),
    ("def test_0(): core.set_rate(2)", "from shop.core import rate; assert rate() == 1"),
    ("def test_0(): core.register('cash')", "assert core.ways() == 1"),
    ("def test_0(): Cart.limit = 0", "assert Cart().room()"),
    ("def test_0(): Cart.set_limit(0)", "assert Cart().room()"),
    ("def test_0(): stock.put('ink')", "assert core.count() == 1"),
    ("def test_0(): mock.patch('shop.core.send').start()", "assert core.order() == 'sent'"),
    ("def test_0(): mock.patch.object(core, 'send').start()", "assert core.order() == 'sent'"),
    ("def test_0(): setattr(core, 'RATE', 2)", "assert core.rate() == 1"),
    ("def test_0(): from shop import core as own; own.RATE = 2", "assert core.rate() == 1"),
    ("def test_0(): import shop.core; shop.core.RATE += 1", "assert core.rate() == 1"),
    ("def test_0(): import shop.core as own; own.Cart.limit = 0", "assert Cart().room()"),
    ("def test_0(): from shop.core import rate, HANDLERS; HANDLERS.update(cash=rate())", "assert core.ways() == 1"),
    ("def test_0(): import os; os.environ['SHOP_MODE'] = 'a'", "assert not core.mode()"),
    ("def test_0(): core.set_late_rate(2)", "assert core.rate() == 1"),
    ("@pytest.fixture\ndef f():\n    from shop.core import Cart\n    return Cart\ndef test_0(f): f.limit = 0", "assert Cart().room()"),
    (CASE + "def setUp(self): core.send = mock.Mock()", "assert core.order() == 'sent'"),
    (CASE + "@classmethod\n    def setUpClass(cls): core.RATE = 2", "assert core.rate() == 1"),
    (CASE + "def double(self): core.RATE = 2\n    def test_1(self): self.double()", "assert core.rate() == 1"),
    ("def setup_module(): os.environ['SHOP_MODE'] = 'a'\ndef test_0(): ...", "assert not core.mode()"),
    ("@pytest.fixture(autouse=True)\ndef f(): core.RATE = 2\ndef test_0(): ...", "assert core.rate() == 1"),
    ("@pytest.fixture(scope='module')\ndef f():\n    core.RATE = 2\n    yield\ndef test_0(f): ...", "assert core.rate() == 1"),
]
HARMLESS = [
    ("def test_0(): core.cached()", "assert core._cache or core.cached()"),
    ("def test_0(): core.RATE = 2", "assert Cart().room()"),
    ("def test_0(): core.set_rate(2)", "core.set_rate(3); assert core.rate() == 3"),
    ("def test_0(): from shop import core; core = mock.Mock(); core.RATE = 2", "assert core.rate() == 1"),
    ("def test_0(): from shop import core; core.RATE = 2; core.RATE = 1", "assert core.rate() == 1"),
    ("def test_0(): from shop import absent; absent.RATE = 2; from ... import core; core.RATE = 2", "assert core.rate() == 1"),
    ("def test_0(): stock.size()", "assert core.count() == 1"),
    ("def test_0(): core.Stock().put('ink')", "assert core.count() == 1"),
    ("def test_0(monkeypatch): monkeypatch.setattr(core, 'RATE', 2)", "assert core.rate() == 1"),
    ("def test_0(): p = mock.patch('shop.core.send'); p.start(); p.stop()", "assert core.order() == 'sent'"),
    ("def test_0(): stock.put('ink')\ndef teardown_function(): stock.reset()", "assert core.count() == 1"),
    (CASE + "def setUp(self): core.RATE = 2\n    def tearDown(self): core.RATE = 1", "assert core.rate() == 1"),
    (CASE + "def setUp(self): core.RATE = 2; self.addCleanup(core.set_rate, 1)", "assert core.rate() == 1"),
    (CASE + "def setUp(self): mock.patch('shop.core.RATE').start()\n    def tearDown(self): mock.patch.stopall()", "assert core.RATE == 1"),
    ("@pytest.fixture\ndef f():\n    core.set_rate(2)\n    yield\n    core.set_rate(1)\ndef test_0(f): ...", "assert core.rate() == 1"),
]


def files(first, later):
    tests = {"a": first, "b": "def test_0(): ...", "c": f"def test_0(): {later}"}
    shop = {"conftest.py": "", "shop/__init__.py": "", "shop/core.py": SHOP}
    return shop | {f"tests/test_{name}.py": f"{IMPORTS}{text}\n" for name, text in tests.items()}


def marks(keeper):
    keeper.load()
    return list({row["file"]: row["mark"] for row in keeper.rows()}.values())


@pytest.mark.parametrize(("first", "later"), LEAKS)
def test_files_share_a_process(suite, keeper, first, later):
    suite(**files(first, later))
    assert marks(keeper) == ["order", "", "order"]


@pytest.mark.parametrize(("first", "later"), HARMLESS)
def test_files_stay_apart(suite, keeper, first, later):
    suite(**files(first, later))
    assert marks(keeper) == ["", "", ""]


def test_many_indirect_users_do_not_hide_a_direct_one(suite, keeper):
    indirect = {f"tests/test_d{number}.py": f"{IMPORTS}def test_0(): core.rate()\n" for number in range(5)}
    suite(**files("def test_0(): core.RATE = 2", "core.RATE"), **indirect)
    assert marks(keeper) == ["order", "", "order", *[""] * 5]


@pytest.mark.parametrize(("last", "group"), [("Cart.limit", "order 2"), ("Cart.limit, core.RATE", "order")])
def test_only_leaks_with_a_common_file_share_a_process(suite, keeper, last, group):
    more = {"tests/test_d.py": f"{IMPORTS}def test_0(): Cart.limit = 0\n", "tests/test_e.py": f"{IMPORTS}def test_0(): {last}\n"}
    suite(**files("def test_0(): core.RATE = 2", "core.RATE"), **more)
    assert marks(keeper) == ["order", "", "order", group, group]


def test_file_that_puts_the_value_back_runs_between(suite, keeper):
    resets = {"tests/test_b.py": f"{IMPORTS}def test_0(): ...\ndef teardown_function(): core.RATE = 1\n"}
    suite(**files("def test_0(): core.RATE = 2", "assert core.rate() == 1") | resets)
    assert marks(keeper) == ["order"] * 3


@pytest.mark.skipif(sys.version_info < (3, 15), reason="needs lazy imports")
@pytest.mark.parametrize(
    ("line", "name"),
    [("import shop.core", "shop.core.HANDLERS"), ("from shop import core", "core.HANDLERS"), ("from .core import HANDLERS", "HANDLERS")],
)
def test_lazy_import_is_followed_but_not_made(suite, keeper, line, name):
    front = f"lazy import fatal\nlazy {line}\ndef add(): {name}.update(cash=1)\ndef size(): return fatal.check() and len({name})\n"
    more = {"shop/front.py": front, "conftest.py": "import shop.front", "fatal.py": "import os; os._exit(1)"}
    suite(**files("def test_0(): shop.front.add()", "assert shop.front.size() == 1") | more)
    assert marks(keeper) == ["order", "", "order"]
