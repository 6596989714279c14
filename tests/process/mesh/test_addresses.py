# SPDX-License-Identifier: MIT
"""Where a replica listens, and how the others find a replica whose name has several addresses.

Each replica gets its own /etc by a mount namespace.
"""

import contextlib
import json
import re
import socket

import pytest

from support import env, ports
from support.mesh import Mesh
from support.wait import wait_until


class NamedMesh(Mesh):
    """Two replicas at the names box-alpha and box-bravo. hosts: a hosts file for each replica."""

    def __init__(self, hosts, **files):
        super().__init__(2, run=0)
        self._files = {name: {"/etc/hosts": text, **files} for name, text in hosts.items()}
        self.path.write_text(
            json.dumps(
                {
                    "replicas": [
                        {"name": name, "address": f"box-{name}:{self.port[name]}"}
                        for name in self.names
                    ]
                }
            )
        )

    def spawn_at(self, name, *command):
        """Run a command with the files of this replica."""
        mounts = ["mount --make-rprivate /"]
        for number, (path, text) in enumerate(self._files[name].items()):
            own = self.dir / f"{name}.{number}"
            own.write_text(text)
            mounts.append(f"mount --bind {own} {path}")
        return self.spawn(
            "unshare",
            "-m",
            "sh",
            "-c",
            " && ".join(mounts) + ' && exec "$@"',
            "sh",
            env.ZMQNET,
            "-p",
            self.path,
            *command,
        )

    def start_at(self, *names):
        for name in names:
            self.adopt(name, self.spawn_at(name, "serve", "-n", name))
        for name in names:
            self.wait_ready(name)


BRAVO = "127.0.0.1 localhost\n127.0.0.12 box-bravo\n"


@pytest.mark.needs("mounts")
def test_a_replica_is_reached_if_its_own_name_resolves_differently():
    """Debian's installer maps a machine's own name to 127.0.1.1. The others know the real address."""
    with NamedMesh(
        {"alpha": BRAVO + "127.0.1.1 box-alpha\n", "bravo": BRAVO + "127.0.0.11 box-alpha\n"}
    ) as mesh:
        mesh.start_at("alpha", "bravo")
        assert mesh.spawn_at("bravo", "wait", "-t", "10s").wait(15) == 0


@pytest.mark.needs("mounts")
@pytest.mark.needs("IPv6")
def test_a_name_whose_first_address_is_dead():
    """The next address is tried, here of another address family."""
    with NamedMesh(
        {
            "alpha": BRAVO + "::1 box-alpha\n",
            "bravo": BRAVO + "127.0.0.99 box-alpha\n::1 box-alpha\n",
        }
    ) as mesh:
        mesh.start_at("alpha", "bravo")
        assert mesh.spawn_at("bravo", "wait", "-n", "bravo", "-t", "10s").wait(15) == 0


@pytest.mark.needs("mounts")
def test_a_silent_name_server_delays_neither_start_nor_shutdown():
    """The name server delays neither the start nor the shutdown of a replica, whose own name need not
    resolve."""
    with contextlib.ExitStack() as stack:
        silent = stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
        try:
            silent.bind(("127.0.0.98", 53))
        except OSError:
            pytest.skip("port 53 is taken")
        hosts = dict.fromkeys(("alpha", "bravo"), "127.0.0.1 localhost\n")
        mesh = stack.enter_context(
            NamedMesh(hosts, **{"/etc/resolv.conf": "nameserver 127.0.0.98\n"})
        )
        mesh.start_at("alpha")
        silent.settimeout(10)
        assert b"box-bravo" in silent.recv(512)
        assert mesh.end("alpha") == 0


def listening(port):
    """The local addresses of this port, as the kernel writes them."""
    found = set()
    for table in ("tcp", "tcp6"):
        with open(f"/proc/net/{table}") as f:
            found |= {
                line.split()[1].partition(":")[0]
                for line in f
                if re.search(rf":{port:04X} 0+:0000 0A", line)
            }
    return found


@pytest.mark.quick
def test_listen_overrides_the_address_in_the_peers_file():
    """For example in a container, where a replica listens at another address or port than in the
    peers file."""
    (other,) = ports.take(1)
    with Mesh(2, run=0) as mesh:
        mesh.start("alpha", args=("--listen", "0.0.0.0"))
        assert listening(mesh.port["alpha"]) == {"00000000"}
        mesh.start("bravo", args=("--listen", f"127.0.0.1:{other}"))
        assert listening(other) == {"0100007F"} and not listening(mesh.port["bravo"])
        wait_until(lambda: mesh.peer("alpha", "bravo")["state"] == "down", 5, "nobody forwards")


@pytest.mark.parametrize("host", ["localhost", "LOCALHOST", "Localhost", "localhost."])
def test_localhost_is_only_loopback_in_any_spelling(host):
    loopback = {"0100007F", "0" * 24 + "01000000"}
    with Mesh(2, run=0, host=host) as mesh:
        mesh.start("alpha")
        mesh.start("bravo", args=("--listen", host))
        assert all(listening(port) <= loopback for port in mesh.port.values())
        assert mesh.zmqnet("wait", "-t", "20s", seconds=30).code == 0


def test_listen_at_an_address_of_another_machine_fails():
    with Mesh(1, run=0) as mesh:
        serve = mesh.spawn_zmqnet("serve", "-n", "alpha", "--listen", "192.0.2.1")
        assert serve.wait(5) == 1
        assert "192.0.2.1" in serve.err.text() and "the option `listen`" in serve.err.text()
