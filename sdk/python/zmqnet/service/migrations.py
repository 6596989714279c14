# SPDX-License-Identifier: MIT
"""What a migration works on: the stored data as plain JSON, without the classes of any release.

A customer may skip releases, so a table or a field that a skipped release has added may be missing.
Each operation here therefore treats a missing table like an empty one."""

import collections.abc
import datetime
import inspect
import math
import typing

from pydantic_core import to_json

from . import layout
from .annotations import Compiler, Use
from .catalog import parse_schema, split_row
from .declarations import TableType
from .methods import Duration, check_key, times_us
from .rows import check_sizes
from .schema import Fields
from .store import Store
from .values import AnyJson, Json, Mismatch, Type, dump, from_text, show

WRITES_PER_RELEASE = 64  # after so many writes, the replaced records are freed
SCALARS = frozenset((str, int, bool, type(None)))
Converter = typing.Callable[[typing.Any], typing.Any]
ANY: Type = [{"kind": "any"}]


def check_plain(value: object) -> None:
    """to_json() would also convert other values, in ways that the classes may not read."""
    items: typing.Iterable[tuple[object, object]] = ()
    if type(value) is dict:
        if not {str}.issuperset(map(type, value)):
            raise Mismatch("has a key that is not a str")
        items = value.items()
    elif type(value) is list or type(value) is tuple:
        items = enumerate(value)
    elif type(value) not in SCALARS and not (type(value) is float and math.isfinite(value)):
        raise Mismatch(
            f"is {show(value)}, which is not plain JSON. Convert it to the form in which it is "
            "stored, for example with str()"
        )
    for name, item in items:
        if type(item) not in SCALARS:
            try:
                check_plain(item)
            except Mismatch as mismatch:
                raise mismatch.at(f"[{name!r}]")


def changed_text(value: Json, old: bytes | None) -> bytes | None:
    """The JSON to store, or None if the old text has the same value and can stay."""
    check_plain(value)
    text = dump(value)
    return None if old and (text == old or text == to_json(from_text(old))) else text


def is_table(field: Json) -> bool:
    return bool(field["type"][0]["kind"] == "table")


def describe_table(key: Type, item: Type = ANY) -> Json:
    return {"type": [{"kind": "table", "key": key, "item": item}], "optional": True}


def encoding_of(key: Type) -> list[str]:
    """Equal for two types of keys if the same JSON gives the same bytes."""
    orders = ["" if order == "number" else order for order in layout.orders_of(key)]
    return orders if any(orders) else []


class Chain:
    """What the migrations of one attempt share with each other and with the validation. The stored
    schema stays the old one until the end, so the changes to its tables are noted here."""

    def __init__(self, schema_text: bytes | None) -> None:
        self.schema_text = schema_text
        self.schema: Json = parse_schema(schema_text or b"null") or {"fields": {}}
        self.version = 0  # of the last migration that has run
        self.begin_with(self.schema["fields"])

    def begin_with(self, described: Fields) -> None:
        """Takes these types for those of the data, as it is now."""
        stored = described.items()
        self.fields: Fields = {name: field for name, field in stored if not is_table(field)}
        self.tables: Fields = {name: field for name, field in stored if is_table(field)}
        self.written_tables: set[str] = set()  # whose rows may no longer have the described type
        self._old_tables = dict(self.tables)
        self._opened: set[int] = set()  # the id() of the description of each table that was used

    def note_use(self, name: str) -> None:
        if name in self.tables:
            self._opened.add(id(self.tables[name]))

    def sources(self, own_tables: set[str]) -> list[tuple[str, Json]]:
        """Each written table of the class, with each old table from which its rows may have been
        copied: the one that had its name, and those that a migration has used and given up."""
        given_up = self._opened - {id(self.tables.get(name)) for name in own_tables}
        return [
            (name, old)
            for name in sorted(self.written_tables & own_tables)
            for old_name, old in self._old_tables.items()
            if old_name == name or id(old) in given_up
        ]


