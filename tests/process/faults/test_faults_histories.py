# SPDX-License-Identifier: MIT
"""What clients of the key-value store saw during faults of replicas, links and disks is linearizable.

`make faults` checks 200 histories. Each has a fault that is drawn by its number, and the next fault begins while the
replicas still recover from the one before. It checks as many with a transactional program that is not deterministic.
"""

import math
import os
import pathlib
import random
import resource
import threading
import time

import pytest

from support import kv, linear
from support.linear import UNKNOWN, Op
from support.mesh import Mesh
from support.proxied import ProxiedMesh
from support.survive import FULL
from support.wait import wait_until

NAMES = 3  # of values, in a history
OPS = 60  # completed by all clients together in each phase
RESULTS = {"(none)": None, "unknown": UNKNOWN, "": UNKNOWN}  # "": the client has exited
SAVE_IN = os.environ.get("ZN_HISTORIES")  # a directory, which `make faults` gives to Porcupine


class Client(threading.Thread):
    """Asks random things until the history ends. `at`: the only replica to ask; None: any."""

    def __init__(self, history, number, at):
        super().__init__(daemon=True)
        self._history, self._number = history, number
        self._draw = random.Random(f"{history.number} {number}")
        self._client = kv.Client(history.mesh, at)
        self._writes = 0
        self._seen = {}
        self.start()

    def run(self):
        with self._client as client:
            while not self._history.ended:
                self._ask(client)

    def _ask(self, client):
        name = f"h{self._history.number}.{self._draw.randrange(NAMES)}"
        verb = self._draw.choice(["get", "get", "get", "put", "swap", "swap", "swap", "delete"])
        self._writes += 1
        new = f"{self._number}.{self._writes}"
        old = self._seen.get(name, "(none)")
        if verb == "swap" and old == "(none)":
            verb = "put"
        args = {"put": (new,), "swap": (old, new)}.get(verb, ())
        answer = self._history.ask(client, verb, name, *args)
        if verb == "get" and answer:
            self._seen[name] = answer
        elif answer == "ok":
            self._seen[name] = args[-1] if args else "(none)"


class History:
    """Clients at each replica and at any, and what they saw."""

    def __init__(self, mesh, number):
        self.mesh, self.number = mesh, number
        self.ended = False
        self.ops = []
        self._clients = [Client(self, i, at) for i, at in enumerate((*mesh.names, None, None))]

    def ask(self, client, verb, name, *args):
        """The answer; "" if nothing happened."""
        begin = time.monotonic()
        answer = client.ask(" ".join([verb, name, *args]))
        end = time.monotonic()
        if answer == "not done":
            return ""
        result = RESULTS.get(answer, answer)
        self.ops.append(Op(begin, math.inf if result is UNKNOWN else end, verb, name, args, result))
        return answer

    def wait_for_more(self):
        before = len(self.ops)
        wait_until(lambda: len(self.ops) >= before + OPS, 20, f"{OPS} more operations")

    def finish(self):
        """Stop the clients, and read every name at every replica."""
        self.ended = True
        for client in self._clients:
            client.join()
        for at in self.mesh.names:
            with kv.Client(self.mesh, at) as client:
                for i in range(NAMES):
                    wait_until(
                        lambda: self.ask(client, "get", f"h{self.number}.{i}"), 20, f"{at} answers"
                    )


# ---- faults: each lasts until its effect was seen ----


def kill(history, victim):
    history.mesh.kill(victim)
    history.wait_for_more()
    kv.start(history.mesh, victim)


def kill_all(history, _victim):
    for name in history.mesh.names:
        history.mesh.kill(name)
    kv.start(history.mesh, *history.mesh.names)


def end(history, victim):
    assert history.mesh.end(victim) == 0
    kv.start(history.mesh, victim)


def wait_for_others(history, victim):
    """The others have a leader and answer clients."""
    others = [name for name in history.mesh.names if name != victim]
    wait_until(lambda: kv.leader(history.mesh, others) != victim, 20, f"a leader beside {victim}")
    history.wait_for_more()


def stop(history, victim):
    history.mesh.pause(victim)
    wait_for_others(history, victim)
    history.mesh.resume(victim)


