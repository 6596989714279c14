# SPDX-License-Identifier: MIT
"""Tables, their indexes, and ranges of both."""

from __future__ import annotations

import base64
import dataclasses
import datetime
import functools
import itertools
import typing

from pydantic_core import from_json

from .. import _library as lib
from ..results import Refused
from . import layout
from .catalog import StoredIndex, split_row
from .declarations import FIELDS_ONLY, Column, IndexType, Part, TableType, observers
from .transaction import NotYet, Transaction, dump, has_removed_fields
from .values import MISSING, TEXT_KINDS, Json, Mismatch, show

K = typing.TypeVar("K")
V = typing.TypeVar("V")
T = typing.TypeVar("T")

BAD_CURSOR = 400
UTC = datetime.timezone.utc
UNREAD: typing.Any = object()


class Row:
    """A key of a table, during one call."""

    __slots__ = ("key", "key_text", "stored", "value", "is_replaced")

    def __init__(self, key: bytes, record: bytes | None) -> None:
        self.key = key  # without the prefix of the table
        self.key_text = b""  # its JSON
        self.stored: bytes | None = None  # the JSON of the row in the store, if it is there
        self.value: typing.Any = MISSING  # MISSING: there is no such row. UNREAD: not decoded yet
        self.is_replaced = False  # `value` was assigned since the last write
        if record is not None:
            self.key_text, self.stored = split_row(record)
            self.value = UNREAD


class Rows:
    """The rows of one table that a call has used. A query keeps none, so its scans need little
    memory."""

    def __init__(self, type_: TableType, txn: Transaction, is_writable: bool) -> None:
        self.type = type_
        self.txn = txn
        self._is_writable = is_writable
        self._rows: dict[bytes, Row] = {}
        self._dirty: dict[bytes, Row] = {}  # those that are known to differ from the store

    def find(self, key: object) -> Row:
        try:
            encoded, json = self.type.encode_key(key, self.txn)
        except Mismatch as mismatch:
            raise TypeError(str(mismatch)) from None
        row = self.at(encoded)
        if row.value is MISSING:
            row.key_text = dump(json)
        return row

    def at(self, key: bytes, record: bytes | None = None) -> Row:
        if row := self._rows.get(key):
            return row
        row = Row(key, record or self.txn.store.get(self.type.prefix + key))
        if self._is_writable:
            self._rows[key] = row
        return row

    def key_of(self, row: Row) -> typing.Any:
        try:
            return self.type.key.decode(from_json(row.key_text), self.txn)
        except Mismatch as mismatch:
            raise mismatch.at(f"a stored key of {self.type.name}")

    def value_of(self, row: Row) -> typing.Any:
        if row.value is UNREAD:
            try:
                row.value = self.type.row.decode(from_json(row.stored or b""), self.txn)
            except Mismatch as mismatch:
                raise mismatch.at(f"the stored {self._name_of(row)}")
            if self._is_writable and self.type.watched_paths:
                self._observe(row)
        return row.value

    def assign(self, row: Row, value: object) -> None:
        """MISSING deletes the row."""
        if not self._is_writable:
            raise TypeError(f"{self.type.name} is read-only here. Only a command can change it")
        if value is not MISSING and row.value is not MISSING and has_removed_fields(self.type.row):
            self.txn.inherit_extras(value, self.value_of(row))
        row.value, row.is_replaced = value, True
        self._dirty[row.key] = row

    # ---- writing ----

    def flush(self, is_for_index: bool = False) -> None:
        """Brings the store up to date, so that a scan or a count sees the command's changes."""
        is_unsure = is_for_index and self.type.has_unwatchable_rows
        for row in list((self._rows if is_unsure else self._dirty).values()):
            self._write(row)
            self._dirty.pop(row.key, None)
            if row.value is not MISSING and self.type.watched_paths:
                self._observe(row)

    def has_moved(self, key: bytes, entry: bytes) -> bool:
        """Whether the command has changed a row so that it no longer has this entry of an index."""
        if not (row := self._rows.get(key)):
            return False
        self._write(row)
        return self.txn.store.get(entry) is None

    def commit(self) -> None:
        for row in self._rows.values():
            self._write(row)

    def _observe(self, row: Row) -> None:
        known = observers.get()
        assert known is not None
        notify = functools.partial(self._dirty.__setitem__, row.key, row)
        for path in self.type.watched_paths:
            owner = functools.reduce(lambda obj, name: getattr(obj, name, None), path, row.value)
            if owner is not None:
                known.setdefault(id(owner), {})[row] = notify

    def _write(self, row: Row) -> None:
        if row.value is UNREAD or (row.value is MISSING and row.stored is None):
            return
        store, key, text = self.txn.store, self.type.prefix + row.key, None
        try:
            if row.value is not MISSING:
                text = self.txn.changed_text(self.type.row, row.value, row.stored, row.is_replaced)
                if text is None:
                    return
                check_sizes(len(key), len(row.key_text) + 1 + len(text))
            if indexes := self.txn.catalog.indexes_of.get(self.type.stored_name):
                self._update_indexes(indexes, row, text)
        except Mismatch as mismatch:
            raise mismatch.at(self._name_of(row))
        if text is None:
            store.delete(key)
        else:
            store.put(key, b"%b\n%b" % (row.key_text, text))
        row.stored, row.is_replaced = text, False

    def _update_indexes(self, indexes: list[StoredIndex], row: Row, text: bytes | None) -> None:
        """The command may catch an error and continue, so all checks come before all writes."""
        old_json, new_json = (MISSING if t is None else from_json(t) for t in (row.stored, text))
        changes = []
        for index in indexes:
            old = [] if old_json is MISSING else index.values_of(old_json)
            new = [] if new_json is MISSING else index.values_of(new_json)
            if are_same_values(old, new):
                continue
            old_key = entry_if_any(index, old) if old else None
            new_key = index.key_of(new) if new else None
            if new_key:
                index.check_size(new_key, row.key)
            changes.append((index, old_key, new_key, new))
        for index, old_key, new_key, values in changes:
            if old_key:
                self.txn.store.delete(old_key + row.key)
            if new_key:
                self.txn.store.put(new_key + row.key, row.key)
                if index.must_be_unique(values):
                    self.txn.unique_checks[new_key] = (index, values)

    def _name_of(self, row: Row) -> str:
        return f"{self.type.name}[{row.key_text[:100].decode(errors='ignore')}]"


