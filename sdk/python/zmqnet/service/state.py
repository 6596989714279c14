# SPDX-License-Identifier: MIT
"""`self` of a command or a query, and what a migration needs for removed fields."""

from __future__ import annotations

import typing

from pydantic_core import to_json

from .._answers import logger
from . import layout
from .annotations import Compiler, Use
from .catalog import Catalog
from .declarations import TableType, observers
from .definition import Definition, compile_table, is_table
from .methods import Stamp, running
from .records import Field, is_transient
from .rows import Rows, check_sizes
from .schema import MIGRATE, Merger, Misfit
from .store import Store
from .tables import BoundIndex, Table
from .transaction import Transaction, has_removed_fields
from .values import MISSING, AnyJson, Json, Mismatch

T = typing.TypeVar("T")

LARGE_FIELD_BYTES = 16 << 10
LARGE_FIELD = (
    "%s.%s has grown to %d KiB. It is one record, so each call that uses it reads all of it, and "
    "each change rewrites all of it. Commands will fail when it reaches 1 MiB. Move its items to a "
    "zmqnet.Table, as the guide on changing a service shows"
)


class StateClass:
    """Two subclasses of the program's class, whose fields are read from the store on first use."""

    def __init__(self, definition: Definition) -> None:
        self.definition = definition
        self.warned_bytes: dict[str, int] = {}  # by field
        self.removed_types: dict[tuple[int, str], tuple[Json, typing.Any]] = {}  # a cache
        cls = definition.cls
        members: dict[str, object] = {
            "__slots__": ("_zmqnet_call",) + (() if cls.__dictoffset__ else ("__dict__",)),
            "__module__": cls.__module__,
            "__qualname__": cls.__qualname__,
            **{name: LazyField(field) for name, field in definition.fields.items()},
            **{name: table_property(type_) for name, type_ in definition.tables.items()},
            **{name: index_property(name) for name in definition.indexes},
        }
        self.writable = type(cls)(cls.__name__, (cls,), members)
        self.read_only = type(cls)(cls.__name__, (cls,), {**members, "__setattr__": refuse_change})


class LazyField:
    """Has no __set__(), so an assigned or loaded value in the instance's __dict__ hides it."""

    def __init__(self, field: Field) -> None:
        self._field = field

    def __get__(self, state: typing.Any, owner: type | None = None) -> typing.Any:
        if state is None:
            return self
        value = vars(state)[self._field.name] = state._zmqnet_call.load(self._field)
        return value


def table_property(type_: TableType) -> property:
    def refuse(_state: object, _value: object) -> None:
        raise TypeError(f"the table {type_.name} cannot be replaced. Use its clear() and update()")

    return property(lambda state: Table(state._zmqnet_call.rows_of(type_)), refuse)


def index_property(name: str) -> property:
    def get(state: typing.Any) -> object:
        call: Call = state._zmqnet_call
        type_ = call.definition.indexes[name]
        return BoundIndex(type_, call.rows_of(type_.table))

    return property(get)


def refuse_change(_state: object, name: str, _value: object) -> None:
    raise TypeError(f"a query cannot assign to {name}. Only a command can change the state")


