# SPDX-License-Identifier: MIT
"""The stored schema, in the form that a transaction needs.

An index is a stored declaration, and its entries are computed from the JSON of the rows. So every
release can build and maintain every index, including those that its own class does not declare."""

from __future__ import annotations

import hashlib
import itertools
import json
import time
import typing

from pydantic_core import to_json

from .. import _native as lib
from ..results import Refused
from . import layout
from .schema import Misfit, fields_in
from .store import Store, request
from .values import Json, Mismatch, Type, from_text, show

FORMAT = 1
DUPLICATE = 409  # the code of a refusal by a unique index
BATCH_SECONDS = 0.02  # of work on an index, for which commands have to wait
BATCH_RECORDS_MAX = 4096


def empty_schema(version: int) -> Json:
    return {
        "format": FORMAT,
        "revision": "",
        "version": version,
        "fields": {},
        "indexes": [],
        "last_index_id": 0,
        "dropped": [],
        "members": {},
        "failure": None,
    }


def read_schema(store: Store) -> Json:
    """None before the first release has announced itself."""
    return parse_schema(store.get(layout.SCHEMA) or b"null")


def parse_schema(text: bytes) -> Json:
    try:
        return from_text(text)
    except Mismatch as mismatch:
        raise Misfit(str(mismatch.at("a default in the stored schema"))) from None


def write_schema(store: Store, schema: Json) -> None:
    """The new revision is a hash of the contents, which include the previous revision."""
    revision = hashlib.sha256(to_json(schema)).hexdigest()[:16]
    store.put(layout.SCHEMA, to_json({**schema, "revision": revision}))
    store.put(layout.REVISION, revision.encode())
    # A periodic command keeps its due time while any member announces it, so a rolling deploy does
    # not restart its interval.
    periodic = [
        name for member in schema["members"].values() for name in member.get("periodic", ())
    ]
    request(store, {"admin": "follow", "held": "import" in schema, "periodic": periodic})


def identity_of(declaration: Json) -> str:
    """An index has no stored name, so renaming it in the class costs nothing."""
    parts = [[p["path"], p["order"], p["descending"]] for p in declaration["parts"]]
    identity = [declaration["table"], parts, declaration["unique"]]
    return json.dumps(identity, separators=(",", ":"), ensure_ascii=False)


def split_row(record: bytes) -> tuple[bytes, bytes]:
    """The JSON of the key, and that of the row."""
    key, _, row = record.partition(b"\n")
    return key, row


class StoredIndex:
    def __init__(self, stored: Json, row: Type) -> None:
        self.table = stored["table"]
        self.prefix = layout.index_prefix(stored["id"])
        self.is_unique = stored["unique"]
        self.is_built = "cursor" not in stored
        self.columns = ", ".join(".".join(part["path"]) or "the row" for part in stored["parts"])
        self._steps = [steps_of(part["path"], row) for part in stored["parts"]]
        self._orders = [part["order"] for part in stored["parts"]]
        self._directions = [part["descending"] for part in stored["parts"]]

    def values_of(self, row: Json) -> list[Json]:
        return self.values_of_parts(itertools.repeat(row))

    def values_of_parts(self, rows: typing.Iterable[Json]) -> list[Json]:
        """Takes each value from a row of its own, which needs no other fields."""
        values = []
        for value, steps in zip(rows, self._steps):
            for name, default in steps:
                value = value.get(name, default) if type(value) is dict else None
            if type(value) is dict:  # so the entry of this row could not even be deleted
                raise Mismatch(
                    f"has {show(value)} in the index on {self.columns}, which only Node.js can sort"
                )
            values.append(value)
        return values

    def key_of(self, values: list[Json]) -> bytes:
        """The key of an entry is this, followed by the key of the row."""
        try:
            parts = map(layout.encode_part, values, self._orders, self._directions)
            return self.prefix + b"".join(parts)
        except Mismatch as mismatch:
            raise mismatch.at(f", in the index on {self.columns},")

    def check_size(self, key: bytes, row_key: bytes) -> None:
        if (size := len(key) + len(row_key)) > lib.RECORD_KEY_MAX:
            raise Mismatch(
                f"needs a key of {size} bytes in the index on {self.columns}, but the limit is "
                f"{lib.RECORD_KEY_MAX}. Limit the length of the indexed values"
            )

    def must_be_unique(self, values: list[Json]) -> bool:
        """As in SQL, any number of rows may have None."""
        return self.is_unique and None not in values

    def check_unique(self, store: Store, key: bytes, values: list[Json]) -> None:
        if store.count(key, layout.end_of(key)) > 1:
            shown = ", ".join(map(show, values))
            text = f"{self.columns} must be unique in {self.table}, but two rows have {shown}"
            raise Refused(DUPLICATE, text)

    def add(self, store: Store, row_key: bytes, row: Json) -> None:
        values = self.values_of(row)
        self.check_size(entry := self.key_of(values), row_key)
        store.put(entry + row_key, row_key)
        if self.must_be_unique(values):
            self.check_unique(store, entry, values)

    def build(self, store: Store, cursor: str) -> str | None:
        """Indexes the next rows from `cursor` on. Returns the new cursor, or None at the end.
        Commands maintain the index meanwhile, so a row behind the cursor is never missed."""
        prefix = layout.table_prefix(self.table)
        for key, record in timed(store.scan(prefix + bytes.fromhex(cursor), layout.end_of(prefix))):
            if record is None:
                return key[len(prefix) :].hex()
            key_text, row = split_row(record)
            try:
                self.add(store, key[len(prefix) :], from_text(row))
            except Mismatch as mismatch:
                raise mismatch.at(f"{self.table}[{key_text.decode()}]")
        return None


