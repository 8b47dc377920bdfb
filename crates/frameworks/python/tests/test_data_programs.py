"""Two runners whose tests start a program of the project that keeps its data in a file."""

import sys

import pytest

STORE = """
import os
PATH = os.environ.get("TODO", "todo.json")
def add():
    before = open(PATH).read() if os.path.exists(PATH) else ""
    with open(PATH, "w") as file: file.write(before + "+")
"""
FILES = {
    "todo/__init__.py": "",
    "todo/store.py": STORE,
    "todo/__main__.py": "from . import (\n    store,\n)\nstore.add()",
    "main.py": "import os, todo.store as store\nstore.add()",
    "bin/todo": f"#!{sys.executable}\nimport sys\nsys.path.append('.')\nfrom todo.store import add\nadd()",
    "convert.py": "open('table.csv', 'w').write(open(__file__).read())",
}
TESTS = """
import os, subprocess, sys, pytest
def python(*words, **more): subprocess.check_call([sys.executable, *words], **more)
@pytest.fixture
def store():
    from todo import store
    return store
def test_script(): python("-S", "main.py", "add")
def test_module(): python("-m", "todo")
def test_shell(): subprocess.check_call(f"'{sys.executable}' main.py", shell=True)
def test_command(): subprocess.check_call(["todo"], env={"PATH": "/nowhere:bin"})
def test_imports(store): store.add()
def test_removes(): os.remove("todo.json")
def test_help(): python("main.py", "--help")
def test_other_program(): python("convert.py")
def test_own_directory(tmp_path): python(os.path.abspath("main.py"), cwd=tmp_path)
def test_own_argument(tmp_path): python("main.py", f"--file={tmp_path}/todo.json")
def test_own_variable(tmp_path): python("main.py", env={"TODO": tmp_path / "todo.json"})
def test_option(): python("main.py", "--db", "var/other.json")
def test_own_name(monkeypatch): monkeypatch.setenv("TODO", "other.json"), python("main.py")
"""


def load(suite, keeper, *arguments):
    root = suite(test_a=TESTS)
    for name, text in FILES.items():
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(text)
    (root / "bin/todo").chmod(0o755)
    keeper.load(*arguments)


def outcomes(suite, keeper, *names, arguments=()):
    load(suite, keeper, *arguments)
    return [keeper.fork(slot, 2).run(f"test_a.py::test_{name}", others=True)[0]["outcome"] for slot, name in enumerate(names)]


@pytest.mark.parametrize("names", [("script", "module"), ("shell", "command"), ("imports", "script")], ids="-".join)
def test_second_runner_does_not_start_the_program(suite, keeper, names):
    assert outcomes(suite, keeper, *names) == ["passed", "elsewhere"]
    assert (suite.folder / "todo.json").read_text() == "+"


@pytest.mark.parametrize("second", ["imports", "removes"])
def test_second_runner_does_not_change_its_file(suite, keeper, second):
    assert outcomes(suite, keeper, "script", second) == ["passed", "elsewhere"]
    assert (suite.folder / "todo.json").read_text() == "+"


@pytest.mark.parametrize("second", ["help", "own_directory", "own_argument", "own_variable", "own_name"])
def test_second_runner_goes_on(suite, keeper, second):
    assert outcomes(suite, keeper, "script", second) == ["passed", "passed"]


def test_file_that_an_option_or_a_variable_names(suite, keeper):
    assert outcomes(suite, keeper, "option", "own_name") == ["passed", "elsewhere"]


def test_refused_runner_keeps_no_lock(suite, keeper):
    load(suite, keeper)
    first, second = keeper.fork(0, 2), keeper.fork(1, 2)
    steps = [(first, "imports"), (second, "imports"), (first, "script")]
    assert [runner.run(f"test_a.py::test_{name}", others=True)[0]["outcome"] for runner, name in steps] == ["passed", "elsewhere", "passed"]


def test_program_that_only_writes_output(suite, keeper):
    assert outcomes(suite, keeper, "other_program", "other_program") == ["passed", "passed"]


def test_user_may_let_slots_share_it(suite, keeper):
    assert outcomes(suite, keeper, "script", "script", arguments=["-n2"]) == ["passed", "passed"]
