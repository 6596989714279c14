# SPDX-License-Identifier: MIT
"""The interpreters that zmqnet.testing starts: one runs a state in the simulator, through
include/zmqnet_test.h, and the others replay entries under their own hash seeds."""

from __future__ import annotations

import bisect
import collections
import concurrent.futures
import ctypes
import dataclasses
import enum
import functools
import importlib.util
import io
import itertools
import logging
import os
import pathlib
import pickle
import random
import sys
import tempfile
import traceback
import types
import typing
from ctypes import c_bool, c_char_p, c_int, c_size_t, c_uint32, c_void_p

from . import _library as lib
from . import state as states
from .log import Log
from .results import Refused
from .state import Entry, Query, State

REPLAYED = 300  # entries
REPLAY_UNIX_S = 1_800_000_000  # when they begin, as the runs of the simulator do
SHOWN_MAX = 60  # characters of a value
RAISED = "\0raised\0"  # on standard error, before and after the report of an exception

Observation = dict[str, str]  # {"state.stock['tea']": "3", ...}


@dataclasses.dataclass
class Job:
    factory: bytes  # pickled, since it can be imported only with `path` and `files`
    path: list[str]
    files: dict[str, str | None]  # by module
    entries: list[bytes]
    queries: list[bytes]
    ignore: frozenset[str]
    version: int


class Test(lib.Sized):
    _fields_ = [
        ("size", c_size_t),
        ("open", c_void_p),
        ("start", c_void_p),
        ("tick", c_void_p),
        ("close", c_void_p),
        ("invariant", c_void_p),
        ("log", c_void_p),
        ("entry", c_void_p),
        ("query", c_void_p),
        ("check_result", c_void_p),
        ("previous", c_void_p),
        ("handler", c_void_p),
        ("message", c_void_p),
        ("idempotent", c_bool),
        ("check", c_void_p),
        ("check_records", c_void_p),
    ]


OPEN = ctypes.CFUNCTYPE(c_void_p)
CLOSE = ctypes.CFUNCTYPE(None, c_void_p)
INVARIANT = ctypes.CFUNCTYPE(c_void_p, c_void_p)
GENERATOR = ctypes.CFUNCTYPE(c_size_t, c_void_p, c_size_t)
PROTOTYPES: lib.Prototypes = {
    "test_main": (c_int, c_int, ctypes.POINTER(c_char_p), ctypes.POINTER(Test)),
    "test_random": (c_uint32, c_uint32),
    "raft_save_version": lib.QUICK["raft_save_version"],
    "test_data_dir": (c_char_p,),
}

find_data_dir: typing.Callable[[], str] | None = None


def data_dir() -> pathlib.Path:
    """Return the directory in which a state under test can store its files.

    The directory belongs to the simulated replica whose state is being created or called, and it
    survives simulated restarts. Raises RuntimeError outside of check()."""
    if not find_data_dir:
        raise RuntimeError("data_dir() works only in a state that zmqnet.testing.check() runs")
    return pathlib.Path(find_data_dir())


# ---- exceptions ----


class Strict:
    """A state whose exceptions end the process, unless they are refusals. A replica would go on
    with half an entry, and so would all others: no comparison shows that."""

    def __init__(self, state: State) -> None:
        self.inner = state

    def __getattr__(self, name: str) -> typing.Any:
        value = getattr(self.inner, name)
        return functools.partial(call_strictly, name, value) if callable(value) else value


def call_strictly(name: str, method: typing.Any, *arguments: typing.Any) -> object:
    try:
        result = method(*arguments)
        if name == "query" and isinstance(result, concurrent.futures.Future):
            result.add_done_callback(functools.partial(check_answer, arguments[0]))
        if name == "save" and callable(result):
            return functools.partial(call_strictly, name, result)
        return result
    except BaseException as error:
        if isinstance(error, Refused) and name in ("apply", "query"):
            raise
        exit_for(error, name, *arguments)


def check_answer(query: Query, future: concurrent.futures.Future[object]) -> None:
    error = None if future.cancelled() else future.exception()
    if error is not None and not isinstance(error, Refused):
        exit_for(error, "query", query)


