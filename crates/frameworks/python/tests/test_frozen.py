"""Tests that the collector skips pytest's modules, and that no suite can tell."""

import sys

import pytest

pytestmark = pytest.mark.skipif(sys.implementation.name != "cpython", reason="only CPython can freeze objects")

ONE_SLOT = {"MUSTER_SLOTS": "1", "MUSTER_ONLY_WORKER": "1"}
# Each of these is the first use of `gc` in its process.
USES = {
    "objects": "assert any(each is pytest.main for each in gc.get_objects())",
    "referrers": "assert any(each is sys.modules for each in gc.get_referrers(sys.modules[__name__]))",
    "count": "assert gc.get_freeze_count() < 1000",
    "own freeze": "gc.freeze(); gc.collect(); assert gc.get_freeze_count() > 10_000",
    "no leak": "gc.collect(); gc.collect(); n = len(gc.get_objects()); gc.collect(); assert abs(len(gc.get_objects()) - n) < 100",
    "import": "from gc import collect; assert type(collect) is type(len) and '__getattr__' not in vars(gc)",
    "star": "space = {}; exec('from gc import *', space); assert 'get_objects' in space",
    "dir": "names = dir(gc); assert 'collect' in names and '__dir__' not in names",
    "missing": "assert type(gc) is type(sys) and not hasattr(gc, 'sweep') and not hasattr(gc, '__all__')",
    "mock": "patch = mock.patch('gc.collect'); assert patch.start() is gc.collect; patch.stop(); assert type(gc.collect) is type(len)",
    "replaced": "gc.get_referrers = 7; gc.collect(); assert gc.get_referrers == 7",
}


def test_no_use_of_the_collector_shows_frozen_objects(suite, keeper):
    tests = (f"def test_{name.replace(' ', '_')}(): {code}" for name, code in USES.items())
    suite(test_a="\n".join(("import gc, sys, pytest", "from unittest import mock", *tests)))
    results = {name: keeper.fork().run(name)[0] for name in keeper.load()}
    assert len(results) == len(USES)
    assert {name: result["message"] for name, result in results.items() if result["outcome"] != "passed"} == {}


@pytest.mark.parametrize(("env", "is_frozen"), [({}, True), (ONE_SLOT, False)])
def test_only_modules_of_pytest_are_frozen(suite, keeper, env, is_frozen):
    folder = suite(
        sitecustomize="from gc import get_objects",
        test_a=f"""
        import gc, pytest, sitecustomize
        def test_0(pytestconfig):
            assert gc.isenabled()
            found = set(map(id, sitecustomize.get_objects()))
            assert [id(each) in found for each in (test_0, pytestconfig, pytest.main)] == [True, True, {not is_frozen}]
        """,
    )
    assert keeper.run_all(env={**env, "PYTHONPATH": str(folder)}).results["test_a.py::test_0"]["outcome"] == "passed"


def test_garbage_from_loading_is_finalized_in_a_runner(suite, keeper):
    if pytest.version_tuple < (8, 4):
        pytest.skip("older versions do not collect at their end")
    folder = suite(
        test_a="""
        class Loop:
            def __del__(self): open("finalized", "w").close()
        kept = [Loop()]
        kept[0].itself = kept[0]
        def test_0(): kept.clear()
        """
    )
    names = keeper.load()
    runner = keeper.fork()
    runner.run(*names)
    assert runner.stop() == 0
    assert (folder / "finalized").exists()
