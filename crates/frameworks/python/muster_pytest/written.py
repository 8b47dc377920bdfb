"""Options by which pytest writes files that the user wants afterwards. On a cluster, they are joined or fetched."""

from __future__ import annotations

import importlib
import os
from typing import TYPE_CHECKING

from muster_pytest import (
    child,
    gathering,
    journal,
    junit,
    options,
    recorders,
    rewriting,
)

if TYPE_CHECKING:
    import pytest

# Attributes of `config.option` of well-known plugins, each with the one that has the path.
# These need only the reports of tests.
JOINED = {"htmlpath": "htmlpath", "json_report": "json_report_file", "report_log": "report_log", "cucumber_json_path": "cucumber_json_path"}
OTHERS = {
    "allure_report_dir": "allure_report_dir",
    "benchmark_json": "benchmark_json",
    "benchmark_save": "benchmark_storage",
    "benchmark_autosave": "benchmark_storage",
}
# For each kind of report, the setting of coverage.py that has its path.
COVERAGE_PATHS = {"html": "html_dir", "json": "json_output", "lcov": "lcov_output", "xml": "xml_output"}
# Older versions have another format of data.
COVERAGE_MIN = (5, 0)
OF_FILES = frozenset(("open", "os", "Path", "read_bytes", "read_text", "shutil"))
LAST_FAILED = "cache/lastfailed"


def header(config: pytest.Config, one_process: bool) -> dict[str, object]:
    """The fields of the listing that are about files (docs/runner-protocol.md)."""
    option = config.option
    joined, others = asked(config, JOINED), asked(config, OTHERS)
    if junit.is_written_by_pytest(config):
        joined["--junitxml"] = str(option.xmlpath)
    joined_paths, paths = [*joined.values()], [*others.values()]
    if getattr(option, "htmlpath", None):
        joined_paths.append(os.path.join(os.path.dirname(option.htmlpath), "assets"))
    measures = bool(getattr(option, "cov_source", None)) and not getattr(option, "no_cov", False)
    if measures:
        settings = importlib.import_module("coverage").Coverage(config_file=option.cov_config).config
        reports = coverage_reports(config, settings)
        joined |= reports
        joined_paths += [*reports.values(), settings.data_file]
    rewrites = rewriting.asked_by(config)
    return {
        "joins": not one_process and (can_add_coverage() if measures else bool(joined) or has_listener(config)),
        "joined": [*joined],
        "joined_paths": [relative(config, path) for path in joined_paths],
        "writes": [*others, *filter(None, [rewrites])],
        "written": [relative(config, path) for path in paths],
        "rewrites": bool(rewrites),
        "cache": cache_directory(config),
    }


def cache_directory(config: pytest.Config) -> str:
    """Has pytest make the directory of its list of failed tests, because it adds a `.gitignore`. Empty without a cache."""
    if not hasattr(config, "cache"):
        return ""
    path = config.cache._getvaluepath(LAST_FAILED)
    if not path.exists():
        config.cache.set(LAST_FAILED, {})
    return str(path.parent)


def asked(config: pytest.Config, dests: dict[str, str]) -> dict[str, str]:
    """Each of these options that is given, with its path."""
    given = {dest: getattr(config.option, holder, "") for dest, holder in dests.items() if getattr(config.option, dest, None)}
    return {options.name_of(config, dest): path_of(value) for dest, value in given.items()}


def path_of(value: object) -> str:
    """pytest-benchmark has an open file or a URL in place of a path."""
    return str(getattr(value, "name", "") if hasattr(value, "write") else value).removeprefix("file://")


def coverage_reports(config: pytest.Config, settings: object) -> dict[str, str]:
    kinds = {kind: path for kind, path in dict(config.option.cov_report or {}).items() if kind and not kind.startswith("term")}
    return {f"--cov-report={kind}": path or getattr(settings, COVERAGE_PATHS.get(kind, ""), "coverage.md") for kind, path in kinds.items()}


def relative(config: pytest.Config, path: str) -> str:
    """A worker that lists the tests has the project in another place."""
    cwd = config.invocation_params.dir
    return os.path.relpath(os.path.join(cwd, os.path.expanduser(os.path.expandvars(path))), cwd)


def has_listener(config: pytest.Config) -> bool:
    """Whether the suite or a plugin takes each report, most likely for a file or a summary of all tests."""
    modules = (each.function.__module__ or "" for name in recorders.HOOKS for each in getattr(config.hook, name).get_hookimpls())
    return any(not module.startswith(journal.INCURIOUS) for module in modules) or reads_stats(config) or adds_outputs(config)


def adds_outputs(config: pytest.Config) -> bool:
    """Whether the suite takes data from its workers. The path of a file would be that of another machine."""
    hooks = filter(child.is_of_suite, child.own_implementations(config, "pytest_testnodedown"))
    used = (set(gathering.names_in(hook.function.__code__)) for hook in hooks)
    return any("workeroutput" in names and names.isdisjoint(OF_FILES) for names in used)


def reads_stats(config: pytest.Config) -> bool:
    """Whether the suite or a plugin ends with a look at the reports that pytest's terminal has kept."""
    for hook in (hook for name in gathering.ENDS for hook in getattr(config.hook, name).get_hookimpls()):
        end = gathering.unwrap(hook.function)
        if end is not None and not str(end.__module__).startswith((*journal.INCURIOUS, "_hypothesis")):
            functions = gathering.Functions(hook.plugin, end)
            codes = [end.__code__, *map(functions.functions.__getitem__, functions.reached([end.__name__]))]
            if any("stats" in gathering.names_in(code) for code in codes):
                return True
    return False


def can_add_coverage() -> bool:
    return bool(importlib.import_module("coverage").version_info >= COVERAGE_MIN)
