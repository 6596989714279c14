# SPDX-License-Identifier: MIT
"""The open calls of a node, from their beginning to their results.

Every call uses the library's _async function, and finds its result by a number. So a thread that
blocks waits in Python, where Ctrl-C reaches it, and a call of asyncio needs only its future.
Both kinds take the same way:

    waiting in a lane --> open in the library --> finished
                            ^   | "full"
                            paused

A client without a thread of its own is driven by the event loop that uses it: many calls leave
together, and nobody waits for another thread, which makes it several times as fast. As soon as a
second loop or a blocking call uses it, the node gets a thread, and a collector thread hands out the
results. A replica has both from the start."""

import asyncio
import collections
import contextlib
import contextvars
import enum
import functools
import itertools
import os
import queue
import time
import typing

from . import _native as lib
from . import _threads as threads
from ._explain import Facts, explain
from ._handle import Handle
from ._threads import Mailbox, locked
from .results import (
    Delivery,
    Error,
    Receipt,
    Refused,
    ReplyLost,
    Result,
    error_of_receipt,
    error_of_result,
    error_of_retry,
    failure,
)
from .status import read_status

if typing.TYPE_CHECKING:
    from ._inbox import Inbox
    from .node import Node

# Of a lane; below the send queue of a peer, the smallest limit of the library.
OPEN_MAX = 1000
OPEN_BYTES_MAX = 16 << 20

DEFAULT_SECONDS = lib.TIMEOUT_MS / 1000
PAUSE_SECONDS = 0.1  # after "full"
FAR_SECONDS = 1.0  # with less time left, "full" is the result
LATE_SECONDS = 0.1  # with less, or an eighth of its timeout, a call would only end as Unknown
READ_GRACE_SECONDS = 0.05  # for the library to say why a read has timed out
CLOSED = "the call was never sent, because the client or replica was closed while it was queued"
NO_TURN = (
    "the call was never sent, because the calls queued before it were not answered in time. Make "
    "fewer calls at a time, or raise `timeout`. To check the replicas, call health()"
)
READ_EXPIRED = (
    "the read timed out, because a callback of the log has not returned. Look for a slow or "
    "blocked method of the state"
)

NO_MEMORY = "this process ran out of memory for the result. The call may have taken effect"

Loop = asyncio.AbstractEventLoop
Outcome = tuple[typing.Any, typing.Optional[BaseException]]  # a result, or an exception
Finished = list[tuple["Call", Outcome]]

in_handler = contextvars.ContextVar("in_handler", default=False)
numbers = itertools.count(1)


class Kind(enum.IntEnum):
    """Calls of one kind may wait for those of another, as a read for an append. So each kind has
    lanes of its own."""

    MESSAGE = enum.auto()
    APPEND = enum.auto()
    READ = enum.auto()
    BLOCKING_QUERY = enum.auto()
    READ_LOCAL = enum.auto()
    OPERATION = enum.auto()


NOUNS = {
    Kind.MESSAGE: "message",
    Kind.APPEND: "entry",
    Kind.READ: "query",
    Kind.BLOCKING_QUERY: "query",
    Kind.READ_LOCAL: "read",
    Kind.OPERATION: "request",
}


class CallOptions(typing.NamedTuple):
    """The options of a message. The extension relies on the order of the fields."""

    timeout_ms: int = 0
    attempts: int = 0
    quorum: int = 0
    idempotent: bool = False
    channel: int = 0
    follow_up: bool = False


