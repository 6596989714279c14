# SPDX-License-Identifier: MIT
"""The replica of a service, from its start in this process to its stop."""

from __future__ import annotations

import atexit
import contextlib
import contextvars
import dataclasses
import pathlib
import queue
import time
import typing

from pydantic_core import from_json, to_json

from .. import _library as lib
from .._answers import logger
from .._inbox import Message
from .._threads import Mailbox
from ..log import Log
from ..replica import Replica
from ..results import Error, Refused
from ..status import LogEvent, Status
from . import deploy
from .deadline import Watchdog
from .definition import Definition
from .executor import FAILED, SCHEMA_QUERY, Executor
from .methods import Stamp
from .schema import Misfit
from .store import LogStore
from .values import Json

# Only replicas may send on this channel. It carries the steps of a deploy to the leader.
STEPS_CHANNEL = 254
STEP_SECONDS = lib.TIMEOUT_MAX_MS / 1000  # which limits a migration
# The timeout of the replica's own calls. It is short, so that the host soon notices a close().
ASK_SECONDS = 1.0
REVIEW_SECONDS = 1.0  # while a migration is pending, or the replica is joining
ABORTED = (lib.ENOSPACE, lib.EABORTED)
STATELESS_ROLES = ("witness", "none")


@dataclasses.dataclass
class Settings:
    """The arguments of open(), with absolute paths."""

    peers: pathlib.Path
    name: str  # of the replica, or ""
    key_file: pathlib.Path | None
    directory: pathlib.Path
    is_solo: bool  # the peers file is ours, in the directory
    is_candidate: bool  # for running the replica
    is_dedicated: bool  # and this process does nothing else
    program: str  # the name of the service, and of its log
    options: dict[str, typing.Any]  # further options of the replica and its log


class Leadership:
    """The time in which the replica in this process leads. This is not mutual exclusion, because a
    replica that is paused or partitioned learns late that another one leads. So pass `token` to any
    system that the task writes to, and have that system refuse lower tokens than it has seen."""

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
    """A transactional log whose state is an Executor. An exception must not leave a callback,
    because ctypes would then return an arbitrary code, which might commit half a command."""

    _check_state = staticmethod(lambda state: None)

    def _callbacks(self) -> dict[str, object]:
        return {
            "execute": lib.EXECUTE(self._execute),
            "query": lib.QUERY(self._query),
            "on_leadership": lib.ON_LEADERSHIP(self._lead),
            "on_event": lib.ON_LOG_EVENT(self._on_event),
        }

    def _mark_used(self) -> None:
        """Runs just before the node starts. So `zmqnet wait --log` cannot succeed too early."""
        super()._mark_used()
        lib.quick.raft_set_problem(self._raft, b"the service is starting")
        if self._handle.http:
            lib.http().http_ready(self._handle.http, False)

    def _execute(
        self, request: typing.Any, txn: int, reply: typing.Any, reply_bytes: typing.Any, _: int
    ) -> int:
        store = None
        try:
            store, r = LogStore(txn), request.contents
            body, stamp = lib.memory(r.body, r.body_bytes), Stamp(r.time_us, r.term, r.index)
            code, data = self._state.execute(body, store, stamp, r.timeout_ms / 1000)
            self._set_reply(data, reply, reply_bytes)
            return int(code)
        except BaseException:  # a MemoryError while a failure is being reported
            return lib.EABORTED
        finally:
            if store:
                store.end()

    def _query(self, query: typing.Any, reply: typing.Any, reply_bytes: typing.Any, _: int) -> int:
        store = None
        try:
            q = query.contents
            store = LogStore(q.txn)
            code, data = self._state.query(lib.memory(q.body, q.body_bytes), store)
            self._set_reply(data, reply, reply_bytes)
            return int(code)
        except BaseException:
            return lib.CANNOT_APPLY
        finally:
            if store:
                store.end()


