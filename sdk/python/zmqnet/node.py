# SPDX-License-Identifier: MIT
"""What clients and replicas have in common, and the client."""

import asyncio
import atexit
import functools
import os
import pathlib
import re
import typing
import weakref

from . import _native as lib
from . import _threads as threads
from ._calls import Call, CallOptions, Calls, Kind, outcome_of
from ._explain import Facts, explain
from ._handle import Handle
from ._threads import Mailbox, Thread, locked
from .cluster import Cluster
from .health import Health, read_health
from .peers import Peers
from .results import (
    Body,
    Delivery,
    Error,
    Path,
    Receipt,
    Result,
    check,
    check_flags,
    error_of_retry,
    failure,
    retry_token_of,
    to_bytes,
    to_ms,
)
from .status import Status, read_status
from .watch import Watch

Quorum = typing.Union[int, typing.Literal["all", "majority"]]
Progress = typing.Callable[[Delivery], object]

QUORUMS: dict[object, int] = {"all": lib.QUORUM_ALL, "majority": lib.QUORUM_MAJORITY}
BACKUP_TIMEOUT_MAX_S = (1 << 32) // 1000
MESSAGE_MAX_MAX = 1 << 30
HASH_MAX = (1 << 64) - 1
NO_LOGGING = lib.LEVEL_ERROR + 1

nodes: weakref.WeakSet[Node] = weakref.WeakSet()
closers: set[Thread] = set()  # of clients


def in_range(name: str, value: int, low: int, high: int) -> int:
    """The extension would cut off the high bits in silence."""
    if not isinstance(value, int) or not low <= value <= high:
        raise ValueError(f"`{name}` must be an integer from {low} to {high}, not {value!r}")
    return value


@functools.lru_cache(64)
def call_options(
    timeout: float | None,
    quorum: Quorum,
    idempotent: bool,
    attempts: int | None,
    channel: int,
    wait_all: bool,
) -> CallOptions:
    if quorum not in QUORUMS and not (isinstance(quorum, int) and 0 < quorum < 1 << 31):
        raise ValueError(
            f'`quorum` must be "all", "majority" or a number of replicas, not {quorum!r}'
        )
    check_flags(idempotent=idempotent, wait_all=wait_all)
    return CallOptions(
        timeout_ms=to_ms(timeout),
        attempts=0 if attempts is None else in_range("attempts", attempts, 1, lib.ATTEMPTS_MAX),
        quorum=QUORUMS[quorum] if isinstance(quorum, str) else quorum,
        idempotent=idempotent,
        channel=in_range("channel", channel, 0, lib.CHANNEL_MAX),
        follow_up=wait_all,
    )


def key_of(shard_key: Body | None) -> bytes | None:
    return None if shard_key is None else to_bytes(shard_key, "`shard_key`")


