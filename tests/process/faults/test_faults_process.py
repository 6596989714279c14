# SPDX-License-Identifier: MIT
"""Faults of a replica as a process, and attackers at its port, while the other two are busy;
tests/support/survive.py checks the rules."""

import contextlib
import os
import resource
import time

import pytest

from support import attackers, env, ports
from support.callers import Callers
from support.env import STRICT
from support.ledger import MIB
from support.mesh import DOWN, NEVER, Mesh, peers_of, peers_text
from support.survive import COORDINATORS, FULL, cases, logged_since, seconds_until_down, survive
from support.wait import wait_until

HEARTBEAT_S = 0.5


def always():
    return True


# ---- killed, stopped, restarted ----


def kill_9(mesh, victim):
    """Down at all others, and within three heartbeats if asked strictly."""
    took = seconds_until_down(mesh, victim, lambda: mesh.kill(victim))
    assert not STRICT or max(took.values()) < 3 * HEARTBEAT_S, took
    for name in took:
        assert mesh.wire_peer(name, victim).state == DOWN


@pytest.mark.parametrize("count", [3, 5])
def test_the_mesh_survives_kill_9(count):
    """Two replicas send requests to the victim all the time, the others never do; all see the
    victim up after its restart."""

    @contextlib.contextmanager
    def fault(mesh):
        kill_9(mesh, "charlie")
        yield always
        mesh.start("charlie")

    with Mesh(count) as mesh:
        survive(mesh, fault)


@pytest.mark.limit(60)
@pytest.mark.parametrize("count", [3, 5, 20] if FULL else [3, 5])
def test_kill_9_is_noticed_in_an_idle_mesh(count):
    """There are no requests. With 20 replicas, each connection gets a ping only every 950 ms."""
    with Mesh(count) as mesh:
        for victim in mesh.names[-5:] if FULL else mesh.names[-1:]:
            kill_9(mesh, victim)
            mesh.start(victim)
            mesh.linked()


def test_the_mesh_survives_a_paused_replica():
    """The replica has requests, and gets more until it is down; later it runs the received ones,
    once. The log shows the moment of being down, because frequent status queries would slow the
    others."""

    @contextlib.contextmanager
    def fault(mesh):
        mesh.pause("charlie")
        yield lambda: mesh.procs["alpha"].err.matching("peer.down peer=charlie")
        wait_until(
            lambda: mesh.peer("alpha", "charlie")["never_sent"], 5, "a message that is not sent"
        )
        mesh.resume("charlie")

    with Mesh() as mesh:
        survive(mesh, fault)


@pytest.mark.limit(120)
def test_the_mesh_survives_a_restart_storm():
    """Killed and started again and again; every second time before the replica was up."""

    @contextlib.contextmanager
    def fault(mesh):
        for turn in range(100 if FULL else 4):
            mesh.kill("charlie")
            mesh.start("charlie")
            if turn % 2:
                mesh.wait_up("alpha", ["charlie"])
        yield always

    with Mesh() as mesh:
        survive(mesh, fault)


# ---- limits of resources ----


def start_limited(mesh, *limits):
    mesh.adopt("charlie", mesh.spawn_zmqnet("serve", "-n", "charlie", limits=limits))
    mesh.wait_ready("charlie")
    mesh.linked()


def stays_up(mesh, come):
    """A fault: this many attackers come, and no replica loses charlie. Only on a machine without
    other work is charlie never silent for long."""

    @contextlib.contextmanager
    def fault(mesh):
        begin = time.time()
        with come(mesh) as seen:
            yield seen
        lost = [
            line
            for line in logged_since(
                mesh, begin, "peer.(down|connecting) peer=charlie", COORDINATORS
            )
            if STRICT or 'cause="silent"' not in line
        ]
        assert not lost, lost

    return fault


def elsewhere(come, *limits):
    """The same attackers at the charlie of another mesh: they take as much processor time from all
    replicas."""

    @contextlib.contextmanager
    def calm():
        with Mesh(run=0) as other:
            start_limited(other, *limits)
            with come(other):
                yield

    return calm


