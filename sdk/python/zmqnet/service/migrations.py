# SPDX-License-Identifier: MIT
"""What a migration works on: the stored data as plain JSON, without the classes of any release.

A customer may skip releases, so a table or a field that a skipped release has added may be missing.
Each operation here therefore treats a missing table like an empty one."""

import collections.abc
import datetime
import inspect
import typing

from . import layout
from .annotations import Compiler, Use
from .catalog import parse_schema, split_row
from .declarations import TableType
from .loans import Loan, Loans, Place
from .methods import Duration, check_key, times_us
from .names import Kind, Names
from .plain import CONTAINERS, changed_text, check_plain
from .rows import check_sizes
from .schema import Fields
from .store import Store
from .values import AnyJson, Json, Mismatch, Type, dump, from_text, show

WRITES_PER_RELEASE = 64  # after so many writes, the replaced records are freed
Converter = typing.Callable[[typing.Any], typing.Any]
ANY: Type = [{"kind": "any"}]
ARGUMENTS_KEPT = "was changed after its function had returned. Use update() to change arguments"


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
        self.loans = Loans()
        self.names = Names()
        self.begin_with(self.schema["fields"])

    def begin_with(self, described: Fields) -> None:
        """Takes these types for those of the data, as it is now."""
        stored = described.items()
        self.fields: Fields = {name: field for name, field in stored if not is_table(field)}
        self.tables: Fields = {name: field for name, field in stored if is_table(field)}
        self.names.note_stored(Kind.FIELD, self.fields)
        self.names.note_stored(Kind.TABLE, self.tables)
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
    You can change rows and fields in place, as in a command, until the migration returns."""

    __slots__ = ("_store", "_chain", "_writes_n", "_loops", "_converting", "_failure")

    def __init__(self, store: Store, chain: Chain) -> None:
        self._store = store
        self._chain = chain
        self._writes_n = 0
        self._loops: list[tuple[bytes, set[bytes]]] = []  # each prefix, and the keys added since
        self._converting: set[str] = set()  # the functions whose work is being converted
        self._failure: tuple[BaseException | None, str] = (None, "")  # and the record to blame
        chain.loans.write = self._write

    @property
    def fields(self) -> StoredFields:
        """The ordinary fields. A field that no command has ever changed is absent."""
        return StoredFields(self)

    def table(self, name: str) -> StoredTable:
        """A table that does not exist is empty. Its name must occur in the data, in the class, or
        in a call of create_table(), rename_table() or drop_table() in any migration."""
        self._chain.note_use(check_name(name))
        names = self._chain.names
        if names.is_new(Kind.TABLE, name):
            rows_n = self._store.count(*layout.range_of(layout.table_prefix(name)))
            names.use(Kind.TABLE, name, rows_n > 0)
        return StoredTable(self, name)

    def work(self, function: str) -> StoredWork:
        """The stored timers or tasks of a function."""
        return StoredWork(self, check_name(function))

    def create_table(self, name: str, key: object = None) -> None:
        """Declares a table, and the type of its keys, as in `key=tuple[str, Decimal]`.

        Only keys that contain bytes, a Decimal, a datetime, a time or a timedelta need `key`,
        because they do not sort as their JSON does. It does nothing if the table exists with such
        keys. Raises TypeError if the table has rows with another encoding."""
        self._chain.names.declare(Kind.TABLE, check_name(name))
        type_ = ANY
        if key is not None:
            codec = Compiler(Use.KEY).compile(key, f"the key of {name}")
            type_ = TableType(name, name, codec, AnyJson()).key.type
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
        self._chain.names.declare(Kind.TABLE, name, new_name)
        if name == new_name or name not in tables:
            return
        if target and source:
            raise ValueError(f"{name} cannot be renamed, because the table {new_name} has rows")
        if not target:
            tables[new_name] = tables[name]
            self._chain.written_tables.discard(new_name)
            if name in self._chain.written_tables:
                self._chain.written_tables.add(new_name)
        self._chain.loans.rename_table(name, new_name)
        for key, record in self._scan(source._prefix):
            self._put(target._prefix + key[len(source._prefix) :], record)
            self._delete(key)
        del tables[name]

    def drop_table(self, name: str) -> None:
        """Deletes a table with its rows, if it exists."""
        self.table(name).clear()
        self._chain.tables.pop(name, None)
        self._chain.names.declare(Kind.TABLE, name)

    def _read(self, place: Place, text: bytes) -> Json:
        """The value of a record that has this text in the store."""
        loans = self._chain.loans
        if loan := loans.open.get(place.key):
            if loans.lend_again(loan):
                return loan.value
            text = loans.retire(loan)
        loans.lend(Loan(place, value := from_text(text), text))
        return value

    def _assign(self, place: Place, value: Json, old: bytes | None) -> None:
        try:
            text = changed_text(value, old) or old or b""
            self._chain.loans.check_not_reused(place, value)
            if text != old:
                self._write(place, text)
        except Mismatch as mismatch:
            raise mismatch.at(str(place))
        self._chain.loans.lend(Loan(place, value, text), is_assigned=True)

    def _write(self, place: Place, text: bytes) -> None:
        if place.key_text is None:
            return self._put(place.key, text)
        self._put(place.key, b"%b\n%b" % (place.key_text, text))
        self._chain.written_tables.add(place.name)
        if place.name not in self._chain.tables:
            self._chain.tables[place.name] = describe_table(ANY)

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
        self._chain.loans.end(key)
        self._store.delete(key)
        self._count_write()

    def _count_write(self) -> None:
        self._writes_n += 1
        if self._writes_n % WRITES_PER_RELEASE == 0:
            self._store.release_replaced()


def check_function(function: object, method: str) -> None:
    """Fails even if there is nothing to convert, so that a test without data finds the mistake."""
    if not callable(function):
        raise TypeError(f"{method}() needs a function, not {show(function)}")
    kinds = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
    if any(is_kind(function) for is_kind in kinds):
        raise TypeError(
            f"the function for {method}() is async or a generator, but a migration cannot wait. "
            "Make it a plain function"
        )


def is_true(result: object) -> bool:
    """A coroutine or an iterator is always true, so such a test would delete everything."""
    lazy = (collections.abc.Awaitable, collections.abc.Iterator, collections.abc.AsyncIterator)
    if type(result) is not bool and isinstance(result, lazy):
        if inspect.iscoroutine(result):
            result.close()
        raise TypeError("the test must be an ordinary function that returns True or False")
    return bool(result)


def check_result(result: Json, given: Json, text: bytes, noun: str) -> None:
    """Finds a function that returns something by accident, as `lambda row: row.pop("old")` does.
    `given` was its argument, and had the JSON `text`."""
    if result is None and given is not None:
        remedy = "delete_where()" if noun == "row" else "discard()"
        raise TypeError(
            f"the function has returned None. It must return the {noun}. To delete, use {remedy}"
        )
    if result is given or type(given) not in CONTAINERS:
        return
    items = given.values() if type(given) is dict else given
    if type(result) is not type(given) or id(result) in map(id, items):
        if given != from_text(text):
            raise TypeError(
                f"the function has changed its argument, but has returned {show(result)}. Return "
                f"the changed {noun}, or compute the result without changing the argument"
            )


def check_name(name: str) -> str:
    if type(name) is not str or not name:
        raise TypeError(f"a migration needs a stored name as a str, not {show(name)}")
    return name


class StoredFields(typing.MutableMapping[str, typing.Any]):
    """The ordinary fields of a service, in a migration."""

    __slots__ = ("_data", "_store")  # so that `fields.total = 1` fails, instead of storing nothing

    def __init__(self, data: StoredData) -> None:
        self._data = data
        self._store = data._store

    def _find(self, name: str) -> tuple[Place, bytes | None]:
        place = Place(layout.FIELD + check_name(name).encode(), name)
        text = self._store.get(place.key)
        self._data._chain.names.use(Kind.FIELD, name, text is not None)
        return place, text

    def __getitem__(self, name: str) -> typing.Any:
        place, text = self._find(name)
        if text is None:
            raise KeyError(name)
        return self._data._read(place, text)

    def __setitem__(self, name: str, value: typing.Any) -> None:
        place, old = self._find(name)
        self._data._assign(place, value, old)

    def __delitem__(self, name: str) -> None:
        place, text = self._find(name)
        self._forget(name)
        if text is None:
            raise KeyError(name)
        self._data._delete(place.key)

    def pop(self, name: str, /, *default: typing.Any) -> typing.Any:
        """Also frees the name of a field that no command has written."""
        value = super().pop(name, *default)
        self._forget(name)
        return value

    def _forget(self, name: str) -> None:
        self._data._chain.fields.pop(name, None)  # so that a later release may reuse the name
        self._data._chain.names.declare(Kind.FIELD, name)

    def __iter__(self) -> typing.Iterator[str]:
        return (key[1:].decode() for key, _ in self._data._scan(layout.FIELD))

    def __len__(self) -> int:
        return self._store.count(*layout.range_of(layout.FIELD))


class StoredTable(typing.MutableMapping[typing.Any, typing.Any]):
    """A table in a migration, sorted by key. A key with several parts is a tuple.

    Rows are read one at a time. A loop visits the rows that existed when it began, except for those
    that it has since deleted."""

    __slots__ = ("_data", "_store", "_name", "_prefix")

    def __init__(self, data: StoredData, name: str) -> None:
        self._data = data
        self._store = data._store
        self._name = name
        self._prefix = layout.table_prefix(name)

    def update(self, convert: Converter, /) -> None:  # type: ignore[override]
        """Replaces each row by convert(row). The function may change the row, and return it."""
        check_function(convert, "update")
        loans = self._data._chain.loans

        def visit(place: Place, text: bytes) -> None:
            if loan := loans.open.get(place.key):
                text = loans.retire(loan)
            row = convert(given := self._data._read(place, text))
            check_result(row, given, text, "row")
            # `text` is out of date if the row has been written or deleted meanwhile.
            record = self._store.get(place.key)
            self._data._assign(place, row, record and split_row(record)[1])

        self._visit(visit)

    def delete_where(self, test: typing.Callable[[typing.Any], object], /) -> None:
        """Deletes each row for which test(row) is true."""
        check_function(test, "delete_where")

        def visit(place: Place, text: bytes) -> None:
            if is_true(test(self._data._read(place, text))):
                self._data._delete(place.key)

        self._visit(visit)

    def clear(self) -> None:
        """Deletes all rows."""
        for key, _ in self._data._scan(self._prefix):
            self._data._delete(key)

    def items(self) -> typing.ItemsView[typing.Any, typing.Any]:
        """Each key with its row."""
        return StoredItems(self)

    def values(self) -> typing.ValuesView[typing.Any]:
        """Each row."""
        return StoredValues(self)

    def __contains__(self, key: object) -> bool:
        return self._store.get(self._encode(key)) is not None

    def __getitem__(self, key: typing.Any) -> typing.Any:
        if (record := self._store.get(encoded := self._encode(key))) is None:
            raise KeyError(key)
        key_text, text = split_row(record)
        return self._data._read(Place(encoded, self._name, key_text), text)

    def __setitem__(self, key: typing.Any, row: typing.Any) -> None:
        record = self._store.get(encoded := self._encode(key))
        key_text, old = split_row(record) if record else (dump(key), None)
        self._data._assign(Place(encoded, self._name, key_text), row, old)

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

    def _rows(self) -> typing.Iterator[tuple[Place, bytes]]:
        for key, record in self._data._scan(self._prefix):
            key_text, text = split_row(record)
            yield Place(key, self._name, key_text), text

    def _lent_rows(self) -> typing.Iterator[tuple[Place, Json]]:
        for place, text in self._rows():
            yield place, self._data._read(place, text)
            self._data._chain.loans.review(place.key)

    def _visit(self, visit: typing.Callable[[Place, bytes], None]) -> None:
        for place, text in self._rows():
            try:
                visit(place, text)
            except Exception as error:
                self._data._failure = error, str(place)
                raise


def key_of(text: bytes) -> Json:
    key = from_text(text)
    return tuple(key) if type(key) is list else key


class StoredItems(collections.abc.ItemsView[typing.Any, typing.Any]):
    """Reads each row only once, and needs no encoding of its key."""

    _mapping: StoredTable

    def __iter__(self) -> typing.Iterator[tuple[typing.Any, typing.Any]]:
        return ((key_of(place.key_text or b""), row) for place, row in self._mapping._lent_rows())


class StoredValues(collections.abc.ValuesView[typing.Any]):
    _mapping: StoredTable

    def __iter__(self) -> typing.Iterator[typing.Any]:
        return (row for _, row in self._mapping._lent_rows())


class StoredWork:
    """The timers or tasks of one function, in a migration. They keep their ids and due times."""

    __slots__ = ("_data", "_function")

    def __init__(self, data: StoredData, function: str) -> None:
        self._data = data
        self._function = function

    def update(self, convert: typing.Callable[[dict[str, typing.Any]], object], /) -> None:
        """Replaces the arguments of each call by convert(args). They are a dict, which lacks the
        arguments that the caller has left out."""
        check_function(convert, "update")

        def change(given: Json) -> Json:
            text = dump(given)
            check_result(args := convert(given), given, text, "arguments")
            if type(args) is not dict:
                raise TypeError(f"the function must return the arguments, not {show(args)}")
            return args

        self._replace(change, self._function, converts=True)

    def discard(self, test: typing.Callable[[dict[str, typing.Any]], object] | None = None) -> None:
        """Deletes all of the work, or only the calls for which test(args) is true."""
        if test is not None:
            check_function(test, "discard")
        else:
            self._data._chain.names.declare(Kind.FUNCTION, self._function)
        self._replace(lambda a: None if test is None or is_true(test(a)) else a, self._function)

    def rename(self, new_name: str) -> None:
        """Gives the work to the function with another name."""
        self._data._chain.names.declare(Kind.FUNCTION, self._function, check_name(new_name))
        self._check_idle(new_name)
        self._replace(lambda args: args, new_name)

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

    def _check_idle(self, function: str) -> None:
        """The end of a conversion replaces all work of its function, and would undo any change."""
        if function in self._data._converting:
            raise TypeError(
                f"the work of {function} cannot be changed during its own conversion. Do that "
                "after update() or discard() has returned"
            )

    def _body(self, args: Json) -> bytes:
        self._check_idle(self._function)
        if type(args) is not dict:
            raise TypeError(f"the arguments of {self._function} must be a dict, not {show(args)}")
        check_plain(args)
        return dump({"call": self._function, "args": args})

    def _replace(
        self, change: typing.Callable[[Json], Json], new_name: str, converts: bool = False
    ) -> None:
        """change(args) returns the new arguments, or None to discard the call."""
        self._check_idle(self._function)
        data, chain = self._data, self._data._chain
        bodies = data._store.read_work(self._function)
        chain.names.use(Kind.FUNCTION, self._function, bool(bodies))
        data._converting.add(self._function)
        try:
            for id in list(bodies):
                place = Place(b"", f"{self._function} ({id.decode(errors='replace')})")
                try:
                    call = from_text(bodies[id])
                    if (args := change(call.get("args", {}))) is None:
                        del bodies[id]
                        continue
                    call |= {"call": new_name, "args": args}
                    bodies[id] = changed_text(call, bodies[id]) or bodies[id]
                except Exception as error:
                    data._failure = error, str(place)
                    raise
                chain.loans.lend(Loan(place, args, dump(args), why_closed=ARGUMENTS_KEPT))
        finally:
            data._converting.remove(self._function)
        data._store.write_work(self._function, new_name, bodies, converts)
        data._store.release_replaced()