class StoredData:
    """The argument of a migration: all data of the service, as plain JSON under its stored names.

    Nothing is added or left out. A field that a row has never had is absent, whatever its default.
    Each read returns a new copy, so a change takes effect only when you assign or return it."""

    def __init__(self, store: Store, chain: Chain) -> None:
        self._store = store
        self._chain = chain
        self._writes_n = 0
        self._loops: list[tuple[bytes, set[bytes]]] = []  # each prefix, and the keys added since
        self._failure: tuple[BaseException | None, str] = (
            None,
            "",
        )  # and the record that caused it

    @property
    def fields(self) -> StoredFields:
        """The ordinary fields. A field that no command has ever changed is absent."""
        return StoredFields(self)

    def table(self, name: str) -> StoredTable:
        """A table that does not exist is empty, and the first write creates it."""
        self._chain.note_use(check_name(name))
        return StoredTable(self, name)

    def work(self, function: str) -> StoredWork:
        """The stored timers or tasks of a function."""
        return StoredWork(self, check_name(function))

    def create_table(self, name: str, key: object = None) -> None:
        """Declares the type of a table's keys, as in `key=datetime` or `key=tuple[str, Decimal]`.

        Only keys that contain bytes, a Decimal, a datetime, a time or a timedelta need this,
        because they do not sort as their JSON does. It does nothing if the table exists with such
        keys. Raises TypeError if the table has rows with another encoding."""
        type_ = ANY
        if key is not None:
            codec = Compiler(Use.KEY).compile(key, f"the key of {name}")
            type_ = TableType(check_name(name), name, codec, AnyJson()).key.type
        known = self._chain.tables.get(name)
        if known and encoding_of(known["type"][0]["key"]) == encoding_of(type_):
            return
        if self.table(name):
            raise TypeError(
                f"the table {name} has rows whose keys are encoded in another way. Create a table "
                "with another name, copy the rows, drop the old table, and rename the new one"
            )
        self._chain.tables[name] = describe_table(type_)

    def rename_table(self, name: str, new_name: str) -> None:
        """Does nothing if the table has no rows. Raises ValueError if both tables have rows."""
        source, target, tables = self.table(name), self.table(new_name), self._chain.tables
        if name == new_name or name not in tables:
            return
        if target and source:
            raise ValueError(f"{name} cannot be renamed, because the table {new_name} has rows")
        if not target:
            tables[new_name] = tables[name]
            self._chain.written_tables.discard(new_name)
            if name in self._chain.written_tables:
                self._chain.written_tables.add(new_name)
        for key, record in self._scan(source._prefix):
            self._put(target._prefix + key[len(source._prefix) :], record)
            self._delete(key)
        del tables[name]

    def drop_table(self, name: str) -> None:
        """Deletes a table with its rows, if it exists."""
        self.table(name).clear()
        self._chain.tables.pop(name, None)

    def _scan(self, prefix: bytes) -> typing.Iterator[tuple[bytes, bytes]]:
        """Yields the records that existed at the first step and still do. Each step has a Scan of
        its own, because the record to which a Scan points may be freed in between."""
        low, high = layout.range_of(prefix)
        added: set[bytes] = set()
        self._loops.append(loop := (prefix, added))
        try:
            while found := next(self._store.scan(low, high), None):
                low = found[0] + b"\0"
                if found[0] not in added:
                    yield found
        finally:
            self._loops = [other for other in self._loops if other is not loop]

    def _put(self, key: bytes, record: bytes) -> None:
        check_sizes(len(key), len(record))
        for prefix, added in self._loops:
            if key.startswith(prefix) and self._store.get(key) is None:
                added.add(key)
        self._store.put(key, record)
        self._count_write()

    def _delete(self, key: bytes) -> None:
        self._store.delete(key)
        self._count_write()

    def _count_write(self) -> None:
        self._writes_n += 1
        if self._writes_n % WRITES_PER_RELEASE == 0:
            self._store.release_replaced()


def is_true(result: object) -> bool:
    """A coroutine or a generator is always true, so such a test would delete everything."""
    if inspect.iscoroutine(result) or inspect.isgenerator(result):
        result.close()
        raise TypeError("the test must be an ordinary function that returns True or False")
    return bool(result)


def check_name(name: str) -> str:
    if type(name) is not str or not name:
        raise TypeError(f"a migration needs a stored name as a str, not {show(name)}")
    return name


