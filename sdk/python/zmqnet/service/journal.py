# SPDX-License-Identifier: MIT
"""The writes that a command makes before its commit, and scans that do not see them.

A search must find the command's own changes, so it first puts and deletes keys in the store. A loop
that is already running must not notice that. Otherwise a read inside of the loop would change which
rows the loop visits, and a loop that inserts rows would never end."""

from .store import Records, SortedKeys, Store


class Journal:
    def __init__(self, store: Store) -> None:
        self._store = store
        self._changes: list[tuple[bytes, bytes | None]] = []  # each key, with its previous value

    def insert(self, key: bytes, value: bytes) -> None:
        """The key must not exist."""
        self._store.put(key, value)
        self._changes.append((key, None))

    def delete(self, key: bytes, value: bytes) -> None:
        """The key must exist. A running scan still yields the key, with `value`."""
        self._store.delete(key)
        self._changes.append((key, value))

    def scan(self, low: bytes, high: bytes, reverse: bool = False) -> Records:
        """As Store.scan(), but yields the keys that existed at the first step."""
        records = self._store.scan(low, high, reverse)
        changed: dict[bytes, bytes | None] = {}  # the original values of the changed keys ahead
        deleted = SortedKeys()  # those of them that existed
        read_n = len(self._changes)
        waiting = None  # from `records`, and not yet yielded
        while True:
            for key, value in self._changes[read_n:]:
                if low <= key < high and key not in changed:
                    changed[key] = value
                    if value is not None:
                        deleted.add(key)
            read_n = len(self._changes)
            waiting = waiting or next(records, None)
            while waiting and waiting[0] in changed:
                waiting = next(records, None)

            gone = changed and (deleted.last_below(high) if reverse else deleted.first_from(low))
            if gone and (not waiting or (gone > waiting[0] if reverse else gone < waiting[0])):
                record = gone, changed[gone] or b""
            elif waiting:
                record, waiting = waiting, None
            else:
                return
            low, high = (low, record[0]) if reverse else (record[0] + b"\0", high)
            yield record
