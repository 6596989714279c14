# SPDX-License-Identifier: MIT
"""The types of a service's tables and indexes, as its class declares them."""

import contextvars
import typing

from pydantic_core import from_json, to_json

from . import layout
from .records import Field, Record
from .values import MISSING, TEXT_KINDS, Codec, Json, Mismatch, Scope, Tuple, Type

ORDERED_KINDS = ("boolean", "integer", "number", "string", "enum", "flags", *TEXT_KINDS)
NUMBER_KINDS = ("integer", "number", "decimal")
FIELDS_ONLY = (
    "an index can only name fields of the row, as in `lambda job: (job.state, -job.priority)`. "
    "To index a computed value, store it in a field"
)


class Column:
    """Stands for a row, or a field of it, while the lambda of an index runs."""

    __slots__ = ("_path_", "_is_descending_")

    def __init__(self, path: tuple[str, ...] = (), is_descending: bool = False) -> None:
        self._path_ = path
        self._is_descending_ = is_descending

    def __getattr__(self, name: str) -> Column:
        if name.startswith("__"):
            raise AttributeError(name)
        return Column((*self._path_, name))

    def __getitem__(self, name: str) -> Column:
        if not isinstance(name, str):
            raise TypeError(FIELDS_ONLY)
        return Column((*self._path_, name))

    def __neg__(self) -> Column:
        return Column(self._path_, not self._is_descending_)

    def __bool__(self) -> bool:
        raise TypeError(FIELDS_ONLY)


def descending[T](field: T) -> T:
    """In the lambda of an index, this reverses the order of a field, as `-job.priority` does. A
    type checker also accepts it for strings and times."""
    return typing.cast(T, -typing.cast(Column, field))


class Part:
    """One part of the key of a table or an index."""

    def __init__(self, codec: Codec, where: str, is_descending: bool = False) -> None:
        kinds = [branch["kind"] for branch in codec.type if branch["kind"] != "null"]
        if len(kinds) != 1 or kinds[0] not in ORDERED_KINDS:
            raise TypeError(
                f"{where}: {codec.name} has no sort order. A key consists of numbers, strings, "
                "bytes, booleans, enums, times and UUIDs, each of which may be optional"
            )
        self.codec = codec
        self.is_descending = is_descending
        self.order = kinds[0] if kinds[0] in layout.ORDERS else ""
        self._is_number = kinds[0] in NUMBER_KINDS

    def encode(self, value: object, scope: Scope) -> bytes:
        """For a search. A value that violates a constraint is valid here, and finds nothing."""
        json: Json = value
        if value is not None and not (self._is_number and type(value) in (int, float)):
            json = self.codec.core().encode(value, scope)
        elif self.order == "number" and type(value) is int and abs(value) < 1e308:
            json = float(value) if float(value) == value else value  # a float has fewer digits
        return layout.encode_part(json, self.order, self.is_descending)


class TableType:
    def __init__(self, name: str, stored_name: str, key: Codec, row: Codec) -> None:
        self.name = name
        self.stored_name = stored_name
        self.prefix = layout.table_prefix(stored_name)
        self.key = key
        self.row = row
        self.type: Type = [{"kind": "table", "key": key.type, "item": row.type}]
        self.has_tuple_key = isinstance(key, Tuple)
        codecs = key.items if isinstance(key, Tuple) else [key]
        self.parts = [Part(codec, f"the key of {name}") for codec in codecs]
        self.indexed_paths: set[tuple[str, ...]] = set()  # from the row to each indexed field
        # How to notice that a command has changed an indexed field of a row: see notice_changes().
        # These are the paths from the row to each object that has such a field.
        self.watched_paths: set[tuple[str, ...]] = set()
        self.watched_classes: set[type] = set()  # of those objects
        self.has_unwatchable_rows = False  # a dict cannot report its changes

    def encode_key(self, key: object, scope: Scope) -> tuple[bytes, Json]:
        """Returns the sortable bytes, without the prefix of the table, and the JSON."""
        try:
            json = self.key.encode(key, scope)
            if not self.has_tuple_key:
                return layout.encode_part(json, self.parts[0].order), json
            pairs = zip(json, self.parts)
            return b"".join([layout.encode_part(item, part.order) for item, part in pairs]), json
        except Mismatch as mismatch:
            raise mismatch.at(f"in the table {self.name}, key")


