# SPDX-License-Identifier: MIT
"""What the fields and tables of a service share during one call.

A record is decoded when the call first uses it. A command keeps the decoded objects, because it may
change them in place. At its end it encodes them again, and writes those that have changed. No
object outlives its call, so a failed command and a query cannot leave anything behind."""

import typing

from pydantic_core import from_json

from ..results import Refused
from . import foreign
from .catalog import Catalog, StoredIndex
from .reachable import have_one_owner
from .records import Record
from .store import Store
from .values import Codec, Json, Scope, Union, Violation, from_text


class NotYet(Exception):
    """This release cannot serve the call yet. A retry, or another replica, will."""


def has_removed_fields(codec: Codec) -> bool:
    if not codec.has_records:
        return False
    core = codec.core()
    if isinstance(core, Union):
        return any(map(has_removed_fields, core.members))
    return isinstance(core, Record) and bool(core.removed)


class Transaction(Scope):
    def __init__(self, store: Store, catalog: Catalog, is_writable: bool) -> None:
        self.extras = {}
        self.store = store
        self.catalog = catalog
        self.is_writable = is_writable
        # Checked at the commit, so that a command can swap the values of two rows.
        self.unique_checks: dict[bytes, tuple[StoredIndex, list[Json]]] = {}

    def decode(self, codec: Codec, text: bytes) -> typing.Any:
        """The value of a stored field, row or key. Raises Mismatch."""
        if not (codec.is_from_node and foreign.SUSPECT.search(text)):
            return codec.plan.read(text, self)
        foreign.check_no_tags(from_text(text))
        value = codec.plan.read(text, self)
        # Only the type says which digits are an int, and which are a float.
        foreign.check_integers(from_json(self._unchecked_text(codec, value)))
        return value

    def check_readable(self, codec: Codec, text: bytes) -> None:
        """Raises Mismatch for new JSON that decode() would refuse because of its origin."""
        if codec.is_from_node and foreign.SUSPECT.search(text):
            self.decode(codec, text)

    def changed_text(
        self, codec: Codec, value: object, old: bytes | None, is_replaced: bool
    ) -> bytes | None:
        """Encodes a value whose stored JSON is `old`. Returns None if the value has not changed.

        The comparison is with the original as this release would encode it. Otherwise, merely
        reading an old record would rewrite it, or would fail because of a newer constraint."""
        violation = None
        try:
            text = codec.plan.write(value, self)
        except Violation as error:
            violation, text = error, self._unchecked_text(codec, value)
        if text == old:
            return None
        if old is not None and not is_replaced and self.has_read_irregular and codec.has_records:
            if text == self._unchecked_text(codec, codec.plan.read(old, self)):
                return None
        if violation:
            raise violation
        self.check_readable(codec, text)
        return text

    def _unchecked_text(self, codec: Codec, value: object) -> bytes:
        self.checks_constraints = False
        try:
            return codec.plan.write(value, self)
        finally:
            self.checks_constraints = True

    def inherit_extras(self, new: object, old: object) -> None:
        """A new object that replaces a record keeps the fields that this release does not know. An
        object that was read from another record brings its own."""
        extras = self.extras.get(id(old))
        if extras and type(new) is type(old) and id(new) not in self.extras:
            self.extras[id(new)] = extras._replace(owner=new, fields=dict(extras.fields))

    def release_extras(self) -> None:
        """Forgets the unknown fields of the objects that nothing else refers to."""
        for id_ in reversed(list(self.extras)):  # an object is added after the objects in it
            if have_one_owner([self.extras[id_].owner]):
                del self.extras[id_]

    def check_unique(self) -> None:
        for key, (index, values) in self.unique_checks.items():
            try:
                index.check_unique(self.store, key, values)
            except Refused as duplicate:
                index.reject(self.store, duplicate)
