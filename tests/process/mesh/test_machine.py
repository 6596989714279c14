# SPDX-License-Identifier: MIT
"""A machine that is suspended, or loses its name service."""

import sys

import pytest

from support import env, machine, python
from support.log import Log
from support.mesh import Mesh, peers_text
from support.wait import wait_until

READER = """
import sys, zmqnet
class State:
    def apply(self, entry): pass
    def query(self, query): return b""
    def save(self): return b""
    def load(self, file): pass
with zmqnet.Replica("peers.json", sys.argv[1], state=State(), leases=True) as replica:
    for _ in sys.stdin:
        try:
            replica.read("", timeout=0.3)
            print("served")
        except zmqnet.Error:
            print("failed")
"""
CLIENT = """
import sys, zmqnet
client = zmqnet.Client("names.json", via="bravo")
for _ in sys.stdin:
    try:
        client.send("hello")
        print("served")
    except zmqnet.Error:
        print("failed")
"""


def start(mesh, *args):
    return mesh.spawn(
        *machine.preloaded(), sys.executable, "-c", *args, extra_env=python.ENVIRONMENT
    )


def is_served(proc):
    n = len(proc.out.all())
    proc.write("\n")
    return wait_until(lambda: proc.out.all()[n:], 30, "an answer") == ["served"]


def test_lease_does_not_survive_a_suspend():
    with Log(2) as log:
        procs = {name: start(log, READER, name) for name in log.names}
        leader = procs.pop(wait_until(lambda: log.append("x").json.get("leader"), 30, "a leader"))
        wait_until(lambda: is_served(leader), 30, "a read")
        for follower in procs.values():
            follower.pause()
        (log.dir / "resumed").touch()
        assert not is_served(leader)


@pytest.mark.needs("time namespaces")
def test_timers_fire_when_the_clocks_differ():
    """As after any suspend. A call ends by a timer, and closing the output has a timed wait."""
    shifted = ["unshare", "--time", "--fork", "--boottime", "100000", env.ZMQNET]
    with Mesh(1, run=0) as mesh:
        assert mesh.spawn(*shifted, "send", "-t", "100ms", "x").wait(20) == 6
        with open("/dev/full", "wb") as full:
            assert (
                mesh.spawn(*shifted, "serve", "-n", "alpha", "-u", "1ms", stdout=full).wait(20) == 1
            )


@pytest.mark.parametrize("fault", ["dns-fails", "dns-hangs"])
def test_replicas_reconnect_while_the_name_service_is_down(fault):
    """Without keys, alpha believes bravo only after dialling back. A client has to dial anyway."""
    with Mesh(2, run=0) as mesh:
        (mesh.dir / "names.json").write_text(peers_text(mesh.port, "box.test"))
        serve = [env.ZMQNET, "-p", mesh.dir / "names.json", "serve", "--listen", "127.0.0.1", "-n"]
        spared = [*machine.preloaded(), "env", "-C", "/", *serve, "bravo"]
        mesh.start("alpha", argv=[*machine.preloaded(), *serve, "alpha"])
        mesh.start("bravo", argv=spared)
        mesh.linked()
        client = start(mesh, CLIENT)
        wait_until(lambda: is_served(client), 30, "a request")

        (mesh.dir / fault).touch()
        mesh.kill("bravo")
        mesh.wait_refused("alpha", "bravo")
        mesh.start("bravo", argv=spared)
        mesh.linked()
        wait_until(lambda: is_served(client), 30, "a request")
