# SPDX-License-Identifier: MIT
"""A service in one process: its client, and a thread that runs its replica while it is elected.

All calls go through the client, also in the process that is the replica. So their retries, with
the retry tokens that make them count once, outlast any number of takeovers."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import os
import pathlib
import queue
import time
import typing

from .. import _library as lib
from .. import _threads, node
from .._answers import logger
from .._threads import Mailbox, Thread, locked
from ..node import Client
from ..peers import Peers
from ..results import Error
from . import deploy, process
from .definition import Definition
from .election import Election, check_directory
from .executor import SCHEMA_QUERY, capture_context
from .replica import ASK_SECONDS, Leadership, RunningReplica, Settings
from .schema import Misfit

POLL_SECONDS = 0.1
OPENING_POLL_SECONDS = 0.01
RETRY_SECONDS = 2.0  # after a failure
FORKED_SECONDS = 0.5  # a child that exits or calls exec() sooner is not a worker
FIRST_REPORT_SECONDS = 2.0  # of what open() waits for
REPORT_SECONDS = 5.0

hosts: set[Host] = set()  # the open ones

Starter = typing.Callable[[Leadership], object]  # starts a task, and returns at once


class Host:
    """Raises Error for what is wrong at once. Later failures of the startup go to `failure`."""

    def __init__(self, definition: Definition, settings: Settings) -> None:
        self.definition = definition
        self.settings = settings
        self.pid = os.getpid()
        self.is_ready = False  # it has been, and then stays so
        self.is_closed = False
        self.is_awaited = False  # somebody waits for it, and will see `failure`
        self.failure: Exception | None = None
        self.waits_for = "its replica is starting"
        if not settings.is_candidate:
            self.waits_for = f"it is only a client of {settings.peers}, and no replica has answered"
        self.running: RunningReplica | None = None
        self.tasks: list[Starter] = []
        self.running_tasks: set[asyncio.Task[None]] = set()  # a loop keeps only weak references
        self._context = capture_context()
        self._election: Election | None = None
        self._peers_stamp: object = None
        self._retry_at = 0.0
        self._report_at = time.monotonic() + FIRST_REPORT_SECONDS
        self._started: tuple[Leadership | None, int] = (None, 0)  # for it, so many tasks
        self._opened_ns = time.monotonic_ns()
        self._thread: Thread | None = None
        self._closing = Mailbox()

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
        if not settings.is_solo:  # before anything is created
            peers = Peers.load(settings.peers)
            if settings.name and settings.name not in peers.replicas:
                names = ", ".join(peers.replicas)
                text = f"{settings.peers} has no replica {settings.name!r}, only {names}"
                raise Error(text, lib.ECONFIG)
        if settings.is_candidate:
            process.check_uwsgi_threads()
        if settings.is_solo or settings.is_candidate:
            check_directory(settings.directory, settings.program)
            code = self.definition.code
            self._election = Election(settings.directory, code, settings.is_dedicated)
        if self._election and settings.is_candidate:
            self._check_fit(self._election)
        if self._election and settings.is_solo:
            self._election.make_peers(needs_port=False)
        self._peers_stamp = stamp_of(settings.peers)
        self.client = Client(settings.peers, key=settings.key_file, log=settings.program)

    def _check_fit(self, election: Election) -> None:
        """Refuses a class before it takes the replica away from a running release. The replica
        checks again, because this copy of the schema may be out of date."""
        try:
            if schema := election.last_schema():
                deploy.merge(self.definition, schema)
        except Misfit as misfit:
            raise Error(str(misfit), lib.ECONFIG) from None

    def close(self) -> None:
        """Leaves the replica to other processes. Blocks while it stops."""
        if _threads.role() is _threads.CALLBACK:
            raise Error("a command or a query cannot close its own service", lib.EDEADLK)
        self.notice_fork()
        self.is_closed = True
        self._closing.put(None)
        if self._thread:
            self._thread.join()
        elif self._election:
            self._election.leave()
        self.client.close()
        hosts.discard(self)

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
        self.running = None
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
                if self._turn():
                    seconds = 0
            except Exception as error:
                is_final = not self.is_ready or self.settings.is_dedicated  # which is restarted
                if not is_final or not self.is_awaited:
                    trace = None if isinstance(error, Error) else error
                    logger.error("%s: %s", self.definition.name, error, exc_info=trace)
                if is_final:
                    self.failure = error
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

    def _turn(self) -> bool:
        """Returns whether there is more to do at once."""
        if process.is_unborn():
            return False
        if self._election and (not self.settings.is_candidate or process.is_in_pool()):
            self._leave()
        self._follow_peers()
        has_progressed = False
        if self._election:
            has_progressed = self._take_part(self._election)
        elif not self.is_ready:
            self._ask_service()
        if not self.is_ready and time.monotonic() > self._report_at:
            logger.warning("%s is not ready: %s", self.definition.name, self.waits_for)
            self._report_at = time.monotonic() + REPORT_SECONDS
        return has_progressed

    def _follow_peers(self) -> None:
        """`zmqnet reload` reaches only replicas."""
        stamp = stamp_of(self.settings.peers)
        if stamp != self._peers_stamp:
            self._peers_stamp = stamp
            with contextlib.suppress(Error):  # half written; the replica reports a wrong one
                self.client.update_peers(self.settings.peers, force=True)

    def _ask_service(self) -> None:
        """By a client of its own: a blocking call would take ours from the program's event loop."""
        settings = self.settings
        with Client(settings.peers, key=settings.key_file, log=settings.program) as client:
            try:
                self.is_ready = client.read(SCHEMA_QUERY, timeout=ASK_SECONDS).reply != b"null"
            except Error as error:
                self.waits_for = f"it is only a client of {settings.peers}: {error}"

    def _siblings(self) -> list[Host]:
        """The handles of this process that compete for the same replica."""
        entered = [
            other for other in list(hosts) if other._election and other._election.has_entered
        ]
        return [other for other in entered if other.settings.directory == self.settings.directory]

    def _supersedes(self, other: Host) -> bool:
        """A notebook or a reloader defines the class again, and never closes the old handle. And
        uvicorn.run() imports a script a second time, whose handle then gets the leader's tasks."""
        if self.definition.cls is other.definition.cls:
            return bool(self.tasks and not other.tasks)
        return self._opened_ns > other._opened_ns

    def _take_part(self, election: Election) -> bool:
        if not election.has_entered:
            election.enter(f"the replica {self.settings.name} of {self.settings.program}")
        siblings = self._siblings()
        is_eligible = election.is_eligible(any(other._supersedes(self) for other in siblings))
        if self.running and not is_eligible:
            self._resign()
        elif not self.running and is_eligible and time.monotonic() > self._retry_at:
            if election.win():
                if self.settings.is_solo:
                    election.make_peers(needs_port=True)
                    self._follow_peers()
                self.running = self._start()

        if self.running:
            return self._tend(self.running, election)
        if not self.is_ready:
            why = election.why_not or "another worker runs it, whose log says more"
            self.waits_for = f"it waits for its replica, since {why}"
            is_about_to_win = is_eligible and any(
                s.running and self._supersedes(s) for s in siblings
            )
            if not self.settings.is_dedicated and not is_about_to_win:
                self.is_ready = election.is_other_ready(not is_eligible)
        return False

    def _start(self) -> RunningReplica:
        try:
            return RunningReplica(self.definition, self.settings, self._context)
        except Error as error:
            if self.settings.is_solo and error.status == lib.ECONFIG:
                error.args = (f"{error}. Without `name` or ZMQNET_NAME, a replica is called solo",)
            raise

    def _tend(self, running: RunningReplica, election: Election) -> bool:
        has_progressed = running.tend()
        self.waits_for = running.waits_for
        if not running.is_ready:
            return has_progressed
        election.announce(running.schema)
        self.is_ready = True
        if leadership := running.leadership:
            started = self._started[1] if self._started[0] is leadership else 0
            for start in (tasks := list(self.tasks))[started:]:
                start(leadership)
            self._started = (leadership, len(tasks))
        return has_progressed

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