def are_same_values(old: list[Json], new: list[Json]) -> bool:
    """This also compares the classes, because False == 0 although their keys differ."""
    return old == new and list(map(type, old)) == list(map(type, new))


def entry_if_any(index: StoredIndex, values: list[Json]) -> bytes | None:
    """While an index is being built, a row may have a value that it cannot contain, such as NaN."""
    try:
        return index.key_of(values)
    except Mismatch:
        return None


def check_sizes(key_bytes: int, value_bytes: int) -> None:
    if key_bytes > lib.RECORD_KEY_MAX:
        raise Mismatch(f"has a key of {key_bytes} bytes, but the limit is {lib.RECORD_KEY_MAX}")
    if value_bytes > lib.RECORD_VALUE_MAX:
        raise Mismatch(
            f"has {value_bytes} bytes as JSON, but the limit of a record is 1 MiB. "
            "Store its items as rows of a zmqnet.Table"
        )


# ---- ranges ----


@dataclasses.dataclass
class Span:
    """The keys from `low` up to `high`, in a table or in one of its indexes."""

    rows: Rows
    base: bytes  # the prefix of that table or index
    low: bytes
    high: bytes
    reverse: bool

    def count(self) -> int:
        self.rows.flush(self.base != self.rows.type.prefix)
        return self.rows.txn.store.count(self.low, self.high)

    def scan(self) -> typing.Iterator[tuple[bytes, Row]]:
        """Each row appears once, even if the loop changes it so that it moves ahead."""
        rows, is_index = self.rows, self.base != self.rows.type.prefix
        seen: set[bytes] = set()
        rows.flush(is_index)
        for key, record in rows.txn.store.scan(self.low, self.high, self.reverse):
            if not is_index:
                row = rows.at(key[len(self.base) :], record)
            elif record in seen or rows.has_moved(record, key):
                continue
            else:
                row = rows.at(record)
                seen.add(record)
            if row.value is not MISSING:
                yield key, row

    def after(self, cursor: str) -> Span:
        try:
            key = self.base + TEXT_KINDS["bytes"].parse(cursor)
        except ValueError:
            raise Refused(BAD_CURSOR, f"{show(cursor)} is not a cursor from page()") from None
        if self.reverse:
            return dataclasses.replace(self, high=min(self.high, key))
        return dataclasses.replace(self, low=max(self.low, key + b"\0"))


def check_same_kind_of_time(
    rows: Rows, base: bytes, prefix: bytes, part: Part, bound: datetime.datetime
) -> None:
    """As in Python itself, a time with a zone cannot be compared with a time without one."""
    other = (
        prefix[:-1] + part.encode(bound.replace(tzinfo=None if bound.tzinfo else UTC), rows.txn)[:1]
    )
    if Span(rows, base, other, layout.end_of(other), False).count():
        have = "do not have a time zone" if bound.tzinfo else "have a time zone"
        raise Mismatch(f"cannot be compared with the stored times, some of which {have}")


