# SPDX-License-Identifier: MIT
"""Runs the attempts of tasks as the core orders it, outside of any transaction. Each attempt has a
thread of a pool. For an async function, that thread only waits for an event loop."""

import asyncio
import contextlib
import contextvars
import inspect
import queue
import typing

from pydantic_core import from_json

from .. import _native as lib
from .._answers import logger
from .._calls import Outcome, schedule
from .._threads import Mailbox, Thread, locked, sleep
from .deadline import Interruptible, Pool
from .definition import Definition, TaskSignature
from .executor import decode_stored_args
from .methods import PermanentFailure, Retry, Task, running_task
from .transaction import NotYet
from .values import text_of

Loop = asyncio.AbstractEventLoop

LOOP_SECONDS = 1.0  # for an event loop to answer, or to shut down
LOOP_ENDED = "the program's event loop ended during the task, which will run again"


class Order(typing.NamedTuple):
    """A struct zn_order."""

    kind: int
    number: int
    function: int
    attempt: int
    id: str
    body: bytes

    def signature_in(self, definition: Definition) -> TaskSignature:
        return typing.cast(TaskSignature, definition.functions[self.function])


class Abandoned(Exception):
    """The attempt has ended for a reason that is not the task's."""


def invoke(definition: Definition, order: Order, caller: object) -> object:
    """Calls the function of a task. Raises NotYet if the task has arguments of another release.
    The attempt must have a context of its own, in which its coroutine runs too."""
    running_task.set(order.id)
    signature = order.signature_in(definition)
    args = decode_stored_args(signature, from_json(order.body))
    return signature.function(Task(order.id, order.attempt, caller), **args)


def report_of(error: BaseException | None) -> tuple[int, bytes, int, int]:
    """The outcome of an attempt, as the core takes it."""
    if error is None:
        return lib.ATTEMPT_DONE, b"", 0, 0
    if isinstance(error, Abandoned):
        return lib.ATTEMPT_CANCELLED, b"", 0, 0
    if isinstance(error, NotYet):
        return lib.ATTEMPT_POSTPONED, str(error).encode(errors="replace"), 0, 0
    text = text_of(error).removeprefix(f"{Retry.__module__}.").encode(errors="replace")
    if isinstance(error, PermanentFailure):
        return lib.ATTEMPT_FAILED_FOR_GOOD, text, 0, 0
    if isinstance(error, Retry):
        delay_us, time_us = getattr(error, "_times_us", (0, 0))
        return lib.ATTEMPT_FAILED, text, max(delay_us, 1), time_us
    return lib.ATTEMPT_FAILED, text, 0, 0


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


class Attempt(Interruptible):
    """It ends only when its function or its coroutine has really ended, because until then it keeps
    its slot."""

    def __init__(
        self,
        definition: Definition,
        order: Order,
        caller: object,
        context: contextvars.Context,
        loops: Loops,
    ) -> None:
        super().__init__(lambda: context.run(invoke, definition, order, caller))
        self.order = order
        self.signature = order.signature_in(definition)
        self.report = report_of(Abandoned())
        self._service = definition.name
        self._context = context
        self._loops = loops
        self._cancel: typing.Callable[[], object] = lambda: None

    def run(self) -> None:
        try:
            super().run()
            result, error = typing.cast(Outcome, self.outcome)
            if inspect.isawaitable(result):
                error = self._await(result)
            self.report = report_of(error)
            if error is not None and not self.is_interrupted:
                self.log(error)
        except BaseException as error:  # a lack of memory, or an exception that cannot be printed
            self.report = lib.ATTEMPT_FAILED, type(error).__name__.encode(), 0, 0

    def log(self, error: BaseException) -> None:
        details = self._service, self.order.attempt, self.signature.name, self.order.id
        text = "%s: attempt %d of the task %s (%s) has failed"
        if isinstance(error, Retry):  # which is no bug, so a traceback would not help
            logger.warning(f"{text}: %s", *details, error)
        elif not isinstance(error, (NotYet, Abandoned)):
            logger.error(text, *details, exc_info=error)

    def stop(self) -> BaseException:
        """Returns an exception that shows where the function was."""
        trace = self.interrupt().__traceback__
        self._cancel()
        text = f"it did not finish within its timeout of {self.signature.timeout:g} s"
        return TimeoutError(text).with_traceback(trace)

    def _await(self, awaitable: typing.Awaitable[object]) -> BaseException | None:
        loop, ended = self._loops.choose(min(LOOP_SECONDS, self.signature.timeout / 2)), Mailbox()
        started: list[asyncio.Task[Outcome]] = []

        def start() -> None:
            started.append(self._context.run(loop.create_task, outcome_of_awaiting(awaitable)))
            started[0].add_done_callback(ended.put)
            self._cancel = lambda: schedule(loop, started[0].cancel)
            if self.is_interrupted:
                self._cancel()

        schedule(loop, start)
        while not (started and started[0].done()):
            if not loop.is_running():
                return Abandoned(LOOP_ENDED)
            with contextlib.suppress(queue.Empty):
                ended.get(LOOP_SECONDS)
        if not started[0].cancelled():
            return started[0].exception() or started[0].result()[1]
        if not self.is_interrupted:  # asyncio.run() cancels all tasks just before its loop ends
            sleep(LOOP_SECONDS)
        return asyncio.CancelledError() if loop.is_running() else Abandoned(LOOP_ENDED)


class Runner:
    """Follows the orders of the driver, in a thread that ends when the driver is detached. `caller`
    is the Service through which tasks make calls."""

    def __init__(
        self,
        driver: lib.Driver,
        definition: Definition,
        caller: object,
        context: contextvars.Context,
        loop: Loop | None,
    ) -> None:
        self._driver = driver
        self._definition = definition
        self._caller = caller
        self._context = context
        self._loops = Loops(loop)
        self._pool = Pool(may_wait=True)
        self._attempts: dict[int, Attempt] = {}  # by number
        self.thread = Thread(self._run, may_wait=True)

    def _run(self) -> None:
        while True:
            try:
                if not (fields := self._driver.take_order()):
                    break
                self._obey(Order(*fields))
            except Exception:  # a MemoryError, for example
                logger.exception("%s: a task is delayed", self._definition.name)
        for attempt in list(self._attempts.values()):
            if not attempt.is_interrupted:
                attempt.stop()
        self._pool.close()
        self._loops.close()

    def _obey(self, order: Order) -> None:
        if order.kind == lib.ORDER_START:
            self._start(order)
        elif attempt := self._attempts.get(order.number):
            error = attempt.stop()
            if order.kind == lib.ORDER_TIME_OUT:
                attempt.log(error)

    def _start(self, order: Order) -> None:
        try:
            context = self._context.copy()
            attempt = Attempt(self._definition, order, self._caller, context, self._loops)
            self._attempts[order.number] = attempt
            self._pool.start(attempt, lambda: self._finish(order.number, attempt.report))
        except Exception as error:  # the process cannot start a thread, for example
            self._finish(order.number, report_of(error))

    def _finish(self, number: int, report: tuple[int, bytes, int, int]) -> None:
        self._attempts.pop(number, None)
        self._driver.finish(number, *report)
