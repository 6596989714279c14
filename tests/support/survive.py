# SPDX-License-Identifier: MIT
"""The frame of the fault tests: load, a fault of charlie, and the rules that hold all the same.

A client at alpha and a client at bravo broadcast all the time with the quorum majority, so charlie is
not needed. The fault lasts until its effect was seen and many more requests were made. The counters of
the coordinators balance all the time, and no client waits for charlie. After the fault all three answer
again, no message ran twice, and every delivery of every receipt was true.
"""

import contextlib
import datetime
import os
import time

from support import wire
from support.env import STRICT
from support.ledger import Auditor, check_prompt, check_receipts
from support.load import Load, MAJORITY, REST_S
from support.wait import wait_until

COORDINATORS = ("alpha", "bravo")
FULL = os.environ.get("ZN_FAULTS") == "full"  # the long form: `make faults`
ASKED_LEAST = 800 if STRICT else 400 if FULL else 80  # at each coordinator, in each phase


def cases(table, short):
    """The rows of a table for parametrize(); in the short form only the named ones."""
    names = table if FULL else short
    return {"argvalues": [table[name] for name in names], "ids": names}


def wait_for_more(load, seen=lambda: True):
    """Wait until each coordinator has this many more requests, and `seen()` is true. Returns the
    number of requests."""
    before = {name: len(load.asked(name)) for name in COORDINATORS}
    wait_until(
        lambda: all(len(load.asked(name)) >= before[name] + ASKED_LEAST for name in COORDINATORS)
        and seen(),
        25 if FULL else 15,
        "load while the fault lasts",
    )
    return [one for name in COORDINATORS for one in load.asked(name)[before[name] :]]


def _stamp(line):
    """When a record of the log was written, as time.time() counts."""
    return datetime.datetime.fromisoformat(line.split()[0].replace("Z", "+00:00")).timestamp()


def logged_since(mesh, begin, pattern, names=None):
    """Records of these replicas (default: all) since time.time() was `begin`. A busy test reads records late, so
    it cannot count them before and after."""
    return [
        line
        for name in names or mesh.names
        for line in mesh.procs[name].err.matching(pattern)
        if _stamp(line) > begin
    ]


def seconds_until_down(mesh, victim, fault):
    """Do fault(). Returns for each other running replica the seconds until its log says that the victim is
    down. fault() may return the moment at which the fault began. The log has its own times, so a late test
    makes no difference.
    """
    others = [name for name in mesh.running() if name != victim]
    begin = time.time()
    since = fault() or begin

    def said():
        lines = {
            name: mesh.procs[name].err.matching(f" peer.down peer={victim} ") for name in others
        }
        stamps = {
            name: [s for s in map(_stamp, lines[name]) if s > begin - 0.001] for name in others
        }
        return all(stamps.values()) and {name: times[0] - since for name, times in stamps.items()}

    took = wait_until(said, 12, f"all others say that {victim} is down")
    assert len(took) == len(mesh.names) - 1
    return took


def survive(mesh, fault, counted=None, calm=contextlib.nullcontext, **limits):
    """Returns the number of deliveries of each outcome.

    fault(mesh)  context manager with a condition: the effect of the fault was seen
    counted      a counter of charlie that the fault must increase
    calm()       context manager with the same cost for this machine but no fault. The strict check
                 compares the waits of other clients with those in calm(), before and after the fault.
    """

    def when_calm():
        with calm() if STRICT else contextlib.nullcontext():
            return wait_for_more(load)

    with (
        Load(mesh, COORDINATORS, REST_S, quorum=MAJORITY) as load,
        Auditor(mesh, *COORDINATORS, **limits),
    ):
        wait_for_more(load)
        healthy = when_calm()
        with fault(mesh) as seen:
            during = wait_for_more(load, seen)
        mesh.linked()
        if STRICT:
            healthy += when_calm()
    for name in mesh.names:
        with mesh.client(name) as client:
            wait_until(
                lambda: wire.is_complete(client.submit(f"after, by {name}"), mesh.names),
                10,
                f"all answer {name} again",
            )
    if counted:
        assert mesh.counters("charlie")[counted] > 0
    mesh.finish()
    failed = [one for one in load.asked() if not one.answer or one.answer.code != 0]
    assert not failed, f"no majority for {failed}"
    check_prompt([one.seconds for one in healthy], [one.seconds for one in during])
    return check_receipts(mesh, load.asked())
