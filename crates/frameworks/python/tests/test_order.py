"""Tests that are listed as one group because their order counts."""

import pytest


def marks(keeper):
    return {row["item"]: row["mark"] for row in keeper.rows()}


def test_tests_that_depend_on_each_other_are_one_group(suite, keeper):
    pytest.importorskip("pytest_dependency")
    suite(
        test_a="""
        import pytest
        @pytest.mark.dependency
        def test_0(): pass
        @pytest.mark.dependency(depends=["test_0"])
        def test_1(): pass
        """,
        test_b="def test_2(): pass\n",
    )
    keeper.load("-p", "pytest_dependency")
    assert marks(keeper) == {"test_a.py::test_0": "test_a.py", "test_a.py::test_1": "test_a.py", "test_b.py::test_2": ""}


def test_files_that_depend_on_each_other_are_one_group(suite, keeper):
    pytest.importorskip("pytest_dependency")
    suite(
        test_a="import pytest\n@pytest.mark.dependency\ndef test_0(): pass\n",
        test_b="""
        import pytest
        @pytest.mark.dependency(depends=["test_a.py::test_0"], scope="session")
        def test_1(): pass
        """,
        test_c="def test_2(): pass\n",
    )
    keeper.load("-p", "pytest_dependency")
    assert list(marks(keeper).values()) == ["order", "order", ""]


def test_numbers_that_order_the_session_make_one_group(suite, keeper):
    text = "import pytest\n@pytest.mark.order({})\ndef test_{}(): pass\n"
    suite(
        **{"pytest.ini": "[pytest]\nmarkers = order\n"},
        test_a=text.format(2, 0),
        test_b=text.format(1, 1),
        test_c="def test_2(): pass\n",
    )
    keeper.load()
    assert list(marks(keeper).values()) == ["order", "order", ""]


def test_a_test_that_others_name_is_in_their_group(suite, keeper):
    suite(
        **{"pytest.ini": "[pytest]\nmarkers = order\n"},
        test_a="def test_0(): pass\n",
        test_b="import pytest\n@pytest.mark.order(after='test_a.py::test_0')\ndef test_1(): pass\n",
    )
    keeper.load()
    assert list(marks(keeper).values()) == ["order", "order"]


def test_classes_with_incremental_tests_are_groups(suite, keeper):
    suite(
        **{"pytest.ini": "[pytest]\nmarkers = incremental\n"},
        test_a="""
        import pytest
        @pytest.mark.incremental
        class TestUser:
            def test_0(self): pass
            def test_1(self): pass
        def test_2(): pass
        """,
    )
    keeper.load()
    assert list(marks(keeper).values()) == ["test_a.py::TestUser", "test_a.py::TestUser", ""]


def test_files_of_a_collector_of_the_suite_are_groups(suite, keeper):
    suite(
        **{"steps.txt": "one\ntwo\n"},
        conftest="""
        import pytest
        class Step(pytest.Item):
            def runtest(self): pass
            def reportinfo(self): return self.path, 0, self.name
        class Steps(pytest.File):
            def collect(self):
                for name in self.path.read_text().split():
                    yield Step.from_parent(self, name=name)
        def pytest_collect_file(parent, file_path):
            if file_path.name == "steps.txt":
                return Steps.from_parent(parent, path=file_path)
        """,
        test_a="def test_0(): pass\n",
    )
    keeper.load()
    assert sorted(marks(keeper).values()) == ["", "steps.txt", "steps.txt"]