def test_a_replica_works_when_its_log_lines_cannot_be_written():
    """Log lines are lost if they cannot be written; the replica works on, when other replicas
    come and go and when attackers are reported."""

    def come(mesh):
        return _until(attackers.malformed(mesh.port["charlie"]), 10)

    with Mesh(run=2) as mesh:
        mesh.start(
            "charlie",
            argv=[
                "sh",
                "-c",
                'exec "$@" 2>/dev/full',
                "sh",
                env.ZMQNET,
                "-p",
                mesh.path,
                "serve",
                "-n",
                "charlie",
            ],
        )
        mesh.lose("alpha")
        mesh.start("alpha")
        mesh.linked()
        survive(mesh, stays_up(mesh, come), counted="bad_protobuf", calm=elsewhere(come))


def test_a_replica_works_when_its_output_fills_the_disk():
    """The replica reports it and goes on; a majority does not need its acks."""

    @contextlib.contextmanager
    def fault(mesh):
        charlie = mesh.procs["charlie"]
        wait_until(
            lambda: charlie.err.matching("output failed, and will be retried"), 10, "a warning"
        )
        mesh.linked()
        assert mesh.end("charlie") == 1
        assert len(charlie.err.matching("^zmqnet: standard output cannot")) == 1, charlie.err.text()
        yield always
        mesh.start("charlie")

    with Mesh(run=2) as mesh:
        size = 60 << 10  # largest file size: enough for the ready line, and reached soon after
        script = f'ulimit -f {size // 512}; exec "$@" > charlie.out'
        mesh.procs["charlie"] = mesh.spawn(
            "sh", "-c", script, "sh", env.ZMQNET, "-p", mesh.path, "serve", "-n", "charlie"
        )
        mesh.kills["charlie"] = 1000  # nobody reads this file
        mesh.linked("alpha", "bravo")
        survive(mesh, fault)


@pytest.mark.skipif(env.SCALE > 1, reason="sanitizers take memory without end")
def test_messages_beyond_the_memory_limit_are_dropped():
    """The limit is below the size of all input: messages that do not fit are dropped, and the replica
    goes on."""
    limit = (resource.RLIMIT_AS, 100 * MIB)

    def come(mesh):
        return _until(attackers.large(mesh.port["charlie"]), 10)

    with Mesh(run=2) as mesh:
        start_limited(mesh, limit)
        with come(mesh) as enough:
            wait_until(enough, 10, "large messages")
        survive(
            mesh,
            stays_up(mesh, come),
            counted="memory_full",
            calm=elsewhere(come, limit),
            memory_max=100 * MIB,
        )


def waiting_at(port):
    """Connections that the kernel has accepted and the replica has not."""
    with open("/proc/net/tcp") as f:
        listening = [line.split() for line in f if f":{port:04X} 00000000:0000 0A" in line]
    return sum(int(fields[4].split(":")[1], 16) for fields in listening)


def test_attackers_leave_a_descriptor_for_replicas():
    """Three times as many attackers come as there are descriptors. The oldest give way, and there is
    always a descriptor left for a replica."""
    most = 300
    limit = (resource.RLIMIT_NOFILE, most)

    @contextlib.contextmanager
    def come(mesh):
        charlie, port = mesh.procs["charlie"], mesh.port["charlie"]
        with attackers.crowd(port, 3 * most):
            yield lambda: (
                charlie.err.matching("reason=unauthenticated_full")
                and not waiting_at(port)
                and len(os.listdir(f"/proc/{charlie.pid}/fd")) < most
            )

    with Mesh(run=2) as mesh:
        start_limited(mesh, limit)
        survive(
            mesh, stays_up(mesh, come), counted="unauthenticated_full", calm=elsewhere(come, limit)
        )


@contextlib.contextmanager
def _until(attack, count):
    """A condition: this many attackers have come."""
    with attack as so_many:
        yield lambda: so_many() >= count


# ---- attackers ----

