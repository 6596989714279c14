# SPDX-License-Identifier: MIT
"""The services that a process has opened together: their clients, and a thread that runs their
replica while this process is elected.

All calls go through a client, also in the process that is the replica. So their retries, with
the retry tokens that make them count once, outlast any number of takeovers. The client reaches
that replica through the socket in the data directory, and the other replicas over the network."""

import asyncio
import atexit
import contextlib
import dataclasses
import hashlib
import os
import pathlib
import queue
import time

from .. import _native as lib
from .. import _threads, node
from .._answers import logger
from .._explain import Facts, explain
from .._threads import Mailbox, Thread, locked
from ..health import Health
from ..peers import Peers
from ..results import Error, NoLeader, cause_text, check
from ..watch import is_outage
from . import operators, process
from .catalog import parse_schema
from .election import SEVERAL, Election, services_in
from .executor import SCHEMA_QUERY, capture_context
from .methods import Code
from .release import merge
from .renames import Suspect, suspects_among
from .replica import ASK_SECONDS, STARTING, Hosted, RunningReplica, Settings
from .schema import Misfit
from .values import Json

POLL_SECONDS = 0.1
OPENING_POLL_SECONDS = 0.01
RETRY_SECONDS = 2.0  # after a failure
FORKED_SECONDS = 0.5  # a child that exits or calls exec() sooner is not a worker
FIRST_REPORT_SECONDS = 2.0  # of what open() waits for
REPORT_SECONDS = 5.0
HEALTH_SECONDS = 1.0  # between two health reports during that wait
START_SECONDS = (
    2.0  # for which health() and `cluster` wait until this process has started its replica
)
REMEDIES_MAX = 3  # in one log line
UNFIT_CODES = ("migration_failed", "release_refused")
TRANSIENT = (lib.EADDRINUSE, lib.EADDR, lib.ESYSTEM, lib.ENOFILE)  # errors of a replica's start

hosts: set[Host] = set()  # the open ones


def suspects_in(schema: Json, service: Hosted) -> list[Suspect]:
    """Raises Misfit if the service does not fit the schema, whatever the data is."""
    omissions = merge(service.definition, schema)[1].omissions
    return suspects_among(omissions, service.definition, schema.get("declared", {}))


