# SPDX-License-Identifier: MIT
"""What the class of a service is written with: the decorators, annotations, and context()."""

import contextlib
import contextvars
import dataclasses
import datetime
import hashlib
import inspect
import math
import pathlib
import random
import sys
import time
import types
import typing
import uuid

from typing import Concatenate, Self

from .. import _native as lib
from .cron import Cron
from .imports import imported_files
from .values import HALF_PAIR, is_unicode

if typing.TYPE_CHECKING:
    from .migrations import StoredData


EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
INTERVAL_MIN = datetime.timedelta(milliseconds=10)
INTERVAL_MAX = datetime.timedelta(days=3660)
TASK_TIMEOUT_MAX = datetime.timedelta(days=1)
CONCURRENCY_MAX = 1000
ATTEMPTS_MAX = lib.WORK_ATTEMPTS_MAX
RATE_MIN, RATE_MAX = 1 / (24 * 3600), 1e6  # per second
KEY_MAX = 255  # characters
KEY_LIFETIME_MAX = datetime.timedelta(days=3660)
TIMESTAMP_MIN = 1.5e9  # as a delay, this would be 47 years

Duration = typing.Union[datetime.timedelta, float]  # a number is in seconds


def duration_us(duration: Duration, what: str) -> int:
    """Rounds up, so that a timer is never early."""
    if isinstance(duration, datetime.timedelta):
        return duration // datetime.timedelta(microseconds=1)
    if type(duration) not in (int, float) or not math.isfinite(duration):
        raise TypeError(f"{what} must be a timedelta or a number of seconds, not {duration!r:.60}")
    return math.ceil(round(duration * 1_000_000, 3))


def check_key(key: str) -> str:
    """For an idempotency key, or the key of a timer."""
    if not (isinstance(key, str) and 1 <= len(key) <= KEY_MAX):
        raise ValueError(f"`key` must be a str of 1 to {KEY_MAX} characters, not {key!r:.60}")
    if not is_unicode(key):
        raise ValueError(f"`key` {HALF_PAIR}: {key!r:.60}")
    return key


def key_lifetime[C: type](lifetime: Duration) -> typing.Callable[[C], C]:
    """Declares for how long a service keeps each idempotency key. The default is 24 hours.

        @zmqnet.key_lifetime(timedelta(days=7))
        @dataclass
        class Shop: ...

    lifetime  A timedelta or a number of seconds, from 1 s to 10 years. Keys that were stored with a
              longer lifetime keep it. Operator.shorten_keys() also shortens those."""
    lifetime_ms = math.ceil(key_lifetime_us(lifetime) / 1000)

    def declare(cls: C) -> C:
        if not isinstance(cls, type):
            raise TypeError(f"key_lifetime() applies to the class of a service, not to {cls!r:.60}")
        setattr(cls, "__zmqnet_key_lifetime_ms__", lifetime_ms)
        return cls

    return declare


def key_lifetime_us(lifetime: Duration) -> int:
    lifetime_us = duration_us(lifetime, "the lifetime of keys")
    if not 1 <= lifetime_us / 1e6 <= KEY_LIFETIME_MAX.total_seconds():
        raise ValueError(f"the lifetime of keys must be from 1 s to 10 years, not {lifetime}")
    return lifetime_us


def check_since(since: int | None) -> int:
    if since is not None and (type(since) is not int or since < 2):
        raise TypeError(f"`since` must be the number of a migration, such as 2, not {since!r:.60}")
    return since or 0


class Code(typing.NamedTuple):
    """The source of a class, as it was when this process loaded it."""

    hash: str
    loaded_ns: int  # by the monotonic clock, which all processes of a machine share


class Method[S, **P, R]:
    """A command or a query of the service class S. On an instance it behaves as the plain method,
    so the methods of a service can call each other."""

    def __init__(
        self, function: typing.Callable[Concatenate[S, P], R], since: int | None = None
    ) -> None:
        self.function = plain(function)
        self.since = check_since(since)  #: The migration that last changed its meaning, or 0.
        self.__doc__ = function.__doc__

    def __set_name__(self, owner: type, name: str) -> None:
        if "__zmqnet_code__" not in vars(owner):
            setattr(owner, "__zmqnet_code__", read_code(owner, self.function.__globals__))

    @typing.overload
    def __get__(self, state: None, owner: type | None = None) -> Self: ...

    @typing.overload
    def __get__(self, state: S, owner: type | None = None) -> typing.Callable[P, R]: ...

    def __get__(self, state: object, owner: type | None = None) -> object:
        return self if state is None else types.MethodType(self.function, state)

    def __repr__(self) -> str:
        return self.function.__qualname__


