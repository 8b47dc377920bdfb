"""What of the user's options muster does itself, ignores, or leaves to pytest alone."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Mapping

import pytest

# Attribute of `config.option`, and how the user knows it: what only pytest itself can do.
REFUSED = (
    ("version", "--version"),
    ("help", "--help"),
    ("collectonly", "--collect-only"),
    ("showfixtures", "--fixtures"),
    ("show_fixtures_per_test", "--fixtures-per-test"),
    ("markers", "--markers"),
    ("cacheshow", "--cache-show"),
    ("setuponly", "--setup-only"),
    ("setupplan", "--setup-plan"),
    ("usepdb", "--pdb"),
    ("trace", "--trace"),
    ("looponfail", "--looponfail"),
)
# Attribute, what it is when unused, and how the user knows it: pytest-xdist's, where it is not installed.
DISTRIBUTION = (
    ("numprocesses", None, ("-n", "--numprocesses"), "store"),
    ("maxprocesses", None, ("--maxprocesses",), "store"),
    ("maxworkerrestart", None, ("--max-worker-restart",), "store"),
    ("maxschedchunk", None, ("--maxschedchunk",), "store"),
    ("dist", "no", ("--dist",), "store"),
    ("distload", False, ("-d",), "store_true"),
    ("tx", [], ("--tx",), "append"),
    ("px", [], ("--px",), "append"),
)
# Begin the names of properties that the JUnit file has elsewhere than among those of a test.
OF_SUITE = "muster.testsuite."
ATTRIBUTE = "muster.attribute."
CALL_SECONDS = "muster.call_seconds"


class Wishes:
    """What was asked for and is muster's to do; goes into the header of the listing."""

    def __init__(self):
        self.ignored = []
        self.maxfail = 0
        self.junitxml = ""
        self.junit: dict[str, object] = {}
        self.dist = ""
        self.end_can_fail = False

    def ignore(self, text):
        if text not in self.ignored:
            self.ignored.append(text)

    def lines(self):
        if not self.ignored:
            return []
        return [f"ignored: {', '.join(self.ignored)} (muster runs tests in parallel itself)"]


def complaint(error):
    """One line of an error of pytest's: of a wrong option it says the usage first."""
    text = str(error) if isinstance(error, pytest.UsageError) else f"{type(error).__name__}: {error}"
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    for line in lines:
        if ": error: " in line:
            return line.split(": error: ", 1)[1]
    return lines[0] if lines else type(error).__name__


def accept_distribution(early_config, parser):
    """Where pytest-xdist is not installed its options are accepted all the same, and ignored."""
    if early_config.pluginmanager.hasplugin("xdist"):
        return
    taken = {name for group in (*parser._groups, parser._anonymous) for option in group.options for name in option.names()}
    group = parser.getgroup("muster", "accepted and ignored by muster")
    for dest, unused, names, action in DISTRIBUTION:
        if taken.isdisjoint(names):
            group._addoption(*names, dest=dest, default=unused, action=action, help="ignored")


def neutralise_distribution(option, wishes):
    """Tests are distributed by muster: pytest-xdist must not, and plugins must not think that it does."""
    for dest, unused, names, action in DISTRIBUTION:
        value = getattr(option, dest, unused)
        if value in (unused, None, []) or value == 0:
            continue
        if dest == "dist":
            wishes.dist = value
        wishes.ignore(names[0] if action == "store_true" else f"{names[0]} {value}")
        setattr(option, dest, list(unused) if isinstance(unused, list) else unused)


def take_over(config, wishes, context):
    """Options that pytest must not act on; called before any plugin is configured."""
    option = config.option
    for dest, name in REFUSED:
        if getattr(option, dest, None):
            raise pytest.UsageError(f"{name} is pytest's own: run `pytest {name}`")
    if config.pluginmanager.hasplugin("xdist") and (getattr(option, "numprocesses", 0) or getattr(option, "tx", ())):
        # With workers, pytest-xdist runs the other tests after a file that cannot be loaded.
        option.continue_on_collection_errors = True
    if not context.collect:
        # Another process has selected the tests, maybe with a cache that this one lacks.
        option.last_failed_no_failures = "all"
    neutralise_distribution(option, wishes)
    wishes.maxfail = int(getattr(option, "maxfail", 0) or 0)
    option.maxfail = 0
    if context.failures_max == 0:
        context.failures_max = wishes.maxfail
    wishes.end_can_fail = bool(getattr(option, "cov_source", None))
    if getattr(option, "xmlpath", None):
        wishes.junitxml = os.path.abspath(os.path.expanduser(os.path.expandvars(option.xmlpath)))
        option.xmlpath = None
    if config.pluginmanager.hasplugin("junitxml"):
        wishes.junit = junit(config)
        Recorder.install(config, wishes)
    if getattr(option, "pastebin", None):
        wishes.ignore(f"--pastebin={option.pastebin}")
        option.pastebin = None


def junit(config: pytest.Config) -> dict[str, object]:
    """How JUnit files are to look; an option with its default value only if the user gave it."""
    # Newer versions of pytest warn of the public name, which `-W error` makes fatal.
    own: Mapping[str, object] = config._inicfg if hasattr(config, "_inicfg") else config.inicfg
    given = {*own, *(each.partition("=")[0] for each in config.option.override_ini or ())}
    told = {
        name: str(config.getini(f"junit_{name}"))
        for name in ("family", "logging", "duration_report")
        if f"junit_{name}" in given
    }
    suite, prefix = config.getini("junit_suite_name"), getattr(config.option, "junitprefix", None)
    passing = bool(config.getini("junit_log_passing_tests"))
    return {**told, "suite_name": suite, "prefix": prefix or "", "log_passing_tests": passing}


class Recorder:
    """Stands for pytest's own writer of JUnit files: what fixtures record there goes with the result of the test."""

    def __init__(self, wishes: Wishes) -> None:
        # Fixtures warn about the family, as with pytest only if it writes a file.
        self.family = wishes.junit.get("family", "xunit2") if wishes.junitxml else "xunit1"
        self.item: pytest.Item | None = None

    @classmethod
    def install(cls, config: pytest.Config, wishes: Wishes) -> None:
        stash = getattr(config, "stash", getattr(config, "_store", None))
        key = getattr(sys.modules.get("_pytest.junitxml"), "xml_key", None)
        if stash is not None and key is not None:
            stash[key] = cls(wishes)
            config.pluginmanager.register(stash[key], "muster_junit")
            if wishes.junit.get("duration_report") == "call":
                config.pluginmanager.register(CallTimes(), "muster_call_times")

    def record(self, name: str, value: object) -> None:
        if self.item is not None:
            self.item.user_properties.append((name, str(value)))

    def add_global_property(self, name: str, value: object) -> None:
        if not isinstance(name, str):
            raise TypeError(f"name parameter needs to be a string, but {type(name).__name__} given")
        self.record(OF_SUITE + name, value)

    def node_reporter(self, _report: object) -> Recorder:
        return self

    def add_attribute(self, name: str, value: object) -> None:
        self.record(f"{ATTRIBUTE}{name}", value)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        self.item = item


class CallTimes:
    """Records how long each test took without its fixtures."""

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo[None]) -> Iterator[None]:
        yield
        if call.when == "call":
            item.user_properties.append((CALL_SECONDS, f"{call.stop - call.start:.6f}"))
