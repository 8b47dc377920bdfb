"""The template: has loaded the suite, forks the runners, and at the end is pytest's controller."""

import contextlib
import copy
import os
import time
from functools import partial

from muster_pytest import child, copies, databases, environment, forking, journal, limits, old_folders, pools, sources, terminal, traces
from muster_pytest import last_run, nodes, takers, wire, worker_files
from muster_pytest.replay import Replay, records
from muster_pytest.runner import Runner
from muster_pytest.whole import FinishedSession, WholeSession

_exit, _monotonic = os._exit, time.monotonic
# Exit code: tests have failed, but a plugin has set pytest's exit status to 0.
FORGIVEN = 86


class Template:
    def __init__(self, session, context, connection, tests, seeded, held):
        self.session = session
        self.context = context
        self.connection = connection
        self.tests = tests
        self.seeded = seeded
        self.held = held
        self.failures_told = 0
        # What the runners have left, once they have ended.
        self.found = None
        # The reports of all tests, if another loop has run them.
        self.finished = None
        # A test has called `pytest.exit()` with the code 0.
        self.exited_well = False
        self.sources = sources.Helper(context.directory)

    def serve(self, why, whole, opened, finalizers):
        """Until `finish`; None then. In a forked process, and in one that is to run the `whole` suite: its runner."""
        limit = {"runners_max": self.context.runners_max} if self.context.runners_max else {}
        limit |= {"head_start_ms": self.context.head_start_ms} if self.context.head_start_ms else {}
        if whole:
            self.connection.send({"type": "ready", "fork": False, "whole": True, "why": ""})
        elif why:
            self.connection.send({"type": "ready", "fork": False, "why": why, **limit})
        else:
            forking.flush_files(opened)
            self.connection.send({"type": "ready", "fork": True, "why": "", **limit})
            self.sources.start(self.session.config)
            self.context.helper = self.sources.pid
            if self.context.only_worker:
                traces.unset_globals()
            databases.read_application(self.session.config, self.context)
            finalizers.leave_to_template()
        emptying = iter(()) if whole else old_folders.emptying(self.session.config)
        monitor = pools.Monitor(self.context.directory)
        while True:
            message = next(filter(None, (self.connection.receive(0) for _ in emptying)), None)
            message = message or self.connection.receive(limits.COPY_LOOK_MS)
            if message is None:
                copies.end_stuck(self.context.directory)
                monitor.look()
                continue
            kind = message.get("type")
            if kind == "finish":
                monitor.explain()
                copies.explain(self.context.directory)
                self.finish(*records(self.session.config, self.context.directory))
                return None
            if kind == "serve":
                return self.become_session(message)
            if kind != "fork":
                raise ValueError(f"the keeper sent a {kind!r}, which is not known")
            runner = self.fork(message, finalizers)
            if runner is not None:
                return runner

    def place(self, message):
        """The context of the runner that the keeper asks for."""
        context = copy.copy(self.context)
        context.role = "runner"
        context.id, context.slot, context.slots = message["id"], message["slot"], message["slots"]
        context.stdio = message.get("stdio", "")
        context.cookie = message.get("cookie", "")
        context.env = message.get("env", ())
        return context

    def become_session(self, message):
        """Runs the tests in this process, as pytest itself does."""
        context = self.place(message)
        environment.give_place(context)
        if self.held is not None:
            self.held.deaf = True
            self.session.config.pluginmanager.register(terminal.Progress(self.held, context.stdio))
            terminal.skip_progress(self.session.config)
        kind = WholeSession if self.finished is None else FinishedSession
        runner = kind(self.session, context, self.tests, self.connection)
        runner.finished = self.finished
        self.connection.greet = runner.greet
        return runner

    def fork(self, message, finalizers):
        began = _monotonic()
        context = self.place(message)
        workerinput = child.worker_input(self.session.config, context)
        if any(child.own_implementations(self.session.config, "pytest_configure_node")):
            # These hooks may have made more objects.
            finalizers.leave_to_template()
        try:
            forked = forking.fork_away(self.seeded, partial(self.announce, context.id))
        except OSError as error:
            self.connection.send({"type": "fork_failed", "id": context.id, "why": str(error)})
            return None
        if not forked:
            return None
        try:
            self.connection.close()
            kept = journal.Journal(self.session.config, context.directory, context.id)
            runner = Runner(self.session, context, self.tests, kept)
            runner.guard(child.become_runner(self.session, context, workerinput))
            takers.leave_to_template(self.session.config, is_forked=True)
            runner.setups.add(_monotonic() - began)
            runner.connect()
        except Exception:
            # The keeper would wait a minute for a process that it does not know.
            hello = {"type": "hello", "role": "runner", "id": context.id, "key": context.key, "pid": os.getpid()}
            with contextlib.suppress(OSError, wire.Gone):
                wire.Connection(context.socket, lambda: [hello])
            wire.broken("the forked process cannot become a runner")
        return runner

    def announce(self, runner: int, pid: int) -> None:
        """Lets the keeper notice a runner that dies before it connects. A keeper that is gone needs no notice."""
        with contextlib.suppress(wire.Gone):
            self.connection.put(wire.frame({"type": "forked", "id": runner, "pid": pid}))

    def finish(self, found, died):
        """Gives pytest and its plugins what the runners left; what they print is not muster's to print."""
        config = self.session.config
        self.sources.install()
        terminal.leave_summaries_of_others(config)
        if self.held is not None:
            self.held.deaf = True
        replay, self.found = Replay(config), found
        worker_files.remove_once_joined(config, self.context.directory)
        nodes.show_controller(config, [record["node"] for record in found if "worker" in record])
        try:
            replay.run(found, died, self.tests)
            self.failures_told = self.session.testsfailed
            self.exited_well = any("exited_well" in record for record in replay.found)
        finally:
            if self.held is not None:
                self.held.deaf = False
        replay.end_workers()
        last_run.remember(config, self.context, [record["times"] for record in found if "times" in record])
        for should_fail, should_stop in (record["stop"] for record in found if "stop" in record):
            self.session.shouldfail = self.session.shouldfail or should_fail
            self.session.shouldstop = self.session.shouldstop or should_stop
        self.raise_if_ended()

    def end_whole(self, runner, failures_told):
        """The tests have run in this process: what pytest does next is its own end."""
        terminal.leave_summaries_of_others(self.session.config)
        if self.held is not None:
            self.held.deaf = False
        self.failures_told = failures_told
        self.exited_well = runner.journal.exited_well
        if not runner.is_replaced:
            last_run.remember(self.session.config, self.context, [runner.checks.times.summary()])
        self.raise_if_ended()

    def raise_if_ended(self) -> None:
        """Raises what pytest's own loop raises where a plugin, or an option, has ended the session."""
        if self.session.shouldfail:
            raise self.session.Failed(self.session.shouldfail)
        if self.session.shouldstop:
            raise self.session.Interrupted(self.session.shouldstop)

    def exit_code(self, code):
        """Failures of tests are muster's to count: only what failed besides them shows in the code."""
        counted = 0 < self.session.testsfailed <= self.failures_told
        if code == FORGIVEN:
            return 1
        # A plugin may have added a failure of its own, as pytest-cov does at its limit.
        is_forgiven = code == 0 and self.session.testsfailed > 0 and self.failures_told > 0
        if (self.exited_well or is_forgiven) and self.context.only_worker and self.context.failures_max is not None:
            return FORGIVEN
        # 2: an option such as --stepwise has ended the session because of them.
        return 0 if counted and (code == 1 or (code == 2 and self.session.shouldstop)) else code


def gone():
    """The keeper is: nobody waits for the framework's end."""
    _exit(0)
