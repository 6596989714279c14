# SPDX-License-Identifier: MIT
"""The rows of one table that a call has used.

Only the commit encodes, checks and writes rows. Before that, a search updates only the keys that it
is about to read (see Rows.sync()). So a read cannot change what the command commits."""

import functools
import operator
import typing

from .. import _native as lib
from . import reachable
from .catalog import StoredIndex, split_row
from .declarations import IndexType, TableType, member_of, notice_changes, observers
from .journal import Journal
from .transaction import Transaction, has_removed_fields
from .values import MISSING, Json, Mismatch, dump, from_text

POLLED_MAX = 32  # see Rows._poll()
BUDGET_BYTES_MIN = 4 << 20  # of rows that a command reads before it forgets any
ROW_OVERHEAD_BYTES = 600  # roughly the objects of a small row
UNREAD: typing.Any = object()


class Row:
    """A key of a table, during one call."""

    __slots__ = (
        "key",
        "key_text",
        "stored",
        "value",
        "is_replaced",
        "was_deleted",
        "was_changed",
        "is_listed",
        "moved",
    )

    def __init__(self, key: bytes, record: bytes | None) -> None:
        self.key = key  # without the prefix of the table
        self.key_text = b""  # its JSON
        self.stored: bytes | None = None  # the JSON that the row had when the call began
        self.value: typing.Any = MISSING  # MISSING: there is no such row. UNREAD: not decoded yet
        self.is_replaced = False  # the command has set or deleted the row
        self.was_deleted = False  # at any time during the command
        self.was_changed = False  # _release() has seen a change, and need not look again
        self.is_listed = record is not None  # the store has the key now
        # For each index in which sync() has moved the row: its entry now, if it has one.
        self.moved: dict[StoredIndex, bytes | None] | None = None
        if record is not None:
            self.key_text, self.stored = split_row(record)
            self.value = UNREAD

    def size_bytes(self) -> int:
        """An estimate of its memory."""
        return ROW_OVERHEAD_BYTES + 2 * (len(self.key) + len(self.stored or b""))


