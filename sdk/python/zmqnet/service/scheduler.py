# SPDX-License-Identifier: MIT
"""The thread that runs the timers and tasks of a service while its replica leads.

It appends two kinds of steps, which the executor runs as transactions:

  dispatch  Stores the outcomes of finished attempts, and claims a batch of the items that are due.
  fire      Runs the command of one claimed timer, and deletes that timer in the same transaction.

All decisions are made in those transactions, by the log's time. So a step that is early, late or
repeated does no harm, and this thread only chooses when to ask. It does not poll: a dispatch
returns the next due time, and the leader's executor reports each command that adds work."""

from __future__ import annotations

import contextlib
import math
import queue
import time
import typing

from pydantic_core import from_json

from .. import _native as lib
from .._answers import logger
from .._threads import Mailbox, Thread
from ..results import Error
from . import work
from .executor import TIMER_SECONDS, Executor, Reply, timer_outcome
from .tasks import Runner
from .values import Json

# Less than two timers may take. So a batch of timers that hang blocks other commands only once.
STEP_SECONDS = 2 * TIMER_SECONDS
RETRY_SECONDS = 0.2
GRACE_SECONDS = 5.0  # for the running tasks, when the replica stops
LAST_STEP_SECONDS = 2.0
TICK_SECONDS = 1.0  # of looking whether the wall clock has been set
SLEEP_SECONDS_MIN = 0.001
SLEEP_SECONDS_MAX = 60.0  # while work is pending, because the log's clock may drift from ours


class Steps(typing.Protocol):
    """The scheduler's view of its replica."""

    def is_leading(self) -> bool:
        """Whether the replica leads, and its release has taken effect."""

    def is_closing(self) -> bool:
        """Whether the program has begun to close the service, or to exit."""

    def append_steps(self, steps: list[Json], seconds: float) -> list[Reply]:
        """A step without an outcome has the negative status of its error as the code."""

    def send_step(self, step: Json) -> None:
        """To the leader, wherever it is. Raises Error."""