def partition(history, victim):
    """The clients of the victim still reach it."""
    links = history.mesh.links(f"{victim}>*", f"*>{victim}")
    for link in links:
        link.stall()
    wait_for_others(history, victim)
    for link in links:
        link.heal()


def one_way_partition(history, victim):
    """The victim hears the others, and is not heard."""
    for link in history.mesh.links(f"{victim}>*"):
        link.stall("there")
    for link in history.mesh.links(f"*>{victim}"):
        link.stall("back")
    wait_for_others(history, victim)
    for link in history.mesh.links("*"):
        link.heal()


def slow(history, _victim):
    for link in history.mesh.links("*"):
        link.delay(2, 20)
    history.wait_for_more()
    for link in history.mesh.links("*"):
        link.heal()


def reset(history, victim):
    for link in history.mesh.links(f"{victim}>*", f"*>{victim}"):
        link.reset()
    history.wait_for_more()


def full_disk(history, victim):
    """No file of the victim can grow."""
    pid = history.mesh.procs[victim].pid
    _, hard = resource.prlimit(pid, resource.RLIMIT_FSIZE)
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (0, hard))
    wait_until(
        lambda: history.mesh.procs[victim].err.matching(str(history.mesh.dir)), 20, "a complaint"
    )
    history.wait_for_more()
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (hard, hard))


FAULTS = (kill, kill_all, end, stop, partition, one_way_partition, slow, reset, full_disk)


def check(mesh, number, fault):
    """The fault falls on the leader, or on any replica."""
    draw = random.Random(number)
    history = History(mesh, number)
    history.wait_for_more()
    victim = kv.leader(mesh) if draw.random() < 0.7 else draw.choice(mesh.names)
    print(f"history {number}: {fault.__name__} {victim}")
    fault(history, victim)
    history.wait_for_more()
    history.finish()
    if SAVE_IN:
        linear.save(history.ops, pathlib.Path(SAVE_IN, f"{number}-{fault.__name__}.json"))
    wrong = linear.check(history.ops)
    assert not wrong, f"history {number}: {fault.__name__} {victim}: {wrong}"
    assert not [
        line
        for proc in mesh.procs.values()
        for line in proc.err.matching("has differed from the state of")
    ]


# The short form has the faults that stop or replace a leader.
CASES = (
    [
        [
            (number, random.Random(f"fault {number}").choice(FAULTS))
            for number in range(first, first + 10)
        ]
        for first in range(0, 200, 10)
    ]
    if FULL
    else [[(0, kill), (1, partition), (2, kill_all)]]
)


@pytest.mark.limit(300 if FULL else 60)
@pytest.mark.parametrize("case", CASES, ids=lambda case: f"from_{case[0][0]}")
@pytest.mark.parametrize("program", ["apply", "execute"])
def test_histories_under_faults_are_linearizable(case, program):
    with ProxiedMesh(run=0) as mesh:
        if program == "execute":
            kv.use_transactions(mesh)
            case = [(1000 + number, fault) for number, fault in case]
        kv.start(mesh, *mesh.names)
        for number, fault in case:
            check(mesh, number, fault)


@pytest.mark.limit(300 if FULL else 60)
@pytest.mark.parametrize("case", range(8 if FULL else 2))
def test_histories_during_configuration_changes_are_linearizable(case):
    """Five replicas get other roles, and a replica is killed, paused or shut down before the change is complete."""
    draw = random.Random(case)
    with Mesh(5, run=0) as mesh:

        def give_roles(history, victim):
            roles = draw.sample(
                ["member"] * 3 + draw.choices(["member", "observer", "none"], k=2), k=5
            )
            mesh.edit_peers(
                lambda file: [
                    replica.update(log=role) for replica, role in zip(file["replicas"], roles)
                ]
            )
            wait_until(lambda: mesh.zmqnet("reload").code == 0, 20, "all have the new file")
            draw.choice((kill, kill_all, end, stop))(history, victim)
            done = mesh.zmqnet("wait", "--log", "-t", "60s", seconds=70)
            assert done.code == 0, done

        if case % 2 == 1:
            kv.use_transactions(mesh)
        kv.start(mesh, *mesh.names)
        for number in range(10 if FULL else 2):
            check(mesh, 10 * case + number, give_roles)
