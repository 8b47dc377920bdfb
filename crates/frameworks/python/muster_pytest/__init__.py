"""Muster's half in pytest: lists the tests of a suite and executes them, one after another, as it is told.

Run as `PYTHON DIR/muster_pytest PYTEST_ARGS...`; `docs/runner-protocol.md` has the processes, variables and messages.
Only the standard library and pytest are used. Nothing here looks at the clock or the working directory while tests
run: tests may have changed either.

    entry.py        one process from its first line to its exit code
    disguise.py     ... which looks like that of the command pytest
    bytecode.py     loads all other modules from two files
    generated.py    keeps what the import of pytest compiles each time
    environment.py  the variables of the protocol; who reads a worker's variables too early
    wire.py         frames over a socket that tests cannot easily lose
    plugin.py       the hooks, for all roles
    options.py      what of the user's options is ignored, refused or done by muster
    process_limit.py  ... and how many processes they allow
    junit.py        ... and who writes the JUnit file
    twins.py        packages that are in the working directory and also installed
    moved.py        the path of the project on a worker, and its original one
    editable.py     ... at which editable installs point

    listing.py      the list of tests
    shape.py        ... and names that differ each time it is made
    imported.py     ... and the project's files that were loaded for it
    written.py      ... and the options that write files
    scopes.py       which fixtures a test shares with others
    scheduler.py    tests that the suite's scheduler for pytest-xdist keeps together
    order.py        tests that stay together because their order counts
    coupled.py      ... or because they share a variable or a file
    stores.py       ... or one reads what another has stored
    leaks.py        ... or uses what an earlier one has left changed
    effects.py      ... also by a first import, or in a cache
    settings.py     ... or in the settings of a library, such as logging
    fixed_files.py  ... or names a file that another one changes
    scratch.py      ... outside of its temporary directory
    variables.py    the variables that a test changes and uses
    changes.py      ... by the bytecode of one function
    callees.py      ... and of the functions that it names
    routes.py       ... and of the handlers that its requests reach
    paths.py        ... and the way to each variable
    singletons.py   ... which may lead through a getter
    late_imports.py ... or through an import in a function
    surroundings.py ... and of its setups and fixtures
    together.py     why all tests must run in one process
    rewriting.py    ... options and variables that rewrite expected results
    guards.py       ... code that refuses or counts workers
    gathering.py    ... hooks that gather something for the end
    unaware.py      ... and installed plugins that do
    verdicts.py     ... hooks that may fail the run by what they find in their process
    records.py      ... fixtures that write something down at the end
    last_worker.py  ... and those that leave their teardown to the last worker
    loops.py        ... or a loop over the tests that is not pytest's

    last_run.py     whether the tests were too quick last time to be divided
    template.py     forks runners; at the end is their controller
    forking.py      whether forking is safe, and forking
    opened.py       what the suite has opened while it was loaded
    event_loops.py  ... such as idle event loops, which each runner renews
    threads.py      ... and which threads it has started
    fork_aware.py   code that would notice a fork
    heap.py         finds its objects, such as files with buffered data
    owners.py       plugins that have started a process or made a file
    garbage.py      saves garbage collections
    frozen.py       ... and keeps them away from the modules of pytest
    shortcuts.py    saves lookups that pytest repeats for every test
    frames.py       ... or for every failure: the files of its traceback
    statements.py   ... and their statements
    rewritten.py    keeps modules as pytest has rewritten them
    ahead.py        ... and has other processors rewrite them
    handover.py     what runners that load the suite themselves are told
    early.py        ... and whether they begin before the template has loaded it
    offer.py        ... or whether the template runs the tests, to save that time

    child.py        turns a process into the runner of a slot
    nodes.py        what the hooks of pytest-xdist are shown of a worker
    roles.py        what the suite's first hooks are told of workers
    inheritance.py  ... and which variables those inherit
    worker_files.py keeps the files of earlier processes with the same worker name
    exits.py        ... and which exit handlers it takes over
    native.py       ... also of compiled libraries
    finalizers.py   ... and the objects that it ends
    closing.py      ... and the files that it closes at its end
    last_output.py  ... and what it prints meanwhile
    anew.py         plugins that are another thing in a worker than in a controller
    processes.py    what a runner knows of processes that the template has started
    runner.py       executes tests
    whole.py        executes all tests in the process that has loaded them
    checks.py       which failures are checked
    timing.py       ... such as those that may come from a busy machine
    contacts.py     ... or from a program or a compiled library
    overwrites.py   ... or from files that another runner changes
    named_places.py ... also in /tmp and at home
    alone.py        ... and how their checks are kept short
    repairs.py      ... and which count although the check has passed
    inputs.py       ... because a later test has changed a file
    tree.py         ... and the files that are searched for that
    teardowns.py    ... and teardowns of fixtures whose tests were divided
    stops.py        ... and tests that stop their session
    failure_limit.py tests behind the end of a run with -x
    urgent.py       ... and the signal that interrupts them
    skips.py        which skips are checked
    gaps.py         ... and which after a kill
    repeater.py     runs the earlier tests for a check
    retries.py      ... or for a retry
    attempts.py     ... without recording them again
    services.py     ... or sending them to a service
    tallies.py      ... or leaving them in a worker's lists
    spare.py        whether a runner that has run them already can wait for a check
    sequence.py     whether tests ran in the order of the listing
    scoreboard.py   ... and what all runners know of each test
    sample.py       ... and which of them run again if they are slow
    traces.py       ... such as those that have prepared something
    unrestored.py   tests that leave the working directory, the clock or the like changed
    bottlenecks.py  groups and checks that keep other slots idle
    following.py    the next test, while it is not known
    visits.py       ... and where pytest leaves a class or file before it
    setups.py       whether a new process can replace a runner
    warm_up.py      ... which may have to fill a slow cache again
    added.py        tests that plugins add while others run
    late_plugins.py ... and plugins that tests add
    again.py        tests that plugins run again
    artifacts.py    files of other runners, such as screenshots, and those of tests that have moved
    shared_setups.py surrounds the setup of a fixture that tests share
    elsewhere.py    tests whose fixture only another runner can have
    ports.py        tests that take turns with a port
    peers.py        ... and servers that several runners use
    databases.py    databases that only one runner may use
    data_order.py   ... and whether their data is as in pytest
    data_users.py   ... and which tests reset or need that data
    drivers.py      ... and the drivers that connect to them
    data_paths.py   ... and which of their files count
    data_names.py   ... and in which other files and directories an application may keep its data
    data_places.py  ... also under unusual names, or outside of the project
    data_files.py   ... and when a test uses those
    data_programs.py  ... or starts a program that does
    servers.py      ... and which other servers
    clients.py      ... also those of browsers, gRPC and programs
    listeners.py    ... and who listens on a port
    pools.py        thread pools that several runners would overload
    openblas.py     ... such as that of numpy
    outcome.py      from pytest's reports to one result
    stand_in.py     ... and results without a test
    usage.py        ... and the time and memory in it
    output.py       what a person should read of a test
    shown.py        ... even if it has passed
    ci_lines.py     ... and what a CI server should read

    journal.py      what runners leave to the template
    warned.py       ... such as warnings, which often repeat
    logged.py       ... of reports that change later
    beside.py       ... of what plugins keep beside a report
    replay.py       the template gives pytest what runners left
    unpickling.py   ... with objects that may be hard to make again
    recorders.py    ... and only the template calls hooks that write reports down
    takers.py       ... or installed plugins that only take reports
    bundle.py       ... and on a cluster, a process of the submitting command gives it what all workers left
    capture.py      captured output in files that outlive the process
    terminal.py     pytest's terminal reporter, kept quiet
    old_folders.py  pytest's cleanup of earlier runs
    measure.py      pytest-cov
    sources.py      ... and the sources for its reports, parsed ahead
    tracers.py      coverage.py without pytest-cov, and profilers
    snapshots.py    syrupy, in sessions that had only some of the tests
    fixtures.py     in place of pytest-xdist, where it is not installed
"""