class CommandMethod[S, **P, R](Method[S, P, R]):
    """A method that is marked with @command or @periodic."""

    is_internal = False  #: Only the service's own timers and tasks may call it.
    interval_us = 0  #: Of a periodic command that has an interval.
    cron: Cron | None = None  #: Of a periodic command that has a cron expression.


class QueryMethod[S, **P, R](Method[S, P, R]):
    """A method that is marked with @query."""


@typing.overload
def command[S, **P, R](
    function: typing.Callable[Concatenate[S, P], R],
) -> CommandMethod[S, P, R]: ...


@typing.overload
def command[S, **P, R](
    *, internal: bool = False, since: int | None = None
) -> typing.Callable[[typing.Callable[Concatenate[S, P], R]], CommandMethod[S, P, R]]: ...


def command(
    function: typing.Any = None, *, internal: bool = False, since: int | None = None
) -> typing.Any:
    """Marks a method that changes the state. Its parameters and its result need types.

    The leader runs the commands one at a time, each as a transaction. If a command raises an
    exception, runs past its caller's timeout or `run_timeout` of open(), or stores a value that
    does not fit its type, nothing changes, and the caller gets Failed. `raise Refused(code, text)`
    also changes nothing.

    A command may use clocks and random numbers. It may run again after a failover, but it commits
    at most once. So it must not have other effects, such as sending an e-mail. Use a @task for
    those.

    With `@command(internal=True)`, only the service's own timers and tasks can call the command.
    Any other caller gets Refused with the code 403.

    `since=N` says that the meaning of the arguments or of the result has changed with migration N.
    Calls from older releases are then refused with 501, and that migration must convert or discard
    the command's stored timers."""
    if function is None:
        return lambda function: command_of(function, internal, since)
    return command_of(function, internal, since)


def command_of[S, **P, R](
    function: typing.Callable[Concatenate[S, P], R], is_internal: bool, since: int | None
) -> CommandMethod[S, P, R]:
    if type(is_internal) is not bool:
        raise TypeError(f"`internal` must be True or False, not {is_internal!r}")
    method = CommandMethod(function, since)
    method.is_internal = is_internal
    return method


@typing.overload
def query[S, **P, R](function: typing.Callable[Concatenate[S, P], R]) -> QueryMethod[S, P, R]: ...


@typing.overload
def query[S, **P, R](
    *, since: int | None = None
) -> typing.Callable[[typing.Callable[Concatenate[S, P], R]], QueryMethod[S, P, R]]: ...


def query(function: typing.Any = None, *, since: int | None = None) -> typing.Any:
    """Marks a method that only reads the state. It runs at any one replica, and sees every command
    that was acknowledged before the call. It is interrupted after `run_timeout` of open().

    See command() for `since`."""
    if function is None:
        return lambda function: QueryMethod(function, since)
    return QueryMethod(function, since)


def periodic[S, **P, R](
    schedule: Duration | str,
    /,
    *,
    timezone: str | None = None,
    internal: bool = True,
    since: int | None = None,
) -> typing.Callable[[typing.Callable[Concatenate[S, P], R]], CommandMethod[S, P, R]]:
    """Marks a command that runs by itself. All of its parameters need defaults.

        @zmqnet.periodic(timedelta(hours=1))
        @zmqnet.periodic("0 3 * * *", timezone="Europe/Berlin")

    schedule  An interval from 10 ms to 10 years, as a timedelta or in seconds. The first run is one
              interval after the deploy. Or a cron expression, which means what it means to Debian's
              cron, also when the clocks change: docs/reference/cron.md.
    timezone  The IANA time zone of a cron expression. The default is UTC.
    internal  If False, clients can call the command too.
    since     See command().

    Restarts and later deploys keep the schedule. A failed run is retried until the next run is due,
    and never ends the schedule. After an outage the command runs once, however many runs it has
    missed."""
    interval_us, cron = 0, None
    if isinstance(schedule, str):
        cron = Cron(schedule, "UTC" if timezone is None else timezone)
    elif timezone is not None:
        raise TypeError(
            "`timezone` needs a cron expression, because an interval has no time of day"
        )
    else:
        interval_us = duration_us(schedule, "the interval of @zmqnet.periodic(...)")
        if not INTERVAL_MIN.total_seconds() <= interval_us / 1e6 <= INTERVAL_MAX.total_seconds():
            raise ValueError(f"an interval must be from 10 ms to 10 years, not {schedule}")

    def mark(function: typing.Callable[Concatenate[S, P], R]) -> CommandMethod[S, P, R]:
        method = command_of(function, internal, since)
        method.interval_us, method.cron = interval_us, cron
        return method

    return mark


