"""Tests that stay together because one changes a file of the project that another one names."""

import pytest

HEAD = """
import os, pathlib, shutil, tempfile, pytest
HERE = pathlib.Path(__file__).parent
def save(): (HERE / 'rates.csv').write_text('')
def load(): return open('rates.csv').read()
@pytest.fixture
def home(tmp_path): return tmp_path
@pytest.fixture
def project(home): return home
@pytest.fixture
def build(): return HERE
@pytest.fixture(scope='session')
def common(tmp_path_factory): return tmp_path_factory.mktemp('common')
"""


def marks(suite, keeper, *tests):
    suite(**{"rates.csv": "1", "data/a.txt": ""}, **{f"test_{at}": f"{HEAD}def test_0{test}\n" for at, test in enumerate(tests)})
    keeper.load()
    return [row["mark"] for row in keeper.rows()]


@pytest.mark.parametrize(
    ("coupled", "first", "later"),
    [
        (True, "(): open('rates.csv', 'w').close()", "(): assert open('rates.csv').read()"),
        (True, "(): save()", "(): assert load()"),
        (True, "(): os.remove('rates.csv')", "(): assert load()"),
        (True, "(): open('rates.csv', 'a').write('2')", "(): assert load() == '1'"),
        (True, "(): os.stat('../suite/data/stamp')", "(): open(HERE / 'data/stamp', 'w').close()"),
        (True, "(): (HERE / 'app.lock').touch()", "(): assert not os.path.exists('./app.lock')"),
        (True, "(): save()", "(): attempt = dispatch('rates.csv')"),
        (True, "(project): open('rates.csv', 'w').write(project.name)", "(): load()"),
        (True, "(project, build): (build / 'rates.csv').write_text('')", "(): load()"),
        (True, "(project): project.touch(); shutil.copy(project, 'rates.csv')", "(): load()"),
        (True, "(project): project.touch(); project = HERE; (project / 'rates.csv').touch()", "(): load()"),
        (True, "(request): request.addfinalizer((HERE / 'rates.csv').unlink)", "(): load()"),
        (True, "(): mode = 'w'; open('rates.csv', mode)", "(): load()"),
        (True, "(): how = 'w'; (HERE / 'rates.csv').open(how)", "(): load()"),
        (True, "(common): (common / 'rates.csv').touch()", "(common): (common / 'rates.csv').read_text()"),
        (False, "(project): (project / 'rates.csv').write_text('')", "(project): (project / 'rates.csv').open('w')"),
        (False, "(project): path = os.path.join(project(1).root, 'rates.csv'); open(path, mode='w')", "(): load()"),
        (False, "(common): open(common, 'w').write(open('rates.csv').read())", "(): load()"),
        (False, "(): assert open('rates.csv').read() == 'a'", "(): load()"),
        (False, "(): load()", "(): load()"),
        (False, "(tmp_path): save()", "(): 'other.csv'"),
        (False, "(): save()", "(tmp_path): tmp_path / 'rates.csv'"),
        (False, "(): open('data/a.txt', 'w')", "(): open('other/a.txt')"),
        (False, "(): open('out.txt', 'w').write('text/plain')", "(): len('text/plain')"),
        (False, "(): ['rates.csv'].remove('rates.csv')", "(): load()"),
    ],
)
def test_writer_and_reader_share_a_process(suite, keeper, coupled, first, later):
    assert marks(suite, keeper, first, "(): ...", later) == (["order", "", "order"] if coupled else ["", "", ""])


def test_too_many_readers_leave_only_the_writers_together(suite, keeper):
    writes = "(): open('rates.csv', 'w')"
    assert marks(suite, keeper, writes, writes, *["(): load()"] * 20) == ["order", "order", *[""] * 20]


@pytest.mark.parametrize(("home", "mark"), [("tempfile.mkdtemp()", ""), ("HERE", "order")])
def test_directory_of_a_base_class(suite, keeper, home, mark):
    text = f"{HEAD}class Base:\n    def setup_method(self): self.home = {home}\n"
    text += "class TestShop(Base):\n    def test_0(self): open(f'{self.home}/rates.csv', 'w')\n"
    suite(test_a=text, test_b=text)
    keeper.load()
    assert [row["mark"] for row in keeper.rows()] == [mark] * 2


@pytest.mark.parametrize(
    ("given", "written", "mark"),
    [("tempfile.mkdtemp()", "docs", ""), ("tempfile.mkdtemp()", "HERE", "order"), ("HERE", "docs", "order")],
)
def test_directory_of_a_decorator(suite, keeper, given, written, mark):
    decorator = f"import functools\ndef with_docs(test): return functools.wraps(test)(lambda self: test(self, {given}))\n"
    text = f"{HEAD}import unittest\nfrom decorators import with_docs\nclass TestShop(unittest.TestCase):\n    @with_docs\n"
    text += f"    def test_0(self, docs): open(os.path.join({written}, 'rates.csv'), 'w')\n"
    suite(decorators=HEAD + decorator, test_a=text, test_b=text)
    keeper.load()
    assert [row["mark"] for row in keeper.rows()] == [mark] * 2


@pytest.mark.parametrize(
    ("option", "count", "wanted"),
    [("-q", 201, {"order"}), ("-n2", 100, {"order"}), ("-n2", 101, {"test_a.py", "test_b.py"}), ("-n2", 201, {""})],
)
def test_n_divides_large_groups(suite, keeper, option, count, wanted):
    text = f"{HEAD}@pytest.mark.parametrize('number', range({count}))\ndef test_0(number): open('rates.csv', 'w')"
    suite(test_a=text, test_b=text)
    keeper.load(option)
    assert {row["mark"] for row in keeper.rows()} == wanted


def test_reading_a_source_prints_no_warning(suite, keeper):
    suite(test_a=r"def test_0(): open('rates.csv', 'w').write('\d')")
    keeper.load(env={"PYTHONWARNINGS": "always"})
    assert "<unknown>" not in keeper.finish()[1]


def test_generated_code_may_name_any_source(suite, keeper):
    code = "def test_0(): open('rates.csv', 'w')"
    text = f"exec(compile({code!r}, 'shop.txt', 'exec'))"
    suite(**{"shop.txt": "def test_0(\n"}, test_a=text, test_b=text)
    keeper.load()
    assert [row["mark"] for row in keeper.rows()] == ["order"] * 2
