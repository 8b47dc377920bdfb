"""The cache for what the import of pytest compiles."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.skipif(sys.implementation.name != "cpython" or sys.version_info < (3, 11), reason="no cache")

# Prints what was compiled while the cache was in effect.
SCRIPT = r"""
import _sre, collections, dataclasses, re, sys
from muster_pytest import bytecode, generated
bytecode.HOME = sys.argv[1]
def spaces(): return [dict(vars(module)) for module in (_sre, collections, dataclasses, re._compiler)]
def make():
    re.purge()
    patterns = [re.compile(*each) for each in ([r'(?P<a>x)[ä-ü]'], [r'(?P<a>x)[ä-ü]', re.I], ['x'], [b'x'])]
    point = dataclasses.make_dataclass('Point', [('x', int, 1)], frozen=True)
    return patterns, patterns[1].match('XÖ').groupdict(), repr(point()), collections.namedtuple('Pair', 'a b')(1, 2).b
expected, before, compiled, parse = make(), spaces(), set(), re._parser.parse
sys.addaudithook(lambda event, _: event == 'compile' and compiled.add('code'))
re._parser.parse = lambda *words: compiled.add('patterns') or parse(*words)
with generated.cached():
    assert make() == expected
assert spaces() == before
print(*sorted(compiled))
"""


def compiled(home):
    env = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[1])}
    command = [sys.executable, "-bb", "-c", SCRIPT, home]
    return subprocess.run(command, env=env, stdout=subprocess.PIPE, text=True, check=True).stdout.split()


def test_only_a_missing_or_torn_cache_compiles(tmp_path):
    (tmp_path / "bytecode").mkdir()
    assert [compiled(tmp_path), compiled(tmp_path)] == [["code", "patterns"], []]
    (file,) = (tmp_path / "bytecode").iterdir()
    file.write_bytes(file.read_bytes()[:-9])
    assert [compiled(tmp_path), compiled(tmp_path)] == [["code", "patterns"], []]
