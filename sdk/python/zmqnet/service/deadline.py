# SPDX-License-Identifier: MIT
"""Interrupts a call that runs past its deadline, as Ctrl-C interrupts the main thread.

The interpreter delivers the exception between two bytecodes. So a call that is blocked in C, for
example in time.sleep() or on a socket, is interrupted only when that function returns. If a
command or query does not end even so, the last resort is to end the process."""

import contextlib
import hashlib
import math
import queue
import sys
import time
import types
import typing

from .._calls import Outcome
from .._native import CpuFuse, abort_overdue, raise_in_thread
from .._threads import Mailbox, Thread, get_ident, new_lock, sleep

TICK_SECONDS = 0.05
DEFERRAL_SECONDS = 1.0  # at most, while the call is inside of `logging`
DEFERRED_TICK_SECONDS = 0.001
GRACE_SECONDS = 10.0  # after the service's limit, for a call that cannot be interrupted
QUARANTINE_FACTOR = 10  # times the service's limit
QUARANTINE_QUERIES_MAX = 1000
DEBUGGERS = ("bdb", "pydevd", "_pydevd")  # how the names of their modules start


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


class Watchdog:
    """Watches one call at a time. It takes no lock, because an interrupted call could leave a lock
    held. Instead, each side sets its own flag and then reads the flag of the other side."""

    def __init__(self, limit_seconds: float) -> None:
        self.limit_seconds = limit_seconds  # the service's, for a command or a query
        self._fuse = CpuFuse(math.ceil(limit_seconds + GRACE_SECONDS))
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

    def run[T](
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
                    self._fuse.arm(now)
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
            raise_in_thread(self._target, None)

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
            abort_overdue()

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
                raise_in_thread(self._target, DeadlineExceeded)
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
        self._latest = ("", 0.0)  # the name of the last query to enter, and when it leaves

    def __contains__(self, body: bytes) -> bool:
        if not self._until:
            return False
        return time.monotonic() < self._until.get(hashlib.sha256(body).digest(), 0)

    def problem(self) -> str:
        """For the health report. Returns "" if no query is in quarantine. Any thread."""
        name, until = self._latest
        if time.monotonic() >= until:
            return ""
        return (
            f"the query {name} was interrupted twice in a row, and is suspended for these "
            f"arguments for {self.seconds:g} s. Correct the query, or raise `run_timeout`"
        )

    def record(self, name: str, body: bytes, was_interrupted: bool) -> None:
        if not self._until and not was_interrupted:
            return
        digest = hashlib.sha256(body).digest()
        is_repeat = self._until.pop(digest, None) is not None
        if was_interrupted:
            self._until[digest] = time.monotonic() + self.seconds if is_repeat else 0
        if was_interrupted and is_repeat:
            self._latest = (name, self._until[digest])
        if len(self._until) > QUARANTINE_QUERIES_MAX:
            del self._until[next(iter(self._until))]


class Pool:
    """Threads that are reused. Libraries such as Django keep a connection for each thread, so a new
    thread for each task would exhaust the database. A thread starts whenever none is idle."""

    def __init__(self, may_wait: bool) -> None:
        self._may_wait = may_wait
        self._idle: list[Mailbox] = []
        self._is_closed = False

    def start(self, job: Interruptible, then: typing.Callable[[], object]) -> None:
        """`then` runs after the job, and must not block. The job's thread is already idle at that
        time, so a job that `then` causes needs no other thread."""
        try:
            self._idle.pop().put((job, then))
        except IndexError:
            Thread(lambda: self._serve(Mailbox(), job, then), self._may_wait)

    def close(self) -> None:
        self._is_closed = True
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop().put((None, None))

    def _serve(self, jobs: Mailbox, job: typing.Any, then: typing.Any) -> None:
        while job:
            job.run()
            if job.is_interrupted:  # which may have left the thread's connections in any state
                then()
                return
            self._idle.append(jobs)
            then()
            del job, then
            if self._is_closed:
                self.close()
            job, then = jobs.get()


class Interruptible:
    """A function for a Pool. Its caller can abandon it even while it is blocked in C."""

    def __init__(self, function: typing.Callable[[], object]) -> None:
        self.outcome: Outcome | None = None
        self.is_interrupted = False
        self._function = function
        self._lock = new_lock()  # keeps the thread from moving on to another function
        self._target = 0  # the thread, while the function runs

    def run(self) -> None:
        outcome: Outcome
        try:
            try:
                self._target = get_ident()
                if self.is_interrupted:
                    raise DeadlineExceeded
                outcome = self._function(), None
            finally:
                with self._lock:
                    self._target = 0
                    if self.is_interrupted:
                        raise_in_thread(get_ident(), None)
        except BaseException as error:
            outcome = None, error
        self.outcome = outcome

    def interrupt(self) -> DeadlineExceeded:
        """Call it at most once. Returns an exception that shows where the function was."""
        give_up_at = time.monotonic() + DEFERRAL_SECONDS
        while is_in_logging(self._target) and time.monotonic() < give_up_at:
            sleep(DEFERRED_TICK_SECONDS)
        with self._lock:
            self.is_interrupted = True
            frame, trace = sys._current_frames().get(self._target), None
            if self._target:
                raise_in_thread(self._target, DeadlineExceeded)
        while frame and frame.f_globals is not globals():
            trace = types.TracebackType(trace, frame, frame.f_lasti, frame.f_lineno or 0)
            frame = frame.f_back
        return DeadlineExceeded().with_traceback(trace)