class Rows:
    """A query keeps no rows, so its scans need little memory."""

    def __init__(self, type_: TableType, txn: Transaction, is_writable: bool) -> None:
        self.type = type_
        self.txn = txn
        self._is_writable = is_writable
        self._rows: dict[bytes, Row] = {}
        self._journal = Journal(txn.store)
        self._unlisted: set[bytes] = set()  # the rows that were set or deleted since sync()
        # For each index that the command has searched: the rows that may have moved since.
        self._dirty: dict[IndexType, set[bytes]] = {}
        # After the first such search: the rows that _poll() compares, the last used at the end.
        # Each has its indexed values, or None if they are unknown.
        self._polled: dict[bytes, list[object] | None] = {}
        self._bytes_until_release = BUDGET_BYTES_MIN
        # Counts the calls of sync() that have not returned. One of them can end in a
        # RecursionError, which the command may catch.
        self._unfinished_n = 0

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
        if self._is_writable or self.txn.extras:
            self._bytes_until_release -= row.size_bytes()
            if self._bytes_until_release < 0:
                self._release()
        if self._is_writable:
            self._rows[key] = row
        return row

    def key_of(self, row: Row) -> typing.Any:
        try:
            return self.txn.decode(self.type.key, row.key_text)
        except Mismatch as mismatch:
            raise mismatch.at_stored(f"a stored key of {self.type.name}")

    def value_of(self, row: Row) -> typing.Any:
        if row.value is UNREAD:
            try:
                row.value = self.txn.decode(self.type.row, row.stored or b"")
            except Mismatch as mismatch:
                raise mismatch.at_stored(f"the stored {self.name_of(row)}")
            if self._dirty:
                self._polled[row.key] = self._indexed_values(row)
        elif self._dirty:
            self._polled[row.key] = self._polled.pop(row.key, None)
        return row.value

    def assign(self, row: Row, value: object) -> None:
        """MISSING deletes the row."""
        if not self._is_writable:
            raise TypeError(f"{self.type.name} is read-only here. Only a command can change it")
        if value is MISSING:
            row.was_deleted = True
        elif row.value is MISSING:
            try:
                check_sizes(len(self.type.prefix) + len(row.key), 0)
            except Mismatch as mismatch:
                raise mismatch.at(self.name_of(row))
        elif has_removed_fields(self.type.row):
            self.txn.inherit_extras(value, self.value_of(row))
        row.value, row.is_replaced = value, True
        self._unlisted.add(row.key)
        if self._dirty:
            self._polled.pop(row.key, None)
            self._polled[row.key] = None

    # ---- searching ----

    def scan(
        self, index: IndexType | None, low: bytes, high: bytes, reverse: bool
    ) -> typing.Iterator[tuple[bytes, Row]]:
        """Yields the key in the store and the Row, for each row that is in the range at the first
        step. It skips the rows that the command has since deleted, or moved out of the range. Call
        sync() first. A Row is valid only until the next call of at()."""
        source = self._journal if self._is_writable else self.txn.store
        for key, record in source.scan(low, high, reverse):
            row = self.at(record) if index else self.at(key[len(self.type.prefix) :], record)
            if row.value is MISSING:
                continue
            if index and row.value is not UNREAD:
                entry = self._current_entry(row, index)
                if entry is None or not low <= entry < high:
                    continue
            yield key, row

    def values(
        self, index: IndexType | None, low: bytes, high: bytes, reverse: bool
    ) -> typing.Iterator[typing.Any]:
        """As value_of() for each Row of scan(). A query keeps no rows, so it makes a Row only to
        name it in an error, or to count the memory of unknown fields."""
        txn, codec, prefix = self.txn, self.type.row, self.type.prefix
        if self._is_writable or codec.is_from_node:
            for _, row in self.scan(index, low, high, reverse):
                yield self.value_of(row)
            return
        read = codec.plan.read
        for key, record in txn.store.scan(low, high, reverse):
            if index:
                key = prefix + record
                if not (record := txn.store.get(key) or b""):
                    continue
            try:
                value = UNREAD if txn.extras else read(record.partition(b"\n")[2], txn)
            except Mismatch:
                value = UNREAD
            yield self.value_of(self.at(key[len(prefix) :], record)) if value is UNREAD else value

    def sync(self, index: IndexType | None) -> None:
        """Updates the keys of the table, or those of an index, to match the command's changes."""
        if not self._rows:
            return
        self._unfinished_n += 1
        if index:
            self._sync_index(index)
        else:
            self._sync_table()
        self._unfinished_n -= 1

    def _sync_table(self) -> None:
        for key in sorted(self._unlisted):
            row = self._rows[key]
            if row.is_listed != (row.value is not MISSING):
                change = self._journal.delete if row.is_listed else self._journal.insert
                change(self.type.prefix + key, b"")  # nobody reads it, because `_rows` has the row
                row.is_listed = not row.is_listed
        self._unlisted.clear()

    def _sync_index(self, index: IndexType) -> None:
        stored = self.txn.catalog.indexes[index.declaration]
        if not self._dirty:
            self._polled = dict.fromkeys(self._rows)
        if index not in self._dirty:
            self._dirty[index] = set(self._rows)
        self._poll()
        for key in sorted(self._dirty[index]):
            row = self._rows.get(key)
            if not row or row.value is UNREAD:
                continue
            if key not in self._polled:  # because it may contain new objects
                self._observe(row)
            if row.moved and stored in row.moved:
                before = row.moved[stored]
            else:
                before = entry_if_any(stored, values_in(stored, parse_if_any(row.stored)), key)
            after = self._current_entry(row, index)
            if before == after:
                continue
            if before:
                self._journal.delete(before, key)
            if after:
                self._journal.insert(after, key)
            row.moved = {**(row.moved or {}), stored: after}
        self._dirty[index] = set()

    def _poll(self) -> None:
        """A command must find its own changes through an index. So each search compares the indexed
        fields of the rows that the command has used. To keep a loop from taking quadratic time, the
        older rows report their changes instead, if they can. The commit depends on neither."""
        excess = 0 if self.type.has_unwatchable_rows else len(self._polled) - POLLED_MAX
        for number, (key, old) in enumerate(list(self._polled.items())):
            row = self._rows[key]
            new = self._polled[key] = self._indexed_values(row)
            if old is None or not all(map(operator.is_, old, new)):
                mark_dirty(self._dirty, key)
            if number < excess:
                del self._polled[key]
                self._observe(row)

    def _indexed_values(self, row: Row) -> list[object]:
        return [functools.reduce(member_of, path, row.value) for path in self.type.indexed_paths]

    def _observe(self, row: Row) -> None:
        known = observers.get()
        assert known is not None
        for cls in self.type.watched_classes:
            notice_changes(cls)
        notify = functools.partial(mark_dirty, self._dirty, row.key)
        for path in self.type.watched_paths if row.value is not UNREAD else ():
            owner = functools.reduce(member_of, path, row.value)
            if owner is not None and owner is not MISSING:
                known.setdefault(id(owner), {})[self.type, row.key] = notify

    def _current_entry(self, row: Row, index: IndexType) -> bytes | None:
        if row.value is MISSING:
            return None
        stored = self.txn.catalog.indexes[index.declaration]
        try:
            values = stored.values_of_parts(index.project(row.value, self.txn))
        except Mismatch:
            return None
        return entry_if_any(stored, values, row.key)

    # ---- forgetting ----

    def _release(self) -> None:
        """Forgets the unchanged rows to which the command no longer refers, because a scan would
        otherwise keep the whole table in memory. Such a row is decoded again if it is used again.
        """
        for row in list(self._rows.values()):
            if not (row.is_replaced or row.was_changed or row.moved) and self._let_go_of(row):
                del self._rows[row.key]
                self._polled.pop(row.key, None)
                for keys in self._dirty.values():
                    keys.discard(row.key)
        self.txn.release_extras()
        # The budget grows with the rows that remain, so that the total time stays linear.
        kept_bytes = sum(map(Row.size_bytes, self._rows.values()))
        kept_bytes += ROW_OVERHEAD_BYTES * len(self.txn.extras)
        self._bytes_until_release = max(BUDGET_BYTES_MIN, kept_bytes)

    def _let_go_of(self, row: Row) -> bool:
        """Returns False if the row must be kept."""
        if row.value is UNREAD or row.value is MISSING:
            return True
        try:
            if self.txn.changed_text(self.type.row, row.value, row.stored, False) is not None:
                row.was_changed = True
                return False
        except Mismatch, RecursionError:  # the command may still correct the row
            return False
        ids, known = reachable.private_ids([row.value], self.txn.extras), observers.get() or {}
        for id_ in ids or ():
            known.pop(id_, None)
        return ids is not None

    # ---- writing ----

    def commit(self) -> None:
        if self._unfinished_n:
            raise RuntimeError(f"it has caught an error that left {self.type.name} inconsistent")
        for row in self._rows.values():
            try:
                if row.value is not UNREAD:
                    self._write(row)
            except Mismatch as mismatch:
                raise mismatch.at(self.name_of(row))

    def _write(self, row: Row) -> None:
        store, key, text = self.txn.store, self.type.prefix + row.key, None
        if row.value is not MISSING:
            changed = self.txn.changed_text(self.type.row, row.value, row.stored, row.is_replaced)
            text = changed or row.stored
        if text is None:
            if row.is_listed:
                store.delete(key)
        elif text != row.stored or row.was_deleted:
            check_sizes(len(key), len(row.key_text) + 1 + len(text))
            self.txn.check_readable(self.type.key, row.key_text)
            store.put(key, b"%b\n%b" % (row.key_text, text))
        indexes = self.txn.catalog.indexes_of.get(self.type.stored_name)
        if indexes and (text != row.stored or row.moved):
            before, after = parse_if_any(row.stored), parse_if_any(text)
            for index in indexes:
                try:
                    self._update_index(index, row, before, after)
                except Mismatch as mismatch:
                    index.reject(
                        store, mismatch if index.is_in_use else mismatch.at(self.name_of(row))
                    )

    def _update_index(self, index: StoredIndex, row: Row, before: Json, after: Json) -> None:
        old, new = values_in(index, before), values_in(index, after)
        moved = row.moved or {}
        if are_same_values(old, new) and index not in moved:
            return
        original, entry = entry_if_any(index, old, row.key), None
        if new:
            index.check_size(new_key := index.key_of(new), row.key)
            entry = new_key + row.key
            if entry != original and index.must_be_unique(new):
                self.txn.unique_checks[new_key] = (index, new)
        present = moved.get(index, original)
        if present and present != entry:
            self.txn.store.delete(present)
        if entry and present != entry:
            self.txn.store.put(entry, row.key)

    def name_of(self, row: Row) -> str:
        return f"{self.type.name}[{row.key_text[:100].decode(errors='ignore')}]"


