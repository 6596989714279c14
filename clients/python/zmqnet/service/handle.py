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

import pydantic
from pydantic_core import from_json, to_json
from typing_extensions import Self

from .. import _library as lib
from .._answers import logger
from .._calls import schedule
from .._threads import Mailbox, Thread
from ..node import Client, to_ms
from ..results import Error, Path, Refused, ReplyLost, Result, Unknown
from ..watch import IMPAIRMENTS, OUTAGES, WRONG_KEYS, Watch
from . import process
from .definition import Definition, Signature
from .election import SOLO
from .host import OPENING_POLL_SECONDS, Host, Leadership, Settings
from .keys import KEY_MAX
from .methods import Method, P, QueryMethod, R, S
from .schema import FAILED, NOT_IN_FORCE, Defaults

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
    """A command or a query has raised an unexpected exception, or returned a value that is not of
    its type. What a command had changed by then stays changed."""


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
    announced_version: int | None = None,
    stop_snapshot_timeout: float = 10,
) -> Service[S]:
    """Open the service that a class defines. All processes that open the same directory elect one
    to run the replica; each can make calls. It stays open until close(), the end of `with`, or the
    exit of the program. With `async with` or `await`, the result is an AsyncService.

    service        a dataclass or a pydantic model, with methods marked by @command and @query.
    peers          the peers file. None: ./peers.json if there is a `name`; otherwise there is just
                   one replica, with a port on the loopback and keys of its own.
    name           of this replica in the peers file. None: with a file, this is only a client.
    data_dir       for this replica alone; None: ./shop.data for the class Shop.
    key_file       None: keys/NAME.key beside the peers file, if that exists.
    replica        False: this process is only a client, beside `python -m zmqnet serve`.
    timeout        seconds that a call may take with all its retries, at most 300.
    ready_timeout  seconds to wait here; None: no limit.
    program        the name under which the log keeps the state; None: that of the class.

    The others are those of Replica. As for the command, what is None may come from the environment:
    ZMQNET_PEERS, ZMQNET_NAME, ZMQNET_DATA, ZMQNET_KEY, ZMQNET_LISTEN, ZMQNET_HTTP,
    ZMQNET_HTTP_TOKEN, ZMQNET_REPLACE and ZMQNET_RESTORE.

    If SIGTERM has no handler, this sets one: it stops the replica, and the process then dies of it.

    Blocks until the service is ready, and meanwhile tells the logger "zmqnet" what it waits for. In
    a function of a running event loop, `async with` or `await` waits instead. A SIGINT or SIGTERM
    that the program handles ends the wait early, so that a server can shut down.

    Raises TypeError for a class that cannot be a service. Raises Error if the class has changed
    without its `__version__`, if the replica cannot start, or at `ready_timeout`."""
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
        announced_version=announced_version,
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
    if not (process.is_unborn() or will_await()):
        process.let_uvicorn_exit()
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

    name = name or os.environ.get("ZMQNET_NAME", "")
    file = path(peers, "ZMQNET_PEERS") or path(None, "PEERS_PATH")
    directory = path(data_dir, "ZMQNET_DATA") or pathlib.Path(f"{definition.name.lower()}.data")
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
    program = program or re.sub(r"[^\w.-]", "_", definition.name, flags=re.ASCII)[:NAME_MAX]
    is_candidate = replica and bool(name)
    return Settings(file, name, key, directory, is_solo, is_candidate, False, program, options)


