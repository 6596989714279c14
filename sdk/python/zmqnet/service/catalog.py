# SPDX-License-Identifier: MIT
"""The stored schema, in the form that a transaction needs.

An index is a stored declaration, and its entries are computed from the JSON of the rows. So every
release can build and maintain every index, including those that its own class does not declare."""

import itertools
import time
import typing

from pydantic_core import to_json

from .. import _native as lib
from ..results import Refused
from . import layout
from .schema import Fields, Misfit
from .store import Store, request
from .values import Json, Mismatch, from_text, show

FORMAT = 1
DUPLICATE = 409  # the code of a refusal by a unique index
BATCH_SECONDS = 0.02  # of work on an index, for which commands have to wait
BATCH_RECORDS_MAX = 4096
IMPORTING = (
    "an import has not finished, so the service takes no calls. If the import was interrupted, run "
    "it again"
)


def read_schema(store: Store) -> Json:
    """None before the first release has announced itself."""
    return parse_schema(store.get(layout.SCHEMA) or b"null")


def parse_schema(text: bytes) -> Json:
    try:
        return from_text(text)
    except Mismatch as mismatch:
        raise Misfit(str(mismatch.at("a default in the stored schema"))) from None


def schema_text(version: int, fields: Fields, declared: Json, importing: Json = None) -> bytes:
    optional = {"declared": declared, "import": importing}
    schema = {"format": FORMAT, "version": version, "fields": fields}
    return to_json(schema | {name: value for name, value in optional.items() if value is not None})


def with_manifest(schema: Json, store: Store) -> Json:
    """The stored schema, with the indexes and the members that the core keeps."""
    manifest = request(store, {"admin": "manifest"})
    names = "format", "version", "fields", "declared", "import"
    own = {name: schema[name] for name in names if name in schema}
    return {**own, "indexes": manifest["indexes"], "members": manifest["members"]}


def announced(schema: Json, name: str, since: int = 0) -> list[list[str]]:
    """The "queries" or the "services" of each member whose release has at least the version
    `since`. `schema` comes from with_manifest()."""
    members = [member for member in schema["members"].values() if member["version"] >= since]
    infos = [member["info"] for member in members if member.get("info")]
    return [from_text(info.encode()).get(name, []) for info in infos]


def split_row(record: bytes) -> tuple[bytes, bytes]:
    """The JSON of the key, and that of the row."""
    key, _, row = record.partition(b"\n")
    return key, row


class StoredIndex:
    def __init__(self, id: int, declaration: bytes, is_in_use: bool = True) -> None:
        stored = from_text(declaration)
        self.id = id
        self.table = stored["table"]
        self.prefix = layout.index_prefix(id)
        self.is_unique = stored["unique"]
        self.is_in_use = is_in_use
        self.columns = ", ".join(".".join(part["path"]) or "the row" for part in stored["parts"])
        self._steps = [list(zip(part["path"], part["defaults"])) for part in stored["parts"]]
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

    def reject(self, store: Store, error: Exception) -> None:
        """A row does not fit. If the index is in use, this raises `error`. Otherwise the index
        fails instead, because a release that is still starting must not break the running one."""
        if self.is_in_use:
            raise error
        request(store, {"admin": "fail_index", "id": self.id, "error": str(error)})

    def build(self, store: Store, cursor: bytes) -> bytes:
        """Indexes the next rows from `cursor` on. Returns the new cursor, or b"" at the end.
        Commands maintain the index meanwhile, so a row behind the cursor is never missed."""
        prefix = layout.table_prefix(self.table)
        for key, record in timed(store.scan(prefix + cursor, layout.end_of(prefix))):
            if record is None:
                return key[len(prefix) :]
            key_text, row = split_row(record)
            try:
                self.add(store, key[len(prefix) :], from_text(row))
            except Mismatch as mismatch:
                raise mismatch.at(f"{self.table}[{key_text.decode()}]")
        return b""


def timed(records: typing.Iterator[tuple[bytes, bytes]]) -> typing.Iterator[tuple[bytes, Json]]:
    """One batch of records. If the batch ends before the records do, the last item is the next
    key, with None. A batch has at least one record, so that a slow machine makes progress."""
    end = time.monotonic() + BATCH_SECONDS
    for taken_n, (key, record) in enumerate(records):
        if taken_n == BATCH_RECORDS_MAX or (taken_n > 0 and time.monotonic() > end):
            yield key, None
            return
        yield key, record


class Catalog:
    """`schema` comes from with_manifest()."""

    def __init__(self, schema: Json) -> None:
        self.schema = schema
        fields = schema["fields"].items()
        self.defaults = {name: to_json(f["default"]) for name, f in fields if "default" in f}
        self.indexes: dict[bytes, StoredIndex] = {}  # by declaration
        self.indexes_of: dict[str, list[StoredIndex]] = {}  # by the stored name of the table
        for stored in schema["indexes"]:
            if stored["state"] != "failed":
                declaration = stored["declaration"].encode()
                index = StoredIndex(stored["id"], declaration, stored["state"] == "in_use")
                self.indexes[declaration] = index
                self.indexes_of.setdefault(index.table, []).append(index)
