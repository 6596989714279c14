# SPDX-License-Identifier: MIT
"""The record store during one transaction: an ordered map from bytes to bytes."""

from __future__ import annotations

import bisect
import ctypes
import typing

from .. import _library as lib
from .._threads import get_ident

Records = typing.Iterator[tuple[bytes, bytes]]

ENDED = (
    "the state of a service can be used only while its command or query is running, and only in "
    "that thread. Return the values that you need, instead of keeping a table or `self`"
)


class WriteFailed(Exception):
    """The library has refused a write. It explains the reason to the caller by itself."""

    def __init__(self, status: int) -> None:
        super().__init__(lib.text(lib.quick.error_text(status)))
        self.status = status


class Store(typing.Protocol):
    """The functions of include/zmqnet_txn.h. A range includes `low` and excludes `high`."""

    def get(self, key: bytes) -> bytes | None:
        ...

    def scan(self, low: bytes, high: bytes, reverse: bool = False) -> Records:
        """The caller may put and delete records between two steps."""

    def count(self, low: bytes, high: bytes) -> int:
        ...

    def put(self, key: bytes, value: bytes) -> None:
        ...

    def delete(self, key: bytes) -> None:
        ...

    def savepoint(self) -> int:
        """Call it before the first write."""

    def refuse_but_commit(self, savepoint: int) -> None:
        """Takes back all writes so far. Later writes commit even though the call is refused."""


class LogStore:
    """The store of a replicated log. The library frees the transaction when its callback returns.
    So each method checks that the callback is still running, and in the calling thread."""

    __slots__ = ("_txn", "_thread", "_record")

    def __init__(self, txn: int) -> None:
        self._txn = txn
        self._thread: int | None = get_ident()
        self._record = lib.Record()

    def end(self) -> None:
        self._thread = None

    def _live(self) -> int:
        if self._thread != get_ident():
            raise RuntimeError(ENDED)
        return self._txn

    def get(self, key: bytes) -> bytes | None:
        record = self._record
        if not lib.quick.txn_get(self._live(), key, len(key), record):
            return None
        return ctypes.string_at(record.value, record.value_bytes)

    def scan(self, low: bytes, high: bytes, reverse: bool = False) -> Records:
        keys, record = lib.KeyRange(None, 0, low, len(low), high, len(high), reverse), lib.Record()
        step, read = lib.quick.txn_next, ctypes.string_at
        while step(self._live(), keys, record):
            yield read(record.key, record.key_bytes), read(record.value, record.value_bytes)

    def count(self, low: bytes, high: bytes) -> int:
        keys = lib.KeyRange(None, 0, low, len(low), high, len(high))
        return int(lib.quick.txn_count(self._live(), keys))

    def put(self, key: bytes, value: bytes) -> None:
        if status := lib.quick.txn_put(self._live(), key, len(key), value, len(value)):
            raise WriteFailed(status)

    def delete(self, key: bytes) -> None:
        if status := lib.quick.txn_delete(self._live(), key, len(key)):
            raise WriteFailed(status)

    def savepoint(self) -> int:
        return int(lib.quick.txn_savepoint(self._live()))

    def refuse_but_commit(self, savepoint: int) -> None:
        if status := lib.quick.txn_rollback(self._live(), savepoint):
            raise WriteFailed(status)
        lib.quick.txn_commit_on_refusal(self._txn)


class MemoryStore:
    """The store of a sandbox. A transaction lasts from one call of end() to the next."""

    def __init__(self) -> None:
        self._values: dict[bytes, bytes] = {}
        self._keys: list[bytes] = []  # sorted
        self._undo: dict[bytes, bytes | None] = {}
        self._commits_refusal = False

    def end(self, has_succeeded: bool) -> None:
        if not has_succeeded and not self._commits_refusal:
            self._roll_back()
        self._undo = {}
        self._commits_refusal = False

    def get(self, key: bytes) -> bytes | None:
        return self._values.get(key)

    def scan(self, low: bytes, high: bytes, reverse: bool = False) -> Records:
        while self.count(low, high):
            if reverse:
                key = high = self._keys[bisect.bisect_left(self._keys, high) - 1]
            else:
                key = self._keys[bisect.bisect_left(self._keys, low)]
                low = key + b"\0"
            yield key, self._values[key]

    def count(self, low: bytes, high: bytes) -> int:
        return max(0, bisect.bisect_left(self._keys, high) - bisect.bisect_left(self._keys, low))

    def put(self, key: bytes, value: bytes) -> None:
        self._undo.setdefault(key, self._values.get(key))
        if key not in self._values:
            bisect.insort(self._keys, key)
        self._values[key] = value

    def delete(self, key: bytes) -> None:
        if key in self._values:
            self._undo.setdefault(key, self._values.pop(key))
            del self._keys[bisect.bisect_left(self._keys, key)]

    def savepoint(self) -> int:
        return 0

    def refuse_but_commit(self, savepoint: int) -> None:
        self._roll_back()
        self._commits_refusal = True

    def _roll_back(self) -> None:
        for key, value in list(self._undo.items()):
            if value is None:
                self.delete(key)
            else:
                self.put(key, value)
