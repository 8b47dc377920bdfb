"""Whether the tests of a suite must all run in one process, in the order in which they are listed."""

from __future__ import annotations

import ast
import os
import signal
from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest import (
    anew,
    child,
    data_names,
    drivers,
    forking,
    gathering,
    junit,
    last_worker,
    loops,
    opened,
    order,
    records,
    rewriting,
    scratch,
    snapshots,
    stores,
    tracers,
    unaware,
    verdicts,
)

if TYPE_CHECKING:
    from types import FunctionType

# Attribute of `config.option`, how the user knows it, and what is shared.
SHARING = (
    ("stepwise", "--stepwise", "goes on from the first test that failed"),
    ("session_timeout", "--session-timeout", "limits the time of all tests together"),
    ("max_warnings", "--max-warnings", "counts the warnings of all tests together"),
    ("max_suite_reruns", "--max-suite-reruns", "limits the reruns of all tests together"),
    ("fail_on_flaky", "--fail-on-flaky", "looks for reruns of all tests at the end"),
    ("setupshow", "--setup-show", "shows in which order fixtures are made"),
    ("codspeed", "--codspeed", "measures speed, which tests beside it would change"),
    ("doctest_plus_generate_diff", "--doctest-plus-generate-diff", "gathers the changes of all tests"),
    ("profile", "--profile", "measures one process"),
    ("profile_svg", "--profile-svg", "measures one process"),
)
# Without the option, a setting of the same name counts.
ALSO_SETTINGS = ("session_timeout", "max_warnings")
# By these the suite's own files begin and end something for the whole session.
BEGINS = ("pytest_configure", "pytest_sessionstart")
ENDS = ("pytest_sessionfinish", "pytest_unconfigure")
HARVESTS = frozenset(("session_results_dct", "session_results_df"))
BEFORE_TEST = ("pytest_runtest_setup", "pytest_runtest_call")
WITH_NEXT_TEST = ("pytest_runtest_protocol", "pytest_runtest_teardown")
# Options of pytest-benchmark that ask for its times.
MEASURING = ("only", "enable", "json", "save", "autosave", "compare", "histogram")
# Calls of a last hook that change nothing outside of its process.
HARMLESS = frozenset(("exists", "getattr", "hasattr", "hookimpl", "isdir", "pop"))


def reason(session: pytest.Session, wants_workers: bool = False) -> str:
    """Why, in one line for people; empty if they may run in several processes.

    `wants_workers`: `-n` was given, so the suite works with workers of pytest-xdist."""
    return (
        of_options(session.config)
        or of_plugins(session)
        or of_benchmarks(session, wants_workers)
        or of_order(session.items)
        or of_timer()
        or unaware.needs_xdist(session.config)
        or loops.wrapping(session.config)
        or of_last_test(session.config)
        or ("" if wants_workers else of_failures(session) or snapshots.reason_for_one_process(session) or unaware.reason(session))
        or of_gathering(session, wants_workers)
        or last_worker.reason(session, wants_workers)
        or of_junit(session.config)
        or of_locks(session)
        or of_process(session, wants_workers)
    )


def of_gathering(session: pytest.Session, wants_workers: bool) -> str:
    found = gathering.reason(session) or tracers.reason(session.config)
    if not wants_workers:
        return found or verdicts.reason(session) or records.reason(session.items)
    muster = session.config.pluginmanager.get_plugin("muster")
    if found and muster:
        # Each worker of pytest-xdist runs those hooks on its part, but a forked runner would not.
        muster.watch.against = found
    return ""


def of_failures(session: pytest.Session) -> str:
    """Each process counts only its own failures."""
    hooks = (hook.function for name in BEFORE_TEST for hook in getattr(session.config.hook, name).get_hookimpls())
    fixtures = (definition.func for _, definition in records.fixtures(session.items))
    for function in filter(None, map(gathering.unwrap, (*hooks, *fixtures))):
        code = function.__code__
        if "testsfailed" in code.co_names and not stores.SKIPS.isdisjoint(code.co_names) and gathering.is_own(function):
            return f"{code.co_name} in {os.path.basename(code.co_filename)} skips tests after a failure of any other"
    return ""


