"""Options by which pytest writes files that the user wants afterwards. On a cluster, each worker writes its own."""

from __future__ import annotations

import importlib

import pytest

from muster_pytest import together

# Attributes of `config.option` of well-known plugins: those that need only the reports of tests, and others.
JOINED = ("htmlpath", "json_report", "report_log")
OTHERS = ("allure_report_dir", "cucumber_json_path", "benchmark_json", "benchmark_save", "benchmark_autosave")
# Older versions cannot add data under other paths.
COVERAGE_MIN = (7, 0)


def header(config: pytest.Config, one_process: bool) -> dict[str, object]:
    """The fields `joins`, `joined` and `writes` of the listing (docs/runner-protocol.md)."""
    option = config.option
    joined, others = ([together.name_of(config, dest) for dest in dests if getattr(option, dest, None)] for dests in (JOINED, OTHERS))
    others += filter(None, [together.rewriting(config)])
    measures = bool(getattr(option, "cov_source", None)) and not getattr(option, "no_cov", False)
    if measures:
        joined += [f"--cov-report={kind}" for kind in option.cov_report or () if kind and not kind.startswith("term")]
    if one_process or (measures and not can_add_coverage()):
        return {"writes": joined + others}
    return {"joins": measures or bool(joined), "joined": joined, "writes": others}


def can_add_coverage() -> bool:
    return bool(importlib.import_module("coverage").version_info >= COVERAGE_MIN)
