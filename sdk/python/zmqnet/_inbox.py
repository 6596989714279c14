# SPDX-License-Identifier: MIT
"""Brings messages, events and log lines from a replica's node to the program, in threads of
Python, so that the node's loop never runs code of the program."""

import asyncio
import concurrent.futures
import functools
import inspect
import typing

from . import _native as lib
from ._answers import Answer, logger
from ._calls import in_handler, schedule
from ._handle import Handle
from ._threads import Dispatcher, Mailbox, locked, pass_on_exit
from .results import Body, failure
from .status import PeerEvent

# As for the library's own queue of messages.
BACKLOG_BYTES_MAX = 256 << 20
BACKLOG_ITEM_BYTES = 1024


class Message(typing.NamedTuple):
    """An incoming message, which is passed to a handler."""

    origin: str  # the name of the replica that sent or forwarded the message
    body: bytes
    id: str  # the same id as in the sender's Receipt
    from_client: bool  # True if a client of `origin` wrote the message, False if `origin` did


Reply = typing.Optional[Body]
Handler = typing.Callable[
    [Message], typing.Union[Reply, typing.Awaitable[Reply], "concurrent.futures.Future[typing.Any]"]
]
Job = typing.Callable[[], object]


class Backlog:
    """Counts the memory of what the program has yet to finish."""

    def __init__(self) -> None:
        self._bytes = 0
        self._is_closed = False
        self._waiters: list[Mailbox] = []

    def add(self, body_bytes: int, wait: bool) -> bool:
        """False: there is no room."""
        while True:
            with locked():
                if not self._is_closed and self._bytes < BACKLOG_BYTES_MAX:
                    self._bytes += BACKLOG_ITEM_BYTES + body_bytes
                    return True
                if self._is_closed or not wait:
                    return False
                self._waiters.append(changed := Mailbox())
            changed.get()

    def remove(self, body_bytes: int) -> None:
        with locked():
            self._bytes -= BACKLOG_ITEM_BYTES + body_bytes
            self._wake_all()

    def close(self) -> None:
        with locked():
            self._is_closed = True
            self._wake_all()

    def _wake_all(self) -> None:
        while self._waiters:
            self._waiters.pop().put(None)


class Worker:
    """A bounded queue of jobs, which one thread runs in order."""

    def __init__(self, name: str, channel: int | None = None) -> None:
        self.name = name
        self.channel = channel
        self._jobs = Mailbox()
        self._backlog = Backlog()

    def offer(self, job: Job, body_bytes: int = 0) -> bool:
        """False: the queue is full."""
        fits = self._backlog.add(body_bytes, wait=False)
        if fits:
            self._jobs.put((job, body_bytes))
        return fits

    def run(self, dispatcher: Dispatcher) -> None:
        attempt = dispatcher.wrap(self._attempt)
        while item := self._jobs.get():
            job, body_bytes = item
            attempt(job)
            self._backlog.remove(body_bytes)

    def _attempt(self, job: Job) -> None:
        try:
            job()
        except BaseException as error:
            pass_on_exit(error)
            logger.exception("%s has failed", self.name)

    def close(self) -> None:
        self._backlog.close()
        self._jobs.put(None)


