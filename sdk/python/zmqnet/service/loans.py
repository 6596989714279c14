# SPDX-License-Identifier: MIT
"""The values that a migration may still change in place.

Each dict or list that a migration reads or assigns is a loan. An open loan is written back if it
has changed. A closed loan can no longer be stored, so a change of it fails the migration.

A command keeps its changed rows until its end, but a migration may change millions. So the loans
are written back whenever they exceed a budget, and those that the migration cannot reach any more
are forgotten. The next read of such a record decodes a new object. That must not change the result,
so a loan that shares an object with another loan is never handed out a second time either."""

import collections
import dataclasses
import gc
import itertools
import sys
import typing

from . import layout
from .plain import CONTAINERS, changed_text, parts_of
from .reachable import IMMUTABLE, UNREFERENCED, reference_counts
from .values import Json, Mismatch, dump, to_text

BUDGET_BYTES_MIN = 1 << 20
LOAN_OVERHEAD_BYTES = 800  # roughly the objects of a small row
RECENT_MAX = 3  # see Loans._age()
SMALL_BYTES_MAX = 1000
SHARERS_MAX = 16  # the loans that one object may keep in memory
INVALID_MAX = 1000  # the loans that are kept because the migration may still correct them

OUTDATED = (
    "was changed through an outdated value, because the record has been read again since. Change "
    "the value from the latest read"
)
EARLIER = "was changed through a value from an earlier migration. Read the record again"
CROWDED = (
    "has a list or a dict that is part of many records, and that was changed afterwards. Give each "
    "record a copy of its own, with copy.deepcopy()"
)


class Place(typing.NamedTuple):
    """Where a value is stored."""

    key: bytes  # in the store
    name: str  # of the table or the field
    key_text: bytes | None = None  # the JSON of a row's key

    def __str__(self) -> str:
        if self.key_text is None:
            return self.name
        return f"{self.name}[{self.key_text[:100].decode(errors='ignore')}]"


@dataclasses.dataclass(slots=True, eq=False)
class Loan:
    place: Place
    value: Json
    text: bytes  # the JSON that is stored
    why_closed: str = ""  # the error for a change, or "" if the loan is open
    is_shared: bool = False  # another loan has one of its objects
    has_ended: bool = False  # the record was replaced or deleted, so a change has no effect

    def size_bytes(self) -> int:
        """An estimate of its memory."""
        return LOAN_OVERHEAD_BYTES + 2 * len(self.text)


