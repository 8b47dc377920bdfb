"""The file of `--junitxml`. muster writes it, because it knows every result even after a crash.

If the suite or a plugin uses that file, pytest writes it instead: their hooks run before muster has ended.
"""

from __future__ import annotations

import linecache
import os
import re
from typing import TYPE_CHECKING, Any

import pytest
from _pytest.junitxml import xml_key

from muster_pytest import environment

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from _pytest.junitxml import LogXML

# Begin the names of properties that the JUnit file has elsewhere than among those of a test.
OF_SUITE = "muster.testsuite."
ATTRIBUTE = "muster.attribute."
CALL_SECONDS = "muster.call_seconds"
SESSION_HOOKS = ("pytest_configure", "pytest_sessionstart", "pytest_sessionfinish", "pytest_terminal_summary", "pytest_unconfigure")
# Lines of comment, and docstrings.
REMARKS = r'(?m)^[ \t]*(#.*|"""[\s\S]*?""")'
RECORDER, FORWARDER = "muster_junit", "muster_junit_forwarder"


def choose_writer(config: pytest.Config, given: str | None) -> str:
    """Call before the first test. `given` is the path in pytest's options. Returns the path that muster is to write, if any."""
    writer = config.stash.get(xml_key, None)
    if writer is not None and (config.option.xmlpath != given or needs_pytest(config, writer)):
        config.pluginmanager.register(Forwarder(writer), FORWARDER)
        return ""
    replace_writer(config)
    return writer.logfile if writer is not None else ""


def needs_pytest(config: pytest.Config, writer: LogXML) -> bool:
    # muster stores only the output that --show-capture asks for.
    wants_hidden_output = writer.logging != "no" and getattr(config.option, "showcapture", "all") != "all"
    return wants_hidden_output or bool(writer.global_properties) or is_used(config, writer.logfile)


def is_written_by_pytest(config: pytest.Config) -> bool:
    return config.pluginmanager.hasplugin(FORWARDER)


def is_used(config: pytest.Config, path: str) -> bool:
    """Whether a file with hooks of the session mentions the report."""
    hooks = (hook.function for name in SESSION_HOOKS for hook in getattr(config.hook, name).get_hookimpls())
    others = (hook for hook in hooks if not str(hook.__module__).startswith(("_pytest.", "muster_pytest")))
    of_suite = rf"\b(xmlpath|junit-?xml|{re.escape(os.path.basename(path))})\b"
    for file in {hook.__code__.co_filename for hook in others if hasattr(hook, "__code__")}:
        pattern, source = r"\bxmlpath\b" if environment.installed(file) else of_suite, "".join(linecache.getlines(file))
        if re.search(pattern, source) and re.search(pattern, re.sub(REMARKS, "", source)):
            return True
    return False


def replace_writer(config: pytest.Config) -> None:
    """In a process that must not write the file."""
    manager = config.pluginmanager
    if manager.hasplugin(RECORDER) or not manager.hasplugin("junitxml"):
        return
    writer = config.stash.get(xml_key, None)
    if writer is not None and manager.is_registered(writer):
        manager.unregister(writer)
    recorder: Any = Recorder(config, writer)
    config.stash[xml_key] = recorder
    manager.register(recorder, RECORDER)
    if config.getini("junit_duration_report") == "call":
        manager.register(CallTimes(), "muster_call_times")


def style(config: pytest.Config) -> dict[str, object]:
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

    def __init__(self, config: pytest.Config, writer: LogXML | None) -> None:
        # Fixtures warn about the family, as with pytest only if it writes a file.
        self.family = config.getini("junit_family") if config.option.xmlpath else "xunit1"
        self.logfile = writer.logfile if writer is not None else config.option.xmlpath
        self.item: pytest.Item | None = None

    def add_property(self, name: str, value: object) -> None:
        if self.item is not None:
            self.item.user_properties.append((name, str(value)))

    def add_global_property(self, name: str, value: object) -> None:
        if not isinstance(name, str):
            raise TypeError(f"name parameter needs to be a string, but {type(name).__name__} given")
        self.add_property(OF_SUITE + name, value)

    def node_reporter(self, _report: object) -> Recorder:
        return self

    def add_attribute(self, name: str, value: object) -> None:
        self.add_property(f"{ATTRIBUTE}{name}", value)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        self.item = item

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> Iterator[None]:
        # Other hooks would expect a file.
        if xml_key in session.config.stash:
            del session.config.stash[xml_key]
        yield


class CallTimes:
    """Records how long each test took without its fixtures."""

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo[None]) -> Iterator[None]:
        yield
        if call.when == "call":
            item.user_properties.append((CALL_SECONDS, f"{call.stop - call.start:.6f}"))


class Forwarder:
    """In the controller: gives pytest's writer what the recorders of its workers have got."""

    def __init__(self, writer: LogXML) -> None:
        self.writer = writer

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.when != "teardown" or not hasattr(report, "node"):
            return
        others = []
        for name, value in report.user_properties:
            if str(name).startswith(OF_SUITE):
                # Each worker has made the session's fixtures.
                if (name.removeprefix(OF_SUITE), value) not in self.writer.global_properties:
                    self.writer.add_global_property(name.removeprefix(OF_SUITE), value)
            elif str(name).startswith(ATTRIBUTE):
                self.writer.node_reporter(report).add_attribute(name.removeprefix(ATTRIBUTE), value)
            elif name != CALL_SECONDS:
                others.append((name, value))
        report.user_properties = others