def are_same_values(old: list[Json], new: list[Json]) -> bool:
    """This also compares the classes, because False == 0 although their keys differ."""
    return old == new and list(map(type, old)) == list(map(type, new))


def parse_if_any(text: bytes | None) -> Json:
    return MISSING if text is None else from_text(text)


def values_in(index: StoredIndex, json: Json) -> list[Json]:
    """Empty if there is no row."""
    return [] if json is MISSING else index.values_of(json)


def entry_if_any(index: StoredIndex, values: list[Json], row_key: bytes) -> bytes | None:
    """A row has no entry if the index cannot contain one of its values, such as NaN. That is
    possible before the commit, and while the index is being built."""
    try:
        entry = index.key_of(values) + row_key if values else None
    except Mismatch:
        return None
    return entry if entry and len(entry) <= lib.RECORD_KEY_MAX else None


def mark_dirty(dirty: dict[IndexType, set[bytes]], key: bytes) -> None:
    for keys in dirty.values():
        keys.add(key)


def check_sizes(key_bytes: int, value_bytes: int) -> None:
    if key_bytes > lib.RECORD_KEY_MAX:
        raise Mismatch(f"has a key of {key_bytes} bytes, but the limit is {lib.RECORD_KEY_MAX}")
    if value_bytes > lib.RECORD_VALUE_MAX:
        raise Mismatch(
            f"has {value_bytes} bytes as JSON, but the limit of a record is 1 MiB. "
            "Store its items as rows of a zmqnet.Table"
        )