class Call:
    """`start(timeout_ms, number)` hands it to the library, and returns the status. A `timeout_ms`
    counts from now; 0 is the library's default, which counts from the call's turn."""

    lane: Lane
    future: asyncio.Future[typing.Any] | None = None  # of a call of asyncio
    mailbox: Mailbox  # of one that blocks: any Delivery, and then the Outcome
    progress: typing.Callable[[Delivery], object] | None = None
    reader: typing.Callable[[], object] | None = None  # of read_local(), until it begins
    retry: Error | None = None  # of an append
    handler: threads.Thread | None = None  # of this replica, if it has to answer
    may_restart = True  # after "full"
    is_given_up = False
    target: str | None = None  # the replica or the log, for error messages
    options = CallOptions()  # of a message, for error messages

    def __init__(
        self,
        owner: Node,
        kind: Kind,
        start: typing.Callable[[int, int], typing.Any],
        timeout_ms: int,
        body_bytes: int = 0,
    ) -> None:
        self.owner = owner  # a client closes with its last reference
        self.kind = kind
        self.start = start
        self.timeout_ms = timeout_ms
        self.body_bytes = body_bytes
        self.deadline = time.monotonic() + (timeout_ms / 1000 or DEFAULT_SECONDS)
        self.number = next(numbers)

    def failure(self, status: int, text: str = "") -> Error:
        """For an end without a result of the library."""
        return error_of_retry(self.explain(failure(status, text)), self.retry)

    def explain(self, error: Error, why: str = "") -> Error:
        limit = self.owner._handle.message_max
        facts = Facts(
            NOUNS[self.kind],
            seconds=self.timeout_ms / 1000 or DEFAULT_SECONDS,
            size=self.body_bytes,
            limit=limit if self.kind == Kind.MESSAGE else min(limit, lib.ENTRY_MAX),
            target=self.target,
            own_name=self.owner.name,
            quorum=self.options.quorum,
            channel=self.options.channel,
        )
        if error.status == lib.ENOPEER:
            with contextlib.suppress(Error):  # the node has been closed
                facts = facts._replace(replicas=tuple(self.owner.peers.replicas))
        return explain(error, facts, why)

    def seconds_left(self) -> float:
        return self.deadline - time.monotonic()

    def is_wanted(self) -> bool:
        if self.future:
            return not self.future.done() and not self.future.get_loop().is_closed()
        return not self.is_given_up

    def interrupt(self) -> None:
        """End the wait for it, with None; or, if that has yet to begin, with an Error."""
        self.is_given_up = True
        if self.future or hasattr(self, "mailbox"):
            deliver([(self, (None, None))], None)


class Lane:
    """Backpressure: the library refuses calls above its limits, so they wait here, in order. Only
    time limits those that wait. They are the program's, like the waiters of a semaphore."""

    def __init__(self) -> None:
        self.open = 0
        self.open_bytes = 0
        self.waiting: collections.OrderedDict[int, Call] = collections.OrderedDict()
        self.moved_at = 0.0  # the last answer while calls were waiting, by time.monotonic()

    def has_room(self) -> bool:
        return self.open < OPEN_MAX and self.open_bytes < OPEN_BYTES_MAX


class Descriptor:
    """A duplicate that is closed when the event loop lets go of it, which may be after the end of
    the node, or never."""

    _close = staticmethod(os.close)  # the module may be gone when the last one is deleted

    def __init__(self, fd: int) -> None:
        self._fd = -1
        self._fd = os.dup(fd)

    def fileno(self) -> int:
        return self._fd

    def __del__(self) -> None:
        if self._fd >= 0:
            self._close(self._fd)


