"""Causes each alert on the live cluster, and sees it end after the repair."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from machines import COORDINATORS, ROOT, Site, until
from manual import leader, rows, submit
from prometheus import firing, query, wait_for_targets

SHORTEN = r"""
sed 's/15s/500ms/' deploy/prometheus/prometheus.yml > /etc/prometheus/prometheus.yml
sed -Ei 's/for: .*/for: 1s/; s/offset 1m/offset 2s/; s/> 600/> 1/' /etc/prometheus/muster-alerts.yml
sed -i 's/$/ --query.lookback-delta=5s/' /etc/default/prometheus
systemctl restart prometheus
"""


@pytest.fixture(scope="module", autouse=True)
def short_delays(booted: Site, guide_output: str) -> None:
    booted["muster"].sh(SHORTEN)
    wait_for_targets()


def expect(*names: str) -> None:
    """Waits until exactly these alerts fire."""
    try:
        until(lambda: firing() == {f"Muster{name}" for name in names}, f"the alerts {names}")
    finally:
        print("firing:", firing())


def test_coordinators_down(site: Site) -> None:
    expect()
    site["ci-1"].sh("systemctl stop muster-coordinator")
    expect("NodeDown")
    for name in COORDINATORS:
        site[name].sh("systemctl stop muster-coordinator")
    expect("NodeDown", "NoLeader")
    for name in COORDINATORS:
        site[name].sh("systemctl start muster-coordinator")
    expect()


def test_run_waits_without_workers(site: Site) -> None:
    site["worker-1"].sh("systemctl stop muster-worker")
    expect("NoWorkers")
    with ThreadPoolExecutor() as pool:
        run = pool.submit(submit, site, ["true"])
        expect("NoWorkers", "RunWaiting")
        site["worker-1"].sh("systemctl start muster-worker")
        assert "1 passed" in run.result()
    expect()


def test_short_certificate(site: Site) -> None:
    site["admin"].sh("muster certs issue ci-2 --role node --host ci-2.example --days 3 --dir certs --out short")
    install = "install -m 640 -g muster {}/ci-2.* /etc/muster/coordinator; systemctl reload muster-coordinator"
    site["ci-2"].sh(install.format("short"))
    expect("CertificateExpiring")
    site["ci-2"].sh(install.format("ci-2"))
    expect()


def test_node_on_a_small_empty_disk(site: Site) -> None:
    swap = "systemctl stop muster-coordinator; {} /var/lib/muster; systemctl start muster-coordinator"
    site["ci-3"].sh(swap.format("mount -t tmpfs -o size=100M,mode=700 none"))
    expect("NodeBehind")
    # The empty node does not know this token, so the client must try the next one.
    for command in ["runs", "run --cmds hello/jobs.txt"]:
        site["admin"].sh(f"muster {command} --cluster ci-3.example:8080,ci-1.example:8080 --token-file ci.token")
    site["ci-3"].sh("fallocate --length 90M /var/lib/muster/ballast")
    expect("NodeBehind", "DiskLow")
    site["ci-3"].sh(swap.format("umount"))
    expect()


def test_leader_short_of_memory(site: Site) -> None:
    name = next(name for name in COORDINATORS if name != leader(site))
    edit = "sed -i '{}' /etc/muster/coordinator/node.toml; systemctl restart muster-coordinator"
    site[name].sh(edit.format('$a memory-limit = "32MiB"'))
    site["admin"].sh(f"until muster admin transfer-leader {name}; do sleep 0.2; done")
    expect("Overloaded")
    site[name].sh(edit.format("/memory-limit/d"))
    expect()


def test_worker_that_fails_good_tests(site: Site) -> None:
    access = "--cluster muster.example:8080 --tls-ca /srv/certs/ca.pem --token-file /srv/worker.token"
    site["admin"].sh(f"systemd-run --unit sick muster worker --slots 1 --data-dir /root/sick {access}")
    until(lambda: len(rows(site, "workers")) == 2, "the second worker")
    submit(site, ["test $(hostname) = worker-1 && sleep 0.05"] * 60)
    expect("WorkerKeptOut")
    site["admin"].sh("systemctl stop sick; muster release admin")
    expect()


def test_backups_stop_working(site: Site) -> None:
    site["admin"].sh("muster backup schedule --every 2s --keep 2")
    for name in COORDINATORS:
        site[name].sh("chmod 500 /var/backups/muster")
    site["admin"].sh("while muster backup schedule; do sleep 0.2; done")
    expect("BackupOverdue")
    for name in COORDINATORS:
        site[name].sh("chmod 700 /var/backups/muster")
    site["admin"].sh("muster backup schedule --every 6h --keep 2")
    expect()


def test_dashboard_queries_have_data(site: Site) -> None:
    for panel in json.loads((ROOT / "deploy/grafana/muster.json").read_text())["panels"]:
        for target in panel["targets"]:
            found = query(target["expr"].replace("$job", "muster").replace("$__rate_interval", "1m"))
            assert found, panel["title"]


def test_every_alert_has_fired(site: Site) -> None:
    site["muster"].sh("sed -i 's/job_name: muster/job_name: other/' /etc/prometheus/prometheus.yml")
    site["muster"].sh("systemctl reload prometheus")
    until(lambda: "MusterNotScraped" in firing(), "the alert for a missing job")
    rules = set(re.findall(r"alert: (\w+)", (ROOT / "deploy/prometheus/muster-alerts.yml").read_text()))
    assert rules == {alert["alertname"] for alert in query('ALERTS{alertstate="firing"}[1h]')}
    assert rules == set(re.findall(r"`(Muster\w+)`", (ROOT / "docs/monitoring.md").read_text()))
    site["muster"].sh("systemctl stop prometheus")
