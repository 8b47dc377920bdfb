"""Tests that a runner finishes what Python would finish at its exit, and leaves the template's things alone."""

import importlib
import shelve
import sys
import zipfile

import pytest

# The first lines of a library, and its exit handler. `keep` is called by a test.
HANDLERS = {
    "loop": ("made = []\ndef keep(path): made.append(path)", "'Tidies.'\n    for path in list(made): os.rmdir(path)\n    made.clear()"),
    "stack": ("made = []\ndef keep(path): made.append(path)", "while made: os.rmdir(made.pop())"),
    "lazy": ("made = None\ndef keep(path): global made; made = path", "if made is not None: os.rmdir(made)"),
    "return": ("made = None\ndef keep(path): global made; made = path", "if not made: return\n    os.rmdir(made)"),
}
LIBRARIES = {name: f"{first}\n@atexit.register\ndef end():\n    {end}" for name, (first, end) in HANDLERS.items()} | {
    "method": """
class Folders:
    def __init__(self): self.made = set()
    def end(self):
        for path in self.made: os.rmdir(path)
folders = Folders()
keep = folders.made.add
atexit.register(folders.end)""",
    "exit stack": "stack = contextlib.ExitStack()\natexit.register(stack.close)\ndef keep(path): stack.callback(os.rmdir, path)",
    "multiprocessing": "from multiprocessing.util import Finalize\ndef keep(path): Finalize(None, os.rmdir, [path], exitpriority=0)",
}
POOLS = [
    "ThreadPoolExecutor(1); pool.submit(int).result()",
    "ProcessPoolExecutor(1); pool.submit(int).result()",
    "multiprocessing.Pool(1); pool.apply(int)",
    "multiprocessing.Manager()",
]


@pytest.mark.parametrize("kind", LIBRARIES)
def test_exit_handlers_remove_what_tests_have_made(suite, keeper, kind):
    folder = suite(
        library=f"import atexit, contextlib, os\n{LIBRARIES[kind]}",
        test_a="import os, library\ndef test_0(): os.mkdir('made'); library.keep('made')",
    )
    assert keeper.share(slots=1) == (0, "")
    assert keeper.results["test_a.py::test_0"]["outcome"] == "passed"
    assert not (folder / "made").exists()


@pytest.mark.parametrize(
    ("made", "end"),
    [
        ("['shared']", "for path in made: os.rmdir(path)"),
        ("[]", "for path in [*made, 'shared']: os.rmdir(path)"),
        ("[]", "for path in made: os.rmdir(path)\n    os.rmdir('shared')"),
        ("[]", "for path in made: os.rmdir(path)\n    else: os.rmdir('shared')"),
    ],
)
def test_what_was_made_while_loading_outlives_a_runner(suite, keeper, made, end):
    folder = suite(
        library=f"import atexit, os\nos.mkdir('shared')\nmade = {made}\n@atexit.register\ndef end():\n    {end}",
        test_a="import os, library\ndef test_0(): os.mkdir('made'); library.made.append('made')",
    )
    keeper.run_all()
    assert (folder / "shared").exists()
    assert keeper.finish() == (0, "")
    assert not (folder / "shared").exists()


@pytest.mark.parametrize("flushes", [True, False])
def test_buffered_log_records_are_written(suite, keeper, flushes):
    folder = suite(
        test_a=f"""
        import logging.handlers
        log = logging.getLogger("shop")
        log.addHandler(logging.handlers.MemoryHandler(99, target=logging.FileHandler("log"), flushOnClose={flushes}))
        log.warning("loaded")
        class Late(logging.NullHandler):
            def close(self): log.warning("closed")
        def test_0(): log.warning("sold"); log.addHandler(Late())
        """
    )
    keeper.run_all()
    assert (folder / "log").read_text() == "sold\nclosed\n" * flushes


def test_only_temporary_files_of_tests_are_removed(suite, keeper):
    folder = suite(
        **{"site-packages/library.py": "import tempfile\nkept = [tempfile.NamedTemporaryFile(dir='.', prefix='loaded')]"},
        test_a="import library, tempfile\ndef test_0(): library.kept.append(tempfile.NamedTemporaryFile(dir='.', prefix='tested'))",
    )
    assert keeper.run_all("-o", "pythonpath=site-packages").results["test_a.py::test_0"]["outcome"] == "passed"
    assert [path.name[:6] for path in folder.glob("????ed*")] == ["loaded"]