class Retry(Exception):
    """A task raises this to fail, and to name the time of its next attempt.

        raise zmqnet.Retry(int(response.headers["Retry-After"]), "the provider is busy")

    after  A delay, as a timedelta or in seconds. Or a datetime with a time zone.

    The attempt counts as a failure. But it suspends the task only if the task has set `attempts`.
    """

    def __init__(self, after: datetime.datetime | Duration, text: str = "") -> None:
        super().__init__(text or f"it has asked for a retry after {after}")
        self.after = after
        self._times_us = times_us(after, "the delay of a retry")


class PermanentFailure(Exception):
    """A task raises this if no retry can succeed. The task is suspended at once, and stays until an
    operator retries or discards it."""


def times_us(when: datetime.datetime | Duration, what: str) -> tuple[int, int]:
    """Returns a delay and an absolute time, as the core takes them. The other one is 0."""
    if isinstance(when, (int, float)) and when >= TIMESTAMP_MIN:
        raise ValueError(
            f"{when} looks like a timestamp, but a number is a delay in seconds. Pass a datetime"
        )
    if not isinstance(when, datetime.datetime):
        return min(max(duration_us(when, what), 0), 1 << 62), 0
    if when.utcoffset() is None:
        raise ValueError(f"the time {when} needs a time zone, such as tzinfo=timezone.utc")
    return 0, max((when - EPOCH) // datetime.timedelta(microseconds=1), 1)


# The id of the task whose attempt is running in this context.
running_task: contextvars.ContextVar[str] = contextvars.ContextVar("task", default="")


class Task:
    """One attempt of a task. It is the first argument of the task's function."""

    def __init__(self, id: str, attempt: int, caller: typing.Any) -> None:
        #: The same in all attempts, and never that of another task. Give it to the receiver of the
        #: side effect, for example as an Idempotency-Key, so that it can detect repeats.
        self.id = id
        #: 1, plus the number of attempts that have failed. A repeat after a crash does not count.
        self.attempt = attempt
        self._caller = caller

    def using(self, *, key: str) -> Task:
        """Returns the same attempt, whose commands carry an idempotency key, such as `id`. The key
        does not expire while the task exists."""
        return Task(self.id, self.attempt, self._caller.using(key=key))

    def call[**P, R](
        self, method: Method[typing.Any, P, R], /, *args: P.args, **kwargs: P.kwargs
    ) -> R:
        """Calls a command or a query of the task's own service, as Service.call() does. The command
        may be internal. Another attempt makes the call again, so the command must tolerate a
        repeat, or the call must have a key. See using()."""
        with running_task.set(self.id):  # the attempt may have started threads of its own
            return typing.cast(R, self._caller.call(method, *args, **kwargs))

    async def call_async[**P, R](
        self, method: Method[typing.Any, P, R], /, *args: P.args, **kwargs: P.kwargs
    ) -> R:
        """The asyncio version of call(), for an async task."""
        if service := getattr(self._caller, "aio", None):
            with running_task.set(self.id):
                return typing.cast(R, await service.call(method, *args, **kwargs))
        return self.call(method, *args, **kwargs)  # in a Sandbox


@dataclasses.dataclass(frozen=True, eq=False, repr=False)
class TaskFunction[**P]:
    """A function that is marked with @task. Pass it to enqueue()."""

    function: types.FunctionType
    timeout: float
    concurrency: int
    attempts: int
    rate: float | None
    since: int

    def __repr__(self) -> str:
        return self.function.__qualname__

    if not typing.TYPE_CHECKING:

        def __call__(self, *_args, **_kwargs):
            raise TypeError(f"{self} is a task. In a command, write zmqnet.enqueue({self}, ...)")


def task[**P](
    timeout: Duration = 60,
    *,
    concurrency: int = 10,
    attempts: int = lib.WORK_ATTEMPTS,
    rate: float | None = None,
    since: int | None = None,
) -> typing.Callable[[typing.Callable[Concatenate[Task, P], object]], TaskFunction[P]]:
    """Marks a function in a service's class as a task. A task may have side effects, and may be
    async.

        @zmqnet.task(timeout=10)
        @staticmethod
        def send_receipt(task: zmqnet.Task, email: str) -> None: ...

    A command starts the task with enqueue(). The task then runs at least once, in the leader's
    process. It receives a Task instead of `self`, because it runs outside of any transaction.

    timeout      The time limit of each attempt, as a timedelta or in seconds, up to one day. An
                 attempt that takes longer is interrupted, and counts as failed. It keeps its slot
                 until it has really ended.
    concurrency  How many attempts of this function the leader runs at a time, from 1 to 1,000.
    attempts     The number of failures after which the task is suspended, from 1 to 1,000. The
                 pause after a failure starts at one second, and doubles up to one hour, with
                 jitter. The default of 110 lasts for about three days.
    rate         How many attempts of this function may start per second. By default there is no
                 limit.
    since        The migration with which the meaning of the arguments has changed. That migration
                 must convert or discard the stored tasks.

    The function can raise Retry or PermanentFailure to choose what follows its failure."""
    if callable(timeout) or hasattr(timeout, "__func__"):
        raise TypeError("write @zmqnet.task(), with parentheses")
    seconds = duration_us(timeout, "`timeout`") / 1e6
    if not 0 < seconds <= TASK_TIMEOUT_MAX.total_seconds():
        raise ValueError(f"`timeout` must be positive and at most one day, not {timeout}")
    limits = ("concurrency", concurrency, CONCURRENCY_MAX), ("attempts", attempts, ATTEMPTS_MAX)
    for name, value, maximum in limits:
        if type(value) is not int or not 1 <= value <= maximum:
            raise ValueError(f"`{name}` must be an integer from 1 to {maximum}, not {value!r}")
    if rate is not None and not (type(rate) in (int, float) and RATE_MIN <= rate <= RATE_MAX):
        raise ValueError(f"`rate` must be from one a day to a million per second, not {rate!r}")

    def mark(given: typing.Callable[Concatenate[Task, P], object]) -> TaskFunction[P]:
        function = given.__func__ if isinstance(given, staticmethod) else given
        is_generator = inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)
        if not isinstance(function, types.FunctionType) or is_generator:
            raise TypeError(f"a task must be a plain or an async function, not {function!r}")
        return TaskFunction(function, seconds, concurrency, attempts, rate, check_since(since))

    return mark


