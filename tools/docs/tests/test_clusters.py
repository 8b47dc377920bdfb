"""Commands that start coordinators and workers."""

import re

import blocks
import pytest
import samples
from sections import passed
from terminal import wait_until

NODES = "127.0.0.1:18081,127.0.0.1:18082,127.0.0.1:18083"


def voters(terminal, cluster):
    return {node["id"] for node in terminal.rows(f"nodes --cluster {cluster}") if node["role"] in ("leader", "follower")}


@pytest.mark.docs("first-run.md#On a cluster")
def test_first_cluster(terminal, request):
    samples.python(terminal)
    request.addfinalizer(lambda: terminal.run("muster cluster down"))
    first, second, _ = re.search(r"--cluster (\S+),", terminal.type("node-3", "w4"))[1].split(",")
    terminal.pending = [command.replace("HOST:PORT", first, 1).replace("HOST:PORT", second) for command in terminal.pending]
    terminal.type("uploaded", passed(4))
    samples.wait_until_healthy(terminal, first)
    terminal.type("leader", "node-3")
    terminal.type("HEALTHY")
    terminal.type("everything held")


@pytest.mark.docs("cluster.md#Try it on one machine")
def test_cluster_in_a_directory(terminal, request):
    request.addfinalizer(lambda: terminal.run("muster cluster down --dir try"))
    terminal.type("node-3", "w4 .* ready")
    terminal.type("500 of 500 tasks passed", "everything held; evidence in .*try/tests/")


@pytest.mark.docs("cluster.md#Start the processes yourself", "cluster.md#When the leader fails")
def test_run_survives_its_leader(terminal):
    for _ in range(4):
        terminal.type()
    samples.wait_until_healthy(terminal, "127.0.0.1:18081")
    terminal.type("node-1 .* answers", "node-2 .* answers", "node-3 .* answers")
    terminal.write({"jobs.txt": "sh -c 'echo >> started; until test -e finish; do sleep 0.1; done'\n" * 5})
    run = terminal.start(terminal.take())
    wait_until(terminal.path("started").exists, "the first task")
    [leader] = [node["id"] for node in terminal.rows(f"nodes --cluster {NODES}") if node["role"] == "leader"]
    next(server for server in terminal.servers if f"--node-id {leader}" in server.command).stop()
    run.expect(r"leader node-\d lost, .* 0 results lost, 0 repeated")
    terminal.path("finish").touch()
    assert "5 selected = 5 passed" in run.wait()
    assert terminal.path("started").read_text() == "\n" * 5


@pytest.mark.docs("cluster.md#From one coordinator to three", "cluster.md#Replace a coordinator")
def test_change_the_members(terminal):
    for _ in range(3):
        terminal.type()
    terminal.type("node-2 at 127.0.0.1:18082 votes")
    terminal.type("node-3 at 127.0.0.1:18083 votes")
    assert voters(terminal, NODES) == {"node-1", "node-2", "node-3"}
    terminal.servers[0].stop()
    terminal.type()
    terminal.servers[-1].expect("belongs to a cluster that node-4 is not a member of")
    terminal.type("node-4 at 127.0.0.1:18084 votes")
    terminal.type("node-1 is no longer a member")
    assert voters(terminal, NODES) == {"node-2", "node-3", "node-4"}


@pytest.mark.docs("monitor-and-recovery.md#muster monitor")
def test_monitor(terminal):
    samples.cluster(terminal)
    terminal.type("HEALTHY", "node-3")
    for server in terminal.servers:
        server.stop()

    # The second block shows the cluster of cluster.md.
    terminal.enter("loopback")
    terminal.run("unset MUSTER_TLS_CA MUSTER_TOKEN")
    for command in blocks.commands("cluster.md#Start the processes yourself")[:3]:
        terminal.run(command)
    samples.wait_until_healthy(terminal, "127.0.0.1:18081")
    terminal.servers[3].stop()
    # This read waits for the next leader.
    terminal.run(f"muster runs --cluster {NODES}")
    terminal.type("DEGRADED", "node-1 is down", code=1)


@pytest.mark.docs("workers.md#Workers", "workers.md#Several workers on one machine")
def test_workers(terminal):
    samples.cluster(terminal)
    for _ in range(3):
        terminal.type()
    wait_until(lambda: len(terminal.rows("workers --cluster ci-1:8080")) == 3, "three workers")
    workers = {worker["name"]: worker for worker in terminal.rows("workers --cluster ci-1:8080")}
    assert workers.keys() == {"w1", "w2", "w3"}
    for name in ("w1", "w2"):
        assert workers[name]["resources"].items() >= {"cpu": 8, "memory_mib": 32000}.items()
