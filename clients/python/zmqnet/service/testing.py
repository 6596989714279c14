# SPDX-License-Identifier: MIT
"""zmqnet.testing.Sandbox."""

from __future__ import annotations

import copy
import dataclasses
import datetime
import typing

from pydantic_core import from_json

from .. import _library as lib
from ..results import Error, Refused
from . import deploy
from .catalog import read_schema
from .definition import Definition
from .executor import FAILED, Executor, Reply, capture_context
from .handle import Failed, body_of, check_key, signature_of
from .layout import EPOCH, MICROSECOND
from .methods import Method, P, R, S, Stamp
from .schema import Misfit
from .store import MemoryStore
from .values import Scope

N = typing.TypeVar("N")

START = datetime.datetime(2030, 1, 1, tzinfo=datetime.timezone.utc)
MEMBER = "sandbox"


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
        """What context().time returns."""
        return self._world.time

    def advance(self, duration: datetime.timedelta | float) -> None:
        """Moves the clock forward by a timedelta, or by a number of seconds."""
        if not isinstance(duration, datetime.timedelta):
            duration = datetime.timedelta(seconds=duration)
        if duration < datetime.timedelta(0):
            raise ValueError("the time of a log never goes back")
        self._world.time += duration

    def call(self, method: Method[S, P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """As Service.call(). The __cause__ of Failed is the exception of the method."""
        __tracebackhide__ = True  # pytest shows the caller's line
        signature = signature_of(self._executor.definition, method)
        body = body_of(signature, signature.bind(args, kwargs), self._key)
        reply = self._reply(self._execute(body) if signature.is_command else self._query(body))
        result: R = signature.result.decode(from_json(reply), Scope())
        return result

    def using(self, *, key: str) -> Sandbox[S]:
        """The same service, for commands with an idempotency key."""
        other = copy.copy(self)
        other._key = check_key(key)
        return other

    def upgrade(self, service: type[N]) -> Sandbox[N]:
        """Deploys another class on the same data, and returns its sandbox. This builds its indexes
        and runs its migrations. Pass an earlier class to test a rollback.

        Raises Error if the class would be refused at startup, and Failed if a migration fails. In
        both cases this sandbox keeps working."""
        __tracebackhide__ = True
        successor: Sandbox[N] = Sandbox.__new__(Sandbox)
        try:
            successor._start(service, self._world)
        except Error:
            self._deploy()  # as an operator would roll back
            raise
        return successor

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

    def _execute(self, body: bytes) -> Reply:
        if len(body) > lib.ENTRY_MAX:
            raise Error(f"the call has {len(body)} bytes, but the limit is 1 MiB", lib.ETOOBIG)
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
