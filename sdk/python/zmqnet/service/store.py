# SPDX-License-Identifier: MIT
"""The record store during one transaction: an ordered map from bytes to bytes."""

from __future__ import annotations

import bisect
import typing

Records = typing.Iterator[tuple[bytes, bytes]]

CHUNK_MAX = 2000


class Store(typing.Protocol):
    """The functions of include/zmqnet_txn.h. A range includes `low` and excludes `high`.

    The store of a replicated log is a Txn of the extension. There, a write that the library refuses
    raises WriteFailed, and the library explains the reason to the caller by itself."""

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

    def fail(self) -> None:
        """Takes back the writes that refuse_but_commit() would commit. To the library, a failure is
        a refusal too, and a deadline may have interrupted those writes."""


class SortedKeys:
    """A sorted list in chunks. With a single list, inserting a million keys would take minutes."""

    def __init__(self) -> None:
        self._chunks: list[list[bytes]] = [[]]  # only the first one may be empty
        self._lows = [b""]  # the lower bound of each chunk

    def _find(self, key: bytes) -> tuple[int, int]:
        chunk = bisect.bisect_right(self._lows, key) - 1
        return chunk, bisect.bisect_left(self._chunks[chunk], key)

    def add(self, key: bytes) -> None:
        chunk, position = self._find(key)
        keys, half = self._chunks[chunk], CHUNK_MAX // 2
        keys.insert(position, key)
        if len(keys) > CHUNK_MAX:
            self._chunks[chunk : chunk + 1] = keys[:half], keys[half:]
            self._lows.insert(chunk + 1, keys[half])

    def remove(self, key: bytes) -> None:
        chunk, position = self._find(key)
        del self._chunks[chunk][position]
        if chunk and not self._chunks[chunk]:
            del self._chunks[chunk], self._lows[chunk]

    def count(self, low: bytes, high: bytes) -> int:
        (first, start), (last, end) = self._find(low), self._find(max(low, high))
        return sum(map(len, self._chunks[first:last])) - start + end

    def first_from(self, low: bytes) -> bytes | None:
        chunk, position = self._find(low)
        if position < len(self._chunks[chunk]):
            return self._chunks[chunk][position]
        return self._chunks[chunk + 1][0] if chunk + 1 < len(self._chunks) else None

    def last_below(self, high: bytes) -> bytes | None:
        chunk, position = self._find(high)
        if position:
            return self._chunks[chunk][position - 1]
        return self._chunks[chunk - 1][-1] if chunk and self._chunks[chunk - 1] else None


class MemoryStore:
    """The store of a sandbox or a tool. A transaction lasts from one call of end() to the next."""

    def __init__(self) -> None:
        self._values: dict[bytes, bytes] = {}
        self._keys = SortedKeys()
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
        while True:
            key = self._keys.last_below(high) if reverse else self._keys.first_from(low)
            if key is None or not low <= key < high:
                return
            low, high = (low, key) if reverse else (key + b"\0", high)
            yield key, self._values[key]

    def count(self, low: bytes, high: bytes) -> int:
        return self._keys.count(low, high)

    def put(self, key: bytes, value: bytes) -> None:
        self._undo.setdefault(key, self._values.get(key))
        if key not in self._values:
            self._keys.add(key)
        self._values[key] = value

    def delete(self, key: bytes) -> None:
        if key in self._values:
            self._undo.setdefault(key, self._values.pop(key))
            self._keys.remove(key)

    def savepoint(self) -> int:
        return 0

    def refuse_but_commit(self, savepoint: int) -> None:
        self._roll_back()
        self._commits_refusal = True

    def fail(self) -> None:
        self._commits_refusal = False

    def _roll_back(self) -> None:
        for key, value in list(self._undo.items()):
            if value is None:
                self.delete(key)
            else:
                self.put(key, value)