class Calls:
    """`lock` guards all fields."""

    def __init__(self, handle: Handle, inbox: Inbox | None = None) -> None:
        self._handle = handle
        self._inbox = inbox  # of a replica; it gets the items that belong to no call
        self.reset()

    def reset(self) -> None:
        """Also for a child of fork(), which must not touch the calls and loops of its parent."""
        self._open: dict[int, Call] = {}
        self._paused: list[Call] = []  # of those
        self._lanes: dict[object, Lane] = collections.defaultdict(Lane)
        self._is_collecting = False
        self._driver: tuple[Loop, Descriptor, int] | None = None  # with its thread
        self._last_loop: Loop | None = None

    # ---- beginning ----

    def wait(self, call: Call) -> typing.Any:
        if why := threads.why_not_wait():
            raise call.failure(lib.EDEADLK, why)
        role = threads.role()
        if role and role is call.handler:
            raise call.failure(
                lib.EDEADLK,
                "a handler cannot wait for a message to itself, because that would deadlock. "
                "Send the message from another thread without waiting for it, or use an async "
                "handler",
            )
        call.mailbox = Mailbox()
        try:
            self._submit(call, None, role is not None)
            while isinstance(news := self._receive(call), Delivery):
                assert call.progress
                call.progress(news)
        finally:  # also after Ctrl-C, or in a greenlet that is killed
            call.is_given_up = True
            if threads.holds_lock():  # Ctrl-C can skip the end of a `with`
                threads.lock.release()
            if call.kind == Kind.BLOCKING_QUERY:
                self.cancel(call)
        result, exception = news
        if exception:
            raise exception
        return result

    def wait_for_all(self, calls: list[Call]) -> list[Outcome]:
        """For a thread of the package. The calls are in flight together, and have no `progress`."""
        for call in calls:
            call.mailbox = Mailbox()
            self._submit(call, None, True)
        return [self._receive(call) for call in calls]

    def cancel(self, call: Call) -> None:
        """Makes the replica drop a blocking query for which nobody waits any more."""
        with locked():
            if self._open.get(call.number) is call and not self._handle.why_closed:
                lib.cancel_query(self._handle.node, call.number)

    def _receive(self, call: Call) -> typing.Any:
        while True:
            try:
                return call.mailbox.get(self._expire(call.lane, call.number))
            except queue.Empty:
                pass

    def future(self, call: Call) -> asyncio.Future[typing.Any]:
        if threads.holds_lock():
            raise call.failure(lib.EDEADLK, threads.INTERRUPTED)
        loop = asyncio.get_running_loop()
        future = call.future = loop.create_future()
        self._submit(call, loop, in_handler.get())
        if call.reader or call.number not in self._open:
            self._watch(loop, call.lane, call.number)
        return future

    def _watch(self, loop: Loop, lane: Lane, number: int) -> None:
        """By its number, so that the timer does not keep the call."""
        if seconds := self._expire(lane, number):
            loop.call_later(seconds, self._watch, loop, lane, number)

    def _submit(self, call: Call, loop: Loop | None, is_of_handler: bool) -> None:
        finished: Finished = []
        with locked():
            if self._handle.why_closed or call.is_given_up:
                raise call.failure(lib.ECLOSED, self._handle.why_closed)
            if not loop:
                self.start_collector()
            elif loop is not self._last_loop:
                self._meet(loop)
            # Open calls may wait for those of a handler, or of a thread that works for one.
            lane = call.lane = self._lanes[call.kind, is_of_handler, not loop]
            # Behind blocking queries, a turn would come only with their timeouts.
            if (lane.waiting or not lane.has_room()) and call.kind != Kind.BLOCKING_QUERY:
                lane.waiting[call.number] = call
            else:
                self._begin(call, call.timeout_ms, finished)
        if finished:
            deliver(finished, loop)

    def in_thread(self, owner: Node, function: typing.Callable[[Call], object]) -> Call:
        """For the functions that have no _async twin: another thread waits in C."""

        def start(_timeout_ms: int, number: int) -> int:
            self.start_collector()
            bound = functools.partial(function, self._open[number])
            self._handle.spawn(lambda: self._finish([(number, outcome_of(bound))]))
            return 0

        call = Call(owner, Kind.OPERATION, start, 0)
        call.may_restart = False
        return call

    def _begin(self, call: Call, timeout_ms: int, finished: Finished) -> None:
        self._open[call.number] = call
        call.lane.open += 1
        call.lane.open_bytes += call.body_bytes
        try:
            status = call.start(timeout_ms, call.number)
        except BaseException:  # of a signal handler, for example
            self._remove(call)
            raise
        if status != 0 and not self._pause(call, status):
            self._remove(call)
            finished.append((call, (None, call.failure(status))))

    def _remove(self, call: Call) -> None:
        del self._open[call.number]
        call.lane.open -= 1
        call.lane.open_bytes -= call.body_bytes

    # ---- waiting for a turn ----

    def _admit(self, finished: Finished) -> None:
        for lane in self._lanes.values():
            while lane.waiting and lane.has_room() and not self._handle.why_closed:
                _, call = lane.waiting.popitem(last=False)
                if call.timeout_ms:
                    self._begin_late(call, finished)
                elif call.is_wanted():
                    call.deadline = time.monotonic() + DEFAULT_SECONDS
                    self._begin_queued(call, 0, finished)

    def _begin_late(self, call: Call, finished: Finished) -> None:
        left_ms = int(1000 * call.seconds_left())
        if left_ms <= min(1000 * LATE_SECONDS, (call.timeout_ms or lib.TIMEOUT_MS) / 8):
            finished.append((call, (None, call.failure(lib.ENEVERSENT, NO_TURN))))
        elif call.is_wanted():
            self._begin_queued(call, left_ms, finished)

    def _begin_queued(self, call: Call, timeout_ms: int, finished: Finished) -> None:
        """An error, such as an invalid name, belongs to the caller. It must not end the current
        thread, which also hands out the results of other calls."""
        try:
            self._begin(call, timeout_ms, finished)
        except Exception as error:
            finished.append((call, (None, error)))

    def _pause(self, call: Call, status: int) -> bool:
        """Whether the call starts again later. "Full" means that it has done nothing, and the room
        may be taken by others, so none of our results need announce that there is some again."""
        if status != lib.EFULL or not call.may_restart or self._handle.why_closed:
            return False
        if call.seconds_left() < FAR_SECONDS:
            return False
        if not self._paused:
            try:
                self._handle.spawn(self._restart_paused)
            except RuntimeError:  # the system has no thread left
                return False
        self._paused.append(call)
        return True

    def _restart_paused(self) -> None:
        threads.sleep(PAUSE_SECONDS)
        finished: Finished = []
        with locked():
            paused, self._paused = self._paused, []
            for call in paused:
                self._remove(call)
                if self._handle.why_closed:
                    finished.append((call, (None, call.failure(lib.ENEVERSENT, CLOSED))))
                else:
                    self._begin_late(call, finished)
            self._admit(finished)
        deliver(finished, None)

    def _expire(self, lane: Lane, number: int) -> float | None:
        """Fails an overdue call that the library would not. Returns the seconds until that may be
        so; None: never."""
        with locked():
            if call := lane.waiting.get(number):
                if not call.timeout_ms:  # it waits for as long as those before it are answered
                    call.deadline = max(call.deadline, lane.moved_at + DEFAULT_SECONDS)
                if (left := call.seconds_left()) > 0:
                    return left
                del lane.waiting[number]
                error = call.failure(lib.ENEVERSENT, NO_TURN)
            elif (call := self._open.get(number)) and call.reader:
                # The library ends a read between two callbacks, and the running one may hang.
                if (left := call.seconds_left() + READ_GRACE_SECONDS) > 0:
                    return left
                call.reader = None
                error = failure(lib.EFULL, READ_EXPIRED)
            else:
                return None
        deliver([(call, (None, error))], call.future.get_loop() if call.future else None)
        return None

    # ---- who drives the node ----

    def start_collector(self) -> None:
        """Needs the lock."""
        if not self._is_collecting:
            self._handle.start()
            self._handle.spawn(self._collect)
            self._is_collecting = True
            self._dismiss_driver()

    def _meet(self, loop: Loop) -> None:
        if self._driver:
            driver, _, thread = self._driver
            if driver.is_closed() and thread == threads.get_ident():
                self._driver = None
        if self._driver or self._handle.is_threaded:
            self.start_collector()
        else:
            fd = Descriptor(self._handle.node.fd())
            loop.add_reader(fd, self._drive, loop)
            self._driver = (loop, fd, threads.get_ident())
        self._last_loop = loop

    def _dismiss_driver(self) -> None:
        if self._driver:
            loop, fd, _ = self._driver
            self._driver = None
            schedule(loop, loop.remove_reader, fd)

    def _drive(self, loop: Loop) -> None:
        node = self._handle.node
        with locked():
            if self._handle.why_closed or not self._driver or node.process() != 0:
                return
            while items := node.take(lib.QUEUE_RESULTS, False):
                self._finish(self._outcomes_of(items), loop)

    def _collect(self) -> None:
        while (items := self._handle.node.take(lib.QUEUE_RESULTS, True)) is not None:
            self._finish(self._outcomes_of(items))

    # ---- results ----

    def _outcomes_of(self, items: list[lib.Item]) -> list[tuple[int, Outcome]]:
        """Passes on the items that do not end a call."""
        outcomes: list[tuple[int, Outcome]] = []
        for kind, status, number, value in items:
            if kind in (lib.ITEM_MESSAGE, lib.ITEM_EVENT, lib.ITEM_DELIVERY):
                with contextlib.suppress(MemoryError):
                    self._pass_on(kind, number, value)
                continue
            try:
                outcomes.append((number, self._outcome_of(kind, status, number, value)))
            except MemoryError:
                outcomes.append((number, (None, failure(lib.EUNKNOWN, NO_MEMORY))))
        return outcomes

    def _outcome_of(self, kind: int, status: int, number: int, value: typing.Any) -> Outcome:
        if value is None:
            raise MemoryError
        if kind == lib.ITEM_RESULT:
            result = Result(*value)
            return result, error_of_result(result) if status or result.code else None
        if kind == lib.ITEM_RECEIPT:
            receipt = Receipt(value)
            return receipt, error_of_receipt(receipt) if status else None
        if kind == lib.ITEM_STATUS:
            return read_status(value), None
        call = self._open.get(number)
        return None, call.explain(failure(status), value) if call else failure(status)

    def _pass_on(self, kind: int, number: int, value: typing.Any) -> None:
        if value is None:
            raise MemoryError
        if kind != lib.ITEM_DELIVERY:
            assert self._inbox
            self._inbox.receive(kind, number, value)
        elif (call := self._open.get(number)) and call.progress:
            if call.future:
                schedule(call.future.get_loop(), call.progress, Delivery(**value))
            else:
                call.mailbox.put(Delivery(**value))

    def _finish(self, outcomes: list[tuple[int, Outcome]], here: Loop | None = None) -> None:
        finished: Finished = []
        with locked():
            for number, outcome in outcomes:
                call, error = self._open.get(number), outcome[1]
                if not call or (isinstance(error, Error) and self._pause(call, error.status)):
                    continue
                self._remove(call)
                if error and outcome[0] and isinstance(error, Error):  # from _outcome_of()
                    with contextlib.suppress(MemoryError):
                        call.explain(error)
                finished.append((call, outcome))
                if call.lane.waiting and (not error or isinstance(error, (Refused, ReplyLost))):
                    call.lane.moved_at = time.monotonic()
            self._admit(finished)
        deliver(finished, here)

    def abandon(self) -> None:
        """End the calls that are left after the node has stopped."""
        finished: Finished = []
        with locked():
            self._dismiss_driver()
            while self._open:
                _, call = self._open.popitem()
                finished.append((call, (None, call.failure(lib.EUNKNOWN))))
            for lane in self._lanes.values():
                while lane.waiting:
                    _, call = lane.waiting.popitem(last=False)
                    finished.append((call, (None, call.failure(lib.ENEVERSENT, CLOSED))))
        deliver(finished, None)

    def read(self, status: int, number: int) -> None:
        """The callback of read_local(), in the thread of the log."""
        outcome: Outcome = (None, failure(status or lib.EUNKNOWN))
        if status == 0:
            outcome = self._handle.dispatcher.wrap(self._run_reader, lambda: outcome)(number)
        elif call := self._open.get(number):
            outcome = (None, call.failure(status))
        self._finish([(number, outcome)])

    def _run_reader(self, number: int) -> Outcome:
        with locked():  # either this gets the reader, or _expire() does
            call = self._open.get(number)
            if not call or not call.reader or not call.is_wanted():
                return None, failure(lib.EFULL, READ_EXPIRED)
            reader, call.reader = call.reader, None
            call.may_restart = False
        return outcome_of(reader)