class Host:
    def __init__(self, services: list[Hosted], settings: Settings) -> None:
        self.services = services
        self.name = ", ".join(service.definition.name for service in services)
        self.settings = settings
        self.pid = os.getpid()
        self.is_ready = False  # it has been, and then stays so
        self.is_closed = False
        self.has_stop_signal = False  # it has arrived while the program waited for readiness
        self.is_awaited = False  # somebody waits for it, and will see `failure`
        self.failure: Exception | None = None
        self.waits_for = STARTING  # what only this process knows about the wait
        if not settings.is_candidate:
            self.waits_for = f"this process is only a client of {settings.peers}"
        self._has_competed = False  # it has started the replica, or has found that it must not
        self._health: Health | None = None  # the last report during the wait
        self._health_at = time.monotonic() + HEALTH_SECONDS
        self.running: RunningReplica | None = None
        self.running_tasks: set[asyncio.Task[None]] = set()  # a loop keeps only weak references
        self._context = capture_context()
        self._loop = process.running_loop()
        self._startup = process.Startup()
        self._programs = [service.program for service in services]
        self._election: Election | None = None
        self._follows_peers = False
        self._peers_stamp: object = None
        self._retry_at = 0.0
        self._report_at = time.monotonic() + FIRST_REPORT_SECONDS
        self._opened_ns = time.monotonic_ns()
        self._thread: Thread | None = None
        self._closing = Mailbox()

    def open(self) -> None:
        """Raises Error for what is wrong at once. Later failures of the startup go to `failure`."""
        try:
            self._enter()
        except BaseException:
            if self._election:
                self._election.leave()
            raise
        with locked():
            hosts.add(self)
            if process.is_uwsgi_master():
                process.after_uwsgi_fork(self.notice_fork)
            else:
                self._thread = Thread(self._run, may_wait=True)

    def _enter(self) -> None:
        settings = self.settings
        # The removal of an unlisted member may need its vote. Only the log knows its members.
        may_be_member = settings.is_candidate and services_in(settings.directory)
        if not (settings.is_managed or settings.asks_for_peers or may_be_member):
            self._check_listed()  # before anything is created
        if settings.is_candidate:
            self._check_neighbours()
        if settings.is_managed or settings.is_candidate:
            check(*lib.check_directory(os.fsencode(settings.directory), self._programs))
        if settings.is_candidate:
            self._election = Election(settings.directory, self._code(), settings.is_dedicated)
            self._check_fit(self._election)
        self._peers_stamp = stamp_of(settings.peers)
        for service in self.services:
            service.client = settings.connect(service.program)
            # At exit, close_all() closes it after the last task has made its calls.
            service.client._finalizer.atexit = False
        if not (settings.is_managed or settings.asks_for_peers):
            self._follows_peers = not self.services[0].client.peers.is_managed

    def _code(self) -> Code:
        codes = [service.definition.code for service in self.services]
        digest = hashlib.sha256("".join(sorted(code.hash for code in codes)).encode())
        return Code(digest.hexdigest(), max(code.loaded_ns for code in codes))

    def _check_listed(self) -> None:
        settings = self.settings
        peers = Peers.load(settings.peers)
        if settings.name and settings.name not in peers.replicas:
            names = ", ".join(peers.replicas)
            text = f"{settings.peers} has no replica {settings.name!r}, only {names}"
            raise Error(text, lib.ECONFIG) from None

    def _check_neighbours(self) -> None:
        """Otherwise the second service would only find that its port is taken."""
        place = (self.settings.peers, self.settings.name)
        for other in list(hosts):
            is_same_replica = other._election and place == (
                other.settings.peers,
                other.settings.name,
            )
            if is_same_replica and set(self._programs).isdisjoint(other._programs):
                replica = f"the replica {place[1]}" if place[1] else "the replica"
                text = f"this process has already opened {other.name} as {replica} of {place[0]}"
                raise Error(f"{text}. {SEVERAL}", lib.ECONFIG)

    def _check_fit(self, election: Election) -> None:
        """Refuses a class before it takes the replica away from a running release. The replica
        checks again, because this copy of the schema may be out of date."""
        try:
            for service in self.services:
                schema = election.running_schema(service.program)
                if schema and schema["version"] >= service.definition.version:
                    if suspects_in(schema, service):
                        self._check_renames(service)
        except Misfit as misfit:
            raise Error(str(misfit), lib.ECONFIG) from None

    def _check_renames(self, service: Hosted) -> None:
        """Raises Misfit. Only the running replica knows which names have data. If it does not
        answer, the rollout decides."""
        directory = self.settings.directory
        with (
            contextlib.suppress(Error),
            node.Client(log=service.program, data_dir=directory) as client,
        ):
            schema = parse_schema(client.read(SCHEMA_QUERY, timeout=ASK_SECONDS).reply)
            for name, member, refusal in suspects_in(schema, service) if schema else ():
                request = {"admin": "has_data", "name": name, "member": member}
                if operators.send(client, request, False, ASK_SECONDS):
                    raise Misfit(refusal)

    def close(self) -> None:
        """Leaves the replica to other processes. Blocks while it stops."""
        if _threads.role() is _threads.CALLBACK:
            raise Error("a command or a query cannot close its own service", lib.EDEADLK)
        self.notice_fork()
        if running := self.running:  # the host's thread may be busy for seconds
            running.begin_stop()
        self.is_closed = True
        self._closing.put(None)
        if self._thread:
            self._thread.join()
        elif self._election:
            self._election.leave()
        for service in self.services:
            service.client.close()
        hosts.discard(self)

    def await_start(self, timeout: float | None) -> None:
        """Right after open(wait=False), this process may be about to start the replica."""
        self.notice_fork()
        until = time.monotonic() + (timeout or START_SECONDS)
        while self._election and not self._has_competed and time.monotonic() < until:
            with contextlib.suppress(queue.Empty):
                Mailbox().get(OPENING_POLL_SECONDS)
        if self.failure:
            raise self.failure

    def health(self, service: Hosted | None, timeout: float | None) -> Health:
        """Of one service, or of all. The replica is asked if it runs here, because only the replica
        can report on itself after it was removed from the peers file."""
        self.await_start(timeout)  # otherwise the report would ask a person to start the replica
        log = service.program if service else None
        if running := self.running:
            with contextlib.suppress(Error):  # it is just stopping
                return running.replica.health(log=log, timeout=timeout)
        return self.services[0].client.health(log=log, timeout=timeout)

    def forwards_calls(self) -> bool:
        """Whether this replica's release cannot run, and another release serves instead. The health
        report decides, because a worker that does not run the replica has no other source."""
        health = self._health
        if not health or health.verdict == "unavailable":
            return False
        name, election = self.settings.name, self._election
        if election and self.settings.is_managed:
            name = election.published_name()
        return any(p.code in UNFIT_CODES and p.machine == name for p in health.problems)

    def not_ready(self) -> NoLeader:
        """The error for a wait that has lasted too long. Its message has no remedy, because the
        users of a product may see it."""
        health, text = self._health, self.waits_for
        if health and health.verdict != "healthy":
            text = health.summary if text == STARTING else f"{health.summary} ({text})"
        error = NoLeader(f"{self.name} is not ready: {text}", lib.ENOLEADER)
        error.health = health
        return error

    def why_no_replica(self) -> str:
        election = self._election
        return election.why_not if election else ""

    def notice_fork(self) -> None:
        """For a server that forks from C, without running Python's hooks."""
        if self.pid != os.getpid():
            _threads.after_fork()
            node.after_fork()
            after_fork()

    def after_fork(self) -> None:
        self.pid = os.getpid()
        self.running = self._loop = None
        self._closing = Mailbox()
        if self._election:
            self._election.after_fork()
        if self.settings.is_dedicated:
            self._election = None
            self.is_ready = True  # its calls wait for the service by themselves
        parent = process.multiprocessing_identity()
        self._thread = Thread(lambda: self._run_in_child(parent), may_wait=True)

    # ---- the thread ----

    def _run_in_child(self, parent: object) -> None:
        """A child of `multiprocessing` that inherits the handle is only a client."""
        if self._is_closing_within(FORKED_SECONDS):
            self._leave()
            return
        if process.multiprocessing_identity() is not parent:
            self._leave()
        self._run()

    def _run(self) -> None:
        seconds = 0.0
        while not self._is_closing_within(seconds):
            seconds = POLL_SECONDS if self.is_ready else OPENING_POLL_SECONDS
            try:
                self._turn()
            except Exception as error:
                is_final = not self.is_ready or self.settings.is_dedicated  # which is restarted
                if not is_final or not self.is_awaited:
                    trace = None if isinstance(error, Error) else error
                    logger.error("%s: %s", self.name, error, exc_info=trace)
                if is_final:
                    self.failure = error
                    # A program that does not wait keeps running, so no supervisor restarts it.
                    if self.settings.waits or getattr(error, "status", 0) not in TRANSIENT:
                        break
                self._resign()
                self._retry_at = time.monotonic() + RETRY_SECONDS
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
        if self._election and process.is_in_pool():
            self._leave()
        self._follow_peers()
        if self._election:
            self._take_part(self._election)
        elif not self.is_ready:
            self._ask_service()
        if not self.is_ready:
            self._explain_wait()

    def _explain_wait(self) -> None:
        if time.monotonic() > self._health_at:
            only = self.services[0] if len(self.services) == 1 else None
            with contextlib.suppress(Error):
                self._health = self.health(only, ASK_SECONDS)
            self._health_at = time.monotonic() + HEALTH_SECONDS
        if time.monotonic() > self._report_at:
            problems = self._health.problems[:REMEDIES_MAX] if self._health else []
            remedies = "".join(f" [{problem.code}] {problem.remedy}" for problem in problems)
            logger.warning("%s%s", self.not_ready(), remedies)
            self._report_at = time.monotonic() + REPORT_SECONDS

    def _follow_peers(self) -> None:
        """`zmqnet reload` reaches only replicas. A client of a managed cluster needs no help."""
        if not self._follows_peers:
            return
        stamp = stamp_of(self.settings.peers)
        if stamp != self._peers_stamp:
            self._peers_stamp = stamp
            with contextlib.suppress(Error):  # half written; the replica reports a wrong one
                for service in self.services:
                    service.client.update_peers(self.settings.peers, force=True)

    def _ask_service(self) -> None:
        """By a client of its own: a blocking call would take ours from the program's event loop."""
        settings = self.settings
        with settings.connect() as client:
            try:
                results = [
                    client.read(SCHEMA_QUERY, log=p, timeout=ASK_SECONDS) for p in self._programs
                ]
                self.is_ready = all(result.reply != b"null" for result in results)
            except Error as error:
                explain(error, Facts("query", target=" or ".join(self._programs), is_service=True))
                if error.receipt and error.receipt.why == cause_text(lib.CAUSE_STRANGER):
                    raise  # waiting would not help
                detail = "" if is_outage(error) else f": {error}"
                self.waits_for = f"this process is only a client of {settings.peers}{detail}"
                problems = self._health.problems if self._health and settings.is_managed else []
                self.is_ready = any(problem.code == "fenced" for problem in problems)  # as in _tend

    def _siblings(self) -> list[Host]:
        """The handles of this process that compete for the same replica."""
        entered = [
            other for other in list(hosts) if other._election and other._election.has_entered
        ]
        return [other for other in entered if other.settings.directory == self.settings.directory]

    def _supersedes(self, other: Host) -> bool:
        """A notebook or a reloader defines the class again, and never closes the old handle. And
        uvicorn.run() imports a script a second time, whose handle then gets the leader's jobs."""
        ours, theirs = self.services, other.services
        if {s.definition.cls for s in ours} == {s.definition.cls for s in theirs}:
            return any(s.leader_jobs for s in ours) and not any(s.leader_jobs for s in theirs)
        return self._opened_ns > other._opened_ns

    def _take_part(self, election: Election) -> None:
        if not election.has_entered:
            election.enter(self.settings.name, self._programs)
        siblings = self._siblings()
        is_eligible = election.is_eligible(any(other._supersedes(self) for other in siblings))
        if self.running and not is_eligible:
            self._resign()
        elif not self.running and is_eligible and time.monotonic() > self._retry_at:
            if election.win():
                self._start(election)
        self._has_competed = True

        if self.running:
            self._tend(self.running, election)
        elif not self.is_ready:
            why = election.why_not or "another worker runs the replica"
            self.waits_for = f"it is waiting for its replica, because {why}"
            is_about_to_win = is_eligible and any(
                s.running and self._supersedes(s) for s in siblings
            )
            if not self.settings.is_dedicated and not is_about_to_win:
                self.is_ready = election.is_other_ready(not is_eligible)
                if self.is_ready:  # another worker has started the replica
                    self.failure = None

    def _start(self, election: Election) -> None:
        settings = self.settings
        if settings.is_managed and self.is_ready:  # a join may have renamed the machine meanwhile
            settings = dataclasses.replace(settings, name="")
        try:
            self.running = RunningReplica(self.services, settings, self._context)
        except Error as error:
            if error.status == lib.ENOPEER and not settings.is_managed:
                self._check_listed()
            if error.status == lib.EINVAL:
                self._forget_token()
            raise
        self.failure = None
        if settings.is_managed:
            election.publish_name(self.running.replica.name)

    def _forget_token(self) -> None:
        """After a failed join. A worker that takes the replica over may have a token that its
        predecessor did not have. The service must keep running even if that token is bad."""
        self.settings.options.pop("join", None)

    def _reopen(self, running: RunningReplica, election: Election) -> None:
        """A join or a recovery has replaced the data. This process remains elected meanwhile."""
        election.withdraw()
        self.running = None
        running.stop()
        self._start(election)

    def _tend(self, running: RunningReplica, election: Election) -> None:
        try:
            running.tend()
        except Error as error:
            if error.status != lib.EREOPEN:
                if running.state in ("", "joining"):
                    self._forget_token()
                raise
            self._reopen(running, election)
            return
        # The error helps only if open() reports it, or if another worker takes over. Otherwise
        # the replica keeps running, so that health() reports the problem and a recovery works.
        is_opening = self.settings.waits and not self.is_ready
        if why := running.why_fatal():
            if is_opening or self.settings.is_dedicated or election.has_other_code():
                raise Error(why, lib.ECONFIG)
        if not self.is_ready and (why := running.why_unfit()) and election.has_other_code():
            raise Error(why, lib.ECONFIG)
        self.waits_for = running.waits_for
        # A fenced machine never becomes ready, but its program must be able to call join().
        if running.is_ready or running.state == "fenced":
            election.announce(running.schemas())
            self.is_ready = True
        if self.is_ready and self._startup.has_ended():
            running.start_work(self._loop)

    def _resign(self) -> None:
        if self._election:
            self._election.withdraw()
        running, self.running = self.running, None
        if running:
            running.stop()
        if self._election:
            self._election.resign()

    def _leave(self) -> None:
        self._resign()
        election, self._election = self._election, None
        if election:
            election.leave()


def stamp_of(path: pathlib.Path) -> object:
    try:
        status = path.stat()
    except OSError:
        return None
    return status.st_ino, status.st_mtime_ns, status.st_size


# ---- processes ----


def after_fork() -> None:
    for host in hosts:
        host.after_fork()


os.register_at_fork(after_in_child=after_fork)


@atexit.register
def close_all() -> None:
    for host in list(hosts):
        host.close()
