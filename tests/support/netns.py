# SPDX-License-Identifier: MIT
"""A mesh with a network namespace for each replica, joined by a switch in another namespace, and
with a firewall.

The network of the machine is not touched: commands and clients run inside the namespaces.
"""

import contextlib
import ctypes
import json
import os
import subprocess

from support import env, proc, wire
from support.mesh import Mesh

PORT = 3264
CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)
NETWORK = "198.18.0"


def run(*words):
    subprocess.run(words, check=True, stdout=subprocess.PIPE)


def _enter(path):
    with open(path) as space:
        assert _libc.setns(space.fileno(), CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())


@contextlib.contextmanager
def inside(space):
    """The thread is in this namespace until the block ends. Sockets and threads created inside stay
    there; libzmq creates the threads of a context with the first socket."""
    with open("/proc/thread-self/ns/net") as home:
        _enter(f"/run/netns/{space}")
        try:
            yield
        finally:
            _enter(f"/proc/self/fd/{home.fileno()}")


class NetnsMesh(Mesh):
    """Each replica has its own address, and a namespace with the name of the replica."""

    BESIDE = "switch"  # the namespace that has no replica

    def __init__(self, count=3, **kwargs):
        super().__init__(count, **kwargs)
        self._space = {name: f"zn{os.getpid()}{name}" for name in (*self.names, self.BESIDE)}
        self.address = {name: f"{NETWORK}.{n}" for n, name in enumerate(self.names, 1)}
        self.path.write_text(
            json.dumps(
                {
                    "replicas": [
                        {"pid": n, "name": name, "address": f"{self.address[name]}:{PORT}"}
                        for n, name in enumerate(self.names)
                    ]
                }
            )
        )

    def _inside(self, name, *words):
        return ["ip", "netns", "exec", self._space[name], *map(str, words)]

    def _build(self):
        for space in self._space.values():
            run("ip", "netns", "add", space)
        switch = self._space["switch"]
        run("ip", "-n", switch, "link", "add", "name", "bridge0", "type", "bridge")
        run("ip", "-n", switch, "link", "set", "bridge0", "up")
        for name in self.names:
            space = self._space[name]
            run(
                "ip",
                "link",
                "add",
                "name",
                "eth0",
                "netns",
                space,
                "type",
                "veth",
                "peer",
                "name",
                name,
                "netns",
                switch,
            )
            run("ip", "-n", switch, "link", "set", name, "master", "bridge0", "up")
            run("ip", "-n", space, "addr", "add", f"{self.address[name]}/24", "dev", "eth0")
            for device in ("lo", "eth0"):
                run("ip", "-n", space, "link", "set", device, "up")

    def spawn_at(self, name, *argv, **kwargs):
        return self.spawn(*self._inside(name, *argv), **kwargs)

    def at(self, name):
        """The thread is in the namespace of `name` until the block ends."""
        return inside(self._space[name])

    def move(self, name, address):
        """Give `name` another address of the network. Its connections break without a reset."""
        run("ip", "-n", self._space[name], "addr", "flush", "dev", "eth0")
        run("ip", "-n", self._space[name], "addr", "add", f"{address}/24", "dev", "eth0")
        self.address[name] = address

    def firewall(self, name, rule):
        """Apply this rule of nftables to packets from `name`; "" removes the rule."""
        lines = ["add table inet faults", "delete table inet faults"]
        if rule:
            lines += [
                "add table inet faults",
                "add chain inet faults out { type filter hook output priority 0; }",
                f"add rule inet faults out {rule}",
            ]
        subprocess.run(
            self._inside(name, "nft", "-f", "-"),
            check=True,
            text=True,
            input="\n".join(lines) + "\n",
        )

    def lose_above(self, name, length):
        """Longer packets from and to `name` vanish in the switch. Joined ones, to be split later, would pass."""
        for other in self.names:
            run("ip", "-n", self._space[other], "link", "set", "eth0", "gso_max_segs", "1")
        run("ip", "-n", self._space["switch"], "link", "set", name, "mtu", str(length))

    def slow_down(self, name, rate):
        """Limit the rate of packets from `name`; `rate` has the form of `tc`."""
        run(
            *self._inside(
                name,
                "tc",
                "qdisc",
                "add",
                "dev",
                "eth0",
                "root",
                "tbf",
                "rate",
                rate,
                "burst",
                "32k",
                "latency",
                "50ms",
            )
        )

    def has_dialled(self, name, other):
        """Whether `name` has dialled a connection to the port of `other`."""
        found = subprocess.run(
            self._inside(
                name, "ss", "-Htn", "state", "established", "dst", f"{self.address[other]}:{PORT}"
            ),
            check=True,
            stdout=subprocess.PIPE,
        )
        return found.stdout != b""

    # ---- asking, from inside ----

    def run_at(self, name, *argv, **kwargs):
        """Run a command in the namespace of this replica to completion."""
        return proc.run(*self._inside(name, *argv), cwd=self.dir, **kwargs)

    def zmqnet(self, *args, at=None, **kwargs):
        return self.run_at(at or self.names[0], env.ZMQNET, "-p", self.path, *args, **kwargs)

    def view(self, name):
        return self.zmqnet("status", "--json", "-n", name, at=name).json

    def client(self, name, sort="req"):
        with self.at(name):
            return wire.Client(PORT, sort, self.address[name])

    def __enter__(self):
        try:
            self._build()
            self.start(*self._run)
            self.linked()
        except BaseException:
            self._close(failed=True)
            raise
        return self

    def _close(self, failed):
        super()._close(failed)
        for space in self._space.values():
            subprocess.run(["ip", "netns", "del", space], stderr=subprocess.DEVNULL, check=False)
