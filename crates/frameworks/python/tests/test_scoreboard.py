"""Tests the sums by which runners decide how many tests a check repeats."""

import importlib
import os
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
    second.begin_repeat(0)
    second.end_repeat(0)
    assert third.is_running(0) and not third.may_end_process(0)
    second.begin(0)
    assert third.may_end_process(0)


def test_two_slots_may_repeat_a_test_at_once(scoreboard, tmp_path):
    one, other = boards = [scoreboard.Scoreboard(1) for _ in range(2)]
    for board in boards:
        board.share(tmp_path, 7)
    one.note(0, 0.5)
    for step in (one.begin_repeat, other.begin_repeat, one.end_repeat, other.end_repeat):
        step(0)
        assert other.seconds[0] == 0.5 and not other.may_end_process(0)


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_death_in_a_repetition_is_held_against_the_test(scoreboard, tmp_path):
    board = scoreboard.Scoreboard(1)
    board.share(tmp_path, 7)
    board.note(0, 0.5)
    if not (child := os.fork()):
        board.begin_repeat(0)
        os._exit(0)
    os.waitpid(child, 0)
    assert board.may_end_process(0)
    board.begin(0)
    board.note(0, 0.5)
    assert not board.may_end_process(0)
