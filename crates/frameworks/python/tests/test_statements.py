"""Tests that tracebacks show pytest's own statements, although each file is parsed once."""

import importlib
import sys
import textwrap

import pytest
from _pytest._code.source import Source, getstatementrange_ast
from keeper import PLUGIN

BLOCKS = """
@first(
    1)
@second
class A:
    async def f(self):
        async with a as b, \\
                c as d:
            x = (lambda: 1
                 if y else 2)  # comment

        for x in y:
            pass
        else:
            pass
try:
    a()
except (A,
        B):
    b()
else:
    c()
finally:
    d()
if a: b
elif c:
    d
"""
MATCH = "match a:\n    case [1,\n          2]:\n        b\n    case _:\n        c\n"

NEW_SYNTAX = pytest.mark.skipif(sys.version_info < (3, 10), reason="needs match")


@pytest.fixture
def statements(monkeypatch):
    monkeypatch.syspath_prepend(PLUGIN.parent)
    return importlib.import_module("muster_pytest.statements")


@pytest.mark.parametrize("text", [BLOCKS.strip(), pytest.param(MATCH, marks=NEW_SYNTAX), textwrap], ids=["blocks", "match", "textwrap"])
def test_each_line_has_the_statement_of_pytest(statements, text):
    source, remembered = Source(text), statements.remembered(getstatementrange_ast)
    for line in [*range(len(source))] * 2:
        assert remembered(line, source)[1:] == getstatementrange_ast(line, source)[1:]


def test_file_is_parsed_again_above_the_limit(statements, monkeypatch):
    monkeypatch.setattr(statements.limits, "TRACEBACK_SOURCE_CHARS_MAX", 10)
    remembered = statements.remembered(getstatementrange_ast)
    first, second, third, again = (remembered(0, Source(text))[0] for text in ("a = 1", "a = 1", "b = 22", "a = 1"))
    assert first is second
    assert again is not first and again is not third


def test_failures_share_a_parse_until_the_file_changes(ran):
    runner = ran(
        shop="# shop\ndef buy():\n    raise KeyError(\n        'old')\n",
        conftest="""
        import ast
        parse = ast.parse
        def counting(text, *more):
            if text.startswith('# shop'): open('parsed', 'a').write('x')
            return parse(text, *more)
        def pytest_runtest_setup(): ast.parse = counting
        """,
        test_a="""
        import linecache, pathlib, shop
        def test_a(): shop.buy()
        def test_b(): shop.buy()
        def test_changed():
            pathlib.Path(shop.__file__).write_text("# shop\\ndef buy():\\n    raise KeyError('new')\\n    other = 1\\n")
            linecache.clearcache()
            shop.buy()
        """,
    )
    assert "'old')" in runner.output_of("test_a.py::test_b").partition("E ")[0]
    changed = runner.output_of("test_a.py::test_changed")
    assert ">       raise KeyError('new')\nE " in changed
    assert (runner.keeper.suite / "parsed").read_text() == "xx"