def exit_for(error: BaseException, name: str, argument: object = None) -> typing.NoReturn:
    text = f"`{name}` raises {type(error).__name__}"
    if isinstance(argument, Entry):
        text += f" for the entry {argument.body[:SHOWN_MAX]!r}. To refuse it, raise zmqnet.Refused"
    elif isinstance(argument, Query):
        text += (
            f" for the query {argument[:SHOWN_MAX]!r}. To refuse it, raise zmqnet.Refused. "
            "To test other queries, pass a `query` function to check()"
        )
    trace = "".join(traceback.format_exception(type(error), error, error.__traceback__))
    os.write(2, f"{RAISED}{text}\n{trace}{RAISED}".encode(errors="replace"))
    os._exit(1)


# ---- comparing states ----


def observe(state: object, ignore: frozenset[str], root: str = "state") -> Observation:
    """Every value that the state refers to, by its path. What `save` writes would not do: it lacks
    what `save` forgets, and pickle writes equal states in different ways."""
    found: Observation = {}

    def name_of(key: object, parents: tuple[int, ...]) -> str:
        if isinstance(key, (str, bytes, int)):
            return repr(key)
        parts: Observation = {}
        visit(key, "", parents, parts)
        return "(" + ", ".join(f"{path} {parts[path]}".strip() for path in sorted(parts)) + ")"

    def visit(value: object, path: str, parents: tuple[int, ...], out: Observation) -> None:
        if value is None or isinstance(value, (str, bytes, bytearray, int, float, enum.Enum)):
            out[path] = repr(value)
            return
        if id(value) in parents:
            out[path] = f"the object {len(parents) - parents.index(id(value))} levels up"
            return
        parents += (id(value),)
        attributes = attributes_of(value)
        # A Counter may come back as a dict; if that matters, replies will show it.
        out[path] = "a dict" if isinstance(value, dict) else f"a {type(value).__name__}"
        if isinstance(value, dict):
            for key, item in value.items():
                visit(item, f"{path}[{name_of(key, parents)}]", parents, out)
        elif isinstance(value, (set, frozenset)):
            out.update({f"{path}{{{name_of(item, parents)}}}": "present" for item in value})
        elif isinstance(value, (list, tuple, collections.deque)):
            for i, item in enumerate(value):
                visit(item, f"{path}[{i}]", parents, out)
        elif isinstance(value, random.Random):
            out[path] = f"a Random in the state {hash(value.getstate()[1]):x}"
            return
        elif isinstance(value, os.PathLike):  # each replica has its own data_dir()
            return
        elif not attributes and " at 0x" not in repr(value):  # a Decimal, a datetime
            out[path] = repr(value)
        for name in attributes.keys() - ignore:
            visit(attributes[name], f"{path}.{name}", parents, out)

    visit(state, root, (), found)
    return found


def attributes_of(value: object) -> dict[str, object]:
    """Code and loggers count as having none: they lead to all that the interpreter has."""
    code = (type, types.ModuleType, types.FunctionType, types.MethodType, logging.Logger)
    if isinstance(value, code):
        return {}
    found = dict(getattr(value, "__dict__", {}))
    for cls in type(value).__mro__:
        if "__slots__" in vars(cls):
            slots = (n for n, v in vars(cls).items() if isinstance(v, types.MemberDescriptorType))
            found.update({name: getattr(value, name) for name in slots if hasattr(value, name)})
    return found


def difference(one: Observation, other: Observation) -> str:
    """The first difference, and the path that the other side has instead, as with 1 and "1"."""
    paths = [path for path in {**one, **other} if one.get(path) != other.get(path)]
    path = paths[0]
    shown = [side.get(path, "missing")[:SHOWN_MAX] for side in (one, other)]
    text = f"{path} is {shown[0]} in one state and {shown[1]} in the other"
    instead = [path for path in paths if path not in one]
    return f"{text}, which has {instead[0]}" if path not in other and instead else text


# ---- the simulator ----


