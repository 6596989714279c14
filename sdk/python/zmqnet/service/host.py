# SPDX-License-Identifier: MIT
"""The services that a process has opened together: their clients, and a thread that runs their
replica while this process is elected.

All calls go through a client, also in the process that is the replica. So their retries, with
the retry tokens that make them count once, outlast any number of takeovers. The client reaches
that replica through the socket in the data directory, and the other replicas over the network.

The library decides what happens next (src/service/election.h). This module supplies the facts that
only Python knows, and carries out the actions."""

import asyncio
import atexit
import contextlib
import dataclasses
import hashlib
import json
import os
import pathlib
import queue
import time
import typing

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
from .executor import SCHEMA_QUERY, capture_context
from .release import merge
from .renames import Suspect, suspects_among
from .replica import ASK_SECONDS, STARTING, Hosted, RunningReplica, Settings
from .retries import pause
from .schema import Misfit
from .values import Json

POLL_SECONDS = 0.1
OPENING_POLL_SECONDS = 0.01
FORKED_SECONDS = 0.5  # a child that exits or calls exec() sooner is not a worker
HEALTH_SECONDS = 1.0  # between two health reports while the service is not ready
START_SECONDS = 2.0  # for which health() and `cluster` wait until a worker has started the replica
REMEDIES_MAX = 3  # in one log line
UNFIT_CODES = ("migration_failed", "release_refused")

hosts: set[Host] = set()  # the open ones


def suspects_in(schema: Json, service: Hosted) -> list[Suspect]:
    """Raises Misfit if the service does not fit the schema, whatever the data is."""
    omissions = merge(service.definition, schema)[1].omissions
    return suspects_among(omissions, service.definition, schema.get("declared", {}))


