# SPDX-License-Identifier: MIT
"""The open calls of a node, from their beginning to their results.

Every call uses the library's _async function, and finds its result by a number. So a thread that
blocks waits in Python, where Ctrl-C reaches it, and a call of asyncio needs only its future.

A client without a thread of its own is driven by the event loop that uses it: many calls leave
together, and nobody waits for another thread, which makes it several times as fast. As soon as a
second loop or a blocking call uses it, the node gets a thread, and a collector thread hands out the
results. A replica has both from the start."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import contextvars
import ctypes
import itertools
import os
import queue
import struct
import threading
import time
import typing

from . import _library as lib
from ._handle import Handle, in_callback, this_thread
from .results import (
    Delivery,
    Error,
    Receipt,
    Refused,
    cause_text,
    error_of_receipt,
    error_of_result,
    error_of_retry,
    failure,
    read_delivery,
    take_result,
)
from .status import take_status

# Of a lane. Both together stay below the send queue of a peer, the smallest limit of the library.
OPEN_MAX = 1000
OPEN_BYTES_MAX = 16 << 20
WAITING_MAX = 1 << 20
WAITING_BYTES_MAX = 1 << 30

READ_GRACE_SECONDS = 0.05  # for the library to say why a read has timed out
READ_EXPIRED = "a callback of the log has not returned in time"

ITEMS_MAX = 256
ITEM = struct.Struct("iiPP")  # struct zmqnet_item, for speed
FOLLOWS = lib.Receipt.follows.offset

Loop = asyncio.AbstractEventLoop
Outcome = tuple[typing.Any, typing.Optional[BaseException]]  # a result, or an exception
Finished = list[tuple["Call", Outcome]]

in_handler = contextvars.ContextVar("in_handler", default=False)
numbers = itertools.count(1)


class Call:
    """`function(*arguments, number)` begins it."""

    future: asyncio.Future[typing.Any] | None = None  # of a call of asyncio
    mailbox: queue.SimpleQueue[Delivery | Outcome]  # of one that blocks
    lane: Lane | None = None
    progress: typing.Callable[[Delivery], object] | None = None
    reader: typing.Callable[[], object] | None = None  # of read_local(), until it begins
    retry: Error | None = None  # of an append

    def __init__(
        self,
        owner: object,
        function: typing.Any,
        arguments: tuple[object, ...],
        body_bytes: int,
        timeout_ms: int,
    ) -> None:
        self.owner = owner  # a client closes with its last reference
        self.function = function
        self.arguments = arguments
        self.body_bytes = body_bytes
        self.timeout_ms = timeout_ms or lib.TIMEOUT_MS
        self.number = next(numbers)

    def failure(self, status: int, text: str = "") -> Error:
        """For an end without a result of the library."""
        return error_of_retry(failure(status, text), self.retry)

    def read_seconds(self) -> float:
        """How long the caller waits for `reader` to begin."""
        return self.timeout_ms / 1000 + READ_GRACE_SECONDS


class Lane:
    """Backpressure for asyncio: the library refuses calls above its limits, so they wait here."""

    def __init__(self) -> None:
        self.open = 0
        self.open_bytes = 0
        self.waiting: collections.OrderedDict[int, Call] = collections.OrderedDict()
        self.waiting_bytes = 0
        self.moved_at = 0.0  # the last answer while calls were waiting, by time.monotonic()

    def has_room(self) -> bool:
        return self.open < OPEN_MAX and self.open_bytes < OPEN_BYTES_MAX

    def enqueue(self, call: Call) -> bool:
        """False: too many wait already."""
        if len(self.waiting) >= WAITING_MAX or self.waiting_bytes >= WAITING_BYTES_MAX:
            return False
        self.waiting[call.number] = call
        self.waiting_bytes += call.body_bytes
        return True

    def dequeue(self, number: int | None = None) -> Call:
        """None: the first."""
        call = self.waiting.pop(next(iter(self.waiting)) if number is None else number)
        self.waiting_bytes -= call.body_bytes
        return call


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
    """The lock of the handle guards all fields."""

    def __init__(self, handle: Handle) -> None:
        self._handle = handle
        self.reset()
        # One native callback of each kind serves all calls.
        self.got_status = lib.GOT_STATUS(self._got_status)
        self.progress = lib.PROGRESS(self._progress)
        self.reader = lib.READER(self._read)

    def reset(self) -> None:
        """Also for a child of fork(), which must not touch the calls and loops of its parent."""
        self._open: dict[int, Call] = {}
        # The calls of handlers have their own lane: the open ones of the other may wait for them.
        self._lanes = (Lane(), Lane())
        self._is_collecting = False
        self._driver: tuple[Loop, Descriptor, int] | None = None  # with its thread
        self._last_loop: Loop | None = None

    # ---- beginning ----

    def wait(self, call: Call) -> typing.Any:
        """There are no more of these than threads, so they need no lane."""
        if in_callback():
            raise Error("a callback of the log must not wait for a call", lib.EDEADLK)
        call.mailbox = queue.SimpleQueue()
        with self._handle.lock:
            if self._handle.why_closed:
                raise call.failure(lib.ECLOSED, self._handle.why_closed)
            self.start_collector()
            if error := self._begin(call):
                raise error
        while isinstance(news := self._receive(call), Delivery):
            assert call.progress
            call.progress(news)
        result, exception = news
        if exception:
            raise exception
        return result

    def _receive(self, call: Call) -> Delivery | Outcome:
        """The library ends a read between two callbacks, and the running one may hang."""
        if call.reader:
            with contextlib.suppress(queue.Empty):
                return call.mailbox.get(timeout=call.read_seconds())
            if self._claim_reader(call):
                return None, failure(lib.EFULL, READ_EXPIRED)
        return call.mailbox.get()

    def _expire_read(self, number: int) -> None:
        """As _receive(), for asyncio. The call stays open until the library ends it."""
        call = self._open.get(number)
        if call and self._claim_reader(call):
            settle([(call, (None, failure(lib.EFULL, READ_EXPIRED)))])

    def _claim_reader(self, call: Call) -> typing.Callable[[], object] | None:
        """Either the log's thread gets it, to run it, or the caller, to give up."""
        with self._handle.lock:
            reader, call.reader = call.reader, None
        return reader

    def future(self, call: Call) -> asyncio.Future[typing.Any]:
        loop = asyncio.get_running_loop()
        future = call.future = loop.create_future()
        lane = call.lane = self._lanes[in_handler.get()]
        with self._handle.lock:
            if self._handle.why_closed:
                raise call.failure(lib.ECLOSED, self._handle.why_closed)
            if loop is not self._last_loop:
                self._meet(loop)
            if not lane.waiting and lane.has_room():
                if error := self._begin(call):
                    future.set_exception(error)
            elif lane.enqueue(call):
                loop.call_later(call.timeout_ms / 1000, self._expire, lane, call.number)
            else:
                future.set_exception(call.failure(lib.EFULL, "too many calls wait for their turn"))
        return future

    def _begin(self, call: Call) -> Error | None:
        self._open[call.number] = call
        if lane := call.lane:
            lane.open += 1
            lane.open_bytes += call.body_bytes
        status = call.function(*call.arguments, call.number)
        if status != 0:
            self._remove(call.number)
            return call.failure(status)
        if call.reader and call.future:
            loop = call.future.get_loop()
            schedule(loop, loop.call_later, call.read_seconds(), self._expire_read, call.number)
        return None

    def _remove(self, number: int) -> Call | None:
        call = self._open.pop(number, None)
        if call and (lane := call.lane):
            lane.open -= 1
            lane.open_bytes -= call.body_bytes
        return call

    def _admit(self, lane: Lane, finished: Finished) -> None:
        while lane.waiting and lane.has_room() and not self._handle.why_closed:
            call = lane.dequeue()
            assert call.future
            is_abandoned = call.future.cancelled() or call.future.get_loop().is_closed()
            if not is_abandoned and (error := self._begin(call)):
                finished.append((call, (None, error)))

    def _expire(self, lane: Lane, number: int) -> None:
        """A call waits for as long as those before it are answered."""
        with self._handle.lock:
            call = lane.waiting.get(number)
            if not call:
                return
            assert call.future
            left = lane.moved_at + call.timeout_ms / 1000 - time.monotonic()
            if left > 0:
                call.future.get_loop().call_later(left, self._expire, lane, number)
                return
            lane.dequeue(number)
        text = "never sent: the calls before it were not answered in time"
        settle([(call, (None, call.failure(lib.ENEVERSENT, text)))])

    # ---- who drives the node ----

    def start_collector(self) -> None:
        """Needs the lock."""
        if not self._is_collecting:
            self._handle.start()
            self._handle.spawn("results", self._collect)
            self._is_collecting = True
            self._dismiss_driver()

    def _meet(self, loop: Loop) -> None:
        if self._driver:
            driver, _, thread = self._driver
            if driver.is_closed() and thread == threading.get_ident():
                self._driver = None
        if self._driver or self._handle.is_threaded:
            self.start_collector()
        else:
            fd = Descriptor(lib.quick.fd(self._handle.node))
            loop.add_reader(fd, self._drive, loop, new_items())
            self._driver = (loop, fd, threading.get_ident())
        self._last_loop = loop

    def _dismiss_driver(self) -> None:
        if self._driver:
            loop, fd, _ = self._driver
            self._driver = None
            schedule(loop, loop.remove_reader, fd)

    def _drive(self, loop: Loop, items: ctypes.Array[ctypes.c_char]) -> None:
        node = self._handle.node
        with self._handle.lock:
            if self._handle.why_closed or not self._driver or lib.quick.process(node) != 0:
                return
            n = ITEMS_MAX
            while n == ITEMS_MAX:
                n = lib.quick.take(node, lib.RESULTS, items, ITEMS_MAX, 0)
                if n > 0:
                    self._finish(decode(items, n), loop)

    def _collect(self) -> None:
        items = new_items()
        while (n := lib.blocking.take(self._handle.node, lib.RESULTS, items, ITEMS_MAX, -1)) >= 0:
            self._finish(decode(items, n))

    # ---- results ----

    def _finish(self, outcomes: list[tuple[int, Outcome]], here: Loop | None = None) -> None:
        finished: Finished = []
        with self._handle.lock:
            for number, outcome in outcomes:
                if call := self._remove(number):
                    finished.append((call, outcome))
                    if call.lane and call.lane.waiting and is_answer(outcome):
                        call.lane.moved_at = time.monotonic()
            for lane in self._lanes:
                self._admit(lane, finished)
        deliver(finished, here)

    def abandon(self) -> None:
        """End the calls that are left after the node has stopped."""
        finished: Finished = []
        with self._handle.lock:
            self._dismiss_driver()
            while self._open:
                _, call = self._open.popitem()
                finished.append((call, (None, call.failure(lib.EUNKNOWN))))
            for lane in self._lanes:
                while lane.waiting:
                    call = lane.dequeue()
                    error = call.failure(lib.ENEVERSENT, "never sent: closed before its turn")
                    finished.append((call, (None, error)))
        deliver(finished, None)

    def _got_status(self, _node: int, status: int, view: int, cause: int, number: int) -> None:
        if status == 0:
            self._finish([(number, (take_status(view), None))])
            return
        text = lib.text(lib.quick.error_text(status))
        error = failure(status, f"{text}: {cause_text(cause)}" if cause else text)
        self._finish([(number, (None, error))])

    def _progress(self, _node: int, _id: lib.Id, delivery: typing.Any, number: int) -> None:
        call = self._open.get(number)
        if not call or not call.progress:
            return
        if call.future:
            schedule(call.future.get_loop(), call.progress, read_delivery(delivery.contents))
        else:
            call.mailbox.put(read_delivery(delivery.contents))

    def _read(self, status: int, number: int) -> None:
        outcome: Outcome = (None, failure(status) if status else None)
        call = self._open.get(number)
        reader = self._claim_reader(call) if call else None
        if reader and status == 0:
            this_thread.callback = True
            try:
                outcome = (reader(), None)
            except BaseException as error:
                outcome = (None, error)
        self._finish([(number, outcome)])


