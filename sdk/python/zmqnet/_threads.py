# SPDX-License-Identifier: MIT
"""Threads, and how they wait for each other. No other module knows of gevent.

The package's threads block in C, so they are threads of the system even where gevent has patched
`threading`. They share one lock, which nobody holds while waiting. All waiting is for a Mailbox,
which lets other greenlets run. A finalizer or a signal handler can interrupt any of this code, so
whatever would wait asks why_not_wait() first."""

import array
import contextlib
import importlib
import os
import queue
import sys
import time
import typing

from . import _native as lib


def unpatched(module: str, name: str) -> typing.Any:
    if monkey := sys.modules.get("gevent.monkey"):
        return monkey.get_original(module, name)
    return getattr(importlib.import_module(module), name)


start_new_thread = unpatched("_thread", "start_new_thread")
get_ident = unpatched("_thread", "get_ident")
new_lock = unpatched("_thread", "allocate_lock")
sleep = unpatched("time", "sleep")
SimpleQueue = unpatched("_queue", "SimpleQueue")

# One for all nodes, since finalizers would take several in any order. Reentrant for their sake.
lock = unpatched("_thread", "RLock")()
holds_lock = lock._is_owned

IDLE_SECONDS = 3600.0
REPOST_SECONDS = 1.0
REPOSTS_UNTIL_WARNING = 3
HUB_IS_BLOCKED = (
    b"zmqnet: a callback cannot run, because the gevent hub is blocked. The thread that started "
    b"the replica must yield, for example in gevent.wait() or time.sleep()\n"
)
INTERRUPTED = (
    "this finalizer or signal handler interrupted zmqnet, so a call would deadlock. Make the "
    "call after it has returned"
)


def locked() -> typing.Any:
    """The lock, for `with`. An interpreter that exits freezes other threads, even its holder."""
    if sys.is_finalizing() and not holds_lock():
        lock._at_fork_reinit()
    return lock


# ---- who runs ----


class Role:
    """What a thread does for zmqnet. `may_wait`: calls are completed without it."""

    def __init__(self, may_wait: bool) -> None:
        self.may_wait = may_wait


class StandIn(typing.NamedTuple):
    """What a greenlet has of the thread for which it runs."""

    role: Role | None
    save_version: int


CALLBACK = Role(may_wait=False)
running: dict[int, Thread] = {}  # by get_ident()
stand_ins: dict[object, StandIn] = {}  # by greenlet


def stand_in() -> StandIn | None:
    return stand_ins.get(sys.modules["gevent"].getcurrent()) if stand_ins else None


def role() -> Role | None:
    """None: this is a thread or a greenlet of the program."""
    if found := stand_in():
        return found.role
    if lib.in_callback():
        return CALLBACK
    with locked():
        return running.get(get_ident())


def are_threads_greenlets() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return bool(monkey and monkey.is_module_patched("threading"))


