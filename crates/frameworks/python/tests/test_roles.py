"""What the suite's first hooks are told of workers, and what those inherit from the controller."""

import pytest

LOCAL = {"MUSTER_ONLY_WORKER": "1", "MUSTER_SLOTS": "2"}
# With -k, no runner begins before the list is complete.
WORKERS = ("-n2", "-k", "test")
TESTS = "import os\ndef test_0(): assert {0}\ndef test_1(): assert {0}\n"
STARTING = """
def pytest_sessionstart(session):
    config = session.config
    with open("starts", "a") as file: print(hasattr(config, "workerinput"), {}, file=file)
"""
QUESTIONS = ["config.getoption('dist')", "config.pluginmanager.has_plugin('dsession')"]


def outcomes(keeper):
    return [result["outcome"] for result in keeper.results.values()]


@pytest.mark.parametrize(
    ("question", "answers"), [*zip(QUESTIONS, [("load", "no"), (True, False)]), ("config.getoption('-n')", (2, None))]
)
def test_with_n_session_starts_as_controller(suite, keeper, question, answers):
    folder = suite(conftest=STARTING.format(question), test_a=TESTS.format(True))
    keeper.share(*WORKERS, env=LOCAL)
    assert (folder / "starts").read_text().splitlines() == [f"False {answers[0]}", *[f"True {answers[1]}"] * 2]


@pytest.mark.parametrize("question", QUESTIONS)
def test_without_n_asking_means_one_process(suite, keeper, question):
    folder = suite(conftest=STARTING.format(question), test_a=TESTS.format(True))
    keeper.run_all(env=LOCAL)
    assert "was told that there are no workers" in keeper.said("header")["one_process"]
    assert len((folder / "starts").read_text().splitlines()) == 1


@pytest.mark.parametrize(("arguments", "slots"), [(["-n2"], "1"), (["-n0"], "2"), (["-n2", "--stepwise"], "2")])
def test_session_without_workers_is_told_so(suite, keeper, arguments, slots):
    folder = suite(conftest=STARTING.format("config.getoption('-n')"), test_a=TESTS.format(True))
    keeper.run_all(*arguments, env={**LOCAL, "MUSTER_SLOTS": slots})
    assert (folder / "starts").read_text().split() in (["False", "None"], ["False", "0"])


def test_a_controller_runs_no_test_itself(suite, keeper):
    suite(conftest=STARTING.format("config.getoption('-n')"), test_a="def test_0(worker_id): assert worker_id == 'gw0'")
    keeper.share(*WORKERS, slots=1, env=LOCAL)
    assert outcomes(keeper) == ["passed"]


@pytest.mark.parametrize(
    "hook",
    [
        "def pytest_configure(config):\n    if not hasattr(config, 'workerinput'): prepare()",
        "def pytest_sessionstart():\n    if 'PYTEST_XDIST_WORKER' not in os.environ: prepare()",
        "os.environ.get('PYTEST_XDIST_WORKER')\ndef pytest_xdist_setupnodes(): prepare()",
    ],
)
def test_workers_inherit_variables(suite, keeper, monkeypatch, hook):
    monkeypatch.setenv("OLD", "1")
    conftest = f"import os\ndef prepare():\n    os.environ['URL'] = 'db\\udcff'\n    del os.environ['OLD']\n{hook}"
    tests = TESTS.format("os.environ['URL'] == 'db\\udcff' and 'OLD' not in os.environ and IS_FIRST")
    suite(conftest=conftest, test_a=f"{tests}IS_FIRST = 'LOADED' not in os.environ\nos.environ['LOADED'] = '1'")
    keeper.share(env=LOCAL)
    assert outcomes(keeper) == ["passed", "passed"]


def test_unaware_suite_makes_its_own_variables(suite, keeper):
    conftest = "import os, tempfile\nMADE = tempfile.mkdtemp(dir='.')\nos.environ.setdefault('DATA', MADE)"
    suite(conftest=conftest, test_a=TESTS.format("os.environ['DATA'] == __import__('conftest').MADE"))
    keeper.share(env=LOCAL)
    assert outcomes(keeper) == ["passed", "passed"]


@pytest.mark.parametrize(
    ("setting", "arguments", "expected"),
    [
        ("os.environ.setdefault('NAME', os.environ.get('PYTEST_XDIST_WORKER', 'main'))", (), "os.environ['PYTEST_XDIST_WORKER']"),
        ("os.environ.setdefault('NAME', os.environ.get('PYTEST_XDIST_WORKER', 'main'))", WORKERS, "'main'"),
        ("os.environ['NAME'] = os.environ.get('NAME') or os.environ.get('MUSTER_SLOT', 'main')", (), "os.environ['MUSTER_SLOT']"),
    ],
)
def test_only_with_n_a_default_of_the_controller_wins(suite, keeper, setting, arguments, expected):
    condition = f"os.environ['NAME'] == {expected} and 'setdefault' not in vars(os.environ)"
    suite(conftest=f"import os\n{setting}", test_a=TESTS.format(condition))
    keeper.share(*arguments, env=LOCAL)
    assert outcomes(keeper) == ["passed", "passed"]
