# SPDX-License-Identifier: MIT
"""Clients and replicas. The library has a thread of its own for each, which never waits for
Python."""

from __future__ import annotations

import asyncio
import atexit
import ctypes
import functools
import inspect
import logging
import os
import pathlib
import threading
import typing
import weakref

from . import _library as lib
from .futures import ITEMS_MAX, Futures, schedule
from .log import Log, State, this_thread
from .results import (
    CLOSED,
    Error,
    Receipt,
    Refused,
    Result,
    checked,
    failure,
    refusal_of,
    result_of,
    take_receipt,
    take_result,
    ticket_of,
    to_bytes,
)

Body = typing.Union[str, bytes, bytearray, memoryview]
Quorum = typing.Union[int, str]

QUORUMS = {"all": 0, "majority": -1}
GRACE_MS = 1000
TIMEOUT_MAX_S = 300  # ZMQNET_TIMEOUT_MAX_MS
INFO, NOTHING = 1, 4  # enum zmqnet_level, and more than all

logger = logging.getLogger("zmqnet")
running = weakref.WeakSet()  # replicas


class Handle:
    """The library's node. It is closed with the last reference, so never under a call of another
    thread. Where an exception may be raised, no variable refers to a handle: the traceback would
    keep the port of a replica."""

    def __init__(self, peers, name=None, via=None, key=None, log=None, http=None, http_token=None):
        self.node = ctypes.c_void_p()
        self.raft = ctypes.c_void_p()
        self.http = ctypes.c_void_p()
        self._callbacks = log
        self._process = os.getpid()
        self.threaded = False
        try:
            self._open(peers, name, via, key, log, http, http_token)
        except BaseException:
            self.close()  # the traceback refers to this handle
            raise

    def _open(self, peers, name, via, key, log, http, http_token):
        self._path = ctypes.create_string_buffer(os.fsencode(peers))
        diag = lib.Diag()
        file = ctypes.c_void_p()
        options = lib.Options(
            name=name and name.encode(),
            via=via and via.encode(),
            key=key and os.fsencode(key),
            queued=True,
            log_level=INFO if name else NOTHING,
        )
        if not key:
            beside = pathlib.Path(peers).parent / "keys" / f"{name or 'client'}.key"
            options.key = os.fsencode(beside) if beside.exists() else None
            options.on_reload = lib.reload_file
            options.reload_arg = ctypes.addressof(self._path)
        status = lib.blocking.peers_load(self._path, file, diag, 1, None)
        if status == 0:
            data_dir = log.options.data_dir if log else None
            status = lib.blocking.raft_open_node(self.node, file, options, data_dir, diag)
            lib.quick.peers_free(file)
        if status == 0 and log:
            status = lib.blocking.raft_open(self.raft, self.node, log.options, diag)
        if status == 0 and http:
            token = os.fsencode(http_token) if http_token else None
            status = lib.http().http_open(
                self.http, self.node, self.raft, http.encode(), token, diag
            )
        if status != 0:
            raise Error(diag.text.decode() or lib.error_text(status), status)

    def ask(self, function, *arguments):
        return function(self.node, *arguments)

    def append(self, log_name, *arguments):
        if self.raft:
            return lib.blocking.raft_append(self.raft, *arguments)
        return lib.blocking.raft_submit(self.node, log_name, *arguments)

    def append_async(self, log_name):
        """The function, and its first arguments."""
        if not self.raft:
            return lib.quick.raft_submit_async, self.node, log_name
        return lib.quick.raft_append_async, self.raft

    def read(self, call, reader):
        return lib.blocking.raft_read(self.raft, call, reader, None)

    def show(self, name, text, value):
        return lib.http().http_number(self.http, name, text, value) if self.http else 0

    def stop(self, grace_ms):
        if self.http:
            lib.http().http_ready(self.http, False)
        if self.raft:
            lib.blocking.raft_transfer_leadership(self.raft)
        lib.blocking.stop(self.node, grace_ms)

    def close(self):
        if self.raft:
            lib.blocking.raft_close(self.raft)
        if self.node:
            lib.blocking.close(self.node)
        if self.http and self._process == os.getpid():
            lib.http().http_close(self.http)

    __del__ = close


@functools.lru_cache(64)
def to_ms(seconds):
    if not isinstance(seconds, (int, float)) or not 0 < seconds <= TIMEOUT_MAX_S:
        raise ValueError(
            f"`timeout` is in seconds, above 0 and at most {TIMEOUT_MAX_S}, not {seconds!r}"
        )
    return max(1, int(1000 * seconds))


