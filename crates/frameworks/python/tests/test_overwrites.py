"""Tells an overwritten file from one that another slot appends to."""

import importlib
import itertools

import pytest
from keeper import PLUGIN


@pytest.mark.parametrize("others_go_on", [True, False])
@pytest.mark.parametrize(
    ("looks", "is_overwritten"),
    [
        pytest.param([(2, 20)], False, id="append"),
        pytest.param([(2, 10), (2, 20)], False, id="append seen between its time and its size"),
        pytest.param([(2, 10), (2, 10), (2, 10), (3, 30), (4, 30), (4, 40)], False, id="slow appends"),
        pytest.param([(2, 10)], True, id="same size"),
        pytest.param([(2, 10), (3, 10), (4, 20)], True, id="same size twice"),
        pytest.param([(2, 0), (3, 20)], True, id="truncated"),
        pytest.param([None, (3, 20)], True, id="deleted"),
    ],
)
def test_what_counts_as_overwritten(monkeypatch, tmp_path, looks, is_overwritten, others_go_on):
    """Each look has the time and the size of the file."""
    monkeypatch.syspath_prepend(PLUGIN.parent)
    overwrites = importlib.import_module("muster_pytest.overwrites")
    seen = itertools.chain(looks, itertools.repeat(looks[-1]))
    in_flight = itertools.chain([["other"]] * (len(looks) - 1), itertools.repeat(["other"] * others_go_on))
    monkeypatch.setattr(overwrites, "files_in", lambda _: {"log": look} if (look := next(seen)) else {})
    monkeypatch.setattr(overwrites.journal, "died", lambda _: next(in_flight))
    watcher = overwrites.Overwrites(str(tmp_path), str(tmp_path))
    assert watcher.watch(set(), {"log": (1, 10)}, "own") == is_overwritten
