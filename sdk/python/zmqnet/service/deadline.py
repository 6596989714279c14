# SPDX-License-Identifier: MIT
"""Interrupts a call that runs past its deadline, as Ctrl-C interrupts the main thread.

The interpreter delivers the exception between two bytecodes. So a call that is blocked in C, for
example in time.sleep() or on a socket, is interrupted only when that function returns. If a
command or query does not end even so, the last resort is to end the process."""

from __future__ import annotations

import contextlib
import ctypes
import hashlib
import math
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
GRACE_SECONDS = 10.0  # after the service's limit, for a call that cannot be interrupted
QUARANTINE_FACTOR = 10  # times the service's limit
QUARANTINE_QUERIES_MAX = 1000
DEBUGGERS = ("bdb", "pydevd", "_pydevd")  # how the names of their modules start
LAST_WORDS = (
    b"zmqnet: a command or query has exceeded `run_timeout` and cannot be interrupted, so this "
    b"process is aborted. Look for a blocking call, a slow function in C such as a regular "
    b"expression, or a loop that catches BaseException"
)

raise_in_thread = ctypes.pythonapi["PyThreadState_SetAsyncExc"]
# Prints its argument and the stack of every thread, and aborts. It does not need the GIL.
fatal_error = ctypes.CFUNCTYPE(None, ctypes.c_char_p)(("Py_FatalError", ctypes.pythonapi))


class DeadlineExceeded(BaseException):
    """Not an Exception, so that `except Exception` in a command does not catch it."""


def is_in_logging(thread: int) -> bool:
    """`logging` takes its locks just outside of `try`. An interruption there would leave a lock
    held, and every thread that logs would hang."""
    frame = sys._current_frames().get(thread)
    return frame is not None and frame.f_globals.get("__name__") == "logging"


def is_in_debugger(thread: int) -> bool:
    frame = sys._current_frames().get(thread)
    while frame and not str(frame.f_globals.get("__name__")).startswith(DEBUGGERS):
        frame = frame.f_back
    return frame is not None


class SigEvent(ctypes.Structure):
    """`struct sigevent` of Linux, for SIGEV_THREAD."""

    _fields_ = [
        ("argument", ctypes.c_char_p),
        ("signal", ctypes.c_int),
        ("notify", ctypes.c_int),
        ("function", type(fatal_error)),
        ("rest", ctypes.c_char * 64),
    ]


class CpuFuse:
    """Aborts the process when a thread has used too much CPU time. No thread of Python can do that
    while a function in C holds the GIL, so this is a timer of the kernel: timer_create(2). CPU time
    does not pass while the process is stopped. If the kernel refuses the timer, nothing happens."""

    SIGEV_THREAD = 2
    FRESH_SECONDS = 1  # the calls of this period share one system call

    def __init__(self, seconds: float) -> None:
        self._libc = ctypes.PyDLL("librt.so.1")
        self._set_time = self._libc.timer_settime
        itimerspec = ctypes.c_long * 4
        self._armed = itimerspec(0, 0, math.ceil(seconds) + self.FRESH_SECONDS, 0)
        self._disarmed = itimerspec()
        self._fresh_until = 0.0
        self._timer: ctypes.c_void_p | None = None
        self._thread = 0  # whose time the timer counts

    def arm(self, thread: int, now: float) -> None:
        """`thread` is the calling thread. It may have the id of a thread that has ended."""
        if thread == self._thread and now < self._fresh_until:
            return
        self._fresh_until = now + self.FRESH_SECONDS
        if thread == self._thread and self._set(self._armed):
            return
        self.close()
        self._thread = thread
        timer, event = ctypes.c_void_p(), SigEvent(LAST_WORDS, 0, self.SIGEV_THREAD, fatal_error)
        clock = time.CLOCK_THREAD_CPUTIME_ID
        if self._libc.timer_create(clock, ctypes.byref(event), ctypes.byref(timer)) == 0:
            self._timer = timer
            self._set(self._armed)

    def disarm(self) -> None:
        self._fresh_until = 0.0
        self._set(self._disarmed)

    def close(self) -> None:
        timer, self._timer = self._timer, None
        if timer is not None:
            self._libc.timer_delete(timer)

    def _set(self, times: object) -> bool:
        return self._timer is not None and self._set_time(self._timer, 0, times, None) == 0