@functools.lru_cache(64)
def call_options(timeout, quorum, idempotent, wait_all):
    if quorum not in QUORUMS and not (isinstance(quorum, int) and 0 < quorum < 1 << 31):
        raise ValueError(
            f'`quorum` has to be "all", "majority" or a number of replicas, not {quorum!r}'
        )
    return lib.Call(
        timeout_ms=to_ms(timeout),
        quorum=QUORUMS.get(quorum, quorum),
        idempotent=idempotent,
        follow_up=wait_all,
    )


@functools.lru_cache(64)
def log_call_options(timeout):
    return lib.LogCall(timeout_ms=to_ms(timeout))


class Calls:
    """What clients and replicas can ask. Any thread may call. A call returns what became of the
    message, or raises an Error that has it. The functions with _async begin at once, and return a
    future of the running event loop."""

    _handle: Handle | None = None
    _why_closed = "it is closed, or not started"

    def __init__(self, timeout, log):
        to_ms(timeout)  # a wrong one fails here, and not in each call
        self._futures = Futures(None)
        self._timeout = timeout
        self._log_name = None if log is None else log.encode()

    def send(
        self,
        message: Body,
        quorum: Quorum = "all",
        *,
        idempotent: bool = False,
        wait_all: bool = False,
        timeout: float | None = None,
    ) -> Receipt:
        """Hand a message to every replica.

        quorum      how many have to ack: "all", "majority" or a number.
        idempotent  a second run does no harm, so a replica that was restarted may be asked again.
        wait_all    only at a replica: wait for every outcome, even after the quorum is reached.
        """
        return self._ask(
            lib.blocking.broadcast, *self._call(message, quorum, idempotent, wait_all, timeout)
        )

    def send_async(
        self,
        message: Body,
        quorum: Quorum = "all",
        *,
        idempotent: bool = False,
        wait_all: bool = False,
        timeout: float | None = None,
    ) -> asyncio.Future[Receipt]:
        return self._futures.begin(
            lib.quick.broadcast_async,
            self._use().node,
            *self._call(message, quorum, idempotent, wait_all, timeout),
        )

    def ask(
        self, name: str, message: Body, *, idempotent: bool = False, timeout: float | None = None
    ) -> Receipt:
        """Ask one replica; its answer is the receipt's `reply`."""
        return self._ask(
            lib.blocking.request,
            name.encode(),
            *self._call(message, "all", idempotent, False, timeout),
        )

    def ask_async(
        self, name: str, message: Body, *, idempotent: bool = False, timeout: float | None = None
    ) -> asyncio.Future[Receipt]:
        return self._futures.begin(
            lib.quick.request_async,
            self._use().node,
            name.encode(),
            *self._call(message, "all", idempotent, False, timeout),
        )

    def append(
        self, entry: Body, *, retry: Error | None = None, timeout: float | None = None
    ) -> Result:
        """Append an entry to the replicated log: when this returns, a majority has it on disk, and
        a replica has applied it.

        retry  the Unknown that the same append has raised here. With its ticket, all tries
               together are applied once at most.
        """
        self._check_log()
        body = to_bytes(entry, "the entry")
        result = ctypes.c_void_p()
        call = self._log_call(timeout, retry)
        status = self._block().append(self._log_name, body, len(body), call, result)
        return result_of(status, result, take_result)

    def append_async(
        self, entry: Body, *, retry: Error | None = None, timeout: float | None = None
    ) -> asyncio.Future[Result]:
        self._check_log()
        body = to_bytes(entry, "the entry")
        call = self._log_call(timeout, retry)
        return self._futures.begin(*self._use().append_async(self._log_name), body, len(body), call)

    # ---- helpers ----

    def _check_log(self):
        """Raise why there is no log to ask; a client asks that of others."""

    def _call(self, message, quorum, idempotent, wait_all, timeout):
        if wait_all and isinstance(self, Client):
            raise TypeError(
                "`wait_all` is for replicas: a client gets the outcomes that are known "
                "when the quorum is reached"
            )
        body = to_bytes(message, "the message")
        return body, len(body), call_options(timeout or self._timeout, quorum, idempotent, wait_all)

    def _log_call(self, timeout, retry=None):
        timeout = timeout or self._timeout
        if retry is None:
            return log_call_options(timeout)
        return lib.LogCall(timeout_ms=to_ms(timeout), retry=ticket_of(retry))

    def _use(self):
        if not self._handle:
            raise Error(self._why_closed)
        return self._handle

    def _block(self):
        """A thread that blocks needs another one that drives the node."""
        self._use()
        self._futures.begin_thread()
        return self._use()

    def _ask(self, function, *arguments):
        receipt = ctypes.c_void_p()
        return result_of(self._block().ask(function, *arguments, receipt), receipt, take_receipt)

    def _stop(self, grace_ms):
        """Open calls end as Unknown."""
        handle, self._handle = self._handle, None
        if handle:
            self._futures.close()
            handle.stop(grace_ms)


