# SPDX-License-Identifier: MIT
"""SIGINT and SIGTERM arrive while a command writes its output."""

import fcntl
import json
import os
import signal
import sys
import termios

import pytest

from support.mesh import Mesh
from support.wait import wait_until

pytestmark = pytest.mark.parametrize(
    "number", [signal.SIGINT, signal.SIGTERM], ids=["SIGINT", "SIGTERM"]
)


def unread_bytes(pipe):
    return int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)), sys.byteorder)


@pytest.fixture(name="blocked_send", params=["blocking", "non-blocking"])
def _blocked_send(request):
    """A `send` of two messages, and its output pipe. The first receipt is larger than the pipe."""
    readable, writable = os.pipe()
    capacity = fcntl.fcntl(writable, fcntl.F_SETPIPE_SZ, 4096)
    os.set_blocking(writable, request.param == "blocking")
    with Mesh(1, obedient=["alpha"]) as mesh, open(readable, "rb", buffering=0) as pipe:
        messages = f"reply {capacity}", "second"
        send = mesh.spawn_zmqnet(
            "send", "--to", "alpha", "--json", "-t", "60s", *messages, stdout=writable
        )
        os.close(writable)
        wait_until(lambda: unread_bytes(pipe) == capacity, 60, "a full pipe")
        yield send, pipe


def test_an_interrupted_write_is_completed(blocked_send, number):
    send, pipe = blocked_send
    send.pause()  # so that the command does not give up on a slow test
    send.signal(number)
    start = pipe.read(unread_bytes(pipe))
    send.signal(signal.SIGCONT)
    output = start + pipe.readall()
    assert send.wait() == 128 + number
    receipt, unsent = map(json.loads, output.splitlines())
    assert receipt["ok"] is True
    assert (unsent["error"]["code"], unsent["error"]["exit"]) == ("never_sent", 128 + number)


def test_a_reader_that_reads_nothing_does_not_prevent_the_exit(blocked_send, number):
    send, _pipe = blocked_send
    send.signal(number)
    assert send.wait() == 128 + number
