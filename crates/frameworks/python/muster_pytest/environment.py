"""The variables of the protocol, and who reads a worker's variables while there is no worker yet."""

import atexit
import functools
import os
import random
import sys
import tempfile
import uuid

import _pytest

from muster_pytest import anew, opened, shape
from muster_pytest.fork_aware import ForkAware
from muster_pytest.moved import Move
from muster_pytest.owners import Owners

_getpid = os.getpid
# None of these is for tests.
PRIVATE = (
    "MUSTER_RUNNER_SOCKET",
    "MUSTER_RUNNER_KEY",
    "MUSTER_RUNNER_ROLE",
    "MUSTER_RUNNER_ID",
    "MUSTER_RUNNER_DIR",
    "MUSTER_RUNNER_STDIO",
    "MUSTER_COLLECT_SOCKET",
    "MUSTER_ONE_PROCESS",
    "MUSTER_ONE_SLOT",
    "MUSTER_NO_FORK",
    "MUSTER_INDEPENDENT",
    "MUSTER_TEST_MS",
    "MUSTER_LAST_RUN",
    "MUSTER_LAST_TESTS",
    "MUSTER_HEAD_START_MS",
    "MUSTER_LIST_SHAPE",
    "MUSTER_BUNDLE",
    "MUSTER_BUNDLES",
    "MUSTER_END_CAN_FAIL",
    "MUSTER_REWRITES",
    "MUSTER_ONLY_WORKER",
    "MUSTER_DEFAULT_SLOTS",
    "MUSTER_FAILURES_MAX",
    "MUSTER_ORIGINAL_ROOT",
    "MUSTER_WORKER_ROOT",
)
# By which muster gives all processes of a run the same hashes, where the user has not; what tests start has its own.
HASH_SEED = "1597334677"
# By these a suite makes names, as of a database, that are one process's own.
OWN_NAMES = ((os, "getpid"), (tempfile, "mkdtemp"), (tempfile, "_mkstemp_inner"), (uuid, "uuid4"))
# Python's own files, pytest's, and muster's.
FOREIGN = tuple(os.path.dirname(os.path.abspath(file)) + os.sep for file in (os.__file__, _pytest.__file__, __file__))
# A suite that looks at these while it is loaded is not the same in all runners.
OF_A_WORKER = frozenset(("PYTEST_XDIST_WORKER", "PYTEST_XDIST_WORKER_COUNT", "MUSTER_SLOT"))


class Context:
    """What the keeper told this process; fields as in the table of the protocol."""

    def __init__(self, given):
        self.socket = given.get("MUSTER_RUNNER_SOCKET", "")
        self.key = given.get("MUSTER_RUNNER_KEY", "")
        self.role = given.get("MUSTER_RUNNER_ROLE", "collect")
        self.id = int(given.get("MUSTER_RUNNER_ID") or 0)
        self.directory = given.get("MUSTER_RUNNER_DIR", "")
        self.stdio = given.get("MUSTER_RUNNER_STDIO", "")
        self.collect = given.get("MUSTER_COLLECT_SOCKET", "")
        self.run = given.get("MUSTER_RUN_ID") or "muster"
        # Suites put it into names of databases, so it has the form of pytest-xdist's.
        self.uid = uuid.UUID(int=random.Random(os.fsencode(self.run)).getrandbits(128), version=4).hex
        self.slot = int(given.get("MUSTER_SLOT") or 0)
        # The user has asked for one slot, but another command hosts the run with more.
        self.keeps_one_slot = bool(given.get("MUSTER_ONE_SLOT"))
        self.slots = int(given.get("MUSTER_SLOTS") or 1)
        # Nobody has chosen that number, so the suite may.
        self.default_slots = bool(given.get("MUSTER_DEFAULT_SLOTS"))
        self.runners_max: int | None = None
        # For loading the suite. A process without a keeper has no slots.
        self.processors = self.slots if self.socket else os.cpu_count() or 1
        self.only_worker = bool(given.get("MUSTER_ONLY_WORKER"))
        # No other process will run tests of the suite.
        self.one_slot = self.keeps_one_slot or (given.get("MUSTER_SLOTS") == "1" and self.only_worker)
        self.alone = self.one_slot or bool(given.get("MUSTER_ONE_PROCESS"))
        self.no_fork = bool(given.get("MUSTER_NO_FORK"))
        # The user says that no test depends on another.
        self.independent = bool(given.get("MUSTER_INDEPENDENT"))
        # How long all tests took together in the last run; 0 if that is not known.
        self.test_s = int(given.get("MUSTER_TEST_MS") or 0) / 1000
        # The id of that run, and the number of its tests.
        self.last_run, self.last_tests = given.get("MUSTER_LAST_RUN", ""), int(given.get("MUSTER_LAST_TESTS") or 0)
        # For up to this time, only the first runner gets tests.
        self.head_start_ms = int(given.get("MUSTER_HEAD_START_MS") or 0) if self.role == "template" else 0
        # Tests that take less time together are not divided. 0 unless the run is new and local.
        self.quick_s = self.head_start_ms / 1000
        self.move = Move(given.get("MUSTER_ORIGINAL_ROOT", ""), given.get("MUSTER_WORKER_ROOT", ""))
        self.list_shape = shape.Listed(given.get("MUSTER_LIST_SHAPE", ""), self.move)
        # Whether the template writes a bundle of its reports.
        self.bundles = bool(given.get("MUSTER_BUNDLE")) and self.role in ("template", "runner")
        # For the role `report`: the paths of all bundles, as JSON.
        self.to_join = given.get("MUSTER_BUNDLES", "")
        # After so many failures the session is over, as pytest's --maxfail has it; 0: as that says. None: a test that fails may
        # be tried again or be quarantined, and only muster knows.
        told = given.get("MUSTER_FAILURES_MAX")
        self.failures_max = int(told) if told else None
        # Of a forked runner: what its processes are known by.
        self.cookie = ""
        # Of a forked runner: pairs of name and value that are its own; without a value, what must not be there.
        self.env = ()
        # Of the template: where temporary directories are.
        self.basetemp = None
        # Of a forked runner: processes that the template has started.
        self.children = ()
        # Of the template: its child that is muster's own; 0 without one.
        self.helper = 0

    @property
    def own_paths(self) -> tuple[str, ...]:
        """The files that muster keeps open in a runner begin with one of these."""
        return tuple(filter(None, (self.stdio, self.directory, os.devnull)))