class Client(Calls):
    """A client of a mesh, which asks through any replica.

    peers    the path of a peers file
    via      the only replica to ask; None: any
    key      the file with the client's key, in a mesh with keys; None: keys/client.key beside
             the peers file
    timeout  seconds that a call may take
    log      the name of the replicated log to use; None: the only one

    Any number of threads and event loops may share a client, and a child of fork() may go on with
    it."""

    def __init__(
        self,
        peers: str | os.PathLike,
        via: str | None = None,
        key: str | os.PathLike | None = None,
        timeout: float = 6.0,
        log: str | None = None,
    ):
        super().__init__(timeout, log)
        self._handle = Handle(peers, via=via, key=key)
        self._futures = Futures(self._handle)

    def read(self, query: Body, *, timeout: float | None = None) -> Result:
        """Ask the state behind the replicated log, which has every entry that was acknowledged
        before."""
        body = to_bytes(query, "the query")
        result = ctypes.c_void_p()
        status = self._block().ask(
            lib.blocking.raft_query,
            self._log_name,
            body,
            len(body),
            self._log_call(timeout),
            result,
        )
        return result_of(status, result, take_result)

    def read_async(self, query: Body, *, timeout: float | None = None) -> asyncio.Future[Result]:
        body = to_bytes(query, "the query")
        return self._futures.begin(
            lib.quick.raft_query_async,
            self._use().node,
            self._log_name,
            body,
            len(body),
            self._log_call(timeout),
        )

    def close(self) -> None:
        self._stop(0)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Message(typing.NamedTuple):
    """A message for the handler. `origin`: the name of the replica that it came through."""

    origin: str
    body: bytes


Handler = typing.Callable[[Message], typing.Any]