class Scheduler:
    def __init__(self, replica: Steps, executor: Executor, runner: Runner) -> None:
        self._replica = replica
        self._name = executor.definition.name
        self._runner = runner
        self._news = Mailbox()  # of times at which to dispatch
        self._ended = Mailbox()
        self._outcomes: list[Json] = []  # that the log does not have yet
        self._may_have_claims = False  # the log may have RUNNING items of this scheduler
        self._dispatch_at = 0.0  # all times are of time.monotonic()
        self._retry_at = 0.0
        self._stop_at: float | None = None
        self._log_time_us = 0  # of the last dispatch
        self._sleep_min = SLEEP_SECONDS_MIN
        executor.on_due, runner.on_end = self._note_due, self.wake
        Thread(self._run, may_wait=True)

    def wake(self, seconds: float = 0) -> None:
        """Dispatches within so many seconds. Any thread may call it, and it does not block."""
        self._news.put(time.monotonic() + min(seconds, SLEEP_SECONDS_MAX))

    def _note_due(self, seconds: float) -> None:
        """Most new work is due after the next dispatch, which will find it. That dispatch cannot
        have been sent yet, because _turn() first resets `_dispatch_at`."""
        if time.monotonic() + min(seconds, SLEEP_SECONDS_MAX) < self._dispatch_at:
            self.wake(seconds)

    def begin_stop(self) -> None:
        self._stop_at = time.monotonic() + GRACE_SECONDS * bool(self._runner.claims())
        self.wake()

    def await_stop(self) -> None:
        """A step that still waits for a majority after this ends when the replica stops."""
        assert self._stop_at is not None
        with contextlib.suppress(queue.Empty):
            self._ended.get(max(0, self._stop_at - time.monotonic()) + LAST_STEP_SECONDS)

    def _run(self) -> None:
        try:
            while self._stop_at is None:
                self._turn()
                self._sleep()
            while self._runner.claims() and time.monotonic() < self._stop_at:
                self._turn()
                if self._runner.claims():
                    self._sleep()
            self._take(self._runner.close())
            self._retry_at = self._dispatch_at = 0
            if self._outcomes or self._may_have_claims:
                self._turn()
        finally:
            self._ended.put(None)

    def _sleep(self) -> None:
        """Until a step is due, or something has happened."""
        step_at = max(self._retry_at, 0 if self._outcomes else self._dispatch_at)
        until = min(step_at, self._runner.next_deadline(), self._stop_at or math.inf)
        offset = time.time() - time.monotonic()
        seconds = max(0, min(until - time.monotonic(), TICK_SECONDS))
        with contextlib.suppress(queue.Empty):
            self._dispatch_at = min(self._dispatch_at, self._news.get(seconds))
            while True:
                self._dispatch_at = min(self._dispatch_at, self._news.get(0))
        if time.time() - time.monotonic() > offset + TICK_SECONDS:
            self.wake()

    def _take(self, outcomes: list[Json]) -> None:
        """A failure during a stop does not count, because the program may already have closed what
        the task needs. The last dispatch requeues such a task.

        The stop begins with the program's close(). The host's thread may be busy at that moment,
        and may call begin_stop() only seconds later."""
        if self._stop_at is None and self._replica.is_closing():
            self.begin_stop()
        self._outcomes += [o for o in outcomes if self._stop_at is None or o["result"] == work.DONE]

    def _turn(self) -> None:
        try:
            self._take(self._runner.collect())
            now = time.monotonic()
            if now < self._retry_at or (now < self._dispatch_at and not self._outcomes):
                return
            self._dispatch_at = math.inf
            batch = self._outcomes[: work.BATCH_MAX]
            if self._replica.is_leading():
                self._dispatch(batch)
            elif batch:  # so that the new leader need not repeat a task that has succeeded
                if done := [outcome for outcome in batch if outcome["result"] == work.DONE]:
                    self._replica.send_step({"step": "settle", "outcomes": done})
                del self._outcomes[: len(batch)]
        except Exception as error:
            if not isinstance(error, Error):  # a MemoryError, for example
                logger.exception("%s: timers and tasks are delayed", self._name)
            self._dispatch_at = self._retry_at = time.monotonic() + RETRY_SECONDS

    def _dispatch(self, outcomes: list[Json]) -> None:
        claims = self._runner.claims()
        step = {
            "step": "dispatch",
            "outcomes": outcomes,
            "held": [held["serial"] for held in claims + self._outcomes[len(outcomes) :]],
            "slots": self._runner.slots() if self._stop_at is None else None,
            "takes_suspect": not any(claim["is_suspect"] for claim in claims),
        }
        self._may_have_claims = True
        [(code, text)] = self._replica.append_steps([step], STEP_SECONDS)
        if code == lib.ENOSPACE:
            self.wake(TICK_SECONDS)  # to add a new periodic command once there is room
            [(code, text)] = self._replica.append_steps([{**step, "is_full": True}], STEP_SECONDS)
        if code:
            raise Error(text.decode(errors="replace"))
        del self._outcomes[: len(outcomes)]

        reply = from_json(text)
        self._may_have_claims = bool(claims or reply["claims"])
        self._plan_next(reply["time_us"], reply["next_us"])
        for report in reply["suspended"]:
            logger.error("%s: %s. See `python -m zmqnet work --help`", self._name, report)
        if self._stop_at is not None:  # the last dispatch requeues these claims
            return
        for claim in reply["claims"]:
            if claim["kind"] == work.TASK:
                self._runner.start(claim)
        self._fire([claim for claim in reply["claims"] if claim["kind"] != work.TASK])

    def _plan_next(self, now_us: int, next_us: int | None) -> None:
        """The log's time stands still after the clocks have been set back. Asking again at once
        would then fill the log with useless entries."""
        slower = min(2 * self._sleep_min, TICK_SECONDS)
        self._sleep_min = slower if now_us == self._log_time_us else SLEEP_SECONDS_MIN
        self._log_time_us = now_us
        if next_us is not None:
            seconds = (next_us - now_us) / work.SECOND_US
            self.wake(max(seconds, self._sleep_min) if seconds > 0 else 0)

    def _fire(self, claims: list[Json]) -> None:
        steps = [{"step": "fire", "id": c["id"], "serial": c["serial"]} for c in claims]
        for claim, reply in zip(claims, self._replica.append_steps(steps, STEP_SECONDS)):
            if outcome := timer_outcome(claim, reply):
                self._outcomes.append(outcome)
            elif reply != (0, b"true"):  # it may not have run, so the next dispatch requeues it
                self.wake(RETRY_SECONDS)