class Call(Transaction):
    """One run of a command, a query or a migration. A query has no `stamp`."""

    def __init__(
        self, classes: StateClass, store: Store, catalog: Catalog, stamp: Stamp | None
    ) -> None:
        super().__init__(store, catalog, stamp is not None)
        self.stamp = stamp
        self.classes = classes
        self.definition = classes.definition
        self.state: typing.Any = object.__new__(classes.writable if stamp else classes.read_only)
        object.__setattr__(self.state, "_zmqnet_call", self)
        self._loaded: dict[str, tuple[bytes, object]] = {}  # by field: its JSON and its value
        self._tables: dict[str, Rows] = {}
        running.set(self)
        if self.definition.indexes:
            observers.set({})

    def end(self) -> None:
        """Breaks the cycles, so that the decoded objects do not wait for the garbage collector."""
        self.state = None
        self._tables = {}

    def rows_of(self, type_: TableType) -> Rows:
        if not (rows := self._tables.get(type_.name)):
            rows = self._tables[type_.name] = Rows(type_, self, self.is_writable)
        return rows

    def stored_text(self, key: str) -> bytes:
        return self.store.get(layout.FIELD + key.encode()) or self.catalog.defaults[key]

    def load(self, field: Field) -> object:
        text = self.stored_text(field.key)
        try:
            value = self.decode(field.codec, text)
        except Mismatch as mismatch:
            raise mismatch.at_stored(f"the stored {field.name}")
        self._loaded[field.name] = (text, value)
        return value

    def commit(self) -> None:
        """Writes what has changed. Raises Mismatch, or Refused for a unique index."""
        for name, value in vars(self.state).items():
            if field := self.definition.fields.get(name):
                self._write(field, value)
            elif not is_transient(self.definition.cls, name):
                raise Mismatch(f"is not a field of {self.definition.name}", name)
        for rows in self._tables.values():
            rows.commit()
        self.check_unique()

    def _write(self, field: Field, value: object) -> None:
        if has_removed_fields(field.codec):
            if field.name not in self._loaded:
                self.load(field)
            self.inherit_extras(value, self._loaded[field.name][1])
        old, original = self._loaded.get(field.name, (None, MISSING))
        try:
            text = self.changed_text(field.codec, value, old, value is not original)
            if text is None:
                return
            if len(text) > LARGE_FIELD_BYTES:
                check_sizes(0, len(text))
                self._warn_of_size(field.name, len(text))
        except Mismatch as mismatch:
            raise mismatch.at(field.name)
        self.store.put(layout.FIELD + field.key.encode(), text)

    def _warn_of_size(self, name: str, size: int) -> None:
        if size >= 2 * self.classes.warned_bytes.get(name, 0):
            self.classes.warned_bytes[name] = size
            logger.warning(LARGE_FIELD, self.definition.name, name, size >> 10)

    # ---- removed fields ----

    def removed_field(self, owner: object, name: str) -> Json:
        """Its description in the stored schema."""
        if owner is self.state:
            stored = self.catalog.schema["fields"]
            removed = {key: stored[key] for key in stored.keys() - self.definition.described.keys()}
        else:
            removed = extras.removed if (extras := self.extras.get(id(owner))) else {}
        if name not in removed:
            others = f"only {', '.join(removed)}" if removed else "nor any other"
            raise LookupError(
                f"this {type(owner).__name__} has no removed field {name!r}, {others}. A removed "
                "field is one that is stored, but that the class does not have"
            )
        return removed[name]

    def reader_of(self, stored: Json, name: str, annotation: object) -> typing.Any:
        """A Codec or a TableType that reads a removed field as `annotation`."""
        key = (id(stored), repr(annotation))
        if key not in self.classes.removed_types:
            compiler, reader = Compiler(Use.STORED), None
            if is_table(annotation):
                reader = compile_table(compiler, annotation, name, name, name)
            result = reader or compiler.compile(annotation, name)
            if stored["type"][0]["kind"] == "table" or not isinstance(result, AnyJson):
                merger = Merger(compiler.records, is_migrating=True)
                try:
                    merger.type(stored["type"], result.type, name)
                except Misfit as misfit:
                    why = (
                        str(misfit)
                        .removesuffix(f". {MIGRATE}")
                        .replace("this release", "that type")
                    )
                    raise TypeError(f"give removed() the type that {name} had: {why}") from None
                merger.bind()
            self.classes.removed_types[key] = (stored, result)  # which keeps the id() unique
        return self.classes.removed_types[key][1]


def running_call(function: str) -> Call:
    call: Call | None = running.get(None)
    if not call:
        raise RuntimeError(f"zmqnet.{function}() works only while a service runs a call")
    return call


@typing.overload
def removed(owner: object, name: str, as_type: type[T]) -> T:
    ...


@typing.overload
def removed(owner: object, name: str, as_type: object = ...) -> typing.Any:
    ...


def removed(owner: object, name: str, as_type: object = typing.Any) -> typing.Any:
    """Reads a field that is stored, but that the class no longer has. It is meant for migrations.

    owner    `self`, or a row or other object that was read from the state.
    name     the stored name of the field.
    as_type  the type that the field had. Without it, the result is plain JSON. A table needs its
             type, as in `zmqnet.Table[int, OldJob]`.

    An object that lacks the field gives its default. That includes the objects that this release
    has created. Changes to the result are not stored.

    Raises LookupError if there is no such removed field."""
    call = running_call("removed")
    stored = call.removed_field(owner, name)
    reader = call.reader_of(stored, name, as_type)
    if isinstance(reader, TableType):
        return Table(Rows(reader, call, is_writable=False))
    if owner is call.state:
        text = call.stored_text(name)
    else:
        text = to_json(call.extras[id(owner)].fields.get(name, stored.get("default")))
    try:
        return call.decode(reader, text)
    except Mismatch as mismatch:
        raise mismatch.at(f"the removed field {name}")


def delete_removed(owner: object, name: str) -> None:
    """In a migration, this deletes the data of a field or a table that the class no longer has.
    The arguments are those of removed(). The name stays reserved for its old type."""
    call = running_call("delete_removed")
    if not call.is_migration:
        raise RuntimeError(
            "only a migration may call zmqnet.delete_removed(), because until then a rollback "
            "needs the data"
        )
    stored = call.removed_field(owner, name)
    if owner is not call.state:
        call.extras[id(owner)].fields.pop(name, None)
        return
    prefixes = [index.prefix for index in call.catalog.indexes_of.get(name, ())]
    for prefix in layout.table_prefix(name), *prefixes:
        for key, _ in call.store.scan(prefix, layout.end_of(prefix)):
            call.store.delete(key)
    if stored["type"][0]["kind"] != "table":
        call.store.delete(layout.FIELD + name.encode())
