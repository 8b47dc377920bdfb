"""Tests that stay together because one changes a file of the project that another one names."""

import pytest

HEAD = """
import os, pathlib, shutil
HERE = pathlib.Path(__file__).parent
def save(): (HERE / 'rates.csv').write_text('')
def load(): return open('rates.csv').read()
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
