"""Suites whose code would notice a fork, and then drop or misjudge what it has made while it was loaded."""

import pytest

POOL = """
import os
OWNER = os.getpid()
class Pool:
    def __init__(self): self.pid = os.getpid()
def watch(): os.register_at_fork(after_in_child=print)
def name(): return f"pool-{os.getpid()}"
"""


def why_not(suite, keeper, tmp_path, application, library="pool"):
    installed = tmp_path / "site-packages"
    installed.mkdir()
    (installed / f"{library}.py").write_text(POOL)
    suite(shop=application, test_a="import shop\ndef test_0(): pass\ndef test_1(): pass\n")
    keeper.load(env={"PYTHONPATH": str(installed)})
    return keeper.said("done")["why"]


@pytest.mark.parametrize(
    ("application", "place"),
    [
        ("import os\nOWNER = os.getpid()", "shop.py:2"),
        ("from os import getpid\nNAME = f'shop-{getpid()}'", "shop.py:2"),
        ("import os\nos.register_at_fork(after_in_child=[].clear)", "shop.py:2"),
        ("import pool\nPOOL = pool.Pool()", "pool.py:5 (called by shop.py:2)"),
        ("import pool\npool.watch()", "pool.py:6 (called by shop.py:2)"),
    ],
)
def test_suite_is_not_forked(suite, keeper, tmp_path, application, place):
    assert why_not(suite, keeper, tmp_path, application) == f"{place} would notice a fork"


@pytest.mark.parametrize(
    "application",
    [
        "import pool",
        "import importlib\nimportlib.import_module('pool')",
        "import logging, tempfile\nRECORD = logging.makeLogRecord({})\nNAME = tempfile.mktemp()",
    ],
)
def test_own_affairs_of_libraries_do_not_count(suite, keeper, tmp_path, application):
    assert why_not(suite, keeper, tmp_path, application) == ""


def test_id_that_a_library_does_not_keep(suite, keeper, tmp_path):
    why = why_not(suite, keeper, tmp_path, "import pool\npool.name()")
    # Python shares small numbers, so it cannot tell who keeps one.
    assert why == "" or keeper.process.pid <= 256


def test_client_of_redis_is_forked(suite, keeper, tmp_path):
    assert why_not(suite, keeper, tmp_path, "import redis\nCLIENT = redis.Redis()") == ""