@dataclasses.dataclass(frozen=True, eq=False)
class Migration:
    """A function that is marked with @migration."""

    version: int  #: Of the data that the function produces.
    function: types.FunctionType
    code_hash: str  #: Changes with the function's source.


def migration(version: int) -> typing.Callable[[typing.Callable[[StoredData], None]], Migration]:
    """Marks the function in a service's class that converts the data to this version.

        @zmqnet.migration(2)
        @staticmethod
        def add_currency(data: zmqnet.StoredData) -> None:
            data.table("orders").update(lambda row: {**row, "currency": "EUR"})

    The function receives what is stored as plain JSON, and must not use the classes of the service.
    So it gives the same result in every later release. It may run again after a failure, so it must
    have no other effects. At a replica, it runs in a thread of its own.

    The first member that has the migration runs it inside of open(), while commands wait. If it
    fails, nothing changes. Otherwise, releases without it run no more calls. A new service starts
    at the version of its last migration, and does not run any."""
    if type(version) is not int or version < 2:
        raise TypeError(
            "a migration names the version of the data that it produces. The data starts at "
            "version 1, so the first migration is @zmqnet.migration(2)"
        )

    def mark(given: typing.Callable[[StoredData], None]) -> Migration:
        function = plain(given.__func__ if isinstance(given, staticmethod) else given)
        parameters = inspect.signature(function).parameters
        if len(parameters) != 1 or "self" in parameters:
            raise TypeError(
                f"{function.__qualname__} must have one parameter, `data: zmqnet.StoredData`. "
                "A migration has no `self`, because it must still work after the classes have "
                'changed again. Convert the plain rows, as in data.table("orders").update(convert)'
            )
        # The module's hash covers helper functions. The digest covers a function from exec().
        source = read_code(Migration, function.__globals__).hash + function.__qualname__
        digest = hashlib.sha256(source.encode() + digest_of(function.__code__))
        return Migration(version, function, digest.hexdigest())

    return mark


@dataclasses.dataclass(frozen=True)
class StoredAs:
    """Renames a field or a table without touching its data, which stays under the old name:

    title: Annotated[str, zmqnet.StoredAs("subject")]"""

    name: str


class Removed:
    """Declares that a service no longer has these tables or fields, whose data stays stored:

        removed = zmqnet.Removed("coupons", "orders[].note")

    A release needs this only if it also adds a name, because that would look like a rename. Keep
    the declaration for as long as a customer may upgrade from a release that had the old names."""

    def __init__(self, *paths: str) -> None:
        if not all(type(path) is str for path in paths):
            raise TypeError('Removed() takes stored names, as in Removed("coupons", "last_id")')
        self.paths = paths


