# SPDX-License-Identifier: MIT
"""The handle of an open service, and its calls with their retries."""

import asyncio
import contextlib
import inspect
import time
import typing

from pydantic_core import to_json
from typing import Self

from .. import _native as lib
from .._answers import logger
from .._calls import Call as Try
from .._calls import schedule
from .._explain import Facts, explain
from .._threads import Thread
from ..cluster import AsyncCluster, Cluster
from ..health import Health
from ..node import Client
from ..results import Error, Refused, ReplyLost, Result, Unknown, to_ms
from ..watch import Watch
from . import process
from .cluster import ServiceCluster
from .definition import Definition, Signature
from .executor import ABORTED, FAILED, MALFORMED, NOT_YET
from .host import OPENING_POLL_SECONDS, Host
from .methods import Method, QueryMethod, check_key, running_task
from .operators import AsyncOperator, Operator
from .replica import Hosted, Leadership
from .retries import PAUSE_SECONDS, is_transient, pause
from .values import Mismatch, Scope

JOB_RETRY_SECONDS = 1.0


class Failed(Error):
    """A command or a query failed, and nothing was changed.

    The method raised an unexpected exception, ran past its deadline, stored or returned a value of
    the wrong type, or exceeded a size limit. The message gives the reason, and the replica logs the
    traceback."""


def signature_of(definition: Definition, method: typing.Any) -> Signature:
    if signature := definition.signatures.get(method):
        return signature
    text = f"{method!r} is not a command or a query of {definition.name}"
    if isinstance(method, Method) and repr(method).startswith(f"{definition.cls.__qualname__}."):
        text += " as it was opened. The class has been defined again, so open it again"
    raise TypeError(text)


def task_member() -> bytes:
    """Names the running task, if any, so that the service keeps the call's key for that task."""
    id = running_task.get()
    return b',"task":%b' % to_json(id) if id else b""


def body_of(signature: Signature, given: dict[str, object], key: str | None) -> bytes:
    has_key = key and signature.is_command
    tail = b',"key":%b%b}' % (to_json(key), task_member()) if has_key else b"}"
    return signature.head + signature.encode_args(given) + tail


class Call:
    """The tries of one call. Together they take effect once at most."""

    __slots__ = (
        "host",
        "signature",
        "given",
        "body",
        "unknown",
        "timeout",
        "deadline",
        "seconds_left",
    )

    def __init__(
        self,
        host: Host,
        signature: Signature,
        given: dict[str, object],
        key: str | None,
        timeout: float,
    ) -> None:
        self.host = host
        self.signature = signature
        self.given: dict[str, object] | None = given  # until _mark_optional() has used them
        self.body = body_of(signature, given, key)
        self.unknown: Error | None = None  # of an earlier try, with its retry token
        self.deadline = time.monotonic() + timeout
        self.timeout = self.seconds_left = timeout

    def must_wait(self) -> bool:
        """Whether the service is still starting. An older release might answer meanwhile."""
        host = self.host
        if host.is_ready or host.is_closed or process.is_unborn():
            return False
        if host.failure:
            raise host.failure
        if host.forwards_calls():
            return False
        if process.is_uwsgi_master():
            text = (
                "the master of uWSGI cannot make calls. Make them in a worker, or use --lazy-apps"
            )
            raise Error(text, lib.ESTATE)
        self.seconds_left = self.deadline - time.monotonic() - OPENING_POLL_SECONDS
        if self.seconds_left < PAUSE_SECONDS:
            raise host.not_ready()
        return True

    def next_try(self, client: Client, authority: int) -> Try:
        if self.signature.is_command:
            return client._append(self.body, None, None, self.unknown, self.seconds_left, authority)
        return client._query(self.body, None, None, self.seconds_left, 0, authority)

    def value_of(self, result: Result) -> typing.Any:
        try:
            return self.signature.result.plan.read(result.reply, Scope())
        except Mismatch as mismatch:
            text = f"{self.signature.title} has run, but this release cannot read its result"
            raise ReplyLost(f"{text}: {mismatch.at('it')}", lib.EREPLY, result) from None

    def pause_after(self, error: Error) -> float:
        """The seconds until the next try. Raises what the caller has to see instead."""
        noun = "command" if self.signature.is_command else "query"
        owners = (
            s for s in self.host.services if self.signature in s.definition.signatures.values()
        )
        name = next((owner.program for owner in owners), None)
        explain(error, Facts(noun, self.timeout, len(self.body), target=name, is_service=True))
        if isinstance(error, Refused):
            if error.code == FAILED:
                raise Failed(error.text, 0, error.receipt) from None
            if error.code == MALFORMED and self._omit_task():
                return 0
            if error.code != NOT_YET:
                raise error
            self.unknown = None
            if self._mark_optional():
                return 0
        elif error.status in ABORTED:
            text = f"{self.signature.name} has failed, and nothing was changed: {error}"
            raise Failed(text, error.status, error.receipt) from None
        elif self.host.failure:
            raise self.host.failure
        elif self.host.is_closed or not is_transient(error, self.signature.is_command):
            raise error
        elif isinstance(error, Unknown) and self.signature.is_command:
            self.unknown = error
        self.seconds_left = self.deadline - time.monotonic() - PAUSE_SECONDS
        if self.seconds_left < PAUSE_SECONDS:
            if error.status == lib.ENEVERSENT and (why := self.host.why_no_replica()):
                error.args = (f"{error}. This process does not run the replica, because {why}",)
            raise error
        return PAUSE_SECONDS

    def _omit_task(self) -> bool:
        """A leader of 0.5.0 refuses the member `task`. Returns whether the call had that member."""
        member = task_member()
        if not member or not self.body.endswith(member + b"}"):
            return False
        self.body, self.unknown = self.body.removesuffix(member + b"}") + b"}", None
        return True

    def _mark_optional(self) -> bool:
        """An older release can run the call if its new fields only have their defaults. Returns
        whether the call now says so."""
        given, self.given = self.given, None
        names = self.signature.without_defaults(given)[1] if given else []
        if names:
            self.body = b'{"optional":%b,%b' % (to_json(names), self.body[1:])
        return bool(names)


