"""Plugins that are one thing in a controller and another in a worker, in a process that was forked from the controller.

Such a plugin asks for `config.workerinput`, or makes a temporary directory, while it is configured. It is noted in the template,
with what it registers; in the runner that is taken back, and the plugin is configured again, as that of a worker. In the template
itself those that ask whether tests are distributed are told so, once they are.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from functools import partial
from types import CodeType, FrameType
from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest import forking, limits, opened

if TYPE_CHECKING:
    from pluggy import HookImpl

# Hooks in which plugins make up their mind.
HOOKS = ("pytest_configure", "pytest_sessionstart")
# Those that have nothing to make up, and pytest-cov, which `measure` takes care of.
OTHERS = ("_pytest.", "muster_pytest", "pluggy.", "pytest_cov", "xdist")


def hook_above(frame: FrameType | None) -> CodeType | None:
    """The code of the innermost such hook in which something happens."""
    while frame is not None:
        if frame.f_code.co_name in HOOKS and not frame.f_globals.get("__name__", "").startswith(OTHERS):
            return frame.f_code
        frame = frame.f_back
    return None


class Noted:
    """What happens while plugins are configured."""

    def __init__(self) -> None:
        # Hooks that asked, in order.
        self.asking: dict[CodeType, None] = {}
        self.registered: dict[CodeType, list[object]] = {}
        # Hooks of installed plugins that asked whether the session distributes its tests.
        self.leading: dict[CodeType, None] = {}
        # What a runner took back. Its finalizers would clean up what the template still needs.
        self.replaced: list[object] = []

    def question(self, frame: FrameType | None) -> None:
        code = hook_above(frame)
        if code is not None:
            self.asking[code] = None

    def registration(self, plugin: object) -> None:
        code = hook_above(sys._getframe(1))
        if code is not None:
            self.registered.setdefault(code, []).append(plugin)


noted = Noted()


def implementation(config: pytest.Config, code: CodeType) -> HookImpl | None:
    """Of a hook, by its code; None if it is gone, or wraps others."""
    for name in HOOKS:
        for each in getattr(config.hook, name).get_hookimpls():
            if getattr(each.function, "__code__", None) is code and not (each.hookwrapper or getattr(each, "wrapper", False)):
                return each
    return None


def asking_packages(config: pytest.Config) -> set[str]:
    """Those of the plugins that a forked runner configures again."""
    return {str(hook.function.__module__).partition(".")[0] for code in noted.asking if (hook := implementation(config, code))}


def configure(session: pytest.Session) -> str:
    """In a runner that has its `workerinput`. The name of the first plugin that cannot be a worker here; it stays as it was."""
    refusing = ""
    manager: Any = session.config.pluginmanager
    # Hooks that a plugin adds are there already, and cannot be added twice.
    manager.add_hookspecs = partial(add_new_hooks, manager, manager.add_hookspecs)
    try:
        for code in noted.asking:
            refusing = configure_one(session, code) or refusing
    finally:
        del manager.add_hookspecs
    return refusing


def add_new_hooks(manager: pytest.PytestPluginManager, add: Callable[[object], None], namespace: object) -> None:
    names = [name for name in dir(namespace) if manager.parse_hookspec_opts(namespace, name) is not None]
    if not all(getattr(getattr(manager.hook, name, None), "spec", None) for name in names):
        add(namespace)


def configure_one(session: pytest.Session, code: CodeType) -> str:
    """Why its plugin cannot be a worker; empty if it is one now."""
    hook = implementation(session.config, code)
    if hook is None:
        return ""
    taken = take_back(session.config, code)
    noted.replaced += [taken, dict(vars(session.config))]
    before = set(map(id, session.config.pluginmanager.get_plugins()))
    try:
        hook.function(*[{"config": session.config, "session": session}[name] for name in hook.argnames])
    except Exception as error:  # noqa: BLE001 - it misses what its other half would have given it.
        give_back(session.config, taken)
        return f"{hook.plugin_name}: {type(error).__name__}: {error}"
    catch_up(session, before, hook.plugin)
    return ""


def take_back(config: pytest.Config, code: CodeType) -> list[tuple[object, str | None, dict[str, object]]]:
    """Unregisters what a hook registered, and takes it out of `config`."""
    taken: list[tuple[object, str | None, dict[str, object]]] = []
    for plugin in noted.registered.get(code, ()):
        name = config.pluginmanager.get_name(plugin)
        if name is None:
            continue
        places = {key: value for key, value in vars(config).items() if value is plugin}
        for key in places:
            delattr(config, key)
        config.pluginmanager.unregister(plugin)
        taken.append((plugin, name, places))
    return taken


def give_back(config: pytest.Config, taken: list[tuple[object, str | None, dict[str, object]]]) -> None:
    for plugin, name, places in taken:
        if not config.pluginmanager.is_registered(plugin):
            config.pluginmanager.register(plugin, name)
        vars(config).update(places)


def lead(session: pytest.Session) -> None:
    """In the template, before there are runners: its tests are distributed from here on."""
    session.config.option.dist = "load"
    for code in noted.leading:
        hook = implementation(session.config, code)
        if hook is not None:
            hook.function(*[session for _ in hook.argnames])


def catch_up(session: pytest.Session, before: set[int], configured: object) -> None:
    """Tells newly registered plugins that the session has begun. They, and the `configured` one, also lack its tests."""
    hooks = session.config.hook
    for caller, known in ((hooks.pytest_sessionstart, before), (hooks.pytest_collection_finish, before - {id(configured)})):
        for hook in caller.get_hookimpls():
            if id(hook.plugin) not in known and not (hook.hookwrapper or getattr(hook, "wrapper", False)):
                hook.function(*[session for _ in hook.argnames])


def refusal(session: pytest.Session, worker_input: Callable[[], dict[str, object]]) -> str:
    """What `configure` would return in a worker. Tried in a process that is forked for it."""
    if not noted.asking:
        return ""
    reading, writing = os.pipe()
    pid = forking.fork()
    if pid == 0:
        try:
            opened.cut_off(writing)
            vars(session.config).update(workerinput=worker_input(), workeroutput={})
            os.write(writing, configure(session).encode("utf-8", "replace")[: limits.MESSAGE_CHARS_MAX])
        finally:
            os._exit(0)
    os.close(writing)
    with os.fdopen(reading, "rb") as answer:
        text = answer.read().decode("utf-8", "replace")
    os.waitpid(pid, 0)
    return text
