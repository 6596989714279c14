# SPDX-License-Identifier: MIT
"""The promised speeds: `scripts/check/faults --strict` runs these tests, `make test` does not.

The tests compare medians of the same run, and have a second try, because a machine may be busy for
a moment.
"""

import functools
import statistics
import threading
import time

import pytest

from support import env, wire
from support.mesh import Mesh
from support.wait import holds_for, wait_until

pytestmark = pytest.mark.alone


def twice(test):
    """Run the test a second time if it fails."""

    @functools.wraps(test)
    def wrapper():
        try:
            test()
        except AssertionError as first:
            print(f"first try: {first}")
            test()

    return wrapper


def median_seconds(work, count):
    """The median duration of work(), whose result must be true."""

    def timed():
        start = time.perf_counter()
        assert work()
        return time.perf_counter() - start

    return statistics.median(timed() for _ in range(count))


def limit(seconds):
    return seconds * env.SCALE


@twice
def test_send_returns_in_50_ms():
    """From process start, connection included."""
    with Mesh() as mesh:
        seconds = median_seconds(lambda: mesh.send("hello").code == 0, 9)
        assert seconds < limit(0.050), seconds


@twice
def test_serve_is_ready_in_100_ms():
    with Mesh(run=0) as mesh:

        def start():
            mesh.start("alpha")
            seconds = time.monotonic() - mesh.procs["alpha"].started
            mesh.kill("alpha")
            return seconds

        seconds = statistics.median(start() for _ in range(5))
        assert seconds < limit(0.100), seconds


@twice
def test_all_returns_at_once_with_one_killed():
    with Mesh() as mesh:
        mesh.kill("charlie")
        seconds = median_seconds(lambda: mesh.send("hello", "-t", "10s").code == 4, 5)
        assert seconds < limit(0.100), seconds


def _closed_loops(mesh, names, seconds):
    """A client at each of these replicas for this time. Returns the number of broadcasts; all must
    be complete."""
    counts = dict.fromkeys(names, 0)
    until = time.monotonic() + seconds

    def loop(name):
        with mesh.client(name) as client:
            while time.monotonic() < until:
                if not wire.is_complete(client.submit("crossing"), mesh.names):
                    counts[name] = None
                    return
                counts[name] += 1

    threads = [threading.Thread(target=loop, args=(name,)) for name in names]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert all(counts.values()), counts
    return sum(counts.values())


@twice
def test_crossed_broadcasts_do_not_wait_for_each_other():
    """A client at each replica, and no client waits for another: the legacy program gets 1.6
    broadcasts per second. Together the clients are faster than a single client; every receipt is
    complete, and every message is delivered."""
    with Mesh() as mesh:
        _closed_loops(mesh, mesh.names, 0.2)
        one = _closed_loops(mesh, ["alpha"], 0.5)
        before = len(mesh.deliveries("alpha"))
        total = _closed_loops(mesh, mesh.names, 1)
        for name in mesh.names:
            wait_until(
                lambda: len(mesh.deliveries(name)) == before + total,
                10,
                f"{name} has delivered all {total}",
            )
        assert total / 2 > one, (total / 2, one)


def _cpu_seconds(pid):
    with open(f"/proc/{pid}/stat") as f:
        fields = f.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / 100


@twice
def test_an_idle_replica_is_quiet():
    """Under 1 % of a core."""
    with Mesh() as mesh:
        before = {name: _cpu_seconds(mesh.procs[name].pid) for name in mesh.names}
        start = time.monotonic()
        holds_for(lambda: len(mesh.running()) == 3, 3, "all run")
        seconds = time.monotonic() - start
        shares = {
            name: (_cpu_seconds(mesh.procs[name].pid) - before[name]) / seconds
            for name in mesh.names
        }
        assert max(shares.values()) < 0.01, shares


@pytest.mark.parametrize("byte", [b"x", b"\0"], ids=["text", "binary"])
def test_sixteen_mebibytes_travel_fast(byte):
    """No replica seems dead while it sends or receives the largest message."""
    with Mesh() as mesh:
        sent = mesh.send("-", stdin=byte * (16 << 20))
        assert sent.code == 0, sent.err
        assert sent.seconds < limit(2), sent.seconds
        assert not any(mesh.procs[name].err.matching("peer.down.*silent") for name in mesh.names)