class Node:
    """The methods that Client and Replica share. Any thread may call them.

    A successful call returns its outcome. A failed call raises an Error, whose `receipt` contains
    the outcome. An invalid argument raises TypeError or ValueError.

    `timeout` is in seconds, at most 300, and defaults to the timeout given to the constructor.
    While 1,000 calls of one kind are in flight, further calls wait in a queue, and that wait counts
    towards the timeout. If neither timeout is set, a call may take 6 seconds after it leaves the
    queue.

    Methods whose names end in `_async` are for asyncio. They return a future of the running event
    loop, and start the call without waiting to be awaited. A call that is cancelled while it is
    queued is never sent. A call that is cancelled later may still take effect."""

    name = ""  # of a replica

    def __init__(
        self,
        peers: Path | Peers | Cluster | None,
        key: Path | None,
        timeout: float | None,
        message_max: int | None,
    ) -> None:
        self._default_timeout_ms = to_ms(timeout)
        self._source = (
            peers if peers is None or isinstance(peers, (Peers, Cluster)) else os.fspath(peers)
        )
        self._key = key
        self._timeout = timeout
        self._message_max = 0
        if message_max is not None:
            self._message_max = in_range("message_max", message_max, 1, MESSAGE_MAX_MAX)
        self._handle = Handle()
        self._calls = Calls(self._handle)
        nodes.add(self)

    # ---- messages ----

    def send(
        self,
        message: Body,
        quorum: Quorum = "all",
        *,
        idempotent: bool = False,
        attempts: int | None = None,
        channel: int = 0,
        wait_all: bool = False,
        progress: Progress | None = None,
        timeout: float | None = None,
    ) -> Receipt:
        """Broadcast a message to every replica, and return a Receipt once the quorum is reached.

        quorum      How many replicas must acknowledge the message: "all", "majority" or a number.
        idempotent  Declares that handling the message twice is harmless. The message may then be
                    resent to a replica that has restarted.
        attempts    The number of attempts, from 1 to 100 (default: 3). They share the timeout
                    equally.
        channel     Selects the handler, from 0 to 255. Only replicas may send on 128 and above.
        wait_all    Waits for every replica's outcome, even after the quorum is reached. Not
                    available on a Client.
        progress    Called in the caller's thread with each Delivery as it completes. Not available
                    on a Client.

        Raises NoQuorum if too few replicas acknowledged the message, and Refused if the
        coordinator's handler refused it. It can also raise Unknown, NeverSent or another Error."""
        options = call_options(
            self._or_default(timeout), quorum, idempotent, attempts, channel, wait_all
        )
        return typing.cast(Receipt, self._calls.wait(self._broadcast(message, options, progress)))

    def send_async(
        self,
        message: Body,
        quorum: Quorum = "all",
        *,
        idempotent: bool = False,
        attempts: int | None = None,
        channel: int = 0,
        wait_all: bool = False,
        progress: Progress | None = None,
        timeout: float | None = None,
    ) -> asyncio.Future[Receipt]:
        """The asyncio version of send()."""
        options = call_options(
            self._or_default(timeout), quorum, idempotent, attempts, channel, wait_all
        )
        return self._calls.future(self._broadcast(message, options, progress))

    def ask(
        self,
        name: str | None,
        message: Body,
        *,
        idempotent: bool = False,
        attempts: int | None = None,
        channel: int = 0,
        timeout: float | None = None,
    ) -> Receipt:
        """Send a message to the replica `name`, and return a Receipt whose `reply` is the answer.

        A client may pass None as `name` to ask any replica. See send() for the options.

        Raises Refused, Unknown, NeverSent or another Error."""
        options = call_options(
            self._or_default(timeout), "all", idempotent, attempts, channel, False
        )
        return typing.cast(Receipt, self._calls.wait(self._request(name, message, options)))

    def ask_async(
        self,
        name: str | None,
        message: Body,
        *,
        idempotent: bool = False,
        attempts: int | None = None,
        channel: int = 0,
        timeout: float | None = None,
    ) -> asyncio.Future[Receipt]:
        """The asyncio version of ask()."""
        options = call_options(
            self._or_default(timeout), "all", idempotent, attempts, channel, False
        )
        return self._calls.future(self._request(name, message, options))

    # ---- the replicated log ----

    def append(
        self,
        entry: Body,
        *,
        log: str | None = None,
        shard_key: Body | None = None,
        retry: Error | None = None,
        timeout: float | None = None,
    ) -> Result:
        """Append an entry of at most 1 MiB to the replicated log, and return its Result.

        When the call returns, a majority has stored the entry on disk, and a replica has applied
        it.

        log        The name of the log. The default is the log given to the constructor.
        shard_key  Selects the shard. It is required for a sharded log, and not allowed for other
                   logs. The key is not sent, so include it in the entry if `apply` needs it.
        retry      The Unknown that an earlier attempt to append the same entry raised on this node.
                   The entry is then applied at most once across all attempts. A retry that fails
                   raises Unknown again.

        Raises Refused if `apply` refused the entry, ReplyLost if the entry was applied but its
        reply is missing, and Unknown if the entry may have been applied. After NoLeader, NeverSent
        or any other Error, this attempt was not applied and never will be."""
        call = self._append(entry, log, shard_key, retry, timeout)
        return typing.cast(Result, self._calls.wait(call))

    def append_async(
        self,
        entry: Body,
        *,
        log: str | None = None,
        shard_key: Body | None = None,
        retry: Error | None = None,
        timeout: float | None = None,
    ) -> asyncio.Future[Result]:
        """The asyncio version of append(). Concurrent appends may be applied in any order."""
        return self._calls.future(self._append(entry, log, shard_key, retry, timeout))

    def read(
        self,
        query: Body,
        *,
        log: str | None = None,
        shard_key: Body | None = None,
        known_hash: int = 0,
        timeout: float | None = None,
    ) -> Result:
        """Pass `query` to the state's query() method, and return the Result.

        The read is linearizable: the state includes every entry that was acknowledged anywhere
        before the call. A replica queries its own state, or asks a member if it stores no state.

        known_hash  The `hash` of an earlier Result. The call then waits until the answer differs
                    from that result, and raises Unchanged if the timeout expires first.

        See append() for the other options and the exceptions."""
        call = self._query(query, log, shard_key, timeout, known_hash)
        return typing.cast(Result, self._calls.wait(call))

    def read_async(
        self,
        query: Body,
        *,
        log: str | None = None,
        shard_key: Body | None = None,
        known_hash: int = 0,
        timeout: float | None = None,
    ) -> asyncio.Future[Result]:
        """The asyncio version of read()."""
        return self._calls.future(self._query(query, log, shard_key, timeout, known_hash))

    def watch(
        self,
        query: Body,
        *,
        log: str | None = None,
        shard_key: Body | None = None,
        refusals: bool = False,
        timeout: float | None = None,
    ) -> Watch:
        """Return an iterator over the answers to a query, for use with `for` or `async for`.

        It yields the current answer, and then a new answer whenever the answer changes. It may skip
        answers, but never goes back to an older answer. It ends when the watch or this node is
        closed.

        refusals  If true, a refusal is yielded as a Result with its `code`, instead of raising
                  Refused.
        timeout   Applies only to the first answer, which can fail in the same ways as read().

        After the first answer, the watch retries through any outage. It raises only errors that a
        retry cannot fix: ReplyLost, or an Error because the key is refused, the log no longer
        exists, or the watching replica is itself impaired. It raises Unknown if two processes in a
        row have crashed while they had the query."""
        to_ms(timeout)  # a wrong one fails here, and not in the loop
        check_flags(refusals=refusals)
        new_query = functools.partial(self._query, to_bytes(query, "the query"), log, shard_key)
        self._handle.check()
        return Watch(self._handle, self._calls, new_query, timeout, refusals)

    def backup(self, path: Path, *, log: str | None = None, timeout: float | None = None) -> int:
        """Write a backup, as `zmqnet backup` does, and return the index of its last entry.

        The backup includes every entry that was acknowledged before the call. A replica backs up
        its own state. To restore the backup, use the option `restore`.

        path     A regular file. An existing file is replaced only if it is an earlier backup, and
                 only by a complete, verified backup.
        timeout  Seconds for the whole backup, which may exceed 300. By default there is no limit.

        Raises Unknown after a timeout. It can also raise NoLeader, NeverSent or another Error.
        Ctrl-C aborts the backup."""
        return typing.cast(int, self._calls.wait(self._backup(path, log, timeout)))

    def backup_async(
        self, path: Path, *, log: str | None = None, timeout: float | None = None
    ) -> asyncio.Future[int]:
        """The asyncio version of backup(). Cancelling the future aborts the backup."""
        return self._calls.future(self._backup(path, log, timeout))

    # ---- operation ----

    def health(self, *, log: str | None = None, timeout: float | None = None) -> Health:
        """Ask the replicas for their status, and return the Health of the installation.

        The call needs neither a leader nor a majority. A replica that does not answer is a problem
        in the report, and not an exception. Each call makes its own connections, so do not call
        this method more than about once a second.

        log      The only log to examine. By default, all logs are examined.
        timeout  How many seconds to wait for a replica that does not answer (default: 2).

        Raises Error if this node is closed."""
        timeout_ms, outcomes = to_ms(timeout), Mailbox()
        if why := threads.why_not_wait():
            raise failure(lib.EDEADLK, why)
        # Not by _block(), which would take a client away from the event loop that drives it.
        with locked():
            self._handle.check()
            ask = functools.partial(self._handle.node.health, log, timeout_ms)
            self._handle.spawn(lambda: outcomes.put(outcome_of(ask)))
        outcome, exception = outcomes.get()
        if exception:
            raise exception
        check(outcome[0])
        return read_health(outcome[1])

    def health_async(
        self, *, log: str | None = None, timeout: float | None = None
    ) -> asyncio.Future[Health]:
        """The asyncio version of health()."""
        ask = functools.partial(self.health, log=log, timeout=timeout)
        return asyncio.get_running_loop().run_in_executor(None, ask)

    def status(self, name: str | None = None, *, timeout: float | None = None) -> Status:
        """Return this node's Status. A client may pass `name` to get a replica's Status instead.

        Raises NeverSent, Unknown or another Error."""
        return typing.cast(Status, self._calls.wait(self._status(name, timeout)))

    def status_async(
        self, name: str | None = None, *, timeout: float | None = None
    ) -> asyncio.Future[Status]:
        """The asyncio version of status()."""
        return self._calls.future(self._status(name, timeout))

    @property
    def peers(self) -> Peers:
        """The peers file that this node currently uses. Raises Error if the node is closed."""
        with locked():
            self._handle.check()
            return Peers(self._handle.node.peers())

    def update_peers(
        self, peers: Path | Peers, *, key: Path | None = None, force: bool = False
    ) -> None:
        """Switch to another peers file while calls continue.

        key    This node's key file. The default is the file that the node was opened with.
        force  Accepts the new file even if its majorities might not intersect with the old file's
               majorities.

        Raises Error if the update fails, in which case nothing is changed."""
        check_flags(force=force)
        new = peers if isinstance(peers, Peers) else Peers.load(peers)
        path = os.fsencode(key) if key else self._key_path()
        check(*self._block(lib.Node.update_peers, new._file, path, force))

    def reload(
        self, name: str | None = None, *, force: bool = False, timeout: float | None = None
    ) -> Status:
        """Make a replica reread its peers file and key, as `zmqnet reload` does.

        A client reloads the replica `name`, and a replica reloads itself. See update_peers() for
        `force`. Returns the replica's Status after the reload.

        Raises Error on failure. At a client, NeverSent means that nothing was changed."""
        check_flags(force=force)
        timeout_ms = self._timeout_ms(timeout)
        code, text, why, view = self._block(lib.Node.reload, name, force, timeout_ms)
        if not view:
            replicas = tuple(self.peers.replicas) if code == lib.ENOPEER else ()
            facts = Facts(
                "request", timeout_ms / 1000, target=name, own_name=self.name, replicas=replicas
            )
            raise explain(failure(code, text), facts, why)
        return read_status(view)

    # ---- helpers ----

    def _open(self, can_reload: bool = False, **options: typing.Any) -> None:
        """`can_reload`: an operator can make the node read its peers file again."""
        peers = None if isinstance(self._source, Cluster) else self._source
        if isinstance(peers, str):
            self._source = os.path.abspath(peers)  # the program may change its directory
            peers = Peers.load(peers)
        self._key = self._key and os.path.abspath(self._key)
        self._handle.message_max = self._message_max or lib.MESSAGE_MAX
        if can_reload and isinstance(self._source, str):
            options["reload"] = os.fsencode(self._source)
            options["reload_key"] = self._key_path() if self._key else None
        has_own_key = peers and peers.is_managed and not self._key
        options |= {
            "key": None if has_own_key else self._key_path(),
            "message_max": self._message_max,
        }
        check(*self._handle.node.open(peers._file if peers else None, **options))

    def _key_path(self) -> bytes | None:
        if self._key:
            return os.fsencode(self._key)
        if not isinstance(self._source, str):
            return None
        beside = pathlib.Path(self._source).parent / "keys" / f"{self.name or 'client'}.key"
        return os.fsencode(beside) if beside.exists() else None

    def _or_default(self, timeout: float | None) -> float | None:
        return self._timeout if timeout is None else timeout

    def _timeout_ms(self, timeout: float | None) -> int:
        return self._default_timeout_ms if timeout is None else to_ms(timeout)

    def _block[T](self, function: typing.Callable[..., T], *arguments: object) -> T:
        call = self._calls.in_thread(self, lambda _call: function(self._handle.node, *arguments))
        return typing.cast(T, self._calls.wait(call))

    def _backup(self, path: Path, log: str | None, timeout: float | None) -> Call:
        file = os.fsencode(path)
        if b"\0" in file:
            raise ValueError(f"`path` must not contain a NUL character, but it is {path!r}")
        if not os.path.isabs(file):
            file = os.path.join(os.getcwdb(), file)  # the program may change its directory
        name = self._log_name(log)
        timeout_ms = to_ms(timeout, BACKUP_TIMEOUT_MAX_S)

        def back_up(call: Call) -> int:
            status, text, index = self._handle.node.backup(name, file, timeout_ms, call.is_wanted)
            check(status, text)
            return index

        return self._calls.in_thread(self, back_up)

    def _broadcast(self, message: Body, options: CallOptions, progress: Progress | None) -> Call:
        if not self.name and (options.follow_up or progress):
            raise TypeError(
                f"`{'progress' if progress else 'wait_all'}` works only at a replica, because "
                "a client gets only the outcomes that are known when the quorum is reached"
            )
        body = to_bytes(message, "the message")
        start = functools.partial(lib.broadcast, self._handle.node, body, options, bool(progress))
        call = Call(self, Kind.MESSAGE, start, options.timeout_ms, len(body))
        call.progress, call.options = progress, options
        call.handler = self._handle.handlers.get(options.channel)
        return call

    def _request(self, name: str | None, message: Body, options: CallOptions) -> Call:
        body = to_bytes(message, "the message")
        start = functools.partial(lib.request, self._handle.node, name, body, options)
        call = Call(self, Kind.MESSAGE, start, options.timeout_ms, len(body))
        call.target, call.options = name, options
        if name == self.name:
            call.handler = self._handle.handlers.get(options.channel)
        return call

    def _log_name(self, log: str | None) -> str | None:
        """Of the log that a call means. None: the only one of the replicas."""
        raise NotImplementedError

    def _append(
        self,
        entry: Body,
        log: str | None,
        shard_key: Body | None,
        retry: Error | None,
        timeout: float | None,
        authority: int = lib.AUTHORITY_ORDINARY,
    ) -> Call:
        body = to_bytes(entry, "the entry")
        key, timeout_ms = key_of(shard_key), self._timeout_ms(timeout)
        token = b"" if retry is None else retry_token_of(retry)
        try:
            name = self._log_name(log)
        except Error as error:
            raise error_of_retry(error, retry) from None
        if key is None and name in self._handle.rafts and not authority:
            start = functools.partial(self._handle.rafts[name].append, body, token)
        else:
            start = functools.partial(
                lib.submit, self._handle.node, name, body, key, token, authority
            )
        call = Call(self, Kind.APPEND, start, timeout_ms, len(body))
        call.retry, call.target = retry, name
        return call

    def _query(
        self,
        query: Body,
        log: str | None,
        shard_key: Body | None,
        timeout: float | None,
        known_hash: int,
        authority: int = lib.AUTHORITY_ORDINARY,
    ) -> Call:
        in_range("known_hash", known_hash, 0, HASH_MAX)
        body = to_bytes(query, "the query")
        name = self._log_name(log)
        node, key = self._handle.node, key_of(shard_key)
        start = functools.partial(lib.query, node, name, body, key, known_hash, authority)
        kind = Kind.BLOCKING_QUERY if known_hash else Kind.READ
        call = Call(self, kind, start, self._timeout_ms(timeout), len(body))
        call.target = name
        return call

    def _status(self, name: str | None, timeout: float | None) -> Call:
        if self.name and name not in (None, self.name):
            raise ValueError(
                f"the replica {self.name} can report only its own status. Use a Client to ask "
                f"{name}"
            )
        return self._view(timeout, None if self.name else name)

    def _view(
        self, timeout: float | None, name: str | None, traced: tuple[int, int] | None = None
    ) -> Call:
        origin, seq = traced or (0, 0)
        start = functools.partial(lib.status, self._handle.node, name, bool(traced), origin, seq)
        call = Call(self, Kind.OPERATION, start, self._timeout_ms(timeout))
        call.target = name
        return call

    def _after_fork(self) -> None:
        self._calls.reset()


