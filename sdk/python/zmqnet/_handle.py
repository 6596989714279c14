# SPDX-License-Identifier: MIT
"""The library's node, and the rules that keep it from being freed under a call.

A function that does not block is called with `lock` held, after check(). One that blocks is called
only in a thread of spawn(), and close() joins these before it frees anything."""

from __future__ import annotations

import ctypes
import os
import typing

from . import _library as lib
from ._thread_states import ThreadStates
from ._threads import Dispatcher, Thread, locked
from .results import Error, check


class Handle:
    """A node with its logs and its HTTP server."""

    dispatcher: Dispatcher  # of a replica that has been started

    def __init__(self) -> None:
        self.node = ctypes.c_void_p()
        self.rafts: dict[str, ctypes.c_void_p] = {}  # by the name of the log
        self.http = ctypes.c_void_p()
        self.callbacks: list[object] = []  # what the library points to
        self.thread_states = ThreadStates()
        self.why_closed = ""
        self.message_max = lib.MESSAGE_MAX
        self.is_stopping = False  # from the beginning of the grace on
        self.is_threaded = False  # otherwise an event loop drives the node
        self.threads: list[Thread] = []
        self.handlers: dict[int, Thread] = {}  # of those, by channel
        self._process = os.getpid()

    def check(self) -> None:
        if self.why_closed:
            raise Error(self.why_closed, lib.ECLOSED)

    def keep(self, callback: typing.Any) -> int | None:
        """The address of a callback, which stays valid."""
        self.callbacks.append(callback)
        return lib.address_of(callback)

    def start(self) -> None:
        """A thread of the library drives the node from now on. Needs `lock`."""
        if not self.is_threaded:
            check(lib.quick.start(self.node))
            self.is_threaded = True

    def spawn(self, function: typing.Callable[[], object], may_wait: bool = False) -> Thread:
        """The function has to return once the node has stopped. Needs `lock`."""
        thread = Thread(function, may_wait)
        self.threads = [thread, *(other for other in self.threads if other.is_alive)]
        return thread

    # ---- the end, in this order; each step may be repeated ----

    def stop(self, grace_ms: int) -> None:
        """Calls and answers go on during the grace."""
        self.is_stopping = True
        if grace_ms > 0 and not self.why_closed:
            if self.http:
                lib.http().http_ready(self.http, False)
            for raft in self.rafts.values():
                lib.blocking.raft_transfer_leadership(raft)
            lib.blocking.stop(self.node, grace_ms)
        with locked():
            self.why_closed = self.why_closed or "this client or replica is closed"
        if self.node:
            lib.blocking.stop(self.node, 0)

    def join(self) -> None:
        for thread in self.threads:
            thread.join()

    def free(self) -> None:
        for raft in self.rafts.values():
            lib.blocking.raft_close(raft)
        lib.blocking.close(self.node)
        if self.http and self._process == os.getpid():
            lib.http().http_close(self.http)
        self.callbacks.clear()
        self.thread_states.free()
