# SPDX-License-Identifier: MIT
"""A service in one process: its client, and a thread that runs its replica while it is elected.

All calls go through the client, also in the process that is the replica. So their retries, with
the retry tokens that make them count once, outlast any number of takeovers."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import dataclasses
import os
import pathlib
import queue
import time
import typing

from pydantic_core import from_json, to_json

from .. import _library as lib
from .._answers import logger
from .._threads import Mailbox, Thread, locked
from ..node import Client
from ..peers import Peers
from ..replica import Replica
from ..results import Error, Refused
from ..status import LogEvent
from . import process, snapshot
from .definition import Definition
from .election import Election
from .machine import SCHEMA_QUERY, Machine
from .schema import FAILED, Schema, changes, is_same, objection

POLL_SECONDS = 0.1
OPENING_POLL_SECONDS = 0.01
ASK_SECONDS = 1.0  # of the host's own calls: it also has to notice that it is no longer wanted
RETRY_SECONDS = 2.0  # after a failure
FORKED_SECONDS = 0.5  # a child that exits or calls exec() sooner is no worker
FIRST_REPORT_SECONDS = 2.0  # of what open() waits for
REPORT_SECONDS = 5.0

hosts: set[Host] = set()  # the open ones


@dataclasses.dataclass
class Settings:
    """The arguments of open(), with absolute paths."""

    peers: pathlib.Path
    name: str  # of the replica; "": none
    key_file: pathlib.Path | None
    directory: pathlib.Path
    is_solo: bool  # the peers file is ours, in the directory
    is_candidate: bool  # for running the replica
    is_dedicated: bool  # and it does nothing else
    program: str
    options: dict[str, typing.Any]  # further ones of Replica


class Leadership:
    """The time in which the replica in this process leads. That is no mutual exclusion: a replica
    that is paused or partitioned hears late that another one leads. So hand `token` to whatever the
    task writes to, and have that refuse a lower one than it has seen."""

    def __init__(self, token: int) -> None:
        self.token = token  #: The fencing token: Raft's term, which grows with each new leader.
        self.has_ended = False
        self._callbacks: set[typing.Callable[[], object]] = set()

    def wait(self, seconds: float | None = None) -> bool:
        """Blocks until the leadership has ended, or for `seconds`. Returns `has_ended`."""
        ended = Mailbox()
        with self._on_end(lambda: ended.put(None)), contextlib.suppress(queue.Empty):
            ended.get(seconds)
        return self.has_ended

    @contextlib.contextmanager
    def _on_end(self, callback: typing.Callable[[], object]) -> typing.Iterator[None]:
        """The callback runs once at most, and must not block."""
        self._callbacks.add(callback)
        try:
            if self.has_ended:
                self._end()
            yield
        finally:
            self._callbacks.discard(callback)

    def _end(self) -> None:
        self.has_ended = True
        with contextlib.suppress(KeyError):  # several threads may be here
            while True:
                self._callbacks.pop()()


Starter = typing.Callable[[Leadership], object]  # begins a task, and returns at once


class Tenure:
    """The replica, from its start in this process to its stop."""

    def __init__(self, definition: Definition, settings: Settings) -> None:
        self.machine = Machine(definition)
        self.leadership: Leadership | None = None
        self.problem: LogEvent | None = None  # the last event that needs an operator
        self.announced: Schema | None = None  # None: it has not been ready yet
        self.append_at = 0.0  # its schema, after a try that has failed
        self.replica = Replica(
            settings.peers,
            settings.name,
            key=settings.key_file,
            state=self.machine,
            data_dir=settings.directory / "log",
            program=settings.program,
            version=definition.version,
            on_leadership=self._lead,
            on_log_event=self._hear,
            **settings.options,
        )
        self.replica.start()
        atexit.unregister(self.replica.stop)  # close_all() does it, and keeps the lock until then

    def _lead(self, term: int) -> None:
        ended, self.leadership = self.leadership, Leadership(term) if term else None
        if ended:
            ended._end()

    def _hear(self, event: LogEvent) -> None:
        if event.fatal or event.kind in ("waiting", "mismatch", "diverged", "cannot_apply"):
            self.problem = event

    def stop(self) -> None:
        if self.leadership:
            self.leadership._end()
        self.replica.stop()

    def is_of_wrong_program(self) -> bool:
        """The log has stopped before an entry, and not for a command: it needs a later version, or
        another program. replica.json usually tells that before the start, but it may lag."""
        has_stopped = self.problem is not None and self.problem.kind == "cannot_apply"
        return has_stopped and not self.replica._find(None)._is_torn

    def is_sole(self) -> bool:
        members = self.replica.status(timeout=ASK_SECONDS).logs[""].members
        return len(members) == 1 and has_one_member(self.replica.peers)

    def why_not_ready(self) -> str:
        if self.problem:
            return self.problem.text
        peers = self.replica.status(timeout=ASK_SECONDS).peers.values()
        if down := [f"{peer.name} ({peer.why})" for peer in peers if peer.why]:
            return (
                f"it does not reach {', '.join(down)}. "
                "It needs a majority of the replicas, and all of them for its very first start"
            )
        return "its replica is catching up; `zmqnet status` shows how far it is"


class Host:
    """Raises Error for what is wrong at once; later failures of the start go to `failure`."""

    def __init__(self, definition: Definition, settings: Settings) -> None:
        self.definition = definition
        self.is_ready = False  # it has been, and then stays so
        self.is_closed = False
        self.failure: Exception | None = None
        self.waits_for = "its replica is starting"
        if not settings.is_candidate:
            self.waits_for = f"it is only a client of {settings.peers}, and no replica has answered"
        self.in_effect: Schema | None = None  # when it became ready
        self.tenure: Tenure | None = None
        self.tasks: list[Starter] = []
        self.running_tasks: set[asyncio.Task[None]] = set()  # a loop keeps only weak references
        self.settings = settings
        self._election: Election | None = None
        self._peers_stamp: object = None
        self._retry_at = 0.0
        self._report_at = time.monotonic() + FIRST_REPORT_SECONDS
        self._started: tuple[Leadership | None, int] = (None, 0)  # for it, so many tasks
        self._thread: Thread | None = None
        self._closing = Mailbox()

        snapshot.check_initial_state(definition)
        try:
            self._enter()
        except BaseException:
            if self._election:
                self._election.leave()
            raise
        if process.is_importing_script():  # so the program goes on with this handle
            for other in list(hosts):
                other.settings.is_candidate &= other.settings.directory != settings.directory
        if settings.is_candidate:
            process.stop_at_sigterm(stop_all)
        with locked():
            hosts.add(self)
            self._thread = Thread(self._run, may_wait=True)

    def _enter(self) -> None:
        settings = self.settings
        if not settings.is_solo:  # before anything is created
            peers = Peers.load(settings.peers)
            if settings.name and settings.name not in peers.replicas:
                names = ", ".join(peers.replicas)
                text = f"{settings.peers} has no replica {settings.name!r}, only {names}"
                raise Error(text, lib.ECONFIG)
        if settings.is_solo or settings.is_candidate:
            code = self.definition.code
            self._election = Election(settings.directory, code, settings.is_dedicated)
        if self._election and settings.is_solo:
            self._election.make_peers(needs_port=False)
        self._peers_stamp = stamp_of(settings.peers)
        self.client = Client(settings.peers, key=settings.key_file)

    def stop(self) -> None:
        """Leave the replica to other processes. Blocks while it stops."""
        self._closing.put(None)
        if self._thread:
            self._thread.join()

    def close(self) -> None:
        self.is_closed = True
        self.stop()
        self.client.close()
        hosts.discard(self)

    def why_no_replica(self) -> str:
        election = self._election
        return election.why_not if election else ""

    def after_fork(self, is_worker: bool) -> None:
        self.tenure = None
        self._thread = None
        self._closing = Mailbox()
        if self._election:
            self._election.after_fork(is_worker)
        if not is_worker or self.settings.is_dedicated:
            self._election = None
            self.is_ready = True  # its calls wait for the service by themselves
        if is_worker:
            self._thread = Thread(lambda: self._run(FORKED_SECONDS), may_wait=True)

    # ---- the thread ----

    def _run(self, seconds: float = 0) -> None:
        while not self._is_closing_within(seconds):
            try:
                self._turn()
            except Exception as error:
                if not self.is_ready or self.settings.is_dedicated:  # its supervisor tries again
                    self.failure = error
                    break
                self._resign()
                trace = None if isinstance(error, Error) else error
                logger.error("%s: %s", self.definition.name, error, exc_info=trace)
                self._retry_at = time.monotonic() + RETRY_SECONDS
            seconds = POLL_SECONDS if self.is_ready else OPENING_POLL_SECONDS
        self._leave()

    def _is_closing_within(self, seconds: float) -> bool:
        try:
            self._closing.get(seconds)
        except queue.Empty:
            return False
        return True

    def _turn(self) -> None:
        if process.is_unborn():
            return
        if self._election and (not self.settings.is_candidate or process.is_in_pool()):
            self._leave()
        self._follow_peers()
        if self._election:
            self._take_part(self._election)
        elif not self.is_ready:
            self._ask_service()
        if not self.is_ready and time.monotonic() > self._report_at:
            logger.warning("%s is not ready: %s", self.definition.name, self.waits_for)
            self._report_at = time.monotonic() + REPORT_SECONDS

    def _follow_peers(self) -> None:
        """`zmqnet reload` reaches only replicas."""
        stamp = stamp_of(self.settings.peers)
        if stamp != self._peers_stamp:
            self._peers_stamp = stamp
            with contextlib.suppress(Error):  # half written; the replica reports a wrong one
                self.client.update_peers(self.settings.peers, force=True)

    def _ask_service(self) -> None:
        """By a client of its own: a blocking call would take ours from the program's event loop."""
        with Client(self.settings.peers, key=self.settings.key_file) as client:
            try:
                data = from_json(client.read(SCHEMA_QUERY, timeout=ASK_SECONDS).reply)
            except Error as error:
                self.waits_for = f"it is only a client of {self.settings.peers}: {error}"
                return
        self.in_effect = data and Schema(data)
        self.is_ready = bool(data)

    def _take_part(self, election: Election) -> None:
        # Before the claim, which would stop a replica that runs.
        if not election.has_entered:
            if last := election.last_schema():
                self._check(last, has_one_member(self.client.peers))
            election.enter(f"the replica {self.settings.name} of {self.settings.program}")

        is_eligible = election.is_eligible()
        if self.tenure and not is_eligible:
            self._resign()
        elif not self.tenure and is_eligible and time.monotonic() > self._retry_at:
            if election.win():
                if self.settings.is_solo:
                    election.make_peers(needs_port=True)
                    self._follow_peers()
                self.tenure = self._start()

        if self.tenure:
            self._tend(self.tenure, election)
        elif not self.is_ready:
            why = election.why_not or "another worker runs it, whose log says more"
            self.waits_for = f"it waits for its replica, since {why}"
            if not self.settings.is_dedicated and election.is_other_ready(not is_eligible):
                self.in_effect = election.last_schema()
                self.is_ready = True

    def _start(self) -> Tenure:
        try:
            return Tenure(self.definition, self.settings)
        except Error as error:
            if self.settings.is_solo and error.status == lib.ECONFIG:
                error.args = (f"{error}. Without `name` or ZMQNET_NAME, a replica is called solo",)
            raise

    def _resign(self) -> None:
        tenure, self.tenure = self.tenure, None
        if tenure:
            tenure.stop()
        if self._election:
            self._election.resign()

    def _leave(self) -> None:
        self._resign()
        election, self._election = self._election, None
        if election:
            election.leave()

    # ---- while this process is the replica ----

    def _tend(self, tenure: Tenure, election: Election) -> None:
        if tenure.problem and tenure.problem.fatal:
            text = tenure.problem.text
            if tenure.machine.load_error:
                text += f". It does not fit the class: {tenure.machine.load_error}"
            raise Error(text, lib.ECONFIG)
        if tenure.problem and tenure.is_of_wrong_program():
            raise Error(tenure.problem.text, lib.ECONFIG)
        own = self.definition.schema
        is_due = tenure.replica.log_status().version >= own.version
        if not tenure.announced or (is_due and tenure.announced.version < own.version):
            self._settle(tenure, election, is_due)
        if tenure.announced and (leadership := tenure.leadership):
            started = self._started[1] if self._started[0] is leadership else 0
            for start in (tasks := list(self.tasks))[started:]:
                start(leadership)
            self._started = (leadership, len(tasks))

    def _settle(self, tenure: Tenure, election: Election, is_due: bool) -> None:
        """Learn the schema in effect, and append ours if the log has reached its version."""
        own, replica = self.definition.schema, tenure.replica
        try:
            self.waits_for = tenure.why_not_ready()
            data = from_json(replica.read(SCHEMA_QUERY, timeout=ASK_SECONDS).reply)
            is_sole = tenure.is_sole()  # after the read, so the configuration is the latest
        except Error as error:
            # Others would repair a member. A dedicated one stays, for `zmqnet diff --accept`.
            is_hopeless = error.status in (lib.EDIVERGED, lib.EAPPLY) and tenure.problem
            if is_hopeless and has_one_member(replica.peers) and not self.settings.is_dedicated:
                raise Error(tenure.why_not_ready(), error.status) from None
            return

        in_effect = data and Schema(data)
        if in_effect:
            try:
                self._check(in_effect, is_sole)
            except Error:
                replica._find(None)._tear()  # no snapshot may keep what this class has applied
                raise
        is_behind = not in_effect or not is_same(in_effect, own)
        if is_behind and is_due and time.monotonic() > tenure.append_at:
            self._append_schema(tenure, in_effect, is_sole)
        elif not in_effect or (is_behind and is_sole and self._announces_own_version()):
            self.waits_for = f"its version {own.version} is not in effect; see `zmqnet status`"
        elif not tenure.announced or tenure.announced.version != in_effect.version:
            election.announce(in_effect)
            tenure.announced = in_effect
            self.in_effect = self.in_effect or in_effect
            self.is_ready = True

    def _append_schema(self, tenure: Tenure, in_effect: Schema | None, is_sole: bool) -> None:
        own, name = self.definition.schema, self.definition.name
        entry = {"schema": own.data, **({"sole": True} if is_sole else {})}
        try:
            tenure.replica.append(to_json(entry), timeout=ASK_SECONDS)
        except Refused as refused:  # usually another replica was first
            if refused.code == FAILED:
                logger.error("the start of version %d of %s: %s", own.version, name, refused)
                tenure.append_at = time.monotonic() + REPORT_SECONDS
        except Error:
            pass
        if in_effect and is_sole:
            tenure.replica.snapshot()  # the next class could not replay that entry
            for change in changes(in_effect, own):
                if change.is_breaking:
                    text = "%s has changed, and discards any data that goes with it: %s"
                    logger.warning(text, name, change.text)

    def _announces_own_version(self) -> bool:
        return self.settings.options["announced_version"] in (None, self.definition.version)

    def _check(self, in_effect: Schema, is_sole: bool) -> None:
        """A sole member that holds its version back has to follow the old schema, as others do."""
        is_free = is_sole and self._announces_own_version()
        if why := objection(self.definition.name, in_effect, self.definition.schema, is_free):
            raise Error(why, lib.ECONFIG)


def has_one_member(peers: Peers) -> bool:
    return sum(peers.role(name) != "none" for name in peers.replicas) == 1


def stamp_of(path: pathlib.Path) -> object:
    try:
        status = path.stat()
    except OSError:
        return None
    return status.st_ino, status.st_mtime_ns, status.st_size


# ---- processes ----


def after_fork() -> None:
    is_worker = process.is_forking_worker()
    if not is_worker:
        process.forget_sigterm()
    for host in hosts:
        host.after_fork(is_worker)


os.register_at_fork(after_in_child=after_fork)


def stop_all() -> None:
    for host in list(hosts):
        host.stop()


@atexit.register
def close_all() -> None:
    for host in list(hosts):
        host.close()
