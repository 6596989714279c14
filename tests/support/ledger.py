# SPDX-License-Identifier: MIT
"""Checks that no message was lost in silence or ran twice, and that time and memory have bounds.

Auditor       checks the counters of replicas all the time
check_receipts    compares the receipts of clients with the messages that handlers ran
check_prompt  compares the times of other clients during a fault with those before, if asked strictly
"""

import collections
import threading

from support import env, wire
from support.env import STRICT
from support.wait import wait_until

MIB = 1 << 20
LAST_LINES = 64  # of a killed replica: the handler ran, but the deliver line was not written


def uncounted(view) -> set[int]:
    """For each peer of a coordinator, how many broadcasts it does not count yet."""
    broadcasts = {c.name: c.value for c in view.counters}["broadcasts"]
    return {
        broadcasts
        - (p.acked + p.refused + p.unknown + p.never_sent + p.inflight + p.queue_messages)
        for p in view.peers
        if p.name != view.name
    }


def balance(view):
    """Errors in the counters of a coordinator without client requests to single replicas; "" if
    none. Each broadcast must be counted exactly once for each peer, from the moment at which the
    coordinator's own handler has answered."""
    wrong = []
    if len(uncounted(view)) > 1 or min(uncounted(view)) < 0:
        wrong.append(f"the peers count different broadcasts:\n{view}")
    for peer in view.peers:
        if peer.name == view.name:
            continue
        over = peer.acked + peer.refused + peer.unknown
        if not over + peer.inflight <= peer.sent <= over + peer.inflight + peer.queue_messages:
            wrong.append(f"{peer.sent} sent, and of these at {peer.name}:\n{peer}")
    return "\n".join(wrong)


def memory_peak(pid):
    """The largest memory of a process so far, in bytes; 0 if the process has exited."""
    try:
        with open(f"/proc/{pid}/status") as f:
            return next((int(line.split()[1]) * 1024 for line in f if line.startswith("VmHWM")), 0)
    except FileNotFoundError:
        return 0


class Auditor:
    """Checks the counters of these replicas all the time, until the block ends. `audits` counts the
    checks."""

    def __init__(self, mesh, *names, memory_max=64 * MIB):
        self.audits = 0
        self._mesh, self._names, self._memory_max = mesh, names, memory_max
        self._wrong = None
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def _run(self):
        try:
            clients = [self._mesh.client(name, "dealer") for name in self._names]
            while not self._stop.is_set() and not self._wrong:
                for client in clients:
                    self._audit(client.status())
                self._stop.wait(0.005)
            for client in clients:
                with client:
                    wait_until(
                        lambda: self._wrong or uncounted(client.status()) == {0},
                        20,
                        "every broadcast is counted",
                    )
        except AssertionError as error:
            self._wrong = str(error)

    def _audit(self, view):
        self.audits += 1
        self._wrong = self._wrong or balance(view)

    def check(self):
        """Also at the end: no replica has used more memory than allowed."""
        assert not self._wrong, self._wrong
        assert self.audits > 10
        if env.sanitizers():
            return
        peaks = {name: memory_peak(proc.pid) for name, proc in self._mesh.procs.items()}
        assert max(peaks.values()) < self._memory_max, peaks

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, kind, *_):
        self._stop.set()
        self._thread.join()
        if kind is None:
            self.check()


def check_receipts(mesh, asked):
    """Each answer has a delivery for every replica, and each delivery is true. Needs mesh.finish() before.
    Returns how many deliveries there were of each outcome."""
    ran = {
        name: collections.Counter(d.text for d in mesh.deliveries_ever(name)) for name in mesh.names
    }
    outcomes, unwritten = collections.Counter(), collections.Counter()
    for one in asked:
        assert one.answer is None or [delivery.name for delivery in one.answer.deliveries] == list(
            mesh.names
        ), one
        for delivery in one.answer.deliveries if one.answer else ():
            outcome, times = (
                wire.proto().Outcome.Name(delivery.outcome),
                ran[delivery.name][one.text],
            )
            outcomes[outcome] += 1
            must_have_run = outcome in ("SELF", "ACKED")
            assert times <= (outcome != "NEVER_SENT"), (outcome, times, one)
            unwritten[delivery.name] += must_have_run and times == 0
    for name, lost in unwritten.items():
        assert lost <= LAST_LINES * mesh.kills[name], f"{name}: {lost} acked and not run"
    twice = [one for one in asked for texts in ran.values() if texts[one.text] > 1]
    assert not twice, twice
    return outcomes


def _p99(times):
    return sorted(times)[len(times) * 99 // 100]


def check_prompt(healthy, during):
    """Other clients wait at most 20 % longer during the fault. A machine with other work cannot
    show this."""
    if not STRICT:
        return
    assert min(len(healthy), len(during)) > 100, (len(healthy), len(during))
    was, now = _p99(healthy), _p99(during)
    assert now <= 1.2 * was + 50e-6, f"p99 was {was * 1000:.2f} ms and is {now * 1000:.2f} ms"