class View(typing.Generic[T]):
    """Rows, keys or items in sorted order. It reads them only as you iterate. len() counts them
    without reading them."""

    def __init__(self, span: Span, read: typing.Callable[[Row], T]) -> None:
        self._span = span
        self._read = read

    def __iter__(self) -> typing.Iterator[T]:
        return (self._read(row) for _, row in self._span.scan())

    def __reversed__(self) -> typing.Iterator[T]:
        span = dataclasses.replace(self._span, reverse=not self._span.reverse)
        return iter(View(span, self._read))

    def __len__(self) -> int:
        return self._span.count()

    def __repr__(self) -> str:
        return "<a lazy range, which list() would read>"

    def first(self) -> T | None:
        """Returns the first element, or None if the view is empty."""
        return next(iter(self), None)

    def page(self, limit: int, cursor: str | None = None) -> tuple[list[T], str | None]:
        """Returns up to `limit` elements, and the cursor for the next page. After the last page,
        the cursor is None. A cursor is a URL-safe string, and stays valid when rows are added or
        deleted."""
        if limit < 1:
            raise ValueError(f"the limit of a page must be at least 1, not {limit}")
        span = self._span.after(cursor) if cursor else self._span
        found = list(itertools.islice(span.scan(), limit + 1))
        items = [self._read(row) for _, row in found[:limit]]
        if len(found) <= limit:
            return items, None
        position = found[limit - 1][0][len(span.base) :]
        return items, base64.urlsafe_b64encode(position).decode().rstrip("=")


class Range(View[V], typing.Generic[K, V]):
    """The rows that range() has selected."""

    def __init__(self, span: Span) -> None:
        super().__init__(span, span.rows.value_of)

    def keys(self) -> View[K]:
        """The keys that these rows have in their table."""
        return View(self._span, self._span.rows.key_of)

    def items(self) -> View[tuple[K, V]]:
        """Each row with its key."""
        rows = self._span.rows
        return View(self._span, lambda row: (rows.key_of(row), rows.value_of(row)))


class Sorted(typing.Generic[K, V]):
    """What a Table and an Index have in common."""

    def range(
        self,
        *prefix: object,
        gt: object = None,
        ge: object = None,
        lt: object = None,
        le: object = None,
        reverse: bool = False,
    ) -> Range[K, V]:
        """The rows whose key starts with the values of `prefix`, in sorted order.

        gt, ge, lt, le  bounds for the next part of the key: greater than, greater or equal, less
                        than, less or equal. With any bound, rows that have None there are left out.
        reverse         starts with the last row.

        Give a descending part as its plain value. Raises TypeError for a value of another type."""
        rows, name, base, parts = self._keys()
        # Each value, whether it is a lower bound, and whether the range includes it.
        bounds = [(gt, True, False), (ge, True, True), (lt, False, False), (le, False, True)]
        bounds = [bound for bound in bounds if bound[0] is not None]
        if bounds:
            bounds.insert(0, (None, True, False))  # "greater than None" leaves out those rows
        if len(prefix) + bool(bounds) > len(parts):
            raise TypeError(f"the key of {name} has only {len(parts)} parts")
        try:
            start = base + b"".join([p.encode(v, rows.txn) for v, p in zip(prefix, parts)])
            low, high = start, layout.end_of(start)
            for value, is_lower, is_inclusive in bounds:
                part = parts[len(prefix)]
                before = start + part.encode(value, rows.txn)
                if type(value) is datetime.datetime:
                    check_same_kind_of_time(rows, base, before[: len(start) + 1], part, value)
                if is_lower != part.is_descending:
                    low = max(low, before if is_inclusive else layout.end_of(before))
                else:
                    high = min(high, layout.end_of(before) if is_inclusive else before)
        except Mismatch as mismatch:
            raise TypeError(f"a value in a search of {name}{mismatch}") from None
        return Range(Span(rows, base, low, max(low, high), reverse))

    def first(
        self,
        *prefix: object,
        gt: object = None,
        ge: object = None,
        lt: object = None,
        le: object = None,
        reverse: bool = False,
    ) -> V | None:
        """Returns the first row that range() selects with the same arguments, or None."""
        return self.range(*prefix, gt=gt, ge=ge, lt=lt, le=le, reverse=reverse).first()

    def count(
        self,
        *prefix: object,
        gt: object = None,
        ge: object = None,
        lt: object = None,
        le: object = None,
    ) -> int:
        """Counts the rows that range() selects with the same arguments, without reading them."""
        return len(self.range(*prefix, gt=gt, ge=ge, lt=lt, le=le))

    def _keys(self) -> tuple[Rows, str, bytes, list[Part]]:
        raise NotImplementedError