@pytest.mark.parametrize(
    ("coupled", "text"),
    [
        (True, "IDS = {}\ndef test_0(): IDS['a'] = 1\ndef test_1(): IDS or pytest.skip()"),
        (True, "last = None\ndef test_0():\n    global last\n    last = 1"),
        (True, "@pytest.mark.parametrize('n', 'ab')\ndef test_0(n): open('out.txt', 'w').close()"),
        (True, "import sqlite3\nDB = 'a.db'\n@pytest.fixture\ndef db(): sqlite3.connect(DB)\ndef test_0(db): ...\ndef test_1(db): ..."),
        (True, "@pytest.fixture(scope='module')\ndef seen():\n    found = []\n    yield found\n    assert found\ndef test_0(seen): ..."),
        (True, "@pytest.fixture(scope='module')\ndef ids(): return {}\ndef test_0(ids): ..."),
        (True, "def test_0(): pytest.token = 1"),
        (True, "@pytest.mark.parametrize('test_step', 'ab')\ndef test_0(test_step): ..."),
        (True, "class TestA:\n    def setup_method(self): open('a.txt', 'w')\n    def test_0(self): ...\n    def test_1(self): ..."),
        (True, "class Base:\n    seen = []\n    def test_0(self): self.seen.append(1)\nclass TestA(Base): ...\nclass TestB(Base): ..."),
        (True, "class TestA:\n    s = {}\n    def test_0(self): self.s\n    class TestB:\n        def test_1(self): TestA.s[1] = 2"),
        (True, "import os\ndef test_0(): os.environ['ID'] = '1'\ndef test_1(): os.getenv('ID') or pytest.skip()"),
        (True, "class S: id = None\ndef test_0(): S.id = 1\n@pytest.fixture\ndef id(): S.id or pytest.skip()\ndef test_1(id): ..."),
        (True, "import shutil\n@pytest.fixture(scope='module')\ndef out(): shutil.rmtree('out', True)\ndef test_0(out): ..."),
        (True, "def reset(p): shutil.rmtree(p)\n@pytest.fixture(scope='module')\ndef out(): reset('out')\ndef test_0(out): ..."),
        (False, "def reset(p): shutil.rmtree(p)\n@pytest.fixture(scope='module')\ndef out(): yield; reset(new)\ndef test_0(out): ..."),
        (False, "def reset(): shutil.rmtree(mkdtemp())\n@pytest.fixture(scope='module')\ndef out(): reset()\ndef test_0(out): ..."),
        (True, "import logging\n@pytest.mark.parametrize('n', 'ab')\ndef test_0(n): logging.FileHandler('run.log', mode='w')"),
        (True, "import os\ndef test_0(): train('a.bin')\ndef test_1(): os.path.exists('a.bin') or pytest.skip()"),
        (True, "@pytest.fixture\ndef c(): ...\ndef test_0(c): c['id'] = 1\ndef test_1(c): c['id'] or pytest.skip()"),
        (True, "import shutil\n@pytest.mark.parametrize('n', 'ab')\ndef test_0(n): shutil.copy('a.ini', 'a.ini.bak')"),
        (False, "import shutil\n@pytest.mark.parametrize('n', 'ab')\ndef test_0(n): shutil.copy('a.ini', n)"),
        (False, "@pytest.fixture\ndef c(): ...\ndef test_0(c): c.size = c.json\ndef test_1(c): c.json or pytest.skip()"),
        (False, "import os\ndef test_0(): os.getenv('CI') or pytest.skip(); os.getenv('ID')\ndef test_1(): os.environ['ID'] = '1'"),
        (False, "import shutil\n@pytest.fixture(scope='module')\ndef out():\n    yield\n    shutil.rmtree(new)\ndef test_0(out): ..."),
        (False, "class Base:\n    options = {}\n    def test_0(self): self.options\nclass TestA(Base): ...\nclass TestB(Base): ..."),
        (False, "@pytest.fixture(scope='module')\ndef ids(): return dict(a=1)\ndef test_0(ids): ..."),
        (False, "NAMES = ['a']\nUNUSED = []\ndef test_0(): assert NAMES"),
        (False, "def test_0(): open('a.txt', 'w').close()\ndef test_1(): open('b.txt', 'w').close()"),
        (False, "@pytest.mark.parametrize('n', 'ab')\ndef test_0(n): open('in.txt').close()"),
        (False, "@pytest.mark.parametrize('n', 'ab')\ndef test_0(n, tmp_path): (tmp_path / 'out.txt').write_text(n)"),
    ],
)
def test_tests_that_share_a_variable_or_a_file_are_one_group(suite, keeper, coupled, text):
    suite(test_a=f"import pytest\n{text}\n")
    keeper.load()
    assert set(marks(keeper).values()) == {"test_a.py" if coupled else ""}


@pytest.mark.parametrize(
    ("writes", "reads"),
    [
        ("state.DATA['id'] = 2", "state.DATA['id'] == 2 or pytest.skip()"),
        ("state.token = 1", "assert state.token"),
        ("state.IDS.append(1)", "assert IDS"),
    ],
)
def test_files_that_share_a_value_are_one_group(suite, keeper, writes, reads):
    test = "import pytest, state\nfrom state import IDS\ndef test_0(): {}\n".format
    suite(state="DATA = {'id': 1}\nIDS = []\ntoken = None\n", test_a=test(writes), test_b=test("pass"), test_c=test(reads))
    keeper.load()
    assert list(marks(keeper).values()) == ["order", "", "order"]


def test_users_of_xprocess_are_one_group(suite, keeper):
    uses = "def test_0(xprocess): pass\n"
    suite(conftest="import pytest\n@pytest.fixture\ndef xprocess(): pass\n", test_a=uses, test_b="def test_0(): pass\n", test_c=uses)
    keeper.load()
    assert list(marks(keeper).values()) == ["order", "", "order"]


def test_files_that_write_the_same_file_are_one_group_unless_marked(suite, keeper):
    writes = "def test_0(): open('out.txt', 'w').close()\n"
    suite(test_a=writes, test_b="def test_0(): pass\n", test_c=writes, test_d=f"import pytest\n@pytest.mark.xdist_group('d')\n{writes}")
    keeper.load()
    assert list(marks(keeper).values()) == ["order", "", "order", "d"]


@pytest.mark.parametrize("test", ["def test_{}(snapshot): pass", "class Test{}(snapshottest.TestCase):\n    def test(self): pass"])
def test_file_of_snapshottest_stays_in_one_process(suite, keeper, test):
    """Each process would write the file's new snapshots over those of the others."""
    plugin = "import pytest, unittest\nclass TestCase(unittest.TestCase): pass\n@pytest.fixture\ndef snapshot(): pass\n"
    tests = "\n".join(("import snapshottest", test.format(0), test.format(1)))
    suite(**{"site-packages/snapshottest.py": plugin}, conftest="pytest_plugins = ['snapshottest']", test_a=tests)
    keeper.load("-o", "pythonpath=site-packages")
    first, second = (row["mark"] for row in keeper.rows())
    assert first and first == second