def after_fork() -> None:
    for node in nodes:
        node._after_fork()


os.register_at_fork(after_in_child=after_fork)


class Client(Node):
    """A client of a mesh. It makes calls through the replicas, and is not a replica itself.

    peers        The path of a peers file, or a Peers object. It can be omitted with `data_dir`,
                 whose replica must then be running, and is asked for its peers file. In a managed
                 cluster, pass the file from Cluster.grant(), or the Cluster of a machine that runs
                 on this host. The client then follows all changes of the cluster.
    via          The name of the only replica to call through. By default the client uses any
                 replica.
    key          The client's key file, if the mesh uses keys. The default is keys/client.key in the
                 directory of the peers file.
    timeout      How many seconds a call may take (default: 6).
    log          The name of the replicated log to use. It can be omitted if there is only one log.
    message_max  The size limit of a message or a reply in bytes, up to 64 MiB (default: 16 MiB).
    data_dir     The data directory of a replica or a service on this machine. The client connects
                 to the socket in that directory, and has an operator's rights.
    local_replica
                 The name of the replica in `data_dir`. The client then reaches the other replicas
                 over the network, with `key`. By default the local replica relays the connections
                 to the other replicas, so the client needs neither the network nor a key.

    Raises Error if the peers file or the key is invalid. Any number of threads and event loops may
    share a client, and a child process may continue to use it after fork()."""

    def __init__(
        self,
        peers: Path | Peers | Cluster | None = None,
        via: str | None = None,
        key: Path | None = None,
        timeout: float | None = None,
        log: str | None = None,
        *,
        message_max: int | None = None,
        data_dir: Path | None = None,
        local_replica: str | None = None,
    ) -> None:
        if peers is None and data_dir is None:
            raise TypeError("a Client needs `peers`, or the `data_dir` of a running replica")
        super().__init__(peers, key, timeout, message_max)
        self._log = log
        directory = None if data_dir is None else os.fsencode(data_dir)
        options = {"via": via, "data_dir": directory, "local_replica": local_replica}
        if isinstance(peers, Cluster):
            options["beside"] = os.fsencode(peers.data_dir)
        self._open(False, log_level=NO_LOGGING, **options)
        self._finalizer = weakref.finalize(self, close_client, self._handle, self._calls)

    def trace(self, name: str, id: str, *, timeout: float | None = None) -> Status:
        """Return the Status of the replica `name`, with the `steps` that it remembers for a
        message. Take `id` from the message's Receipt."""
        return typing.cast(Status, self._calls.wait(self._trace(name, id, timeout)))

    def trace_async(
        self, name: str, id: str, *, timeout: float | None = None
    ) -> asyncio.Future[Status]:
        """The asyncio version of trace()."""
        return self._calls.future(self._trace(name, id, timeout))

    def close(self) -> None:
        """Close the client immediately. Pending calls raise Unknown or NeverSent."""
        self._finalizer()

    def __enter__(self) -> typing.Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> typing.Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def _log_name(self, log: str | None) -> str | None:
        return self._log if log is None else log

    def _trace(self, name: str, id: str, timeout: float | None) -> Call:
        parts = re.fullmatch(r"([0-9a-f]{16})-([0-9]{1,19})", id)
        if not parts:
            raise ValueError(
                f"{id!r} is not a message id. Pass the `id` of a Receipt or a Message, such as "
                "'817bdfa49b2965e7-1'"
            )
        return self._view(timeout, name, (int(parts[1], 16), int(parts[2])))


def close_client(handle: Handle, calls: Calls) -> None:
    """Runs once, in whichever thread closes the client or drops its last reference."""

    def close() -> None:
        handle.stop(0)
        handle.join()
        calls.abandon()
        handle.free()
        closers.difference_update([threads.role()])

    try:
        with locked():
            closers.add(closer := Thread(close))
    except RuntimeError:  # Python starts no thread at exit
        if not threads.why_not_wait():
            close()
        return
    if not threads.why_not_wait():
        closer.join()


@atexit.register
def join_closers() -> None:
    for closer in list(closers):
        closer.join()
