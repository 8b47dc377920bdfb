"""Tests that the objects of a suite are still finalized when Python exits."""

import pytest

KEPT = {
    "finalizer": "Kept()",
    "generator": "generator(); next(loop.kept)",
    "expression": "(each for each in generator()); next(loop.kept)",
    "stream": "type('Stream', (io.IOBase,), dict(close=Kept.__del__))()",
}


@pytest.mark.parametrize("kind", KEPT)
def test_objects_of_the_suite_are_finalized(suite, keeper, kind):
    folder = suite(
        test_a=f"""
        import gc, io, os
        def done(open=os.open, write=os.write, flags=os.O_WRONLY | os.O_CREAT):
            write(open("done", flags), b"x")
        class Kept:
            def __del__(self, done=done): done()
        def generator(done=done):
            try: yield
            finally: done()
        class Loop: pass
        loop = Loop()
        loop.itself = loop
        def test_0():
            assert gc.isenabled()
            loop.kept = {KEPT[kind]}
        """
    )
    keeper.run_all(env={"MUSTER_SLOTS": "1", "MUSTER_ONLY_WORKER": "1"})
    assert keeper.finish()[0] == 0
    assert (folder / "done").read_text() == "x"


def test_a_suite_without_finalizers_is_not_freed(suite, keeper):
    folder = suite(
        test_a="import io\nclass Body(io.IOBase): pass\nkept = Body(), (each for each in 'ab')\ndef test_0(): pass",
        sitecustomize="import atexit, gc, pathlib\natexit.register(lambda: pathlib.Path('frozen').write_text(str(gc.get_freeze_count())))",
    )
    keeper.run_all(env={"MUSTER_SLOTS": "1", "MUSTER_ONLY_WORKER": "1", "PYTHONPATH": str(folder)})
    assert keeper.finish()[0] == 0
    assert int((folder / "frozen").read_text()) > 10_000


@pytest.mark.parametrize("opens", ["kept = open('log', 'a')", "kept = None"])
def test_forked_runner_flushes_files_left_open(suite, keeper, opens):
    folder = suite(
        test_a=f"""
        {opens}
        def test_0():
            global kept
            kept = kept or open("log", "a")
            kept.write("once")
        """
    )
    keeper.run_all()
    assert keeper.finish()[0] == 0
    assert (folder / "log").read_text() == "once"