class RunningReplica:
    def __init__(
        self, definition: Definition, settings: Settings, context: contextvars.Context
    ) -> None:
        self.leadership: Leadership | None = None
        self.is_ready = False  # it has been, and then stays so
        self.waits_for = "its replica is starting"
        self.schema: Json = None  # as last read
        self._name = settings.program
        self._release = deploy.Release(definition, settings.name)
        self._plan = deploy.Plan()
        self._is_member = False  # it keeps the state. A replica that joins does so only later
        self._event: LogEvent | None = None  # the last one that needs an operator
        self._reviewed: tuple[bytes | None, float] = (None, 0.0)  # the revision, and the time
        self._watchdog = Watchdog()
        try:
            self._executor = Executor(definition, context, self._watchdog)
            self.replica = self._start(settings)
        except BaseException:
            self._watchdog.close()
            raise

    def _start(self, settings: Settings) -> Replica:
        options = dict(settings.options)
        log = ServiceLog(
            typing.cast(typing.Any, self._executor),
            settings.directory / "log",
            self._name,
            program=self._name,
            replace=options.pop("replace"),
            restore=options.pop("restore"),
            on_leadership=self._lead,
        )
        log._options.records_bytes_max = options.pop("records_bytes_max") or 0
        replica = Replica(
            settings.peers,
            settings.name,
            key=settings.key_file,
            logs=[log],
            on_log_event=self._hear,
            **options,
        )
        replica.channel(STEPS_CHANNEL)(lambda message: self._relay(replica, message))
        replica.start()
        atexit.unregister(replica.stop)  # close_all() does it, and keeps the lock until then
        return replica

    def stop(self) -> None:
        if self.leadership:
            self.leadership._end()
        self.replica.stop()
        self._watchdog.close()

    def _lead(self, term: int) -> None:
        ended, self.leadership = self.leadership, Leadership(term) if term else None
        if ended:
            ended._end()

    def _hear(self, event: LogEvent) -> None:
        if event.fatal or event.kind in ("waiting", "mismatch", "diverged", "cannot_apply"):
            self._event = event

    # ---- the steps of a deploy ----

    def tend(self) -> bool:
        """Takes the next step, if one is due. Returns whether it has taken one. Raises Error if the
        replica cannot continue."""
        if self._event and self._event.fatal:
            raise Error(self._event.text, lib.ECONFIG)
        if not self._is_review_due():
            return False
        try:
            self._review()
            leader = self.replica.log_status().leader
            if not self._plan.step or not leader:
                return False
            message = to_json({**self._plan.step, "service": self._name})
            self.replica.ask(leader, message, channel=STEPS_CHANNEL, timeout=ASK_SECONDS)
            return True
        except Misfit as misfit:
            raise Error(str(misfit), lib.ECONFIG) from None
        except Refused as refused:
            self.waits_for += f": {refused}"
        except Error:  # an outage, or a long migration
            pass
        return False

    def _is_review_due(self) -> bool:
        revision, at = self._reviewed
        if not self.is_ready or self._plan.step or self._executor.revision != revision:
            return True
        if not self._is_member:
            return self.replica.log_status().records > 0 and time.monotonic() > at + REVIEW_SECONDS
        is_pending = self.schema["version"] < self._executor.definition.version
        return is_pending and time.monotonic() > at + REVIEW_SECONDS

    def _review(self) -> None:
        replica, revision = self.replica, self._executor.revision
        if not self.is_ready and not self._plan.waits_for:
            self.waits_for = self._why_not_ready(replica.status(timeout=ASK_SECONDS))
        schema = from_json(replica.read(SCHEMA_QUERY, timeout=ASK_SECONDS).reply)
        # After the read, so that the configuration is at least as new as the schema.
        members = replica.status(timeout=ASK_SECONDS).logs[self._name].members.values()
        names = [member.name for member in members if member.role not in STATELESS_ROLES]
        before, plan = self._plan, self._release.plan(schema, names)
        self._plan, self._reviewed = plan, (revision, time.monotonic())
        self.schema, self.waits_for = schema, plan.waits_for
        self._is_member = replica.name in names

        if plan.problem and plan.problem != before.problem:
            logger.error("%s: %s", self._name, plan.problem)
        if plan.lagging and not before.lagging:
            text = "%s: migration %d will run when %s also run a release that has it"
            logger.info(text, self._name, schema["version"] + 1, ", ".join(plan.lagging))
        replica.set_problem(plan.problem or plan.waits_for)
        if not self.is_ready and not plan.waits_for:
            replica.set_ready(True)
            self.is_ready = True

    def _why_not_ready(self, status: Status) -> str:
        if self._event:
            return self._event.text
        if down := [f"{peer.name} ({peer.why})" for peer in status.peers.values() if peer.why]:
            return (
                f"it does not reach {', '.join(down)}. "
                "It needs a majority of the replicas, and all of them for its very first start"
            )
        return "its replica is catching up; `zmqnet status` shows how far it is"

    def _relay(self, replica: Replica, message: Message) -> None:
        """At the leader: runs a step for another replica, or for this one."""
        step = from_json(message.body)
        if step["service"] != self._name:
            raise Refused(1, f"this replica runs {self._name}, and not {step['service']}")
        try:
            replica.append(self._executor.entry_of(step), timeout=STEP_SECONDS)
        except Error as error:
            has_failed = getattr(error, "code", 0) == FAILED or error.status in ABORTED
            reason = str(error)
            if error.status in ABORTED:
                reason = f"the step {step['step']} has failed, and nothing was changed: {error}"
            if not has_failed or not (failure := deploy.failure_of(step, reason)):
                raise Refused(1, error) from None
            with contextlib.suppress(Error):  # then the step is tried again
                replica.append(self._executor.entry_of(failure))