@dataclasses.dataclass(frozen=True, eq=False)  # `typing` caches equal annotations, and False == 0
class IfAbsent:
    """The value of a field in the stored rows that lack it. Declare it when you change a default,
    because the rows that are older than the field must keep their value:

    is_enforced: Annotated[bool, zmqnet.IfAbsent(False)] = True"""

    value: object


def plain(function: object) -> types.FunctionType:
    if isinstance(function, (Method, TaskFunction, Migration)):
        raise TypeError(
            f"{function!r} can have only one decorator of zmqnet. @periodic replaces @command, and "
            "a periodic command can enqueue a task"
        )
    if not isinstance(function, types.FunctionType):
        raise TypeError(f"{function!r} is not a plain method")
    kinds = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
    if any(is_kind(function) for is_kind in kinds):
        raise TypeError(
            f"{function.__qualname__} is async or a generator, but a transaction cannot wait. "
            "Make it a plain method"
        )
    return function


def read_code(cls: type, names: dict[str, typing.Any]) -> Code:
    """Hashes the module with these globals, and the modules that it has imported from. They are
    read while the class is being defined, because the files may be replaced right afterwards."""
    paths = {names.get("__file__")}
    if own_path := names.get("__file__"):
        with contextlib.suppress(OSError):
            source = pathlib.Path(own_path).read_bytes()
            paths.update(imported_files(source, names.get("__package__")))
    for value in list(names.values()):
        if issubclass(type(value), (type, types.FunctionType)):
            value = sys.modules.get(value.__module__)
        if type(value) is types.ModuleType:
            paths.add(vars(value).get("__file__"))
    hashes = []
    if not names.get("__file__"):  # the cell of a notebook
        functions = [getattr(member, "function", member) for member in vars(cls).values()]
        hashes += [digest_of(f.__code__) for f in functions if isinstance(f, types.FunctionType)]
    for path in filter(None, paths):
        with contextlib.suppress(OSError):
            hashes.append(hashlib.sha256(pathlib.Path(path).read_bytes()).digest())
    return Code(hashlib.sha256(b"".join(sorted(hashes))).hexdigest(), time.monotonic_ns())


def digest_of(code: types.CodeType) -> bytes:
    def stable(constant: object) -> object:
        if isinstance(constant, frozenset):  # whose order differs between processes
            return sorted(map(repr, constant))
        return digest_of(constant) if isinstance(constant, types.CodeType) else constant

    constants = list(map(stable, code.co_consts))
    return hashlib.sha256(repr((code.co_code, code.co_names, constants)).encode()).digest()


# ---- the context of a call ----


class Stamp(typing.NamedTuple):
    """The place of a command in the log."""

    time_us: int
    term: int
    position: int  # the index of its entry
    log_id: int


class Context:
    """Information about the running call, from context()."""

    def __init__(self, stamp: Stamp | None) -> None:
        self._stamp = stamp

    @property
    def time(self) -> datetime.datetime:
        """The log's time, in UTC. Unlike the clock of the leader, it never goes back in a failover,
        and a test can set it."""
        return EPOCH + datetime.timedelta(microseconds=self._of_command().time_us)

    @property
    def term(self) -> int:
        """The term of the leader that runs the command, which is its Leadership.token."""
        return self._of_command().term

    @property
    def token(self) -> tuple[int, int]:
        """A fencing token, (term, index). It grows with each command, also across a restore."""
        return self._of_command().term, self._of_command().position

    @property
    def log_id(self) -> int:
        """A random number that identifies the log. It changes with each restore and each recovery.
        A service that stores it can therefore notice that it may have lost writes."""
        return self._of_command().log_id

    @property
    def random(self) -> random.Random:
        """Random numbers from the operating system. Any other source is allowed too."""
        return random.SystemRandom()

    def uuid(self) -> uuid.UUID:
        """The same as uuid.uuid4()."""
        return uuid.uuid4()

    def _of_command(self) -> Stamp:
        if not self._stamp:
            raise RuntimeError(
                "a query has no time or token, because a watch would not notice that they change. "
                "Pass the time as an argument"
            )
        return self._stamp


running: contextvars.ContextVar[typing.Any] = contextvars.ContextVar("call")  # a state.Call


def context() -> Context:
    """The context of the running command or query. Raises RuntimeError elsewhere."""
    try:
        call = running.get()
    except LookupError:
        raise RuntimeError(
            "zmqnet.context() works only while a service runs a call. In a test, make the call "
            "through zmqnet.testing.Sandbox"
        ) from None
    return Context(call.stamp)
