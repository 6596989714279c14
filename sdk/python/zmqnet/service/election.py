# SPDX-License-Identifier: MIT
"""Which of the processes that have opened a service's directory runs its replica.

The kernel is the arbiter: each fact is a lock on one byte of a file, and ends with its process.

  1. The replica is whoever holds REPLICA. The others try again and again.
  2. Only the latest code is eligible. Each process that opens claims that for its own code, if that
     was loaded later. When the last process with the claimed code is gone, the remaining processes
     claim again, so the latest of them takes the replica back.
  3. A process is not eligible while a child of it is, nor for a while afterwards. So the master of
     a server, and the parent of a reloader, leave the replica to their workers.
  4. While a dedicated process is there, only that is eligible.
  5. A process whose release cannot start leaves, if other code can take the replica back."""

import contextlib
import fcntl
import json
import os
import pathlib
import struct
import time
import typing

from .. import _native as lib
from ..results import Error, check
from .methods import Code
from .values import Json

RESPAWN_SECONDS = 3.0  # rule 3: a server replaces a worker sooner
SETTLE_SECONDS = 0.3  # rule 2: the time for other remaining processes to outbid a new claim
SEVERAL = (
    "To run several services with one peers file, open them in one call, as in "
    "zmqnet.open_all(Jobs, Rota)"
)

# The bytes of the lock file.
REPLICA = 0
READY = 1  # it serves, and replica.json is its own
OPEN = 2  # shared by all who have the directory open
DEDICATED = 3  # shared
SET_UP = 4  # for a moment, while claim.json is written
CODES = 1 << 32  # plus the beginning of a hash: shared by the processes with that code
PARENTS = 1 << 49  # plus a pid and its namespace: shared by the eligible children of that process

FLOCK = struct.Struct("hhqqi4x")  # struct flock64


class Locks:
    """Open file description locks (fcntl(2)). Unlike those of POSIX they also work between two
    handles of one process. A child of fork() shares them, and has to close() its copy."""

    def __init__(self, path: pathlib.Path) -> None:
        self._fd = os.open(path, os.O_RDWR | os.O_NOFOLLOW)

    def take(self, byte: int) -> bool:
        try:
            self._control(fcntl.F_OFD_SETLK, fcntl.F_WRLCK, byte)
        except BlockingIOError, PermissionError:
            return False
        return True

    def share(self, byte: int) -> None:
        self._control(fcntl.F_OFD_SETLK, fcntl.F_RDLCK, byte)

    def release(self, byte: int) -> None:
        self._control(fcntl.F_OFD_SETLK, fcntl.F_UNLCK, byte)

    def is_held_by_other(self, byte: int, bytes_n: int = 1) -> bool:
        return self._control(fcntl.F_OFD_GETLK, fcntl.F_WRLCK, byte, bytes_n) != fcntl.F_UNLCK

    @contextlib.contextmanager
    def holding(self, byte: int) -> typing.Iterator[None]:
        self._control(fcntl.F_OFD_SETLKW, fcntl.F_WRLCK, byte)
        try:
            yield
        finally:
            self.release(byte)

    def close(self) -> None:
        fd, self._fd = self._fd, -1
        if fd >= 0:
            os.close(fd)

    def _control(self, command: int, kind: int, byte: int, bytes_n: int = 1) -> int:
        answer = fcntl.fcntl(self._fd, command, FLOCK.pack(kind, os.SEEK_SET, byte, bytes_n, 0))
        return int(FLOCK.unpack(answer)[0])


