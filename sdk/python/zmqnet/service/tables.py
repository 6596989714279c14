# SPDX-License-Identifier: MIT
"""Tables, their indexes, and ranges of both."""

import base64
import dataclasses
import enum
import typing

from ..results import Refused, check_flags
from . import layout
from .declarations import FIELDS_ONLY, Column, IndexType, Part
from .rows import Row, Rows
from .transaction import NotYet
from .values import MISSING, TEXT_KINDS, Mismatch, show

BAD_CURSOR = 400
OTHER_KIND_OF_TIME = {layout.INSTANT: layout.LOCAL_TIME, layout.LOCAL_TIME: layout.INSTANT}


class Comparable(typing.Protocol):
    def __lt__(self, other: typing.Any, /) -> bool: ...


# This is any value of a key except None, so that a type checker rejects an optional bound.
Bound = typing.Union[Comparable, enum.Enum]


class Unbounded(enum.Enum):
    """The default of a bound. It is not None, because a None that comes from a missing setting
    would then make a purge delete every row."""

    UNBOUNDED = enum.auto()

    def __repr__(self) -> str:
        return self.name


UNBOUNDED = Unbounded.UNBOUNDED


@dataclasses.dataclass
class Span:
    """The keys from `low` up to `high`, in a table or in one of its indexes."""

    rows: Rows
    index: IndexType | None
    base: bytes  # the prefix of that table or index
    low: bytes
    high: bytes
    reverse: bool
    # As in Python itself, a time with a zone cannot be compared with a time without one. So no key
    # may start with one of these prefixes.
    incomparable: list[bytes]

    def count(self) -> int:
        self._prepare()
        return self.rows.txn.store.count(self.low, self.high)

    def scan(self) -> typing.Iterator[tuple[bytes, Row]]:
        self._prepare()
        yield from self.rows.scan(self.index, self.low, self.high, self.reverse)

    def values(self) -> typing.Iterator[typing.Any]:
        self._prepare()
        yield from self.rows.values(self.index, self.low, self.high, self.reverse)

    def after(self, cursor: str | None) -> Span:
        """A cursor comes from outside. Whatever it contains, it can only make the span smaller."""
        if cursor is None or cursor == "":
            return self
        try:
            key = self.base + TEXT_KINDS["bytes"].parse(cursor)
        except ValueError, TypeError:
            raise Refused(BAD_CURSOR, f"{show(cursor)} is not a cursor from page()") from None
        if self.reverse:
            return dataclasses.replace(self, high=max(self.low, min(self.high, key)))
        return dataclasses.replace(self, low=min(self.high, max(self.low, key + b"\0")))

    def _prepare(self) -> None:
        self.rows.sync(self.index)
        for prefix in self.incomparable:
            if not self.rows.txn.store.count(*layout.range_of(prefix)):
                continue
            _, row = next(self.rows.scan(self.index, *layout.range_of(prefix), False))
            raise TypeError(
                f"a bound in a search of {(self.index or self.rows.type).name} cannot be compared "
                f"with the stored times, such as that of {self.rows.name_of(row)}, because only "
                "one side has a time zone. Give all times a zone, as context().time has"
            )


def other_kind_of_time(encoded: bytes, part: Part) -> bytes | None:
    """If a key part is a time: the first byte of the times that it cannot be compared with."""
    if not part.is_descending:
        return OTHER_KIND_OF_TIME.get(encoded[:1])
    other = OTHER_KIND_OF_TIME.get(encoded[:1].translate(layout.INVERSION))
    return other and other.translate(layout.INVERSION)


class View[T]:
    """Rows, keys or items in sorted order. It reads them only as you iterate. len() counts them
    without reading them. A loop visits the rows that were selected when it began, except for those
    that it has since deleted or moved out of the range."""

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
        if type(limit) is not int or limit < 1:
            raise ValueError(f"the limit of a page must be at least 1, not {show(limit)}")
        items: list[T] = []
        last = b""
        for key, row in self._span.after(cursor).scan():
            if len(items) == limit:
                position = last[len(self._span.base) :]
                return items, base64.urlsafe_b64encode(position).decode().rstrip("=")
            items.append(self._read(row))
            last = key
        return items, None


class Range[K, V](View[V]):
    """The rows that range() has selected."""

    def __init__(self, span: Span) -> None:
        super().__init__(span, span.rows.value_of)

    def __iter__(self) -> typing.Iterator[V]:
        return self._span.values()

    def keys(self) -> View[K]:
        """The keys that these rows have in their table."""
        return View(self._span, self._span.rows.key_of)

    def items(self) -> View[tuple[K, V]]:
        """Each row with its key."""
        rows = self._span.rows
        return View(self._span, lambda row: (rows.key_of(row), rows.value_of(row)))