def take():
    """Reads the variables and removes those that tests must not see."""
    context = Context(os.environ)
    for name in PRIVATE:
        os.environ.pop(name, None)
    if os.environ.get("PYTHONHASHSEED") == HASH_SEED:
        del os.environ["PYTHONHASHSEED"]
    return context


def give_slot(context):
    """The variables by which a test knows its slot: muster's, and those of pytest-xdist that suites already use."""
    os.environ["PYTEST_XDIST_WORKER"] = f"gw{context.slot}"
    os.environ["PYTEST_XDIST_WORKER_COUNT"] = str(context.slots)
    os.environ["PYTEST_XDIST_TESTRUNUID"] = context.uid
    give_place(context)


def follow_uid(context: Context, option: object) -> None:
    """`--testrunuid` replaces the one that is made from the run's id."""
    context.uid = getattr(option, "testrunuid", None) or context.uid
    if context.role == "runner":
        os.environ["PYTEST_XDIST_TESTRUNUID"] = context.uid


def set_variables(variables: "list[tuple[str, str | None]]") -> None:
    for name, value in variables:
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value


def give_place(context):
    """Muster's own variables of a slot."""
    os.environ["MUSTER_SLOT"] = str(context.slot)
    os.environ["MUSTER_SLOTS"] = str(context.slots)
    if context.cookie:
        os.environ["MUSTER_COOKIE"] = context.cookie
    set_variables(context.env)