def gevent_hub() -> typing.Any:
    """The event loop that has to go on while this code waits, or None."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey and monkey.is_anything_patched() and (stand_in() or not role()):
        return sys.modules["gevent"].get_hub()
    return None


def destroy_own_hub() -> None:
    """Patched I/O gives its thread a hub of gevent, whose descriptors would outlive the thread."""
    hubs = sys.modules.get("gevent._hub_local")
    if hubs and (hub := hubs.get_hub_if_exists()) is not None:
        hub.destroy(destroy_loop=True)


def why_not_wait() -> str:
    """Empty if this code may wait for a call."""
    if holds_lock():
        return INTERRUPTED
    if (own := role()) and not own.may_wait:
        return (
            "a callback, or a finalizer in one of zmqnet's threads, must not wait for a call, "
            "because that could deadlock. Hand the call to another thread"
        )
    if (hub := gevent_hub()) is not None and hub is sys.modules["gevent"].getcurrent():
        return "the gevent hub cannot wait for a call. Make the call with gevent.spawn()"
    return "no call can be made while the interpreter exits" if sys.is_finalizing() else ""


# ---- waiting ----


class Mailbox:
    """A queue with one reader. put() never blocks, and is safe anywhere."""

    def __init__(self) -> None:
        self._items = SimpleQueue()
        self._wake: typing.Callable[[], object] | None = None

    def put(self, item: object) -> None:
        self._items.put(item)
        if wake := self._wake:
            wake()

    def get(self, seconds: float | None = None) -> typing.Any:
        """Raises queue.Empty after `seconds`."""
        hub = gevent_hub()
        if hub is None:
            return self.get_in_thread(seconds)
        arrived = importlib.import_module("gevent.event").Event()
        self._wake = lambda: hub.loop and hub.loop.run_callback_threadsafe(arrived.set)
        while self._items.empty():
            # Without a timer, a hub with nothing else to do would raise LoopExit.
            if not arrived.wait(seconds or IDLE_SECONDS) and seconds:
                break
            arrived.clear()
        return self._items.get_nowait()

    def get_in_thread(self, seconds: float | None) -> typing.Any:
        """Like get(), but blocks the whole thread. It avoids the timeout of SimpleQueue, because
        that may depend on the wall clock (see native/threads.c)."""
        if seconds is None:
            return self._items.get()
        end = time.monotonic() + seconds
        flag = array.array("i", [0])
        self._wake = lambda: lib.set_flag(flag)
        try:
            while self._items.empty() and (left := end - time.monotonic()) > 0:
                lib.await_flag(flag, left)
        finally:
            self._wake = None
        return self._items.get_nowait()


class Thread(Role):
    """A daemon thread, which starts at once."""

    def __init__(self, function: typing.Callable[[], object], may_wait: bool = False) -> None:
        super().__init__(may_wait)
        self.is_alive = True
        self._joiners: list[Mailbox] = []
        with locked():  # so it has its role before any finalizer can ask
            running[start_new_thread(self._run, (function,))] = self

    def _run(self, function: typing.Callable[[], object]) -> None:
        try:
            function()
        finally:
            self.is_alive = False
            for joiner in self._joiners:
                joiner.put(None)
            with locked():
                running.pop(get_ident(), None)
            destroy_own_hub()

    def join(self) -> None:
        ended = Mailbox()
        self._joiners.append(ended)
        if self.is_alive:
            ended.get()


def after_fork() -> None:
    """The child has none of the other threads, of which one may have held the lock."""
    if not holds_lock():
        lock._at_fork_reinit()
    for thread in running.values():
        thread.is_alive = False
    running.clear()
    stand_ins.clear()


os.register_at_fork(after_in_child=after_fork)


# ---- the program's code ----


class Dispatcher:
    """Runs the handlers and callbacks of a replica: in the thread that has them, or under gevent in
    a greenlet of the thread that has started the replica. The program's locks, sockets and threads
    work only there."""

    def __init__(self) -> None:
        self._hub = gevent_hub() if are_threads_greenlets() else None
        self._thread = get_ident()
        self._process = os.getpid()
        if self._hub is not None:
            self._keep_alive = self._hub.loop.async_()  # as a listening socket would
            self._keep_alive.start(lambda: None)

    def close(self) -> None:
        if self._hub is not None and self._hub.loop:
            self._hub.loop.run_callback_threadsafe(self._keep_alive.close)

    def wrap(
        self,
        function: typing.Callable[..., object],
        interrupted: typing.Callable[[], object] = lambda: -1,
    ) -> typing.Callable[..., typing.Any]:
        """`function` catches its exceptions. If that of a signal handler leaves it all the same,
        `interrupted` gives the result."""
        if self._hub is None:
            return function

        def dispatch(*arguments: object) -> object:
            if get_ident() == self._thread:
                return function(*arguments)
            results = self._run_in_greenlet(lambda: function(*arguments))
            return results[0] if results else interrupted()

        return dispatch

    def _run_in_greenlet(self, function: typing.Callable[[], object]) -> list[object]:
        gevent = sys.modules["gevent"]
        caller = StandIn(role(), lib.save_version())
        results: list[object] = []
        ended = Mailbox()
        has_begun = False

        def run() -> None:
            nonlocal has_begun
            if has_begun or os.getpid() != self._process:  # fork() copies greenlets
                return
            try:
                has_begun = True
                stand_ins[gevent.getcurrent()] = caller
                results.append(function())
            finally:
                ended.put(None)
                stand_ins.pop(gevent.getcurrent(), None)

        assert self._hub is not None
        posts = 0
        while loop := self._hub.loop:
            if not has_begun:  # Ctrl-C can end a greenlet before its first line
                loop.run_callback_threadsafe(gevent.spawn, run)
                if posts == REPOSTS_UNTIL_WARNING:
                    with contextlib.suppress(OSError):
                        os.write(2, HUB_IS_BLOCKED)  # `logging` may need the hub
                posts += 1
            with contextlib.suppress(queue.Empty):
                ended.get_in_thread(REPOST_SECONDS)
                break
        return results


def pass_on_exit(error: BaseException) -> None:
    """For code that catches everything: Ctrl-C in a greenlet is meant for the whole program."""
    if isinstance(error, (KeyboardInterrupt, SystemExit)) and stand_in():
        hub = gevent_hub()
        hub.loop.run_callback(hub.handle_system_error, type(error), error)