class Loans:
    """Of all migrations of one attempt."""

    write: typing.Callable[[Place, bytes], None]  # of the running migration

    def __init__(self) -> None:
        self.open: dict[bytes, Loan] = {}  # by the key in the store
        self._closed: list[Loan] = []
        self._recent: collections.deque[Loan] = collections.deque()  # see _age()
        self._assigned: dict[int, Loan] = {}  # by the id() of its value, unless that is read again
        # By the id() of an object: the last loan in which it was seen, and the object itself, so
        # that its id() is not reused. The loans in `_unseen` and `_recent` are not yet included.
        self._owners: dict[int, tuple[Loan, Json]] = {}
        self._unseen: list[Loan] = []
        self._bytes_until_release = BUDGET_BYTES_MIN

    def lend(self, loan: Loan, is_assigned: bool = False) -> None:
        """An open loan replaces the previous loan of its record."""
        self.end(loan.place.key)
        if type(loan.value) not in CONTAINERS:
            return
        if len(self._recent) == RECENT_MAX:
            self._age(self._recent.popleft())
        if self._bytes_until_release < 0:
            self._release()
        self._keep(loan)
        self._recent.append(loan)
        if is_assigned:
            self._assigned[id(loan.value)] = loan

    def lend_again(self, loan: Loan) -> bool:
        """Returns False if the value of this open loan must not be handed out again."""
        for one in itertools.chain(self._unseen, self._recent):
            if not one.has_ended:
                self._note_parts(one)
        self._unseen.clear()
        self._bytes_until_release -= sum(map(Loan.size_bytes, self._recent))
        self._recent.clear()
        self._assigned.pop(id(loan.value), None)
        return not loan.is_shared

    def end(self, key: bytes) -> None:
        if loan := self.open.pop(key, None):
            loan.has_ended = True
            self._assigned.pop(id(loan.value), None)

    def retire(self, loan: Loan) -> bytes:
        """Closes an open loan, so that its record can be lent again. Returns the stored JSON."""
        self._write_back(loan)
        loan.why_closed = OUTDATED
        self._closed.append(self.open.pop(loan.place.key))
        return loan.text

    def close_all(self) -> None:
        """At the end of a migration. A customer may run the next migration in another process, so
        that migration must not change the data through the values of this one."""
        for loan in [*self.open.values(), *self._closed]:
            self._write_back(loan)
            loan.why_closed = EARLIER
        self._closed += self.open.values()
        self.open.clear()

    def rename_table(self, name: str, new_name: str) -> None:
        prefix, new_prefix = layout.table_prefix(name), layout.table_prefix(new_name)
        for key in [key for key in self.open if key.startswith(prefix)]:
            loan = self.open.pop(key)
            loan.place = Place(new_prefix + key[len(prefix) :], new_name, loan.place.key_text)
            self.open[loan.place.key] = loan

    def check_not_reused(self, place: Place, value: Json) -> None:
        """Raises Mismatch if one object is filled and assigned again and again, because all of
        those records would end with its last contents."""
        loan = self._assigned.get(id(value))
        if not loan or loan.why_closed or loan.place.key == place.key:
            return
        if changed_text(value, loan.text):
            raise Mismatch(
                f"is the same object as {loan.place}, and has been changed since it was "
                "assigned there. Assign a new object to each record"
            )

    def review(self, key: bytes) -> None:
        """After the migration may have put the objects of another loan into this record."""
        if (loan := self.open.get(key)) and loan not in self._recent:
            self._unseen.append(loan)
            self._bytes_until_release -= LOAN_OVERHEAD_BYTES

    def _age(self, loan: Loan) -> None:
        """A loop has usually dropped a row a few loans later. To forget that row now is much faster
        than _release(). A large value stays, in case the loop looks it up for each row."""
        if loan.has_ended:
            return
        if not loan.why_closed and len(loan.text) <= SMALL_BYTES_MAX and is_private(loan):
            try:
                if to_text(loan.value) != loan.text:
                    self._write_back(loan)
                return self.end(loan.place.key)
            except Mismatch:
                pass  # the migration may still correct the value
        self._unseen.append(loan)
        self._bytes_until_release -= loan.size_bytes()

    def _keep(self, loan: Loan) -> None:
        if loan.why_closed:
            self._closed.append(loan)
        else:
            self.open[loan.place.key] = loan

    def _note_parts(self, loan: Loan) -> None:
        for id_, part in parts_of(loan.value).items():
            if known := self._owners.get(id_):
                other = known[0]
                if other is not loan and (other.is_shared or not other.has_ended):
                    loan.is_shared = other.is_shared = True
            self._owners[id_] = loan, part

    def _write_back(self, loan: Loan) -> None:
        try:
            if text := changed_text(loan.value, loan.text):
                if loan.why_closed:
                    raise Mismatch(loan.why_closed)
                self.write(loan.place, text)
                loan.text = text
        except Mismatch as mismatch:
            mismatch.at(str(loan.place))
            raise

    def _release(self) -> None:
        loans, invalid = [*self._closed, *self.open.values()], set[Loan]()
        for loan in loans:
            try:
                self._write_back(loan)
            except Mismatch:
                invalid.add(loan)
                if len(invalid) > INVALID_MAX:
                    raise
        for known in self._owners, self._recent, self._unseen:
            known.clear()
        holders = find_holders(loans)
        kept, watches = set(invalid), []
        for part, sharers in holders:
            if len(sharers) <= SHARERS_MAX or not invalid.isdisjoint(sharers):
                kept.update(sharers)
            else:  # such as a constant that each row gets. One loan takes the place of them all
                watches.append(Loan(sharers[0].place, part, dump(part), why_closed=CROWDED))
        self.open.clear()
        self._closed.clear()
        remaining = [*(loan for loan in loans if loan in kept), *watches]
        for loan in remaining:
            self._keep(loan)
        self._unseen += remaining
        self._assigned = {id_: loan for id_, loan in self._assigned.items() if loan in kept}
        # The budget grows with the loans that remain, so that the total time stays linear.
        self._bytes_until_release = max(BUDGET_BYTES_MIN, sum(map(Loan.size_bytes, remaining)))


def is_private(loan: Loan) -> bool:
    """Whether each object of the value has only one reference."""
    objects = [loan.value]
    while objects:
        if max(map(sys.getrefcount, objects)) > UNREFERENCED + 1:
            return False
        objects = [item for item in gc.get_referents(*objects) if type(item) not in IMMUTABLE]
    return True


def find_holders(loans: list[Loan]) -> list[tuple[Json, list[Loan]]]:
    """Each object of these loans that the migration can reach, with the loans that contain it.

    As in CPython's garbage collector, an object is held from outside if it has more references than
    the loans and their objects explain."""
    parts = [parts_of(loan.value) for loan in loans]
    ids = list(map(list, parts))
    objects = list(dict(itertools.chain.from_iterable(map(dict.items, parts))).values())
    del parts
    explained = collections.Counter(map(id, gc.get_referents(*objects)))
    explained.update(id(loan.value) for loan in loans)
    counts = reference_counts(objects)
    held: dict[int, Json] = {}
    for part, count in zip(objects, counts, strict=True):
        if count - explained.get(id(part), 0) > UNREFERENCED and id(part) not in held:
            held |= parts_of(part)
    sharers: dict[int, list[Loan]] = {id_: [] for id_ in held}
    for loan, own in zip(loans, ids, strict=True):
        for id_ in own:
            if id_ in sharers:
                sharers[id_].append(loan)
    return [(part, sharers[id_]) for id_, part in held.items()]
