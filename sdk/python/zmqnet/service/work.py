# SPDX-License-Identifier: MIT
"""The stored timers and tasks, which together are called work.

An item of work is a stored call. It has one record under its id, and one entry in a queue. There is
a queue for each state and function, sorted by due time. So a function that is busy or missing never
blocks the items of another function, and items that are not due cost nothing.

    PENDING or SUSPECT --> RUNNING --> deleted
             ^              |   |
             '--------------'   '--> SUSPENDED, until an operator retries or discards it

  1. RUNNING is committed before an attempt starts. So the next leader can count an attempt that has
     killed its process. Such an attempt is called lost.
  2. A crash loses all attempts that are running, and not only the one that caused it. So an item
     that is lost repeatedly becomes a SUSPECT, and only one suspect runs at a time.
  3. A change of state does not change the size of the records, except for the text of an error. So
     the queues keep draining while the store is full."""

from __future__ import annotations

import dataclasses
import datetime
import heapq
import itertools
import typing

from pydantic_core import from_json, to_json

from . import layout
from .store import Store
from .values import Json, Mismatch, format_time

TIMER, PERIODIC, TASK = KINDS = ("timer", "periodic", "task")
NOUNS = {TIMER: "timer", PERIODIC: "periodic command", TASK: "task"}
PENDING, SUSPECT, RUNNING, SUSPENDED = "p", "q", "r", "s"
# The results of an attempt. POSTPONED does not count, as for a call that needs another release.
DONE, FAILED, POSTPONED = "done", "failed", "postponed"

SECOND_US = 1_000_000
TIMER_ATTEMPTS = 5
LOSSES_OF_SUSPECT = 2
LOSSES_MAX = 5
BACKOFF_MAX_US = 3600 * SECOND_US
POSTPONEMENT_US = 10 * SECOND_US
TIME_MAX_US = 2**53 - 1  # in the year 2255; Node.js cannot represent a later time exactly
CALL_BYTES_MAX = 256 << 10
ERROR_CHARACTERS_MAX = 400
BATCH_MAX = 256  # items in one transaction or one reply
BATCH_BYTES = 256 << 10  # a batch ends with the call that exceeds this
REPORTS_MAX = 20
LOST = "its process has died, or has lost the leadership, during the attempt"
NOT_STORED = "it has failed while the store was full, so only the log of the replica says why"

Function = tuple[str, str]  # a kind of work, and the name of a command or a task


@dataclasses.dataclass
class Item:
    id: str
    kind: str
    name: str
    call: bytes  # JSON, as a client would send it
    due_us: int
    state: str = PENDING
    serial: int = 0  # orders equal due times, and tells a timer from its replacement
    term: int = 0  # in which its last attempt has started
    failures: int = 0
    losses: int = 0
    error: str = ""  # of the last failure

    def entry(self) -> bytes:
        place = self.due_us.to_bytes(8, "big") + self.serial.to_bytes(8, "big")
        return queue_prefix(self.state, (self.kind, self.name)) + place

    def why(self) -> str:
        if self.losses >= LOSSES_MAX or (self.losses and not self.error):
            return LOST
        return self.error or (NOT_STORED if self.failures else "")


def queue_prefix(state: str, function: Function) -> bytes:
    return layout.QUEUE + f"{state}{function[0]} {function[1]}\0".encode()


def due_of(entry: bytes) -> int:
    return int.from_bytes(entry[-16:-8], "big")


def to_us(time: datetime.datetime) -> int:
    return (time - layout.EPOCH) // layout.MICROSECOND


def time_text(time_us: int) -> str:
    return format_time(layout.EPOCH + time_us * layout.MICROSECOND)


# ---- records ----


def find(store: Store, id: str) -> Item | None:
    record = store.get(layout.WORK + id.encode())
    if record is None:
        return None
    header, error, call = record.split(b"\n", 2)
    kind, name, state, *numbers = header.decode().split(" ")
    due_us, serial, term, failures, losses = map(int, numbers)
    why = from_json(error)
    return Item(id, kind, name, call, due_us, state, serial, term, failures, losses, why)


def read(store: Store, id: bytes) -> Item:
    """`id` is the value of an entry in a queue."""
    item = find(store, id.decode())
    assert item
    return item


def write(store: Store, item: Item) -> None:
    numbers = (
        f"{item.due_us:016} {item.serial:016} {item.term:016} {item.failures:04} {item.losses}"
    )
    header = f"{item.kind} {item.name} {item.state} {numbers}".encode()
    store.put(layout.WORK + item.id.encode(), b"\n".join((header, to_json(item.error), item.call)))
    store.put(item.entry(), item.id.encode())