UNBOUND = (
    "a table works only while its service runs a call. In a test, make the call through "
    "zmqnet.testing.Sandbox"
)


class Table(Sorted[K, V], typing.MutableMapping[K, V]):
    """A mapping that is sorted by key, and stores each row as a record of its own. So the cost of a
    call depends only on the rows that it uses. Declare it with table().

    A command may change a row in place. A key is a number, a string, bytes, a bool, an enum, a time
    or a UUID, or a tuple of those. A key of another type raises TypeError."""

    def __init__(self, rows: Rows | None = None) -> None:
        self._bound = rows

    @property
    def _rows(self) -> Rows:
        if not self._bound:
            raise RuntimeError(UNBOUND)
        return self._bound

    def _keys(self) -> tuple[Rows, str, bytes, list[Part]]:
        type_ = self._rows.type
        return self._rows, type_.name, type_.prefix, type_.parts

    def __getitem__(self, key: K) -> V:
        value: V = self._rows.value_of(self._rows.find(key))
        if value is MISSING:
            raise KeyError(key)
        return value

    def __setitem__(self, key: K, value: V) -> None:
        self._rows.assign(self._rows.find(key), value)

    def __delitem__(self, key: K) -> None:
        row = self._rows.find(key)
        if row.value is MISSING:
            raise KeyError(key)
        self._rows.assign(row, MISSING)

    def __contains__(self, key: object) -> bool:
        return self._rows.find(key).value is not MISSING

    def __iter__(self) -> typing.Iterator[K]:
        return iter(self.range().keys())

    def __reversed__(self) -> typing.Iterator[K]:
        return reversed(self.range().keys())

    def __len__(self) -> int:
        return self.count()

    def __repr__(self) -> str:
        return f"<Table {self._bound.type.name}>" if self._bound else "<Table>"

    def values(self) -> View[V]:  # type: ignore[override]
        """All rows, in the order of their keys."""
        return self.range()

    def items(self) -> View[tuple[K, V]]:  # type: ignore[override]
        """All keys, each with its row."""
        return self.range().items()

    def clear(self) -> None:
        """Deletes all rows, without decoding them."""
        for _, row in self.range()._span.scan():
            self._rows.assign(row, MISSING)


def table() -> typing.Any:
    """Declares a table as a field of a service:

    jobs: zmqnet.Table[int, Job] = zmqnet.table()"""
    return dataclasses.field(default_factory=Table, repr=False, compare=False)


class Index(Sorted[K, V]):
    """The rows of a table, sorted by some of their fields. Rows that are equal in those fields are
    sorted by their keys. Declare it with index()."""

    def __init__(self, table: object, columns: list[Column], is_unique: bool) -> None:
        self._table = table  # what table() has returned
        self._columns = columns
        self._is_unique = is_unique

    def _keys(self) -> tuple[Rows, str, bytes, list[Part]]:
        raise RuntimeError(UNBOUND)


class BoundIndex(Index[K, V]):
    def __init__(self, type_: IndexType, rows: Rows) -> None:
        self._type = type_
        self._rows = rows

    def __repr__(self) -> str:
        return f"<Index {self._type.name}>"

    def __getitem__(self, _key: object) -> typing.NoReturn:
        raise TypeError(
            f"an index is not a mapping. Use {self._type.name}.first(...) or range(...)"
        )

    def _keys(self) -> tuple[Rows, str, bytes, list[Part]]:
        stored = self._rows.txn.catalog.indexes.get(self._type.identity)
        if not stored or not stored.is_built:
            raise NotYet(f"the index {self._type.name} is still being built")
        return self._rows, self._type.name, stored.prefix, self._type.parts


def index(
    table: Table[K, V], key: typing.Callable[[V], object], *, unique: bool = False
) -> Index[K, V]:
    """Declares an index in the class of a service:

    by_urgency = zmqnet.index(jobs, lambda job: (job.state, -job.priority))

    key     names one field of the row, or a tuple of fields. `-` or descending() reverses the order
            of a field. The function runs only once, here, so it cannot compute anything.
    unique  a command that leaves two rows with equal values is refused with the code 409. Rows that
            have None in one of the fields do not count.

    The class of the rows gets a __setattr__() that tells the index when a command changes a row."""
    declared: object = table
    if not isinstance(declared, dataclasses.Field):
        raise TypeError("an index needs a field of the same class, declared with zmqnet.table()")
    try:
        result = key(typing.cast(V, Column()))
    except TypeError as error:
        raise TypeError(FIELDS_ONLY) from error
    columns: list[typing.Any] = list(result) if type(result) is tuple else [result]
    if not columns or not all(type(column) is Column for column in columns):
        raise TypeError(FIELDS_ONLY)
    return Index(declared, columns, unique)
