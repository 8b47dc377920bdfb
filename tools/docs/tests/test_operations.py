"""Commands for the operator of a running cluster."""

import re
import shlex
from pathlib import Path

import blocks
import pytest
import samples
from terminal import wait_until


@pytest.fixture(autouse=True)
def cluster(terminal):
    samples.cluster(terminal)


def assert_node_1_has_the_run(terminal):
    samples.coordinator(terminal, 1)
    assert [task["result"] for task in terminal.rows("tasks nightly --cluster ci-1:8080")] == ["passed", "failed"]


@pytest.mark.docs("backups.md#Backups", "backups.md#Restore")
def test_backup_and_restore(terminal):
    samples.nightly_run(terminal)
    # Only these commands get another /mnt, because the repository may be below the real one.
    terminal.run("mkdir mnt; cp --remove-destination \"$(realpath ../bin/muster)\" ../bin/muster")
    terminal.pending = [shlex.join(["unshare", "--mount", "sh", "-ec", f"mount --bind mnt /mnt; {line}"]) for line in terminal.pending]
    terminal.type()
    [backup] = terminal.path("mnt/backups").iterdir()
    terminal.type(backup.name)
    terminal.type(backup.name)
    for server in terminal.servers:
        server.stop()
    terminal.run("rm -r data")
    terminal.type()
    assert_node_1_has_the_run(terminal)


@pytest.mark.docs("backups.md#Schedule")
def test_backup_schedule(terminal):
    terminal.type()
    terminal.run("muster backup verify backups")
    terminal.type("every 6", "28")
    terminal.type()
    assert "every 6" not in terminal.run("muster backup schedule --cluster ci-1:8080")


@pytest.mark.docs("monitor-and-recovery.md#When the majority is lost for good")
def test_recover_alone(terminal):
    samples.nightly_run(terminal)
    stale = "runs --cluster ci-1:8080 --stale"
    wait_until(lambda: any(run.get("verdict") == "failed" for run in terminal.rows(stale)), "the results on node-1")
    for server in terminal.servers:
        server.stop()
    terminal.write({"cluster.json": blocks.example_file("monitor-and-recovery.md#muster recover", "json")})
    # The command asks for confirmation, and only on a terminal.
    terminal.run(f"echo yes | script --quiet --return --command {shlex.quote(terminal.take())} /dev/null")
    assert_node_1_has_the_run(terminal)


@pytest.mark.docs("upgrades.md#Upgrades and restarts")
def test_upgrade(terminal):
    def programs():
        return {Path(f"/proc/{server.process.pid}/exe").resolve() for server in terminal.servers}

    samples.worker(terminal)
    old = programs()
    terminal.run("cp ../bin/muster new; echo changed >> new; mv new ../bin/muster")
    terminal.type("node-1", "w1")
    assert programs() == old
    terminal.type()
    assert programs() == {terminal.scratch / "bin/muster"}


@pytest.mark.docs("blobs.md#Deletion")
def test_gc(terminal):
    run = "echo true | muster run --cmds -"
    terminal.run(f"{run}; mkdir ../deleted; (cd ../deleted; {run}); rmdir ../deleted")
    [data] = terminal.scratch.glob(".local/state/muster/**/deleted-*")
    terminal.type()
    assert not data.exists()
    terminal.type("node-1", "node-2", "node-3")


@pytest.mark.docs("http-api.md")
def test_http_api(terminal):
    samples.nightly_run(terminal)
    assert '"name":"good"' not in terminal.type('"name":"bad"')


@pytest.mark.docs("monitoring.md")
def test_metrics(terminal):
    terminal.start("env -u MUSTER_TLS_CA -u MUSTER_TOKEN muster coordinator --node-id single --data-dir single").expect("listens on")
    terminal.type("# TYPE muster_")
    terminal.type("# TYPE muster_")


@pytest.mark.docs("web.md#Sign in")
def test_sign_in(terminal):
    terminal.run("unset MUSTER_TLS_CA MUSTER_TOKEN")
    origin, ticket = re.search(r"(https://ci-\d:8080)/\S*ticket=(\S+)", terminal.type()).groups()
    curl = f"curl -fsS --cacert ca.pem --cookie cookies --cookie-jar cookies -H 'Origin: {origin}'"
    assert "401" in terminal.run(f"{curl} {origin}/api/v1/nodes", code=22)
    terminal.run(f"{curl} -X POST -H 'muster-ticket: {ticket}' {origin}/api/v1/tickets/redeem")
    assert "node-3" in terminal.run(f"{curl} {origin}/api/v1/nodes")
