# SPDX-License-Identifier: MIT
"""The state behind the replicated log at a replica in Python. Its methods run in threads of the
library that may block."""

from __future__ import annotations

import contextlib
import ctypes
import inspect
import io
import logging
import os
import threading
import typing
import weakref

from . import _library as lib
from .results import Error, Refused, id_text, refusal_of, to_bytes

REPLY_MAX = 1 << 20  # ZMQNET_ENTRY_MAX

logger = logging.getLogger("zmqnet")
this_thread = threading.local()  # has `is_of_log` in the threads of the library
used = weakref.WeakValueDictionary()  # the states that a log has had, by id(): a dict has no hash


class Entry(typing.NamedTuple):
    """An entry of the log."""

    index: int  # grows; some numbers are left out
    id: str
    body: bytes


class State(typing.Protocol):
    """What a program replicates. All replicas apply the same entries in the same order, one at a
    time, so the same state and entry must give the same result everywhere: no clock, no random
    numbers, nothing that can fail at one replica alone. A program may also have `query(body:
    bytes)`, for read(), which returns what `apply` may return."""

    def apply(self, entry: Entry) -> bytes | str | None:
        """Change the state. The result is the reply to append(); `raise Refused(...)` refuses the
        entry."""

    def save(self) -> bytes | typing.Callable[[typing.BinaryIO], object]:
        """Return a snapshot of the state; never concurrent with `apply`. For a large state, return
        a function that writes a copy to the file it is given, concurrently with `apply`."""

    def load(self, file: typing.BinaryIO) -> None:
        """Replace the whole state by a snapshot."""


class File(io.RawIOBase):
    """A FILE of the library."""

    _read, _write = (getattr(ctypes.CDLL(None), name) for name in ("fread", "fwrite"))
    _has_failed = ctypes.CDLL(None).ferror
    for _function in _read, _write:
        _function.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_size_t, ctypes.c_void_p)
        _function.restype = ctypes.c_size_t

    def __init__(self, file, writes):
        super().__init__()
        self._file = file
        self._writes = writes
        self.written = 0

    def readable(self):
        return not self._writes

    def writable(self):
        return self._writes

    def readinto(self, buffer):
        target = (ctypes.c_char * len(buffer)).from_buffer(buffer)
        n = File._read(target, 1, len(buffer), self._file)
        if File._has_failed(ctypes.c_void_p(self._file)):
            raise OSError("the state cannot be read")
        return n

    def write(self, data):
        data = bytes(data)
        if File._write(data, 1, len(data), self._file) != len(data):
            raise OSError("the state cannot be written")
        self.written += len(data)
        return len(data)


class Log:
    """The callbacks of struct zmqnet_raft_options. None of them ends the log but a failed
    `load`."""

    def __init__(self, state: State, data_dir: str | os.PathLike, name: str | None):
        if isinstance(state, type):
            raise TypeError(f"the state is a class: give an object, state={state.__name__}()")
        for method in "apply", "save", "load", "query":
            if inspect.iscoroutinefunction(getattr(state, method, None)):
                raise TypeError(
                    f"`{method}` of the state is async, and the log awaits nothing: "
                    "make it a plain method"
                )
        for method in "apply", "save", "load":
            if not callable(getattr(state, method, None)):
                raise TypeError(f"the state, {type(state).__name__}, has no method `{method}`")
        self._state = state
        self._snapshot = b""
        self._reply = b""
        self._used = False
        self.ended = ""  # why the log has stopped
        self.options = lib.LogOptions(
            data_dir=os.fsencode(data_dir),
            name=name and name.encode(),
            clients=True,
            apply=lib.APPLY(self._apply),
            save_begin=lib.SAVE_BEGIN(self._begin),
            save=lib.SAVE(self._save),
            load=lib.LOAD(self._load),
            on_event=lib.ON_EVENT(self._on_event),
            query=lib.QUERY(self._query),
        )

    def check_unused(self):
        if self._used or id(self._state) in used:
            raise Error(
                "the state has been used, and would get its entries twice: "
                "make a new Replica with a new state"
            )

    def mark_used(self):
        self._used = True
        with contextlib.suppress(TypeError):  # a class with __slots__ has no weak references
            used[id(self._state)] = self._state

    def query(self, body):
        """The code and the reply."""
        return self._run("query", body)

    def _run(self, name, argument):
        this_thread.is_of_log = True
        try:
            try:
                result = getattr(self._state, name)(argument)
            except Refused as refused:
                return refusal_of(refused)
            return 0, b"" if result is None else to_bytes(result, f"the result of `{name}`")
        except BaseException as error:  # the same at every replica, so the text may not differ
            logger.exception("`%s` has failed", name)
            return 1, f"{name} has failed: {type(error).__name__}".encode()

    def _give(self, result, reply, reply_bytes):
        code, self._reply = result  # kept until the next callback
        reply[0] = ctypes.cast(ctypes.c_char_p(self._reply), ctypes.c_void_p).value
        reply_bytes[0] = len(self._reply)
        return code

    def _apply(self, entry, reply, reply_bytes, _arg):
        e = entry.contents
        code, result = self._run(
            "apply", Entry(e.index, id_text(e.id), lib.memory(e.body, e.body_bytes))
        )
        if len(result) > REPLY_MAX:
            logger.error(
                "the reply of `apply` has %d bytes, and is lost: the limit is 1 MiB", len(result)
            )
        return self._give((code, result), reply, reply_bytes)

    def _query(self, query, reply, reply_bytes, _arg):
        q = query.contents
        return self._give(self.query(lib.memory(q.body, q.body_bytes)), reply, reply_bytes)

    def _begin(self, _arg):
        return self._try("save", self._take_snapshot)

    def _take_snapshot(self):
        snapshot = self._state.save()
        self._snapshot = (
            snapshot if callable(snapshot) else to_bytes(snapshot, "the result of `save`")
        )

    def _save(self, file, _arg):
        return self._try("save", self._write, file)

    def _write(self, file):
        raw = File(file, writes=True)
        with io.BufferedWriter(raw) as out:
            result = self._snapshot(out) if callable(self._snapshot) else out.write(self._snapshot)
        # An empty snapshot would lose the state at the next compaction.
        if not raw.written and result not in (None, 0):
            raise TypeError(
                "the function that `save` returned has written nothing: "
                "it has to write the state to its file"
            )
        self._snapshot = b""

    def _load(self, file, _snapshot, _arg):
        return self._try("load", self._read, file)

    def _read(self, file):
        with io.BufferedReader(File(file, writes=False)) as snapshot:
            if inspect.isawaitable(self._state.load(snapshot)):
                raise TypeError("`load` has to be done when it returns: the log awaits nothing")

    @staticmethod
    def _try(name, function, *arguments):
        this_thread.is_of_log = True
        try:
            function(*arguments)
            return 0
        except BaseException:
            logger.exception("`%s` has failed", name)
            return -1

    def _on_event(self, event, _arg):
        text, fatal = event.contents.text.decode(errors="replace"), event.contents.fatal
        if fatal:
            self.ended = text
        logger.log(logging.CRITICAL if fatal else logging.WARNING, "%s", text)