class SimulatedLog(Log):
    """The callbacks of a real replica, with a note of how far the state is."""

    index = 0
    is_after_entry = False  # and not after a snapshot or a restart
    has_loaded = False

    def _apply(self, entry: int, reply: int, reply_bytes: int, _: int) -> int:
        self.index, self.is_after_entry = lib.Entry.from_address(entry).index, True
        return super()._apply(entry, reply, reply_bytes, _)

    def _load(self, file: int, snapshot: typing.Any, _arg: int) -> int:
        self.index, self.is_after_entry = snapshot.contents.index, False
        self.has_loaded = True
        return super()._load(file, snapshot, _arg)

    def _sync(self, position: typing.Any, _arg: int) -> int:
        status = super()._sync(position, _arg)
        self.index = position.contents.index
        return status

    def _answer_later(self, token: int, future: object) -> None:
        """There is no thread that could complete it."""


class Simulation:
    """Each run is a child process, and so begins with these fields as they are at first."""

    def __init__(self, job: Job, factory: typing.Callable[[], State]) -> None:
        self._job = job
        self._factory = factory
        self._library = lib.Functions(ctypes.CDLL(lib.path_of("zmqnet-test")), PROTOTYPES)
        self._logs: dict[int, SimulatedLog] = {}  # by the `arg` of the callbacks
        self._numbers = itertools.count(1)
        self._indexes: list[int] = []  # of the entries so far
        self._first: dict[int, tuple[Observation, bool]] = {}  # by index; with `has_loaded`
        self._text = ctypes.create_string_buffer(0)
        self._callbacks: list[object] = []

    def run(self, arguments: list[str], sample: State) -> int:
        """`sample` shows which methods the states have."""
        global find_data_dir
        find_data_dir = lambda: os.fsdecode(self._library.test_data_dir())
        # The simulator has its own copy of the library, and that one calls `save`.
        setattr(lib.quick, "raft_save_version", self._library.raft_save_version)

        def method(prototype: typing.Any, name: str) -> int | None:
            def call(*arguments: typing.Any) -> object:
                return getattr(self._logs[arguments[-1]], name)(*arguments)

            return self._keep(prototype(call))

        log = lib.LogOptions(
            version=self._job.version,
            apply=method(lib.APPLY, "_apply"),
            save_begin=method(lib.SAVE_BEGIN, "_save_begin"),
            save=method(lib.SAVE, "_save"),
            load=method(lib.LOAD, "_load"),
            digest=self._keep(lib.DIGEST(self._digest)),
        )
        if states.has_method(sample, "query"):
            log.query = method(lib.QUERY, "_query")
        if states.has_method(sample, "sync"):
            log.sync = method(lib.SYNC, "_sync")
        test = Test(
            open=self._keep(OPEN(self._open)),
            close=self._keep(CLOSE(self._close)),
            invariant=self._keep(INVARIANT(self._compare)),
            log=ctypes.addressof(log),
            entry=self._keep(GENERATOR(functools.partial(self._draw, self._job.entries))),
        )
        if self._job.queries:
            test.query = self._keep(GENERATOR(functools.partial(self._draw, self._job.queries)))
        argv = [b"zmqnet.testing", *map(str.encode, arguments)]
        return int(self._library.test_main(len(argv), (c_char_p * (len(argv) + 1))(*argv), test))

    def _keep(self, callback: object) -> int | None:
        self._callbacks.append(callback)
        return lib.address_of(callback)

    def _open(self) -> int:
        random.seed(self._library.test_random(1 << 31))  # a run that uses it fails again alike
        number = next(self._numbers)
        self._logs[number] = SimulatedLog(Strict(self._factory()), "", version=self._job.version)
        return number

    def _close(self, number: int) -> None:
        close(self._logs.pop(number)._state)

    def _draw(self, bodies: list[bytes], to: int, capacity: int) -> int:
        body = bodies[self._library.test_random(len(bodies))]
        ctypes.memmove(to, body, min(len(body), capacity))
        return len(body)

    def _digest(self, number: int) -> int:
        """Without any, the simulator would compare what `save` writes."""
        state = self._logs[number]._state
        return states.digest(state) if states.has_method(state, "digest") else 0

    def _compare(self, number: int) -> int | None:
        log = self._logs[number]
        if log.index == 0:
            return None
        mine = observe(log._state.inner, self._job.ignore)
        # A snapshot may end with an entry of the log's own, which no state sees.
        position = bisect.bisect_right(self._indexes, log.index)
        if log.is_after_entry and log.index not in self._first:
            self._indexes.insert(position, log.index)
            self._first[log.index] = (mine, log.has_loaded)
            return None
        if position == 0:
            return None
        first, first_has_loaded = self._first[self._indexes[position - 1]]
        if mine == first:
            return None
        cause = "a clock, a random number, a global variable, or a query that changes the state"
        if log.has_loaded or first_has_loaded:
            cause = (
                "`save` and `load` do not restore the same state. Other possible causes: " + cause
            )
        text = f"two states differ: {difference(first, mine)}. Likely cause: {cause}"
        self._text = ctypes.create_string_buffer(text.encode(errors="replace"))
        return ctypes.addressof(self._text)


