"""One site for all tests, set up by the commands of the deployment guide."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from machines import Site, boot
from manual import type_page, wait_until_healthy


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--muster", type=Path, help="binary to test")
    parser.addoption("--soak", type=float, metavar="MINUTES", help="run only the soak test")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    items[:] = [item for item in items if (item.path.name == "test_soak.py") == bool(config.getoption("soak"))]


@pytest.fixture(scope="session")
def booted(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    machines = boot(tmp_path_factory.mktemp("site"), pytestconfig.getoption("muster"))
    yield machines
    # pytest shows this after a failure.
    for machine in machines.values():
        print(machine.sh("journalctl --lines 20"))


@pytest.fixture(scope="session")
def guide_output(booted: Site) -> str:
    return type_page(booted, "deployment.md")


@pytest.fixture
def site(booted: Site, guide_output: str) -> Site:
    wait_until_healthy(booted)
    return booted