class Sorted[K, V]:
    """What a Table and an Index have in common."""

    def range(
        self,
        *prefix: object,
        gt: Bound = UNBOUNDED,
        ge: Bound = UNBOUNDED,
        lt: Bound = UNBOUNDED,
        le: Bound = UNBOUNDED,
        reverse: bool = False,
    ) -> Range[K, V]:
        """The rows whose key starts with the values of `prefix`, in sorted order.

        gt, ge, lt, le  bounds for the next part of the key: greater than, greater or equal, less
                        than, less or equal. With any bound, rows that have None there are left out.
        reverse         starts with the last row.

        Give a descending part as its plain value. Raises TypeError for a value of another type, and
        for a bound that is None."""
        rows, index, base = self._keys()
        name, parts = (index or rows.type).name, (index or rows.type).parts
        # Each value, whether it is a lower bound, and whether the range includes it.
        given = [(gt, True, False), (ge, True, True), (lt, False, False), (le, False, True)]
        bounds: list[tuple[object, bool, bool]] = [b for b in given if b[0] is not UNBOUNDED]
        if any(value is None for value, _, _ in bounds):
            raise TypeError(
                f"a bound in a search of {name} is None. To search without this bound, omit it"
            )
        check_flags(reverse=reverse)
        if bounds:
            bounds.insert(0, (None, True, False))  # "greater than None" leaves out those rows
        if len(prefix) + bool(bounds) > len(parts):
            raise TypeError(f"the key of {name} has only {len(parts)} parts")
        try:
            start = base + b"".join([p.encode(v, rows.txn) for v, p in zip(prefix, parts)])
            low, high, incomparable = start, layout.end_of(start), []
            for value, is_lower, is_inclusive in bounds:
                part = parts[len(prefix)]
                before = start + (encoded := part.encode(value, rows.txn))
                if other := other_kind_of_time(encoded, part):
                    incomparable.append(start + other)
                if is_lower != part.is_descending:
                    low = max(low, before if is_inclusive else layout.end_of(before))
                else:
                    high = min(high, layout.end_of(before) if is_inclusive else before)
        except Mismatch as mismatch:
            raise TypeError(f"a value in a search of {name}{mismatch}") from None
        return Range(Span(rows, index, base, low, max(low, high), reverse, incomparable))

    def first(
        self,
        *prefix: object,
        gt: Bound = UNBOUNDED,
        ge: Bound = UNBOUNDED,
        lt: Bound = UNBOUNDED,
        le: Bound = UNBOUNDED,
        reverse: bool = False,
    ) -> V | None:
        """Returns the first row that range() selects with the same arguments, or None.

        In a unique index it raises TypeError for None, because None does not identify a row."""
        index = self._keys()[1]
        # Otherwise the token None would sign a caller in as any user who has no token.
        if index and index.is_unique and any(value is None for value in prefix):
            raise TypeError(
                f"None does not identify a row of the unique index {index.name}, because any "
                "number of rows may have it. Check for None before the search"
            )
        return self.range(*prefix, gt=gt, ge=ge, lt=lt, le=le, reverse=reverse).first()

    def count(
        self,
        *prefix: object,
        gt: Bound = UNBOUNDED,
        ge: Bound = UNBOUNDED,
        lt: Bound = UNBOUNDED,
        le: Bound = UNBOUNDED,
    ) -> int:
        """Counts the rows that range() selects with the same arguments, without reading them."""
        return len(self.range(*prefix, gt=gt, ge=ge, lt=lt, le=le))

    def _keys(self) -> tuple[Rows, IndexType | None, bytes]:
        """The rows, the index unless this is a table, and the prefix of the keys."""
        raise NotImplementedError


UNBOUND = (
    "a table works only while its service runs a call. In a test, make the call through "
    "zmqnet.testing.Sandbox"
)


class Table[K, V](Sorted[K, V], typing.MutableMapping[K, V]):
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

    def _keys(self) -> tuple[Rows, IndexType | None, bytes]:
        return self._rows, None, self._rows.type.prefix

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


class Index[K, V](Sorted[K, V]):
    """The rows of a table, sorted by some of their fields. Rows that are equal in those fields are
    sorted by their keys. Declare it with index()."""

    def __init__(self, table: object, columns: list[Column], is_unique: bool) -> None:
        self._table = table  # what table() has returned
        self._columns = columns
        self._is_unique = is_unique

    def _keys(self) -> tuple[Rows, IndexType | None, bytes]:
        raise RuntimeError(UNBOUND)


class BoundIndex[K, V](Index[K, V]):
    def __init__(self, type_: IndexType, rows: Rows) -> None:
        self._type = type_
        self._rows = rows

    def __repr__(self) -> str:
        return f"<Index {self._type.name}>"

    def __getitem__(self, _key: object) -> typing.NoReturn:
        raise TypeError(
            f"an index is not a mapping. Use {self._type.name}.first(...) or range(...)"
        )

    def _keys(self) -> tuple[Rows, IndexType | None, bytes]:
        stored = self._rows.txn.catalog.indexes.get(self._type.declaration)
        if not stored or not stored.is_in_use:
            raise NotYet(f"the index {self._type.name} is still being built")
        return self._rows, self._type, stored.prefix


def index[K, V](
    table: Table[K, V], key: typing.Callable[[V], object], *, unique: bool = False
) -> Index[K, V]:
    """Declares an index in the class of a service:

    by_urgency = zmqnet.index(jobs, lambda job: (job.state, -job.priority))

    key     names one field of the row, or a tuple of fields. `-` or descending() reverses the order
            of a field. The function runs only once, here, so it cannot compute anything.
    unique  a command that leaves two rows with equal values is refused with the code 409. Rows that
            have None in one of the fields do not count.

    The class of the rows may get a __setattr__() that tells the index when a command changes a row.
    """
    check_flags(unique=unique)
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
