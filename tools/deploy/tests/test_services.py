"""The units under systemd, and the cluster behind HAProxy."""

import json
import re
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from machines import Site, until
from manual import leader, submit, type_page

UNITS = {"ci-1": "muster-coordinator", "worker-1": "muster-worker"}


@contextmanager
def run_in_progress(site: Site, name: str, tasks: int) -> Iterator[None]:
    """Keeps tasks running until the block ends. Then all must pass, each after one start."""
    path = f"var/lib/muster-worker/{name}"
    starts = site["worker-1"].root / path
    with ThreadPoolExecutor() as pool:
        run = pool.submit(submit, site, [f"echo {n} >> /{path}; until test -e /{path}.go; do sleep 0.1; done" for n in range(tasks)])
        until(starts.exists, "the first task")
        try:
            yield
        finally:
            starts.with_suffix(".go").touch()
        assert f"{tasks} selected = {tasks} passed" in run.result()
    assert sorted(map(int, starts.read_text().split())) == list(range(tasks))


def test_guide_works_as_typed(guide_output: str) -> None:
    assert "1 selected = 1 passed" in guide_output
    for check in ["cgroup +worker process", "certificate", "users", "port +a coordinator answers", "clock +ci-2"]:
        assert re.search(f"^ok +{check}", guide_output, re.MULTILINE), guide_output


def test_units_verify_and_log_json(site: Site) -> None:
    for name, unit in UNITS.items():
        assert site[name].sh(f"systemd-analyze verify {unit}.service 2>&1") == ""
        site[name].sh(f"systemctl reload {unit}; until journalctl -u {unit} | grep 'reloaded the'; do sleep 0.1; done")
        lines = site[name].sh(f"journalctl --output cat _SYSTEMD_UNIT={unit}.service").splitlines()
        assert lines and all(json.loads(line)["message"] for line in lines)
        assert site[name].show(unit, "NRestarts") == "0"


def test_tasks_run_as_a_user_of_their_own(site: Site) -> None:
    tasks = ["test $(id -un) = muster-worker", "grep muster-worker.service/muster- /proc/self/cgroup", 'test -z "$NOTIFY_SOCKET"']
    assert "3 passed" in submit(site, tasks)
    readable = "runuser -u {} -- find /etc/muster/coordinator/ci-1.key /var/lib/muster -maxdepth 0 -readable"
    assert [len(site["ci-1"].sh(readable.format(user)).split()) for user in ["muster", "muster-worker"]] == [2, 0]


def test_stopping_worker_finishes_its_task(site: Site) -> None:
    worker = site["worker-1"]
    with run_in_progress(site, "drained", 1):
        worker.sh("systemctl stop --no-block muster-worker")
        until(lambda: worker.show("muster-worker", "ActiveState") == "deactivating", "the worker to drain")
    worker.sh("systemctl stop muster-worker")
    assert worker.show("muster-worker", "Result") == "success"
    worker.sh("systemctl start muster-worker")


def test_run_through_haproxy_survives_the_leader(site: Site) -> None:
    site["worker-1"].sh("echo MUSTER_CLUSTER=muster.example:8080 > /etc/muster/worker/worker.env")
    site["worker-1"].sh("systemctl restart muster-worker")
    with run_in_progress(site, "balanced", 50):
        killed = site[leader(site)]
        killed.sh("systemctl kill --signal KILL muster-coordinator; systemctl stop muster-coordinator")
    assert leader(site) != killed.name
    killed.sh("systemctl start muster-coordinator")


def test_drills_work_during_a_run(site: Site) -> None:
    with run_in_progress(site, "drills", 20):
        assert "ci-3 at ci-3.example:8080 votes" in type_page(site, "coordinator-redundancy.md")


def test_upgrade_keeps_the_services_active(site: Site) -> None:
    pids = {name: site[name].show(unit, "MainPID") for name, unit in UNITS.items()}
    program = site["admin"].root.parent / "bin/muster"
    shutil.copy(program, program.with_name("new"))
    program.with_name("new").replace(program)
    site["admin"].sh("muster upgrade")
    for name, unit in UNITS.items():
        assert site[name].show(unit, "ActiveState") == "active"
        assert site[name].sh(f"readlink /proc/{pids[name]}/exe") == "/usr/local/bin/muster"


def test_watchdog_restarts_frozen_services(site: Site) -> None:
    for name, unit in UNITS.items():
        site[name].sh(f"sed -i 's/WatchdogSec=.*/WatchdogSec=4/' /etc/systemd/system/{unit}.service")
        site[name].sh(f"systemctl daemon-reload; systemctl restart {unit}; systemctl kill --signal STOP {unit}")
    for name, unit in UNITS.items():
        site[name].sh(f"until journalctl -u {unit} | grep 'Watchdog timeout'; do sleep 0.2; done")
        site[name].sh(f"until systemctl is-active {unit}; do sleep 0.2; done")
        assert site[name].show(unit, "NRestarts") == "1"
