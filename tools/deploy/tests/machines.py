"""Machines with their own systemd, on a private network. They share a read-only /usr, and the working directory /srv."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
import uuid
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
COORDINATORS = ["ci-1", "ci-2", "ci-3"]
ADDRESSES = {name: f"10.78.0.{n}" for n, name in enumerate([*COORDINATORS, "worker-1", "muster", "admin"], 1)}
PATIENCE_S = 60
PATH = "/usr/local/bin:/usr/sbin:/usr/bin"
ETC = {
    "hosts": "127.0.0.1 localhost\n" + "".join(f"{ip} {name}.example {name}\n" for name, ip in ADDRESSES.items()),
    "passwd": "root:x:0:0::/root:/bin/sh\nhaproxy:x:101:101::/:/bin/false\nprometheus:x:102:102::/:/bin/false\n",
    "group": "root:x:0:\nhaproxy:x:101:\nprometheus:x:102:\n",
    "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files\n",
    "os-release": "ID=debian\n",
    "pam.d/runuser": "auth sufficient pam_rootok.so\nsession required pam_permit.so\n",
    "default/prometheus": "ARGS=--storage.tsdb.path=/tmp/metrics\n",
    "systemd/system/bare.target": "[Unit]\nWants=basic.target systemd-journald.service systemd-journald-dev-log.socket\n",
}


def run(*command: str | Path) -> str:
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE_S, check=False, env={"PATH": PATH}
    )
    assert done.returncode == 0, f"{command} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def until(fact: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not fact():
        assert time.monotonic() < deadline, f"waited {PATIENCE_S} s for {what}"
        time.sleep(0.1)


class Machine:
    def __init__(self, name: str, site: Path) -> None:
        self.name = name
        self.root = site / name
        self._fill_root()
        self._connect()
        group = Path("/sys/fs/cgroup", name)
        group.mkdir()
        # Empty directories hide the units that would start at boot.
        hidden = [f"--tmpfs={wants}" for wants in Path("/usr/lib/systemd/system").glob("*.wants")]
        command = ["sh", "-c", f'echo $$ > {group}/cgroup.procs && exec "$@"', "sh", "systemd-nspawn"]
        command += ["--quiet", "--keep-unit", "--register=no", "--link-journal=no", "--resolv-conf=off", "--timezone=off"]
        command += [f"--directory={self.root}", f"--network-namespace-path=/run/netns/{name}", "--bind-ro=/usr", *hidden]
        command += [f"--bind-ro={site}/bin:/usr/local/bin", f"--bind={site}/srv:/srv", "--console=passive"]
        command += ["--tmpfs=/usr/lib/systemd/system-generators", "--boot", "systemd.unit=bare.target"]
        self._process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, env={"PATH": PATH, "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1"}
        )
        init = group / "payload/init.scope/cgroup.procs"
        journal = group / "payload/system.slice/systemd-journald.service"
        until(lambda: journal.exists() or self._process.poll() is not None, f"{name} to boot")
        self._init = min(init.read_text().split(), key=int)

    def _fill_root(self) -> None:
        for folder in ["usr/bin", "root", "var/tmp", "var/lib/haproxy", "etc/haproxy", "etc/prometheus"]:
            (self.root / folder).mkdir(parents=True)
        for name, text in {**ETC, "machine-id": uuid.uuid4().hex + "\n"}.items():
            (self.root / "etc" / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / "etc" / name).write_text(text)
        for link in ["bin", "sbin", "lib", "lib64"]:
            (self.root / link).symlink_to(f"usr/{link}")

    def _connect(self) -> None:
        for line in [
            f"netns add {self.name}",
            f"link add name to-{self.name} master br0 up type veth peer name eth0 netns {self.name}",
            f"-n {self.name} address add {ADDRESSES[self.name]}/24 dev eth0",
            f"-n {self.name} link set eth0 up",
            f"-n {self.name} link set lo up",
        ]:
            run("ip", *line.split())

    def sh(self, script: str) -> str:
        """Runs a script as root. Exported variables last until the next script, as in one shell."""
        script = f"export HOME=/root PATH; touch ~/.env; . ~/.env; cd /srv\n{script}\nexport -p > ~/.env.$$; mv ~/.env.$$ ~/.env"
        return run("nsenter", "--all", "--target", self._init, "bash", "-euo", "pipefail", "-c", script)

    def show(self, unit: str, name: str) -> str:
        return self.sh(f"systemctl show --value --property {name} {unit}")


Site = dict[str, Machine]


def boot(site: Path, binary: Path) -> Site:
    """Boots all machines. They end with this process, the first of its namespace."""
    assert os.getpid() == 1, "these tests change mounts and the network: start them with tools/test-deploy.sh"
    os.umask(0o022)
    run("mount", "-t", "tmpfs", "none", "/run")
    run("mount", "-t", "tmpfs", "none", "/sys/fs/cgroup")
    run("mount", "-t", "cgroup2", "none", "/sys/fs/cgroup")
    run("ip", "link", "add", "br0", "up", "type", "bridge")
    run("ip", "address", "add", "10.78.0.254/24", "dev", "br0")
    (site / "bin").mkdir()
    run("install", "--strip", binary, site / "bin/muster")
    shutil.copytree(ROOT / "deploy", site / "srv/deploy", ignore=shutil.ignore_patterns("secrets"))
    return {name: Machine(name, site) for name in ADDRESSES}