class Election:
    """One process's part. `directory` has:

    log/           the data directory of the log
    workers.lock   the locks
    claim.json     rule 2: the latest code, and the replica and services that it has opened
    replica.json   the code of the replica when it was last ready, and copies of the stored schemas
    machine.json   the name under which the replica was last started

    The library creates the directory and these files, because it decides their modes."""

    def __init__(self, directory: pathlib.Path, code: Code, is_dedicated: bool) -> None:
        self.directory = directory
        self.why_not = ""  # this process was not eligible, when it last looked
        self.has_entered = False
        self._code = code
        self._claim: dict[str, Json] = {}  # what this process writes into claim.json
        self._settled_at = 0.0
        self._is_dedicated = is_dedicated
        self._announced: Json = None  # the schemas in replica.json, while we hold READY
        self._begin()

    def _begin(self) -> None:
        check(*lib.make_directory(os.fsencode(self.directory)))
        self._locks = Locks(self.directory / "workers.lock")
        self._has_won = False
        self._own = byte_of_process(os.getpid())
        self._parent = byte_of_process(os.getppid())
        self._child_seen_at = -RESPAWN_SECONDS

    def after_fork(self) -> None:
        """A worker has the code, and so the claim, of its parent."""
        self._locks.close()
        self._announced = None
        if not self._is_dedicated:
            self._begin()
            if self.has_entered:
                self._show_presence()

    def _show_presence(self) -> None:
        self._locks.share(OPEN)
        self._locks.share(byte_of(self._code.hash))
        self.has_entered = True

    def leave(self) -> None:
        self._locks.close()

    # ---- who is eligible ----

    def enter(self, replica: str, services: list[str]) -> None:
        """Raises Error if the directory is open for another replica, or only for other services.
        A new release may add a service, or leave one out."""
        self._claim = {"replica": replica, "services": services, **self._code._asdict()}
        with self._locks.holding(SET_UP):
            claim = self._read("claim.json") if self._locks.is_held_by_other(OPEN) else None
            if claim and (
                claim["replica"] != replica or set(services).isdisjoint(claim["services"])
            ):
                remedy = (
                    "Give each replica its own `data_dir`, or stop the other program. All workers "
                    "of one replica need the same `name`"
                )
                remedy = SEVERAL if claim["replica"] == replica else remedy
                raise Error(
                    f"{self.directory} is in use for {title_of(claim)}, so it cannot serve "
                    f"{title_of(self._claim)}. {remedy}",
                    lib.ECONFIG,
                )
            self._show_presence()
            if self._is_dedicated:
                self._locks.share(DEDICATED)
            if not claim or claim["loaded_ns"] < self._code.loaded_ns:
                self._write("claim.json", self._claim)

    def is_eligible(self, is_superseded: bool) -> bool:
        """`is_superseded`: another handle of this process takes precedence."""
        self.why_not = "" if self._is_dedicated else self._blocked_reason(is_superseded)
        if self.why_not:
            self._locks.release(self._parent)
        else:
            self._locks.share(self._parent)
        return not self.why_not

    def _blocked_reason(self, is_superseded: bool) -> str:
        if self._locks.is_held_by_other(self._own):
            self._child_seen_at = time.monotonic()
        if self._locks.is_held_by_other(DEDICATED):
            return "`python -m zmqnet serve` runs the replica"
        if is_superseded:
            return "the service was opened again, and the newer handle runs the replica"
        if time.monotonic() - self._child_seen_at < RESPAWN_SECONDS:
            return "this process leaves the replica to its children"
        if not self._is_latest():
            return (
                "a process with newer code has opened the service. Restart this process to load "
                "the new code"
            )
        return ""

    def _is_latest(self) -> bool:
        """A new claim waits for higher bids. A running replica does not stop for that wait."""
        claim = self._read("claim.json")
        if claim and claim["hash"] != self._code.hash:
            if not self._outbids(claim):
                return False
            self._replace_claim(claim)
            self._settled_at = time.monotonic() + SETTLE_SECONDS
        return self._has_won or time.monotonic() >= self._settled_at

    def _replace_claim(self, claim: Json) -> None:
        """Does nothing if another process interferes. The next poll looks again."""
        if self._locks.take(SET_UP):
            try:
                if self._read("claim.json") == claim:
                    self._write("claim.json", self._claim)
            finally:
                self._locks.release(SET_UP)

    def _outbids(self, claim: Json) -> bool:
        is_gone = not self._locks.is_held_by_other(byte_of(claim["hash"]))
        return is_gone or bool(claim["loaded_ns"] < self._code.loaded_ns)

    # ---- the replica ----

    def win(self) -> bool:
        self._has_won = self._locks.take(REPLICA)
        return self._has_won

    def publish_name(self, name: str) -> None:
        self._write("machine.json", name)

    def published_name(self) -> str:
        return str(self._read("machine.json") or "")

    def announce(self, schemas: dict[str, Json]) -> None:
        """The replica in this process is ready, and executes the services in `schemas`."""
        if schemas != self._announced:
            self._write("replica.json", {**self._code._asdict(), "schemas": schemas})
            self._locks.take(READY)
            self._announced = schemas

    def withdraw(self) -> None:
        """The replica is about to stop."""
        self._locks.release(READY)
        self._announced = None

    def resign(self) -> None:
        self._locks.release(REPLICA)
        self._has_won = False

    def is_other_ready(self, runs_any_code: bool) -> bool:
        if not self._locks.is_held_by_other(READY):
            return False
        record = self._read("replica.json")
        return bool(record) and (runs_any_code or record["hash"] == self._code.hash)

    def has_other_code(self) -> bool:
        """Rule 5."""
        own = byte_of(self._code.hash)
        ranges = (CODES - 1, own), (own + 1, PARENTS)
        return any(self._locks.is_held_by_other(low, high - low) for low, high in ranges)

    def running_schema(self, service: str) -> Json:
        """The stored schema, if another process is executing the service with other code."""
        record = self._read("replica.json") if self._locks.is_held_by_other(READY) else None
        if not record or record["hash"] == self._code.hash:
            return None
        return record.get("schemas", {}).get(service)

    # ---- files ----

    def _read(self, name: str) -> Json:
        """None if it is missing, or torn by a loss of power. Nothing here is needed after that."""
        try:
            return json.loads((self.directory / name).read_bytes())
        except FileNotFoundError, ValueError:
            return None

    def _write(self, name: str, value: Json) -> None:
        check(*lib.write_file(os.fsencode(self.directory), name, json.dumps(value)))


def title_of(claim: Json) -> str:
    """A machine of a managed cluster may have been opened without a name."""
    name = f" {claim['replica']}" if claim["replica"] else ""
    return f"the replica{name} of {', '.join(claim.get('services', ()))}"


def services_in(directory: pathlib.Path) -> list[str]:
    return sorted(path.name.removeprefix("raft-") for path in directory.glob("log/raft-*"))


def byte_of(code_hash: str) -> int:
    return CODES + int(code_hash[:12], 16)


def byte_of_process(pid: int) -> int:
    """Containers on one volume have the same pids, each in its own namespace."""
    try:
        namespace = os.stat("/proc/self/ns/pid").st_ino % (1 << 26)
    except OSError:
        namespace = 0
    return PARENTS + (namespace << 22) + pid
