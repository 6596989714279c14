# SPDX-License-Identifier: MIT
"""The baselines of `make bench` do the work that `make bench` compares: a broadcast reaches every
other replica, and the answer waits for their acks."""

import json
import signal
import tempfile

import pytest

from support import env, ports
from support.mesh import peers_text
from support.proc import Proc, run
from support.wait import wait_until


def program(name):
    return env.BUILD / "bench" / name


class Baseline:
    """Three connected replicas of a baseline: a, b and c for `bench`."""

    def __init__(self, name):
        self.name = name
        found = ports.take(3)
        self.addresses = [f"127.0.0.1:{port}" for port in found]
        self._peers = tempfile.NamedTemporaryFile("w")
        self._peers.write(peers_text(dict(zip("abc", found))))
        self._peers.flush()
        self.procs = [Proc([program(name), "serve", i, *self.addresses]) for i in range(3)]

    def bench(self, *args):
        return run(
            program(self.name), "bench", "-p", self._peers.name, "--json", "-X", "--quiet", *args
        )

    def measure(self, *args):
        """A run with answers. A stall of the machine can outlast a run, which then has measured nothing."""
        return wait_until(lambda: (result := self.bench(*args)).code == 0 and result, 10, "answers")

    def end(self):
        """SIGTERM to all running replicas; returns the counters of each."""
        for proc in self.procs:
            proc.signal(signal.SIGTERM)
        assert [proc.wait() for proc in self.procs] == [0, 0, 0]
        return [json.loads(proc.out.all()[-1]) for proc in self.procs]

    def __enter__(self):
        for proc in self.procs:
            wait_until(lambda: proc.out.matching("^ready .* 2 peers$"), 5, f"{proc} is ready")
        return self

    def __exit__(self, kind, *_):
        for proc in self.procs:
            proc.kill()
            assert not proc.crash_lines(), proc.err.text()
            if kind:
                proc.show()


@pytest.mark.parametrize("name", ("raw_tcp", "raw_zmq"))
@pytest.mark.parametrize(
    "load",
    [
        ("-c", 1),
        ("-c", 5),
        ("-c", 1, "--inflight", 100, "-n", "b"),
        ("-c", 3, "--inflight", 4, "-s", "64K"),
    ],
    ids=str,
)
def test_a_broadcast_reaches_all_others(name, load):
    with Baseline(name) as baseline:
        result = baseline.measure(*load, "-d", "300ms", "--warmup", "20ms")
        counts = baseline.end()
        size = 65536 if "64K" in load else 32
        asked = sum(c["asked"] for c in counts)
        assert asked >= result.json["messages"] > 0 and result.json["failed"] == 0
        for c in counts:
            assert c["answered"] == c["asked"] and c["failed"] == c["dropped"] == 0, c
            assert c["sent"] == c["acked"] == 2 * c["asked"], c
            assert c["served"] == asked - c["asked"], c
            assert c["served_bytes"] == size * c["served"], c
