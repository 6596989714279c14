# SPDX-License-Identifier: MIT
"""A replicated log at a replica: its options, and the callbacks between the library and a state."""

import contextlib
import contextvars
import dataclasses
import datetime
import inspect
import io
import logging
import operator
import os
import typing
import weakref

from . import _native as lib
from . import state as states
from ._answers import Answer, logger
from ._handle import Handle
from ._threads import locked, pass_on_exit
from .results import Error, Path, Refused, check, check_flags
from .state import Entry, File, Query, Shard, Shards, State, Writer
from .status import Fields, LogEvent

VERSION_MAX = (1 << 32) - 1

# The states that a log has had, by id(): a dict has no hash.
used: weakref.WeakValueDictionary[int, State] = weakref.WeakValueDictionary()


@dataclasses.dataclass(frozen=True)
class BackupSchedule:
    """The option `backups` of open(), Replica and Log. Each replica that holds the state writes its
    own backups, and removes the oldest one after a newer one is safe.

    directory  Where the backups are written. It is created if its parent exists. Several services
               and replicas may use the same directory.
    every      The time between two backups, as a timedelta or in seconds. It must be a whole number
               of seconds, and at most a year.
    keep       How many backups each replica keeps, from 1 to 1000."""

    directory: Path
    every: datetime.timedelta | float = datetime.timedelta(days=1)
    keep: int = 7

    def __post_init__(self) -> None:
        self._options()

    def _options(self) -> tuple[bytes, int, int]:
        """As struct zmqnet_backup_schedule, whose limits the library checks."""
        every = self.every
        seconds = every.total_seconds() if isinstance(every, datetime.timedelta) else every
        if type(seconds) not in (int, float) or not 1 <= seconds < 1 << 32 or seconds % 1:
            raise ValueError(f"`every` must be a positive, whole number of seconds, not {every!r}")
        if type(self.keep) is not int or not 1 <= self.keep < 1 << 32:
            raise ValueError(f"`keep` must be a positive number of backups, not {self.keep!r}")
        return os.fsencode(self.directory), int(seconds), self.keep


def check_backups(backups: object) -> None:
    if backups is not None and not isinstance(backups, BackupSchedule):
        raise TypeError(
            f'`backups` must be a schedule such as zmqnet.BackupSchedule("/var/backups/shop"), '
            f"not {backups!r:.60}"
        )


