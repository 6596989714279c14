# SPDX-License-Identifier: MIT
"""What kind of process this is, and how it gets to stop its replica before it dies."""

from __future__ import annotations

import contextlib
import functools
import inspect
import os
import pathlib
import signal
import sys
import types
import typing

from .._threads import Thread
from . import snapshot

POOLS = ("multiprocessing.pool", "multiprocessing.managers", "concurrent.futures.process")
FORKS_NO_WORKER = ("multiprocessing", "subprocess", snapshot.__name__)
MAIN_MODULES = ("__main__", "__mp_main__")


def callers() -> typing.Iterator[dict[str, typing.Any]]:
    """The globals of each frame of this thread."""
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        yield frame.f_globals


def is_unborn() -> bool:
    """`multiprocessing` has started this interpreter, and has yet to say what for: meanwhile it
    imports the main module. A fork server stays so."""
    return is_spawned() and not sys.modules["multiprocessing"].parent_process()


@functools.cache
def is_spawned() -> bool:
    """`sys.argv` is the parent's by then."""
    with contextlib.suppress(OSError):
        return b"\0-c\0from multiprocessing." in pathlib.Path("/proc/self/cmdline").read_bytes()
    return False


def is_in_pool() -> bool:
    module = sys.modules.get("multiprocessing.process")
    target = getattr(module and module.current_process(), "_target", None)
    return getattr(target, "__module__", "") in POOLS


def is_forking_worker() -> bool:
    """In a hook of fork()."""
    return not any(names.get("__name__", "").startswith(FORKS_NO_WORKER) for names in callers())


def is_importing_script() -> bool:
    """Under a second name, as uvicorn.run("app:app") does in app.py."""
    script = getattr(sys.modules["__main__"], "__file__", None)
    return bool(script) and any(
        names.get("__file__") == script and names.get("__name__") not in MAIN_MODULES
        for names in callers()
    )


# ---- SIGTERM ----
#
# Its default action skips atexit, and with that the snapshot. The next start would replay entries,
# perhaps with code that has changed.


class Terminator:
    """A handler that runs `stop`, and then the default action. Both in a thread, since the
    interrupted code may hold any lock. That code goes on, as if the signal had come later."""

    def __init__(self, stop: typing.Callable[[], object]) -> None:
        self._stop = stop

    def __call__(self, _number: int, _frame: types.FrameType | None) -> None:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        Thread(self._terminate, may_wait=True)

    def _terminate(self) -> None:
        try:
            self._stop()
        finally:
            os.kill(os.getpid(), signal.SIGTERM)
            os._exit(128 + signal.SIGTERM)  # the first process of a container ignores it


def stop_at_sigterm(stop: typing.Callable[[], object]) -> None:
    """Unless the program has a handler. Only the main thread can set one."""
    if signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        with contextlib.suppress(ValueError):
            signal.signal(signal.SIGTERM, Terminator(stop))


def forget_sigterm() -> None:
    if isinstance(signal.getsignal(signal.SIGTERM), Terminator):
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


def let_uvicorn_exit() -> None:
    """After its shutdown, uvicorn restores the default action and raises SIGTERM again. raise(3)
    aims at the calling thread, so if that blocks the signal, the process exits as usual instead.
    Another kill(2) still reaches the other threads."""
    handler = signal.getsignal(signal.SIGTERM)

    def block(number: int, frame: types.FrameType | None) -> None:
        assert callable(handler)
        signal.pthread_sigmask(signal.SIG_BLOCK, [number])
        handler(number, frame)

    if getattr(handler, "__module__", "") == "uvicorn.server":
        with contextlib.suppress(ValueError):
            signal.signal(signal.SIGTERM, block)


@contextlib.contextmanager
def noting_stop_signals() -> typing.Iterator[list[int]]:
    """Lists each SIGINT and SIGTERM that a handler of the program gets meanwhile. The handler of a
    server only sets a flag, at which it looks once its application has started."""
    noted: list[int] = []
    handlers: dict[int, typing.Callable[..., object]] = {}

    def note(number: int, frame: types.FrameType | None) -> None:
        noted.append(number)
        handlers[number](number, frame)

    for number in signal.SIGINT, signal.SIGTERM:
        handler = signal.getsignal(number)
        if callable(handler) and not isinstance(handler, Terminator):
            handlers[number] = handler
            with contextlib.suppress(ValueError):  # only the main thread can set one
                signal.signal(number, note)
    try:
        yield noted
    finally:
        for each, previous in handlers.items():
            if signal.getsignal(each) is note:
                signal.signal(each, previous)
