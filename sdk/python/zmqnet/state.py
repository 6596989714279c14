# SPDX-License-Identifier: MIT
"""The state behind a replicated log: what its methods get, and what their exceptions mean."""

import concurrent.futures
import dataclasses
import inspect
import io
import typing

from . import _native as lib
from ._answers import logger
from ._threads import pass_on_exit, stand_in
from .results import CODE_MAX, Body, Refused, refusal_of, to_bytes

Writer = typing.Callable[[typing.BinaryIO], object]


@dataclasses.dataclass
class Entry:
    """An entry of the log, as passed to `apply`. Every field is the same at every replica and on
    every replay.

    `time_us` is when the entry was appended, in microseconds since 1970, according to the clocks of
    a majority. It never decreases within a log."""

    index: int  # increases from entry to entry, with gaps
    id: str
    body: bytes
    term: int  # (term, index) is a fencing token: it grows from entry to entry
    log_id: int  # identifies the log. A restored log gets a new id
    version: int  # the program version in effect at this entry
    # When it was appended, in microseconds since 1970, by the clocks of a majority. It never
    # decreases within a log.
    time_us: int = 0


class Query(bytes):
    """The body of a query."""

    version: int  # the program version in effect


class Snapshot(io.BufferedReader):
    """A snapshot, as passed to `load`. It is a seekable binary file."""

    index: int  # the last entry that it covers
    log_id: int  # the id of this log, even if the snapshot is a backup of another log
    version: int  # the program version that was in effect in the saved state


class Stop(Exception):
    """Raise this in `apply` if this replica cannot apply an entry that other replicas may be able
    to apply, for example because its disk is full.

    The replica stops before the entry, and tries the entry again after a restart. Until then, its
    state is neither read nor saved. Only a state on disk must therefore roll back the changes that
    `apply` has already made."""


class State(typing.Protocol):
    """The interface of a hand-written state machine.

    All replicas apply the same entries in the same order, so `apply` must be deterministic. It must
    not depend on random numbers, on the iteration order of a set, or on any clock other than
    Entry.time_us. The methods run one at a time in a library thread, and may block.

    These methods are optional:

    query(self, query: Query)
        Answers read(), and must not change the state. It returns the same types as `apply`, or a
        concurrent.futures.Future of such a value. An exception that would stop the replica in
        `apply` only redirects the client to another replica here.
    digest(self) -> int
        Returns a 64-bit hash of the state. The replicas compare digests, as well as replies, to
        detect divergence. It is called after every entry, so update the hash incrementally in
        `apply`.
    sync(self) -> tuple[int, int]
        Makes a state on disk durable. It returns the `log_id` and `index` that `apply` or `load`
        last stored together with its changes, or (0, 0) if there are none. See `sync` in
        include/zmqnet_raft.h."""

    def apply(self, __entry: Entry) -> Body | None:
        """Apply an entry to the state, and return the reply for append().

        The reply is bytes, str or None, of at most 1 MiB. If it is larger or of another type, the
        entry still counts as applied, and append() raises ReplyLost.

        Raise Refused to refuse the entry. Most other exceptions refuse it with code 1. However,
        Stop, MemoryError, OSError, SystemError, SystemExit and KeyboardInterrupt count as failures
        of this replica, which then stops before the entry."""

    def save(self) -> Body | Writer:
        """Return a snapshot of the state.

        For a large state, return a function that writes the snapshot to the file passed to it. That
        function must work on a copy of the state, because it runs concurrently with `apply`. See
        also save_version()."""

    def load(self, __file: Snapshot) -> None:
        """Replace the whole state by a snapshot. An exception stops the log."""


@dataclasses.dataclass(frozen=True)
class Shard:
    """A shard at this replica. It owns the keys for which shard_of() returns its number."""

    number: int
    count: int  # the total number of shards
    name: str  # the name of the shard's log, such as "users.17-of-256"


class Shards:
    """The `state` of a sharded log, which is a log with "shards" in the peers file.

    `Shards(Users)` calls `Users(shard)` to create an empty State for each Shard at this replica.
    The methods of different shards run concurrently. In addition to the methods of State, the class
    may define:

    drop(self, has_left: bool)
        The last call that the state receives. If `has_left` is true, the shard has moved to other
        replicas, so delete its data on disk. Otherwise the replica is only shutting down.
    on_leadership(self, term: int)
        Works like the option `on_leadership` of Log, for this shard."""

    def __init__(self, state_class: type[State]) -> None:
        if not isinstance(state_class, type):
            raise TypeError(
                "Shards needs a class, as in Shards(Users), because it creates one state for "
                "each shard"
            )
        check_methods(state_class)
        self.state_class: typing.Any = state_class


def save_version() -> int:
    """Return the program version in effect in the state that is being saved.

    Call it in `save`, or in the function that `save` returns, to decide which format to write.
    `load` receives the same number as Snapshot.version. Anywhere else, the result is 0."""
    greenlet = stand_in()
    return greenlet.save_version if greenlet else lib.save_version()


