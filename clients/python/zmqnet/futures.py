# SPDX-License-Identifier: MIT
"""Brings results to event loops.

A node without a thread of its own is driven by the loop that asks, so that many calls leave
together and nobody waits for another thread: this makes a client several times as fast. The node
gets a thread as soon as a second loop, or a thread that blocks, wants to ask as well."""

import asyncio
import ctypes
import itertools
import os
import struct

from . import _library as lib
from .results import CLOSED, UNKNOWN, Error, failure, result_of, take_receipt, take_result

STARTED = -9  # ZMQNET_ESTATE
ITEMS_MAX = 64
ITEM = struct.Struct("iiPP")  # struct zmqnet_item, for speed


class Futures:
    """The open calls of event loops at a node. The functions of `quick` hold the GIL, so no two
    threads drive the node."""

    def __init__(self, handle):
        self._handle = handle
        self._process = os.getpid()
        self._open = {}
        self._numbers = itertools.count(1)
        self._descriptors = {}  # by loop
        self._last = None  # the loop that made the last call

    def begin(self, function, *arguments):
        loop = asyncio.get_running_loop()
        if loop is not self._last:
            self._watch(loop)
        number = next(self._numbers)
        future = self._open[number] = loop.create_future()
        # Another thread may close the node, which must not be freed before the call.
        handle = self._handle
        status = function(*arguments, None, number) if handle else CLOSED
        if status != 0:
            del self._open[number], handle
            raise failure(status)
        return future

    def begin_thread(self):
        """A thread of the node drives it from now on."""
        if self._handle.threaded:
            return
        status = lib.quick.start(self._handle.node)
        if status not in (0, STARTED):  # by another thread, a moment ago
            raise failure(status)
        self._handle.threaded = True
        self._schedule_on_loops(self._move)

    def close(self):
        self._handle = None
        self._schedule_on_loops(self._leave)

    # ---- loops ----

    def _schedule_on_loops(self, function):
        """A child of fork() must not touch the loops of its parent."""
        if os.getpid() != self._process:
            return
        for loop in list(self._descriptors):
            schedule(loop, function, loop)

    def _watch(self, loop):
        for other in [other for other in list(self._descriptors) if other.is_closed()]:
            fd = self._descriptors.pop(other, None)
            if fd is not None:  # another thread did not see to it a moment ago
                os.close(fd)
        if loop not in self._descriptors:
            if self._descriptors:
                self.begin_thread()
            self._add(loop)
        self._last = loop

    def _add(self, loop):
        """The loop has a descriptor of its own, and closes it in its own time."""
        node, items = self._handle.node, ctypes.create_string_buffer(ITEMS_MAX * ITEM.size)
        if self._handle.threaded:
            fd, take = lib.quick.queue_fd(node, lib.RESULTS), self._take
        else:
            fd, take = lib.quick.fd(node), self._drive
        self._descriptors[loop] = os.dup(fd)
        loop.add_reader(self._descriptors[loop], take, loop, items)

    def _remove(self, loop):
        fd = self._descriptors.pop(loop)
        loop.remove_reader(fd)
        os.close(fd)

    def _move(self, loop):
        if self._handle:
            self._remove(loop)
            self._add(loop)

    def _leave(self, loop):
        self._remove(loop)
        for number, future in list(self._open.items()):
            if future.get_loop() is loop:
                settle(self._open.pop(number), None, failure(UNKNOWN))

    # ---- results ----

    def _drive(self, loop, items):
        if self._handle and lib.quick.process(self._handle.node) == 0:
            while self._take(loop, items) == ITEMS_MAX:
                pass

    def _take(self, loop, items):
        if not self._handle:
            return 0
        n = max(0, lib.quick.take(self._handle.node, lib.RESULTS, items, ITEMS_MAX, 0))
        for kind, status, number, data in ITEM.iter_unpack(memoryview(items)[: n * ITEM.size]):
            result = error = None
            try:
                take = take_receipt if kind == lib.RECEIPT else take_result
                result = result_of(status, data, take)
                if result is None:  # another one follows
                    continue
            except Error as failed:
                error = failed
            future = self._open.pop(number)
            if future.get_loop() is loop:
                settle(future, result, error)
            else:
                schedule(future.get_loop(), settle, future, result, error)
        return n


def schedule(loop, function, *arguments):
    try:
        loop.call_soon_threadsafe(function, *arguments)
    except RuntimeError:  # it is closed, and nobody waits there
        pass


def settle(future, result, error):
    if future.done():  # cancelled
        return
    if error:
        future.set_exception(error)
    else:
        future.set_result(result)
