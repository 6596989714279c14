# SPDX-License-Identifier: MIT
"""zmqnet.testing.Sandbox."""

from __future__ import annotations

import asyncio
import concurrent.futures
import copy
import dataclasses
import datetime
import inspect
import math
import typing

from pydantic_core import from_json

from .. import _native as lib
from .._explain import too_large
from ..results import Error, Refused
from . import deploy, work
from .catalog import read_schema
from .definition import Definition
from .executor import FAILED, Executor, Reply, capture_context, timer_outcome
from .handle import Failed, body_of, signature_of
from .idempotency import check_key
from .layout import EPOCH, MICROSECOND
from .methods import Duration, Method, P, R, S, Stamp, duration_us
from .schema import Misfit
from .store import MemoryStore
from .tasks import invoke, task_outcome
from .values import Json, Scope

N = typing.TypeVar("N")

START = datetime.datetime(2030, 1, 1, tzinfo=datetime.timezone.utc)
MEMBER = "sandbox"
DISPATCHES_MAX = 10_000  # at one instant, after which advance() assumes an endless loop


@dataclasses.dataclass
class World:
    """What the releases of one service share."""

    store: MemoryStore
    time: datetime.datetime
    entries_n: int = 0


class Sandbox(typing.Generic[S]):
    """Runs a service in the calling thread, for a unit test. Arguments, records and results go
    through the same encoding and checks as in production, but there is no disk and no port.

        shop = Sandbox(Shop)
        shop.call(Shop.hold, "tea")
        shop.advance(timedelta(hours=1))

    time  what context().time returns at first. The clock moves only by advance()."""

    def __init__(self, service: type[S], time: datetime.datetime = START) -> None:
        if time.tzinfo is None:
            raise ValueError(f"the time {time} needs a time zone, such as tzinfo=timezone.utc")
        self._start(service, World(MemoryStore(), time.astimezone(datetime.timezone.utc)))

    @property
    def time(self) -> datetime.datetime:
        """The sandbox's current time, which commands see as context().time."""
        return self._world.time

    def advance(self, duration: Duration = 0, *, ignore_failures: bool = False) -> None:
        """Moves the clock forward by a timedelta, or by a number of seconds. On the way it runs
        each timer and task at its due time, one after the other and without a timeout. Without a
        duration, it runs those that are due now.

        Raises Failed when a timer or a task fails, and leaves the clock at that time. With
        `ignore_failures`, they are retried and suspended as in production."""
        __tracebackhide__ = True
        world = self._world
        end_us = work.to_us(world.time) + duration_us(duration, "the duration")
        if end_us < work.to_us(world.time):
            raise ValueError(
                "advance() needs a duration of at least 0, because the log's time never goes back"
            )
        while (next_us := self._run_due(ignore_failures)) <= end_us:
            world.time = EPOCH + int(next_us) * MICROSECOND
        world.time = EPOCH + end_us * MICROSECOND

    def work(self) -> list[dict[str, typing.Any]]:
        """The stored timers and tasks, the earliest first. Each is JSON with the members id, kind,
        call, args, state, due, failures and error. The state is "pending" or "suspended"."""
        return [work.describe(item) for item in work.items_in_order(self._world.store)]

    def call(self, method: Method[S, P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Runs a command or a query, as Service.call() does. If the method raises an unexpected
        exception, that exception is the `__cause__` of Failed."""
        __tracebackhide__ = True  # pytest shows the caller's line
        signature = signature_of(self._executor.definition, method)
        body = body_of(signature, signature.bind(args, kwargs), self._key)
        reply = self._reply(self._execute(body) if signature.is_command else self._query(body))
        result: R = signature.result.decode(from_json(reply), Scope())
        return result

    def using(self, *, key: str) -> Sandbox[S]:
        """Returns a handle for the same sandbox whose commands carry an idempotency key."""
        other = copy.copy(self)
        other._key = check_key(key)
        return other

    def upgrade(self, service: type[N]) -> Sandbox[N]:
        """Deploys another class on the same data, and returns its sandbox. This builds its indexes
        and runs its migrations. Pass an earlier class to test a rollback.

        Raises Error if the class would be refused at startup, and Failed if a migration fails. In
        both cases this sandbox keeps working."""
        __tracebackhide__ = True
        try:
            return Sandbox._on(self._world, service)
        except Error:
            self._deploy()  # as an operator would roll back
            raise

    @staticmethod
    def _on(world: World, service: type[N]) -> Sandbox[N]:
        sandbox: Sandbox[N] = Sandbox.__new__(Sandbox)
        sandbox._start(service, world)
        return sandbox

    def _start(self, service: type[S], world: World) -> None:
        self._world = world
        self._key: str | None = None
        self._executor = Executor(Definition(service), capture_context(), None)
        self._deploy()

    def _deploy(self) -> None:
        release, store = deploy.Release(self._executor.definition, MEMBER), self._world.store
        try:
            while step := release.plan(read_schema(store), [MEMBER]).step:
                code, reply = self._execute(self._executor.entry_of(step))
                if code == FAILED and step["step"] == "build":
                    self._execute(self._executor.entry_of(deploy.failure_of(step, reply.decode())))
                else:
                    self._reply((code, reply))
        except Misfit as misfit:
            raise Error(str(misfit), lib.ECONFIG) from None

    def _run_due(self, ignores_failures: bool) -> float:
        """Plays the scheduler until nothing is due. Returns the next due time."""
        __tracebackhide__ = True
        slots = dict.fromkeys(self._executor.definition.tasks, work.BATCH_MAX)
        for _ in range(DISPATCHES_MAX):
            reply = self._step("dispatch", outcomes=[], held=[], slots=slots, takes_suspect=True)
            if not reply["claims"]:
                return math.inf if reply["next_us"] is None else int(reply["next_us"])
            for claim in reply["claims"]:
                outcome, cause = self._attempt(claim)
                if not outcome:
                    continue
                self._step("settle", outcomes=[outcome])
                if outcome["result"] == work.FAILED and not ignores_failures:
                    self._step("dispatch", outcomes=[], held=[])  # requeues the other claims
                    text = f"the {work.NOUNS[claim['kind']]} {claim['name']}: {outcome['error']}"
                    raise Failed(text) from cause
        raise Failed(f"{claim['name']} keeps adding work without a delay, so no time can pass")

    def _attempt(self, claim: Json) -> tuple[Json, BaseException | None]:
        executor = self._executor
        if claim["kind"] != work.TASK:
            step = {"step": "fire", "id": claim["id"], "serial": claim["serial"]}
            return timer_outcome(claim, self._execute(executor.entry_of(step))), executor.last_error
        caller = copy.copy(self)
        caller._key = None
        try:
            result = invoke(executor.definition.tasks[claim["name"]], claim, caller)
            if inspect.iscoroutine(result):  # in a thread, because the test may be async too
                with concurrent.futures.ThreadPoolExecutor(1) as pool:
                    pool.submit(asyncio.run, result).result()
        except (Exception, SystemExit) as error:
            return task_outcome(claim, error), error
        return task_outcome(claim, None), None

    def _step(self, kind: str, **members: Json) -> Json:
        entry = self._executor.entry_of({"step": kind, **members})
        return from_json(self._reply(self._execute(entry)))

    def _execute(self, body: bytes) -> Reply:
        if len(body) > lib.ENTRY_MAX:
            raise Error(too_large("call", len(body), lib.ENTRY_MAX), lib.ETOOBIG)
        world, code = self._world, FAILED
        world.entries_n += 1
        stamp = Stamp((world.time - EPOCH) // MICROSECOND, 1, world.entries_n)
        try:
            code, reply = self._executor.execute(body, world.store, stamp, 0)
        finally:
            world.store.end(code == 0)
        return code, reply

    def _query(self, body: bytes) -> Reply:
        return self._executor.query(body, self._world.store)

    def _reply(self, reply: Reply) -> bytes:
        __tracebackhide__ = True
        code, text = reply
        if code == FAILED:
            raise Failed(text.decode()) from self._executor.last_error
        if code < 0:
            raise Error(text.decode(), lib.EAPPLY)
        if code:
            raise Refused(code, text.decode())
        return text