class Replica(Calls):
    """The replica `name` of a peers file.

        replica = Replica("peers.json", "alpha")

        @replica.handler
        def deliver(message):
            return b"got " + message.body

        with replica:
            replica.send("hello")

    state       of a replicated log: see State
    data_dir    of that log; None: NAME.log
    log         its name, if it has one
    http        "localhost:8080": the page, health, metrics and the rest of docs/http.md, at this
                address. Needs libzmqnet-http.so.1
    http_token  the file with the token that requests need

    The others are those of a Client. Without `key`, the replica uses keys/NAME.key beside the peers
    file, and `zmqnet reload` has it read both again."""

    def __init__(
        self,
        peers: str | os.PathLike,
        name: str,
        key: str | os.PathLike | None = None,
        timeout: float = 6.0,
        state: State | None = None,
        data_dir: str | os.PathLike | None = None,
        http: str | None = None,
        http_token: str | os.PathLike | None = None,
        log: str | None = None,
    ):
        super().__init__(timeout, log)
        self._open = functools.partial(
            Handle, peers, name, key=key, http=http, http_token=http_token
        )
        self._log = Log(state, data_dir or f"{name}.log", log) if state is not None else None
        self._deliver: Handler = lambda message: None
        self._thread = self._handler_loop = self._inherited = None
        self._tasks = set()  # the runs of an async handler
        self._stopping = threading.RLock()

    def handler(self, function: Handler) -> Handler:
        """The decorated function gets each message. Its result, bytes, str or None, is the answer;
        `raise Refused(...)` refuses the message. A function runs in a thread of its own, one
        message after the other, and may block; an `async` function runs in the event loop that has
        started the replica."""
        self._deliver = function
        return function

    def start(self) -> None:
        """A replica with a state starts only once."""
        if self._handle or self._inherited:
            raise Error("the replica runs already")
        if inspect.iscoroutinefunction(self._deliver):
            self._handler_loop = asyncio.get_running_loop()
        if self._log:
            self._log.check_unused()
        self._handle = self._open(log=self._log)
        if self._log:
            self._log.mark_used()
        self._futures = Futures(self._handle)
        self._futures.begin_thread()
        self._thread = threading.Thread(target=self._serve, args=(self._handle,), daemon=True)
        self._thread.start()
        running.add(self)
        atexit.register(self.stop)

    def stop(self) -> None:
        """Finish what is open, within a second, and end. A handler that runs is waited for; an
        async one is cancelled. In a plain handler or a method of the state, this only begins the
        end."""
        if self._inherited:
            self._inherited.close()
        elif threading.current_thread() is self._thread or hasattr(this_thread, "is_of_log"):
            # A thread cannot join itself.
            threading.Thread(target=self.stop, daemon=False).start()
        else:
            with self._stopping:
                self._stop(GRACE_MS)
                if self._thread:
                    self._thread.join()
                if self._handler_loop:
                    schedule(self._handler_loop, self._cancel)
                running.discard(self)
                atexit.unregister(self.stop)

    close = stop

    def read(self, query: Body, *, timeout: float | None = None) -> Result:
        """Ask the state of this replica, when it has every entry that was acknowledged anywhere
        before."""
        self._check_log()
        body = to_bytes(query, "the query")
        answers = []
        reader = lib.READER(lambda _status, _arg: answers.append(self._log.query(body)))
        call = self._log_call(timeout)
        status = self._use().read(call, reader)
        if status != 0:
            raise failure(status)
        ((code, reply),) = answers
        return checked(Result(0, "", 0, code, reply))

    def read_async(self, query: Body, *, timeout: float | None = None) -> asyncio.Future[Result]:
        return asyncio.get_running_loop().run_in_executor(
            None, functools.partial(self.read, query, timeout=timeout)
        )

    def number(self, name: str, value: float, help: str = "") -> None:
        """Show a number of the program on the page and in /metrics. `name`: as for Prometheus, with
        "_total" at its end if the number only grows."""
        status = self._use().show(name.encode(), help.encode(), value)
        if status != 0:
            raise failure(status)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()

    async def __aenter__(self):
        self.start()
        return self

    async def __aexit__(self, *_):
        await asyncio.get_running_loop().run_in_executor(None, self.stop)
        if others := self._tasks - {asyncio.current_task()}:
            await asyncio.wait(others)

    def _cancel(self):
        for task in self._tasks:
            task.cancel()

    def _after_fork(self):
        """The child has none of the threads, so a call would wait for ever."""
        self._inherited, self._handle = self._handle or self._inherited, None
        self._stopping = threading.RLock()
        self._tasks = set()
        self._handler_loop = None
        self._why_closed = "a replica does not work in a child of fork(): use a Client there"

    def _check_log(self):
        if not self._log:
            raise Error("this replica has no replicated log: give it state=")
        if self._log.ended:
            raise Error(f"the replicated log has ended: {self._log.ended}")

    # ---- being asked ----

    def _serve(self, handle):
        items = (lib.Item * ITEMS_MAX)()
        while handle.node:
            n = lib.blocking.take(handle.node, lib.MESSAGES, items, ITEMS_MAX, -1)
            if n < 0:
                break
            for item in items[:n]:
                if item.kind == lib.RECORD:
                    logger.log(10 * (item.status + 1), "%s", ctypes.string_at(item.data).decode())
                else:
                    m = lib.Message.from_address(item.data)
                    message = Message(m.from_.decode(), lib.memory(m.body, m.body_bytes))
                    self._run(handle, m.token, message)
                lib.quick.item_free(item)

    def _run(self, handle, token, message):
        try:
            if self._handler_loop:
                self._handler_loop.call_soon_threadsafe(
                    self._begin_task, weakref.ref(handle), token, message
                )
            else:
                answer(handle, token, self._deliver(message))
        except BaseException as error:  # also a handler that calls sys.exit()
            refuse(handle, token, error)

    def _begin_task(self, weak_handle, token, message):
        task = asyncio.create_task(self._run_async(weak_handle, token, message))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _run_async(self, weak_handle, token, message):
        """The reference is weak, so that a task does not keep the port of a replica that has
        stopped."""
        try:
            result = await self._deliver(message)
            answer(weak_handle(), token, result)
        except (Exception, asyncio.CancelledError) as error:
            cancelled_by_stop = not self._handle and isinstance(error, asyncio.CancelledError)
            if not cancelled_by_stop:
                refuse(weak_handle(), token, error)


os.register_at_fork(after_in_child=lambda: [replica._after_fork() for replica in running])


def send_answer(handle, token, code, reply):
    """After the end the sender has its outcome already, and the answer is dropped."""
    if not handle or not handle.node:
        return 0
    status = lib.quick.answer(handle.node, token, code, reply, len(reply))
    return 0 if status == CLOSED else status


def answer(handle, token, result):
    reply = b"" if result is None else to_bytes(result, "the result of the handler")
    status = send_answer(handle, token, 0, reply)
    if status != 0:
        raise failure(status)


def refuse(handle, token, error):
    """A defect of the handler is the sender's to know, and no reason to end."""
    if not isinstance(error, Refused):
        logger.error("the handler has failed", exc_info=error)
    try:
        code, reply = refusal_of(
            error if isinstance(error, Refused) else Refused(1, f"{type(error).__name__}: {error}")
        )
    except Exception:  # of the exception's own __str__(), for example
        logger.exception("the handler has raised what cannot be sent")
        code, reply = 1, type(error).__name__.encode()
    if send_answer(handle, token, code, reply) != 0:
        send_answer(handle, token, 1, b"")  # an answer without a reply always fits