class Watchdog:
    """Watches one call at a time. It takes no lock, because an interrupted call could leave a lock
    held. Instead, each side sets its own flag and then reads the flag of the other side."""

    def __init__(self, limit_seconds: float) -> None:
        self.limit_seconds = limit_seconds  # the service's, for a command or a query
        self._fuse = CpuFuse(limit_seconds + GRACE_SECONDS)
        self._limit_at: float | None = None  # when the running command or query reaches that limit
        self._overdue_ticks = 0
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
        self._fuse.close()

    def run(
        self,
        seconds: float,
        function: typing.Callable[..., T],
        *arguments: object,
        is_call: bool = False,
    ) -> T:
        """Raises DeadlineExceeded, even if the function catches the interruption. With `is_call`,
        for a caller's command or query, it ends the process if the interruption fails."""
        now = time.monotonic()
        self._limit_at = now + self.limit_seconds if is_call else None
        self._overdue_ticks = 0
        self._target = get_ident()
        self._has_fired = False
        try:
            try:
                self._deadline = now + seconds
                if self._is_idle:
                    self._is_idle = False
                    self._wake.put(None)
                if is_call:
                    self._fuse.arm(self._target, now)
                else:
                    self._fuse.disarm()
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

    def _abort_if_overdue(self) -> None:
        """Counts ticks, because time also passes while the whole process is stopped."""
        limit_at = self._limit_at
        if limit_at is None or time.monotonic() < limit_at or is_in_debugger(self._target):
            return
        self._overdue_ticks += 1
        if self._overdue_ticks * TICK_SECONDS > GRACE_SECONDS:
            fatal_error(LAST_WORDS)

    def _watch(self) -> None:
        while not self._is_closed:
            # A tick passes before it goes idle again, so that a stream of calls does not wake it.
            with contextlib.suppress(queue.Empty):
                self._wake.get(DEFERRED_TICK_SECONDS if self._is_deferring else TICK_SECONDS)
            self._is_firing, self._is_deferring = True, False
            deadline = self._deadline
            if deadline is not None and self._is_due(deadline):
                self._abort_if_overdue()
                self._has_fired = True
                raise_in_thread(ctypes.c_ulong(self._target), ctypes.py_object(DeadlineExceeded))
            self._is_firing = False
            self._is_idle = True
            if self._deadline is None and not self._is_closed:
                self._fuse.disarm()
                self._wake.get()
            self._is_idle = False


class Quarantine:
    """The queries whose last run was interrupted. A watch repeats its query by itself, at one
    replica after the other, so an endless query would otherwise keep all replicas busy for good.
    One interruption is not enough for a quarantine, because a stall of the machine may have caused
    it."""

    def __init__(self, limit_seconds: float) -> None:
        self.seconds = QUARANTINE_FACTOR * limit_seconds
        self._until: dict[bytes, float] = {}  # by the digest of the body

    def __contains__(self, body: bytes) -> bool:
        if not self._until:
            return False
        return time.monotonic() < self._until.get(hashlib.sha256(body).digest(), 0)

    def record(self, body: bytes, was_interrupted: bool) -> None:
        if not self._until and not was_interrupted:
            return
        digest = hashlib.sha256(body).digest()
        is_repeat = self._until.pop(digest, None) is not None
        if was_interrupted:
            self._until[digest] = time.monotonic() + self.seconds if is_repeat else 0
        if len(self._until) > QUARANTINE_QUERIES_MAX:
            del self._until[next(iter(self._until))]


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