def test_archives_that_are_left_open_are_complete(suite, keeper):
    folder = suite(
        test_a="""
        import bz2, gzip, lzma, zipfile
        def test_0():
            global kept, archive
            kept = [module.open(module.__name__ + ".out", "wt") for module in (bz2, gzip, lzma)]
            for file in kept: file.write("sold")
            archive = zipfile.ZipFile(open("zip", "wb"), "w")
            archive.writestr("a", "sold")
        """
    )
    keeper.run_all()
    for name in ("bz2", "gzip", "lzma"):
        assert importlib.import_module(name).decompress((folder / f"{name}.out").read_bytes()) == b"sold"
    assert zipfile.Path(folder / "zip", "a").read_text() == "sold"


@pytest.mark.skipif(sys.version_info < (3, 10), reason="the collector does not know connections")
def test_a_database_that_is_left_open_loses_its_journal(suite, keeper):
    script = "pragma journal_mode = wal; create table a (b)"
    folder = suite(test_a=f"import sqlite3\ndef test_0(): global kept; kept = sqlite3.connect('shop.db'); kept.executescript({script!r})")
    assert keeper.run_all().results["test_a.py::test_0"]["outcome"] == "passed"
    assert [path.name for path in folder.glob("shop.*")] == ["shop.db"]


SERVER = """
import os
class Server:
    def __init__(self, name, part=None): self.name, self.parts = name, {"first": [part]}
    def __del__(self, open=open):
        with open("stopped", "a") as file: print(self.name, file=file)
class Proxy(Server): pass
kept = [Server("loaded")]
"""


def test_objects_of_tests_end_before_their_parts(suite, keeper):
    folder = suite(
        library=SERVER,
        conftest="import library\ndef pytest_configure_node(node): library.kept.append(library.Server('node'))",
        test_a="""
        from library import *
        def test_0():
            outer = Proxy("outer")
            outer.parts["second"] = Server("middle", Server("inner"))
            kept.append(outer)
        """,
    )
    assert keeper.run_all().results["test_a.py::test_0"]["outcome"] == "passed"
    assert (folder / "stopped").read_text().split() == ["outer", "middle", "inner"]
    assert keeper.finish() == (0, "")
    assert sorted((folder / "stopped").read_text().split()[3:]) == ["loaded", "node"]


def test_a_shelf_that_is_left_open_is_saved(suite, keeper):
    test = "global kept; kept = shelve.open('shop', writeback=True); kept['sold'] = []; kept['sold'].append(1)"
    folder = suite(test_a=f"import shelve\ndef test_0(): {test}")
    keeper.run_all()
    with shelve.open(str(folder / "shop")) as shelf:
        assert shelf["sold"] == [1]


@pytest.mark.parametrize(("kept", "message"), [("Till()", "ignored in Till.__del__"), ("gzip.open('/dev/full', 'w')", "close /dev/full")])
def test_an_error_at_the_end_is_shown(suite, keeper, kept, message):
    suite(test_a=f"import gzip\nclass Till:\n    def __del__(self): 1 / 0\ndef test_0(): global kept; kept = {kept}")
    runner = keeper.run_all()
    assert message in runner.stdio_text()
    assert keeper.finish()[0] == 0


def test_a_runner_waits_for_the_work_of_an_executor(suite, keeper):
    folder = suite(
        test_a="""
        import concurrent.futures, contextlib, os
        pool = concurrent.futures.ThreadPoolExecutor()
        def work():
            # Executors refuse work when Python exits.
            with contextlib.suppress(RuntimeError):
                while True: pool.submit(int).result()
            os.mkdir("done")
        def test_0(): pool.submit(work)
        """
    )
    assert keeper.share(slots=1) == (0, "")
    assert (folder / "done").exists()


@pytest.mark.parametrize("pool", POOLS)
@pytest.mark.parametrize("env", [{}, {"MUSTER_SLOTS": "1", "MUSTER_ONLY_WORKER": "1"}])
def test_an_idle_pool_ends_without_a_message(suite, keeper, pool, env):
    suite(test_a=f"from concurrent.futures import *\nimport multiprocessing\ndef test_0(): global pool; pool = {pool}")
    assert keeper.run_all(env=env).results["test_a.py::test_0"]["outcome"] == "passed"
    assert keeper.finish() == (0, "")


@pytest.mark.parametrize("env", [{}, {"MUSTER_SLOTS": "1", "MUSTER_ONLY_WORKER": "1"}])
def test_an_exit_handler_can_use_its_pool(suite, keeper, env):
    folder = suite(test_a="import atexit, multiprocessing, os\ndef test_0(): atexit.register(multiprocessing.Pool(1).map, os.mkdir, 'x')")
    keeper.run_all(env=env)
    assert (folder / "x").exists()


def test_an_executor_that_hangs_is_named(suite, keeper):
    suite(test_a="import concurrent.futures as futures, signal\ndef test_0(): futures.ThreadPoolExecutor(1, 'mail').submit(signal.pause)")
    assert keeper.share(slots=1) == (0, "muster: stopped what tests had left running: thread mail_0\n")
