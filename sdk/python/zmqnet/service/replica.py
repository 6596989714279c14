# SPDX-License-Identifier: MIT
"""The replica of one or more services, from its start in this process to its stop."""

import asyncio
import atexit
import contextlib
import contextvars
import dataclasses
import json
import os
import pathlib
import queue
import time
import typing

from .. import _native as lib
from .._answers import logger
from .._handle import Handle
from .._threads import Mailbox, locked
from ..cluster import Cluster
from ..log import BackupSchedule, Log
from ..node import Client
from ..replica import Replica
from ..results import Error, NeverSent, check
from ..status import LogEvent, PeerEvent
from .catalog import IMPORTING, announced, parse_schema
from .deadline import Watchdog
from .definition import Definition
from .executor import SCHEMA_QUERY, Executor, Reply
from .methods import Stamp
from .release import Release, Report
from .schema import Misfit
from .tasks import Runner
from .values import Json

# The timeout of the replica's own calls. It is short, so that the host soon notices a close().
ASK_SECONDS = 1.0
REVIEW_SECONDS = 1.0  # during an import
RESTART_SECONDS = 10.0  # how long a client without a peers file waits for the local replica
RESTART_POLL_SECONDS = 0.05
STARTING = "the service is starting"
JOINING = "this machine is joining its cluster"


@dataclasses.dataclass
class Settings:
    """The arguments of open(), with absolute paths."""

    peers: pathlib.Path  # in a managed cluster, the directory, which is used only in messages
    name: str  # of the replica, or "". A machine of a managed cluster need not be given its name
    key_file: pathlib.Path | None
    directory: pathlib.Path
    is_managed: bool  # there is no peers file
    is_candidate: bool  # for running the replica
    is_dedicated: bool  # and this process does nothing else
    # Further options of the Replica, which may include a token.
    options: dict[str, typing.Any] = dataclasses.field(repr=False)
    uses_socket: bool  # calls reach the replica `name` through the socket in the directory
    # All calls go through that socket, and the replica there supplies the peers file. `peers` is
    # then the directory, and is used only in messages.
    asks_for_peers: bool
    names_only_dir: bool  # the directory was named, but neither a peers file nor a key
    waits: bool = True  # open() waits until the services are ready

    def connect(self, log: str | None = None) -> Client:
        """With `asks_for_peers`, raises NeverSent if the replica does not start in time."""
        if self.is_managed and not self.asks_for_peers:
            return Client(Cluster(self.directory), log=log)
        if not self.asks_for_peers:
            directory, name = (self.directory, self.name) if self.uses_socket else (None, None)
            return Client(
                self.peers, key=self.key_file, log=log, data_dir=directory, local_replica=name
            )
        deadline = time.monotonic() + RESTART_SECONDS
        while True:
            try:
                return Client(log=log, data_dir=self.directory)
            except NeverSent:
                if time.monotonic() > deadline:
                    raise
            time.sleep(RESTART_POLL_SECONDS)


@dataclasses.dataclass(eq=False)
class Hosted:
    """One of the services that a process has opened together. Each has a log of its own."""

    definition: Definition
    program: str  # the name of the service, and of its log
    replace: bool
    restore: pathlib.Path | None
    restore_as_copy: bool
    backups: BackupSchedule | None
    records_bytes_max: int
    run_timeout: float
    is_paused: bool
    upgrade_backup: bool
    client: Client = dataclasses.field(init=False)
    caller: object = None  # the Service through which its tasks make calls
    # Of while_leading(). Each starts a job, and returns at once.
    leader_jobs: list[typing.Callable[[Leadership], object]] = dataclasses.field(
        default_factory=list
    )


class Leadership:
    """One period during which this process's replica is the leader.

    Leadership is not mutual exclusion, because a paused or partitioned replica learns late that it
    has been replaced. Pass `token` to any system that the job writes to, and make that system
    refuse a token lower than the highest it has seen."""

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


class ServiceLog(Log):
    """A transactional log whose state is an Executor."""

    _state: Executor
    _check_state = staticmethod(lambda state: None)
    fatal_event: LogEvent | None = None
    driver: lib.Driver
    is_paused: bool
    attached: list[lib.Driver]  # of all services of the replica, which migrate together

    def _open(self, handle: Handle, report: typing.Callable[[LogEvent], None]) -> None:
        super()._open(handle, self._hear)
        check(*self.driver.attach(self._raft, self.is_paused, *self.attached[:1]))
        self.attached.append(self.driver)

    def _hear(self, event: LogEvent) -> None:
        if event.fatal:
            self.fatal_event = event

    def _callbacks(self) -> dict[str, object]:
        return {
            "execute": self._execute,
            "query": self._query,
            "next_time": self._state.definition.next_time_us,
            "on_leadership": self._lead,
            "on_event": self._on_event,
        }

    def _mark_used(self) -> None:
        """Runs just before the node starts, so that no readiness check succeeds too early."""
        super()._mark_used()
        self._handle.http.set_ready(False)

    def _execute(
        self,
        body: bytes,
        txn: lib.Txn,
        time_us: int,
        term: int,
        index: int,
        log_id: int,
        timeout_ms: int,
    ) -> Reply:
        try:
            stamp = Stamp(time_us, term, index, log_id)
            return self._state.execute(body, txn, stamp, timeout_ms / 1000)
        except BaseException:  # a MemoryError while a failure is being reported
            return lib.EABORTED, b""

    def _query(self, body: bytes, txn: typing.Any, _version: int, _token: int) -> Reply:
        try:
            return self._state.query(body, txn)
        except BaseException:
            return lib.CANNOT_APPLY, b""


