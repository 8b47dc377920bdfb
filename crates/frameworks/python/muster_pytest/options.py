"""What of the user's options muster does itself, ignores, or leaves to pytest alone."""

from __future__ import annotations

import pytest

from muster_pytest import fixtures, process_limit
from muster_pytest.environment import Context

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
    # Of pytest-deadfixtures, which would report muster's fixtures as unused.
    ("deadfixtures", "--dead-fixtures"),
    ("showrepeated", "--dup-fixtures"),
)
# Attribute, what it is when unused, and how the user knows it: pytest-xdist's, where it is not installed.
DISTRIBUTION = (
    ("numprocesses", None, ("-n", "--numprocesses"), "store"),
    ("maxprocesses", None, ("--maxprocesses",), "store"),
    ("maxworkerrestart", None, ("--max-worker-restart",), "store"),
    ("maxschedchunk", None, ("--maxschedchunk",), "store"),
    ("ramp", 0, ("--ramp",), "store"),
    ("dist", "no", ("--dist",), "store"),
    ("distload", False, ("-d",), "store_true"),
    ("tx", [], ("--tx",), "append"),
    ("px", [], ("--px",), "append"),
)


class Wishes:
    """What was asked for and is muster's to do; goes into the header of the listing."""

    def __init__(self):
        self.ignored = []
        self.maxfail = 0
        self.junitxml = ""
        self.junit: dict[str, object] = {}
        self.given_xmlpath: str | None = None
        self.dist = ""
        # The value of `-n`.
        self.processes: int | str | None = None
        self.auto: process_limit.Limit | None = None
        self.maxprocesses: process_limit.Limit | None = None
        self.has_scheduler = False
        self.end_can_fail = False

    def divides_classes(self) -> bool:
        """Whether pytest-xdist would."""
        return bool(self.processes) and self.dist in ("", "load", "worksteal") and not self.has_scheduler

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


def has_xdist(config: pytest.Config) -> bool:
    """A plugin that is loaded by hand has the name of its module."""
    return any(config.pluginmanager.get_plugin(name) not in (None, fixtures) for name in ("xdist", "xdist.plugin"))


def accept_distribution(early_config, parser):
    """Where pytest-xdist is not installed its options are accepted all the same, and ignored."""
    if has_xdist(early_config):
        return
    groups = (*parser._groups, parser._anonymous)
    taken = {name for group in groups for option in group.options for name in (option.dest, *option.names())}
    group = parser.getgroup("muster", "accepted and ignored by muster")
    for dest, unused, names, action in DISTRIBUTION:
        if taken.isdisjoint((dest, *names)):
            group._addoption(*names, dest=dest, default=unused, action=action, help="ignored")


def own_options(config: pytest.Config) -> set[str]:
    """Attributes of `config.option` that are not pytest-xdist's, whatever their names."""
    groups = (*config._parser._groups, config._parser._anonymous)
    return {option.dest for group in groups if group.name not in ("xdist", "muster") for option in group.options}


def limit(wishes: Wishes, context: Context) -> process_limit.Limit | None:
    """The lowest limit of processes. Slots that somebody has chosen override `-n`, unless it forbids parallel runs."""
    counts = context.default_slots or wishes.processes in (0, 1)
    wanted = (wishes.auto or process_limit.given("-n", wishes.processes)) if counts else None
    return min(filter(None, (wanted, wishes.maxprocesses)), default=None)


def limit_slots(wishes: Wishes, context: Context) -> list[str]:
    """Applies a limit of several processes. Returns lines for people."""
    found = limit(wishes, context)
    if found is not None and found.processes < context.slots:
        context.slots = context.runners_max = found.processes
        return [f"tests run in {found.processes} processes: {found.reason}"]
    # A process that only lists the tests does not know the slots.
    may_be_followed = context.default_slots and context.role == "collect"
    if isinstance(wishes.processes, int) and wishes.processes != context.slots and not may_be_followed:
        return [f"-n {wishes.processes} is ignored: the number of slots decides"]
    return []


def one_process(config: pytest.Config, wishes: Wishes, context: Context) -> str:
    """Why options like those of pytest-xdist allow no workers; empty if they do."""
    found = process_limit.given("--slots", 1) if context.keeps_one_slot else limit(wishes, context)
    if found is not None and found.processes <= 1:
        return found.reason
    return "the suite has its own option `dist`, which workers would change" if "dist" in own_options(config) else ""


def neutralise_distribution(config, option, wishes):
    """Tests are distributed by muster: pytest-xdist must not, and plugins must not think that it does."""
    own = own_options(config)
    for dest, unused, names, action in DISTRIBUTION:
        value = unused if dest in own else vars(option).get(dest, unused)
        if dest == "numprocesses" and value is not None:
            wishes.processes = int(value) if str(value).isdecimal() else value
        if value in (unused, None, []) or value == 0:
            continue
        if dest == "dist":
            wishes.dist = value
        if dest == "maxprocesses":
            wishes.maxprocesses = process_limit.given(names[0], value)
        elif dest != "numprocesses":
            wishes.ignore(names[0] if action == "store_true" else f"{names[0]} {value}")
        setattr(option, dest, list(unused) if isinstance(unused, list) else unused)


def take_distribution_and_limit(config: pytest.Config, wishes: Wishes, context: Context) -> None:
    option = config.option
    if has_xdist(config) and (getattr(option, "numprocesses", 0) or getattr(option, "tx", ())):
        # With workers, pytest-xdist runs the other tests after a file that cannot be loaded.
        option.continue_on_collection_errors = True
    neutralise_distribution(config, option, wishes)
    if wishes.processes and not context.one_slot:
        # The suite may need its workers, however quick it was last time.
        context.alone, context.test_s = False, 0
    wishes.maxfail = int(getattr(option, "maxfail", 0) or wishes.maxfail)
    option.maxfail = 0
    if context.failures_max == 0:
        context.failures_max = wishes.maxfail


def take_from_hooks(config: pytest.Config, wishes: Wishes, context: Context) -> None:
    """After plugins are configured: their hooks may have set these options, too."""
    processes, dist = wishes.processes, wishes.dist
    if not getattr(config.option, "tx", None) and not processes:
        # By now pytest-xdist would start no workers, whatever the other options say.
        neutralise_distribution(config, config.option, Wishes())
    take_distribution_and_limit(config, wishes, context)
    # The hooks could not see the user's own choice.
    wishes.dist = dist or wishes.dist
    if processes and wishes.processes != 0:
        wishes.processes = processes


def take_over(config, wishes, context):
    """Options that pytest must not act on; called before any plugin is configured."""
    option = config.option
    for dest, name in REFUSED:
        if getattr(option, dest, None):
            raise pytest.UsageError(f"{name} is pytest's own: run `pytest {name}`")
    if not context.collect:
        # Another process has selected the tests, maybe with a cache that this one lacks.
        option.last_failed_no_failures = "all"
    if context.default_slots and context.role != "runner":
        wishes.auto = process_limit.of_auto(config)
    take_distribution_and_limit(config, wishes, context)
    wishes.end_can_fail = bool(getattr(option, "cov_source", None))
    wishes.given_xmlpath = getattr(option, "xmlpath", None)
    if getattr(option, "pastebin", None):
        wishes.ignore(f"--pastebin={option.pastebin}")
        option.pastebin = None


def name_of(config: pytest.Config, dest: str) -> str:
    """How the user knows an option."""
    parser = config._parser
    for group in (*parser._groups, parser._anonymous):
        for option in group.options:
            if option.dest == dest:
                return option.names()[-1]
    return dest
