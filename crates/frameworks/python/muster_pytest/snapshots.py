"""syrupy fails a session for snapshots that no test has used, or deletes them. It assumes that all selected tests have run.

That is not so in a rerun, after a kill, or on one of several workers.
"""

from __future__ import annotations

import json
import zlib
from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest import limits

if TYPE_CHECKING:
    from collections.abc import Callable

    from muster_pytest.replay import Record

PLUGIN, REPORT = "syrupy", "syrupy_report"


def has_users(session: pytest.Session) -> bool:
    return any("snapshot" in getattr(item, "fixturenames", ()) for item in session.items)


def reason_for_one_process(session: pytest.Session) -> str:
    """Empty if syrupy joins the reports of workers, or unused snapshots cannot fail the run."""
    own = getattr(session.config, "_syrupy", None)
    if own is None or hasattr(own, "add_worker_report") or session.config.option.warn_unused_snapshots or not has_users(session):
        return ""
    return "syrupy before 5.5 finds unused snapshots only there. For a parallel run, upgrade it or add -- -n auto"


def end_controller(session: pytest.Session, found: list[Record]) -> None:
    """Call before the session ends, with the records of its runners."""
    outputs = [record["output"] for record in found if "output" in record]
    # Older versions report nothing, and then look for no unused snapshots.
    if all(REPORT in output for output in outputs):
        outcomes = (pair for output in outputs for pair in output[REPORT].get("selected", {}).items())
        spare_others(session, {nodeid for nodeid, outcome in outcomes if outcome})


def spare_others(session: pytest.Session, ran: set[str]) -> None:
    """Call before the session ends. Nothing counts as unused unless the tests with these node ids are all."""
    option, tests = session.config.option, (item for item in session.items if isinstance(item, pytest.Function))
    if not session.config.pluginmanager.hasplugin(PLUGIN) or all(item.nodeid in ran for item in tests):
        return
    # New snapshots are still written.
    option.warn_unused_snapshots, option.update_snapshots = True, False
    if has_users(session):
        option.disable_unused_snapshots = True
        print("muster: not all tests ran in this session, so unused snapshots are not checked")


def move(output: dict[str, Any], here: Callable[[str], str]) -> None:
    """Converts the paths in the output of another machine's runner. Drops what would make syrupy import or delete something."""
    output.pop("syrupy_write_sidecars", None)
    report = output.get(REPORT)
    if report is None:
        return
    report["extensions"], kinds = {}, report["collections"]
    if isinstance(kinds, bytes):
        kinds = json.loads(zlib.decompressobj().decompress(kinds, limits.BUNDLE_BYTES_MAX))
    report["collections"] = {kind: {here(path): names for path, names in files.items()} for kind, files in kinds.items()}
