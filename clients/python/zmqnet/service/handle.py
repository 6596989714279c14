# SPDX-License-Identifier: MIT
"""open(), and the calls of a service with their retries."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import os
import pathlib
import queue
import re
import time
import typing

from pydantic_core import from_json, to_json
from typing_extensions import Self

from .. import _library as lib
from .._answers import logger
from .._calls import schedule
from .._threads import Mailbox, Thread
from ..node import Client, to_ms
from ..results import Error, NoLeader, Path, Refused, ReplyLost, Result, Unknown
from ..watch import IMPAIRMENTS, OUTAGES, WRONG_KEYS, Watch
from . import process
from .definition import Definition, Signature
from .election import SOLO
from .executor import FAILED, NOT_YET
from .host import OPENING_POLL_SECONDS, Host
from .idempotency import KEY_MAX
from .methods import Method, P, QueryMethod, R, S
from .replica import ABORTED, Leadership, Settings
from .values import Mismatch, Scope

TIMEOUT_SECONDS = 10.0
PAUSE_SECONDS = 0.05  # between two tries
TASK_RETRY_SECONDS = 1.0
TRANSIENT = (*OUTAGES, *IMPAIRMENTS, lib.ECLOSED)
NAME_MAX = 64
NO_NAME = (
    "%s begins as a new service in %s, and ignores ./peers.json. To run a replica of that file, "
    "give `name` or ZMQNET_NAME; to call those, replica=False"
)

# The options of `python -m zmqnet serve`, by the name of the class. The first open() of that class
# takes them, and is the dedicated one. It may be that of the class's module, on import.
served: dict[str, dict[str, typing.Any]] = {}


class Failed(Error):
    """A command or a query has failed, and nothing was changed. It has raised an unexpected
    exception, has run past its deadline, has stored or returned a value that does not fit its type,
    or has exceeded a size limit. The text says which, and the replica logs the traceback."""


def open(
    service: type[S],
    peers: Path | None = None,
    name: str | None = None,
    *,
    data_dir: Path | None = None,
    key_file: Path | None = None,
    replica: bool = True,
    timeout: float = TIMEOUT_SECONDS,
    ready_timeout: float | None = None,
    program: str | None = None,
    listen: str | None = None,
    http: str | None = None,
    http_token: Path | None = None,
    replace: bool | None = None,
    restore: Path | None = None,
    records_bytes_max: int | None = None,
    stop_snapshot_timeout: float = 10,
) -> Service[S]:
    """Open the service that a class defines. All processes that open the same directory elect one
    to run the replica; each can make calls. It stays open until close(), the end of `with`, or the
    exit of the program. With `async with` or `await`, the result is an AsyncService.

    service        a dataclass, with methods marked by @command and @query.
    peers          the peers file. None: ./peers.json if there is a `name`; otherwise there is just
                   one replica, with a port on the loopback and keys of its own.
    name           of this replica in the peers file. None: with a file, this is only a client.
    data_dir       for this replica alone; None: ./shop.data for the service Shop.
    key_file       None: keys/NAME.key beside the peers file, if that exists.
    replica        False: this process is only a client, beside `python -m zmqnet serve`.
    timeout        seconds that a call may take with all its retries, at most 300.
    ready_timeout  seconds to wait here; None: no limit.
    program        the name of the service and of its log; None: the name of the class. When you
                   rename the class, give its old name here.
    records_bytes_max  the size limit of the state; None: a fifth of the memory.

    The others are those of Replica. As for the command, what is None may come from the environment:
    ZMQNET_PEERS, ZMQNET_NAME, ZMQNET_DATA, ZMQNET_KEY, ZMQNET_LISTEN, ZMQNET_HTTP,
    ZMQNET_HTTP_TOKEN, ZMQNET_REPLACE and ZMQNET_RESTORE.

    Blocks until the service is ready, and meanwhile tells the logger "zmqnet" what it waits for.
    In a running event loop it returns at once, and `with`, `async with`, `await` or the first call
    waits instead. A SIGINT or SIGTERM that the program handles ends the wait early, so that a
    server can shut down. The process may be killed at any time without harm to the data.

    Commands and queries see the context variables as they are now, including the `decimal` context.

    Raises TypeError for a class that cannot be a service. Raises Error if the class would misread
    the stored data, if the replica cannot start, or at `ready_timeout`."""
    definition = Definition(service)
    to_ms(timeout)
    options: dict[str, typing.Any] = dict(
        peers=peers,
        name=name,
        data_dir=data_dir,
        key_file=key_file,
        program=program,
        listen=listen,
        http=http,
        http_token=http_token,
        replace=replace,
        restore=restore,
        records_bytes_max=records_bytes_max,
        stop_snapshot_timeout=stop_snapshot_timeout,
    )
    is_dedicated = definition.name in served
    settings = settings_of(
        definition, replica or is_dedicated, **options | served.pop(definition.name, {})
    )
    if is_dedicated and not settings.name:
        raise Error(f"which replica of {settings.peers} is this? Give -n NAME", lib.ECONFIG)
    settings.is_dedicated = is_dedicated
    settings.is_candidate &= is_dedicated or not process.is_in_pool()
    handle: Service[S] = Service(Host(definition, settings), None, timeout, ready_timeout)
    if not (process.is_unborn() or process.is_uwsgi_master() or is_loop_running()):
        handle.__enter__()
    return handle


def settings_of(
    definition: Definition,
    replica: bool,
    peers: Path | None = None,
    name: str | None = None,
    data_dir: Path | None = None,
    key_file: Path | None = None,
    program: str | None = None,
    **options: typing.Any,
) -> Settings:
    def path(given: Path | None, variable: str) -> pathlib.Path | None:
        """Absolute: the replica may start here long after the program has changed its directory."""
        found = given or os.environ.get(variable)
        return pathlib.Path(found).absolute() if found else None

    for option in "listen", "http":
        options[option] = options.get(option) or os.environ.get(f"ZMQNET_{option.upper()}") or None
    for option in "http_token", "restore":
        options[option] = path(options.get(option), f"ZMQNET_{option.upper()}")
    if options.get("replace") is None:
        options["replace"] = os.environ.get("ZMQNET_REPLACE", "").lower() not in ("", "0", "false")

    program = program or re.sub(r"[^\w.-]", "_", definition.name, flags=re.ASCII)[:NAME_MAX]
    if not re.fullmatch(rf"[\w.-]{{1,{NAME_MAX}}}", program, flags=re.ASCII):
        raise ValueError(f"`program` must be 1 to {NAME_MAX} of A-Za-z0-9._-, not {program!r}")
    if (options.get("records_bytes_max") or 0) < 0:
        raise ValueError("`records_bytes_max` must be a positive number of bytes")
    name = name or os.environ.get("ZMQNET_NAME", "")
    file = path(peers, "ZMQNET_PEERS") or path(None, "PEERS_PATH")
    directory = path(data_dir, "ZMQNET_DATA") or pathlib.Path(f"{program.lower()}.data")
    directory = directory.absolute()
    key = path(key_file, "ZMQNET_KEY")
    is_solo = not file and not name
    if is_solo and os.path.exists("peers.json") and not (directory / "peers.json").exists():
        is_solo = replica  # a client has no other service to mean
        if is_solo:
            logger.warning(NO_NAME, definition.name, directory)
    if is_solo:
        name, file, key = SOLO, directory / "peers.json", directory / "keys" / f"{SOLO}.key"
    file = file or pathlib.Path("peers.json").absolute()
    if name and not key and (beside := file.parent / "keys" / f"{name}.key").exists():
        key = beside
    is_candidate = replica and bool(name)
    return Settings(file, name, key, directory, is_solo, is_candidate, False, program, options)


def is_loop_running() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def check_key(key: str) -> str:
    if not (isinstance(key, str) and 1 <= len(key) <= KEY_MAX):
        raise ValueError(f"`key` must be a str of 1 to {KEY_MAX} characters, not {key!r:.60}")
    return key


def signature_of(definition: Definition, method: typing.Any) -> Signature:
    if signature := definition.signatures.get(method):
        return signature
    text = f"{method!r} is not a command or a query of {definition.name}"
    if isinstance(method, Method) and repr(method).startswith(f"{definition.cls.__qualname__}."):
        text += " as it was opened. The class has been defined again, so open it again"
    raise TypeError(text)


def body_of(signature: Signature, given: dict[str, object], key: str | None) -> bytes:
    tail = b',"key":%b}' % to_json(key) if key and signature.is_command else b"}"
    return signature.head + signature.encode_args(given) + tail


def pause(seconds: float) -> None:
    with contextlib.suppress(queue.Empty):
        Mailbox().get(seconds)  # lets other greenlets run


class Call:
    """The tries of one call. Together they take effect once at most."""

    __slots__ = ("host", "signature", "given", "body", "unknown", "deadline", "seconds_left")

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
        self.seconds_left = timeout

    def must_wait(self) -> bool:
        """Whether the service is still starting. An older release might answer meanwhile."""
        host = self.host
        if host.is_ready or host.is_closed or process.is_unborn():
            return False
        if host.failure:
            raise host.failure
        if process.is_uwsgi_master():
            text = (
                "the master of uWSGI cannot make calls. Make them in a worker, or use --lazy-apps"
            )
            raise Error(text, lib.ESTATE)
        self.seconds_left = self.deadline - time.monotonic() - OPENING_POLL_SECONDS
        if self.seconds_left < PAUSE_SECONDS:
            raise NoLeader(f"{host.definition.name} is not ready: {host.waits_for}", lib.ENOLEADER)
        return True

    def value_of(self, result: Result) -> typing.Any:
        try:
            return self.signature.result.decode(from_json(result.reply), Scope())
        except Mismatch as mismatch:
            text = f"{self.signature.title} has run, but this release cannot read its result"
            raise ReplyLost(f"{text}: {mismatch.at('it')}", lib.EREPLY, result) from None

    def pause_after(self, error: Error) -> float:
        """The seconds until the next try. Raises what the caller has to see instead."""
        if isinstance(error, Refused):
            if error.code == FAILED:
                raise Failed(error.text, 0, error.receipt) from None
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
        elif not self._is_transient(error):
            raise error
        elif isinstance(error, Unknown) and self.signature.is_command:
            self.unknown = error
        self.seconds_left = self.deadline - time.monotonic() - PAUSE_SECONDS
        if self.seconds_left < PAUSE_SECONDS:
            if error.status == lib.ENEVERSENT and (why := self.host.why_no_replica()):
                error.args = (f"{error}. This process does not run the replica, since {why}",)
            raise error
        return PAUSE_SECONDS

    def _is_transient(self, error: Error) -> bool:
        if self.host.is_closed or (error.receipt and error.receipt.why in WRONG_KEYS):
            return False
        if isinstance(error, Unknown) and self.signature.is_command:
            return bool(getattr(error.receipt, "retry_token", None))
        return error.status in TRANSIENT

    def _mark_optional(self) -> bool:
        """An older release can run the call if its new fields only have their defaults. Returns
        whether the call now says so."""
        given, self.given = self.given, None
        names = self.signature.without_defaults(given)[1] if given else []
        if names:
            self.body = b'%b,"optional":%b}' % (self.body[:-1], to_json(names))
        return bool(names)


class Handle(typing.Generic[S]):
    """What Service and AsyncService share. Any thread or event loop may use one, and so may a child
    of fork()."""

    def __init__(
        self, host: Host, key: str | None, timeout: float, ready_timeout: float | None
    ) -> None:
        self._host = host
        self._key = key
        self._timeout = timeout
        self._ready_timeout = ready_timeout

    def using(self, *, key: str | None = None, timeout: float | None = None) -> Self:
        """The same service, for calls with other options. None leaves one as it is.

        key      an idempotency key of 1 to 255 characters, such as the id of a request. Of all
                 commands with that key, through any process and replica, only the first runs. The
                 others get its result or its refusal, or Refused with 422 if their arguments
                 differ. A failure is not stored, so a retry runs the command again. A key is kept
                 for 24 hours, unless 100 000 later ones, or 64 MiB of results, come sooner.
        timeout  seconds, at most 300."""
        key = self._key if key is None else check_key(key)
        to_ms(timeout)
        return type(self)(self._host, key, timeout or self._timeout, self._ready_timeout)

    if not typing.TYPE_CHECKING:  # a type checker would accept every misspelt name

        def __getattr__(self, name):
            text = f"'{type(self).__name__}' object has no attribute {name!r}"
            definition = vars(self).get("_host") and self._host.definition
            if definition and name in {**definition.commands, **definition.queries}:
                text += f": write .call({definition.name}.{name}, ...)"
            raise AttributeError(text)

    @property
    def is_replica(self) -> bool:
        """Whether this process runs the replica at the moment."""
        return self._host.running is not None

    @property
    def client(self) -> Client:
        """The one that makes the calls: for backup() and status()."""
        return self._host.client

    def _call(
        self, method: typing.Any, args: tuple[object, ...], kwargs: dict[str, object]
    ) -> Call:
        self._host.notice_fork()
        signature = signature_of(self._host.definition, method)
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
        host.is_awaited = True
        if host.failure:
            raise host.failure
        if host.is_closed:
            raise Error(f"{host.definition.name} is closed", lib.ECLOSED)
        if not host.is_ready and limit is not None and time.monotonic() - since > limit:
            raise Error(f"{host.definition.name} is not ready: {host.waits_for}", lib.ENOLEADER)
        return host.is_ready


class Service(Handle[S]):
    """An open service, whose calls block. See open()."""

    def call(self, method: Method[S, P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Run a command or a query, and return its result. Tries again until the timeout, through
        elections, restarts and takeovers; a command runs once at most.

        Raises TypeError for wrong arguments. Raises Refused if the method has refused. Its code is
        400 for an argument that violates a constraint, 409 for a unique index, 422 for a key that
        was used for another call, and 501 if the leader's release still lacked the command at the
        timeout. Raises Failed if the method has failed. In all these cases nothing was changed.

        Raises Unknown if the command may have run. Only a call with the same key can safely repeat
        it. Raises ReplyLost if it has run, but this release cannot read the result. After any other
        Error, the command has not run."""
        call, client = self._call(method, args, kwargs), self._host.client
        while call.must_wait():
            pause(OPENING_POLL_SECONDS)
        while True:
            try:
                if call.signature.is_command:
                    result = client.append(call.body, retry=call.unknown, timeout=call.seconds_left)
                else:
                    result = client.read(call.body, timeout=call.seconds_left)
            except Error as error:
                pause(call.pause_after(error))
            else:
                value: R = call.value_of(result)
                return value

    def watch(
        self, query: QueryMethod[S, P, R], /, *args: P.args, **kwargs: P.kwargs
    ) -> ServiceWatch[R]:
        """For `for`: the present result of a query, and then each different one. It may skip
        results, but never goes back to an older one. The first one fails as call() does; after that
        a watch outlasts any outage, and ends when it or the service is closed."""
        return ServiceWatch(self._query(query, args, kwargs))

    def while_leading(self, task: typing.Callable[[Leadership], object]) -> None:
        """Run `task` in a thread of its own whenever the replica leads, in the process that runs
        the replica: so call this in every worker. The task has to return once its Leadership has
        ended, as with `while not leadership.wait(60):`. After an exception it is run again."""
        if inspect.iscoroutinefunction(task):
            raise TypeError("the task is async: give it to the AsyncService, which is `.aio`")

        def run(leadership: Leadership) -> None:
            while not leadership.has_ended:
                with surviving(leadership):
                    task(leadership)
                    return
                leadership.wait(TASK_RETRY_SECONDS)

        self._host.tasks.append(lambda leadership: Thread(lambda: run(leadership), may_wait=True))

    def close(self) -> None:
        """Open calls raise Unknown or NeverSent. If this process runs the replica, that stops with
        a snapshot, and another process takes over. Blocks until it has stopped."""
        self._host.close()

    @property
    def aio(self) -> AsyncService[S]:
        """The same service, for asyncio."""
        return AsyncService(self._host, self._key, self._timeout, self._ready_timeout)

    def __enter__(self) -> Self:
        since = time.monotonic()
        try:
            with process.noting_stop_signals() as signals:
                while not self._is_ready(since) and not signals and not process.is_uwsgi_master():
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
                while not self._is_ready(since) and not signals:
                    await asyncio.sleep(OPENING_POLL_SECONDS)
        except BaseException:
            await self.aio.close()
            raise
        return self.aio

    async def __aexit__(self, *_: object) -> None:
        await self.aio.close()


