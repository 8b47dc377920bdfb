"""Tests that remembered lookups give pytest's own answers."""

import subprocess
import sys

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


def test_hooks_and_places_are_those_of_pytest(suite, keeper):
    files = {"__init__.py": "", "conftest.py": HOOK, "test_a.py": TESTS}
    folder = suite(**{f"{package}/{name}": text for package in "ab" for name, text in files.items()})
    subprocess.run([sys.executable, "-m", "pytest"], cwd=folder, check=True)
    wanted = (folder / "noted").rename(folder / "wanted").read_text()
    keeper.run_all()
    assert (folder / "noted").read_text() == wanted