class Inbox:
    """Of one run of a replica. `handlers`: by channel, which the program may replace meanwhile."""

    def __init__(self, handle: Handle, handlers: dict[int, Handler]) -> None:
        self._handle = handle
        self._handlers = handlers
        self._workers: list[Worker] = []
        self._channels: dict[int, Worker] = {}
        self.on_event: typing.Callable[[PeerEvent], None] = lambda event: None
        self._task_backlog = Backlog()
        self.tasks: set[asyncio.Task[None]] = set()  # the runs of async handlers
        self._loop: asyncio.AbstractEventLoop | None = None
        try:
            self._loop = asyncio.get_running_loop()
        except RuntimeError:
            if any(map(inspect.iscoroutinefunction, handlers.values())):
                raise RuntimeError(
                    "an async handler needs a running event loop. Start the replica with `async "
                    "with replica:`"
                ) from None

    def listener(
        self, name: str, function: typing.Callable[[typing.Any], object] | None
    ) -> typing.Callable[[object], None]:
        """A function that hands an event to `function`, and returns at once."""
        if not function:
            return lambda event: None
        if inspect.iscoroutinefunction(function):
            raise TypeError(f"`{name}` cannot be async. Make it a plain function")
        worker = Worker(name)
        self._workers.append(worker)

        def offer(event: object) -> None:
            if not worker.offer(functools.partial(function, event)) and not self._handle.why_closed:
                logger.error(
                    "`%s` is too slow and its queue is full, so this event was dropped: %s",
                    name,
                    event,
                )

        return offer

    def open_channels(self) -> None:
        for channel in self._handlers.keys() - {0}:
            worker = self._channels[channel] = Worker(f"channel {channel}", channel)
            self._workers.append(worker)
            if status := self._handle.node.open_channel(channel):
                raise failure(
                    status,
                    f"channel {channel} cannot be opened. A replica can open at most 64 channels, "
                    "each only once, and replicated logs use 127 and 255",
                )

    def start(self) -> None:
        """Needs `lock`."""
        handle = self._handle
        handle.handlers[0] = handle.spawn(self._serve, may_wait=True)
        for worker in self._workers:
            thread = handle.spawn(functools.partial(worker.run, handle.dispatcher), may_wait=True)
            if worker.channel:
                handle.handlers[worker.channel] = thread

    def close(self) -> None:
        """After the node has stopped."""
        self._task_backlog.close()
        for worker in self._workers:
            worker.close()
        if self._loop:
            schedule(self._loop, self._cancel_tasks)

    # ---- messages ----

    def _serve(self) -> None:
        """The messages of channel 0, and the log lines, have a queue of their own."""
        take = self._handle.dispatcher.wrap(self._take)
        while (items := self._handle.node.take(lib.QUEUE_MESSAGES, True)) is not None:
            for kind, level, _, value in items:
                try:
                    take(kind, level, value)
                except Exception:  # for example a MemoryError: the sender runs into its timeout
                    logger.exception(
                        "an incoming message could not be processed, so its sender will time out"
                    )

    def _take(self, kind: int, level: int, value: typing.Any) -> None:
        if value is None:
            raise MemoryError
        if kind == lib.ITEM_LOG_LINE:
            logger.log(10 * (level + 1), "%s", value)
        else:
            self._run(0, value[0], Message(*value[1]))

    def receive(self, kind: int, channel: int, value: typing.Any) -> None:
        """Takes an event, or a message of another channel than 0. Never waits, because the calling
        thread also hands out the results of calls."""
        if kind == lib.ITEM_EVENT:
            self.on_event(PeerEvent(**value))
            return
        token, message = value[0], Message(*value[1])
        job = functools.partial(self._run, channel, token, message)
        if not self._channels[channel].offer(job, len(message.body)):
            self._handle.node.answer(token, lib.CODE_TRY_ANOTHER, b"")

    def _run(self, channel: int, token: int, message: Message) -> None:
        if self._handle.why_closed:  # the sender has its outcome already
            return
        handler = self._handlers[channel]
        answer = Answer(self._handle, self._handle.node, token, "the handler")
        if not self._loop or not inspect.iscoroutinefunction(handler):
            answer.give(lambda: handler(message))
        elif self._task_backlog.add(len(message.body), wait=True):
            if not schedule(self._loop, self._begin_task, handler, message, answer):
                self._task_backlog.remove(len(message.body))
                answer.refuse(RuntimeError("the event loop of the handler is closed"))

    # ---- async handlers, in their event loop ----

    def _begin_task(self, handler: typing.Any, message: Message, answer: Answer) -> None:
        if self._handle.why_closed:
            return

        async def run() -> None:
            in_handler.set(True)
            try:
                result = await handler(message)
                answer.give(lambda: result)
            except (Exception, asyncio.CancelledError) as error:
                if not self._handle.why_closed:
                    answer.refuse(error)

        def forget(task: asyncio.Task[None]) -> None:
            self.tasks.discard(task)
            self._task_backlog.remove(len(message.body))

        task = asyncio.create_task(run())
        self.tasks.add(task)
        task.add_done_callback(forget)

    def _cancel_tasks(self) -> None:
        for task in self.tasks:
            task.cancel()