def add(store: Store, item: Item) -> None:
    """Replaces any item with the same id. Raises Mismatch before it writes anything."""
    if len(item.call) > CALL_BYTES_MAX:
        raise Mismatch(
            f"has {len(item.call)} bytes of arguments, but the limit is 256 KiB. Store the data in "
            "a table, and pass its key",
            f"the {item.kind} {item.name}",
        )
    if item.due_us > TIME_MAX_US:
        raise Mismatch("must be due before the year 2255", f"the {item.kind} {item.name}")
    if old := find(store, item.id):
        delete(store, old)
    item.due_us = max(item.due_us, 0)
    item.serial = int(store.get(layout.LAST_SERIAL) or 0) + 1
    store.put(layout.LAST_SERIAL, b"%016d" % item.serial)
    write(store, item)


def delete(store: Store, item: Item) -> None:
    store.delete(layout.WORK + item.id.encode())
    store.delete(item.entry())


def move(store: Store, item: Item, state: str, due_us: int) -> None:
    store.delete(item.entry())
    item.state = SUSPECT if state == PENDING and item.losses >= LOSSES_OF_SUSPECT else state
    item.due_us = due_us
    write(store, item)


def queues(store: Store, state: str) -> typing.Iterator[tuple[Function, bytes]]:
    """The function and the first entry of each queue that is not empty."""
    low, high = layout.range_of(layout.QUEUE + state.encode())
    while first := next(store.scan(low, high), None):
        kind, name = first[0][2:-17].decode().split(" ")
        yield (kind, name), first[0]
        low = layout.end_of(first[0][:-16])


def due_range(state: str, function: Function, now_us: int) -> tuple[bytes, bytes]:
    prefix = queue_prefix(state, function)
    return prefix, prefix + (now_us + 1).to_bytes(8, "big")


# ---- periodic commands ----


def add_periodic(store: Store, name: str, due_us: int) -> None:
    call = to_json({"call": name, "args": {}})
    add(store, Item(f"{PERIODIC}:{name}", PERIODIC, name, call, due_us))


def declare_periodic(
    store: Store, intervals_us: dict[str, int], announced: set[str], now_us: int
) -> None:
    """`intervals_us` are those of the leader's release. A periodic command keeps its due time
    while any member has `announced` it, so a rolling deploy does not restart its interval."""
    for name, interval_us in intervals_us.items():
        item = find(store, f"{PERIODIC}:{name}")
        is_on_schedule = item and not item.term and item.state == PENDING
        if not item or (is_on_schedule and item.due_us > now_us + interval_us):
            add_periodic(store, name, now_us + interval_us)
    for key, _ in store.scan(*layout.range_of(layout.WORK + f"{PERIODIC}:".encode())):
        item = read(store, key[1:])
        if item.name not in announced and item.name not in intervals_us:
            delete(store, item)


def finish_timer(store: Store, item: Item, intervals_us: dict[str, int], now_us: int) -> int | None:
    """Returns the next due time of a periodic command, which does not make up for missed runs."""
    if item.kind != PERIODIC:
        delete(store, item)
        return None
    interval_us = intervals_us[item.name]
    start_us = item.due_us if item.due_us + interval_us > now_us else now_us
    add_periodic(store, item.name, start_us + interval_us)
    return start_us + interval_us


# ---- attempts ----


def backoff_us(attempts_n: int) -> int:
    return min(SECOND_US << (attempts_n - 1), BACKOFF_MAX_US)


def outcome_of(claim: Json, result: str, error: str = "") -> Json:
    """The report of an attempt, for settle(). `claim` is from claim_due()."""
    text = error[:ERROR_CHARACTERS_MAX].encode(errors="replace").decode()
    return {
        **{key: claim[key] for key in ("id", "serial", "term")},
        "result": result,
        "error": text,
    }


def settle(store: Store, outcome: Json, attempts: dict[Function, int], now_us: int) -> Item | None:
    """Returns the item if it is now suspended. A success counts even if a former leader reports it.
    A failure counts only while its attempt is the current one, so it cannot count twice."""
    item = find(store, outcome["id"])
    if not item or item.serial != outcome["serial"]:
        return None
    if outcome["result"] == DONE:
        delete(store, item)
        return None
    if item.state != RUNNING or item.term != outcome["term"]:
        return None
    item.error = outcome["error"] or item.error
    if outcome["result"] == POSTPONED:
        move(store, item, PENDING, now_us + POSTPONEMENT_US)
        return None
    item.failures += 1
    item.losses = 0  # it has ended without killing its process
    if item.failures < attempts.get((item.kind, item.name), TIMER_ATTEMPTS):
        move(store, item, PENDING, now_us + backoff_us(item.failures))
        return None
    move(store, item, SUSPENDED, now_us)
    return item


def recover(store: Store, held: set[int], term: int, now_us: int) -> list[Item]:
    """Requeues the RUNNING items whose serials the leader's scheduler does not hold. Returns those
    that are suspended instead. An item of the leader's own term was never started, or was stopped
    by a shutdown, so that attempt does not count."""
    suspended = []
    for entry, id in store.scan(*layout.range_of(layout.QUEUE + RUNNING.encode())):
        if int.from_bytes(entry[-8:], "big") in held:
            continue
        item = read(store, id)
        is_lost = item.term != term
        item.losses += is_lost
        if item.losses >= LOSSES_MAX:
            move(store, item, SUSPENDED, now_us)
            suspended.append(item)
        elif is_lost and (item.kind == TASK or item.losses >= LOSSES_OF_SUSPECT):
            move(store, item, PENDING, now_us + backoff_us(item.losses))
        else:  # an ordinary failover keeps the order of the timers
            move(store, item, PENDING, item.due_us)
    return suspended