class RunningReplica:
    """`context` is the one in which the program has opened the services."""

    def __init__(
        self,
        hosted: list[Hosted],
        settings: Settings,
        context: contextvars.Context,
    ) -> None:
        self._context = context
        self.is_ready = False  # it has been, and then stays so
        self.waits_for = ""  # what the rollout waits for
        self.state = ""  # Replica.cluster_state(), at the last tend()
        self.services: dict[str, RunningService] = {}
        self._has_clash = False
        names = [one.program for one in hosted]
        attached: list[lib.Driver] = []
        try:
            for one in hosted:
                service = RunningService(one, names, settings.directory, context)
                service.log.attached = attached
                self.services[one.program] = service
            logs = [service.log for service in self.services.values()]
            peers = Cluster(settings.directory) if settings.is_managed else settings.peers
            self.replica = Replica(
                peers,
                settings.name,
                key=settings.key_file,
                logs=logs,
                on_event=self._on_event,
                **settings.options,
            )
            for service in self.services.values():
                service.replica = self.replica
            self.replica.start()
            if not settings.is_managed:
                lib.dissolve_machine(os.fsencode(settings.directory))
        except BaseException:
            for service in self.services.values():
                service.close()
            raise
        atexit.unregister(self.replica.stop)  # close_all() does it, and keeps the lock until then

    def _on_event(self, event: PeerEvent) -> None:
        self._has_clash |= event.clash

    def start_work(self, loop: asyncio.AbstractEventLoop | None) -> None:
        """May be repeated. `loop` is the program's event loop."""
        for service in self.services.values():
            service.start_work(self._context, loop)

    def begin_stop(self) -> None:
        """Any thread may call it."""
        for service in self.services.values():
            service.log.driver.begin_stop()

    def stop(self) -> None:
        """The replica serves until the tasks have ended, because they may make calls."""
        services = self.services.values()
        self.begin_stop()
        for service in services:
            if leadership := service.leadership:
                leadership._end()
        for service in services:
            service.stop_work()
        self.replica.stop()
        for service in services:
            service.close()

    def facts(self) -> tuple[bool, bool, bool, str, str, str]:
        """Those about the replica in struct zn_worker_facts."""
        services = self.services.items()
        is_fatal = any(service.report.is_fatal for _, service in services)
        schemas = {n: s.schema for n, s in services if s.schema and not s.report.is_misfit}
        named = self.state, self.replica.name, json.dumps(schemas)
        return self.is_ready, bool(self.why_unfit()), is_fatal, *named

    def tend(self) -> None:
        """Raises Error if the replica cannot continue, or must be opened again (EREOPEN)."""
        self.state = self.replica.cluster_state()
        if self._has_clash:
            raise Error(
                f"another process is running as the replica {self.replica.name}. Stop this "
                "process, and give each replica its own name",
                lib.ECLASH,
            )
        if self.state in ("fenced", "not_set_up"):
            return
        for service in self.services.values():
            service.tend()
        if self.state == "joining":
            self.waits_for = JOINING
        elif not self.is_ready:
            self._check_readiness()

    def why_unfit(self) -> str:
        """Returns "" unless a release has been refused, is outdated, or has failed to migrate."""
        reports = sorted((s.report for s in self.services.values()), key=lambda r: not r.is_fatal)
        return next((report.why for report in reports if report.is_misfit), "")

    def _check_readiness(self) -> None:
        """The log of a new service starts only when all replicas have opened it. The replica must
        not wait for that, because a rolling deploy would then never reach the other replicas."""
        schemas = [service.schema for service in self.services.values() if service.schema]
        opened = [names for schema in schemas for names in announced(schema, "services")]
        waiting = {name: service for name, service in self.services.items() if not service.is_ready}
        for name, service in waiting.items():
            if service.report.data_version or all(name in names for names in opened):
                prefix = f"{name}: " if len(self.services) > 1 else ""
                self.waits_for = prefix + (service.report.why or STARTING)
                return
        for name in waiting:
            logger.warning("%s will take calls when all replicas run a release that opens it", name)
        self.replica.set_ready(True)
        self.is_ready = True


