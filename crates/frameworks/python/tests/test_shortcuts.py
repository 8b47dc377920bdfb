"""Tests that remembered lookups give pytest's own answers."""

import re
import subprocess
import sys

import pytest

ADDRESS = re.compile(r"0x[0-9a-f]+")
HOOK = """
def pytest_runtest_call(item):
    with open('noted', 'a') as file: print(__name__, item.location, file=file)
"""
TESTS = """
import functools, pytest
def test_plain(request): pass
def test_registers(request):
    class Late:
        def pytest_runtest_call(self, item):
            with open('noted', 'a') as file: print('late', item.name, file=file)
    request.config.pluginmanager.register(Late())
@functools.wraps(test_plain)
def test_wrapped(request): pass
def test_placed(): pass
test_placed.place_as = test_registers
class TestA:
    @pytest.mark.parametrize('n', 'ab')
    def test_method(self, n): pass
"""
FAILURES = """
import json, os, pytest
@pytest.fixture
def broken(): json.loads('{')
def test_setup(broken): pass
def test_setup_again(broken): pass
def test_chained():
    try: json.loads('[')
    except ValueError as error: raise KeyError from error
def test_generated(): exec('1 / 0')
def test_relative(monkeypatch):
    monkeypatch.chdir(os.path.dirname(pytest.__file__) + '/../_pytest')
    exec(compile('1 / 0', 'main.py', 'exec'))
def test_present():
    open('made.py', 'w').write('def f(): 1 / 0')
    exec(compile('def f(): 1 / 0', os.path.abspath('made.py'), 'exec'), globals())
    f()
def test_removed():
    os.remove('made.py')
    f()
"""
NOTE_FAILURES = """
import os
def pytest_runtest_logreport(report, path=os.path.abspath('noted')):
    if report.failed:
        with open(path, 'a') as file: print(report.longrepr, file=file)
"""
WRAPPED = """
import functools, pytest
@lambda fixture: functools.wraps(fixture)(lambda: 0)
@pytest.fixture
def hidden(): pass
class Angry:
    def __get__(self, *_): raise ValueError
class Touchy:
    __wrapped__ = Angry()
class TestA:
    @staticmethod
    @pytest.fixture
    def static(): pass
    def test_0(self): pass
"""
NOTE_WARNINGS = """
def pytest_warning_recorded(warning_message):
    with open('noted', 'a') as file: print(warning_message.message, file=file)
"""


def test_tracebacks_are_those_of_pytest(suite, keeper):
    folder = suite(test_a=FAILURES, conftest=NOTE_FAILURES)
    assert subprocess.run([sys.executable, "-m", "pytest"], cwd=folder, check=False).returncode == 1
    wanted = (folder / "noted").rename(folder / "wanted").read_text()
    keeper.run_all()
    keeper.finish()
    assert wanted.count("ZeroDivisionError: division") == 4
    assert ADDRESS.sub("", (folder / "noted").read_text()) == ADDRESS.sub("", wanted)


def test_hooks_and_places_are_those_of_pytest(suite, keeper):
    files = {"__init__.py": "", "conftest.py": HOOK, "test_a.py": TESTS}
    folder = suite(**{f"{package}/{name}": text for package in "ab" for name, text in files.items()})
    subprocess.run([sys.executable, "-m", "pytest"], cwd=folder, check=True)
    wanted = (folder / "noted").rename(folder / "wanted").read_text()
    keeper.run_all()
    assert (folder / "noted").read_text() == wanted


def test_wrapped_fixtures_get_the_warnings_of_pytest(suite, keeper):
    folder = suite(test_a=WRAPPED, conftest=NOTE_WARNINGS)
    subprocess.run([sys.executable, "-m", "pytest"], cwd=folder, check=True)
    if not (folder / "noted").exists():
        pytest.skip("this pytest does not warn of wrapped fixtures")
    wanted = (folder / "noted").rename(folder / "wanted").read_text()
    keeper.load()
    assert "'hidden'" in wanted and "'static'" in wanted
    assert (folder / "noted").read_text() == wanted
