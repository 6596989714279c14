# SPDX-License-Identifier: MIT
"""The library beside the signals and the children of a C program (support/embedded.c)."""

import contextlib
import pathlib
import re
import resource
import signal
import socket

import pytest

from support import build, env, ports
from support.mesh import Mesh
from support.wait import wait_until

pytestmark = pytest.mark.skipif(
    env.sanitizers() != "", reason="a sanitizer's allocator may hang after fork()"
)

CRASHES = (
    signal.SIGSEGV,
    signal.SIGBUS,
    signal.SIGFPE,
    signal.SIGILL,
    signal.SIGTRAP,
    signal.SIGSYS,
    signal.SIGABRT,
)


def bits(*signals):
    return sum(1 << (number - 1) for number in signals)


def succeed(mesh, *command):
    wait_until(lambda: mesh.zmqnet(*command).code == 0, 30, f"success of {command}")


@contextlib.contextmanager
def embedded(option):
    [http] = ports.take(1)
    with Mesh(1, run=0) as mesh:
        proc = mesh.spawn(
            build.program("embedded.c", libraries=("-lzmqnet-http",)), f"127.0.0.1:{http}", option
        )
        mesh.adopt("alpha", proc)
        mesh.wait_ready("alpha")
        succeed(mesh, "send", "--ordered", "entry")
        yield mesh, proc, http
        proc.kill()


@pytest.mark.parametrize("option", ["plain", "save_begin", "apply_in_loop"])
@pytest.mark.quick
def test_callbacks_have_the_mask_of_the_thread_that_started_the_node(option):
    with embedded(option) as (mesh, proc, _):
        succeed(mesh, "send", "message")
        succeed(mesh, "backup", "copy")
        wait_until(lambda: proc.out.matching("^mask save"), 10, "the line of `save`")
        assert set(proc.out.matching("^mask")) == {
            f"mask {name} {bits(signal.SIGUSR1)}" for name in ("handler", "apply", "save")
        }


def test_no_thread_blocks_the_signals_of_a_crash():
    def blockers():
        for task in pathlib.Path(f"/proc/{proc.pid}/task").iterdir():
            with contextlib.suppress(OSError):
                status = (task / "status").read_text()
                is_ours = task.name != str(proc.pid) and "iou-" not in status
                if is_ours and int(re.search(r"SigBlk:\t(\w+)", status)[1], 16) & bits(*CRASHES):
                    yield task

    with embedded("plain") as (
        _,
        proc,
        _,
    ):  # libc blocks everything for a moment while it starts a thread
        wait_until(lambda: not any(blockers()), 10, "no thread that blocks them")


def test_connections_and_writes_change_no_mask():
    """A thread that does so takes the signal for which Linux has just woken the main thread. A user would have seen a
    program that stays in pause() or Event.wait() after SIGTERM."""
    with embedded("plain") as (mesh, proc, _):
        for _ in range(30):
            succeed(mesh, "send", "--ordered", "entry")
        wait_until(
            lambda: len(proc.out.matching("^mask apply")) > 30, 10, "the lines of all entries"
        )
        assert 0 < len(proc.out.matching("^sigmask")) < 30  # for the start of each thread


def test_a_handler_may_interrupt_the_threads():
    with embedded("plain") as (mesh, proc, _):
        for n in range(5):
            proc.signal(signal.SIGUSR2)
            wait_until(lambda: len(proc.out.matching("^signal")) > n, 10, "the handler")
            succeed(mesh, "send", "--ordered", "entry")


@pytest.mark.parametrize(
    "option, command",
    [("plain", "send --ordered entry"), ("plain", "backup copy"), ("save_begin", "backup copy")],
)
def test_a_limit_on_file_size_raises_no_signal(option, command):
    with embedded(option) as (mesh, proc, _):
        resource.prlimit(proc.pid, resource.RLIMIT_FSIZE, (0, 0))
        mesh.spawn_zmqnet(*command.split())
        wait_until(
            lambda: proc.out.matching("^event .*too large") or proc.code is not None,
            20,
            "the failed write",
        )
        assert proc.code is None


@pytest.mark.parametrize("option", ["plain", "save_begin", "daemon"])
def test_a_child_holds_nothing_of_the_replica(option):
    """While connections come and go, and a snapshot is taken."""
    with embedded(option) as (mesh, proc, http), socket.create_connection(("127.0.0.1", http)):
        backup = mesh.spawn_zmqnet("backup", "copy")
        for _ in range(50):
            proc.write("x")
            for port in http, mesh.port["alpha"]:
                socket.create_connection(("127.0.0.1", port)).close()
        assert backup.wait(30) == 0
        wait_until(
            lambda: len(proc.out.matching("^child")) >= 50 + (option == "save_begin"),
            30,
            "all children",
        )
        assert set(proc.out.matching("^child")) == {"child ok"}
        succeed(mesh, "send", "--ordered", "entry")
        succeed(mesh, "send", "--ordered", "--data", "alpha", "entry")