class StoredFields(typing.MutableMapping[str, typing.Any]):
    """The ordinary fields of a service, in a migration."""

    def __init__(self, data: StoredData) -> None:
        self._data = data
        self._store = data._store

    def __getitem__(self, name: str) -> typing.Any:
        if (text := self._store.get(layout.FIELD + check_name(name).encode())) is None:
            raise KeyError(name)
        return from_text(text)

    def __setitem__(self, name: str, value: typing.Any) -> None:
        key = layout.FIELD + check_name(name).encode()
        try:
            if text := changed_text(value, self._store.get(key)):
                self._data._put(key, text)
        except Mismatch as mismatch:
            raise mismatch.at(name)

    def __delitem__(self, name: str) -> None:
        if self._store.get(key := layout.FIELD + check_name(name).encode()) is None:
            raise KeyError(name)
        self._data._delete(key)
        self._data._chain.fields.pop(name, None)  # so that a later release may reuse the name

    def pop(self, name: str, /, *default: typing.Any) -> typing.Any:
        """Also frees the name of a field that no command has written."""
        value = super().pop(name, *default)
        self._data._chain.fields.pop(name, None)
        return value

    def __iter__(self) -> typing.Iterator[str]:
        return (key[1:].decode() for key, _ in self._data._scan(layout.FIELD))

    def __len__(self) -> int:
        return self._store.count(*layout.range_of(layout.FIELD))


class StoredTable(typing.MutableMapping[typing.Any, typing.Any]):
    """A table in a migration, sorted by key. A key with several parts is a tuple.

    Rows are read one at a time. A loop visits the rows that existed when it began, except for those
    that it has since deleted."""

    def __init__(self, data: StoredData, name: str) -> None:
        self._data = data
        self._store = data._store
        self._name = name
        self._prefix = layout.table_prefix(name)

    def update(self, convert: Converter, /) -> None:  # type: ignore[override]
        """Replaces each row by convert(row). The function may change the row in place."""
        if not callable(convert):
            raise TypeError("update() needs a function that returns the new row")

        def visit(key: bytes, key_text: bytes, old: bytes) -> None:
            row = convert(original := from_text(old))
            if row is None and original is not None:
                raise TypeError(
                    "the function has returned None. It must return the row. To delete rows, use "
                    "delete_where()"
                )
            self._write(key, key_text, row, old)

        self._visit(visit)

    def delete_where(self, test: typing.Callable[[typing.Any], object], /) -> None:
        """Deletes each row for which test(row) is true."""

        def visit(key: bytes, _key_text: bytes, text: bytes) -> None:
            if is_true(test(from_text(text))):
                self._data._delete(key)

        self._visit(visit)

    def clear(self) -> None:
        """Deletes all rows."""
        for key, _ in self._data._scan(self._prefix):
            self._data._delete(key)

    def items(self) -> typing.ItemsView[typing.Any, typing.Any]:
        """Each key with a copy of its row."""
        return StoredItems(self)

    def __getitem__(self, key: typing.Any) -> typing.Any:
        if (record := self._store.get(self._encode(key))) is None:
            raise KeyError(key)
        return from_text(split_row(record)[1])

    def __setitem__(self, key: typing.Any, row: typing.Any) -> None:
        record = self._store.get(encoded := self._encode(key))
        try:
            key_text, old = split_row(record) if record else (dump(key), None)
            self._write(encoded, key_text, row, old)
        except Mismatch as mismatch:
            raise mismatch.at(f"{self._name}[{show(key)}]")

    def __delitem__(self, key: typing.Any) -> None:
        if self._store.get(encoded := self._encode(key)) is None:
            raise KeyError(key)
        self._data._delete(encoded)

    def __iter__(self) -> typing.Iterator[typing.Any]:
        return (key_of(split_row(record)[0]) for _, record in self._data._scan(self._prefix))

    def __len__(self) -> int:
        return self._store.count(*layout.range_of(self._prefix))

    def __repr__(self) -> str:
        return f"<StoredTable {self._name}>"

    def _encode(self, key: Json) -> bytes:
        known = self._data._chain.tables.get(self._name)
        try:
            check_plain(key)
            orders = layout.orders_of(known["type"][0]["key"]) if known else []
            return self._prefix + layout.encode_stored_key(key, orders)
        except Mismatch as mismatch:
            raise mismatch.at(f"a key of {self._name}")

    def _write(self, key: bytes, key_text: bytes, row: Json, old: bytes | None) -> None:
        if text := changed_text(row, old):
            self._data._put(key, b"%b\n%b" % (key_text, text))
            chain = self._data._chain
            chain.written_tables.add(self._name)
            if self._name not in chain.tables:
                chain.tables[self._name] = describe_table(ANY)

    def _visit(self, visit: typing.Callable[[bytes, bytes, bytes], None]) -> None:
        for key, record in self._data._scan(self._prefix):
            key_text, text = split_row(record)
            try:
                visit(key, key_text, text)
            except Exception as error:
                self._data._failure = (
                    error,
                    f"{self._name}[{key_text[:100].decode(errors='ignore')}]",
                )
                raise


