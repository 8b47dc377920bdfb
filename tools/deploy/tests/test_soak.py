"""A healthy cluster under load fires no alert, with the rules as they are shipped."""

import time

import pytest
from machines import Site
from manual import submit
from prometheus import query, wait_for_targets


def test_healthy_cluster_fires_no_alert(site: Site, pytestconfig: pytest.Config, capsys: pytest.CaptureFixture[str]) -> None:
    wait_for_targets()
    began, runs = time.monotonic(), 0
    while time.monotonic() - began < 60 * pytestconfig.getoption("soak"):
        assert "100 passed" in submit(site, ["sleep 0.2"] * 100)
        runs += 1
    seconds = int(time.monotonic() - began)
    assert len(query(f"min_over_time(up[{seconds}s]) == 1")) == 3
    assert query(f'ALERTS{{alertstate="firing"}}[{seconds}s]') == []
    with capsys.disabled():
        print(f"{runs} runs of 100 tasks in {seconds} s, 0 alerts")
