"""What the hooks of pytest-xdist are shown of a worker."""

from __future__ import annotations

import os
import sys
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pytest


class Lacking(AttributeError):
    """A hook needs something that only pytest-xdist has."""

    def __repr__(self) -> str:
        return str(self)


class Part:
    def __getattr__(self, name: str) -> Any:
        raise Lacking(f"muster's {type(self).__name__.lower()} has no attribute {name!r}")


class Spec:
    """That of a worker on this machine. As in execnet, other settings are None."""

    def __init__(self, name: str) -> None:
        self.id, self.popen, self.env = name, True, dict[str, str]()

    def __getattr__(self, name: str) -> None:
        if name.startswith("_"):
            raise AttributeError(name)

    def __str__(self) -> str:
        return "popen"


def specs(count: int) -> list[Spec]:
    return [Spec(f"gw{slot}") for slot in range(count)]


class Gateway(Part):
    def __init__(self, name: str) -> None:
        self.id, self.spec = name, Spec(name)

    def _rinfo(self) -> SimpleNamespace:
        return SimpleNamespace(executable=sys.executable, version_info=tuple(sys.version_info), platform=sys.platform, cwd=os.getcwd())


class NodeManager(Part):
    roots = ()

    def __init__(self, config: pytest.Config, workerinput: dict[str, Any]) -> None:
        self.config, self.testrunuid, self.count = config, workerinput["testrunuid"], workerinput["workercount"]

    @property
    def specs(self) -> list[Spec]:
        return specs(self.count)


class Node(Part):
    shutting_down = False
    # Only a worker that has ended well has it.
    workeroutput: dict[str, Any]

    def __init__(self, config: pytest.Config, workerinput: dict[str, Any]) -> None:
        self.config, self.workerinput = config, workerinput
        self.gateway, self.nodemanager = Gateway(workerinput["workerid"]), NodeManager(config, workerinput)
        self.workerinfo = {
            "id": self.gateway.id,
            "spec": self.gateway.spec,
            "version": sys.version,
            "version_info": tuple(sys.version_info),
            "sysplatform": sys.platform,
            "platform": sys.platform,
            "executable": sys.executable,
            "cwd": str(config.invocation_params.dir),
        }


class DSession(Part):
    """Hooks take its presence for the sign of a controller."""

    shouldstop = False

    def __init__(self, nodemanager: NodeManager | None = None) -> None:
        self.nodemanager = nodemanager


def show_controller(config: pytest.Config, workers: list[Node]) -> None:
    """Call after the last test. By these signs, last hooks know that they must join the parts of workers."""
    if not workers:
        return
    # syrupy expects a part from each, so slots without tests must not count.
    config.option.numprocesses = len({node.gateway.id for node in workers})
    if not config.pluginmanager.has_plugin("dsession"):
        config.pluginmanager.register(DSession(workers[0].nodemanager), "dsession")
