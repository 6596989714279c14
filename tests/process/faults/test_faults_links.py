# SPDX-License-Identifier: MIT
"""Faults of the links of a replica, by the fault proxy; tests/support/survive.py checks the rules.

The other replicas dial the links `*>charlie`, and charlie dials the links `charlie>*`; the
connection of a pair may be on either link.
"""

import concurrent.futures
import contextlib
import time

import pytest

from support import ports, proxy, wire
from support.env import STRICT
from support.mesh import DOWN, SUSPECT, UP, Mesh, peers_text
from support.proxied import ProxiedMesh
from support.survive import FULL, cases, seconds_until_down, survive

ALL = ("*>charlie", "charlie>*")


def down(mesh, *causes):
    """alpha sees charlie down, for one of these causes if any are given."""

    def seen():
        peer = mesh.wire_peer("alpha", "charlie")
        return peer.state == DOWN and (not causes or wire.cause(peer) in causes)

    return seen


def open_at_alpha(mesh, count):
    """This many requests to charlie are open or queued at alpha, or charlie was too slow even for
    pings."""

    def seen():
        peer = mesh.wire_peer("alpha", "charlie")
        return peer.inflight + peer.queue_messages > count or peer.state == DOWN

    return seen


def connected(mesh, count):
    """A condition: this many new connections have been made on the links."""
    before = sum(link.accepted for link in mesh.links(*ALL))
    return lambda: sum(link.accepted for link in mesh.links(*ALL)) >= before + count


# A silent connection is closed, and then the handshake of the next connection gets no answer.
SILENT = ("SILENT", "HANDSHAKE")

# fault: (links, verb and arguments, one after the other; condition that shows the effect)
FAULTS = {
    "slow": ([("*charlie*", "delay", 40, 20)], lambda mesh: open_at_alpha(mesh, 10)),
    "slow drain": ([("*charlie*", "throttle", 1000)], lambda mesh: open_at_alpha(mesh, 20)),
    "half open": ([("*charlie*", "stall")], lambda mesh: down(mesh, *SILENT)),
    "answers do not come": (
        [("*>charlie", "stall", "back"), ("charlie>*", "stall", "there")],
        lambda mesh: down(mesh, *SILENT),
    ),
    "cut in mid-message": ([("*charlie*", "cut", 1, 3000)], lambda mesh: connected(mesh, 16)),
    "refused": (
        [("*charlie*", "refuse"), ("*charlie*", "reset")],
        lambda mesh: down(mesh, "REFUSED"),
    ),
    "dropped": ([("*charlie*", "drop"), ("*charlie*", "reset")], down),
    "no handshake": (
        [("*charlie*", "hold"), ("*charlie*", "reset")],
        lambda mesh: down(mesh, "HANDSHAKE"),
    ),
    "reset again and again": ([("*charlie*", "reset")] * 6, lambda mesh: connected(mesh, 2)),
    "closed again and again": ([("*charlie*", "close")] * 6, lambda mesh: connected(mesh, 2)),
}


@pytest.mark.limit(90 if FULL else 30)
@pytest.mark.parametrize(
    "steps, seen", **cases(FAULTS, ["slow drain", "half open", "cut in mid-message"])
)
def test_the_mesh_survives_a_link_fault(steps, seen):
    @contextlib.contextmanager
    def fault(mesh):
        condition = seen(mesh)
        played = mesh.proxy.play([(60 * n, *step) for n, step in enumerate(steps)])
        yield lambda: played.done() and condition()
        for link in mesh.links(*ALL):
            link.heal()

    with ProxiedMesh() as mesh:
        survive(mesh, fault)


@pytest.mark.limit(90 if FULL else 30)
def test_a_one_way_partition_affects_only_its_pair():
    """Bytes from charlie to alpha are lost; the way from alpha to charlie is open, and bravo hears
    both."""

    @contextlib.contextmanager
    def fault(mesh):
        for link, way in mesh.one_way("charlie", "alpha"):
            link.stall(way)
        yield lambda: (
            mesh.wire_peer("alpha", "charlie").state == DOWN
            and mesh.wire_peer("charlie", "alpha").state == DOWN
        )
        assert mesh.wire_peer("bravo", "charlie").state in (UP, SUSPECT)
        assert mesh.wire_peer("charlie", "bravo").state in (UP, SUSPECT)
        for link, _ in mesh.one_way("charlie", "alpha"):
            link.heal()

    with ProxiedMesh() as mesh:
        survive(mesh, fault)


SILENT_S = 2.0  # 500 ms until charlie is pinged, and three timeouts of 500 ms