def is_answer(outcome: Outcome) -> bool:
    _, error = outcome
    return error is None or isinstance(error, Refused)


def new_items() -> ctypes.Array[ctypes.c_char]:
    return ctypes.create_string_buffer(ITEMS_MAX * ITEM.size)


def decode(items: ctypes.Array[ctypes.c_char], n: int) -> list[tuple[int, Outcome]]:
    """Takes over the memory of the items. Leaves out a receipt that another one follows."""
    outcomes: list[tuple[int, Outcome]] = []
    for kind, status, number, data in ITEM.iter_unpack(memoryview(items)[: n * ITEM.size]):
        try:
            if not data:
                raise MemoryError
            if kind == lib.RESULT:
                result = take_result(data)
                outcomes.append((number, (result, error_of_result(result))))
                continue
            receipt = Receipt(data)
            if not ctypes.c_bool.from_address(data + FOLLOWS).value:
                outcomes.append((number, (receipt, error_of_receipt(receipt) if status else None)))
        except MemoryError:
            error = failure(lib.EUNKNOWN, "no memory was left for the result: it may have happened")
            outcomes.append((number, (None, error)))
    return outcomes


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
            call.future.set_exception(RuntimeError("the function has raised StopIteration"))
        else:
            call.future.set_exception(error)


def schedule(loop: Loop, function: typing.Callable[..., object], *arguments: object) -> bool:
    """False: the loop is closed, and so nobody waits there."""
    try:
        loop.call_soon_threadsafe(function, *arguments)
    except RuntimeError:
        return False
    return True
