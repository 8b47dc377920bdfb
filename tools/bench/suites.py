"""The real suites of suites.toml: fetches each from its registry, and knows the commands that run it.

A suite is the source distribution of a package from PyPI, a crate, or a Go module out of one of Debian's packages.
"""

import contextlib
import hashlib
import os
import shutil
import sqlite3
import subprocess
import sys
import tarfile
import tomllib
from dataclasses import dataclass, field
from pathlib import Path

import common
import results

PYTEST, XDIST = "pytest==9.2.0", "pytest-xdist==3.9.0"
TABLE = Path(__file__).with_name("suites.toml")
ON_CLUSTER = Path(__file__).resolve().with_name("on_cluster.sh")
WITH_SERVERS = ON_CLUSTER.with_name("with_servers.sh")
# Written by the tools themselves beside the tests, or only there to save time.
CACHES = {"__pycache__", ".pytest_cache", ".muster", ".hypothesis"}
SLOTS = 2
# The tables of coverage's database that say what ran.
COVERAGE = {"line_bits": "numbits", "arc": "fromno, tono"}


@dataclass(frozen=True)
class Suite:
    """A row of suites.toml."""

    tool: str
    name: str
    version: str = ""
    # How its tests are written, in a few words for a table.
    habit: str = ""
    # For pytest: what else pip installs, and which paths are tested.
    needs: list[str] = field(default_factory=list)
    paths: list[str] = field(default_factory=list)
    # More arguments of the plain tool.
    args: list[str] = field(default_factory=list)
    # For Go: the module in Debian's package.
    module: str = ""
    # Database servers that its tests need.
    servers: list[str] = field(default_factory=list)

    def beside_servers(self, argv: list[str]) -> list[str]:
        return [str(WITH_SERVERS), ",".join(self.servers), *argv] if self.servers else argv


def table(*tools: str, with_servers: bool = False) -> dict[str, Suite]:
    """The suites of these tools by name."""
    rows = tomllib.loads(TABLE.read_text())
    every = (Suite(tool=tool, name=name, **row) for tool in tools for name, row in rows[tool].items())
    return {suite.name: suite for suite in every if with_servers or not suite.servers}


def sh(argv: list[str], at: Path, env: dict[str, str] | None = None) -> str:
    """Runs a command that must succeed, and returns what it prints."""
    done = subprocess.run(argv, check=False, cwd=at, env=env, text=True, capture_output=True)
    if done.returncode:
        raise OSError(f"{' '.join(argv[:4])}: {(done.stderr or done.stdout).strip()[-400:]}")
    return done.stdout


def python_with(work: Path, *packages: str) -> Path:
    """The interpreter of an environment below `work` that has these packages."""
    python = work / "venv/bin/python"
    if not python.exists():
        sh([sys.executable, "-m", "venv", str(work / "venv")], work)
    sh([str(python), "-m", "pip", "-q", "--disable-pip-version-check", "install", *packages], work)
    return python