OUTSIDERS = {
    "silent": (attackers.silent, 250, None),
    "flood": (attackers.flood, 500, None),
    "garbage": (attackers.garbage, 50, "not_zmtp"),
    "malformed": (attackers.malformed, 10, "bad_protobuf"),
    "huge frames": (attackers.huge, 10, None),
}


@pytest.mark.parametrize(
    "come, count, counter", **cases(OUTSIDERS, ["silent", "flood", "malformed", "huge frames"])
)
def test_unauthenticated_connections_are_counted_and_survived(come, count, counter):
    """This many attackers come to charlie's port. charlie counts them, and stays up at the other
    replicas."""

    def they(mesh):
        return _until(come(mesh.port["charlie"]), count)

    with Mesh() as mesh:
        survive(
            mesh, stays_up(mesh, they), counted=counter, calm=elsewhere(they), memory_max=128 * MIB
        )


# ---- clients without measure ----

FLOODS = {  # as often their words leave
    "statuses": ("statuses", 500),
    "callers": ("callers", 140),  # more than a replica remembers
    "bodies": ("bodies", 8),
}


@pytest.mark.limit(120)
@pytest.mark.parametrize("flood, count", **cases(FLOODS, ["callers"]))
def test_a_flood_of_one_client_fails_no_call_of_another(flood, count):
    """One client asks the coordinator of others without a pause. No call of the others fails, and neither does the first
    call of a new client."""
    with Mesh() as mesh:
        callers = Callers(mesh.spawn, mesh.path)
        with attackers.ask(mesh.port["alpha"], flood) as left:
            wait_until(lambda: left() >= count, 60, "the flood")
            callers.wait_more(500)
            assert mesh.send("hello", "-t", NEVER, via="alpha").code == 0
        failed = callers.finish()
        assert not failed, failed[:10]
        assert len(mesh.running()) == 3


# ---- set up wrongly ----


def another_file(mesh, **moved):
    """The mesh's peers file, but for the ports of these."""
    path = mesh.dir / "another.json"
    path.write_text(peers_text({**mesh.port, **moved}))
    return path


def test_the_first_of_two_replicas_with_one_name_stays():
    """A second charlie starts elsewhere, again and again: the first one stays, and serves."""

    def come(mesh):
        return _seconds(mesh, another_file(mesh, charlie=ports.take(1)[0]))

    @contextlib.contextmanager
    def _seconds(mesh, path):
        for _ in range(10 if FULL else 2):
            second = mesh.spawn(env.ZMQNET, "-p", path, "serve", "-n", "charlie")
            assert second.wait(5) == 2 and not second.out.matching("^deliver"), second
        yield always

    with Mesh() as mesh:
        survive(mesh, stays_up(mesh, come))


def differing(mesh, name):
    """Replicas that this replica shows with a different peers file."""
    return {other for other, row in peers_of(mesh.view(name)).items() if row["config_differs"]}


def test_a_wrong_peers_file_is_shown_and_requests_still_work():
    """charlie has a fourth replica in its file: all replicas with a different file are shown, and
    requests still work. Nothing is shown any more after charlie gets the right file."""
    differs = {"alpha": {"charlie"}, "bravo": {"charlie"}, "charlie": {"alpha", "bravo"}}

    @contextlib.contextmanager
    def fault(mesh):
        path = another_file(mesh, delta=ports.take(1)[0])
        mesh.kill("charlie")
        mesh.start("charlie", argv=[env.ZMQNET, "-p", path, "serve", "-n", "charlie"])
        mesh.linked()
        yield always
        for name, others in differs.items():
            assert differing(mesh, name) == others
            rows = mesh.zmqnet("status", "-n", name).out.splitlines()[1:]
            assert {row.split()[0] for row in rows if "its peers file differs" in row} == others
            assert mesh.procs[name].err.matching("config.differs")
        mesh.kill("charlie")
        mesh.start("charlie")
        mesh.linked()
        assert not any(differing(mesh, name) for name in mesh.names)

    with Mesh() as mesh:
        survive(mesh, fault)