class Step(typing.NamedTuple):
    """The results in struct zn_election."""

    action: str = "WAIT"
    outcome: tuple[int, str] = (0, "")
    why_not: str = ""
    must_warn: bool = False
    is_starting: bool = True
    is_ready: bool = False
    uses_token: bool = True
    uses_name: bool = True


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
        self._is_candidate = False  # it takes part in the election
        self._election = lib.Election(
            settings.is_dedicated, settings.waits, bool(settings.options.get("join"))
        )
        self._last = Step()
        self._has_stepped = False  # without a failure, so it has entered the election
        self._has_started = False  # the replica has been open in some worker, or none may open it
        self._is_served = False  # for a client: the service has answered
        self._client_error = ""  # or why it has not
        self._health: Health | None = None  # the last report during the wait
        self._health_at = time.monotonic() + HEALTH_SECONDS
        self.running: RunningReplica | None = None
        self.running_tasks: set[asyncio.Task[None]] = set()  # a loop keeps only weak references
        self._context = capture_context()
        self._loop = process.running_loop()
        self._startup = process.Startup()
        self._programs = [service.program for service in services]
        self._follows_peers = False
        self._peers_stamp: object = None
        self._opened_ns = time.monotonic_ns()
        self._thread: Thread | None = None
        self._closing = Mailbox()

    def open(self) -> None:
        """Raises Error for what is wrong at once. Later failures of the startup go to `failure`."""
        try:
            self._enter()
        except BaseException:
            self._leave()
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
        may_be_member = settings.is_candidate and lib.stored_services(bytes(settings.directory))
        if not (settings.is_managed or settings.asks_for_peers or may_be_member):
            self._check_listed()  # before anything is created
        if settings.is_candidate:
            self._check_neighbours()
        if settings.is_managed or settings.is_candidate:
            check(*lib.check_directory(os.fsencode(settings.directory), self._programs))
        if settings.is_candidate:
            self._stand()
            self._check_fit()
        self._peers_stamp = stamp_of(settings.peers)
        for service in self.services:
            service.client = settings.connect(service.program)
            # At exit, close_all() closes it after the last task has made its calls.
            service.client._finalizer.atexit = False
        if not (settings.is_managed or settings.asks_for_peers):
            self._follows_peers = not self.services[0].client.peers.is_managed

    def _stand(self) -> None:
        codes = [service.definition.code for service in self.services]
        digest = hashlib.sha256("".join(sorted(code.hash for code in codes)).encode())
        place = bytes(self.settings.directory), self.settings.name, self._programs
        check(*self._election.stand(*place, digest.hexdigest(), max(c.loaded_ns for c in codes)))
        self._is_candidate = True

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
            is_same_replica = other._is_candidate and place == (
                other.settings.peers,
                other.settings.name,
            )
            if is_same_replica and set(self._programs).isdisjoint(other._programs):
                replica = f"the replica {place[1]}" if place[1] else "the replica"
                text = f"this process has already opened {other.name} as {replica} of {place[0]}"
                raise Error(
                    f"{text}. To run several services with one peers file, open them in one call, "
                    "as in zmqnet.open_all(Jobs, Rota)",
                    lib.ECONFIG,
                )

    def _check_fit(self) -> None:
        """Refuses a class before it takes the replica away from a running release. The replica
        checks again, because this copy of the schema may be out of date."""
        last = self._read("replica.json") if self._election.has_predecessor() else None
        try:
            for service in self.services:
                schema = last and last.get("schemas", {}).get(service.program)
                if schema and schema["version"] >= service.definition.version:
                    if suspects_in(schema, service):
                        self._check_renames(service)
        except Misfit as misfit:
            raise Error(str(misfit), lib.ECONFIG) from None

    def _read(self, name: str) -> Json:
        """A file of the election, or None if it is missing or torn."""
        try:
            return json.loads((self.settings.directory / name).read_bytes())
        except FileNotFoundError, ValueError:
            return None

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
        else:
            self._leave()
        for service in self.services:
            service.client.close()
        hosts.discard(self)

    def await_start(self, timeout: float | None) -> None:
        """Right after open(wait=False), a worker may be about to start the replica."""
        self.notice_fork()
        until = time.monotonic() + (timeout or START_SECONDS)
        while self._is_candidate and not self._has_started and time.monotonic() < until:
            pause(OPENING_POLL_SECONDS)
        if self.failure:
            raise self.failure

    def health(self, service: Hosted | None, timeout: float | None) -> Health:
        """Of one service, or of all."""
        self.await_start(timeout)  # otherwise the report would ask a person to start the replica
        return self._ask_health(service, timeout)

    def _ask_health(self, service: Hosted | None, timeout: float | None) -> Health:
        """The replica is asked if it runs here, because only the replica can report on itself after
        it was removed from the peers file."""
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
        name = self.machine_name()
        return any(p.code in UNFIT_CODES and p.machine == name for p in health.problems)

    def machine_name(self) -> str:
        is_renamable = self._is_candidate and self.settings.is_managed
        return (is_renamable and self._read("machine.json")) or self.settings.name

    def not_ready(self) -> NoLeader:
        """The error for a wait that has lasted too long. Its message has no remedy, because the
        users of a product may see it."""
        health, text = self._health, self._waits_for()
        if health and health.verdict != "healthy":
            is_news = text != STARTING and text not in health.summary
            text = f"{health.summary} ({text})" if is_news else health.summary
        error = NoLeader(f"{self.name} is not ready: {text}", lib.ENOLEADER)
        error.health = health
        return error

    def _waits_for(self) -> str:
        """What only this process knows about the wait."""
        if running := self.running:
            return running.waits_for or STARTING
        if not self._is_candidate:
            return f"this process is only a client of {self.settings.peers}{self._client_error}"
        if self._last.is_starting:
            return STARTING
        why = self._last.why_not or "another worker runs the replica"
        return f"it is waiting for its replica, because {why}"

    def why_no_replica(self) -> str:
        return self._last.why_not if self._is_candidate else ""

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
        status, text = self._election.after_fork()
        if status != 0:
            logger.error("%s: %s", self.name, text)
        if status != 0 or self.settings.is_dedicated:
            self._is_candidate = False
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
        while self._last.action != "FAIL" and not self._is_closing_within(seconds):
            seconds = POLL_SECONDS if self.is_ready else OPENING_POLL_SECONDS
            self._turn()
        self._leave()

    def _is_closing_within(self, seconds: float) -> bool:
        try:
            self._closing.get(seconds)
        except queue.Empty:
            return False
        return True

    def _turn(self) -> None:
        """Steps until the library has nothing more to do."""
        if process.is_unborn():
            return
        error = error_of(self._look)
        while not self.is_closed:
            error = self._step(error)
            if self._last.action == "FAIL" or (self._last.action == "WAIT" and not error):
                return

    def _look(self) -> None:
        if self._is_candidate and process.is_in_pool():
            self._leave()
        self._follow_peers()
        if self.running:
            self.running.tend()
        elif not self._is_candidate and not self.is_ready:
            self._ask_service()
        if not self.is_ready and time.monotonic() > self._health_at:
            self._refresh_health()

    def _step(self, error: Exception | None) -> Exception | None:
        """Takes the failure of the last action, and returns that of the next one."""
        running, rivals = self.running, self._rivals()
        status = error.status if isinstance(error, Error) and error.status < 0 else lib.ECLOSED
        step = self._last = Step(
            *self._election.step(
                status if error else 0,
                process.program_name(),
                any(other._supersedes(self) for other in rivals),
                any(other.running and self._supersedes(other) for other in rivals),
                self._is_served,
                *([running.facts()] if running else []),
            )
        )
        if step.must_warn:
            logger.warning("%s: this process is only a client, because %s", self.name, step.why_not)
        if step.is_ready and not self.is_ready:
            self.failure, self.is_ready = None, True
        if step.action in ("RETRY", "FAIL"):
            status, text = step.outcome
            if not error and running and status == 0:
                status, text = lib.ECONFIG, running.why_unfit()
            self._give_up(error or Error(text, status))
            return None
        self._has_stepped = True
        self._has_started |= not step.is_starting
        return error_of(self._act)

    def _act(self) -> None:
        action = self._last.action
        if action == "OPEN":
            self._start_replica()
        elif action == "REOPEN":
            self._reopen()
        elif action == "RESIGN":
            self._stop_replica()
        elif action == "EXPLAIN":
            self._explain_wait()
        elif self.running and self.is_ready and self._startup.has_ended():
            self.running.start_work(self._loop)

    def _give_up(self, error: Exception) -> None:
        """A worker that has been ready does not fail, because other replicas may serve it."""
        is_failure = not self.is_ready or self.settings.is_dedicated
        if not (is_failure and self.is_awaited):
            trace = None if isinstance(error, Error) else error
            logger.error("%s: %s", self.name, error, exc_info=trace)
        if is_failure:
            self.failure = error
        self._has_started = True
        self._stop_replica()
        if self._last.action == "FAIL" and not is_failure:
            self._leave()
            self._last = Step()

    def _refresh_health(self) -> None:
        only = self.services[0] if len(self.services) == 1 else None
        with contextlib.suppress(Error):
            self._health = self._ask_health(only, ASK_SECONDS)
        self._health_at = time.monotonic() + HEALTH_SECONDS

    def _explain_wait(self) -> None:
        if self.is_ready or not self._health:
            self._refresh_health()
        problems = self._health.problems[:REMEDIES_MAX] if self._health else []
        remedies = "".join(f" [{problem.code}] {problem.remedy}" for problem in problems)
        logger.warning("%s%s", self.not_ready(), remedies)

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
                self._is_served = all(result.reply != b"null" for result in results)
            except Error as error:
                explain(error, Facts("query", target=" or ".join(self._programs), is_service=True))
                if error.receipt and error.receipt.why == cause_text(lib.CAUSE_STRANGER):
                    raise  # waiting would not help
                self._client_error = "" if is_outage(error) else f": {error}"
                # The program of a fenced machine must be able to show the problem, and to join.
                problems = self._health.problems if self._health and settings.is_managed else []
                self._is_served = any(problem.code == "fenced" for problem in problems)

    def _rivals(self) -> list[Host]:
        """The handles of this process that compete for the same replica."""
        entered = [other for other in list(hosts) if other._is_candidate and other._has_stepped]
        return [other for other in entered if other.settings.directory == self.settings.directory]

    def _supersedes(self, other: Host) -> bool:
        """A notebook or a reloader defines the class again, and never closes the old handle. And
        uvicorn.run() imports a script a second time, whose handle then gets the leader's jobs."""
        ours, theirs = self.services, other.services
        if {s.definition.cls for s in ours} == {s.definition.cls for s in theirs}:
            return any(s.leader_jobs for s in ours) and not any(s.leader_jobs for s in theirs)
        return self._opened_ns > other._opened_ns

    def _start_replica(self) -> None:
        settings = self.settings
        if not self._last.uses_token:
            settings.options.pop("join", None)
        if settings.is_managed and not self._last.uses_name:
            settings = dataclasses.replace(settings, name="")
        try:
            self.running = RunningReplica(self.services, settings, self._context)
        except Error as error:
            if error.status == lib.ENOPEER and not settings.is_managed:
                self._check_listed()
            raise
        self.failure = None

    def _reopen(self) -> None:
        """A join or a recovery has replaced the data. This process remains elected meanwhile."""
        self._stop_replica()
        if not self.is_closed:
            self._start_replica()

    def _stop_replica(self) -> None:
        running, self.running = self.running, None
        if running:
            running.stop()

    def _leave(self) -> None:
        self._election.withdraw()
        try:
            self._stop_replica()
        finally:
            self._is_candidate = False
            self._election.leave()


def error_of(function: typing.Callable[[], None]) -> Exception | None:
    try:
        function()
    except Exception as error:
        return error
    return None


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