class Handle[S]:
    """The methods that Service and AsyncService share. A handle may be used from any thread or
    event loop, and in a child process after fork()."""

    def __init__(
        self,
        host: Host,
        hosted: Hosted,
        key: str | None,
        timeout: float,
        ready_timeout: float | None,
        authority: int = lib.AUTHORITY_ORDINARY,
    ) -> None:
        self._host = host
        self._hosted = hosted
        self._key = key
        self._timeout = timeout
        self._ready_timeout = ready_timeout
        self._authority = authority

    def using(self, *, key: str | None = None, timeout: float | None = None) -> Self:
        """Return a handle for the same service with different call options. An option that is None
        keeps its current value.

        key      An idempotency key of 1 to 255 characters, such as the id of a request.
        timeout  How many seconds a call may take, at most 300.

        Only the first command with a given key runs, whichever process or replica sends it. Later
        commands with that key get the stored result or refusal, or Refused with code 422 if their
        arguments differ. A failure is not stored, so a retry after Failed runs the command again.

        A key is kept for 24 hours, unless the service declares another key_lifetime(). A key that a
        task has used also lasts as long as that task, or for its whole period of retries if the
        task belongs to another service."""
        key = self._key if key is None else check_key(key)
        if timeout is not None:
            to_ms(timeout)
        timeout = timeout or self._timeout
        options = key, timeout, self._ready_timeout, self._authority
        return type(self)(self._host, self._hosted, *options)

    if not typing.TYPE_CHECKING:  # a type checker would accept every misspelt name

        def __getattr__(self, name):
            text = f"'{type(self).__name__}' object has no attribute {name!r}"
            definition = vars(self).get("_hosted") and self._hosted.definition
            if definition and name in {**definition.commands, **definition.queries}:
                text += f". Write .call({definition.name}.{name}, ...)"
            raise AttributeError(text)

    @property
    def is_replica(self) -> bool:
        """Whether this process runs the replica at the moment."""
        return self._host.running is not None

    @property
    def client(self) -> Client:
        """The underlying Client. Use it for backup() and status()."""
        return self._hosted.client

    def _operator(self) -> Operator:
        host = self._host
        host.notice_fork()
        return Operator(self._hosted, host.settings.directory, self._timeout, host.machine_name)

    def _call(
        self, method: typing.Any, args: tuple[object, ...], kwargs: dict[str, object]
    ) -> Call:
        self._host.notice_fork()
        signature = signature_of(self._hosted.definition, method)
        return Call(self._host, signature, signature.bind(args, kwargs), self._key, self._timeout)

    def _query(
        self, method: typing.Any, args: tuple[object, ...], kwargs: dict[str, object]
    ) -> Call:
        call = self._call(method, args, kwargs)
        if call.signature.is_command:
            raise TypeError(f"{method!r} is a command, and only a query can be watched")
        return call

    def _is_ready(self, since: float) -> bool:
        host, limit = self._host, self._ready_timeout
        if not host.settings.waits:
            return True
        host.is_awaited = True
        if host.failure:
            raise host.failure
        if host.is_closed:
            raise Error(f"{host.name} is closed", lib.ECLOSED)
        if not host.is_ready and limit is not None and time.monotonic() - since > limit:
            raise host.not_ready()
        return host.is_ready


