# SPDX-License-Identifier: MIT
"""What kind of process this is. Not every process that opens a service should run its replica."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import pathlib
import signal
import sys
import types
import typing

from .. import _library as lib
from ..results import Error

POOLS = ("multiprocessing.pool", "multiprocessing.managers", "concurrent.futures.process")


def is_unborn() -> bool:
    """`multiprocessing` has started this interpreter, and has not yet said what for. Meanwhile it
    imports the main module. A fork server stays in this state."""
    return is_spawned() and not sys.modules["multiprocessing"].parent_process()


@functools.cache
def is_spawned() -> bool:
    """`sys.argv` is the parent's by then."""
    with contextlib.suppress(OSError):
        return b"\0-c\0from multiprocessing." in pathlib.Path("/proc/self/cmdline").read_bytes()
    return False


def multiprocessing_identity() -> object:
    """Changes when `multiprocessing` starts to run its target in a child of fork()."""
    module = sys.modules.get("multiprocessing.process")
    return module and module.parent_process() and module.current_process()


def is_in_pool() -> bool:
    target = getattr(multiprocessing_identity(), "_target", None)
    return getattr(target, "__module__", "") in POOLS


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


# ---- uWSGI ----
#
# It loads the application in its master, and forks the workers from C. It does not let Python
# reinitialise the GIL in a worker, so the master must not have any threads of Python.


def uwsgi() -> typing.Any:
    """Its built-in module, or None in any other host."""
    module = sys.modules.get("uwsgi")
    return module if hasattr(module, "worker_id") else None


def is_uwsgi_master() -> bool:
    server = uwsgi()
    return bool(server and server.worker_id() == 0 and (server.masterpid() or server.numproc > 1))


def check_uwsgi_threads() -> None:
    if uwsgi() and not getattr(uwsgi(), "has_threads", False):
        raise Error(
            "uWSGI runs without threads, so a worker that waits for a request would block the "
            "replica. Start uWSGI with --enable-threads, with or without --lazy-apps",
            lib.ECONFIG,
        )


def after_uwsgi_fork(function: typing.Callable[[], object]) -> None:
    previous = getattr(uwsgi(), "post_fork_hook", lambda: None)

    def hook() -> None:
        function()
        previous()

    uwsgi().post_fork_hook = hook


# ---- signals ----


@contextlib.contextmanager
def noting_stop_signals() -> typing.Iterator[list[int]]:
    """Lists each SIGINT and SIGTERM that a handler of the program gets meanwhile.

    This is needed only while open() waits. The handler of a server such as uvicorn just sets a
    flag, and the server looks at that flag after its application has started. So without this, a
    server that waits for the other replicas could not be stopped."""
    noted: list[int] = []
    handlers: dict[int, typing.Callable[..., object]] = {}

    def note(number: int, frame: types.FrameType | None) -> None:
        noted.append(number)
        handlers[number](number, frame)

    for number in signal.SIGINT, signal.SIGTERM:
        if callable(handler := signal.getsignal(number)):
            handlers[number] = handler
            with contextlib.suppress(ValueError):  # only the main thread can set one
                signal.signal(number, note)
    try:
        yield noted
    finally:
        for each, previous in handlers.items():
            if signal.getsignal(each) is note:
                signal.signal(each, previous)
