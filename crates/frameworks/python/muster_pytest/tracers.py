"""Tracers and profilers that measure the whole process, such as coverage.py without pytest-cov."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pytest

HERE = os.path.join(os.path.dirname(os.path.realpath(__file__)), "")


def coverages() -> list[Any]:
    """The measurements of coverage.py that have begun and not ended."""
    return list(getattr(getattr(sys.modules.get("coverage"), "Coverage", None), "_instances", ()))


def has_file_for_each_process(coverage: Any) -> bool:
    """Whether it saves itself at the exit, under a name with the id of its process."""
    suffix = getattr(coverage, "_data_suffix_specified", False)
    return getattr(coverage, "_auto_save", False) and (suffix is True or (suffix is None and coverage.config.parallel))


def forget_muster() -> None:
    """Call once muster's modules are hidden. With COVERAGE_PROCESS_START, their imports have been measured."""
    for collector in (getattr(coverage, "_collector", None) for coverage in coverages()):
        for files in (getattr(collector, name, {}) for name in ("should_trace_cache", "data")):
            for file in [file for file in [*files] if os.path.realpath(file).startswith(HERE)]:
                del files[file]


def reason(config: pytest.Config) -> str:
    """Why forked runners would lose what is measured; empty if they would not."""
    if sys.getprofile() is not None or is_profile_monitored():
        return "a profiler measures the whole process"
    if getattr(config.option, "cov_source", None):
        return ""
    if not all(map(has_file_for_each_process, coverages())):
        return "coverage.py measures the whole process. For a parallel run, use pytest-cov"
    return "a tracer or debugger watches the whole process" if sys.gettrace() is not None and not coverages() else ""


def is_profile_monitored() -> bool:
    """cProfile works this way from Python 3.12 on."""
    monitoring = getattr(sys, "monitoring", None)
    return monitoring is not None and bool(monitoring.get_events(monitoring.PROFILER_ID))
