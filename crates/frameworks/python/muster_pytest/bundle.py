"""On a cluster: the reports and the coverage of one worker, in one file. The submitting command joins those of all workers.

The file has the line `muster-bundle 1 TESTS BELOW_LIMIT`, and then a ZIP archive. It comes from another machine, so reading
it makes only plain data, and runs no code.
"""

from __future__ import annotations

import json
import os
import time
from typing import TYPE_CHECKING

from muster_pytest import (
    beside,
    journal,
    limits,
    measure,
    replay,
    snapshots,
    unpickling,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    import pytest

NAME, ABOUT, COVERAGE = "bundle", "about.json", "coverage"


def write(config: pytest.Config, directory: str, found: list[replay.Record]) -> None:
    """In the template of a worker, after pytest has ended."""
    # Imported here, because that takes time and most runs do not need it.
    import zipfile

    tests = len({record["began"] for record in found if "began" in record})
    about = {
        "cwd": str(config.invocation_params.dir),
        # The times of records mean nothing on another machine.
        "boot_ns": time.clock_gettime_ns(time.CLOCK_REALTIME) - time.clock_gettime_ns(time.CLOCK_MONOTONIC),
        "died": list(journal.died(directory)),
    }
    path, measured = os.path.join(directory, NAME), measure.data_file(config)
    with open(f"{path}.new", "wb") as file:
        file.write(b"muster-bundle 1 %d %d\n" % (tests, measure.is_below_limit(config)))
        with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED, compresslevel=1, strict_timestamps=False) as archive:
            archive.writestr(ABOUT, json.dumps(about))
            for name in replay.journals(directory):
                archive.write(os.path.join(directory, name), name)
            if measured:
                archive.write(measured, COVERAGE)
    os.rename(f"{path}.new", path)


def read(config: pytest.Config, paths: list[str]) -> tuple[list[replay.Record], list[str]]:
    """Adds the coverage of these bundles to that of this process. Returns their records, and the tests whose runners died."""
    import zipfile

    found: list[replay.Record] = []
    died: list[str] = []
    registries = {(module, name) for module, name, _ in beside.registries(config)}
    for path in paths:
        with zipfile.ZipFile(path) as archive:
            if sum(member.file_size for member in archive.infolist()) > limits.BUNDLE_BYTES_MAX:
                raise ValueError(f"the reports of one worker have more than {limits.BUNDLE_BYTES_MAX} bytes")
            about = json.loads(archive.read(ABOUT))
            died += about["died"]
            here = mapping(about["cwd"], str(config.invocation_params.dir))
            for name in archive.namelist():
                if name.endswith(journal.SUFFIX):
                    with archive.open(name) as file:
                        records = replay.of_runner(config, file, unpickling.load_foreign)
                        found += [moved(record, about["boot_ns"], here, registries) for record in records]
                elif name == COVERAGE:
                    measure.add(config, archive.read(name), here)
    found.sort(key=lambda record: record["at"])
    return found, died


def mapping(their_cwd: str, own_cwd: str) -> Callable[[str], str]:
    """Gives the path on this machine for one in a worker's copy of the project."""
    there, here = their_cwd.split(os.sep), own_cwd.split(os.sep)
    # Files of the project can be above the working directory.
    while len(there) > 1 and len(here) > 1 and there[-1] == here[-1]:
        del there[-1], here[-1]
    old, new = os.sep.join([*there, ""]), os.sep.join([*here, ""])
    return lambda path: new + path[len(old) :] if path.startswith(old) else path


def moved(record: replay.Record, boot_ns: int, here: Callable[[str], str], registries: set[tuple[str, str]]) -> replay.Record:
    """Converts times and paths for this machine, and keeps the record from changing anything in its modules but these registries."""
    if "place" in record:
        record["place"][0] = here(record["place"][0])
    if "output" in record:
        snapshots.move(record["output"], here)
    record["at"] += boot_ns
    record["is_foreign"] = True
    record["beside"] = [[kept for kept in of_report if kept[:2] in registries] for of_report in record.get("beside", ())]
    return record
