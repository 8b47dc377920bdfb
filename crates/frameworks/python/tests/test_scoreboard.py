"""Tests the sums by which runners decide how many tests a check repeats."""

import importlib
import random

import pytest
from keeper import PLUGIN


@pytest.fixture
def scoreboard(monkeypatch):
    monkeypatch.syspath_prepend(PLUGIN.parent)
    return importlib.import_module("muster_pytest.scoreboard")


def test_sums_leave_out_tests_that_have_not_ended(scoreboard):
    board, choose = scoreboard.Scoreboard(200), random.Random(1).choice
    for position in range(200):
        board.seconds[position] = choose([0, scoreboard.RUNNING, 1e-6, 0.25, 1])
    for position in range(200):
        ended_s = board.estimate(filter(board.has_ended, range(position)))
        assert board.seconds_before(position) == pytest.approx((ended_s, board.estimate(range(position))))


def test_slow_tests_are_not_summed_for_each_later_failure(scoreboard):
    board = scoreboard.Scoreboard(5)
    board.note(0, 2)
    board.note(2, 4)
    assert [board.is_quick_before(position, estimate=False) for position in (3, 2)] == [False, True]
    board.seconds_before = None
    assert not board.is_quick_before(4, estimate=True)


def test_only_a_first_death_with_its_keeper_is_not_held_against_a_test(scoreboard, tmp_path):
    first, second, third = boards = [scoreboard.Scoreboard(1) for _ in range(3)]
    for keeper, board in enumerate(boards, 7):
        board.share(tmp_path, keeper)
    first.begin(0)
    assert [board.may_end_process(0) for board in boards] == [True, False, False]
    second.restore(0, second.begin(0))
    assert third.is_running(0) and not third.may_end_process(0)
    second.begin(0)
    assert third.may_end_process(0)
