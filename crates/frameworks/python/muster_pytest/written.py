"""Options by which pytest writes files that the user wants afterwards. On a cluster, each worker writes its own."""

from __future__ import annotations

import pytest

from muster_pytest import together

# Attributes of `config.option` of well-known plugins.
REPORTS = (
    "htmlpath",
    "json_report",
    "report_log",
    "allure_report_dir",
    "cucumber_json_path",
    "benchmark_json",
    "benchmark_save",
    "benchmark_autosave",
)


def options(config: pytest.Config) -> list[str]:
    """As the user knows them."""
    option = config.option
    found = [together.name_of(config, dest) for dest in REPORTS if getattr(option, dest, None)]
    if getattr(option, "cov_source", None) and not getattr(option, "no_cov", False):
        found += [f"--cov-report={kind}" for kind in getattr(option, "cov_report", None) or () if kind and not kind.startswith("term")]
    rewrites = together.rewriting(config)
    return [*found, rewrites] if rewrites else found