class Service[S](Handle[S]):
    """An open service, whose calls block. See open()."""

    @property
    def operator(self) -> Operator:
        """Lists, retries and discards stored work, resets the clock, and lists the backups."""
        return self._operator()

    @property
    def cluster(self) -> Cluster:
        """Creates the installation, invites, joins and removes machines, grants access, and
        recovers. Any worker may use it. With a peers file, only create() works."""
        return ServiceCluster(self._host)

    def call[**P, R](self, method: Method[S, P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Run a command or a query, and return its result.

        The call is retried until its timeout, through elections, restarts and takeovers by another
        process. A command takes effect at most once. The exception tells you whether it did:

        TypeError  The arguments are invalid. Nothing was changed.
        Refused    The method or zmqnet refused the call. Nothing was changed.
        Failed     The method failed. Nothing was changed.
        Unknown    The command may have run. Repeating it is safe only if both calls have the same
                   idempotency key. See using().
        ReplyLost  The command ran, but this release cannot read its result.
        Error      After any other Error, the command has not run.

        zmqnet itself refuses calls with these codes:

        400        An argument violates a constraint.
        403        The command is internal.
        409        The command would violate a unique index.
        410        The command with this idempotency key has run before its `since`, so its result
                   is unavailable.
        422        The idempotency key was already used for a different call.
        501        When the timeout expired, the leader's release still lacked the command, or gave
                   it another meaning.
        503        There is no room for a new idempotency key. The call may be repeated later."""
        call, client = self._call(method, args, kwargs), self._hosted.client
        while call.must_wait():
            pause(OPENING_POLL_SECONDS)
        while True:
            try:
                result = client._calls.wait(call.next_try(client, self._authority))
            except Error as error:
                pause(call.pause_after(error))
            else:
                value: R = call.value_of(result)
                return value

    def watch[**P, R](
        self, query: QueryMethod[S, P, R], /, *args: P.args, **kwargs: P.kwargs
    ) -> ServiceWatch[R]:
        """Return an iterator that yields the current result of a query, and then a new result
        whenever the result changes.

        It may skip results, but never goes back to an older result. Fetching the first result can
        fail in the same ways as call(). After that, the watch retries through any outage. It ends
        when the watch or the service is closed. It raises Unknown if two processes in a row have
        crashed while they had the query."""
        return ServiceWatch(self.client, self._query(query, args, kwargs))

    def health(self, *, timeout: float | None = None) -> Health:
        """Return the Health of the service: a verdict, the machines, and the problems.

        Any worker may call this method, also before the service is ready, and without a majority.
        See Client.health() for `timeout`. Raises Error if the service is closed. After
        open(wait=False), it also raises the Error with which the startup has failed."""
        return self._host.health(self._hosted, timeout)

    def while_leading(self, job: typing.Callable[[Leadership], object]) -> None:
        """Run `job` in a dedicated thread whenever this replica is the leader.

        Call this method in every worker, because the job runs only in the process that currently
        runs the replica. The job receives a Leadership, and must return when that leadership ends,
        for example by looping with `while not leadership.wait(60):`. A job that raises an exception
        is run again."""
        if inspect.iscoroutinefunction(job):
            raise TypeError("the job is async. Pass it to `.aio.while_leading()` instead")

        def run(leadership: Leadership) -> None:
            while not leadership.has_ended:
                with surviving(leadership):
                    job(leadership)
                    return
                leadership.wait(JOB_RETRY_SECONDS)

        self._hosted.leader_jobs.append(
            lambda leadership: Thread(lambda: run(leadership), may_wait=True)
        )

    def close(self) -> None:
        """Close the service. Pending calls raise Unknown or NeverSent.

        If this process runs the replica, running tasks get 5 seconds to finish. The replica then
        takes a snapshot and stops, and another worker takes over if there is one. The method blocks
        until the replica has stopped."""
        self._host.close()

    @property
    def aio(self) -> AsyncService[S]:
        """An AsyncService for the same service."""
        options = self._key, self._timeout, self._ready_timeout, self._authority
        return AsyncService(self._host, self._hosted, *options)

    def _must_wait(self, since: float, signals: object) -> bool:
        """In `with open(...)`, both open() and `with` wait. A signal must end both waits."""
        self._host.has_stop_signal |= bool(signals)
        return not self._is_ready(since) and not self._host.has_stop_signal

    def __enter__(self) -> Self:
        since = time.monotonic()
        try:
            with process.noting_stop_signals() as signals:
                while self._must_wait(since, signals) and not process.is_uwsgi_master():
                    pause(OPENING_POLL_SECONDS)
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __await__(self) -> typing.Generator[typing.Any, None, AsyncService[S]]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> AsyncService[S]:
        since = time.monotonic()
        try:
            with process.noting_stop_signals() as signals:
                while self._must_wait(since, signals):
                    await asyncio.sleep(OPENING_POLL_SECONDS)
        except BaseException:
            await self.aio.close()
            raise
        return self.aio

    async def __aexit__(self, *_: object) -> None:
        await self.aio.close()


class AsyncService[S](Handle[S]):
    """An open service, for asyncio. See open()."""

    @property
    def operator(self) -> AsyncOperator:
        """The asyncio version of Service.operator."""
        return AsyncOperator(self._operator())

    @property
    def cluster(self) -> AsyncCluster:
        """The asyncio version of Service.cluster."""
        return ServiceCluster(self._host).aio

    async def call[**P, R](
        self, method: Method[S, P, R], /, *args: P.args, **kwargs: P.kwargs
    ) -> R:
        """The asyncio version of Service.call(). A command may still run after a cancellation."""
        call, client = self._call(method, args, kwargs), self._hosted.client
        while call.must_wait():
            await asyncio.sleep(OPENING_POLL_SECONDS)
        while True:
            try:
                result = await client._calls.future(call.next_try(client, self._authority))
            except Error as error:
                await asyncio.sleep(call.pause_after(error))
            else:
                value: R = call.value_of(result)
                return value

    def watch[**P, R](
        self, query: QueryMethod[S, P, R], /, *args: P.args, **kwargs: P.kwargs
    ) -> AsyncServiceWatch[R]:
        """Like Service.watch(), but for `async for`. It needs no thread."""
        return AsyncServiceWatch(self.client, self._query(query, args, kwargs))

    async def health(self, *, timeout: float | None = None) -> Health:
        """The asyncio version of Service.health()."""
        return await asyncio.to_thread(self._host.health, self._hosted, timeout)

    def while_leading(self, job: typing.Callable[[Leadership], typing.Awaitable[object]]) -> None:
        """Like Service.while_leading(), but `job` runs as an asyncio task in the running event
        loop. The task is cancelled when the leadership ends."""
        loop, running = asyncio.get_running_loop(), self._host.running_tasks

        async def run(leadership: Leadership) -> None:
            own = asyncio.current_task()
            assert own
            with leadership._on_end(lambda: schedule(loop, own.cancel)):
                while not leadership.has_ended:
                    with surviving(leadership):
                        await job(leadership)
                        return
                    await asyncio.sleep(JOB_RETRY_SECONDS)

        def start(leadership: Leadership) -> None:
            running.add(started := loop.create_task(run(leadership)))
            started.add_done_callback(running.discard)

        self._hosted.leader_jobs.append(lambda leadership: schedule(loop, start, leadership))

    async def close(self) -> None:
        """The asyncio version of Service.close(). It also waits for while_leading() jobs to end."""
        await asyncio.to_thread(self._host.close)
        loop = asyncio.get_running_loop()
        tasks = {task for task in list(self._host.running_tasks) if task.get_loop() is loop}
        if others := tasks - {asyncio.current_task()}:
            await asyncio.wait(others)


@contextlib.contextmanager
def surviving(leadership: Leadership) -> typing.Iterator[None]:
    try:
        yield
    except Exception:
        if not leadership.has_ended:
            logger.exception("the leader's job has failed, and will run again")


class Answers:
    """What both kinds of watch share. One serves one thread or task at a time."""

    def __init__(self, client: Client, call: Call) -> None:
        self._client = client
        self._call = call
        self._has_answered = False
        self._is_closed = False
        self._watch = self._begin()

    def close(self) -> None:
        """End the iteration, even if it is waiting. You can leave a loop without calling this."""
        self._is_closed = True
        self._watch.close()

    def _begin(self) -> Watch:
        return self._client.watch(self._call.body, timeout=self._call.seconds_left)

    def _value_of(self, result: Result) -> typing.Any:
        self._has_answered = True
        return self._call.value_of(result)

    def _pause_after(self, error: Error) -> float:
        seconds = self._call.pause_after(error)
        if not self._has_answered:
            self._watch = self._begin()
            if self._is_closed:
                self._watch.close()
        return seconds


class ServiceWatch[R](Answers, typing.Iterator[R]):
    """The iterator that Service.watch() returns. Only one thread may iterate at a time."""

    def __next__(self) -> R:
        while True:
            try:
                result = next(self._watch)
            except Error as error:
                pause(self._pause_after(error))
            else:
                return typing.cast(R, self._value_of(result))


class AsyncServiceWatch[R](Answers, typing.AsyncIterator[R]):
    """The iterator that AsyncService.watch() returns. Only one task may iterate at a time. You can
    continue iterating after a cancellation."""

    async def __anext__(self) -> R:
        while True:
            try:
                result = await self._watch.__anext__()
            except Error as error:
                await asyncio.sleep(self._pause_after(error))
            else:
                return typing.cast(R, self._value_of(result))