def outcome_of(function: typing.Callable[[], object]) -> Outcome:
    try:
        return function(), None
    except BaseException as error:
        return None, error


def deliver(finished: Finished, here: Loop | None) -> None:
    """`here`: the event loop of this thread. Each other one is woken once."""
    by_loop: dict[Loop, Finished] = collections.defaultdict(list)
    for pair in finished:
        call, outcome = pair
        if call.future:
            by_loop[call.future.get_loop()].append(pair)
        else:
            call.mailbox.put(outcome)
    for loop, its_own in by_loop.items():
        if loop is here:
            settle(its_own)
        else:
            schedule(loop, settle, its_own)


def settle(finished: Finished) -> None:
    for call, (result, error) in finished:
        assert call.future
        if call.future.done():  # cancelled, or a read that has expired
            continue
        if error is None:
            call.future.set_result(result)
        elif isinstance(error, StopIteration):  # of a reader; no future takes it
            call.future.set_exception(
                RuntimeError("the function passed to read_local_async() raised StopIteration")
            )
        else:
            call.future.set_exception(error)


def schedule(loop: Loop, function: typing.Callable[..., object], *arguments: object) -> bool:
    """False: the loop is closed, and so nobody waits there."""
    try:
        loop.call_soon_threadsafe(function, *arguments)
    except RuntimeError:
        return False
    return True
