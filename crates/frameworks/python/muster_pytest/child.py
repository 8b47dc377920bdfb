"""Turns a process that has loaded the suite into the runner of a slot."""

import faulthandler
import os
import signal
import sys
from typing import Any

from muster_pytest import anew, capture, ci_lines, environment, exits, junit, measure, opened, processes, recorders, terminal, unaware, wire
from muster_pytest import worker_files
from muster_pytest.nodes import Lacking, Node, specs

_getsignal = signal.getsignal

# Made for workers to be, by their names: each becomes that of the first runner that has left something.
nodes = {}
# The `workerinput` of the latest process of each slot.
last_inputs: dict[int, dict[str, object]] = {}
# That of the first process until it is forked, by its slot and the number of slots.
first_inputs: dict[tuple[int, int], dict[str, object]] = {}


def node_of(config, workerinput):
    """What stands for a runner in the controller."""
    known = nodes.get(workerinput["workerid"])
    node = known.pop(0) if known else Node(config, workerinput)
    node.workerinput = workerinput
    return node


def own_implementations(config, name):
    """Implementations of a hook of pytest-xdist, less pytest-cov's: it is told by `measure`."""
    caller = getattr(config.hook, name, None)
    for implementation in caller.get_hookimpls() if caller is not None else ():
        if not (implementation.function.__module__ or "").startswith("pytest_cov"):
            yield implementation


def call(implementation, **named):
    return implementation.function(*[named[name] for name in implementation.argnames])


def is_of_suite(implementation: Any) -> bool:
    code = getattr(implementation.function, "__code__", None)
    return code is not None and not environment.installed(code.co_filename)


def call_as_controller(implementation: Any, slots: int, **named: Any) -> None:
    """The suite's hooks see the number of workers. Installed plugins would take it for a session of pytest-xdist."""
    option = named["config"].option
    before = getattr(option, "numprocesses", None)
    option.numprocesses = slots if is_of_suite(implementation) else before
    try:
        call(implementation, **named)
    finally:
        option.numprocesses = before


def announcers(config: Any) -> list[Any]:
    return [*filter(is_of_suite, own_implementations(config, "pytest_xdist_setupnodes"))]


def forbid_fork(config: Any, watch: environment.Watch) -> None:
    """Does so if a hook is only for the controller, or has begun something there that a forked worker would lack."""
    loops = (hook for hook in config.hook.pytest_runtestloop.get_hookimpls() if hook.hookwrapper or getattr(hook, "wrapper", False))
    looping = anew.asking_packages(config) & {unaware.package_of(hook.function) for hook in loops}
    if announcers(config):
        watch.against = "the suite has a pytest_xdist_setupnodes, which is only for the controller"
    elif looping:
        watch.against = f"{min(looping)} is configured for each worker, and wraps pytest_runtestloop"


def announce_workers(config: Any, context: environment.Context) -> None:
    """In the template, before there are runners."""
    for implementation in announcers(config):
        call_as_controller(implementation, context.slots, config=config, specs=specs(context.slots))


def identity(config, context):
    """What a worker is known by, to plugins and to tests."""
    return {
        "workerid": f"gw{context.slot}",
        "workercount": context.slots,
        "testrunuid": context.uid,
        "mainargv": list(sys.argv),
        **measure.identify(config),
    }


def worker_input(config, context, on_trial=False):
    """The identity, and what plugins add to it. In the template, for a worker to be."""
    context.children = [pid for pid in opened.children() if pid != context.helper]
    if prepared := first_inputs.pop((context.slot, context.slots), None):
        return prepared
    node = Node(config, identity(config, context))
    seed = getattr(config.option, "randomly_seed", None)
    if isinstance(seed, int):
        # What pytest-randomly tells a worker by a hook of pytest-xdist, which may not be there.
        node.workerinput["randomly_seed"] = seed
    for implementation in own_implementations(config, "pytest_configure_node"):
        if on_trial and is_of_suite(implementation):
            continue
        try:
            call_as_controller(implementation, context.slots, config=config, node=node)
        except Exception as failure:
            if isinstance(failure, (KeyError, AttributeError)) and not (isinstance(failure, Lacking) or is_of_suite(implementation)):
                # It was not configured as that of a controller with workers, and has nothing to say.
                continue
            if context.slot not in last_inputs:
                raise
            # pytest-xdist never uses a name twice, so a hook may fail to make the same database again.
            node.workerinput.update(last_inputs[context.slot])
            print(f"muster: ignored an error of pytest_configure_node for another process of {node.gateway.id}: {failure!r}")
    last_inputs[context.slot] = node.workerinput
    nodes.setdefault(node.workerinput["workerid"], []).append(node)
    return node.workerinput


def worker_output(config):
    """For what plugins leave to the controller; with what they would have put there while they were configured."""
    return {"flaky_report": ""} if any(map(config.pluginmanager.hasplugin, ("flaky", "flaky.flaky_pytest_plugin"))) else {}


