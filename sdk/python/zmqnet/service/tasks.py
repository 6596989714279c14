# SPDX-License-Identifier: MIT
"""Runs the attempts of tasks, outside of any transaction. Each attempt has a thread. For an async
function, that thread only waits for an event loop."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import contextvars
import inspect
import math
import queue
import time
import typing

from pydantic_core import from_json

from .._answers import logger
from .._calls import Outcome, schedule
from .._threads import Mailbox, Thread, locked, sleep
from ..results import Refused
from . import work
from .deadline import Detached
from .definition import Definition, TaskSignature
from .executor import NOT_YET, decode_args, text_of
from .methods import Task
from .metrics import Counters
from .transaction import NotYet
from .values import Json

Loop = asyncio.AbstractEventLoop

ABANDONED_MAX = 100  # threads of one function that are still blocked after their timeout
LOOP_SECONDS = 1.0  # for an event loop to answer, or to shut down


def invoke(signature: TaskSignature, claim: Json, caller: object) -> object:
    """Calls the function of a task. Raises NotYet if the task has arguments of a later release."""
    try:
        args = decode_args(signature, from_json(claim["call"]))
    except Refused as refused:
        raise NotYet(refused.text) if refused.code == NOT_YET else refused from None
    return signature.function(Task(claim["id"], claim["attempt"], caller), **args)


def task_outcome(claim: Json, error: BaseException | None) -> Json:
    if error is None:
        return work.outcome_of(claim, work.DONE)
    if isinstance(error, NotYet):
        return work.outcome_of(claim, work.POSTPONED, str(error))
    return work.outcome_of(claim, work.FAILED, text_of(error))


async def outcome_of_awaiting(awaitable: typing.Awaitable[object]) -> Outcome:
    """It also catches sys.exit(), which would otherwise end the event loop."""
    try:
        return await awaitable, None
    except (Exception, SystemExit) as error:
        return None, error


class Loops:
    """Chooses the event loop for async tasks. That is the program's loop if there is one, because
    the program's connection pools work only there. Otherwise it is a loop in a thread of ours."""

    def __init__(self, of_program: Loop | None) -> None:
        self._of_program = of_program
        self._own: Loop | None = None
        self._started: list[Loop] = []

    def choose(self, patience: float) -> Loop:
        """A task that blocks our loop must not stop all later tasks, so they get a new loop."""
        if self._of_program and self._of_program.is_running():
            return self._of_program
        loop, answers = self._own, Mailbox()
        with contextlib.suppress(queue.Empty):
            if loop and schedule(loop, answers.put, loop):
                return typing.cast(Loop, answers.get(patience))
        Thread(lambda: self._run(answers), may_wait=True)
        fresh: Loop = answers.get()
        with locked():
            if self._own is loop or not self._own:
                self._own = fresh
                self._started.append(fresh)
            else:  # another attempt was faster
                schedule(fresh, fresh.stop)
            return self._own

    def _run(self, answers: Mailbox) -> None:
        with contextlib.closing(asyncio.new_event_loop()) as loop:
            answers.put(loop)
            loop.run_forever()
            if cancelled := asyncio.all_tasks(loop):
                loop.run_until_complete(asyncio.wait(cancelled, timeout=LOOP_SECONDS))

    def close(self) -> None:
        for loop in self._started:
            schedule(loop, loop.stop)


class Attempt:
    thread: Detached

    def __init__(self, claim: Json, signature: TaskSignature) -> None:
        self.claim = claim
        self.signature = signature
        self.started_at = time.monotonic()
        self.deadline = self.started_at + signature.timeout
        self._cancel: typing.Callable[[], object] = lambda: None

    def run(self, caller: object, loops: Loops) -> None:
        result = invoke(self.signature, self.claim, caller)
        if not inspect.isawaitable(result):
            return
        loop = loops.choose(min(LOOP_SECONDS, self.signature.timeout / 2))
        future = asyncio.run_coroutine_threadsafe(outcome_of_awaiting(result), loop)
        ended = Mailbox()
        self._cancel = future.cancel
        future.add_done_callback(ended.put)
        if ended.get().cancelled():  # which asyncio.run() does just before it closes its loop
            sleep(LOOP_SECONDS)
            if not loop.is_running():
                raise NotYet("the program's event loop ended during the task, which will run again")
        if error := future.result()[1]:
            raise error

    def interrupt(self) -> BaseException:
        trace = self.thread.interrupt().__traceback__
        self._cancel()
        text = f"it did not finish within its timeout of {self.signature.timeout:g} s"
        return TimeoutError(text).with_traceback(trace)


class Runner:
    """Belongs to the scheduler's thread. `caller` is the Service through which tasks make calls."""

    def __init__(
        self,
        definition: Definition,
        caller: object,
        context: contextvars.Context,
        loop: Loop | None,
        counters: Counters,
    ) -> None:
        self.on_end: typing.Callable[[], object] = lambda: None  # runs in the attempt's thread
        self._definition = definition
        self._caller = caller
        self._context = context
        self._loops = Loops(loop)
        self._counters = counters
        self._running: list[Attempt] = []
        self._abandoned: list[Attempt] = []

    def claims(self) -> list[Json]:
        return [attempt.claim for attempt in self._running]

    def next_deadline(self) -> float:
        return min((attempt.deadline for attempt in self._running), default=math.inf)

    def slots(self) -> dict[str, int]:
        """How many attempts of each function may start now. An abandoned attempt takes no slot,
        because one task that hangs for ever would otherwise stop all tasks of its function."""
        self._abandoned = [attempt for attempt in self._abandoned if not attempt.thread.outcome]
        running = collections.Counter(attempt.signature for attempt in self._running)
        abandoned = collections.Counter(attempt.signature for attempt in self._abandoned)
        return {
            name: task.concurrency - running[task] if abandoned[task] < ABANDONED_MAX else 0
            for name, task in self._definition.tasks.items()
        }

    def start(self, claim: Json) -> None:
        attempt = Attempt(claim, self._definition.tasks[claim["name"]])

        def run() -> None:
            self._context.copy().run(attempt.run, self._caller, self._loops)

        attempt.thread = Detached(run, self.on_end, may_wait=True)
        self._running.append(attempt)

    def collect(self) -> list[Json]:
        """The outcomes of the attempts that have ended, or have reached their timeout."""
        outcomes = []
        for attempt in list(self._running):
            if attempt.thread.outcome:
                error = attempt.thread.outcome[1]
            elif time.monotonic() >= attempt.deadline:
                error = attempt.interrupt()
                self._abandoned.append(attempt)
            else:
                continue
            self._running.remove(attempt)
            outcomes.append(task_outcome(attempt.claim, error))
            if not isinstance(error, NotYet):
                self._report(attempt, error)
        return outcomes

    def _report(self, attempt: Attempt, error: BaseException | None) -> None:
        claim, seconds = attempt.claim, time.monotonic() - attempt.started_at
        self._counters.add("task", claim["name"], seconds, has_failed=error is not None)
        if error is not None:
            details = (self._definition.name, claim["attempt"], claim["name"], claim["id"])
            logger.error("%s: attempt %d of the task %s (%s) has failed", *details, exc_info=error)

    def close(self) -> list[Json]:
        """Returns the last outcomes, and interrupts the attempts that are still running."""
        outcomes = self.collect()
        while self._running:
            self._running.pop().interrupt()
        self._loops.close()
        return outcomes
