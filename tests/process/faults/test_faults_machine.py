# SPDX-License-Identifier: MIT
"""Faults of the machine, and of one replica of five, that must not harm other replicas: an
overloaded machine, and a stopped replica."""

import contextlib
import os
import statistics
import time

import pytest

from support import env, wire
from support.env import STRICT
from support.ledger import Auditor, check_receipts
from support.load import MAJORITY, REST_S, Load
from support.mesh import DOWN, Mesh
from support.proc import Proc
from support.survive import FULL, logged_since
from support.wait import holds_for, wait_until

COORDINATORS = ("alpha", "bravo")


# ---- too much to do ----

OVERLOAD_S = 60 if FULL else 3
HOGS = 4 * os.cpu_count()


@contextlib.contextmanager
def hogs():
    """Busy processes, each in its own session like the replicas, because the scheduler divides the
    machine among sessions."""
    running = []
    try:
        for _ in range(HOGS):
            running.append(Proc(["sh", "-c", "while :; do :; done"]))
        yield running
    finally:
        for one in running:
            one.kill()


@contextlib.contextmanager
def busy(mesh):
    """Load with balanced counters; answers may be late."""
    with (
        Load(mesh, COORDINATORS, REST_S, timeout_s=4.5, quorum=MAJORITY) as load,
        Auditor(mesh, *COORDINATORS),
    ):
        wait_until(lambda: len(load.asked()) > 100, 10, "load")
        yield load


def all_answer(mesh):
    for name in mesh.names:
        with mesh.client(name) as client:
            assert wire.is_complete(client.submit(f"after, by {name}"), mesh.names)


@pytest.mark.alone
@pytest.mark.limit(OVERLOAD_S + 60)
def test_an_overloaded_machine_makes_nobody_down():
    """Four busy processes for each core beside five replicas. No replica seems down to another, and
    each answer is true."""
    with Mesh(5) as mesh:
        with busy(mesh) as load:
            begin, asked = time.time(), len(load.asked())
            with hogs() as running:
                holds_for(lambda: all(one.code is None for one in running), OVERLOAD_S, "overload")
        lost = logged_since(mesh, begin, "peer.(down|connecting)")
        assert not lost, lost
        assert len(load.asked()) > asked, "load while it lasts"
        all_answer(mesh)
        mesh.finish()
        assert not [one for one in load.asked() if not one.answer or one.answer.code != 0]
        check_receipts(mesh, load.asked())


# ---- a stopped replica ----

ROUND = 200 if FULL else 60  # broadcasts
ROUNDS_LEAST = 24 if STRICT else 8 if FULL else 2
ROUNDS_SECONDS = 60  # at most, for each phase
MORE_AT_MOST = 1.1


def majority_times(client):
    """How long each broadcast of a round took."""
    times = []
    for _ in range(ROUND):
        begin = time.monotonic()
        answer = client.submit("hello", quorum=MAJORITY)
        times.append(time.monotonic() - begin)
        assert answer.code == 0 and answer.have >= 3, answer
    return times


def p99(times):
    return sorted(times)[len(times) * 99 // 100]


class Turns:
    """Rounds in turn for a healthy mesh and a mesh with a stopped echo, so that a slow moment of
    the machine falls on both."""

    def __init__(self, *clients):
        self._clients = clients
        self.rounds = []

    def take(self):
        """Returns whether echo is known to be down."""
        self.rounds.append([majority_times(client) for client in self._clients])
        return self._clients[1].status().peers[4].state == DOWN

    def is_as_fast(self):
        """The lower quartile of the rounds' p99 is compared: other load only adds."""
        healthy, stopped = (
            statistics.quantiles([p99(times) for times in column], n=4)[0]
            for column in zip(*self.rounds)
        )
        return stopped <= MORE_AT_MOST * healthy

    def until_as_fast(self, take):
        """With --strict: repeat until the figures are good. If requests waited for the stopped
        replica, the figures would never be good; without other load they are good in the end. On a
        busy machine they differ: the second of three answers is later than the second of four."""
        end = time.monotonic() + ROUNDS_SECONDS * env.SCALE
        while len(self.rounds) < ROUNDS_LEAST or STRICT and not self.is_as_fast():
            assert time.monotonic() < end, [
                [f"{p99(times) * 1000:.2f} ms" for times in both] for both in self.rounds
            ]
            take()


@pytest.mark.limit(150 if FULL else 40)
def test_majority_is_as_fast_with_one_of_five_stopped():
    """From the moment of the stop: while the replica still seems up and gets requests, and after it
    is down."""
    with (
        Mesh(5) as healthy,
        Mesh(5) as stopped,
        healthy.client("bravo") as one,
        stopped.client("bravo") as other,
    ):
        for client in (one, other):
            majority_times(client)
        seems_well, is_down = Turns(one, other), Turns(one, other)

        def stop_until_it_is_down():
            stopped.resume("echo")
            stopped.linked()
            stopped.pause("echo")
            wait_until(seems_well.take, 15, "echo is down")
            seems_well.rounds.pop()

        stop_until_it_is_down()
        is_down.until_as_fast(is_down.take)
        seems_well.until_as_fast(stop_until_it_is_down)
        stopped.resume("echo")
