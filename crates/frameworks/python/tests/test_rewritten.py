"""Tests the cache of rewritten modules, and the processes that fill it."""

import shutil

import pytest
from keeper import PLUGIN, Keeper

# Notes each module that pytest compiles, and whether the process that collects does it.
SPY = """
import os, sys
def note(event, arguments, first=os.getpid()):
    if event == "compile" and isinstance(arguments[0], bytes) and os.path.basename(arguments[1] or "").startswith("test_"):
        with open("compiled", "a") as file:
            file.write(os.path.basename(arguments[1]) + (" here\\n" if os.getpid() == first else " ahead\\n"))
sys.addaudithook(note)
"""
LARGE = "# " + "large " * 2_000 + "\ndef test_0(): assert 1 + 1 == 2"


@pytest.fixture
def cache(tmp_path):
    shutil.copytree(PLUGIN, tmp_path / "plugins/pytest-1/muster_pytest")
    (tmp_path / "plugins/rewritten").mkdir()
    return tmp_path / "plugins/rewritten"


@pytest.fixture
def run(suite, cache):
    """Runs the suite. Returns the messages of its tests, or else pytest's complaints, and what was compiled."""
    folder = suite(sitecustomize=SPY)

    def once(*arguments, **variables):
        (folder / "compiled").write_text("")
        env = {"PYTHONPATH": str(folder), "PYTHONDONTWRITEBYTECODE": "1", "MUSTER_SLOTS": "2", **variables}
        with Keeper(folder) as keeper:
            keeper.plugin = cache.parent / "pytest-1/muster_pytest"
            names = keeper.load(*arguments, env=env)
            said = [message["text"] for message in keeper.listing if message["type"] == "problem"]
            if names:
                runner = keeper.serve() if keeper.ready().get("whole") else keeper.fork()
                said = [result.get("message", "") for result in runner.run(*names)]
                assert runner.stop() == 0
                keeper.finish()
        return said, (folder / "compiled").read_text().splitlines()

    return once


def test_module_is_rewritten_once_until_it_changes(suite, run):
    suite(test_a="def test_0(): assert 1 + 1 == 3")
    assert run() == (["assert (1 + 1) == 3"], ["test_a.py here"])
    assert run() == (["assert (1 + 1) == 3"], [])
    suite(test_a="def test_0(): assert 1 + 1 == 4")
    assert run() == (["assert (1 + 1) == 4"], ["test_a.py here"])


def test_pytest_still_writes_its_own_cache(suite, run):
    folder = suite(test_a="def test_0(): pass")
    run()
    assert not (folder / "__pycache__").exists()
    assert run(PYTHONDONTWRITEBYTECODE="") == ([""], [])
    assert run(MUSTER_SLOTS="1", MUSTER_ONLY_WORKER="1") == ([""], [])


def test_one_slot_uses_no_cache(suite, run):
    suite(test_a="def test_0(): pass")
    run()
    assert run(MUSTER_SLOTS="1", MUSTER_ONLY_WORKER="1") == ([""], ["test_a.py here"])


@pytest.mark.parametrize("damage", [lambda data: b"", lambda data: data[:-9], lambda data: data.replace(b"test_0", b"test_1")])
def test_damaged_entry_is_made_again(suite, run, cache, damage):
    suite(test_a="def test_0(): pass")
    run()
    for entry in cache.iterdir():
        entry.write_bytes(damage(entry.read_bytes()))
    assert run() == ([""], ["test_a.py here"])
    assert run() == ([""], [])


def test_unusable_entry_costs_only_time(suite, run, cache):
    suite(test_a="def test_0(): pass")
    run()
    for entry in list(cache.iterdir()):
        entry.unlink()
        entry.mkdir()
    assert run() == ([""], ["test_a.py here"])


@pytest.mark.parametrize("body, complaint", [("assert (0, 'never')", "always true"), ("id is 1", "literal"), ("assert =", "syntax")])
def test_complaints_come_in_every_run(suite, run, body, complaint):
    suite(test_a=f"def test_0(): {body}")
    run()
    plain, _ = run("-W", "error", MUSTER_SLOTS="1", MUSTER_ONLY_WORKER="1")
    assert complaint in plain[0]
    assert run("-W", "error")[0] == plain


def test_options_that_change_the_code_count(suite, run):
    suite(test_a="def test_0(): assert 1", conftest="def pytest_assertion_pass(): raise KeyError('hook')")
    assert run()[0] == [""]
    assert run("-o", "enable_assertion_pass_hook=true")[0] == ["KeyError: 'hook'"]
    suite(test_a="def test_0(): 1 / __debug__")
    assert run()[0] == [""]
    assert "ZeroDivisionError" in run(PYTHONOPTIMIZE="1")[0][0]


@pytest.mark.parametrize("name", ["rewrite_asserts", "AssertionRewriter.run"])
def test_changed_rewriter_gets_every_module(suite, run, name):
    suite(test_a="def test_0(): assert 1 + 1 == 3")
    run()
    suite(conftest=f"from _pytest.assertion import rewrite\nrewrite.{name} = lambda *arguments: None")
    assert run()[0] == ["AssertionError"]


def test_tests_see_the_function_of_pytest(suite, run):
    suite(test_a="from _pytest.assertion import rewrite\ndef test_0(): assert rewrite._rewrite_test.__module__ == rewrite.__name__")
    assert run()[0] == [""]


def test_helper_rewrites_unseen(suite, run):
    # Only the helper can end this wait, when it has reached the first module of the list.
    wait = """
    import os, pytest
    pytest.raises(ChildProcessError, os.wait)
    while "test_b.py" not in open("compiled").read():
        os.sched_yield()
    """
    folder = suite(test_a=LARGE, test_z=LARGE, conftest=wait, **{"sub/test_b.py": LARGE, "build/test_c.py": LARGE})
    assert run() == (["", "", ""], ["test_z.py ahead", "test_a.py ahead", "test_b.py ahead"])
    assert not list(folder.rglob("__pycache__"))


def test_helpers_share_the_modules(suite, run):
    names = [f"test_{number}" for number in range(8)]
    suite(**dict.fromkeys(names, LARGE))
    said, compiled = run(MUSTER_SLOTS="4")
    assert (said, sorted(line.partition(".")[0] for line in compiled)) == ([""] * 8, names)


def test_suite_may_remove_what_the_cache_uses(suite, run):
    suite(test_a="def test_0(): pass", conftest="import select, fcntl\ndel select.poll, fcntl.flock")
    assert run()[0] == [""]


def test_oldest_entries_go_when_it_is_full(suite, run, cache):
    with (cache / "old").open("wb") as old:
        old.truncate(256 << 20)
    suite(test_a="def test_0(): pass")
    run()
    assert not (cache / "old").exists()
    assert run()[1] == []