def close(state: typing.Any) -> None:
    if states.has_method(state, "close"):
        state.close()


# ---- a replay ----


def replay(job: Job, state: Strict) -> list[Observation]:
    observations = []
    for index, body in enumerate(job.entries[:REPLAYED], 1):
        time_us = (REPLAY_UNIX_S + index) * 1_000_000
        code, reply = states.apply(
            state, Entry(index, f"{1:016x}-{index}", body, 1, 1, job.version, time_us)
        )
        seen = {"the code": str(code), "the reply": repr(reply), **observe(state.inner, job.ignore)}
        if states.has_method(state, "digest"):
            seen["the digest"] = str(states.digest(state))
        if states.has_method(state, "query"):
            for text in [job.queries[index]] if job.queries else [b"", body]:
                question = Query(text)
                question.version = job.version
                code, reply = states.query(state, question)
                if code != lib.LATER:
                    seen[f"the answer to {text[:SHOWN_MAX]!r}"] = f"{code} {reply!r}"
        observations.append(seen)
    return observations


# ---- the process ----


class Unpickler(pickle.Unpickler):
    """Also finds what a script defines, and a module that pytest has imported by its path."""

    def __init__(self, job: Job) -> None:
        super().__init__(io.BytesIO(job.factory))
        self._files = job.files

    def find_class(self, module: str, name: str) -> typing.Any:
        if module != "__main__":
            try:
                return super().find_class(module, name)
            except ModuleNotFoundError as error:
                if not f"{module}.".startswith(f"{error.name}."):
                    raise
        alias = "__simulated__" if module == "__main__" else module
        if alias not in sys.modules:
            spec = importlib.util.spec_from_file_location(alias, self._files.get(module) or "")
            if not spec or not spec.loader:
                raise TypeError(
                    f"{name} must be defined in a file, because check() imports it in another "
                    "process"
                )
            sys.modules[alias] = importlib.util.module_from_spec(spec)
            spec.loader.exec_module(sys.modules[alias])
        return functools.reduce(getattr, name.split("."), sys.modules[alias])


def main() -> None:
    global find_data_dir
    job: Job = pickle.load(sys.stdin.buffer)
    sys.path[:] = job.path
    os.environ.pop("LD_PRELOAD", None)
    factory = Unpickler(job).load()
    with tempfile.TemporaryDirectory() as directory:
        find_data_dir = lambda: directory
        state = factory()
        states.check_state(state)
        if sys.argv[1] == "replay":
            observations = replay(job, Strict(state))
            pathlib.Path(sys.argv[2], "observations").write_bytes(pickle.dumps(observations))
        close(state)
    if sys.argv[1] != "replay":
        # The result of a callback that raises is arbitrary, so the run has to fail.
        sys.unraisablehook = lambda raised: (sys.__unraisablehook__(raised), os.abort())
        sys.exit(Simulation(job, factory).run(sys.argv[1:], state))
