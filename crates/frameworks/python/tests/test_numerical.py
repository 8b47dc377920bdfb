"""Suites with numerical libraries, which have their own threads."""

import os
import sys

import pytest

pytestmark = pytest.mark.skipif(sys.implementation.name != "cpython", reason="these libraries have no builds for it")
needs_processors = pytest.mark.skipif(os.cpu_count() < 2, reason="one processor needs no pool")
TWO_SLOTS = {"MUSTER_SLOTS": "2", "MUSTER_ONLY_WORKER": "1"}
POOL = """
import os, time, numpy, pytest, threadpoolctl
(BLAS,) = threadpoolctl.ThreadpoolController().select(internal_api="openblas").lib_controllers
ALL, SQUARE = BLAS.num_threads, numpy.ones((400, 400))
def multiply_until(is_done):
    while not is_done(): SQUARE @ SQUARE
def test_heavy():
    keeps_all = os.getenv("OPENBLAS_NUM_THREADS") or os.path.exists("is a check")
    multiply_until(lambda: BLAS.num_threads < ALL or (keeps_all and time.process_time() - time.thread_time() > 0.2))
    open("is a check", "w").close()
def test_has_all(): assert BLAS.num_threads == ALL
"""


@pytest.fixture(autouse=True)
def nothing_chosen(monkeypatch):
    for name in [name for name in os.environ if name.startswith(("OMP_", "OPENBLAS_", "GOTO_"))]:
        monkeypatch.delenv(name)


def begin(keeper, slot, name):
    runner = keeper.fork(slot, 2)
    runner.until("want")
    runner.give(f"test_a.py::{name}")
    runner.channel.send("drained")
    return runner


def test_libraries_of_pandas_work_after_a_fork(suite, keeper):
    suite(
        test_a="""
        import numexpr, numpy, pyarrow, pyarrow.compute
        THREADS = numexpr.get_num_threads()
        def test_numexpr():
            assert numexpr.evaluate("a + a", {"a": numpy.ones(10**6)}).sum() == 2 * 10**6
            assert numexpr.get_num_threads() == THREADS
        def test_arrow():
            numbers = pyarrow.array(range(10**5), memory_pool=pyarrow.jemalloc_memory_pool())
            assert pyarrow.compute.max(numbers).as_py() == 10**5 - 1
        """
    )
    names = keeper.load()
    assert [result["outcome"] for result in keeper.fork().run(*names)] == ["passed"] * 2


@pytest.mark.parametrize("loading", ["", "test_0()"])
def test_polars_is_forked_until_its_pool_runs(suite, keeper, loading):
    suite(test_a=f"import polars\ndef test_0(): assert polars.LazyFrame(dict(a=[2, 1])).sort('a').collect()[0, 0] == 1\n{loading}")
    assert keeper.share(slots=1)[0] == 0
    assert (keeper.said("done")["fork"], keeper.results["test_a.py::test_0"]["outcome"]) == (not loading, "passed")


def test_other_threads_beside_them_forbid_a_fork(suite, keeper):
    suite(test_a="import _thread, time, numexpr, pyarrow\n_thread.start_new_thread(time.sleep, (60,))\ndef test_0(): pass")
    keeper.load()
    assert "a library has started threads" in keeper.said("done")["why"]


@pytest.mark.parametrize(("setup", "count"), [("", 2), ("seed(1)", 1), ("set_state(RandomState(1).get_state())", 1)])
def test_random_numbers_differ_unless_they_have_a_seed(suite, keeper, setup, count):
    suite(test_a=f"from numpy.random import *\n{setup}\ndef test_0(): raise ValueError(rand())")
    (name,) = keeper.load()
    assert len({keeper.fork(slot, 2).run(name)[0]["message"] for slot in range(2)}) == count


@pytest.mark.parametrize(("given", "seen"), [({}, "PASSIVE"), ({"OMP_WAIT_POLICY": "ACTIVE"}, "ACTIVE"), ({"MUSTER_SLOTS": "1"}, "None")])
def test_idle_threads_sleep_with_several_slots(suite, keeper, given, seen):
    suite(test_a="import os, pytest\n@pytest.mark.parametrize('seen', [os.getenv('OMP_WAIT_POLICY')])\ndef test_0(seen): pass")
    assert keeper.load(env=TWO_SLOTS | given) == [f"test_a.py::test_0[{seen}]"]


@needs_processors
def test_long_tests_share_threads_and_the_last_gets_all(suite, keeper):
    more = """
def test_short(): multiply_until(lambda: BLAS.num_threads < ALL and os.path.exists("shared"))
def test_long():
    multiply_until(lambda: BLAS.num_threads < ALL)
    os.mkdir("shared")
    multiply_until(lambda: BLAS.num_threads == ALL)
"""
    suite(test_a=POOL + more)
    keeper.load(env=TWO_SLOTS)
    for runner in [begin(keeper, 0, "test_short"), begin(keeper, 1, "test_long")]:
        assert runner.until("result")["outcome"] == "passed"
        runner.stop()
    assert "set OPENBLAS_NUM_THREADS" in keeper.finish()[1]


@needs_processors
def test_session_fixtures_share_threads(suite, keeper):
    more = """
@pytest.fixture(scope="session")
def model(): multiply_until(lambda: BLAS.num_threads < ALL)
def test_model(model): pass
def test_busy(): multiply_until(bool)
"""
    suite(test_a=POOL + more)
    keeper.load(env=TWO_SLOTS)
    begin(keeper, 1, "test_busy")
    assert keeper.fork(0, 2).run("test_a.py::test_model", others=True)[0]["outcome"] == "passed"


@needs_processors
@pytest.mark.parametrize("chosen", [{}, {"OPENBLAS_NUM_THREADS": str(os.cpu_count())}])
def test_failure_with_fewer_threads_is_checked_with_all(suite, keeper, chosen):
    suite(test_a=POOL + "def test_busy():\n    while True: pass")
    heavy, has_all, _ = keeper.load(env=TWO_SLOTS | chosen)
    begin(keeper, 1, "test_busy").until("start")
    result = keeper.fork(0, 2).run(heavy, has_all)[1]
    assert (result["outcome"], result.get("collided")) == (("passed", None) if chosen else ("failed", True))
    assert keeper.fork(0, 2).run(has_all, in_order=True)[0]["outcome"] == "passed"


def test_threads_of_another_library_change_nothing(suite, keeper):
    more = """
def test_other():
    import numexpr
    numexpr.set_num_threads(2)
    while time.process_time() - time.thread_time() < 0.2: numexpr.evaluate("sin(SQUARE)")
"""
    suite(test_a=POOL + more)
    _, has_all, other = keeper.load(env=TWO_SLOTS)
    assert [result["outcome"] for result in keeper.fork(0, 2).run(other, has_all)] == ["passed"] * 2
