"""Tests that fail and write a file, so that they pass the next time."""

import os

import pytest

LOCAL = {"MUSTER_ONLY_WORKER": "1"}


@pytest.fixture
def check(suite, keeper):
    """Lets the second test fail without the first. Returns a function that checks it."""

    def fail(body, first="pass"):
        head = "import pathlib, subprocess, sys\nFILE = pathlib.Path('data/golden')\n"
        folder = suite(test_a=f"{head}def test_0(): {first}\ndef test_1(): {body}")
        (folder / "data").mkdir()
        (folder / "data/golden").write_text("old")
        os.utime(folder / "data/golden", (1, 1))
        name = keeper.load(env=LOCAL)[1]
        assert keeper.fork(1, 2).run(name)[0]["doubtful"]
        return lambda **more: keeper.fork(0, 2).run(name, **{"in_order": True, **more})[0]

    return fail


ONCE = "assert FILE.read_text() == 'new' or not FILE.write_text('new'), 'stale'"


@pytest.mark.parametrize(
    "body",
    [
        ONCE,
        "marker = pathlib.Path('marker'); assert marker.exists() or marker.touch(), 'stale'",
        "old = FILE.read_text(); FILE.write_text('new'); assert old == 'new', 'stale'",
        "assert not subprocess.call(f'grep -q new {FILE} || ! echo new > {FILE}', shell=True), 'stale'",
    ],
)
def test_the_first_failure_counts(check, body):
    result = check(body)()
    assert (result["outcome"], result["line"], "doubtful" in result) == ("failed", 4, False)
    assert "stale" in result["message"]


def test_a_new_process_rules_out_other_writers(check):
    again = check(ONCE)
    assert again(catches_up=True)["collided"]
    assert again()["outcome"] == "failed"


def test_a_file_that_no_program_has_read_is_no_repair(check, tmp_path):
    result = check("hasattr(sys, 'shop') or FILE.write_text('screenshot'); subprocess.call('true'); sys.shop", first="sys.shop = 1")()
    assert result["outcome"] == ("failed" if os.statvfs(tmp_path).f_flag & getattr(os, "ST_NOATIME", 1024) else "passed")


@pytest.mark.parametrize(
    "body",
    [
        "FILE.write_text('scratch'); FILE.read_text()",
        "print('log', file=FILE.open('a'), flush=True); subprocess.call('true')",
        "FILE.read_text()",
        "hasattr(sys, 'shop') or FILE.write_text('screenshot')",
    ],
)
def test_other_files_do_not_undo_a_pass(check, body):
    assert check(f"{body}; sys.shop", first="sys.shop = 1")()["outcome"] == "passed"


def test_a_check_is_made_up_for_if_the_keeper_has_forgotten_it(check):
    again = check(ONCE)
    assert again(in_order=False)["doubtful"]
    assert "stale" in again()["message"]


def test_a_retry_does_not_get_the_first_failure(check):
    again = check(ONCE)
    assert [again(in_order=in_order)["outcome"] for in_order in (True, False, True)] == ["failed", "passed", "passed"]


@pytest.mark.parametrize("left", [b"", b"\x80\x05rubbish"])
def test_a_damaged_record_is_no_pass(check, keeper, left):
    again = check(ONCE)
    (keeper.home / "1.failure").write_bytes(left)
    result = again()
    assert result["outcome"] == "failed" and "cannot read" in result["message"]


def test_a_failure_is_final_on_a_full_disk(suite, keeper):
    suite(test_a="def test_0(): pass\ndef test_1(): assert 0, 'stale'")
    name = keeper.load(env=LOCAL)[1]
    (keeper.home / "1.failure").symlink_to("/dev/full")
    runner = keeper.fork(1, 2)
    [result] = runner.run(name)
    assert "stale" in result["message"] and "doubtful" not in result
    assert "No space left" in runner.stdio_text()
