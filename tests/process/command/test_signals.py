# SPDX-License-Identifier: MIT
"""Commands started by a program that ignores or blocks signals, which are inherited over exec."""

import os
import signal
import sys

import pytest

from support import env
from support.mesh import Mesh
from support.proc import children
from support.wait import wait_until

BEFORE = {
    "ignored": "[signal.signal(n, signal.SIG_IGN) for n in (signal.SIGCHLD, signal.SIGINT, "
    "signal.SIGTERM)]",
    "blocked": "signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())",
}
pytestmark = pytest.mark.parametrize("before", BEFORE.values(), ids=BEFORE)


def spawn_after(before, mesh, *args):
    program = f"import os, signal, sys\n{before}\nos.execv(sys.argv[1], sys.argv[1:])"
    return mesh.spawn(sys.executable, "-c", program, env.ZMQNET, "-p", mesh.path, *args)


def test_up_restarts_a_child_and_exits(before):
    with Mesh(run=0) as mesh:
        up = spawn_after(before, mesh, "up", "--restart")
        wait_until(lambda: up.err.matching("3/3 replicas ready"), 5, "all are ready")
        os.kill(children(up.pid)[0], signal.SIGKILL)
        wait_until(
            lambda: len(up.err.matching("3/3 replicas ready")) == 2, 5, "all are ready again"
        )
        up.signal(signal.SIGTERM)
        assert up.wait() == 0


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=["SIGINT", "SIGTERM"])
def test_send_is_interrupted_while_it_reads_its_input(before, number):
    with Mesh(run=0) as mesh:
        send = spawn_after(before, mesh, "send", "-n", "alpha")
        send.write("x" * (1 << 20))  # more than a pipe holds: send is reading when this returns
        send.signal(number)
        assert send.wait(2) == -number
