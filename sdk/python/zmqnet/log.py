# SPDX-License-Identifier: MIT
"""A replicated log at a replica: its options, and the callbacks between the library and a state."""

from __future__ import annotations

import contextlib
import ctypes
import inspect
import io
import logging
import os
import typing
import weakref

from . import _library as lib
from . import state as states
from ._answers import Answer, logger
from ._handle import Handle
from ._threads import locked, pass_on_exit
from .results import Error, Path, Refused, check, check_flags, id_text
from .state import Entry, File, Query, Shard, Shards, State, Writer
from .status import LogEvent, convert

VERSION_MAX = (1 << 32) - 1
ROUTINE_EVENTS = ("bootstrapped", "recovered")
ENTRY = lib.layout_of(lib.Entry)
pointer_at, size_at = ctypes.c_char_p.from_address, ctypes.c_size_t.from_address

# The states that a log has had, by id(): a dict has no hash.
used: weakref.WeakValueDictionary[int, State] = weakref.WeakValueDictionary()


class Log:
    """A replicated log with a hand-written state machine. Pass it to Replica in `logs`.

    state               A State, or Shards for a sharded log. Use a new object each time a replica
                        starts, because the log is replayed at startup.
    data_dir            The data directory, which no other replica may use. It is created, with its
                        parents, if it is missing.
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
        data_dir: Path,
        name: str = "",
        *,
        program: str = "",
        version: int = 1,
        announced_version: int | None = None,
        replace: bool = False,
        restore: Path | None = None,
        restore_as_copy: bool = False,
        restore_other_log: bool = False,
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
        self._options = lib.LogOptions(
            data_dir=os.fsencode(data_dir),
            name=name.encode(),
            program=program.encode(),
            version=version,
            announced_version=announced_version,
            replace=replace,
            restore=os.fsencode(restore) if restore else None,
            restore_as_copy=restore_as_copy,
            restore_other_log=restore_other_log,
            clients=clients,
            leases=leases,
            stop_on_divergence=stop_on_divergence,
        )
        self._raft = ctypes.c_void_p()
        self._shards: dict[int, Log] = {}  # that are here, by their `arg`; changed with `lock`
        self._is_used = False
        self._why_ended = ""
        self._has_digest = states.has_method(state, "digest")
        self._digest = 0  # after the last entry
        self._reply = b""  # the library reads it until the next callback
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
        for name, callback in self._callbacks().items():
            setattr(self._options, name, handle.keep(callback))
        diag = lib.Diag()
        check(lib.blocking.raft_open(self._raft, handle.node, self._options, diag), diag)
        handle.rafts[self.name] = self._raft

    def _callbacks(self) -> dict[str, object]:
        """By their names in struct zmqnet_raft_options."""
        wrap, keeping = self._handle.dispatcher.wrap, self._handle.thread_states.keeping
        is_sharded = isinstance(self._state, Shards)
        methods = self._state.state_class if is_sharded else self._state

        def bind(name: str) -> typing.Any:
            if is_sharded:
                return lambda *arguments: getattr(self._shards[arguments[-1]], name)(*arguments)
            return getattr(self, name)

        callbacks: dict[str, object] = {
            "apply": lib.APPLY(
                keeping(self._apply_in_shard if is_sharded else wrap(self._apply, self._tear))
            ),
            "save_begin": lib.SAVE_BEGIN(wrap(bind("_save_begin"))),
            "save": lib.SAVE(wrap(bind("_save"))),
            "load": lib.LOAD(wrap(bind("_load"))),
            "on_event": lib.ON_LOG_EVENT(wrap(self._on_event)),
        }
        if states.has_method(methods, "query"):
            callbacks["query"] = lib.QUERY(keeping(wrap(bind("_query"), lambda: lib.CANNOT_APPLY)))
        if states.has_method(methods, "sync"):
            callbacks["sync"] = lib.SYNC(wrap(bind("_sync")))
        if states.has_method(methods, "digest"):
            callbacks["digest"] = lib.DIGEST(bind("_last_digest"))
        if self._on_leadership or (is_sharded and states.has_method(methods, "on_leadership")):
            callbacks["on_leadership"] = lib.ON_LEADERSHIP(wrap(bind("_lead")))
        if is_sharded:
            callbacks["create_shard"] = lib.CREATE_SHARD(wrap(self._create_shard))
            callbacks["drop_shard"] = lib.DROP_SHARD(wrap(self._drop_shard))
        return callbacks

    # ---- shards: each is a Log that is never opened ----

    def _create_shard(self, pointer: typing.Any, arg: typing.Any, _: int) -> int:
        def create() -> None:
            s = pointer.contents
            shard = Shard(s.number, s.count, lib.text(s.name))
            state = self._state.state_class(shard)
            log = Log(state, "", shard.name, on_leadership=getattr(state, "on_leadership", None))
            log._handle, log._raft.value = self._handle, s.raft
            with locked():
                arg[0] = shard.number + 1  # 0 would arrive as None
                self._shards[shard.number + 1] = log

        return attempt(self._state.state_class.__name__, create)

    def _drop_shard(self, pointer: typing.Any, arg: int, _: int) -> None:
        with locked():
            log = self._shards.pop(arg)
            log._raft.value = None
        if states.has_method(log._state, "drop"):
            attempt("drop", lambda: log._state.drop(pointer.contents.has_left))

    def _apply_in_shard(self, *arguments: typing.Any) -> int:
        log = self._shards[arguments[-1]]
        return int(self._handle.dispatcher.wrap(log._apply, log._tear)(*arguments))

    # ---- callbacks: an exception that left one would make its result arbitrary ----

    def _set_reply(self, data: bytes, reply: int, reply_bytes: int) -> None:
        self._reply = pointer_at(reply).value = data
        size_at(reply_bytes).value = len(data)

    def _apply(self, entry: int, reply: int, reply_bytes: int, _: int) -> int:
        try:
            members = ENTRY.unpack_from(lib.memory_at(entry))
            index, origin, seq, address, size, term, log_id, version, time_us = members
            id, body = id_text(origin, seq), lib.memory(address, size)
            code, data = states.apply(
                self._state, Entry(index, id, body, term, log_id, version, time_us)
            )
            if len(data) > lib.ENTRY_MAX:
                text = (
                    "the reply of `apply` is %d bytes, but the limit is 1 MiB. The entry was "
                    "applied, and the caller gets ReplyLost"
                )
                logger.error(text, len(data))
            self._set_reply(data, reply, reply_bytes)
            if self._has_digest:  # here, since the library's own callback cannot fail
                self._digest = states.digest(self._state)
        except BaseException as error:
            return self._cannot_apply(error, reply, reply_bytes)
        return code

    def _last_digest(self, _arg: int) -> int:
        return self._digest

    def _tear(self) -> int:
        self._is_torn = True
        return lib.CANNOT_APPLY

    def _cannot_apply(self, error: BaseException, reply: int, reply_bytes: int) -> int:
        try:
            pass_on_exit(error)
            why = f"{type(error).__name__}: {error}".removesuffix(": ")
            self._set_reply(why.encode(errors="replace"), reply, reply_bytes)
            logger.critical(
                "this replica cannot apply an entry, so it has stopped applying entries. Fix the "
                "cause below, and restart the replica",
                exc_info=error,
            )
        except BaseException:  # memory is still short
            pass
        return self._tear()

    def _query(self, query: typing.Any, reply: int, reply_bytes: int, _: int) -> int:
        try:
            q = query.contents
            question = Query(lib.memory(q.body, q.body_bytes))
            question.version = q.version
            code, data = states.query(self._state, question)
            if code == lib.LATER:
                self._answer_later(q.token, data)
            else:
                self._set_reply(data, reply, reply_bytes)
            return code
        except MemoryError:
            return lib.CANNOT_APPLY

    def _answer_later(self, token: int, future: object) -> None:
        answer = QueryAnswer(self._handle, lib.quick.raft_answer, self._raft, token, "`query`")
        answer.give(lambda: future)

    def _save_begin(self, _arg: int) -> int:
        def begin() -> None:
            self._writer = states.take_snapshot(self._state)

        # A snapshot would make half an entry permanent.
        return -1 if self._is_torn else attempt("save", begin)

    def _save(self, file: int, _arg: int) -> int:
        def save() -> None:
            writer, self._writer = self._writer, None
            assert writer
            with io.BufferedWriter(File(file, writes=True)) as out:
                states.write_snapshot(writer, out)

        return attempt("save", save)

    def _load(self, file: int, snapshot: typing.Any, _arg: int) -> int:
        def load() -> None:
            s = snapshot.contents
            states.load(self._state, File(file, writes=False), s.index, s.log_id, s.version)

        return attempt("load", load)

    def _sync(self, position: typing.Any, _arg: int) -> int:
        def sync() -> None:
            position.contents.log_id, position.contents.index = self._state.sync()

        return -1 if self._is_torn else attempt("sync", sync)

    def _lead(self, term: int, _arg: int) -> None:
        attempt("on_leadership", lambda: self._on_leadership and self._on_leadership(term))

    def _on_event(self, pointer: typing.Any, _arg: int) -> None:
        kind = lib.text(lib.quick.raft_event_name(pointer.contents.kind))
        event = convert(LogEvent, pointer.contents, kind=kind)
        level = logging.INFO if kind in ROUTINE_EVENTS else logging.WARNING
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