def of_options(config: pytest.Config) -> str:
    for dest, flag, why in SHARING:
        name, value = flag, getattr(config.option, dest, None)
        if value is None and dest in ALSO_SETTINGS and dest in config._parser._inidict:
            name, value = dest, config.getini(dest)
        # A limit of 0 is the same for each process as for all together.
        if value and value != "0":
            return f"{name} {why}"
    name = rewriting.asked_by(config)
    return f"{name} rewrites files that tests share" if name else ""


def of_plugins(session: pytest.Session) -> str:
    manager = session.config.pluginmanager
    if manager.hasplugin("TestmonCollect"):
        return "pytest-testmon notes which test used what of the code in one process"
    qase = getattr(manager.get_plugin("qase-pytest"), "reporter", None)
    if type(getattr(qase, "reporter", None)).__name__ == "QaseReport":
        return "each process would empty the directory of Qase's report"
    if hasattr(session.config, "workflow_queue") and getattr(session.config, "executed_workflows", None):
        return "pytest-workflow would run all workflows in each process"
    harvests = manager.hasplugin("harvest") or manager.hasplugin("pytest_harvest.plugin")
    if harvests and any(HARVESTS.intersection(getattr(item, "fixturenames", ())) for item in session.items):
        return "pytest-harvest gives a test the results of all earlier ones"
    return ""


def of_benchmarks(session: pytest.Session, wants_workers: bool) -> str:
    """In a worker, pytest-benchmark runs each function once and measures nothing."""
    manager, option = session.config.pluginmanager, vars(session.config.option)
    is_off = option.get("benchmark_skip") or (option.get("benchmark_disable") and not option.get("benchmark_enable"))
    if is_off or not any(map(manager.hasplugin, ("pytest-benchmark", "benchmark"))):
        return ""
    if wants_workers and not any(option.get(f"benchmark_{name}") for name in MEASURING):
        return ""
    is_used = any("benchmark" in getattr(item, "fixturenames", ()) for item in session.items)
    return "pytest-benchmark measures speed. For a parallel run, add -- --benchmark-disable" if is_used else ""


def of_order(items: list[pytest.Item]) -> str:
    for item in items:
        if order.is_around_all(item):
            return f"{item.nodeid} is marked to run before or after all other tests"
    return ""


def of_junit(config: pytest.Config) -> str:
    """A runner that loads the suite itself also runs its last hooks, before the file exists."""
    muster = config.pluginmanager.get_plugin("muster")
    hooks = (hook.function for name in ENDS for hook in getattr(config.hook, name).get_hookimpls())
    if muster and junit.is_written_by_pytest(config) and any(map(gathering.is_own, hooks)) and forking.reason_against(muster.watch):
        return "the suite uses pytest's JUnit file, and cannot be forked"
    return ""


def of_timer() -> str:
    """A forked process inherits no timer."""
    return "the suite has set an alarm for the whole session" if signal.getitimer(signal.ITIMER_REAL)[0] else ""


def of_last_test(config: pytest.Config) -> str:
    """Each process has a last test of its own, and may learn only afterwards that it was the last."""
    for name in WITH_NEXT_TEST:
        for hook in getattr(config.hook, name).get_hookimpls():
            function = gathering.unwrap(hook.function)
            if function is not None and "nextitem" in hook.argnames and gathering.is_own(function) and waits_for_last(function):
                return f"{name} in {os.path.basename(function.__code__.co_filename)} does something after the last test"
    return ""


def waits_for_last(function: FunctionType) -> bool:
    """Whether a hook asks if there is a next test, but not which one. Other hooks look for the end of a file or class."""
    nodes = records.nodes_of(function)
    if any(isinstance(node, ast.Attribute) and getattr(node.value, "id", "") == "nextitem" for node in nodes):
        return False
    tests = (node.test for node in nodes if isinstance(node, (ast.If, ast.IfExp)))
    return any(getattr(part, "id", "") == "nextitem" for test in tests for part in ast.walk(test))


