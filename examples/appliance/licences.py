# SPDX-License-Identifier: MIT
"""The data of the licence server, and its rules. Every machine has a copy of the data."""

from dataclasses import dataclass
from datetime import datetime
from typing import Annotated

from pydantic import Field

import zmqnet

LEASE_SECONDS = 30
PURGE_BATCH = 1000  # rows per transaction, because other commands wait meanwhile
PAGE = 1000

Name = Annotated[str, Field(min_length=1, max_length=200)]
Seats = Annotated[int, Field(ge=0, le=1000)]
Rows = Annotated[int, Field(ge=100, le=1_000_000)]


@dataclass
class Licence:
    seats: int


@dataclass
class Lease:
    product: str
    seat: int
    holder: str
    renewed: datetime
    seconds: int  # the holder must renew the lease within this time, or stop using the product


@dataclass
class Event:
    number: int
    time: datetime
    action: str
    product: str
    holder: str


@dataclass
class Usage:
    product: str
    seats: int
    used: int


@dataclass
class Settings:
    audit_rows: int
    waiting_since: datetime | None  # no seat is granted for LEASE_SECONDS after this time


@dataclass
class Licences:
    licences: zmqnet.Table[str, Licence] = zmqnet.table()
    leases: zmqnet.Table[tuple[str, int], Lease] = zmqnet.table()
    by_holder = zmqnet.index(leases, lambda lease: (lease.product, lease.holder), unique=True)
    audit: zmqnet.Table[int, Event] = zmqnet.table()
    last_event: int = 0
    audit_rows: int = 100_000  # the purge keeps this many
    log_id: int | None = None  # the log in which the leases were granted
    is_waiting: bool = False  # for the end of leases that a recovery may have lost
    wait_began: datetime | None = None

    # ---- leases ----

    @zmqnet.command
    def take(self, product: Name, holder: Name) -> Lease | None:
        """Grants or renews a lease. Returns None while earlier leases may still be in use."""
        licence = self.licences.get(product)
        if licence is None:
            raise zmqnet.Refused(404, f"There is no licence for {product}.")
        if self._must_wait():
            return None  # a refusal would undo what _must_wait() has written
        lease = self.by_holder.first(product, holder) or self._grant(product, licence, holder)
        lease.renewed = zmqnet.context().time
        # A timer with a delay survives a wrong clock. A stored deadline could be years away.
        key = f"lease {lease.seat} {product}"
        zmqnet.set_timer(key, lease.seconds, Licences.expire, product, lease.seat)
        return lease

    @zmqnet.command
    def release(self, product: Name, holder: Name) -> None:
        if lease := self.by_holder.first(product, holder):
            zmqnet.cancel_timer(f"lease {lease.seat} {product}")
            del self.leases[product, lease.seat]
            self._record("released", product, holder)
        elif product not in self.licences:  # such as at a machine that has not joined yet
            raise zmqnet.Refused(404, f"There is no licence for {product}.")

    @zmqnet.command(internal=True)
    def expire(self, product: str, seat: int) -> None:
        self._record("expired", product, self.leases.pop((product, seat)).holder)

    def _grant(self, product: str, licence: Licence, holder: str) -> Lease:
        taken = {seat for _, seat in self.leases.range(product).keys()}
        if len(taken) >= licence.seats:
            raise zmqnet.Refused(409, f"All seats of {product} are in use.")
        seat = min(set(range(licence.seats)) - taken)
        lease = Lease(product, seat, holder, zmqnet.context().time, LEASE_SECONDS)
        self.leases[product, seat] = lease
        self._record("granted", product, holder)
        return self.leases[product, seat]

    def _must_wait(self) -> bool:
        """A recovery may lose the latest leases, although their holders still use the seats. Even
        a new installation waits, because it may replace a lost one."""
        if self.log_id != zmqnet.context().log_id:
            self.log_id = zmqnet.context().log_id
            self.is_waiting = True
            self.wait_began = zmqnet.context().time
            zmqnet.set_timer("resume", LEASE_SECONDS, Licences.resume)
        return self.is_waiting

    @zmqnet.command
    def notice_recovery(self) -> None:
        """Starts the wait before anybody asks for a seat. Writes nothing in an unused installation,
        whose machine can therefore still join another installation without a question."""
        if self.log_id is not None:
            self._must_wait()

    @zmqnet.command(internal=True)
    def resume(self) -> None:
        self.is_waiting = False

    # ---- licences ----

    @zmqnet.command
    def set_licence(self, product: Name, seats: Seats) -> None:
        self._must_wait()  # starts the wait early
        self.licences[product] = Licence(seats)
        self._record(f"set to {seats} seats", product)

    @zmqnet.command
    def delete_licence(self, product: Name) -> None:
        if self.licences.pop(product, None):
            self._record("deleted", product)

    @zmqnet.command
    def undelete(self, earlier: list[Usage]) -> list[str]:
        """Adds the licences that no longer exist, and returns their products."""
        missing = [usage for usage in earlier if usage.product not in self.licences]
        for usage in missing:
            self.set_licence(usage.product, usage.seats)
        return [usage.product for usage in missing]

    @zmqnet.query
    def usage(self) -> list[Usage]:
        licences = self.licences.items()
        return [Usage(name, licence.seats, self.leases.count(name)) for name, licence in licences]

    @zmqnet.query
    def settings(self) -> Settings:
        return Settings(self.audit_rows, self.wait_began if self.is_waiting else None)

    # ---- the audit table ----

    def _record(self, action: str, product: str, holder: str = "") -> None:
        self.last_event += 1
        time = zmqnet.context().time
        self.audit[self.last_event] = Event(self.last_event, time, action, product, holder)

    @zmqnet.periodic("0 3 * * *")
    def purge(self) -> None:
        excess = len(self.audit) - self.audit_rows
        if excess > 0:
            for number in self.audit.range().keys().page(min(excess, PURGE_BATCH))[0]:
                del self.audit[number]
        if excess > PURGE_BATCH:
            zmqnet.set_timer("purge", 0, Licences.purge)

    @zmqnet.command
    def keep_events(self, rows: Rows) -> None:
        """Works on a full store too, because the purge deletes more than the command writes."""
        self.audit_rows = rows
        self.purge()

    @zmqnet.query
    def events(self, before: int | None = None) -> list[Event]:
        """Returns a page of events, with the latest event first."""
        if before is None:
            before = self.last_event + 1
        return self.audit.range(lt=before, reverse=True).page(PAGE)[0]
