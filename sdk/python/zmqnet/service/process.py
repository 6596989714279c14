# SPDX-License-Identifier: MIT
"""What kind of process this is. Not every process that opens a service should run its replica."""

import asyncio
import contextlib
import functools
import os
import pathlib
import re
import signal
import sys
import time
import traceback
import types
import typing

POOLS = ("multiprocessing.pool", "multiprocessing.managers", "concurrent.futures.process")
IMPORT_SECONDS_MAX = 10.0  # because a module may run the whole program while it is being imported
INTERACTIVE = ("", "-", "ipython", "ipython3", "IPython", "ipykernel", "ipykernel_launcher")


@functools.cache
def program_name() -> bytes:
    """The name of the main script or module, by which the workers of a program know each other. A
    child of `multiprocessing` has its parent's name, unless is_unborn()."""
    script = sys.argv[0] if sys.argv else ""
    name = getattr(getattr(sys.modules.get("__main__"), "__spec__", None), "name", "")
    if script == "-m":  # the interpreter is still importing the module's package
        name = sys.orig_argv[-len(sys.argv)].removeprefix("-m")
    elif script == "-c":
        name = "python -c"
    elif not name:
        path = pathlib.Path(script)
        name = path.parent.name if path.name == "__main__.py" else path.name.removesuffix(".py")
    name = name.removesuffix(".__main__")
    if name in INTERACTIVE and sys.orig_argv:  # two sessions are not the same program
        name = f"interactive Python ({os.getpid()})"
    return os.fsencode(name or "embedded Python")


def is_unborn() -> bool:
    """`multiprocessing` has started this interpreter, and has not yet said what for. Meanwhile it
    imports the main module. A fork server stays in this state."""
    return is_spawned() and not sys.modules["multiprocessing"].parent_process()


@functools.cache
def is_spawned() -> bool:
    """`sys.argv` is the parent's by then."""
    with contextlib.suppress(OSError):
        command = pathlib.Path("/proc/self/cmdline").read_bytes()
        return bool(re.search(rb"\0-c\0(import sys; )?from multiprocessing\.", command))
    return False


def multiprocessing_identity() -> object:
    """Changes when `multiprocessing` starts to run its target in a child of fork()."""
    module = sys.modules.get("multiprocessing.process")
    return module and module.parent_process() and module.current_process()


def is_in_pool() -> bool:
    target = getattr(multiprocessing_identity(), "_target", None)
    return getattr(target, "__module__", "") in POOLS


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


class Startup:
    """Tells when the program that is now calling open() can run timers and tasks.

    They may need names that their module defines below that call. And the master of gunicorn must
    not run them at all, because its workers would inherit the locks that the tasks hold."""

    def __init__(self) -> None:
        modules = [frame.f_globals for frame, _ in traceback.walk_stack(sys._getframe())]
        names = {module.get("__name__") for module in modules}
        is_master = "gunicorn.arbiter" in names and "gunicorn.workers.base" not in names
        self._master = os.getpid() if is_master else 0
        self._specs = [module.get("__spec__") for module in modules]
        self._deadline = 0.0

    def has_ended(self) -> bool:
        self._deadline = self._deadline or time.monotonic() + IMPORT_SECONDS_MAX
        is_importing = any(getattr(spec, "_initializing", False) for spec in self._specs)
        if is_importing and time.monotonic() < self._deadline:
            return False
        return os.getpid() != self._master


# ---- uWSGI ----
#
# It loads the application in its master, and forks the workers from C. It does not let Python
# reinitialise the GIL in a worker, so the master must not have any threads of Python.


def uwsgi() -> typing.Any:
    """Its built-in module, or None in any other host."""
    module = sys.modules.get("uwsgi")
    return module if hasattr(module, "worker_id") else None


def is_uwsgi_master() -> bool:
    server = uwsgi()
    return bool(server and server.worker_id() == 0 and (server.masterpid() or server.numproc > 1))


def after_uwsgi_fork(function: typing.Callable[[], object]) -> None:
    previous = getattr(uwsgi(), "post_fork_hook", lambda: None)

    def hook() -> None:
        function()
        previous()

    uwsgi().post_fork_hook = hook


# ---- signals ----


@contextlib.contextmanager
def noting_stop_signals() -> typing.Iterator[list[int]]:
    """Lists each SIGINT and SIGTERM that a handler of the program gets meanwhile.

    This is needed only while open() waits. The handler of a server such as uvicorn just sets a
    flag, and the server looks at that flag after its application has started. So without this, a
    server that waits for the other replicas could not be stopped."""
    noted: list[int] = []
    handlers: dict[int, typing.Callable[..., object]] = {}

    def note(number: int, frame: types.FrameType | None) -> None:
        noted.append(number)
        handlers[number](number, frame)

    for number in signal.SIGINT, signal.SIGTERM:
        if callable(handler := signal.getsignal(number)):
            handlers[number] = handler
            with contextlib.suppress(ValueError):  # only the main thread can set one
                signal.signal(number, note)
    try:
        yield noted
    finally:
        for each, previous in handlers.items():
            if signal.getsignal(each) is note:
                signal.signal(each, previous)