def key_of(text: bytes) -> Json:
    key = from_text(text)
    return tuple(key) if type(key) is list else key


class StoredItems(collections.abc.ItemsView[typing.Any, typing.Any]):
    """Reads each row only once, and needs no encoding of its key."""

    _mapping: StoredTable

    def __iter__(self) -> typing.Iterator[tuple[typing.Any, typing.Any]]:
        for _, record in self._mapping._data._scan(self._mapping._prefix):
            key_text, text = split_row(record)
            yield key_of(key_text), from_text(text)


class StoredWork:
    """The timers or tasks of one function, in a migration. They keep their ids and due times."""

    def __init__(self, data: StoredData, function: str) -> None:
        self._data = data
        self._function = function

    def update(self, convert: typing.Callable[[dict[str, typing.Any]], object], /) -> None:
        """Replaces the arguments of each call by convert(args). They are a dict, which lacks the
        arguments that the caller has left out."""

        def change(call: Json) -> Json:
            if type(args := convert(call.get("args", {}))) is not dict:
                raise TypeError(f"the function must return the arguments, not {show(args)}")
            return {**call, "args": args}

        self._replace(change, self._function, converts=True)

    def discard(self, test: typing.Callable[[dict[str, typing.Any]], object] | None = None) -> None:
        """Deletes all of the work, or only the calls for which test(args) is true."""

        def change(call: Json) -> Json:
            return call if test and not is_true(test(dict(call.get("args", {})))) else None

        self._replace(change, self._function)

    def rename(self, new_name: str) -> None:
        """Gives the work to the function with another name."""
        self._replace(lambda call: {**call, "call": new_name}, check_name(new_name))

    def set_timer(
        self, key: str | None, when: datetime.datetime | Duration, args: dict[str, typing.Any]
    ) -> None:
        """Adds a timer for this command, as zmqnet.set_timer() does. `args` is plain JSON."""
        key = None if key is None else check_key(key)
        delay_us, time_us = times_us(when, "the delay of a timer")
        self._data._store.set_timer(key, delay_us, time_us, self._function, self._body(args))

    def enqueue(self, args: dict[str, typing.Any]) -> str:
        """Adds a task for this function, and returns its id. `args` is plain JSON."""
        return self._data._store.enqueue(self._function, self._body(args))

    def _body(self, args: Json) -> bytes:
        if type(args) is not dict:
            raise TypeError(f"the arguments of {self._function} must be a dict, not {show(args)}")
        check_plain(args)
        return dump({"call": self._function, "args": args})

    def _replace(
        self, change: typing.Callable[[Json], Json], new_name: str, converts: bool = False
    ) -> None:
        store = self._data._store
        bodies = store.read_work(self._function)
        for id in list(bodies):
            try:
                if (call := change(from_text(bodies[id]))) is None:
                    del bodies[id]
                else:
                    bodies[id] = changed_text(call, bodies[id]) or bodies[id]
            except Exception as error:
                self._data._failure = error, f"{self._function} ({id.decode(errors='replace')})"
                raise
        store.write_work(self._function, new_name, bodies, converts)
        store.release_replaced()