def begin_output(session: Any) -> None:
    """Last hooks find this in a worker of pytest-xdist. Some take an empty `workeroutput` for none."""
    session.config.workeroutput.update(exitstatus=int(session.exitstatus), shouldfail=session.shouldfail, shouldstop=session.shouldstop)


def become_runner(session, context, workerinput):
    """In a process that was just forked, except for its connection."""
    config = session.config
    os.setpgid(0, 0)
    watch = config.pluginmanager.get_plugin("muster").watch
    exits.take_over(watch.exits)
    watch.opened.unshare()
    environment.give_slot(context)
    capture.move(config, context.stdio)
    config.option.dist = "no"
    config.workerinput = workerinput
    config.workeroutput = worker_output(config)
    processes.inherit(context.children)
    worker_files.watch(context, config)
    anew.configure(session)
    words = settle(session, context)
    measure.take_over(config)
    # Last: from here on nothing must be registered, or taken out.
    drop_ends_of_the_suite(config)
    return words


def settle(session, context):
    """What forked runners and those that loaded the suite themselves have in common."""
    config = session.config
    capture.write_through()
    terminal.silence(config, context.stdio)
    give_directory(config, context)
    recorders.leave_to_template(session)
    unaware.leave_to_template(config)
    junit.replace_writer(config)
    ci_lines.leave_to_template(config)
    return show_stacks(config)


def show_stacks(config):
    """Stacks of all threads go to standard error when the process crashes, or is told to end."""
    import _pytest.faulthandler as plugin

    own = wire.out_of_reach(2)
    for name in ("fault_handler_stderr_fd_key", "fault_handler_stderr_key"):
        key = getattr(plugin, name, None)
        inherited = config.stash.get(key, None) if key is not None else None
        if inherited is not None:
            # Pytest's own, for faulthandler_timeout.
            os.dup2(own, inherited if isinstance(inherited, int) else inherited.fileno(), inheritable=False)
    faulthandler.enable(file=own, all_threads=True)
    words = LastWords(own)
    words.start()
    return words


class LastWords:
    """Shows all stacks when this process is told to end; not those that tests fork, and end as a matter of course."""

    def __init__(self, descriptor):
        self.descriptor = descriptor
        self.paused = False

    def start(self):
        self.register()
        os.register_at_fork(before=self.pause, after_in_parent=self.resume)

    def register(self):
        faulthandler.register(signal.SIGTERM, file=self.descriptor, all_threads=True, chain=True)

    def restore(self):
        """After a test has closed the descriptor, or may have."""
        self.descriptor = wire.out_of_reach(2)
        faulthandler.enable(file=self.descriptor, all_threads=True)
        if _getsignal(signal.SIGTERM) == signal.SIG_DFL:
            self.register()

    def pause(self):
        # Otherwise a test has a handler of its own there, which is not ours to touch.
        if _getsignal(signal.SIGTERM) == signal.SIG_DFL:
            self.paused = faulthandler.unregister(signal.SIGTERM)

    def resume(self):
        if self.paused:
            self.paused = False
            self.register()


def give_directory(config, context):
    """Temporary directories of all runners are in that of the run, as with pytest-xdist."""
    factory = getattr(config, "_tmp_path_factory", None)
    base = getattr(context, "basetemp", None)
    if factory is None or base is None:
        return
    if hasattr(factory, "_exit_stack"):
        # Directories of earlier runs are the template's to remove.
        factory._exit_stack.pop_all()
    for name in (f"popen-gw{context.slot}", f"popen-gw{context.slot}-{context.id}"):
        mine = base / name
        try:
            mine.mkdir(mode=0o700)
        except FileExistsError:
            continue
        factory._basetemp = mine
        return


# What the code of a hook says that knows of workers.
AWARE = frozenset(("workerinput", "workeroutput", "PYTEST_XDIST_WORKER", "is_xdist_worker", "is_xdist_controller"))


def drop_ends_of_the_suite(config):
    """What the suite's own conftests, or plugins with a process, began in the template ends in the template, unless they know of workers.

    A runner that stopped a server, say, would stop it for all the others.
    """
    owners = config.pluginmanager.get_plugin("muster").watch.owners
    for name in ("pytest_sessionfinish", "pytest_unconfigure"):
        hooks = getattr(config.hook, name).get_hookimpls()
        dropped = [each.plugin for each in hooks if not aware(each.function, owners.ends_in_template(each))]
        if dropped:
            setattr(config.hook, name, config.pluginmanager.subset_hook_caller(name, dropped))


def aware(function, has_process):
    code = getattr(function, "__code__", None)
    if code is None or (function.__module__ or "").startswith("muster_pytest"):
        return True
    if environment.installed(code.co_filename) and not has_process:
        return True
    return bool(AWARE.intersection(code.co_names) or AWARE.intersection(filter_strings(code.co_consts)))


def filter_strings(values):
    return (value for value in values if isinstance(value, str))
