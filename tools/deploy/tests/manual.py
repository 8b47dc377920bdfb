"""Does what an operator does: types the commands of a page, and submits runs."""

import json
import re
from typing import Any

from machines import ROOT, Site

ALIASES = {"your machine": "admin", "the container host": "muster"}


def type_page(site: Site, page: str) -> str:
    """Runs each command block on the machines that its first line names. Returns all output."""
    output = ""
    for block in re.findall(r"^```\w*\n(.*?)^```", (ROOT / "docs" / page).read_text(), re.DOTALL | re.MULTILINE):
        for name in block.splitlines()[0].removeprefix("# On ").split(", "):
            output += site[ALIASES.get(name, name)].sh(block) + "\n"
    return output


def rows(site: Site, command: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in site["admin"].sh(f"muster {command} --output json").splitlines()]


def leader(site: Site) -> str:
    return next(row["id"] for row in rows(site, "nodes") if row["role"] == "leader")


def wait_until_healthy(site: Site) -> None:
    site["admin"].sh("until muster monitor --once; do sleep 0.2; done")


def submit(site: Site, commands: list[str], options: str = "") -> str:
    """Runs shell commands as tasks, through the load balancer."""
    jobs = "".join(f"task-{n}\t{command}\n" for n, command in enumerate(commands))
    return site["admin"].sh(
        f"cat > jobs.$$ <<'END'\n{jobs}END\nmuster run --cluster muster.example:8080 --shell --cmds jobs.$$ {options}"
    )
