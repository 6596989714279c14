# SPDX-License-Identifier: MIT
"""Interrupts a call that runs past its deadline, as Ctrl-C interrupts the main thread.

The interpreter delivers the exception between two bytecodes. So a call that is blocked in C, for
example in time.sleep() or on a socket, is interrupted only when that function returns."""

from __future__ import annotations

import contextlib
import ctypes
import queue
import sys
import time
import types
import typing

from .._calls import Outcome
from .._threads import Mailbox, Thread, get_ident, new_lock, sleep

T = typing.TypeVar("T")

TICK_SECONDS = 0.05
DEFERRAL_SECONDS = 1.0  # at most, while the call is inside of `logging`
DEFERRED_TICK_SECONDS = 0.001

raise_in_thread = ctypes.pythonapi["PyThreadState_SetAsyncExc"]


class DeadlineExceeded(BaseException):
    """Not an Exception, so that `except Exception` in a command does not catch it."""


def is_in_logging(thread: int) -> bool:
    """`logging` takes its locks just outside of `try`. An interruption there would leave a lock
    held, and every thread that logs would hang."""
    frame = sys._current_frames().get(thread)
    return frame is not None and frame.f_globals.get("__name__") == "logging"


class Watchdog:
    """Watches one call at a time. It takes no lock, because an interrupted call could leave a lock
    held. Instead, each side sets its own flag and then reads the flag of the other side."""

    def __init__(self) -> None:
        self._deadline: float | None = None  # of the running call
        self._target = 0  # the thread of that call
        self._is_firing = False
        self._has_fired = False
        self._is_deferring = False
        self._is_idle = False
        self._is_closed = False
        self._wake = Mailbox()
        self._thread = Thread(self._watch)

    def close(self) -> None:
        self._is_closed = True
        self._wake.put(None)
        self._thread.join()

    def run(self, seconds: float, function: typing.Callable[..., T], *arguments: object) -> T:
        """Raises DeadlineExceeded, even if the function catches the interruption."""
        self._target = get_ident()
        self._has_fired = False
        try:
            try:
                self._deadline = time.monotonic() + seconds
                if self._is_idle:
                    self._is_idle = False
                    self._wake.put(None)
                result = function(*arguments)
            finally:
                self._deadline = None
                self._await_watchdog()
        except DeadlineExceeded:  # which may have interrupted the `finally` above
            self._deadline = None
            self._await_watchdog()
            raise
        if self._has_fired:
            raise DeadlineExceeded
        return result

    def _await_watchdog(self) -> None:
        """Afterwards no interruption is pending, and none can follow."""
        while self._is_firing:
            sleep(0)
        if self._has_fired:
            raise_in_thread(ctypes.c_ulong(self._target), None)

    def _is_due(self, deadline: float) -> bool:
        late = time.monotonic() - deadline
        self._is_deferring = 0 < late < DEFERRAL_SECONDS and is_in_logging(self._target)
        return late > 0 and not self._is_deferring

    def _watch(self) -> None:
        while not self._is_closed:
            # A tick passes before it goes idle again, so that a stream of calls does not wake it.
            with contextlib.suppress(queue.Empty):
                self._wake.get(DEFERRED_TICK_SECONDS if self._is_deferring else TICK_SECONDS)
            self._is_firing, self._is_deferring = True, False
            deadline = self._deadline
            if deadline is not None and self._is_due(deadline):
                self._has_fired = True
                raise_in_thread(ctypes.c_ulong(self._target), ctypes.py_object(DeadlineExceeded))
            self._is_firing = False
            self._is_idle = True
            if self._deadline is None and not self._is_closed:
                self._wake.get()
            self._is_idle = False


class Detached:
    """A function in a thread of its own. Its caller can abandon it even while it is blocked in C.
    `on_end` runs in that thread, after `outcome` has been set."""

    def __init__(
        self,
        function: typing.Callable[[], object],
        on_end: typing.Callable[[], object],
        may_wait: bool,
    ) -> None:
        self.outcome: Outcome | None = None
        self._lock = new_lock()  # keeps the thread alive, because its id may be reused
        self._target = 0  # the thread, while the function runs
        self._is_interrupted = False
        Thread(lambda: self._run(function, on_end), may_wait)

    def _run(
        self, function: typing.Callable[[], object], on_end: typing.Callable[[], object]
    ) -> None:
        outcome: Outcome
        try:
            try:
                self._target = get_ident()
                if self._is_interrupted:
                    raise DeadlineExceeded
                outcome = function(), None
            finally:
                with self._lock:
                    self._target = 0
                    if self._is_interrupted:
                        raise_in_thread(ctypes.c_ulong(get_ident()), None)
        except BaseException as error:
            outcome = None, error
        self.outcome = outcome
        on_end()

    def interrupt(self) -> DeadlineExceeded:
        """Call it at most once. Returns an exception that shows where the function was."""
        give_up_at = time.monotonic() + DEFERRAL_SECONDS
        while is_in_logging(self._target) and time.monotonic() < give_up_at:
            sleep(DEFERRED_TICK_SECONDS)
        with self._lock:
            self._is_interrupted = True
            frame, trace = sys._current_frames().get(self._target), None
            if self._target:
                raise_in_thread(ctypes.c_ulong(self._target), ctypes.py_object(DeadlineExceeded))
        while frame and frame.f_globals is not globals():
            trace = types.TracebackType(trace, frame, frame.f_lasti, frame.f_lineno or 0)
            frame = frame.f_back
        return DeadlineExceeded().with_traceback(trace)