class Prepared:
    """A suite that is ready to run, in `at`. The untouched source is kept beside it."""

    def __init__(self, suite: Suite, work: Path) -> None:
        self.suite = suite
        self.home = work / suite.tool / suite.name
        self.source, self.at = self.home / "source", self.home / "run" / suite.name
        self.python = self.home / "venv/bin/python"
        self.report = self.home / "report.xml"
        self.state = self.home / "state"
        # Not in `home`, which may be hidden from the cluster.
        self.cluster = work / "clusters" / suite.name
        self.env = common.without("PYTEST_", "PYTHON", "CARGO_TARGET", "CARGO_BUILD") | {
            "PATH": f"{self.python.parent}:{os.environ['PATH']}",
            "CARGO_TARGET_DIR": str(work / "cargo" / "target"),
            "GOFLAGS": "-mod=mod",
            "GOPROXY": "off",
            "XDG_STATE_HOME": str(self.state),
        }
        made_for, wanted = self.home / "made-for", repr((suite.version, suite.needs, suite.module))
        if not made_for.exists() or made_for.read_text() != wanted:
            shutil.rmtree(self.home, ignore_errors=True)
            self.source.parent.mkdir(parents=True)
            {"pytest": self.fetch_from_pypi, "cargo": self.fetch_crate, "go": self.fetch_module}[suite.tool]()
            made_for.write_text(wanted)
        self.env["CARGO_NET_OFFLINE"] = "true"

    def fetch_from_pypi(self) -> None:
        if not hasattr(tarfile, "data_filter"):
            sys.exit(f"{sys.executable} cannot unpack archives safely: run this script with Python 3.11.4 or newer")
        name, wanted = self.suite.name, f"{self.suite.name}=={self.suite.version}"
        sh([sys.executable, "-m", "venv", "--without-pip", str(self.home / "venv")], self.home)
        pip = [sys.executable, "-m", "pip", "--python", str(self.python), "-q", "--disable-pip-version-check"]
        pytest = [] if any(need.startswith("pytest==") for need in self.suite.needs) else [PYTEST]
        sh([*pip, "install", *pytest, XDIST, wanted, *self.suite.needs], self.home)
        sh([*pip, "download", "--no-deps", "--no-binary", name, "-d", "archive", wanted], self.home)
        (archive,) = (self.home / "archive").iterdir()
        shutil.unpack_archive(archive, self.home / "unpacked", filter="data")
        (unpacked,) = (self.home / "unpacked").iterdir()
        unpacked.rename(self.source)

    def fetch_crate(self) -> None:
        """Fetches the crate and what its tests need, and builds both where they will run."""
        name, version = self.suite.name, self.suite.version
        # This also unpacks a crate without a library, on which no package can depend.
        sh(["cargo", "info", "-q", "--registry", "crates-io", f"{name}@{version}"], self.home, self.env)
        registries = Path(self.env.get("CARGO_HOME") or Path.home() / ".cargo") / "registry/src"
        unpacked, *_ = registries.glob(f"*/{name}-{version}")
        shutil.copytree(unpacked, self.source)
        with (self.source / "Cargo.toml").open("a") as manifest_file:
            manifest_file.write("\n[workspace]\n")
        sh(["cargo", "generate-lockfile", "-q"], self.source, self.env)
        self.renew()
        sh(["cargo", "test", "-q", "--no-run", *self.suite.args], self.at, self.env)

    def fetch_module(self) -> None:
        sh(["apt-get", "download", "-q", self.suite.name], self.home)
        (package,) = self.home.glob("*.deb")
        sh(["dpkg-deb", "-x", package.name, "unpacked"], self.home)
        shutil.copytree(self.home / "unpacked/usr/share/gocode/src" / self.suite.module, self.source)
        if not (self.source / "go.mod").exists():
            (self.source / "go.mod").write_text(f"module {self.suite.module}\n\ngo 1.17\n")

    def version(self) -> str:
        """The version in the table, or that of Debian's package."""
        packages = [path.name.split("_")[1] for path in self.home.glob("*.deb")]
        return self.suite.version or "".join(packages)

    def renew(self) -> None:
        """Makes `at` as it was fetched. Muster's history is elsewhere."""
        shutil.rmtree(self.at.parent, ignore_errors=True)
        shutil.copytree(self.source, self.at, symlinks=True)

    def forget(self) -> None:
        """Removes muster's history, and the checked failures that it keeps in pytest's cache."""
        shutil.rmtree(self.at / ".pytest_cache/v/muster", ignore_errors=True)
        shutil.rmtree(self.state, ignore_errors=True)
        shutil.rmtree(self.cluster, ignore_errors=True)

    def plain(self, *more: str) -> list[str]:
        """The command of the plain tool."""
        match self.suite.tool:
            case "pytest":
                pytest = [str(self.python), "-m", "pytest", "-q", f"--junitxml={self.report}", *more]
                return [*pytest, *self.suite.paths, *self.suite.args]
            case "cargo":
                return ["cargo", "test", "--no-fail-fast", *self.suite.args]
            case _:
                return ["go", "test", "-count=1", "-json", *self.suite.args, "./..."]

    def with_muster(self, muster: str, slots: int = SLOTS) -> list[str]:
        """The same tests with muster."""
        python = ["--python", str(self.python)] if self.suite.tool == "pytest" else []
        options = ["--framework", self.suite.tool, *python, "--slots", str(slots), "--junit", str(self.report)]
        return [muster, "run", *options, *self.suite.paths, "--", *self.suite.args]

    def on_cluster(self, muster: str, apart: bool) -> list[str]:
        """The same tests with muster, on one worker for each slot. They run in `at`, so that their files can be compared.

        With `apart`, the workers see neither the suite nor its build, and muster must send them and fetch their files."""
        _, command, *words = self.with_muster(muster)
        del words[words.index("--slots") : words.index("--slots") + 2]
        start = [str(ON_CLUSTER), str(self.cluster), str(SLOTS), muster, command]
        if not apart:
            return [*start, "--workspace", "none", *words]
        shown = [f"SHOWN={self.python.parents[1]}"] if self.suite.tool == "pytest" else []
        return ["env", f"HIDDEN={self.home.parent}", *shown, *start, "--fetch", ".", *words]

    def results(self, log: Path, by_muster: bool) -> results.Results:
        """The results of the last run, from its report or from what it printed."""
        if by_muster or self.suite.tool == "pytest":
            return results.of_junit(self.report)
        printed = log.read_text(errors="replace")
        return results.of_cargo(printed, self.suite.name) if self.suite.tool == "cargo" else results.of_go(printed, self.suite.module)

    def files(self) -> dict[str, str]:
        """Digests of the files in `at`, but for caches."""
        found = {}
        for folder, below, names in os.walk(self.at):
            below[:] = [name for name in below if name not in CACHES]
            for path in (Path(folder, name) for name in names):
                found[str(path.relative_to(self.at))] = hashlib.sha256(content(path)).hexdigest()
        return found


def content(path: Path) -> bytes:
    """What is compared of a file: all of it, but of coverage's database the lines and arcs, in an order that says nothing."""
    if path.is_symlink():
        return os.readlink(path).encode()
    if path.name == ".coverage":
        with contextlib.closing(sqlite3.connect(path)) as database:
            asked = [f"select path, {what} from {table} join file on file.id = file_id" for table, what in COVERAGE.items()]
            return repr([sorted(database.execute(one)) for one in asked]).encode()
    return path.read_bytes() if path.is_file() else b""
