# SPDX-License-Identifier: MIT
"""`self` of a command or a query, and its commit."""

import typing

from .._answers import logger
from . import layout
from .catalog import Catalog
from .declarations import TableType, observers
from .definition import Definition
from .methods import Stamp, running
from .records import Field, is_transient
from .rows import Rows, check_sizes
from .store import Store
from .tables import BoundIndex, Table
from .transaction import Transaction, has_removed_fields
from .values import MISSING, Mismatch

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
    """One run of a command or a query. A query has no `stamp`."""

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

    def load(self, field: Field) -> object:
        text = self.store.get(layout.FIELD + field.key.encode()) or self.catalog.defaults[field.key]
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
