"""What a runner and the programs of its tests have used."""

from __future__ import annotations

import resource
import sys
from typing import NamedTuple

# Tests may replace these.
_usage, _self, _children = resource.getrusage, resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN
# The peak is told in KiB, but on macOS in bytes.
PEAK_SHIFT = 10 if sys.platform == "darwin" else 0


class Usage(NamedTuple):
    own: resource.struct_rusage
    # Of the children that have ended.
    children: resource.struct_rusage

    def has_run_program(self) -> bool:
        """Since this was measured. Every program touches memory, however short it is."""
        return _usage(_children).ru_minflt != self.children.ru_minflt

    def has_waited(self) -> bool:
        return _usage(_self).ru_nvcsw != self.own.ru_nvcsw

    def add_to(self, result: dict[str, object], before: Usage) -> None:
        (own, children), (own_before, children_before) = self, before
        user_s = own.ru_utime - own_before.ru_utime + children.ru_utime - children_before.ru_utime
        system_s = own.ru_stime - own_before.ru_stime + children.ru_stime - children_before.ru_stime
        result["user_us"], result["sys_us"] = max(0, int(user_s * 1_000_000)), max(0, int(system_s * 1_000_000))
        result["memory_peak_kib"] = own.ru_maxrss >> PEAK_SHIFT


def now() -> Usage:
    return Usage(_usage(_self), _usage(_children))
