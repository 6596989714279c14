# SPDX-License-Identifier: MIT
"""The library's node, and the rules that keep it from being freed under a call.

A function that does not block is called with `lock` held, after check(). One that blocks is called
only in a thread of spawn(), and close() joins these before it frees anything."""

import typing

from . import _native as lib
from ._threads import Dispatcher, Thread, locked
from .results import Error, check


class Handle:
    """A node with its logs and its HTTP server."""

    dispatcher: Dispatcher  # of a replica that has been started

    def __init__(self) -> None:
        self.node = lib.Node()  # true while it is open
        self.rafts: dict[str, lib.Raft] = {}  # by the name of the log
        self.http = lib.Http()
        self.why_closed = ""
        self.message_max = lib.MESSAGE_MAX
        self.is_stopping = False  # from the beginning of the grace on
        self.is_threaded = False  # otherwise an event loop drives the node
        self.threads: list[Thread] = []
        self.handlers: dict[int, Thread] = {}  # of those, by channel

    def check(self) -> None:
        if self.why_closed:
            raise Error(self.why_closed, lib.ECLOSED)

    def start(self) -> None:
        """A thread of the library drives the node from now on. Needs `lock`."""
        if not self.is_threaded:
            check(self.node.start())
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
            self.http.set_ready(False)
            for raft in self.rafts.values():
                raft.transfer_leadership()
            self.node.stop(grace_ms)
        with locked():
            self.why_closed = self.why_closed or "this client or replica is closed"
        self.node.stop(0)

    def join(self) -> None:
        for thread in self.threads:
            thread.join()

    def free(self) -> None:
        for raft in self.rafts.values():
            raft.close()
        self.node.close()
        self.http.close()