def steps_of(path: list[str], type_: Type) -> list[tuple[str, Json]]:
    """Each name of the path, with the default for rows that are older than that field."""
    steps = []
    for name in path:
        field = fields_in(type_).get(name, {})
        steps.append((name, field.get("default")))
        type_ = field.get("type", [])
    return steps


def check_defaults(index: Json, old_fields: Json, new_fields: Json) -> None:
    """A row that lacks a field is indexed under the field's default. So the entries would become
    wrong if a field that rows may lack got a default. Raises Misfit."""
    table = index["table"]
    for part in index["parts"]:
        old, new = (fields[table]["type"][0]["item"] for fields in (old_fields, new_fields))
        for name in part["path"]:
            before = fields_in(old).get(name, {"optional": True})
            after = fields_in(new).get(name, {})
            if "optional" in before and before.get("default") != after.get("default"):
                raise Misfit(
                    f"{table}[].{'.'.join(part['path'])} cannot get a default while it is indexed. "
                    "First deploy a release without that index to all replicas"
                )
            old, new = before.get("type", []), after.get("type", [])


def timed(records: typing.Iterator[tuple[bytes, bytes]]) -> typing.Iterator[tuple[bytes, Json]]:
    """One batch of records. If the batch ends before the records do, the last item is the next
    key, with None. A batch has at least one record, so that a slow machine makes progress."""
    end = time.monotonic() + BATCH_SECONDS
    for taken_n, (key, record) in enumerate(records):
        if taken_n == BATCH_RECORDS_MAX or (taken_n > 0 and time.monotonic() > end):
            yield key, None
            return
        yield key, record


def delete_entries(store: Store, index_id: int) -> bool:
    """Deletes one batch of the entries of a dropped index. Returns whether none are left."""
    prefix = layout.index_prefix(index_id)
    for key, record in timed(store.scan(prefix, layout.end_of(prefix))):
        store.delete(key)
        if record is None:
            return False
    return True


class Catalog:
    def __init__(self, schema: Json) -> None:
        self.schema = schema
        self.version: int = schema["version"]
        fields = schema["fields"].items()
        self.defaults = {name: to_json(f["default"]) for name, f in fields if "default" in f}
        self.indexes: dict[str, StoredIndex] = {}  # by identity_of()
        self.indexes_of: dict[str, list[StoredIndex]] = {}  # by the stored name of the table
        for stored in schema["indexes"]:
            if "error" not in stored:
                index = StoredIndex(stored, schema["fields"][stored["table"]]["type"][0]["item"])
                self.indexes[identity_of(stored)] = index
                self.indexes_of.setdefault(index.table, []).append(index)