class IndexType:
    def __init__(self, name: str, table: TableType, columns: list[Column], is_unique: bool) -> None:
        self.name = name
        self.table = table
        self.parts: list[Part] = []
        self.paths: list[list[Field]] = []  # for each part, the fields that lead to its value
        parts = [self._add_part(column) for column in columns]
        self.is_unique = is_unique
        # This identifies the index. It has no name, so renaming it in the class costs nothing.
        self.declaration = to_json(
            {"table": table.stored_name, "unique": is_unique, "parts": parts}
        )

    def _add_part(self, column: Column) -> Json:
        codec, path = self.table.row, []
        visited: list[Record] = []
        for depth, name in enumerate(column._path_):
            record = codec.core()
            if not isinstance(record, Record) or name not in record.fields:
                raise TypeError(f"{self.name}: {codec.name} has no field {name!r}. {FIELDS_ONLY}")
            if record in visited:  # the stored schema has no defaults for that level
                raise TypeError(
                    f"{self.name}: an index cannot follow {record.name} inside of itself. Copy "
                    "the value into a field of the row"
                )
            visited.append(record)
            if record.cls is dict:
                self.table.has_unwatchable_rows = True
            elif not issubclass(record.cls, tuple):
                self.table.watched_classes.add(record.cls)
                self.table.watched_paths.add(column._path_[:depth])
            codec = record.fields[name].codec
            path.append(record.fields[name])
        part = Part(codec, f"{self.name}, {'.'.join(column._path_)}", column._is_descending_)
        self.parts.append(part)
        self.paths.append(path)
        self.table.indexed_paths.add(column._path_)
        return {
            "path": [field.key for field in path],
            "defaults": [from_json(field.default or b"null") for field in path],
            "order": part.order,
            "descending": part.is_descending,
        }

    def project(self, row: object, scope: Scope) -> list[Json]:
        """For each part, the JSON of the row with only the field of that part. The other fields may
        still be invalid before the commit. Raises Mismatch."""
        return [project(row, path, part, scope) for path, part in zip(self.paths, self.parts)]


def member_of(owner: object, name: str) -> object:
    return owner.get(name, MISSING) if type(owner) is dict else getattr(owner, name, MISSING)


def project(value: object, path: list[Field], part: Part, scope: Scope) -> Json:
    if value is None:
        return None
    if not path:
        return part.codec.core().encode(value, scope)
    member = member_of(value, path[0].name)
    return {} if member is MISSING else {path[0].key: project(member, path[1:], part, scope)}


# Each running command has such a map. It leads from the id() of an object to the rows that contain
# the object. Each row has a function to call when the object changes.
observers: contextvars.ContextVar[dict[int, dict[object, typing.Callable[[], object]]] | None]
observers = contextvars.ContextVar("observers", default=None)


def notice_changes(cls: typing.Any) -> None:
    """Wraps __setattr__() of a class whose fields are indexed.

    A command must find its own changes through an index. Without this, each search would have to
    compare all rows that the command has read so far, so a loop would take quadratic time. The
    commit does not depend on it. The wrapper slows down every assignment, so it is installed only
    when a command first has more rows than it can compare."""
    if "__zmqnet_observed__" in vars(cls):
        return
    original = cls.__setattr__

    def __setattr__(self: object, name: str, value: object) -> None:
        original(self, name, value)
        if (known := observers.get()) and id(self) in known:
            for notify in known[id(self)].values():
                notify()

    cls.__setattr__ = __setattr__
    cls.__zmqnet_observed__ = True