def report_suspensions(items: list[Item]) -> list[str]:
    """For the log of the replica."""
    texts = [
        f"the {NOUNS[item.kind]} {item.name} ({item.id}) is suspended: {item.why()}"
        for item in items[:REPORTS_MAX]
    ]
    if len(items) > REPORTS_MAX:
        texts.append(f"{len(items) - REPORTS_MAX} further timers or tasks are suspended")
    return texts


def due_items(
    store: Store, state: str, slots: dict[Function, int], now_us: int
) -> typing.Iterator[Item]:
    """The earliest first, and no more of each function than it has free `slots`."""
    scans = [
        itertools.islice(store.scan(*due_range(state, function, now_us)), slots.get(function, 0))
        for function, _ in queues(store, state)
    ]
    return (read(store, id) for _, id in heapq.merge(*scans, key=lambda pair: pair[0][-16:]))


def claim_due(
    store: Store, slots: dict[Function, int], takes_suspect: bool, term: int, now_us: int
) -> list[Json]:
    """Marks one batch of due items as RUNNING, and takes their `slots`."""
    batch = list(itertools.islice(due_items(store, SUSPECT, slots, now_us), int(takes_suspect)))
    claims: list[Json] = []
    size = 0
    for item in batch or itertools.islice(due_items(store, PENDING, slots, now_us), BATCH_MAX):
        claim = {"id": item.id, "serial": item.serial, "term": term, "kind": item.kind}
        claim.update(name=item.name, attempt=item.failures + 1, is_suspect=item.state == SUSPECT)
        if item.kind == TASK:
            claim["call"] = item.call.decode()
            slots[TASK, item.name] -= 1
        claims.append(claim)
        item.term = term
        move(store, item, RUNNING, item.due_us)
        size += len(to_json(claim)) + len(item.call)
        if size > BATCH_BYTES:
            break
    return claims


def next_due_us(store: Store, slots: dict[Function, int], takes_suspect: bool) -> int | None:
    states = (PENDING, SUSPECT) if takes_suspect else (PENDING,)
    firsts = (pair for state in states for pair in queues(store, state))
    return min((due_of(entry) for function, entry in firsts if slots.get(function)), default=None)


# ---- for operators ----

STATE_NAMES = {SUSPENDED: "suspended", RUNNING: "running", PENDING: "pending", SUSPECT: "pending"}


def describe(item: Item) -> Json:
    return {
        "id": item.id,
        "kind": item.kind,
        "call": item.name,
        "args": from_json(item.call)["args"],
        "state": STATE_NAMES[item.state],
        "due": time_text(item.due_us),
        "failures": item.failures,
        "error": item.why(),
    }


def items_in_order(store: Store) -> list[Item]:
    items = [read(store, id) for _, id in store.scan(*layout.range_of(layout.QUEUE))]
    return sorted(items, key=lambda item: (item.due_us, item.serial))


def backlog(store: Store, now_us: int) -> list[Json]:
    """The lengths of the queues of each function. It reads no items."""
    rows: dict[Function, Json] = {}
    for state, state_name in STATE_NAMES.items():
        for function, first in queues(store, state):
            empty = {"pending": 0, "due": 0, "running": 0, "suspended": 0, "late_us": 0}
            row = rows.setdefault(function, {"kind": function[0], "call": function[1], **empty})
            row[state_name] += store.count(*layout.range_of(queue_prefix(state, function)))
            if state in (PENDING, SUSPECT):
                row["due"] += store.count(*due_range(state, function, now_us))
                row["late_us"] = max(row["late_us"], now_us - due_of(first))
    return [rows[function] for function in sorted(rows)]


def select(store: Store, states: str, name: str | None, after: bytes = b"") -> list[Item]:
    """One batch of the items in `states`, whose entries are above `after`. With a `name`, only the
    items of that function."""
    batch: list[Item] = []
    size = 0
    for state in sorted(states):
        for function, _ in queues(store, state):
            low, high = layout.range_of(queue_prefix(state, function))
            if name not in (None, function[1]) or high <= after:
                continue
            for _, id in store.scan(max(low, after + b"\0"), high):
                batch.append(read(store, id))
                size += len(batch[-1].call) + len(to_json([batch[-1].id, batch[-1].error]))
                if len(batch) == BATCH_MAX or size > BATCH_BYTES:
                    return batch
    return batch


def resume(store: Store, item: Item, now_us: int) -> None:
    """Gives a suspended item all of its attempts again."""
    item.failures, item.losses, item.error = 0, 0, ""
    move(store, item, PENDING, now_us)
