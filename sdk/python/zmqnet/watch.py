# SPDX-License-Identifier: MIT
"""A watch: one blocking query after the other, each with the hash of the last answer.

The first query, and the one after a failure, is an ordinary one. So a watch for which the replicas
have no room degrades to polling."""

import asyncio
import contextlib
import queue
import typing

from . import _native as lib
from ._calls import Call, Calls
from ._handle import Handle
from ._threads import Mailbox
from .results import Error, Refused, Result, Unchanged

HOLD_SECONDS = 30.0  # the timeout of each blocking query
RETRY_SECONDS = 0.5

IMPAIRMENTS = (lib.EDIVERGED, lib.EAPPLY)


def is_outage(error: Error) -> bool:
    return lib.is_outage(error.status, error.receipt.why if error.receipt else "")


class Watch:
    """An iterator over the answers to a query, for `for` or `async for`. See Node.watch().

    A watch sends queries only while the program waits for the next answer. Answers therefore never
    pile up, and you can leave the loop without calling close(). You can continue iterating after an
    exception or a cancellation. Only one thread or task may iterate at a time."""

    def __init__(
        self,
        handle: Handle,
        calls: Calls,
        new_query: typing.Callable[[float | None, int], Call],
        timeout: float | None,
        refusals: bool,
    ) -> None:
        self._handle = handle
        self._calls = calls
        self._new_query = new_query  # of a timeout and a known hash
        self._timeout = timeout
        self._yields_refusals = refusals
        self._hash = 0  # of the last answer; 0: there was none
        self._call: Call | None = None  # until its outcome is taken
        self._has_failed = False  # the last query
        self._is_iterated = False
        self._is_closed = False

    def close(self) -> None:
        """End the iteration, even if it is waiting, and cancel the query at the replica. Any
        thread, task or signal handler may call this."""
        self._is_closed = True
        if call := self._call:
            call.interrupt()
            self._calls.cancel(call)

    def __del__(self) -> None:
        if self._call:  # its task was cancelled
            self._calls.cancel(self._call)

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Result:
        with self._exclusively():
            while not self._has_ended():
                if self._has_failed:
                    with contextlib.suppress(queue.Empty):
                        Mailbox().get(RETRY_SECONDS)  # lets other greenlets run
                try:
                    outcome = self._calls.wait(self._next_call())
                except Error as error:
                    outcome = error
                if result := self._take(outcome):
                    return result
        raise StopIteration

    def __aiter__(self) -> Watch:
        return self

    async def __anext__(self) -> Result:
        with self._exclusively():
            while not self._has_ended():
                try:
                    outcome = await asyncio.shield(self._future())
                except Error as error:
                    outcome = error
                if result := self._take(outcome):
                    return result
                if self._has_failed:
                    await asyncio.sleep(RETRY_SECONDS)
        raise StopAsyncIteration

    @contextlib.contextmanager
    def _exclusively(self) -> typing.Iterator[None]:
        """Two open queries could be answered out of order."""
        if self._is_iterated:
            raise RuntimeError(
                "another thread or task is already waiting on this watch. Create a separate "
                "watch for each"
            )
        try:
            self._is_iterated = True
            yield
        finally:
            self._is_iterated = False

    def _has_ended(self) -> bool:
        return self._is_closed or self._handle.is_stopping

    def _next_call(self) -> Call:
        if self._hash and not self._has_failed:
            call = self._new_query(HOLD_SECONDS, self._hash)
            call.may_restart = False
        else:
            call = self._new_query(None if self._hash else self._timeout, 0)
        self._call = call
        if self._is_closed:  # close() has not seen this call
            call.interrupt()
        return call

    def _future(self) -> asyncio.Future[typing.Any]:
        """A query outlives a cancelled wait, and serves the next one. Otherwise each timeout of
        asyncio.wait_for() would leave one behind at the replica."""
        future = self._call.future if self._call else None
        if not future or future.get_loop() is not asyncio.get_running_loop():
            future = self._calls.future(self._next_call())
            future.add_done_callback(asyncio.Future.exception)  # or asyncio logs an abandoned one
        return future

    def _take(self, outcome: Result | Error) -> Result | None:
        """Returns or raises what the program has to see. None: nothing."""
        self._call = None
        self._has_failed = False
        if self._has_ended() or isinstance(outcome, Unchanged):
            return None
        result = outcome.receipt if isinstance(outcome, Refused) else outcome
        if isinstance(result, Error):
            if not self._hash or not self._is_transient(result):
                raise result
            self._has_failed = True
            return None

        assert isinstance(result, Result)
        if result.hash == self._hash:
            return None
        self._hash = result.hash
        if isinstance(outcome, Refused) and not self._yields_refusals:
            raise outcome
        return result

    def _is_transient(self, error: Error) -> bool:
        if error.status in IMPAIRMENTS:
            return not self._handle.rafts  # a replica has no other one to turn to
        return is_outage(error)
