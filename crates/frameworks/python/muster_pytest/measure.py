"""Coverage by pytest-cov: a runner measures into a data file of its own, which the template combines with the others."""

import os
import socket
import tempfile
from types import SimpleNamespace


def plugin_of(config):
    """The pytest-cov that measures in this process, if one does."""
    plugin = config.pluginmanager.getplugin("_cov")
    if plugin is None or getattr(plugin, "_disabled", False) or getattr(plugin, "cov_controller", None) is None:
        return None
    return plugin


def identify(config):
    """What pytest-cov's worker wants to know of its controller: that it is on this machine, in this directory."""
    plugin = plugin_of(config)
    if plugin is None:
        return {}
    return {
        "cov_master_host": socket.gethostname(),
        "cov_master_topdir": str(plugin.cov_controller.topdir),
        "cov_master_rsync_roots": [],
    }


def take_over(config):
    """In a forked process: what was inherited belongs to the template and is saved by it; measures anew."""
    plugin = plugin_of(config)
    if plugin is None:
        return
    from pytest_cov import engine

    # Before version 7, each test of another process would get one more measurement.
    plugin.pid = os.getpid()
    inherited = plugin.cov_controller
    inherited.cov.stop()
    before = os.getcwd()
    os.chdir(inherited.topdir)
    try:
        plugin.start(engine.DistWorker, config, config.workerinput["workerid"])
    finally:
        os.chdir(before)
    measuring = plugin.cov_controller
    be_quiet(measuring)
    for name in ("_cov_contexts", "_cov_context"):
        contexts = config.pluginmanager.getplugin(name)
        if contexts is None:
            continue
        if hasattr(contexts, "cov_controller"):
            contexts.cov_controller = measuring
        else:
            contexts.cov = measuring.cov


def settle(config):
    """In a runner that loaded the suite itself: pytest-cov has become a worker of its own accord."""
    plugin = plugin_of(config)
    if plugin is not None:
        be_quiet(plugin.cov_controller)


def be_quiet(controller):
    # A runner that ran little says nothing about the suite.
    controller.cov._warn_no_data = False
    controller.cov._warn_unimported_source = False


def data_file(config):
    """Path of the combined coverage data after pytest has ended; empty if there is none."""
    plugin = plugin_of(config)
    path = plugin.cov_controller.cov.config.data_file if plugin is not None else ""
    return path if os.path.exists(path) else ""


def is_below_limit(config):
    plugin = plugin_of(config)
    return plugin is not None and plugin.cov_total is not None and plugin.cov_total < (plugin.options.cov_fail_under or 0)


def add(config, data, map_path):
    """Has pytest-cov combine the data file of a worker with its own. `map_path` converts the worker's paths."""
    import coverage

    own = plugin_of(config).cov_controller.combining_cov.config.data_file
    with tempfile.NamedTemporaryFile() as file:
        file.write(data)
        file.flush()
        theirs, added = coverage.CoverageData(file.name), coverage.CoverageData(own, suffix=os.path.basename(file.name))
        theirs.read()
        if coverage.version_info >= (7, 5, 3):
            added.update(theirs, map_path=map_path)
        else:
            added.update(theirs, aliases=SimpleNamespace(map=map_path))
