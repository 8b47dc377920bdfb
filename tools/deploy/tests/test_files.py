"""Static checks of the files that the other tests cannot run."""

import sys
from pathlib import Path

import pytest
import yaml
from machines import ROOT, run

TOOLS = Path(sys.executable).parent
COMPOSE = ROOT / "deploy/container/compose.yaml"
MANIFESTS = sorted((ROOT / "deploy/kubernetes").glob("*.yaml"))


def test_files_match_their_schemas() -> None:
    assert "ok" in run(TOOLS / "check-jsonschema", "--builtin-schema", "vendor.compose-spec", COMPOSE)
    assert run(TOOLS / "kubernetes-validate", "--strict", *MANIFESTS).count("passed for resource") == 5


def test_muster_parses_container_arguments(pytestconfig: pytest.Config) -> None:
    commands = [service["command"] for service in yaml.safe_load(COMPOSE.read_text())["services"].values()]
    specs = [resource["spec"] for path in MANIFESTS for resource in yaml.safe_load_all(path.read_text())]
    commands += [spec["template"]["spec"]["containers"][0]["args"] for spec in specs if "template" in spec]
    assert len(commands) == 6
    for command in commands:
        # A bad option before --help is an error.
        assert "Usage" in run(pytestconfig.getoption("muster"), *command, "--help")


def test_backup_alert() -> None:
    assert "SUCCESS" in run("promtool", "test", "rules", Path(__file__).with_name("backup-alert.yml"))