class AsyncService(Handle[S]):
    """An open service, for asyncio. See open()."""

    async def call(self, method: Method[S, P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """As Service.call(). A command whose caller is cancelled may still run."""
        call, client = self._call(method, args, kwargs), self._host.client
        while call.must_wait():
            await asyncio.sleep(OPENING_POLL_SECONDS)
        while True:
            try:
                if call.signature.is_command:
                    result = await client.append_async(
                        call.body, retry=call.unknown, timeout=call.seconds_left
                    )
                else:
                    result = await client.read_async(call.body, timeout=call.seconds_left)
            except Error as error:
                await asyncio.sleep(call.pause_after(error))
            else:
                value: R = call.value_of(result)
                return value

    def watch(
        self, query: QueryMethod[S, P, R], /, *args: P.args, **kwargs: P.kwargs
    ) -> AsyncServiceWatch[R]:
        """As Service.watch(), for `async for`. It needs no thread."""
        return AsyncServiceWatch(self._query(query, args, kwargs))

    def while_leading(self, task: typing.Callable[[Leadership], typing.Awaitable[object]]) -> None:
        """As Service.while_leading(), as a task of the running event loop. It is cancelled when the
        leadership ends."""
        loop, running = asyncio.get_running_loop(), self._host.running_tasks

        async def run(leadership: Leadership) -> None:
            own = asyncio.current_task()
            assert own
            with leadership._on_end(lambda: schedule(loop, own.cancel)):
                while not leadership.has_ended:
                    with surviving(leadership):
                        await task(leadership)
                        return
                    await asyncio.sleep(TASK_RETRY_SECONDS)

        def start(leadership: Leadership) -> None:
            running.add(started := loop.create_task(run(leadership)))
            started.add_done_callback(running.discard)

        self._host.tasks.append(lambda leadership: schedule(loop, start, leadership))

    async def close(self) -> None:
        """As Service.close(). Also waits until the leader's tasks have ended."""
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
            logger.exception("the leader's task has failed, and will run again")


class Answers:
    """What both kinds of watch share. One serves one thread or task at a time."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self._has_answered = False
        self._is_closed = False
        self._watch = self._begin()

    def close(self) -> None:
        """End the iteration, also one that waits. Leaving the loop needs no close()."""
        self._is_closed = True
        self._watch.close()

    def _begin(self) -> Watch:
        return self._call.host.client.watch(self._call.body, timeout=self._call.seconds_left)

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


class ServiceWatch(Answers, typing.Iterator[R]):
    """See Service.watch()."""

    def __next__(self) -> R:
        while True:
            try:
                result = next(self._watch)
            except Error as error:
                pause(self._pause_after(error))
            else:
                return typing.cast(R, self._value_of(result))


class AsyncServiceWatch(Answers, typing.AsyncIterator[R]):
    """See AsyncService.watch(). After a cancellation it can be iterated further."""

    async def __anext__(self) -> R:
        while True:
            try:
                result = await self._watch.__anext__()
            except Error as error:
                await asyncio.sleep(self._pause_after(error))
            else:
                return typing.cast(R, self._value_of(result))