@pytest.mark.limit(90 if FULL else 30)
def test_a_host_that_dies_silently_is_seen_as_down():
    """kill -9, without FIN, RST or refusal. Two replicas send requests to the dead replica all the
    time, delta never does."""

    def kill(mesh):
        for link in mesh.links(*ALL):
            link.stall()
            link.hold()
        silent_since = time.time()
        mesh.kill("charlie")
        return silent_since

    @contextlib.contextmanager
    def fault(mesh):
        took = seconds_until_down(mesh, "charlie", lambda: kill(mesh))
        assert not STRICT or max(took.values()) < SILENT_S + 0.1, took
        yield lambda: mesh.wire_peer("alpha", "charlie").state == DOWN
        for link in mesh.links(*ALL):
            link.heal()
            link.reset()
        mesh.start("charlie")

    with ProxiedMesh(4) as mesh:
        survive(mesh, fault)


@pytest.mark.parametrize("large", ["body", "reply"])
def test_a_large_message_on_a_slow_link_keeps_the_connection(large):
    """It takes four seconds, and pings or their answers wait behind it for longer than the timeout.
    The connection stays, and the request succeeds."""
    ends, args, body = {
        "body": (("alpha", "charlie"), ("--quorum", "all"), b"x" * (10 << 20)),
        "reply": (("charlie", "alpha"), ("--to", "charlie"), b"reply %d" % (10 << 20)),
    }[large]
    with ProxiedMesh(obedient=["charlie"] if large == "reply" else []) as mesh:
        for link, way in mesh.one_way(*ends):
            link.throttle(2_500_000, way)
        sent = mesh.send(*args, "--timeout", "20s", "-", via="alpha", stdin=body, seconds=25)
        assert sent.code == 0, sent.err
        assert not STRICT or not mesh.procs["alpha"].err.matching("peer.down .*silent")
        mesh.finish()


def test_a_proxy_that_takes_a_large_body_at_once():
    """Its client has sent all of it long before the replica has read it, and hears of no answer for five
    seconds. It does not begin again on another connection."""
    (port,) = ports.take(1)
    with Mesh(1) as mesh, proxy.Proxy() as between:
        link = between.link("client>alpha", port, mesh.port["alpha"])
        link.throttle(600_000, "there")
        path = mesh.dir / "through_proxy.json"
        path.write_text(peers_text({"alpha": port}))
        sent = mesh.zmqnet(
            "send", "-p", path, "-n", "alpha", "-t", "20s", "-", stdin=bytes(3 << 20), seconds=25
        )
        assert sent.code == 0, sent.err
        assert link.passed["there"] < 4 << 20


@pytest.mark.limit(60)
def test_crossed_large_replies_arrive_on_slow_links():
    """Two replies each way, of more than a second each. A replica that is busy sending must not
    give up the reply on its way from the other replica."""

    def ask(ways):
        return mesh.send(
            "--to", ways[1], "--timeout", "5s", f"reply {3 << 20}", via=ways[0], seconds=25
        ).code

    with ProxiedMesh(obedient=["alpha", "charlie"]) as mesh:
        for link, way in mesh.one_way("charlie", "alpha") + mesh.one_way("alpha", "charlie"):
            link.throttle(2_500_000, way)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            codes = list(pool.map(ask, 2 * [("alpha", "charlie"), ("charlie", "alpha")]))
        assert codes == 4 * [0]
        mesh.finish()


@pytest.mark.limit(90 if FULL else 30)
@pytest.mark.parametrize("seed", range(1, 6 if FULL else 2))
def test_the_mesh_survives_random_link_faults(seed):
    """Faults of charlie's links, one after the other; seed N always gives the same faults."""

    @contextlib.contextmanager
    def fault(mesh):
        links = [name for name in mesh.proxy.links if "charlie" in name]
        played = mesh.proxy.play(proxy.random_faults(seed, links, 60 if FULL else 8))
        yield played.done
        played.result()

    with ProxiedMesh() as mesh:
        survive(mesh, fault)


@pytest.mark.quick
def test_dropped_connections_are_dialled_again_with_backoff():
    """charlie's port accepts and closes connections again and again, and alpha and charlie wait before they dial
    again. Afterwards they connect within the longest back-off."""
    with ProxiedMesh() as mesh:
        links = mesh.between("alpha", "charlie")
        before, end = [link.accepted for link in links], time.monotonic() + 1.5
        while time.monotonic() < end:
            if mesh.wire_peer("alpha", "charlie").state in (UP, SUSPECT):
                for link in links:
                    link.reset()
        made = [link.accepted - was for link, was in zip(links, before)]
        # The shortest wait is 37.5 ms. Without a wait there are hundreds of connections.
        assert sum(made) >= 2 and max(made) <= 42, made
        mesh.linked()
