# SPDX-License-Identifier: MIT
"""Packets dropped by a firewall, with the effects on TCP, which no proxy can show.

Three replicas run in their own network namespaces. In each case bravo is connected to both others,
and quorums with bravo are as fast as before.
"""

import contextlib

import pytest

from support import netns
from support.mesh import DOWN, NEVER, SUSPECT, UP
from support.survive import FULL, survive
from support.wait import wait_until

pytestmark = pytest.mark.needs("network namespaces")

REACHED = (UP, SUSPECT)


def outcomes(sent):
    return {row["name"]: row["outcome"] for row in sent.json["peers"]}


def majority_is_quick(mesh):
    """At every replica: no request waits for a silent replica."""
    for name in mesh.names:
        sent = mesh.zmqnet("send", "-n", name, "-q", "majority", "-t", NEVER, "hello", at=name)
        assert sent.code == 0, sent


@pytest.mark.limit(90 if FULL else 30)
@pytest.mark.skipif(not FULL, reason="only `make faults` runs this")
def test_the_majority_works_during_a_one_way_partition():
    """All packets from alpha to charlie are lost, with answers and the acknowledgements of TCP, so
    both sides are silent."""

    @contextlib.contextmanager
    def fault(mesh):
        mesh.firewall("alpha", f"ip daddr {mesh.address['charlie']} drop")
        yield lambda: (
            mesh.wire_peer("alpha", "charlie").state == DOWN
            and mesh.wire_peer("charlie", "alpha").state == DOWN
        )
        assert {mesh.wire_peer("bravo", other).state for other in ("alpha", "charlie")} <= set(
            REACHED
        )
        majority_is_quick(mesh)
        sent = mesh.zmqnet("send", "-n", "alpha", "-t", NEVER, "--json", "hello", at="alpha")
        assert sent.code == 4, sent
        assert outcomes(sent)["charlie"] == "never_sent"
        mesh.firewall("alpha", "")

    with netns.NetnsMesh() as mesh:
        survive(mesh, fault)


def test_a_large_body_on_a_slow_link_keeps_the_connection():
    """The client sends the body for four seconds, and a ping waits behind the body. The connection
    stays."""
    with netns.NetnsMesh() as mesh:
        mesh.slow_down("alpha", "20mbit")
        sent = mesh.zmqnet(
            "send", "-n", "bravo", "-t", "20s", "-", at="alpha", stdin=bytes(10 << 20), seconds=25
        )
        assert sent.code == 0, sent.err


def test_small_messages_pass_a_large_one():
    """alpha needs half a minute to send a large body to the others. They answer small ones meanwhile."""
    with netns.NetnsMesh() as mesh:
        mesh.slow_down("alpha", "8mbit")
        with mesh.client("alpha") as client:
            client.send(client.submit_body("x" * (15 << 20), budget_ms=60000))
            for _ in range(3):
                sent = mesh.zmqnet(
                    "send", "-n", "alpha", "-t", "20s", "small", at="alpha", seconds=25
                )
                assert sent.code == 0, sent.err
            assert not client.socket.poll(0), "the large body was answered before the small ones"


def test_large_messages_arrive_when_large_packets_are_lost():
    """A tunnel near alpha drops packets above 1400 bytes without a word. Large messages arrive in smaller ones, and
    `status` names the cause."""
    with netns.NetnsMesh() as mesh:
        mesh.lose_above("alpha", 1400)
        sent = mesh.zmqnet(
            "send",
            "-n",
            "alpha",
            "-t",
            "20s",
            "-r",
            "1",
            "-",
            at="alpha",
            stdin=bytes(100_000),
            seconds=25,
        )
        assert sent.code == 0, sent
        causes = {peer["name"]: peer.get("cause") for peer in mesh.view("alpha")["peers"]}
        assert all(
            "large packets are lost" in causes[name] for name in ("bravo", "charlie")
        ), causes
        assert "from alpha to bravo loses large packets" in mesh.zmqnet("status", at="alpha").out


@pytest.mark.limit(90)
def test_the_advice_about_the_mtu_lasts_as_long_as_its_cause():
    with netns.NetnsMesh(2) as mesh:
        mesh.lose_above("alpha", 1400)
        sent = mesh.zmqnet(
            "send", "-n", "alpha", "-t", "20s", "-r", "1", "-", stdin=bytes(100_000), seconds=25
        )
        assert sent.code == 0, sent
        probes = set()

        def second_probe():
            lines = mesh.run_at(
                "alpha", "ss", "-Htn", "state", "established", "dst", mesh.address["bravo"]
            ).out
            probes.update(
                local
                for _, unacked, local, _ in map(str.split, lines.splitlines())
                if int(unacked) > 1400
            )
            return len(probes) >= 2

        wait_until(second_probe, 40, "a probe is lost, and another one follows")
        mesh.reports("large_packets_lost", remedy="Lower the MTU")
        assert not mesh.procs["alpha"].err.matching("peer.mtu_ok")

        mesh.lose_above("alpha", 1500)
        wait_until(
            lambda: (done := mesh.zmqnet("status")).code == 0 and "MTU" not in done.out,
            30,
            "its end",
        )
        assert not mesh.procs["bravo"].err.matching("input.bad.*other_mechanism")


@pytest.mark.limit(90 if FULL else 30)
def test_a_replica_with_an_unreachable_port_dials_instead():
    """alpha cannot connect to charlie, but charlie can connect to alpha: the pair uses a connection
    dialled by charlie."""

    @contextlib.contextmanager
    def fault(mesh):
        mesh.firewall("alpha", f"ip daddr {mesh.address['charlie']} tcp dport {netns.PORT} drop")
        yield lambda: (
            not mesh.has_dialled("alpha", "charlie")
            and mesh.wire_peer("alpha", "charlie").state in REACHED
            and mesh.wire_peer("charlie", "alpha").state in REACHED
        )
        majority_is_quick(mesh)
        sent = mesh.zmqnet("send", "-n", "alpha", "-t", "20s", "--json", "hello", at="alpha")
        assert sent.code == 0, sent
        mesh.firewall("alpha", "")

    with netns.NetnsMesh() as mesh:
        survive(mesh, fault)
