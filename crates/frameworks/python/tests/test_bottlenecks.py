"""The hint at the end of a run that one slot has held up."""

import importlib

import pytest
from keeper import PLUGIN

WHOLE_GROUP_MIN = 1 << 31


@pytest.mark.parametrize(
    ("group", "seconds", "repeated_s", "can_divide", "said"),
    [
        (WHOLE_GROUP_MIN, [1] * 20, 0, True, "the group of t0 took"),
        (WHOLE_GROUP_MIN, [1] * 20, 0, False, ""),
        (WHOLE_GROUP_MIN, [20, 1, 1], 0, True, ""),
        (WHOLE_GROUP_MIN, [0.1] * 20, 0, True, ""),
        (1, [1] * 20, 0, True, ""),
        (0, [1] * 20, 9, True, "order took 9 s"),
        (0, [1] * 2000, 9, True, ""),
    ],
)
def test_hint_needs_a_large_saving(capsys, monkeypatch, group, seconds, repeated_s, can_divide, said):
    monkeypatch.syspath_prepend(PLUGIN.parent)
    bottlenecks = importlib.import_module("muster_pytest.bottlenecks")
    times = bottlenecks.Times()
    times.repeated_s = repeated_s
    for number, each in enumerate(seconds):
        times.note(f"t{number}", group, each)
    bottlenecks.tell([times.summary(), bottlenecks.Times().summary()], 8, lambda _: can_divide)
    printed = capsys.readouterr().err
    assert said in printed if said else not printed