class RunningService:
    """One service at the running replica."""

    replica: Replica

    def __init__(
        self,
        hosted: Hosted,
        programs: list[str],
        directory: pathlib.Path,
        context: contextvars.Context,
    ) -> None:
        self.leadership: Leadership | None = None
        self.is_ready = False  # it has been, and then stays so
        self.schema: Json = None  # as last read
        self._has_started_work = False
        self._runner: Runner | None = None
        self._hosted = hosted
        self._name = hosted.program
        # When the schema was read: the executor's revision, the report, the leadership, the time.
        self._reviewed: tuple[bytes | None, Report | None, Leadership | None, float]
        self._reviewed = (None, None, None, 0.0)
        self._started: tuple[Leadership | None, int] = (None, 0)  # for it, so many leader jobs
        release = Release(
            hosted.definition, context, True, programs, hosted.is_paused, hosted.upgrade_backup
        )
        driver = lib.Driver(hosted.definition.declarations, release)
        self.report = Report(*driver.report())
        self._watchdog = Watchdog(hosted.run_timeout)
        try:
            self._executor = Executor(hosted.definition, context, self._watchdog)
        except BaseException:
            self._watchdog.close()
            raise
        self.log = ServiceLog(
            typing.cast(typing.Any, self._executor),
            directory / "log",
            self._name,
            program=self._name,
            replace=hosted.replace,
            restore=hosted.restore,
            restore_as_copy=hosted.restore_as_copy,
            backups=hosted.backups,
            on_leadership=self._on_leadership,
        )
        self.log._options["records_bytes_max"] = hosted.records_bytes_max
        self.log.driver, self.log.is_paused = driver, hosted.is_paused

    def close(self) -> None:
        self._watchdog.close()
        self._executor.close()
        # The driver has a thread, and shares the records of the store. The garbage collector knows
        # of neither, so it may not free the driver for hours.
        self.log.driver.close()

    def tend(self) -> None:
        """As RunningReplica.tend()."""
        if event := self.log.fatal_event:
            raise Error(event.text, lib.ECONFIG)
        self.report = Report(*self.log.driver.report())
        if self.report.is_ready and self._is_review_due():
            self._review()
        # A replica without records counts as ready, even if it cannot reach the service.
        self.is_ready |= self.report.is_ready and bool(self.schema)
        self._report_problem()
        if self.is_ready and (leadership := self.leadership):
            started_n = self._started[1] if self._started[0] is leadership else 0
            for start in (jobs := list(self._hosted.leader_jobs))[started_n:]:
                start(leadership)
            self._started = (leadership, len(jobs))

    def _on_leadership(self, term: int) -> None:
        ended, self.leadership = self.leadership, Leadership(term) if term else None
        if ended:
            ended._end()

    def start_work(
        self, context: contextvars.Context, loop: asyncio.AbstractEventLoop | None
    ) -> None:
        """Does nothing until this release has taken effect, and afterwards only once."""
        hosted, driver = self._hosted, self.log.driver
        if self._has_started_work or not self.is_ready:
            return
        if hosted.is_paused:
            logger.warning("%s: timers and tasks are paused in this process", self._name)
        elif hosted.definition.tasks:
            self._runner = Runner(driver, hosted.definition, hosted.caller, context, loop)
        driver.start_work()
        self._has_started_work = True

    def stop_work(self) -> None:
        """Waits for the drain, and interrupts the attempts that remain."""
        self.log.driver.await_stop()
        self.log.driver.detach()
        if self._runner:
            self._runner.thread.join()

    # ---- the stored schema ----

    def _is_importing(self) -> bool:
        return bool(self.schema) and "import" in self.schema

    def _is_review_due(self) -> bool:
        revision, report, leadership, at = self._reviewed
        # A new leader may not know of an import, because it executed nothing as a follower.
        if self.leadership not in (None, leadership):
            return True
        if not self.schema or (self._executor.revision, self.report) != (revision, report):
            return True
        is_polling = self._is_importing() or self._executor.expects_import
        return is_polling and time.monotonic() > at + REVIEW_SECONDS

    def _review(self) -> None:
        revision, was_importing = self._executor.revision, self._is_importing()
        leadership = self.leadership
        with contextlib.suppress(Error, Misfit):  # an outage, or a refusal that the core reports
            result = self.replica.read(SCHEMA_QUERY, log=self._name, timeout=ASK_SECONDS)
            self.schema = parse_schema(result.reply)
            self._reviewed = revision, self.report, leadership, time.monotonic()
        if self._is_importing():
            self._executor.expects_import = False
        if self._is_importing() and not was_importing:
            logger.warning("%s: %s", self._name, IMPORTING)

    def _report_problem(self) -> None:
        """A log has room for one problem of its program, so this chooses the most important one."""
        if self._is_importing():
            text, cause = IMPORTING, lib.CONDITION_IMPORTING
        else:
            text, cause = self._executor.quarantine.problem(), lib.CONDITION_QUERY_SUSPENDED
        with locked():
            self.log._raft.set_problem(text.encode(), cause)
