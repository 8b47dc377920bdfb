"""Commands that need no cluster."""

import re
import signal
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from xml.etree import ElementTree

import blocks
import pytest
import samples
from sections import passed
from terminal import wait_until


def junit_cases(terminal, name):
    return ElementTree.parse(terminal.path(name)).findall(".//testcase")


@pytest.mark.docs("first-run.md#The first run")
def test_first_run(terminal):
    passing = {samples.python: [4, 2], samples.cargo: [5], samples.go: [2], samples.bats: [3], samples.commands: [3, 2]}
    for sample, counts in passing.items():
        terminal.enter(f"{sample.__name__}-project")
        sample(terminal)
        for count in counts:
            terminal.type(f"selected = {count} passed")
    terminal.enter("python-project")
    terminal.type(passed(4))
    assert len(junit_cases(terminal, "junit.xml")) == 4
    terminal.type(passed(4), "run nightly-42")

    # Task 17 must also exist in the rerun.
    terminal.write({"jobs.txt": "".join(f"job-{n}\techo output of {n}; false\n" for n in range(18)) + "true\n"})
    terminal.run("muster run --shell --cmds jobs.txt", code=1)
    terminal.type(r"19 selected = 1 passed \+ 18 failed", code=1)
    terminal.type(r"18 selected = 0 passed \+ 18 failed", code=1)
    terminal.type("nightly-42")
    terminal.type("job-0", "job-17")
    terminal.type("output of 17")
    terminal.type("task 17 ", "exit code 1")
    running = terminal.start("echo 'touch started; sleep infinity' | muster run --shell --cmds -")
    wait_until(terminal.path("started").exists, "the task")
    terminal.type()
    assert "1 cancelled" in running.wait(130)


@pytest.mark.docs("adapters.md")
def test_adapters(terminal):
    samples.bats(terminal)
    terminal.type(passed(3))
    terminal.type(passed(2))
    terminal.type(passed(3))
    assert re.search(r"ok 1 \w+ in \d+ms", terminal.run("muster logs last 0"))


@pytest.mark.docs("go.md")
def test_go(terminal):
    samples.go(terminal)
    terminal.type(passed(4))
    terminal.type(r"3 selected = 2 passed \+ 1 skipped")
    terminal.type(passed(2))
    terminal.type(passed(4))
    assert re.search(r"shop\.go:\S+ 1 1", terminal.path("cover.out").read_text())


def test_coverage_without_configuration(terminal):
    samples.python(terminal)
    terminal.path(".coveragerc").unlink()
    terminal.run(next(command for command in blocks.commands("pytest.md#pytest") if "--cov" in command))


@pytest.mark.docs("pytest.md#Try a crash")
def test_crash(terminal):
    terminal.type()
    terminal.type("crashed while running", code=1)
    terminal.type(r"6 selected = 4 passed \+ 2 crashed", code=1)
    assert len(junit_cases(terminal, "muster.xml")) == 6


@pytest.mark.docs("retries.md")
def test_retries(terminal):
    terminal.write({"jobs.txt": "".join(f"{code}\tsh -c 'exit {code}'\n" for code in (1, 2, 75))})
    for attempts in ({"1": 1, "2": 1, "75": 3}, {"1": 3, "2": 1, "75": 3}):
        terminal.type("3 failed", code=1)
        assert {task["name"]: len(task["attempts"]) for task in terminal.rows("tasks last")} == attempts


@pytest.mark.docs("reports.md")
def test_report(terminal):
    terminal.run("echo false | muster run --cmds - --run-id nightly-42", code=1)
    terminal.type()
    assert "nightly-42" in terminal.path("report.html").read_text()


@pytest.mark.docs("runs.md")
def test_moved_data_keeps_its_runs(terminal):
    terminal.run("echo true | muster run --cmds - --run-id old --data-dir .muster")
    while terminal.pending:
        terminal.type()
    assert not terminal.path(".muster").exists()
    assert [run["run"] for run in terminal.rows("runs")] == ["old"]


@pytest.mark.docs("web.md#Web pages")
def test_open(terminal):
    terminal.run("echo true | muster run --cmds - --run-id nightly")
    server = terminal.start(terminal.take())
    origin = server.expect(r"http://[\d.:]+(?=/\S*nightly)")
    assert '"verdict":"passed"' in terminal.run(f"curl -fsS {origin}/api/v1/runs/nightly")
    server.stop(signal.SIGINT)


@pytest.mark.docs("traces.md")
def test_traces(terminal):
    received = []

    class Collector(BaseHTTPRequestHandler):
        def do_POST(self):
            received.append((self.path, self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(200)
            self.end_headers()

    samples.python(terminal)
    with HTTPServer(("127.0.0.1", 4318), Collector) as collector:
        Thread(target=collector.serve_forever).start()
        try:
            terminal.type(passed(4))
        finally:
            collector.shutdown()
    assert any(path == "/v1/traces" and b"test_orders" in body for path, body in received)