def of_locks(session: pytest.Session) -> str:
    """A forked process lacks a POSIX lock. One that loads the suite again would wait for any lock for ever."""
    muster = session.config.pluginmanager.get_plugin("muster")
    if muster is None:
        return ""
    name = muster.watch.opened.locked(opened.PROCESS_LOCKS)
    if not name and forking.reason_against(muster.watch):
        name = muster.watch.opened.locked(opened.INHERITED_LOCKS)
    return f"the suite locks {name} while it is loaded, which only one process can" if name else ""


def kept_data(muster: Any) -> drivers.Database | None:
    """A shelf or data file that the suite has opened while it was loaded, as TinyDB does. Each process would overwrite it."""
    database: drivers.Database | None = muster.drivers.loaded_with
    if database and database.kind == drivers.FILE:
        return database
    paths = filter(data_names.is_for_data, muster.watch.opened.updated())
    return next((drivers.Database(drivers.FILE, path, 0, "") for path in paths if muster.drivers.is_fixed(path)), None)


def of_database(muster: Any, database: drivers.Database | None, wants_workers: bool) -> str:
    if not database or wants_workers or muster.context.independent or muster.watch.asks_for_worker:
        return ""
    return f"the suite uses {database} while it is loaded. If its tests can run side by side, add -- -n auto"


def of_process(session: pytest.Session, wants_workers: bool) -> str:
    """Where forking is not safe, each process would begin anew what belongs to the session."""
    muster = session.config.pluginmanager.get_plugin("muster")
    if muster is None:
        return ""
    if not forking.reason_against(muster.watch):
        return of_database(muster, kept_data(muster), wants_workers)
    port = muster.watch.opened.listening()
    if port:
        return f"the suite listens on {port} from when it is loaded, which only one process can"
    if reason := of_database(muster, muster.drivers.loaded_with or kept_data(muster), wants_workers):
        return reason
    if muster.loops.with_program and not wants_workers:
        return f"{muster.loops.with_program} runs a program, and would do so in each process"
    for plugin in () if wants_workers else session.config.pluginmanager.get_plugins():
        begins, ends = (gathering.own_hooks(plugin, names) for names in (BEGINS, ENDS))
        if begins and ends and not (expects_workers(plugin) or only_removes_own_directory(plugin, begins, ends)):
            return f"{begins[0]} begins something for all tests that {ends[0]} ends"
    refusing = anew.refusal(session, lambda: child.worker_input(session.config, muster.context, on_trial=True))
    return f"a plugin cannot do its part in several processes: {refusing}" if refusing else ""


def expects_workers(plugin: object) -> bool:
    """Whether it asks for its worker when the session begins. Then it was written to begin and end in each of them."""
    begins = filter(None, (gathering.unwrap(getattr(plugin, name, None)) for name in BEGINS))
    return any(not gathering.AWARE.isdisjoint(gathering.names_in(begin.__code__)) for begin in begins)


def only_removes_own_directory(plugin: object, begins: list[str], ends: list[str]) -> bool:
    """Whether the hooks make a temporary directory and remove it, which each process can do for itself."""
    first, last = ([node for name in names for node in records.nodes_of(getattr(plugin, name))] for names in (begins, ends))
    makers = [(target, value) for target, value in scratch.assignments(first) if value is not None]
    made = {ast.unparse(target) for target, value in makers if not scratch.MAKERS.isdisjoint(map(records.called, ast.walk(value)))}
    calls = [node for node in last if isinstance(node, ast.Call) and records.called(node) not in HARMLESS]
    removed = [next(iter(call.args), scratch.receiver_of(call)) for call in calls if records.called(call) in ("rmtree", "cleanup")]
    return 0 < len(calls) == len(removed) and all(path is not None and ast.unparse(path) in made for path in removed)