class Watch:
    """Notes which of the suite's own files ask, while they are loaded, which worker they are in.

    What such a file concludes in the template would be true in every runner forked from it: such a suite is not
    forked. Installed plugins are not looked at; they know of workers by `config.workerinput`.
    """

    def __init__(self):
        self.readers = []
        self.asks_for_worker = False
        # Temporary directories and files that they made, each with the same sentence.
        self.folders = []
        # Why the process must not be forked, once that is known.
        self.against = None
        self.config_class = None
        self.option = self.option_class = None
        self.encode = os.environ.encodekey
        self.opened = None
        # What is to be called when Python exits.
        self.exits = []
        self.register = atexit.register
        self.owners = Owners(installed)
        self.fork_aware = ForkAware(installed)
        self.originals = []

    def start(self):
        self.owners.start()
        self.fork_aware.start()
        self.originals = [(module, name, getattr(module, name)) for module, name in OWN_NAMES]
        for module, name, original in self.originals:
            setattr(module, name, self.spy_on(original, name))
        encode = self.encode

        def register(function, /, *arguments, **options):
            self.exits.append(function)
            return self.register(function, *arguments, **options)

        atexit.register = register

        def spy(key):
            if key in OF_A_WORKER:
                self.note(key, sys._getframe(1))
            return encode(key)

        os.environ.encodekey = spy

    def spy_on(self, original, name):
        @functools.wraps(original)
        def spy(*arguments, **options):
            reader = reader_of(sys._getframe(1))
            names = reader is not None and gives_name(name, os.path.basename(reader.f_code.co_filename))
            made = original(*arguments, **options)
            if names and not installed(reader.f_code.co_filename):
                if name == "_mkstemp_inner":
                    self.folders.append((made[1], self.words("a temporary file", reader)))
                elif name == "mkdtemp":
                    self.folders.append((made, self.words(f"{name}()", reader)))
                else:
                    self.readers.append(self.words(f"{name}()", reader))
            return self.fork_aware.note_id(made, sys._getframe(1)) if name == "getpid" else made

        return spy

    def look_at_descriptors(self):
        """What is open from here on is the suite's."""
        self.opened = opened.Opened()

    def watch_config(self, config):
        """Also notes who looks for `config.workerinput`."""
        self.watch_cleanups(config)
        kind = type(config)
        if hasattr(kind, "__getattr__"):
            return

        def missing(instance, name):
            if name in ("workerinput", "workeroutput"):
                self.note(f"config.{name}", sys._getframe(1))
            raise AttributeError(f"{kind.__name__!r} object has no attribute {name!r}")

        kind.__getattr__ = missing
        self.config_class = kind

    def watch_cleanups(self, config) -> None:
        """The suite's own cleanups run only in the process that has added them. A runner would stop a server for all."""
        add = config.add_cleanup

        def add_cleanup(func) -> None:
            owner, caller = _getpid(), sys._getframe(1)
            if installed(caller.f_code.co_filename):
                hook = anew.hook_above(caller)
                return add(func if hook is None else lambda: (_getpid() == owner or hook not in self.owners.hooks) and func())
            self.exits.append(func)
            return add(lambda: _getpid() == owner and func())

        config.add_cleanup = add_cleanup

    def watch_option(self, option, answer):
        """Lets `answer` reply to questions about the distribution of tests."""

        def asked(name):
            def get(option):
                if name not in vars(option):
                    raise AttributeError(name)
                return answer(name, vars(option)[name], sys._getframe(1))

            return property(get, lambda option, value: vars(option).update({name: value}))

        class Asked(type(option)):
            dist, numprocesses = asked("dist"), asked("numprocesses")

        self.option, self.option_class = option, type(option)
        option.__class__ = Asked

    def kept_folders(self) -> "list[str]":
        """One that is gone by now was only for a look at what the system can do."""
        return [said for folder, said in self.folders if os.path.exists(folder)]

    def stop(self):
        self.readers += self.kept_folders()
        if self.option is not None:
            self.option.__class__ = self.option_class
        os.environ.encodekey = self.encode
        atexit.register = self.register
        for module, name, original in self.originals:
            setattr(module, name, original)
        self.owners.stop()
        self.fork_aware.stop()
        if self.config_class is not None:
            del self.config_class.__getattr__
            self.config_class = None

    def note(self, what, frame):
        reader = reader_of(frame)
        if reader is not None and installed(reader.f_code.co_filename):
            anew.noted.question(reader)
        elif reader is not None:
            self.asks_for_worker = True
            self.readers.append(self.words(what, reader))

    def words(self, what, reader):
        return f"{os.path.basename(reader.f_code.co_filename)}:{reader.f_lineno} asks for {what}"


def gives_name(function, file):
    """Whether a file that asks for such a value names something by it."""
    if file == "conftest.py" or function in ("mkdtemp", "_mkstemp_inner"):
        return True
    # An identifier that is random is a value in tests; a library that asks for its process does so to notice a fork.
    return function == "getpid" and (file.startswith("test") or file.endswith("_test.py"))


def reader_of(frame):
    while frame is not None and passes_on(frame.f_code.co_filename):
        frame = frame.f_back
    return frame


def passes_on(filename):
    """Whether a reader only reads for whoever called it: os.environ itself, and pytest-xdist's helpers."""
    if filename.startswith("<frozen"):
        return True
    folder, name = os.path.split(filename)
    return name in ("os.py", "_collections_abc.py", "tempfile.py", "uuid.py") or os.path.basename(folder) == "xdist"


def installed(filename):
    """Whether a file belongs to an installed package rather than to the suite."""
    # Each runner asks this for all modules, and `abspath` is slow.
    if ".." not in filename and ("/site-packages/" in filename or filename.startswith(FOREIGN)):
        return True
    parts = os.path.abspath(filename).split(os.sep)
    if "site-packages" in parts or "dist-packages" in parts or filename.startswith("<"):
        return True
    return os.path.abspath(filename).startswith(FOREIGN)