def check_state(state: object) -> None:
    if isinstance(state, type):
        raise TypeError(
            f"`state` must be an object, not a class. Write state={state.__name__}(), or "
            f"for a sharded log state=Shards({state.__name__})"
        )
    check_methods(state)


def check_methods(state: object) -> None:
    methods: tuple[str, ...] = ("apply", "save", "load", "query", "digest", "sync")
    if isinstance(state, type):  # of shards
        methods += ("drop", "on_leadership")
    for method in methods:
        if inspect.iscoroutinefunction(getattr(state, method, None)):
            raise TypeError(
                f"`{method}` of the state is async, but the log cannot await it. Make it a plain "
                "method"
            )
    for method in "apply", "save", "load":
        if not has_method(state, method):
            name = state.__name__ if isinstance(state, type) else type(state).__name__
            raise TypeError(
                f"the state {name} has no method `{method}`. A state must define `apply`, `save` "
                "and `load`"
            )


def has_method(state: object, name: str) -> bool:
    return callable(getattr(state, name, None))


def is_local(error: BaseException) -> bool:
    """Whether other replicas may apply the same entry without this error."""
    pending, seen = [error], set()
    while pending:
        error = pending.pop()
        if not isinstance(error, Exception):
            return True
        if isinstance(error, (Stop, MemoryError, OSError, SystemError)):
            return True
        seen.add(id(error))
        group = getattr(error, "exceptions", ())  # of an ExceptionGroup
        inner = [error.__cause__, *(group if isinstance(group, tuple) else ())]
        pending += [e for e in inner if isinstance(e, BaseException) and id(e) not in seen]
    return False


def reply_of(method: str, result: object) -> tuple[int, bytes]:
    """The method has done its work, so a result that cannot be sent is no refusal."""
    try:
        return 0, b"" if result is None else to_bytes(result, "it")
    except (TypeError, ValueError) as error:
        logger.error("the reply of `%s` is lost, and the caller gets ReplyLost: %s", method, error)
        return lib.EREPLY, b""


def apply(state: State, entry: Entry) -> tuple[int, bytes]:
    """The code and the reply. Raises a failure that is local."""
    try:
        try:
            result = state.apply(entry)
        except Refused as refused:
            code, text = refusal_of(refused)
            return code if code <= CODE_MAX else 1, text
        return reply_of("apply", result)
    except Exception as error:
        if is_local(error):
            raise
        logger.exception("`apply` has failed")
        # The replicas compare replies, and the text of an exception may hold an address.
        return 1, f"apply has failed: {type(error).__name__}".encode()


def query(state: typing.Any, question: Query) -> tuple[int, typing.Any]:
    """The code and the reply, or LATER and a future."""
    try:
        try:
            result = state.query(question)
        except Refused as refused:
            return refusal_of(refused)
        if isinstance(result, concurrent.futures.Future):
            return lib.LATER, result
        return reply_of("query", result)
    except BaseException as error:
        pass_on_exit(error)
        logger.exception("`query` has failed")
        if is_local(error):
            return lib.CANNOT_APPLY, b""
        return 1, f"query has failed: {type(error).__name__}".encode()


def digest(state: typing.Any) -> int:
    value = state.digest()
    if not isinstance(value, int):
        raise TypeError(f"`digest` must return an int, not {type(value).__name__}")
    return value % (1 << 64)


def take_snapshot(state: State) -> Writer:
    snapshot = state.save()
    if callable(snapshot):
        return snapshot
    data = to_bytes(snapshot, "the result of `save`")
    return lambda file: file.write(data)


def write_snapshot(writer: Writer, file: typing.BinaryIO) -> None:
    result = writer(file)
    # An empty snapshot would lose the state at the next compaction.
    if result not in (None, 0) and not file.closed and file.tell() == 0:
        raise TypeError(
            "the function that `save` returned has written nothing. It must write the state to "
            "the file that it is given"
        )


def load(state: typing.Any, raw: typing.Any, index: int, log_id: int, version: int) -> None:
    with Snapshot(raw) as file:
        file.index, file.log_id, file.version = index, log_id, version
        if inspect.isawaitable(state.load(file)):
            raise TypeError(
                "`load` returned an awaitable, but the log cannot await it. Finish loading "
                "before `load` returns"
            )


class File(io.RawIOBase):
    """A snapshot that the library reads or writes."""

    def __init__(self, stream: lib.Stream, writes: bool) -> None:
        super().__init__()
        self._stream = stream
        self._writes = writes
        self._written = 0

    def readable(self) -> bool:
        return not self._writes

    def writable(self) -> bool:
        return self._writes

    def seekable(self) -> bool:
        return not self._writes

    def readinto(self, buffer: typing.Any) -> int:
        return self._stream.readinto(buffer)

    def write(self, buffer: typing.Any) -> int:
        n = self._stream.write(buffer)
        self._written += n
        return n

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        return self._stream.seek(offset, whence)

    def tell(self) -> int:
        return self._written if self._writes else self._stream.tell()
