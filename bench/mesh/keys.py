# SPDX-License-Identifier: MIT
"""The cost of keys: a mesh with keys beside one without, in turns; the cost of outsiders at its port, and of a client that
asks without a pause; and the cost of Python.

These take time on this machine. So they are always there, and only every second time at a replica of the mesh: outsiders
else go to a port that nobody serves, and the client goes to another mesh."""
import collections
import contextlib
import os
import socket
import statistics
import threading
import time

from support import attackers
from bench.systems import LOADS, Load, Mesh

HANDSHAKES_PER_SECOND = 500

Comparison = collections.namedtuple("Comparison", "title load figure change beside bound goal")
COMPARISONS = [
    Comparison(
        f"with encryption: {load}",
        load,
        "throughput (msg/sec)",
        "keys",
        "the rate without encryption",
        "at least",
        goal,
    )
    for load, goal in (
        ("27 clients at one replica", 0.8),
        ("27 clients at one replica, messages of 64 KiB", 0.35),
    )
]
COMPARISONS.append(
    Comparison(
        f"99th percentile of a broadcast's time, while outsiders begin {HANDSHAKES_PER_SECOND} encrypted handshakes a second",
        "1 client",
        "p99_us",
        "outsiders",
        "the time in a control run (outsiders at an unused port)",
        "under",
        1.2,
    )
)
FLOOD_NAMES = {
    "statuses": "status requests",
    "callers": "messages under ever new client ids",
    "bodies": "messages of 16 MiB",
}
COMPARISONS += [
    Comparison(
        f"median time of a broadcast, while others flood the replica with {FLOOD_NAMES[flood]}",
        "1 client",
        "p50_us",
        flood,
        "the time in a control run (flood at another mesh)",
        "under",
        2,
    )
    for flood in attackers.FLOODS
]
COMPARISONS.append(
    Comparison(
        "one Python client (asyncio) with 27 broadcasts in flight",
        "27 open",
        "throughput (msg/sec)",
        "asyncio",
        "the rate of such a client in C",
        "at least",
        0.35,
    )
)


@contextlib.contextmanager
def handshakes(port):
    """Outsiders begin the handshake with a key of their own, at a fixed rate."""
    over = threading.Event()
    greeting = attackers.GREETING.replace(b"NULL\0", b"CURVE")

    def run():
        due, connections = time.monotonic(), []
        while not over.wait(max(0, due - time.monotonic())):
            due += 1 / HANDSHAKES_PER_SECOND
            with contextlib.suppress(OSError):
                connections.append(socket.create_connection(("127.0.0.1", port), 1))
                connections[-1].sendall(
                    greeting
                    + attackers.frame(
                        attackers.COMMAND, b"\x05HELLO\x01\0" + bytes(72) + os.urandom(120)
                    )
                )
            for connection in connections[:-100]:
                connection.close()
            del connections[:-100]

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def measure(comparison, changed, seconds):
    """The figure of a comparison, with its change or without."""

    def load(mesh):
        return mesh.load({"27 open": Load(1, inflight=27), **LOADS}[comparison.load], seconds)[
            comparison.figure
        ]

    if comparison.change == "asyncio":
        with Mesh("zmqnet") as mesh:
            return mesh.asyncio_rate(seconds) if changed else load(mesh)
    if comparison.change == "keys":
        with Mesh("zmqnet", keyed=changed) as mesh:
            return load(mesh)
    if comparison.change in attackers.FLOODS:
        with Mesh("zmqnet") as mesh, Mesh("zmqnet") as other, attackers.ask(
            (mesh if changed else other).port(), comparison.change
        ):
            return load(mesh)
    with socket.create_server(("127.0.0.1", 0), backlog=4096) as nobody, Mesh(
        "zmqnet", keyed=True
    ) as mesh, handshakes(mesh.port() if changed else nobody.getsockname()[1]):
        return load(mesh)


def _ratio(results, comparison):
    """The median of the ratios within the rounds."""
    with_, without = (
        {
            r["round"]: r["value"]
            for r in results.of("keys")
            if r["comparison"] == comparison.title and r["changed"] == changed
        }
        for changed in (True, False)
    )
    ratios = [with_[r] / without[r] for r in with_ if without.get(r)]
    return statistics.median(ratios) if ratios else None


def goals(results):
    """Rows for the table of goals."""
    return [(c.title, c.bound, c.goal, _ratio(results, c), "x " + c.beside) for c in COMPARISONS]
