"""One process from its first line to its exit code."""

import atexit
import contextlib
import os
import sys

import pytest

from muster_pytest import (
    bundle,
    capture,
    closing,
    disguise,
    editable,
    environment,
    frozen,
    last_output,
    native,
    opened,
    pools,
    processes,
    shutdown,
    tracers,
    wire,
)
from muster_pytest.plugin import Plugin
from muster_pytest.twins import Twins

_exit = os._exit
# Of pytest: an error inside it.
INTERNAL_ERROR = 3
# Of a runner: a teardown has failed that belongs to no test.
TEARDOWN_FAILED = 87


def run(arguments):
    """Runs pytest with `arguments` in the role that the environment names. The exit code; a runner does not return."""
    context = environment.take()
    arguments = [context.move.original_argument(word) for word in arguments]
    context.move.keep_names()
    pools.let_sleep(context)
    _hidden = disguise.hide_modules()
    disguise.become_command(arguments)
    tracers.forget_muster()
    if not context.one_slot:
        frozen.freeze()
    editable.follow(context.move)
    twins = Twins()
    twins.follow_arguments(arguments)
    plugin = Plugin(context, twins)
    # Exit handlers run in reverse order, so those of the suite come before this one.
    atexit.register(exit_quickly, plugin.watch.opened)
    try:
        code = int(pytest.main(list(arguments), plugins=[plugin]))
    except pytest.UsageError as error:
        plugin.message = str(error)
        sys.stderr.write(f"ERROR: {error}\n")
        code = 4
    except Exception:
        # A last hook has failed, but the reports are whole.
        leave_bundle(plugin)
        raise
    plugin.stop_rewriting()
    if plugin.held is not None:
        plugin.held.release()
    if plugin.runner is not None:
        processes.end_executors(plugin.runner)
        left = processes.end_left()
        plugin.watch.opened.note_own(plugin.runner.connection.descriptor)
        if not plugin.whole:
            plugin.runner.journal.keep_left(left + processes.threads_left(plugin.runner))
            leave(exit_code_of_runner(plugin, code), plugin, plugin.runner.context.own_paths)
        processes.tell(left)
        plugin.watch.opened.note_own(plugin.runner.words.descriptor)
    if plugin.template is not None:
        code = 0 if getattr(plugin.runner, "is_replaced", False) else plugin.template.exit_code(code)
        if code == 0 and plugin.whole and plugin.runner is not None and plugin.runner.teardowns.has_failed_without_test:
            code = TEARDOWN_FAILED
        leave_bundle(plugin)
    elif not plugin.listener.done:
        failed = {"type": "failed", "exit_code": code, "message": why(plugin, code, arguments)}
        plugin.listener.finish({**failed, "exited": True} if plugin.has_exited else failed)
    capture.flush()
    if context.role == "runner":
        # It could not load the suite. Its exit handlers might remove what belongs to the template.
        _exit(wire.BROKEN)
    threads = processes.threads_left(plugin.runner) if plugin.whole else []
    if threads:
        processes.tell(threads)
    if threads or context.role in ("collect", "report"):
        leave(code, plugin, ())
    return code


def leave_bundle(plugin: Plugin) -> None:
    template = plugin.template
    if plugin.context.bundles and template is not None and template.found is not None:
        bundle.write(template.session.config, plugin.context.directory, template.found)


def exit_quickly(files: opened.Opened) -> None:
    if files.is_all_closed():
        shutdown.skip_freeing()
    # A module of pytest may hold an object of the suite.
    frozen.thaw()


def why(plugin, code, arguments):
    if plugin.message:
        return plugin.message
    if code == 0:
        own = [name for name in arguments if name in ("--version", "-V", "--help", "-h")]
        if own:
            return f"{own[0]} is pytest's own: run `pytest {own[0]}`"
    return f"pytest ended with {code} before it had collected the tests"


def exit_code_of_runner(plugin, code):
    if not plugin.finished or code == INTERNAL_ERROR:
        return wire.BROKEN
    if plugin.runner.teardowns.has_failed_without_test:
        return TEARDOWN_FAILED
    return int(plugin.runner.has_added_failure or plugin.runner.added.has_failed)


def leave(code, plugin, own):
    """Ends this process as Python does, but for threads that a test left running: they do not keep it."""
    # The keeper shows all output of a runner that fails.
    is_silent = code == 0 and plugin.runner is not None and not plugin.whole
    # A runner that has loaded the suite itself repeats the template's exit handlers.
    with last_output.kept(plugin.runner, is_own=plugin.context.role != "runner") if is_silent else contextlib.nullcontext():
        atexit._run_exitfuncs()
        plugin.finalizers.run()
        capture.flush()
        files = plugin.watch.opened
        if files.has_files(own):
            closing.finish_files(files)
    native.exit_if_measured(code)
    _exit(code)
