# SPDX-License-Identifier: MIT
"""Idempotency keys, as in the IETF's draft of the Idempotency-Key header. Each key has a record
with the outcome of its call, which is written in the same transaction as the call's changes."""

from __future__ import annotations

import hashlib
import json
import typing

from . import layout
from .store import Store
from .values import HALF_PAIR, Json, is_unicode

KEY_MAX = 255  # characters
KEYS_MAX = 100_000
AGE_MAX_US = 24 * 3600 * 1_000_000
BYTES_MAX = 64 << 20  # of all outcomes together
EXPIRED_MAX = 8  # deleted by one call, so that the first call after a quiet day is not slow
HEADER_BYTES_MAX = 100

BY_TIME = layout.range_of(layout.OUTCOME_BY_TIME)


class Outcome(typing.NamedTuple):
    time_us: int
    code: int
    hashes: list[str]  # of the call; a later call is the same if it has one of them
    reply: bytes


def check_key(key: str) -> str:
    if not (isinstance(key, str) and 1 <= len(key) <= KEY_MAX):
        raise ValueError(f"`key` must be a str of 1 to {KEY_MAX} characters, not {key!r:.60}")
    if not is_unicode(key):
        raise ValueError(f"`key` {HALF_PAIR}: {key!r:.60}")
    return key


def hash_of(name: str, args: Json) -> str:
    text = json.dumps([name, args], sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    return hashlib.sha256(text.encode()).hexdigest()[:24]


def find(store: Store, key: str, now_us: int) -> Outcome | None:
    record = store.get(layout.OUTCOME + key.encode())
    if record is None:
        return None
    header, _, reply = record.partition(b"\n")
    time_us, code, *hashes = header.decode().split()
    if int(time_us) + AGE_MAX_US < now_us:
        return None
    return Outcome(int(time_us), int(code), hashes, reply)


def add(store: Store, key: str, outcome: Outcome, expired_max: int = EXPIRED_MAX) -> None:
    """Also deletes the oldest outcomes, if they have expired or if a limit is exceeded."""
    name = key.encode()
    header = f"{outcome.time_us} {outcome.code} {' '.join(outcome.hashes)}\n"
    record = header.encode() + outcome.reply
    total = int(store.get(layout.OUTCOME_BYTES) or 0) - delete(store, name) + len(record)
    excess = store.count(*BY_TIME) + 1 - KEYS_MAX
    for deleted_n, (entry, _) in enumerate(store.scan(*BY_TIME)):
        has_expired = int.from_bytes(entry[1:9], "big") + AGE_MAX_US < outcome.time_us
        is_needed = deleted_n < excess or total > BYTES_MAX
        if not is_needed and not (has_expired and deleted_n < expired_max):
            break
        total -= delete(store, entry[9:])
    store.put(layout.OUTCOME + name, record)
    store.put(time_key(outcome.time_us, name), b"")
    store.put(layout.OUTCOME_BYTES, b"%d" % total)


def delete(store: Store, name: bytes) -> int:
    """Returns the size of the record, or 0 if there was none."""
    record = store.get(layout.OUTCOME + name)
    if record is None:
        return 0
    store.delete(layout.OUTCOME + name)
    store.delete(time_key(int(record[: record.index(b" ")]), name))
    return len(record)


def time_key(time_us: int, name: bytes) -> bytes:
    return layout.OUTCOME_BY_TIME + time_us.to_bytes(8, "big") + name
