"""Machines in network namespaces, joined by a router that delays or drops their packets. Needs no netem in the kernel."""

from __future__ import annotations

import fcntl
import os
import select
import struct
import subprocess
import threading
import time
from collections import deque

TUNSETIFF = 0x400454CA
IFF_TUN_NO_PI = 0x1001
PACKET_BYTES_MAX = 1_500
# Offset of the destination's last byte in an IPv4 header.
DESTINATION_AT = 19


def address(machine: int) -> str:
    return f"10.79.0.{machine + 1}"


class Network:
    """Machines 0 to `count - 1` are `delay_s` apart. Machine `count` is next to each of them. Nothing else can be reached."""

    def __init__(self, count: int, delay_s: float) -> None:
        self.near, self.delay_s = count, delay_s
        self.cut_off: int | None = None
        self.holders: list[subprocess.Popen[bytes]] = []
        self.devices = [self.add_machine(machine) for machine in range(count + 1)]
        self.closing = False
        self.router = threading.Thread(target=self.route, daemon=True)
        self.router.start()

    def add_machine(self, machine: int) -> int:
        # The namespace ends with its pipe, even if this process is killed.
        holder = subprocess.Popen(["unshare", "-n", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        if holder.stdout is None or not holder.stdout.readline():
            raise SystemExit("cannot make a network namespace: run this as root")
        self.holders.append(holder)
        name, device = f"far{holder.pid}", os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN_NO_PI))
        subprocess.run(["ip", "link", "set", name, "netns", str(holder.pid)], check=True)
        orders = f"link set lo up\naddr add {address(machine)}/24 dev {name}\nlink set {name} up\n"
        subprocess.run([*self.on(machine), "ip", "-batch", "-"], input=orders, text=True, check=True)
        return device

    def on(self, machine: int) -> list[str]:
        """Words to put before a command."""
        return ["setpriv", "--pdeathsig", "KILL", "nsenter", f"--net=/proc/{self.holders[machine].pid}/ns/net"]

    def route(self) -> None:
        # A real network does not wait for busy processors.
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), -20)
        delayed: deque[tuple[float, int, bytes]] = deque()
        while not self.closing:
            wait = max(0.0, delayed[0][0] - time.monotonic()) if delayed else 0.1
            for device in select.select(self.devices, [], [], wait)[0]:
                packet = os.read(device, PACKET_BYTES_MAX)
                source, target = self.devices.index(device), packet[DESTINATION_AT] - 1
                if packet[0] >> 4 != 4 or not 0 <= target <= self.near or self.cut_off in (source, target):
                    continue
                if self.near in (source, target):
                    os.write(self.devices[target], packet)
                else:
                    delayed.append((time.monotonic() + self.delay_s, self.devices[target], packet))
            while delayed and delayed[0][0] <= time.monotonic():
                os.write(*delayed.popleft()[1:])

    def close(self) -> None:
        self.closing = True
        self.router.join()
        for device, holder in zip(self.devices, self.holders):
            os.close(device)
            holder.communicate()
