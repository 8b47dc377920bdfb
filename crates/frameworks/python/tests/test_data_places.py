"""Two runners whose tests use data with an unusual name, or outside of the project."""

import pytest

SHOP = """
import os, pathlib, tempfile
HOME, TABLE = pathlib.Path.home(), "orders"
PATH = pathlib.Path({path})
def prepare(): PATH.parent.mkdir(parents=True, exist_ok=True)
"""
FILE = """
def look(): return PATH.exists() and PATH.read_text()
def add(): prepare(), PATH.write_text("one")
"""
FOLDER = """
def look(): return list(PATH.glob("*"))
def add(): PATH.mkdir(parents=True, exist_ok=True), (PATH / str(os.getpid())).write_text("one")
"""
SQLITE = """
def add():
    import sqlite3
    prepare(), sqlite3.connect(PATH).execute("create table if not exists orders (id)")
look = add
"""
STORES = {"file": FILE, "folder": FOLDER, "sqlite": SQLITE, "duckdb": SQLITE.replace("sqlite3", "duckdb").replace("(id)", "(id int)")}
STORES["output"] = FILE.replace(" and PATH.read_text()", "")


@pytest.fixture
def outcomes(suite, keeper, tmp_path_factory):
    def run(store, path, *names):
        suite(shop=SHOP.format(path=path) + STORES[store], test_a="import shop\ndef test_add(): shop.add()\ndef test_look(): shop.look()")
        keeper.load(env={"SHOP": "tests/kept", **{name: str(tmp_path_factory.mktemp(name)) for name in ("HOME", "TMPDIR")}})
        return [keeper.fork(slot, 2).run(f"test_a.py::test_{name}", others=True)[0]["outcome"] for slot, name in enumerate(names)]

    return run


@pytest.mark.parametrize(
    ("store", "path"),
    [
        ("file", "'shop.db'"),
        ("file", "HOME / '.shoprc'"),
        ("file", "f'var/{TABLE}.json'"),
        ("file", "os.environ['SHOP']"),
        ("folder", "'.shop/notes'"),
        ("folder", "HOME / '.local/share/shop'"),
        ("folder", "os.environ['SHOP']"),
        ("sqlite", "HOME / f'.{TABLE}' / 'shop.db'"),
        ("sqlite", "tempfile.gettempdir(), 'shop', 'shop.db'"),
        ("duckdb", "'shop.duckdb'"),
    ],
)
def test_second_runner_gives_way(outcomes, store, path):
    assert outcomes(store, path, "add", "look") == ["passed", "elsewhere"]


@pytest.mark.parametrize(
    ("store", "path", "name"),
    [
        ("file", "'pyproject.toml'", "look"),
        ("file", "'shop.log'", "add"),
        ("output", "'index.html'", "add"),
        ("folder", "HOME / '.cache/shop'", "add"),
        ("folder", "HOME / '.local/state/muster'", "add"),
        ("sqlite", "HOME / '.cache/shop.db'", "add"),
        ("sqlite", "HOME / TABLE.upper() / 'history.db'", "add"),
    ],
)
def test_second_runner_goes_on(outcomes, store, path, name):
    assert outcomes(store, path, name, name) == ["passed", "passed"]


def test_database_at_home_that_is_open_while_the_suite_is_loaded(suite, keeper, tmp_path_factory):
    shop = "import os, sqlite3\nkept = sqlite3.connect(os.path.expanduser('~/.shop.db'))"
    suite(shop=shop, test_a="import shop\ndef test_0(): pass\ndef test_1(): pass")
    keeper.load(env={"HOME": str(tmp_path_factory.mktemp("home"))})
    assert keeper.ready()["whole"]


CHOSEN = """
import os, pathlib, tempfile
def add(path):
    import shop
    shop.PATH = pathlib.Path(path)
    shop.add()
def test_add(): add("tests/test_cart.json")
def test_remove(): os.remove("tests/test_cart.json")
def test_many(): [add(f"{'a' * size}.json") for size in range(1, 101)], test_add()
def test_dated(): add("cart-2020.json")
def test_random(monkeypatch):
    import shop
    monkeypatch.setattr(tempfile, "_get_candidate_names", lambda: iter("ab"))
    tempfile.mkdtemp(prefix="cart_", dir="."), add("cart_a/cart.json")
"""


@pytest.mark.parametrize(
    ("names", "second"),
    [(("add", second), "elsewhere") for second in ("add", "remove")]
    + [(names, "passed") for names in (("dated", "dated"), ("random", "random"), ("many", "add"))],
)
def test_file_that_only_tests_name(suite, keeper, names, second):
    """These tests also import the application themselves."""
    suite(shop=SHOP.format(path="") + FILE, test_a=CHOSEN)
    keeper.load()
    outcomes = [keeper.fork(slot, 2).run(f"test_a.py::test_{name}", others=True)[0]["outcome"] for slot, name in enumerate(names)]
    assert outcomes == ["passed", second]


TOOL = """
import os, pathlib
def settings(folder="."): return os.path.exists(f"{folder}/tool.json") or os.listdir()
def save(): pathlib.Path("state.json").write_text("[]")
def plugin():
    try: __import__("missing")
    except ImportError: pass
"""
OF_TOOL = """
import os, tool
def test_looks(): tool.settings()
def test_looks_at_sample(): tool.settings("tests/sample")
def test_plugin(): tool.plugin()
def test_saves(): tool.save()
def test_tidies(): tool.save(), os.remove("state.json")
def test_fails(): assert False
"""
LARGE = 1 << 17


@pytest.mark.parametrize(
    ("size", "names", "second"),
    [
        (LARGE, ("looks", "looks"), "passed"),
        (LARGE, ("saves", "fails"), "failed"),
        (LARGE, ("saves", "saves"), "elsewhere"),
        (0, ("looks_at_sample", "looks_at_sample"), "passed"),
        (0, ("plugin", "plugin"), "passed"),
        (0, ("tidies", "fails"), "failed"),
    ],
)
def test_tool_loses_a_slot_only_for_shared_data(suite, keeper, size, names, second):
    suite(tool=TOOL + "#" * size, test_a=OF_TOOL)
    keeper.load(env={"MUSTER_ONLY_WORKER": "1"} if "fails" in names else {})
    outcomes = [keeper.fork(slot, 2).run(f"test_a.py::test_{name}", others=True, leads=True)[0]["outcome"] for slot, name in enumerate(names)]
    assert outcomes == ["passed", second]
