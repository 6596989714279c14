# SPDX-License-Identifier: MIT
"""Keeps the interpreter's state of the library's threads from one callback to the next.

For a callback in a thread that Python has not started, ctypes creates a thread state, and deletes
it afterwards. Since Python 3.11 that includes mmap(), a page fault and munmap() for the stack of
frames, which take several times as long as a short `apply`."""

from __future__ import annotations

import contextvars
import ctypes
import os
import sys
import typing
from ctypes import c_int, c_void_p

from . import _library as lib
from ._threads import get_ident

PYTHON: lib.Prototypes = {
    "PyGILState_Ensure": (None,),
    "PyThreadState_Get": (c_void_p,),
    "PyThreadState_Clear": (None, c_void_p),
    "PyThreadState_Delete": (None, c_void_p),
}
PTHREAD: lib.Prototypes = {
    "create": (c_int, lib.OUT, c_void_p, c_void_p, c_void_p),
    "join": (c_int, c_void_p, c_void_p),
}
python = lib.Functions(ctypes.pythonapi, PYTHON, prefix="")
pthread = lib.Functions(ctypes.PyDLL(None), PTHREAD, prefix="pthread_")  # these hold the GIL


class ThreadStates:
    """The thread states of one node."""

    def __init__(self) -> None:
        self._states: dict[int, int] = {}  # by get_ident()
        self._process = os.getpid()

    def keeping(self, callback: typing.Callable[..., int]) -> typing.Callable[..., int]:
        """Wraps a frequent callback. ctypes must call the result directly.

        Each call starts without context variables. Otherwise an entry could change the context of
        `decimal` for later entries, but not at a replica that has been restarted since then."""
        states = self._states

        def call(*arguments: object) -> int:
            try:
                # A thread with an outer frame belongs to Python, which will delete its state.
                if get_ident() not in states and not sys._getframe().f_back:
                    python.PyGILState_Ensure()  # never released, so the state outlives this call
                    states[get_ident()] = python.PyThreadState_Get()
                context = contextvars.Context()
            except MemoryError:  # which must not leave a callback
                return callback(*arguments)
            return context.run(callback, *arguments)

        return call

    def free(self) -> None:
        """Call it after the threads have ended. In a child of fork(), Python frees the states."""
        while self._states and self._process == os.getpid():
            _, state = self._states.popitem()
            python.PyThreadState_Clear(state)
            # Since Python 3.12, this also unbinds the state of the thread that calls it. So it runs
            # in a thread that has none. If no thread can be started, the empty state remains.
            thread = c_void_p()
            if pthread.create(thread, None, python.PyThreadState_Delete, state) == 0:
                pthread.join(thread, None)
