"""Executes tests, one after another, as the keeper says."""

import os
import threading
import time
from collections import deque

import pytest

from muster_pytest import capture, contacts, editable, elsewhere, environment, limits, outcome, output, pools, stand_in, timing
from muster_pytest import logged, usage, visits, wire
from muster_pytest.added import Added
from muster_pytest.artifacts import Screenshots
from muster_pytest.attempts import Allure
from muster_pytest.checks import Checks
from muster_pytest.databases import Databases
from muster_pytest.failure_limit import FailureLimit
from muster_pytest.following import ANY, NOTHING, Following, Idle, shares_something
from muster_pytest.late_plugins import LatePlugins
from muster_pytest.listing import Stand
from muster_pytest.ports import Ports
from muster_pytest.repeater import Repeater
from muster_pytest.setups import Setups
from muster_pytest.shown import Shown
from muster_pytest.spare import Spare
from muster_pytest.stops import Stops
from muster_pytest.teardowns import DOUBT, Teardowns
from muster_pytest.unrestored import Unrestored

_exit, _environ, _monotonic = os._exit, os.environ, time.monotonic


class Runner:
    """One per process. `tests` are the listed tests by name."""

    # It runs all tests of the suite.
    is_whole = False

    def __init__(self, session, context, tests, kept):
        self.session = session
        self.config = session.config
        self.context = context
        self.tests = tests
        self.journal = kept
        self.places = outcome.Places(session.config)
        self.renderer = output.Renderer(session.config)
        self.stdio = output.Stdio(context.stdio)
        self.connection = None
        # Tests that were given and have not begun.
        self.given = deque()
        self.wanting = False
        self.drained = False
        self.stopping = False
        # No test is given before the result of the one in flight, so its teardown expects the next in the list.
        self.guesses = False
        # It runs nothing more, and the keeper knows: what it is given still is somebody else's.
        self.leaving = False
        # What `session.testsfailed` is, unless the suite counts failures of its own there.
        self.failed_reports = session.testsfailed
        self.threads = threading.enumerate()
        # When nothing was in flight last; the same, or after the last setup of a session fixture.
        self.used = self.used_before = usage.now()
        # Of the test in flight.
        self.token = None
        self.item = None
        # Another runner may have what cannot be had here.
        self.has_others = False
        # The test in flight must move to the runner that has its fixture.
        self.gave_way = False
        # The session fixtures that this runner has tried to set up.
        self.copies = []
        self.reports = []
        # Its start was sent, and the keeper may still recall it.
        self.announced = False
        self.ending = False
        self.decision = None
        # It has failed, and a plugin may run it again before it is over.
        self.undecided = False
        self.attempt_failed = False
        # A teardown between two tests failed: the next one says so.
        self.owed = None
        self.has_added_failure = False
        self.checks = self.new_checks()
        self.idle = Idle(session.config)
        self.setups = Setups(self.idle)
        self.added, self.late_plugins = Added(session), LatePlugins(session)
        self.ports = Ports(context.slot)
        self.databases = Databases(self)
        self.pools = pools.Share(context)
        self.unrestored, self.screenshots = Unrestored(), Screenshots()
        self.has_siblings = context.slots > 1
        self.repeater, self.teardowns, self.stops = Repeater(self), Teardowns(self), Stops(self)
        self.limit, self.spare = FailureLimit(self), Spare(self)
        self.words = self.captured = self.allure = self.shown = None
        # By these a test ends the whole session.
        self.endings = (pytest.exit.Exception, KeyboardInterrupt, session.Interrupted, session.Failed)

    def new_checks(self) -> Checks:
        return Checks(self.config, self.context, self.tests, self.journal)

    def guard(self, words):
        """Capturing has begun, and `words` shows the stacks: both need descriptors that a test may close."""
        self.words = words
        self.captured = capture.Guard(self.config, self.context.stdio)

    # The connection.

    def connect(self):
        self.connection = wire.Connection(self.context.socket, self.greet)

    def greet(self):
        hello = {"type": "hello", "role": "runner", "id": self.context.id, "key": self.context.key, "pid": os.getpid()}
        if self.token is not None:
            hello["busy"] = self.token
        yield hello
        if self.given or self.wanting:
            # What was given and has not begun is given again.
            self.given.clear()
            self.wanting = True
            yield {"type": "want", "items": limits.AHEAD_MAX}

    def ask(self):
        """Wants another test, unless one is given or asked for, or there is none."""
        # The keeper gives more before it is asked, as long as it has some.
        while not self.knows_more() and self.hear(0):
            pass
        if not (self.wanting or self.knows_more()):
            self.want()

    def want(self) -> None:
        state = {"ordered": self.checks.sequence.ordered(), "can_wait": self.spare.can_wait()}
        self.connection.send({"type": "want", "items": limits.AHEAD_MAX, **state})
        self.wanting = True

    def knows_more(self):
        """What comes next is known: a test, or nothing."""
        return self.given or self.drained or self.stopping

    def hear(self, timeout_ms=None):
        """Takes in one message. False if none came in time."""
        message = self.connection.receive(timeout_ms)
        if message is None:
            return False
        kind = message.get("type")
        if kind == "run":
            for entry in message["items"]:
                if entry["item"] not in self.tests:
                    entry["item"] = self.checks.names.own(entry["item"], entry.get("index", 0))
            if not self.leaving:
                self.given.extend(message["items"])
            self.wanting = self.drained = False
        elif kind == "drained":
            self.wanting = False
            self.drain()
        elif kind == "later":
            self.guesses |= message["token"] == self.token
        elif kind == "recall":
            self.drop_given()
        elif kind == "noted":
            self.databases.order.is_noted = True
        elif kind == "stop":
            self.stopping = True
        else:
            raise ValueError(f"the keeper sent a {kind!r}, which is not known")
        return True

    def drain(self) -> None:
        self.drained = True
        self.checks.sequence.has_torn_down = True

    def hear_all(self) -> None:
        while self.hear(0):
            pass

    def drop_given(self) -> None:
        """Other runners may get the tests that have not begun here."""
        self.given.clear()
        self.drained = False
        self.connection.send({"type": "recalled", "token": self.token if self.announced else None})
        if self.announced:
            self.announced, self.token = False, None
        elif self.item is not None:
            # Its teardown has left what the next of them needs.
            self.decision, self.undecided = None, True

    # The loop.

    def serve(self):
        """Until told to stop, or the keeper is gone."""
        self.allure, self.shown = Allure(self.config), Shown(self.config, self.stdio)
        try:
            while self.next_given():
                self.run_test(self.given.popleft())
        except wire.Gone:
            _exit(wire.BROKEN if self.token is not None else 0)
        except Exception:
            wire.broken("the runner cannot go on")
        self.has_others = False
        self.give_back()
        self.repeater.tallies.drop()
        self.databases.stop()
        self.journal.keep_summaries(self.unrestored.summary(), self.checks.times.summary())
        self.journal.keep_lacking(editable.causes_of_original(self.context.move))

    def next_given(self):
        """Whether there is a test to run; waits for one."""
        while not self.given:
            if self.stopping:
                return False
            if self.drained:
                self.give_back()
                self.drained = False
            self.wanting &= not self.spare.must_ask_again
            self.ask()
            if not self.knows_more():
                self.hear()
        return not self.stopping

    def run_test(self, entry):
        test = self.tests.get(entry["item"])
        if test is not None and not self.checks.has_begun:
            self.checks.begin(entry)
        if self.has_siblings and self.context.directory:
            self.ports.start(self.config, self.context.directory, entry.get("timeout_ms", 0))
            self.pools.before_test(entry)
        self.has_others, self.databases.order.leads = bool(entry.get("others")), bool(entry.get("leads"))
        self.gave_way = test is not None and (self.limit.is_before(entry["item"]) or not self.stops.accept(entry))
        is_check = entry.get("in_order") and test is not None
        spared = is_check and (self.teardowns.check(entry) or self.checks.spared(entry))
        if is_check and not spared:
            self.run_before(entry, test)
            spared = self.teardowns.failed_setup(entry)
        if is_check or (test is not None and not self.gave_way and self.repeater.run_group_before(entry, test)):
            self.used = usage.now()
        self.token = entry["token"]
        self.connection.queue({"type": "start", "token": self.token})
        self.reports, self.used_before = [], self.used
        self.setups.is_new, self.setups.is_divisible = False, not self.context.one_slot and not entry.get("whole_group")
        self.decision = None
        self.ending = self.undecided = self.attempt_failed = False
        if entry.get("metrics"):
            _environ["MUSTER_METRICS"] = entry["metrics"]
        if entry.get("traceparent"):
            _environ["TRACEPARENT"] = entry["traceparent"]
        environment.set_variables(entry.get("env", ()))
        self.connection.flush()
        self.announced = True
        self.hear_all()
        if not self.announced:
            return
        self.announced = False
        self.item = test
        self.journal.begin(entry["item"])
        if test is None or isinstance(test, Stand):
            result, text = stand_in.result_of(self, entry, test)
        elif spared:
            result, text = self.first_failure(entry, test, spared)
        else:
            self.allure.hold()
            result, text = self.execute(entry, test)
            self.allure.release(result, self.checks.is_repaired)
            self.repeater.tallies.end_check()
        self.item = None
        self.journal.end()
        size, lost = output.write(entry.get("output"), text)
        before, self.used = self.used, usage.now()
        self.used.add_to(result, before)
        result["type"], result["token"] = "result", self.token
        result["output_bytes"] = size
        if self.setups.keep_process() or self.checks.warm_up.is_repeated() or self.checks.counts_processes:
            result["keep_process"] = True
        if lost:
            result["output_lost"] = True
        capture.flush()
        result["stdio_bytes"] = self.stdio.size()
        self.shown.mark(result, test)
        if self.captured.restore():
            self.words.restore()
        # If the test has lost the connection, the next one is to be given again.
        self.connection.ensure()
        if self.given:
            # Goes out with the start of the next test.
            self.connection.queue(result)
        else:
            self.connection.send(result)
        self.token = None

    def first_failure(self, entry: dict[str, object], item: pytest.Item, reports: list[pytest.TestReport]) -> tuple[dict[str, object], str]:
        result = outcome.result_of(item, reports, self.places)
        result["wall_us"] = outcome.duration_us(reports)
        self.checks.note_spared(entry, item, result)
        self.stop_if_due(result)
        self.journal.keep(item, reports)
        return result, self.renderer.render(reports, "", entry.get("color"))

    def execute(self, entry, item):
        if self.gave_way:
            self.leave()
            return {"outcome": "elsewhere"}, ""
        if instead := self.checks.instead(entry) or self.repeater.retries.instead(entry):
            return instead | (DOUBT if self.teardowns.waiting(entry)[1] else {}), ""
        note, has_exited, exits_well, self.teardowns.failed = "", False, False, set()
        if self.checks.sequence.has_torn_down and not self.session._setupstate.stack:
            self.checks.sequence.note_no_fixtures(entry["item"])
        self.checks.note_start(entry, self.setups.seconds)
        self.tear_down_before(item)
        began = _monotonic()
        try:
            self.run_protocol(item, self.next_item(item))
            if _monotonic() - began > limits.RECALL_S:
                self.hear_all()
        except self.endings as ending:
            note = self.cut_short(item, ending)
            if isinstance(ending, pytest.exit.Exception) and not self.gave_way:
                has_exited, exits_well, self.session.shouldstop = True, ending.returncode == 0, note
        if self.undecided:
            self.tear_down_late(item)
        self.reports = self.checks.reports_that_count(item, self.reports)
        result = outcome.result_of(item, self.reports, self.places)
        self.checks.had_data = self.databases.order.would_spoil_check()
        has_company = self.checks.has_company() and not self.databases.order.is_alone()
        collided = elsewhere.may_have_collided(self.reports) and has_company
        self.checks.is_timed = timing.is_noted(self.reports) and has_company and not self.checks.had_data
        has_contact = contacts.is_noted(self.reports) and has_company and not self.checks.had_data
        self.gave_way |= result["outcome"] != "passed" and self.limit.is_reached()
        if (self.session.shouldstop or self.session.shouldfail) and (has_exited or result["outcome"] == "failed"):
            self.gave_way = self.gave_way or self.stops.postpone(entry, item, note, _monotonic() - began)
        if self.gave_way or (not note and elsewhere.is_refused(entry, self.reports, result)):
            self.checks.sequence.board.refused[self.checks.sequence.last] = 1
            self.screenshots.discard()
            self.leave()
            return {**result, "outcome": "elsewhere"}, ""
        if exits_well:
            self.journal.keep_good_exit()
        if result["outcome"] == "failed":
            collided = collided or self.ports.may_have_collided() or any(copy.may_disturb(item) for copy in self.copies)
            collided = collided or self.pools.was_limited
            self.repeater.retries.keep()
        self.checks.note_end(entry, result, _monotonic() - began, self.setups.seconds)
        if not has_exited and (note or not self.teardowns.doubt(entry, result, self.reports)):
            self.checks.judge(entry, item, result, collided or has_contact, _monotonic() - began)
        self.checks.record(result, self.reports, _monotonic() - began, collided)
        if note:
            result.update(outcome="failed", message=outcome.first_line(note), phase=result.get("phase") or "call")
            result.pop("expectation", None)
        self.stop_if_due(result)
        text = self.renderer.render(self.reports, note, entry.get("color"))
        if "doubtful" not in result:
            self.journal.keep(item, self.reports)
        if result["outcome"] == "passed":
            self.checks.note_pass(entry, item)
        return result, text

    def stop_if_due(self, result: dict[str, object]) -> None:
        self.limit.count(result)
        stop = self.session.shouldfail or self.session.shouldstop
        if stop:
            # As in pytest's own loop, nothing more is run.
            result["stop"] = str(stop)
            if result["outcome"] != "failed":
                # A failure speaks for itself, and may be checked or retried.
                self.journal.keep_stop(self.session.shouldfail, self.session.shouldstop)
            self.leave()

    def run_protocol(self, item: pytest.Item, following: object) -> None:
        self.ports.begin(item)
        self.databases.begin(item)
        try:
            self.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
        finally:
            self.databases.end()
            self.ports.end()
        sequence = self.checks.sequence
        if not self.is_whole and self.unrestored.after_test(sequence.last, item.nodeid):
            # Later tests may need the setting.
            sequence.board.traces[sequence.last] = 1

    def leave(self):
        self.leaving = True
        self.given.clear()

    def run_before(self, entry, item):
        self.repeater.run_before(entry, item)

    def cut_short(self, item, ending):
        """The test ended the run, as pytest.exit() does. What is left is torn down as part of it."""
        name = "pytest.exit" if isinstance(ending, pytest.exit.Exception) else type(ending).__name__
        said = str(getattr(ending, "msg", None) or ending)
        self.drain()
        self.undecided = False
        call = self.teardowns.run(None)
        if call.excinfo is not None:
            self.note_report(pytest.TestReport.from_item_and_call(item, call))
        return f"{name}: {said}" if said else name

    # What comes next.

    def next_item(self, item):
        """Pytest's `nextitem`: the next test if it was given, else what stands for it."""
        while not self.knows_more() and self.hear(0):
            pass
        if not self.knows_more():
            return Following(self, item)
        decision = self.decide(must_know=True)
        return None if decision is NOTHING else decision

    def decide(self, must_know):
        """What the teardown of the test in flight has to leave: for an item, for NOTHING, or for ANY."""
        if self.decision is not None and not (must_know and self.decision is ANY):
            return self.decision
        if not (self.given or self.drained or self.stopping):
            if self.undecided:
                return ANY
            self.ask()
            # A plugin that asks before the teardown, as Datadog's does, wants to know where a file ends.
            patience = None if must_know or not self.ending or shares_something(self.session, self.item, self.idle) else limits.ANSWER_MS
            while not (self.knows_more() or self.guesses):
                if not self.hear(patience):
                    break
        if self.given and not self.stopping:
            test = self.following(self.given[0])
        elif self.drained or self.stopping:
            test = None
        else:
            test = self.tests.get(self.checks.sequence.next_listed()) if self.guesses else ANY
        self.decision = NOTHING if test is None or isinstance(test, Stand) else test
        return self.decision

    def following(self, entry):
        """The test for which fixtures stay, if this is what was given."""
        name = entry["item"]
        if entry.get("in_order") and name in self.tests:
            name = next((before for before, _ in self.checks.missing_before(entry)), name)
        return visits.next_item(self, self.tests.get(name), name)

    def tear_down_late(self, item):
        """It is not run again: what comes next can be asked for, and what that does not need goes."""
        self.undecided = False
        self.ask()
        call = self.teardowns.run(Following(self, item))
        if call.excinfo is not None:
            self.note_report(self.teardowns.late_report(item, call, call.excinfo.value))

    def tear_down_before(self, item):
        """After a test that did not know what comes next the stack may hold what `item` does not need."""
        if self.guesses:
            self.guesses = False
            self.tear_down_leftovers(item)
        try:
            self.session._setupstate.teardown_exact(item)
        except BaseException as error:
            self.owed = error

    def give_back(self):
        """Tears everything down."""
        self.tear_down_leftovers(None)
        self.ports.release(keep_servers=False)

    def tear_down_leftovers(self, following: object) -> None:
        """What fails now can be no test's any more. A refused database is no failure: its runner cleans it."""
        refusals = self.databases.refusals
        call = self.teardowns.run(following)
        if call.excinfo is not None and self.databases.refusals == refusals:
            self.teardowns.fail_without_test(call.excinfo)

    # Called by the hooks.

    def note_report(self, report):
        self.reports.append(logged.to_keep(self, report))
        if self.item is not None:
            self.setups.tell_keeper(self.connection)
        self.databases.look_for_files()
        self.failed_reports += report.failed and not hasattr(report, "wasxfail")

    def before_setup(self):
        # A plugin may run it again.
        self.ending = self.undecided = self.attempt_failed = False
        self.decision = None
        if self.owed is not None:
            owed, self.owed = self.owed, None
            raise owed

    def before_teardown(self):
        self.ending = True
        self.databases.before_teardown()
        if self.token is None or self.connection.is_foreign():
            # One of those that run before the test that was asked for, or one in a child, as with pytest-forked.
            return
        self.databases.order.tell_keeper(self.databases.has_lasting_data())
        self.screenshots.before_teardown(self.item)
        if self.attempt_failed and not self.given:
            # A plugin may run it again, so it is too early to ask for the next test.
            self.undecided = True
        else:
            self.ask()

    def note_warning(self, warning, when, nodeid, location):
        if self.item is not None:
            self.journal.keep_warning(warning, when, nodeid, location)
