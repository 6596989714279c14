# SPDX-License-Identifier: MIT
"""What the class of a service is written with: three decorators, and context()."""

from __future__ import annotations

import contextlib
import contextvars
import datetime
import functools
import hashlib
import inspect
import pathlib
import random
import sys
import time
import types
import typing
import uuid

from typing_extensions import Concatenate, ParamSpec, Self

from ..state import Entry

S = typing.TypeVar("S")
P = ParamSpec("P")
R = typing.TypeVar("R")

EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)

if typing.TYPE_CHECKING:
    Descriptor = object
else:
    Descriptor = property  # a BaseModel would take any other class for a field without a type


class Code(typing.NamedTuple):
    """The source of a class, as it was when this process loaded it."""

    hash: str
    loaded_ns: int  # by the monotonic clock, which all processes of a machine share


class Method(Descriptor, typing.Generic[S, P, R]):
    """A command or a query of the class S. At an instance it is the plain method, so methods can
    call each other, and a unit test needs no replica."""

    def __init__(self, function: typing.Callable[Concatenate[S, P], R]) -> None:
        self.function = plain(function)
        self.__doc__ = function.__doc__

    def __set_name__(self, owner: type, name: str) -> None:
        if "__zmqnet_code__" not in vars(owner):
            setattr(owner, "__zmqnet_code__", read_code(self.function.__globals__))

    @typing.overload
    def __get__(self, state: None, owner: type | None = None) -> Self:
        ...

    @typing.overload
    def __get__(self, state: S, owner: type | None = None) -> typing.Callable[P, R]:
        ...

    def __get__(self, state: object, owner: type | None = None) -> object:
        return self if state is None else types.MethodType(self.function, state)

    def __repr__(self) -> str:
        return self.function.__qualname__


class CommandMethod(Method[S, P, R]):
    """What @command makes."""


class QueryMethod(Method[S, P, R]):
    """What @query makes."""


def command(function: typing.Callable[Concatenate[S, P], R]) -> CommandMethod[S, P, R]:
    """Marks a method that changes the state. It runs at every replica, one call at a time, and
    again after a restart. So it touches nothing but `self`, and takes the time and random numbers
    from context(). Its parameters and its result need types.

    `raise Refused(code, text)` refuses the call. Any other exception reaches the caller as Failed.
    Either way the changes so far stay: check first, and change afterwards. Only Stop and
    MemoryError stop the replica."""
    return CommandMethod(function)


def query(function: typing.Callable[Concatenate[S, P], R]) -> QueryMethod[S, P, R]:
    """Marks a method that only reads the state. It runs at one replica, between two commands, and
    sees all that were acknowledged anywhere before. Otherwise as command()."""
    return QueryMethod(function)


def migration(
    version: int,
) -> typing.Callable[[typing.Callable[[S], None]], typing.Callable[[S], None]]:
    """`@migration(2)` marks a method that runs when version 2 begins: as a command does, after the
    new fields have got their defaults. It does not run in a log that starts with that version
    or a later one."""
    if not isinstance(version, int) or version < 2:
        raise TypeError("a migration names the version that it leads to: @zmqnet.migration(2)")

    def mark(function: typing.Callable[[S], None]) -> typing.Callable[[S], None]:
        setattr(plain(function), "__zmqnet_migration__", version)
        return function

    return mark


def plain(function: object) -> types.FunctionType:
    if not isinstance(function, types.FunctionType):
        raise TypeError(f"{function!r} is not a plain method")
    kinds = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
    if any(is_kind(function) for is_kind in kinds):
        raise TypeError(
            f"{function.__qualname__} is async or a generator, and the log waits for nothing: "
            "make it a plain method"
        )
    return function


def read_code(names: dict[str, typing.Any]) -> Code:
    """Of the module with these globals, and of the modules that it has imported from. It is read
    while the class is being defined, since the files may be replaced right afterwards."""
    paths = {names.get("__file__")}
    for value in list(names.values()):
        if issubclass(type(value), (type, types.FunctionType)):
            value = sys.modules.get(value.__module__)
        if type(value) is types.ModuleType:
            paths.add(vars(value).get("__file__"))
    hashes = []
    for path in filter(None, paths):
        with contextlib.suppress(OSError):
            hashes.append(hashlib.sha256(pathlib.Path(path).read_bytes()).digest())
    return Code(hashlib.sha256(b"".join(sorted(hashes))).hexdigest(), time.monotonic_ns())


# ---- the context of a command ----


class Context:
    """What a command may know besides its arguments. All of it is the same at every replica, and on
    every replay."""

    def __init__(self, entry: Entry, version: int) -> None:
        self._entry = entry
        self._version = version

    @property
    def version(self) -> int:
        """The `__version__` in effect, which during a deploy is below that of the class."""
        return self._version

    @property
    def time(self) -> datetime.datetime:
        """When the command was appended, in UTC. It never decreases within a log."""
        return EPOCH + datetime.timedelta(microseconds=self._entry.time_us)

    @property
    def term(self) -> int:
        """Of the leader that has appended the command: its Leadership.token."""
        return self._entry.term

    @property
    def token(self) -> tuple[int, int]:
        """A fencing token, (term, index). It grows with each command, also across a restore."""
        return self._entry.term, self._entry.index

    @functools.cached_property
    def random(self) -> random.Random:
        """Seeded from the entry. Whoever has seen that can predict it, so make secrets outside of
        the command. Only random() and getrandbits() are the same in all versions of Python."""
        return random.Random(f"{self._entry.id} {self._entry.time_us}")

    def uuid(self) -> uuid.UUID:
        """A new one with each call, from `random`."""
        return uuid.UUID(int=self.random.getrandbits(128), version=4)


current: contextvars.ContextVar[Context] = contextvars.ContextVar("context")


def context() -> Context:
    """Of the command or migration that is running. Raises RuntimeError elsewhere, also in a query,
    which has no entry."""
    try:
        return current.get()
    except LookupError:
        raise RuntimeError("zmqnet.context() works only while a service runs a command") from None


@contextlib.contextmanager
def blank_context() -> typing.Iterator[None]:
    """For a default_factory that calls context(), where there is no entry."""
    token = current.set(Context(Entry(0, "", b"", 0, 0, 1), 1))
    try:
        yield
    finally:
        current.reset(token)
