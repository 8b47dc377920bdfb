"""Two runners whose tests use the file in which the application keeps its data."""

import pytest

SHOP = """
import json, os, pathlib
from xml.etree.ElementTree import Element, ElementTree
PATH = "var/orders.json"
def write(path=PATH):
    with open(path, "w") as file: json.dump([os.getpid()], file)
def read(): return pathlib.Path(PATH).read_text()
def log(): open("log.txt", "a").close()
def append(): open("todo.txt", "a").close()
def hide(): write(".todo.json")
def at_home(): write(pathlib.Path.home() / ".todo.json")
def as_xml(): ElementTree(Element("books")).write("books.xml")
def replace(): write("var/new"), os.replace("var/new", PATH)
"""
TESTS = """
import os, shutil, pytest
{imports}
@pytest.fixture
def late():
    import shop
    return shop
def test_writes(late): late.write()
def test_reads(): shop.read()
def test_replaces(): shop.replace()
def test_removes(): os.remove(shop.PATH)
def test_own_copy(tmp_path):
    shop.write(tmp_path / "orders.json")
    shutil.rmtree(tmp_path)
def test_appends(): shop.append()
def test_hides(): shop.hide()
def test_at_home(): shop.at_home()
def test_as_xml(): shop.as_xml()
def test_logs(): shop.log()
def test_finds_nothing(): assert not os.path.exists(shop.PATH)
def test_other_name(): shop.write("out.json")
"""


def outcomes(suite, keeper, *names, arguments=(), imports="import shop", content="[1, 2]", env=None):
    root = suite(shop=SHOP, test_a=TESTS.format(imports=imports))
    (root / "var").mkdir()
    (root / "var/orders.json").write_text(content)
    keeper.load(*arguments, env={"MUSTER_ONLY_WORKER": "1"} if "finds_nothing" in names else env or {})
    return [keeper.fork(slot, 2).run(f"test_a.py::test_{name}", others=True)[0]["outcome"] for slot, name in enumerate(names)]


@pytest.mark.parametrize("second", ["writes", "reads", "replaces", "removes"])
def test_second_runner_gives_way_before_it_changes_the_file(suite, keeper, second):
    assert outcomes(suite, keeper, "writes") == ["passed"]
    written = (suite.folder / "var/orders.json").read_text()
    assert keeper.fork(1, 2).run(f"test_a.py::test_{second}", others=True)[0]["outcome"] == "elsewhere"
    assert (suite.folder / "var/orders.json").read_text() == written


@pytest.mark.parametrize("names", [("reads", "reads"), ("writes", "own_copy"), ("logs", "logs"), ("other_name", "other_name")], ids="-".join)
def test_second_runner_goes_on(suite, keeper, names):
    assert outcomes(suite, keeper, *names) == ["passed", "passed"]


@pytest.mark.parametrize(("first", "outcome"), [("writes", "elsewhere"), ("reads", "failed")])
def test_failure_moves_to_the_runner_with_the_file(suite, keeper, first, outcome):
    """muster does not see a test that only finds that the file exists."""
    assert outcomes(suite, keeper, first, "finds_nothing") == ["passed", outcome]


@pytest.mark.parametrize("name", ["appends", "hides", "at_home", "as_xml"])
def test_other_data_files(suite, keeper, tmp_path_factory, name):
    assert outcomes(suite, keeper, name, name, env={"HOME": str(tmp_path_factory.mktemp("home"))}) == ["passed", "elsewhere"]


def test_reading_an_empty_file_takes_it(suite, keeper):
    assert outcomes(suite, keeper, "reads", "reads", content="[]") == ["passed", "elsewhere"]


def test_application_that_a_fixture_imports(suite, keeper):
    assert outcomes(suite, keeper, "writes", "writes", imports="") == ["passed", "elsewhere"]


def test_user_may_let_slots_share_it(suite, keeper):
    assert outcomes(suite, keeper, "writes", "writes", arguments=["-n2"]) == ["passed", "passed"]


SQLITE = """
import os, sqlite3, pytest
PATH = os.environ["SHOP"]
@pytest.fixture(scope="session")
def tidy():
    yield
    os.remove(PATH)
def test_writes(): sqlite3.connect(PATH).execute("create table orders (id)")
def test_removes(): os.remove(PATH)
def test_removes_at_the_end(tidy): pass
def test_removes_another(): open("other.db", "w").close(), os.remove("other.db")
"""


@pytest.mark.parametrize(("name", "outcome"), [("", "elsewhere"), ("_at_the_end", "elsewhere"), ("_another", "passed")])
def test_second_runner_does_not_delete_a_file_of_sqlite(suite, keeper, name, outcome):
    root = suite(test_a=SQLITE)
    keeper.load(env={"SHOP": "shop.db"})
    keeper.fork(0, 2).run("test_a.py::test_writes", others=True)
    assert keeper.fork(1, 2).run(f"test_a.py::test_removes{name}", others=True)[0]["outcome"] == outcome
    assert (root / "shop.db").exists()
