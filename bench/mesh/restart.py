# SPDX-License-Identifier: MIT
"""A rolling restart: how long clients wait that may use any replica."""
import signal

from support.callers import Callers
from support.proc import Proc
from bench.systems import Mesh

REPLICAS = 5
CALLS_BETWEEN = 2000  # two restarts


def measure():
    """Restarts all replicas one after the other, under load."""
    with Mesh("zmqnet", REPLICAS) as mesh:
        callers = Callers(lambda *argv: Proc(argv), mesh.peers)
        callers.wait_more(CALLS_BETWEEN)
        before = callers.report()[0]
        longest_us = 0
        for i in range(REPLICAS):
            mesh.restart(i, signal.SIGTERM)
            callers.wait_more(CALLS_BETWEEN)
            calls, failed, us = callers.report()
            longest_us = max(longest_us, us)
        callers.finish()
    return {"calls": calls - before, "failed": failed, "longest_us": longest_us}
