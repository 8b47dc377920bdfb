"""A suite finds the main module and the stack of the command `pytest`."""

import pytest

SEEN = {
    "name of a program": """
        import argparse, sys
        def test_0(monkeypatch):
            assert argparse.ArgumentParser().prog == "pytest"
            monkeypatch.setattr(sys, "argv", ["/bin/shop", "--help"])
            assert argparse.ArgumentParser().prog == "shop"
        """,
    "no package": """
        import __main__
        def test_0(): assert __main__.__spec__ is None and __main__.__package__ is None
        """,
    "command of the shell": """
        import os, sys
        def test_0():
            assert os.environ["_"] == sys.argv[0] and sys.argv[0].endswith("pytest")
            assert getattr(sys, "orig_argv", sys.argv)[-len(sys.argv) :] == sys.argv
        """,
    "spawned child": """
        import concurrent.futures, multiprocessing
        def test_0():
            with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
                assert pool.submit(eval, "'_pytest' in __import__('sys').modules").result()
        """,
    "modules of frames": """
        import inspect, sys, types
        class Watched(types.ModuleType):
            def __getattr__(self, name): raise RuntimeError("all modules are searched")
        def modules(): return [inspect.getmodule(each.frame).__name__ for each in inspect.stack()]
        def test_0(monkeypatch):
            modules()
            with monkeypatch.context() as patch:
                patch.setitem(sys.modules, "watched", Watched("watched"))
                names = modules()
            assert not [name for name in names if "muster" in name]
        """,
}


@pytest.mark.parametrize("name", SEEN)
def test_a_test_sees_what_it_sees_in_pytest(suite, keeper, name):
    suite(test_a=SEEN[name])
    runner = keeper.run_all("-q", env={"_": "/bin/muster"})
    assert runner.results["test_a.py::test_0"]["outcome"] == "passed", runner.output_of("test_a.py::test_0")
