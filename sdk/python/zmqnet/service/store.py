# SPDX-License-Identifier: MIT
"""The record store during one transaction: an ordered map from bytes to bytes."""

import bisect
import typing

from pydantic_core import from_json, to_json

from .. import _native as lib
from ..results import Refused
from .values import Json

Records = typing.Iterator[tuple[bytes, bytes]]

CHUNK_MAX = 2000


# The functions of include/zmqnet_txn.h. A range includes `low` and excludes `high`. A caller may
# put and delete records between two steps of a scan. A write that the library refuses raises
# WriteFailed, and the library explains the reason to the service's caller by itself.
Store = lib.Txn


def request(store: Store, body: Json) -> Json:
    """Makes a request of src/service/core/requests.h. Raises Refused."""
    code, reply = store.request(to_json(body))
    if code:
        raise Refused(code, reply.decode())
    return from_json(reply)


def pages(ask: typing.Callable[[Json], Json], body: Json) -> typing.Iterator[Json]:
    yield (page := ask(body))
    while page["after"]:
        yield (page := ask({**body, "after": page["after"]}))


def each_item(store: Store) -> typing.Iterator[Json]:
    """All timers and tasks, as the core describes them."""
    listed = pages(lambda body: request(store, body), {"admin": "list", "state": "any"})
    return (item for page in listed for item in page["items"])


def stored_items(store: Store) -> list[Json]:
    """As each_item(), but the earliest first."""
    return sorted(each_item(store), key=lambda item: (item["due_us"], item["serial"]))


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
