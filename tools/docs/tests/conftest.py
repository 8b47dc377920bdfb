"""Gives each test a terminal with the commands of the sections in its mark `docs`."""

import os
import sys
from pathlib import Path

import blocks
import pytest
from terminal import Terminal

MARKED = pytest.StashKey[list]()
# Other variables, such as proxies, CI or CARGO_TARGET_DIR, would change what the commands do.
INHERITED = ("RUSTUP_TOOLCHAIN", "GOROOT")


def sections_of(item):
    return [section for mark in item.iter_markers("docs") for section in mark.args]


def pytest_addoption(parser):
    parser.addoption("--muster", type=Path, help="binary to test")


def pytest_itemcollected(item):
    # This hook also sees the tests that -k leaves out.
    item.config.stash.setdefault(MARKED, []).extend(sections_of(item))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    yield
    if sections_of(item):
        assert item.funcargs["terminal"].pending == [], "the test did not run these commands of the page"


@pytest.fixture
def marked_sections(pytestconfig):
    return pytestconfig.stash[MARKED]


@pytest.fixture
def terminal(request, tmp_path):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/muster").symlink_to(request.config.getoption("muster"))
    env = {name: os.environ[name] for name in INHERITED if name in os.environ} | {
        "PATH": f"{tmp_path / 'bin'}:{Path(sys.executable).parent}:{os.environ['PATH']}",
        "HOME": str(tmp_path),
        "RUSTUP_HOME": os.environ.get("RUSTUP_HOME", str(Path.home() / ".rustup")),
        # With an empty cache, -race first compiles the standard library.
        "GOCACHE": os.environ.get("GOCACHE", str(Path.home() / ".cache/go-build")),
        "LANG": "C.UTF-8",
        "PYTHONDONTWRITEBYTECODE": "1",
        # A busy machine must not cause an election while a command checks the cluster's health.
        "MUSTER_ELECTION_TIMEOUT_MIN": "400",
        "MUSTER_ELECTION_TIMEOUT_MAX": "800",
    }
    opened = Terminal(tmp_path, env, blocks.commands(*sections_of(request.node)))
    yield opened
    opened.close()