def will_await() -> bool:
    """Of the caller of open(). uvicorn loads its application in a running loop, and neither the top
    level of a module nor a factory awaits anything."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    caller = inspect.stack(0)[2].frame.f_code
    is_loading = any(names.get("__name__") == "uvicorn.config" for names in process.callers())
    is_plain = is_loading or caller.co_name == "<module>"
    return not is_plain or bool(caller.co_flags & inspect.CO_COROUTINE)


def pause(seconds: float) -> None:
    with contextlib.suppress(queue.Empty):
        Mailbox().get(seconds)  # lets other greenlets run


class Call:
    """The tries of one call. Together they take effect once at most."""

    __slots__ = ("host", "signature", "body", "unknown", "deadline", "seconds_left")

    def __init__(self, host: Host, signature: Signature, body: bytes, timeout: float) -> None:
        self.host = host
        self.signature = signature
        self.body = body
        self.unknown: Error | None = None  # of an earlier try, with its retry token
        self.deadline = time.monotonic() + timeout
        self.seconds_left = timeout

    def value_of(self, result: Result) -> typing.Any:
        try:
            return self.signature.result.decode(result.reply)
        except pydantic.ValidationError as error:
            text = f"{self.signature.title} has run, but this class cannot read its result"
            raise ReplyLost(f"{text}: {error}", lib.EREPLY, result) from None

    def pause_after(self, error: Error) -> float:
        """The seconds until the next try. Raises what the caller has to see instead."""
        if isinstance(error, Refused):
            if error.code == FAILED:
                raise Failed(error.text, 0, error.receipt) from None
            if error.code != NOT_IN_FORCE or not self._leave_out_new_defaults():
                raise error
            self.unknown = None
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

    def _leave_out_new_defaults(self) -> bool:
        """A call uses nothing new if it gives the new parameters and fields only their defaults."""
        own, in_effect = self.host.definition.schema, self.host.in_effect
        kind, name = "commands" if self.signature.is_command else "queries", self.signature.name
        if not in_effect or name not in in_effect.data[kind]:
            return False
        call = from_json(self.body)
        args, own_type = call["args"], own.data[kind][name]["args"]
        call["args"] = in_effect.project(args, in_effect.data[kind][name]["args"])
        full, again = (own.project(a, own_type, Defaults.FILL) for a in (args, call["args"]))
        if full != again or call["args"] == args:
            return False
        self.body = to_json(call)
        return True


class Handle(typing.Generic[S]):
    """What Service and AsyncService share. Any thread or event loop may use one, and so may a child
    of fork()."""

    def __init__(
        self, host: Host, key: str | None, timeout: float, ready_timeout: float | None
    ) -> None:
        self._host = host
        self._key = key
        self._tail = b"}" if key is None else b',"key":%b}' % to_json(key)
        self._timeout = timeout
        self._ready_timeout = ready_timeout

    def using(self, *, key: str | None = None, timeout: float | None = None) -> Self:
        """The same service, for calls with other options. None leaves one as it is.

        key      an idempotency key of 1 to 255 characters, such as the id of a request. Of all
                 commands with that key, through any process and replica, only the first runs. The
                 others get its result, or Refused with 422 if their arguments differ. A key is kept
                 for 24 hours, unless 100 000 later ones, or 64 MiB of results, come sooner.
        timeout  seconds, at most 300."""
        if key is not None and not (isinstance(key, str) and 1 <= len(key) <= KEY_MAX):
            raise ValueError(f"`key` is a str of 1 to {KEY_MAX} characters, not {key!r:.60}")
        to_ms(timeout)
        return type(self)(
            self._host, key or self._key, timeout or self._timeout, self._ready_timeout
        )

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
        return self._host.tenure is not None

    @property
    def client(self) -> Client:
        """The one that makes the calls: for backup() and status()."""
        return self._host.client

    def _call(
        self, method: typing.Any, args: tuple[object, ...], kwargs: dict[str, object]
    ) -> Call:
        definition = self._host.definition
        signature = definition.signatures.get(method)
        if not signature:
            raise TypeError(f"{method!r} is not a command or a query of {definition.name}")
        tail = self._tail if signature.is_command else b"}"
        body = signature.head + signature.encode_args(args, kwargs) + tail
        return Call(self._host, signature, body, self._timeout)

    def _query(
        self, method: typing.Any, args: tuple[object, ...], kwargs: dict[str, object]
    ) -> Call:
        call = self._call(method, args, kwargs)
        if call.signature.is_command:
            raise TypeError(f"{method!r} is a command, and only a query can be watched")
        return call

    def _is_ready(self, since: float) -> bool:
        host, limit = self._host, self._ready_timeout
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

        Raises TypeError for wrong arguments. Raises Refused: by the method; with 400 for an
        argument beyond its constraints, 422 for a key that is used up, or 501 for what is not yet
        in effect. Raises Failed or ReplyLost after a command has run, and Unknown if it may have:
        only a call with the same key can safely repeat it. After any other Error it has not run."""
        call, client = self._call(method, args, kwargs), self._host.client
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
                while not self._is_ready(since) and not signals:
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
