"""The hooks by which pytest works for muster, in all roles."""

import contextlib
import json
import os
import sys

import pytest

from muster_pytest import again, anew, bundle, capture, child, elsewhere, environment, fixtures, forking, handover, journal
from muster_pytest import garbage, imported, loops, measure, old_folders, options, shape, shortcuts, terminal, together, wire, written
from muster_pytest import artifacts, bottlenecks, clients, contacts, early, guards, junit, rewriting, scheduler, skips, snapshots, timing
from muster_pytest import last_run, offer, services, shared_setups, takers, worker_files
from muster_pytest.ahead import Helpers
from muster_pytest.data_programs import DataPrograms
from muster_pytest.drivers import Drivers
from muster_pytest.finalizers import Finalizers
from muster_pytest.listing import Listener, Listing
from muster_pytest.replay import journals
from muster_pytest.rewritten import Cache
from muster_pytest.roles import Role
from muster_pytest.runner import Runner
from muster_pytest.template import Template, gone
from muster_pytest.whole import WholeSession


class Plugin:
    # By which pytest knows it.
    __name__ = "muster"

    def __init__(self, context, twins):
        self.context = context
        self.twins = twins
        self.wishes = options.Wishes()
        self.listener = Listener(context.collect)
        self.watch = environment.Watch()
        if context.no_fork:
            self.watch.against = "--no-fork was given"
        self.began = forking.monotonic()
        self.seeded = forking.Seeded()
        self.loading = garbage.Loading()
        self.loading.start()
        self.rewritten = Cache()
        self.helpers = Helpers(self.rewritten)
        self.drivers = Drivers()
        self.finalizers = Finalizers()
        if not context.one_slot:
            self.rewritten.start()
            self.drivers.watch(clients.readers(DataPrograms(self.drivers.places.names).used_by))
            shortcuts.install_for_loading()
        self.loops = loops.Loops(self.loading)
        self.around = loops.Around(self.loops, self.list_and_serve)
        self.connection = None
        self.listing = None
        self.held = None
        self.template = None
        self.runner = None
        self.given = None
        self.message = ""
        # The suite has called `pytest.exit()`.
        self.has_exited = False
        self.finished = False
        # The process that has loaded the suite runs all of it.
        self.whole = False
        # Runners may begin to load the suite while this process does; and they have.
        self.may_spawn = self.has_spawned = False
        # A hook has failed to prepare them.
        self.lacks_workers = False
        self.lookout = early.Lookout()
        self.slot_lines: list[str] = []
        self.role = Role(context, self.wishes, self.watch)
        if context.role == "runner":
            handover.inherit_variables(context)
            environment.give_slot(context)
            worker_files.watch(context)
        else:
            self.watch.start()
            self.seeded.start()
        if context.role in ("template", "runner"):
            self.connection = wire.Connection(context.socket, self.greet)
            if not self.connection.sees_peer():
                self.watch.against = "Python runs in a sandbox with its own process ids"
        self.watch.look_at_descriptors()

    def greet(self):
        context = self.context
        yield {"type": "hello", "role": context.role, "id": context.id, "key": context.key, "pid": os.getpid()}

    # Before collection.

    def pytest_addoption(self, parser: pytest.Parser) -> None:
        # Otherwise usage errors would begin with `pytest.main()`.
        parser.prog = "pytest"

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_load_initial_conftests(self, early_config, parser):
        known = early_config.known_args_namespace
        options.neutralise_distribution(early_config, known, self.wishes)
        environment.follow_uid(self.context, known)
        self.twins.follow_options(early_config)
        self.drivers.places.names.project = str(early_config.rootpath)
        if self.context.role == "collect":
            known.no_cov = True
        elif self.context.role == "runner":
            # Erasing what was measured before is the template's to do.
            known.cov_append = True
        if self.context.bundles and getattr(known, "cov_source", None):
            # Workers that share a directory would erase and combine each other's data.
            os.environ["COVERAGE_FILE"] = os.path.join(self.context.directory, ".coverage")
        if self.context.role != "runner":
            self.helpers.start(early_config, self.context.processors - 1)
            self.watch.watch_config(early_config)
        self.note_failure((yield))
        options.accept_distribution(early_config, parser)

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_cmdline_parse(self):
        result = yield
        self.note_failure(result)
        if self.context.role == "runner" and result.excinfo is None:
            config = result.get_result()
            self.given = handover.Given(config, self.context)
            config.workerinput, config.workeroutput = self.given.workerinput, {}

    def note_failure(self, result):
        """Keeps the first reason for which nothing can be run."""
        if result.excinfo is not None and not self.message:
            self.message = options.complaint(result.excinfo[1])

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_cmdline_main(self, config):
        try:
            options.take_over(config, self.wishes, self.context)
        except pytest.UsageError as error:
            self.message = str(error)
            raise
        if self.context.role != "runner":
            self.role.start(config)
        artifacts.clean_allure_once(config.option, self.context.role, self.context.directory)
        config.pluginmanager.register(again.ServerOff(), "muster_server_off")
        if not options.has_xdist(config):
            config.addinivalue_line("markers", "xdist_group(name): tests of one group run in one worker.")
            config.pluginmanager.add_hookspecs(fixtures.Hooks)
            # `-p no:xdist` says that it must not distribute, which it does not.
            name = "xdist.plugin" if config.pluginmanager.is_blocked("xdist") else "xdist"
            config.pluginmanager.register(fixtures, name)
        elif not config.pluginmanager.hasplugin("xdist"):
            # Other plugins look for this name before they join the results of workers.
            config.pluginmanager.register(object(), "xdist")
        self.note_failure((yield))

    def pytest_plugin_registered(self, plugin):
        anew.noted.registration(plugin)

    @pytest.hookimpl(trylast=True)
    def pytest_configure(self, config):
        # pytest-xdist is configured after this.
        options.take_from_hooks(config, self.wishes, self.context)
        if self.context.role == "runner":
            terminal.silence(config, self.context.stdio)

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionstart(self, session):
        self.held = terminal.hold(session.config)
        for descriptor in capture.descriptors(session.config):
            self.watch.opened.note_own(descriptor)
        self.listing = Listing(session.config)
        self.may_spawn = early.is_possible(session.config, self.context)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_report_header(self):
        self.listing.note_lines((yield).get_result())

    @pytest.hookimpl(hookwrapper=True)
    def pytest_report_collectionfinish(self):
        self.listing.note_lines((yield).get_result())

    # Collection.

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection(self, session: pytest.Session) -> None:
        self.role.stop(session.config)
        services.before_collection(session.config, self.context)

    def pytest_collectstart(self, collector: pytest.Collector) -> None:
        """Starts the runners as soon as it is known that they will not be forked."""
        session, watch = collector.session, self.watch
        # Without `-n`, loading in several processes at once may never have been tried.
        if not (self.may_spawn and self.wishes.processes):
            return
        watch.readers += watch.kept_folders()
        if not (watch.against or watch.readers):
            watch.against = self.lookout.reason_against_fork(watch.opened) or None
        if not (watch.against or watch.readers or child.announcers(session.config)):
            return
        self.may_spawn = False
        child.forbid_fork(session.config, self.watch)
        if forking.reason_against(watch) and not self.reason_for_one_process(session):
            self.slot_lines = options.limit_slots(self.wishes, self.context)
            self.become_controller(session)
            self.has_spawned = handover.prepare_workers(session.config, self.context, self.role.inherited(), has_asked=True)
            if self.has_spawned:
                self.connection.send({"type": "spawn", "runners_max": self.context.runners_max})
            # No process of pytest-xdist collects as a controller.
            self.lacks_workers, session.config.option.dist = not self.has_spawned, "no"

    def pytest_collectreport(self, report):
        self.listing.note_report(report)

    def pytest_deselected(self, items):
        self.listing.deselected += len(items)

    def stop_rewriting(self) -> None:
        self.helpers.stop()
        self.rewritten.stop()

    @pytest.hookimpl(trylast=True)
    def pytest_collection_finish(self, session):
        self.stop_rewriting()
        if self.given is not None:
            # Before another loop could run the tests here, too.
            self.given.read_tests(session.config, self.context, self.connection)
        # Registered last, so that it is called first.
        if not session.config.pluginmanager.is_registered(self.around):
            session.config.pluginmanager.register(self.around)
        # After an exception muster gets no list, and pytest writes the file.
        if sys.exc_info()[0] is None:
            self.plan_junit(session.config)

    def plan_junit(self, config: pytest.Config) -> None:
        if config.pluginmanager.hasplugin("junitxml") and not self.wishes.junit:
            self.wishes.junit = junit.style(config)
            self.wishes.junitxml = junit.choose_writer(config, self.wishes.given_xmlpath)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session):
        if self.around.is_done:
            # A test runs a loop of its own.
            return None
        failed, lists = self.has_failed(session), self.context.role in ("collect", "report")
        diverted = self.around.is_diverted(session)
        if diverted and not (failed or lists):
            self.loading.stop(garbage.YOUNG)
            return None
        self.around.take_over(session)
        if not diverted:
            return self.list_and_serve(session, "" if failed or lists else self.loops.run(session, self))
        self.around.put_back(session)
        outcome = self.list_and_serve(session, loops.DIVERTED)
        # Otherwise the other loop would run them now.
        session.items = []
        return outcome

    def has_failed(self, session) -> bool:
        return bool(self.listing.failed) and not session.config.option.continue_on_collection_errors

    def list_and_serve(self, session, looped):
        """`looped`: why another loop runs the tests; empty if none does."""
        going_on = session.config.option.continue_on_collection_errors
        role, failed = self.context.role, self.has_failed(session)
        self.stop_rewriting()
        self.plan_junit(session.config)
        self.watch.stop()
        self.seeded.stop()
        self.may_spawn = False
        child.forbid_fork(session.config, self.watch)
        self.listing.name_tests(session.items, going_on, self.wishes.maxfail)
        if role == "report":
            return None if failed else self.join(session)
        if role == "runner" and not self.given.names:
            self.given.read_tests(session.config, self.context, self.connection)
        # Once tests have run, the template cannot take over, and this runner runs those that it has.
        if role == "runner" and (failed or not journals(self.context.directory)) and self.given.tell_missing(self.listing):
            return True
        if not failed and role != "runner":
            self.listing.one_process = looped or self.reason_for_one_process(session)
            self.listing.scheduled = scheduler.groups(session, self.wishes)
            last_run.weigh(session.config, self.context, len(self.listing.tests))
            # One slot is exactly pytest, and a single test needs no more.
            is_single = self.context.only_worker and len(self.listing.tests) == 1 and not self.has_spawned
            self.whole = role == "template" and bool(self.context.alone or is_single or self.listing.one_process)
            self.whole = self.whole and not self.role.keeps_a_worker(self.listing.one_process)
            if not (self.whole or self.listing.one_process):
                self.listing.lines += self.slot_lines if self.has_spawned else options.limit_slots(self.wishes, self.context)
        why = "" if failed or self.whole or role == "runner" else forking.reason_against(self.watch)
        # A suite that stays in one process only because it is quick ends as it did in forked runners.
        exact = bool(why or self.context.one_slot or self.listing.one_process)
        if why and role == "template" and not self.has_spawned and forking.is_quicker_alone(self.context, self.began):
            self.whole, why = True, ""
        if role != "runner" and self.tell(session, failed, why):
            self.whole, why = True, ""
        # After a full collection, no forked runner's collector looks at the suite soon, which would copy its pages.
        self.loading.stop(garbage.ALL if role == "template" and not (failed or why or self.whole) else garbage.YOUNG)
        if failed:
            # As pytest does, with its own words on its own output.
            return None
        if self.held is not None:
            self.held.discard()
            self.held.deaf = role == "collect"
        if role == "collect" and self.listing.tests:
            # By this, plugins know that they have nothing to report or to tidy.
            session.config.option.collectonly = True
            # syrupy would still delete the snapshots of all tests, because none has used them.
            vars(session.config.option).update(dict.fromkeys(rewriting.switches(session.config), False))
        if role == "collect" or (role == "template" and self.context.collect and not self.listing.tests):
            return True
        if not self.context.one_slot:
            shortcuts.install(session)
        try:
            self.runner = self.become_template(session, why, looped) if role == "template" else self.become_runner(session)
        except wire.Gone:
            gone()
        if self.runner is not None:
            again.watch(session.config, self.runner)
            self.drivers.on_import = self.note_import
            self.runner.serve()
            failures = min(session.testsfailed, self.runner.failed_reports)
            if session.testsfailed > failures:
                os.write(2, b"muster: the suite or a plugin has added a failure to session.testsfailed\n")
                self.runner.has_added_failure = True
            self.runner.added.run(self.runner)
            self.finished = True
            if self.whole:
                self.template.end_whole(self.runner, failures)
        garbage.spare_collections(ran_tests=self.runner is not None, exact=exact)
        return True

    def note_import(self, name: str, folders: list[object]) -> None:
        self.runner.setups.note_import(name)
        self.runner.databases.files.note_import(name, folders)

    def reason_for_one_process(self, session: pytest.Session) -> str:
        wants_workers = bool(self.wishes.processes)
        found = options.one_process(session.config, self.wishes, self.context) or together.reason(session, wants_workers)
        if found or self.context.one_slot:
            return found
        return guards.reason(session, wants_workers=wants_workers) or self.role.reason_for_one_process()

    def tell(self, session, failed, why):
        """The list of tests, to whoever wants it. Returns true if muster then wants all of them to run in this process."""
        listing, listener = self.listing, self.listener
        # Other processes will load the suite again.
        more = {"rewrites": bool(rewriting.asked_by(session.config))}
        if self.context.role == "collect":
            more = {"shape": shape.of(listing.tests), "imported": imported.files()}
            more |= written.header(session.config, bool(listing.one_process))
        listing.lines += self.twins.lines()
        independent, divides = self.context.independent, self.wishes.divides_classes()
        groups = {} if failed or self.whole else listing.groups(independent, divides)
        capture.flush()
        listener.send(listing.header(self.wishes) | more | {"whole": self.whole, "printed_bytes": os.fstat(1).st_size})
        # pytest reports skipped modules even if nothing runs.
        tests = listing.skipped_modules() if failed else listing.tests
        listener.send_rows(listing.rows(tests, groups, independent, divides))
        problems = list(listing.problems()) if failed else []
        for problem in problems:
            listener.send(problem)
        message = {"type": "done", "items": len(tests), "problems": len(problems), "deselected": listing.deselected}
        if why and not self.wishes.processes and offer.is_possible(self.context, len(tests)):
            message["offer"] = offer.terms(tests, self.context, self.began)
        if why and not self.wishes.processes and early.is_possible(session.config, self.context):
            why += early.advice(self.began)
        return listener.finish({**message, "fork": not (failed or why), "why": why})

    def join(self, session):
        """Ends as the controller of all workers of a cluster."""
        self.loading.stop(garbage.YOUNG)
        if self.held is not None:
            self.held.discard()
        anew.lead(session)
        self.template = Template(session, self.context, None, self.listing.tests, self.seeded, self.held)
        self.template.finish(*bundle.read(session.config, json.loads(self.context.to_join)))
        return True

    def become_controller(self, session: pytest.Session) -> None:
        old_folders.take_turns()
        factory = getattr(session.config, "_tmp_path_factory", None)
        self.context.basetemp = factory.getbasetemp() if factory is not None else None
        self.role.variables.skip()
        anew.lead(session)
        child.announce_workers(session.config, self.context)
        self.role.variables.note()

    def become_template(self, session, why, looped):
        if self.has_spawned or self.lacks_workers:
            session.config.option.dist = "no" if self.whole or self.lacks_workers else "load"
        elif self.whole:
            old_folders.take_turns()
        else:
            self.become_controller(session)
            inherited = self.role.inherited() if why else None
            self.lacks_workers = not handover.prepare_workers(session.config, self.context, inherited, bool(self.wishes.processes))
        if why:
            handover.leave_tests(session.config, self.context, [*self.listing.tests])
        if not forking.wants_head_start(self.wishes.processes, self.context, len(self.listing.tests)):
            self.context.head_start_ms = 0
        self.template = Template(session, self.context, self.connection, self.listing.tests, self.seeded, self.held)
        self.template.finished = self.loops.reports if looped else None
        runner = self.template.serve(why, self.whole or self.lacks_workers, self.watch.opened, self.finalizers)
        if runner is None and self.context.only_worker and not self.context.independent:
            times = [record["times"] for record in self.template.found if "times" in record]
            bottlenecks.tell(times, self.context.slots, self.listing.can_divide)
        if isinstance(runner, WholeSession) and not self.whole:
            # No other process could load the suite.
            self.whole, session.config.option.dist = True, "no"
        return runner

    def become_runner(self, session):
        config, context = session.config, self.context
        capture.move(config, context.stdio)
        words = child.settle(session, context)
        takers.leave_to_template(config, is_forked=False)
        measure.settle(config)
        kept = journal.Journal(config, context.directory, context.id, self.given.wants_all)
        runner = Runner(session, context, self.given.rename(self.listing.tests), kept)
        runner.guard(words)
        runner.connection = self.connection
        self.connection.greet = runner.greet
        # Even if it was told to stop: by this the keeper knows that the suite is loaded.
        runner.want()
        return runner

    # A test.

    def pytest_runtest_logreport(self, report):
        if self.runner is not None:
            self.runner.note_report(report)

    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo[None]) -> None:
        if self.runner is None or call.excinfo is None:
            return
        if call.when == "teardown":
            self.runner.teardowns.reveal(item, call.excinfo.value)
        if isinstance(call.excinfo.value, pytest.skip.Exception):
            # In a database, the check would also find what later tests have left.
            self.runner.checks.lacks_data = not self.runner.databases.has_lasting_data() and skips.lacks_data(call.excinfo.value)

    def pytest_exception_interact(self, node, call, report):
        if self.runner is not None:
            self.runner.teardowns.note(node, call)
            elsewhere.note(call, report)
            timing.note(call, report)
            contacts.note(call, report, self.runner.used_before)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        runner = self.runner
        if runner is None or fixturedef.scope == "function":
            yield
            return
        yield from shared_setups.surround(runner, fixturedef)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self):
        if self.runner is not None:
            self.runner.before_setup()

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_teardown(self):
        if self.runner is not None:
            self.runner.before_teardown()
        yield

    def pytest_warning_recorded(self, warning_message, when, nodeid, location):
        if self.runner is not None:
            self.runner.note_warning(warning_message, when, nodeid, location)

    # The end.

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_sessionfinish(self, session):
        if self.template is not None:
            self.template.sources.stop()
            if self.runner is None:
                snapshots.end_controller(session, self.template.found or [])
            elif self.whole:
                snapshots.spare_others(session, self.runner.nodeids_run())
        if is_worker := self.runner is not None and not self.whole:
            child.begin_output(session)
        with self.runner.late_plugins.ending(self.runner) if is_worker else contextlib.nullcontext():
            yield
        if is_worker:
            session.config.workeroutput["exitstatus"] = int(session.exitstatus)
            again.leave_report(session.config.workeroutput)
            self.runner.journal.keep_workeroutput(session.config.workeroutput)

    def pytest_keyboard_interrupt(self, excinfo):
        self.has_exited = isinstance(excinfo.value, pytest.exit.Exception)
        self.message = self.message or (f"pytest.exit: {excinfo.value}" if self.has_exited else excinfo.exconly())

    def pytest_internalerror(self, excinfo):
        self.message = self.message or f"error inside pytest: {excinfo.exconly()}"