class Log:
    """A replicated log with a hand-written state machine. Pass it to Replica in `logs`.

    state               A State, or Shards for a sharded log. Use a new object each time a replica
                        starts, because the log is replayed at startup.
    data_dir            The data directory, which no other replica may use. It is created if it is
                        missing, but the parents of an absolute path must exist. In a managed
                        cluster, pass None.
    name                Distinguishes the logs of a mesh. It must be the same at all replicas.
    program             The name of the program. A program with another name cannot hold this log's
                        state or restore its backups.
    version             The highest version of the program's entries that this replica can apply. A
                        version takes effect, as Entry.version, once all members announce it.
    announced_version   The version to announce, from 1 to `version`, which is the default. Announce
                        the previous version for as long as you may need to roll back.
    replace             If true, the replica only joins an existing log, and never bootstraps a new
                        log.
    restore             A file or directory from `zmqnet backup`, from which a new log is
                        bootstrapped.
    restore_as_copy     Makes the restored log a copy that never supersedes the original.
    restore_other_log   Allows `restore` to be the backup of a log with a different name.
    backups             A BackupSchedule. A sharded log cannot have one.
    clients             Allows clients of the mesh to append and read.
    leases              Makes reads faster with leader leases. Reads may be stale if one replica's
                        clock runs more than four times as fast as another's.
    stop_on_divergence  Stops the log at this replica if its state diverges from the state of a
                        majority.
    on_leadership       Called with the term when this replica becomes the leader, and with 0 when
                        its leadership ends. It runs in order with `apply`. Use the term as a
                        fencing token, because a partitioned leader learns late that it has been
                        replaced.

    include/zmqnet_raft.h describes each option in more detail."""

    def __init__(
        self,
        state: State | Shards,
        data_dir: Path | None,
        name: str = "",
        *,
        program: str = "",
        version: int = 1,
        announced_version: int | None = None,
        replace: bool = False,
        restore: Path | None = None,
        restore_as_copy: bool = False,
        restore_other_log: bool = False,
        backups: BackupSchedule | None = None,
        clients: bool = True,
        leases: bool = False,
        stop_on_divergence: bool = False,
        on_leadership: typing.Callable[[int], object] | None = None,
    ) -> None:
        if not isinstance(state, Shards):
            self._check_state(state)
        elif on_leadership:
            raise TypeError(
                "a sharded log cannot use the option `on_leadership`, because each shard has its "
                "own leader. Define on_leadership() as a method of the state"
            )
        announced_version = version if announced_version is None else announced_version
        if not 1 <= announced_version <= version <= VERSION_MAX:
            raise ValueError(
                f"`version` must be from 1 to {VERSION_MAX}, and `announced_version` from 1 to "
                f"`version`, but they are {version} and {announced_version}"
            )
        if inspect.iscoroutinefunction(on_leadership):
            raise TypeError("`on_leadership` cannot be async. Make it a plain function")
        check_backups(backups)
        check_flags(
            replace=replace,
            restore_as_copy=restore_as_copy,
            restore_other_log=restore_other_log,
            clients=clients,
            leases=leases,
            stop_on_divergence=stop_on_divergence,
        )
        self.name = name
        self._state: typing.Any = state
        self._on_leadership = on_leadership
        self._options = dict[str, typing.Any](
            data_dir=None if data_dir is None else os.fsencode(data_dir),
            name=name,
            program=program,
            version=version,
            announced_version=announced_version,
            replace=replace,
            restore=os.fsencode(restore) if restore else None,
            restore_as_copy=restore_as_copy,
            restore_other_log=restore_other_log,
            clients=clients,
            leases=leases,
            stop_on_divergence=stop_on_divergence,
            records_bytes_max=0,
            backups=backups._options() if backups else (None, 0, 0),
        )
        self._raft = lib.Raft()
        self._shards: dict[int, Log] = {}  # that are here, by their numbers; changed with `lock`
        self._is_used = False
        self._why_ended = ""
        self._methods: typing.Any = state.state_class if isinstance(state, Shards) else state
        self._has_digest = states.has_method(self._methods, "digest")
        self._digest = 0  # after the last entry
        self._writer: Writer | None = None  # between save_begin and save
        self._is_torn = False  # `apply` has stopped, perhaps halfway

    _check_state = staticmethod(states.check_state)

    def _check_unused(self) -> None:
        if self._is_used or id(self._state) in used:
            raise Error(
                "this state has been used by a replica before, so entries would be applied to it "
                "twice. Create a new Replica with a new state"
            )

    def _mark_used(self) -> None:
        self._is_used = True
        if isinstance(self._state, Shards):
            return
        with contextlib.suppress(TypeError):  # a class with __slots__ has no weak references
            used[id(self._state)] = self._state

    def _open(self, handle: Handle, report: typing.Callable[[LogEvent], None]) -> None:
        self._handle = handle
        self._report = report
        check(*self._raft.open(handle.node, self._callbacks(), self._has_digest, **self._options))
        handle.rafts[self.name] = self._raft

    def _callbacks(self) -> dict[str, object]:
        """By their names in struct zmqnet_raft_options. A sharded log calls those of its shards."""
        wrap = self._handle.dispatcher.wrap
        callbacks: dict[str, object] = {
            "apply": isolated(wrap(self._apply, self._tear)),
            "save_begin": wrap(self._save_begin),
            "save": wrap(self._save),
            "load": wrap(self._load),
            "on_event": wrap(self._on_event),
        }
        if states.has_method(self._methods, "query"):
            callbacks["query"] = isolated(wrap(self._query, lambda: (lib.CANNOT_APPLY, b"")))
        if states.has_method(self._methods, "sync"):
            callbacks["sync"] = wrap(self._sync)
        if self._on_leadership:
            callbacks["on_leadership"] = wrap(self._lead)
        if isinstance(self._state, Shards):
            callbacks["create_shard"] = wrap(self._create_shard)
            callbacks["drop_shard"] = wrap(self._drop_shard)
            if states.has_method(self._methods, "on_leadership"):
                callbacks["on_leadership"] = wrap(self._lead)
        return callbacks

    # ---- shards: each is a Log that is never opened ----

    def _create_shard(self, raft: lib.Raft, number: int, count: int, name: str) -> object:
        callbacks: dict[str, object] = {}

        def create() -> None:
            state = self._methods(Shard(number, count, name))
            log = Log(state, "", name, on_leadership=getattr(state, "on_leadership", None))
            # The class decides which callbacks the library calls, even if an instance lacks one.
            log._handle, log._raft, log._methods = self._handle, raft, self._methods
            callbacks.update(
                log._callbacks(), on_leadership=self._handle.dispatcher.wrap(log._lead)
            )
            with locked():
                self._shards[number] = log

        return attempt(self._methods.__name__, create) or callbacks

    def _drop_shard(self, number: int, has_left: bool) -> None:
        with locked():
            log = self._shards.pop(number)
        if states.has_method(log._state, "drop"):
            attempt("drop", lambda: log._state.drop(has_left))

    # ---- callbacks ----

    def _apply(self, *fields: typing.Any) -> tuple[int, bytes, int]:
        try:
            code, data = states.apply(self._state, Entry(*fields))
            if len(data) > lib.ENTRY_MAX:
                text = (
                    "the reply of `apply` is %d bytes, but the limit is 1 MiB. The entry was "
                    "applied, and the caller gets ReplyLost"
                )
                logger.error(text, len(data))
            if self._has_digest:
                self._digest = states.digest(self._state)
            return code, data, self._digest
        except BaseException as error:
            return self._cannot_apply(error)

    def _tear(self, why: bytes = b"") -> tuple[int, bytes, int]:
        self._is_torn = True
        return lib.CANNOT_APPLY, why, self._digest

    def _cannot_apply(self, error: BaseException) -> tuple[int, bytes, int]:
        why = b""
        try:
            pass_on_exit(error)
            why = f"{type(error).__name__}: {error}".removesuffix(": ").encode(errors="replace")
            logger.critical(
                "this replica cannot apply an entry, so it has stopped applying entries. Fix the "
                "cause below, and restart the replica",
                exc_info=error,
            )
        except BaseException:  # memory is still short
            pass
        return self._tear(why)

    def _query(self, body: bytes, _txn: None, version: int, token: int) -> tuple[int, bytes]:
        try:
            question = Query(body)
            question.version = version
            code, data = states.query(self._state, question)
            if code != lib.LATER:
                return code, data
            QueryAnswer(self._handle, self._raft, token, "`query`").give(lambda: data)
            return code, b""
        except MemoryError:
            return lib.CANNOT_APPLY, b""

    def _save_begin(self) -> int:
        def begin() -> None:
            self._writer = states.take_snapshot(self._state)

        # A snapshot would make half an entry permanent.
        return -1 if self._is_torn else attempt("save", begin)

    def _save(self, stream: lib.Stream) -> int:
        def save() -> None:
            writer, self._writer = self._writer, None
            assert writer
            with io.BufferedWriter(File(stream, writes=True)) as out:
                states.write_snapshot(writer, out)

        return attempt("save", save)

    def _load(self, stream: lib.Stream, index: int, log_id: int, version: int) -> int:
        def load() -> None:
            states.load(self._state, File(stream, writes=False), index, log_id, version)

        return attempt("load", load)

    def _sync(self) -> object:
        """The position, or -1."""
        position: list[int] = []

        def sync() -> None:
            log_id, index = self._state.sync()
            position.extend(map(operator.index, (log_id, index)))

        return -1 if self._is_torn or attempt("sync", sync) else tuple(position)

    def _lead(self, term: int) -> None:
        attempt("on_leadership", lambda: self._on_leadership and self._on_leadership(term))

    def _on_event(self, fields: Fields) -> None:
        event = LogEvent(**fields)
        level = logging.INFO if event.kind == "recovered" else logging.WARNING
        if event.fatal:
            self._why_ended = event.text
            level = logging.CRITICAL
        logger.log(level, "%s", event.text)
        self._report(event)


class QueryAnswer(Answer):
    """After a local failure, a client asks another replica."""

    def _encode(self, result: object) -> tuple[int, bytes]:
        return states.reply_of("query", result)

    def refuse(self, error: BaseException) -> None:
        if isinstance(error, Refused) or not states.is_local(error):
            super().refuse(error)
            return
        logger.error("`query` has failed", exc_info=error)
        self._send(lib.CANNOT_APPLY, b"")


def isolated[T](callback: typing.Callable[..., T]) -> typing.Callable[..., T]:
    """Each call starts without context variables. Otherwise an entry could change the context of
    `decimal` for later entries, but not at a replica that has been restarted since then."""
    return lambda *arguments: contextvars.Context().run(callback, *arguments)


def attempt(name: str, function: typing.Callable[[], object]) -> int:
    """0, or -1 after an exception."""
    try:
        function()
        return 0
    except BaseException as error:
        with contextlib.suppress(MemoryError):
            pass_on_exit(error)
            logger.exception("`%s` has failed", name)
        return -1
