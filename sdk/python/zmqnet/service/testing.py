# SPDX-License-Identifier: MIT
"""zmqnet.testing.Sandbox."""

import asyncio
import concurrent.futures
import contextvars
import copy
import datetime
import inspect
import os
import pathlib
import typing

from pydantic_core import from_json

from .. import _native as lib
from .._explain import too_large
from ..results import Error, Path, Refused, check
from . import exchange
from .definition import Definition
from .executor import ABORTED, FAILED, Executor, Reply, capture_context
from .handle import Failed, body_of, signature_of
from .layout import time_of, to_us
from .methods import Duration, Method, Stamp, check_key, duration_us
from .operators import describe
from .release import Release, Report
from .store import Store, stored_items
from .tasks import Abandoned, Order, invoke, report_of
from .values import Json, Scope

START = datetime.datetime(2030, 1, 1, tzinfo=datetime.UTC)
TIME_MAX_US = 2**53 - 1


class Callbacks:
    """Lets the core call an executor. Ctrl-C cannot pass through the core, so it is kept here."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._interruption: BaseException | None = None

    def execute(
        self, body: bytes, store: Store, time_us: int, term: int, index: int, log_id: int, _: int
    ) -> Reply:
        try:
            return self._executor.execute(body, store, Stamp(time_us, term, index, log_id), 0)
        except BaseException as error:
            self._interruption = error
            return lib.EABORTED, b""

    def query(self, body: bytes, store: Store, _version: int, _token: int) -> Reply:
        try:
            return self._executor.query(body, store)
        except BaseException as error:
            self._interruption = error
            return lib.CANNOT_APPLY, b""

    def raise_interruption(self) -> None:
        error, self._interruption = self._interruption, None
        if error:
            raise error


class Sandbox[S]:
    """Runs a service in the calling thread, for a unit test. Arguments, records and results go
    through the same encoding and checks as in production, but there is no disk and no port.

        shop = Sandbox(Shop)
        shop.call(Shop.hold, "tea")
        shop.advance(timedelta(hours=1))

    time  what context().time returns at first. The clock moves only by advance()."""

    def __init__(self, service: type[S], time: datetime.datetime = START) -> None:
        if time.tzinfo is None:
            raise ValueError(f"the time {time} needs a time zone, such as tzinfo=timezone.utc")
        if not 0 <= to_us(time) <= TIME_MAX_US:
            raise ValueError(f"the time {time} must be between the years 1970 and 2255")
        self._start(service, lib.World(to_us(time)))

    @property
    def time(self) -> datetime.datetime:
        """The sandbox's current time, which commands see as context().time."""
        return time_of(self._world.time_us())

    def advance(self, duration: Duration = 0, *, ignore_failures: bool = False) -> None:
        """Moves the clock forward by a timedelta, or by a number of seconds. On the way it runs
        each timer and task at its due time, one after the other and without a timeout. Without a
        duration, it runs those that are due now.

        Raises Failed when a timer or a task fails, and leaves the clock at that time. With
        `ignore_failures`, they are retried and suspended as in production."""
        __tracebackhide__ = True
        delay_us = duration_us(duration, "the duration")
        if delay_us < 0:
            raise ValueError(
                "advance() needs a duration of at least 0, because the log's time never goes back"
            )
        end_us = min(self._world.time_us() + delay_us, TIME_MAX_US)
        while event := self._release.advance(end_us):
            self._callbacks.raise_interruption()
            if len(event) == 2:
                is_of_timer, text = event
                if not (is_of_timer and ignore_failures):
                    raise Failed(text) from self._executor.last_error if is_of_timer else None
            else:
                self._run_task(Order(*event), ignore_failures)

    def work(self) -> list[dict[str, typing.Any]]:
        """The stored timers and tasks, the earliest first. Each is JSON with the members id, kind,
        call, args, state, due, failures and error. The state is "pending" or "suspended"."""
        return list(map(describe, stored_items(self._world.read())))

    def call[**P, R](self, method: Method[S, P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Runs a command or a query, as Service.call() does. If the method raises an unexpected
        exception, that exception is the `__cause__` of Failed."""
        __tracebackhide__ = True  # pytest shows the caller's line
        signature = signature_of(self._executor.definition, method)
        body = body_of(signature, signature.bind(args, kwargs), self._key)
        reply = self._reply(self._send(body, signature.is_command, self._authority))
        result: R = signature.result.decode(from_json(reply), Scope())
        return result

    def using(self, *, key: str) -> Sandbox[S]:
        """Returns a handle for the same sandbox whose commands carry an idempotency key."""
        other = copy.copy(self)
        other._key = check_key(key)
        return other

    def upgrade[N](self, service: type[N]) -> Sandbox[N]:
        """Deploys another class on the same data, and returns its sandbox. This builds its indexes
        and runs its migrations. Pass an earlier class to test a rollback.

        Raises Error if the class would be refused at startup, and Failed if a migration fails. In
        both cases this sandbox keeps working."""
        __tracebackhide__ = True
        return Sandbox._on(self._world, service)

    def save(self, path: Path) -> None:
        """Writes the state to a file, and creates its directory. Save one file for each release, so
        that check_upgrades() can test the later releases on it. The file is an export.

        Raises Error if another kind of file is at that path."""
        check(*lib.check_export_path(os.fsencode(path)))
        pathlib.Path(path).parent.mkdir(parents=True, exist_ok=True)
        with open(path, "wb") as file:
            file.writelines(line + b"\n" for line in exchange.lines_of(self._world.read()))

    @staticmethod
    def _on[N](world: lib.World, service: type[N], via: Json = None) -> Sandbox[N]:
        sandbox: Sandbox[N] = Sandbox.__new__(Sandbox)
        sandbox._start(service, world, via)
        return sandbox

    def _start(self, service: type[S], world: lib.World, via: Json = None) -> None:
        self._world = world
        self._key: str | None = None
        self._authority = lib.AUTHORITY_ORDINARY
        definition, context = Definition(service), capture_context()
        self._executor = Executor(definition, context, None)
        self._callbacks = Callbacks(self._executor)
        callbacks: dict[str, object] = {
            "execute": self._callbacks.execute,
            "query": self._callbacks.query,
            "next_time": definition.next_time_us,
        }
        release = Release(definition, context, is_at_replica=False, via=via)
        self._release = lib.Release(world, definition.declarations, callbacks, release)
        report = Report(*self._release.deploy())
        self._indexed_bytes = release.indexed_bytes
        if isinstance(release.last_error, KeyboardInterrupt):
            raise release.last_error
        if report.has_failed:
            raise Failed(report.why) from release.last_error
        if not report.executes:
            raise Error(report.why, lib.ECONFIG) from release.last_error

    def _run_task(self, order: Order, ignores_failure: bool) -> None:
        __tracebackhide__ = True
        definition, caller = self._executor.definition, copy.copy(self)
        caller._key, caller._authority = None, lib.AUTHORITY_TASK
        error: BaseException | None = Abandoned()  # if the test is interrupted
        try:
            context = contextvars.copy_context()
            result = context.run(invoke, definition, order, caller)
            if inspect.iscoroutine(result):  # in a thread, because the test may be async too
                with concurrent.futures.ThreadPoolExecutor(1) as pool:
                    pool.submit(lambda: context.run(asyncio.run, result)).result()
            error = None
        except (Exception, SystemExit) as raised:
            error = raised
        finally:
            report = report_of(error)
            self._release.finish(order.number, *report)
        if report[0] in (lib.ATTEMPT_FAILED, lib.ATTEMPT_FAILED_FOR_GOOD) and not ignores_failure:
            name = order.signature_in(definition).name
            raise Failed(f"the task {name}: {report[1].decode()}") from error

    def _execute(self, body: bytes) -> Reply:
        return self._send(body, True, lib.AUTHORITY_ORDINARY)

    def _send(self, body: bytes, is_command: bool, authority: int) -> Reply:
        if len(body) > lib.ENTRY_MAX:
            raise Error(too_large("call", len(body), lib.ENTRY_MAX), lib.ETOOBIG)
        self._executor.last_error = None
        reply = self._release.call(body, is_command, authority)
        self._callbacks.raise_interruption()
        return reply

    def _reply(self, reply: Reply) -> bytes:
        __tracebackhide__ = True
        code, text = reply
        if code == FAILED:
            raise Failed(text.decode()) from self._executor.last_error
        if code in ABORTED:
            raise Failed(f"the call has failed, and nothing was changed: {text.decode()}", code)
        if code < 0:
            raise Error(text.decode() or lib.error_text(code), code)
        if code:
            raise Refused(code, text.decode())
        return text
