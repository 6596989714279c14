# SPDX-License-Identifier: MIT
"""Faults of what is around a process: those of machine.c, and outputs that fail for a while."""

import contextlib
import os
import resource

import pytest

from support import build, env
from support.wait import wait_until


def preloaded():
    """The beginning of a command that runs with machine.c."""
    if env.sanitizers():
        pytest.skip("sanitizers intercept the same functions")
    return ["env", f"LD_PRELOAD={build.preload('machine.c')}"]


class Output(contextlib.AbstractContextManager):
    """A path to write to. Writes of the process fail within failing()."""

    def __init__(self, directory):
        self.path = directory / "output"
        self._bytes = b""
        self._create()
        self._open()

    def _create(self):
        os.mkfifo(self.path)

    def _open(self):
        self._fd = os.open(self.path, os.O_RDONLY | os.O_NONBLOCK)

    def redirect(self, fd):
        """The beginning of a command that has this output as that descriptor."""
        return ["sh", "-c", f'exec "$@" {fd}>>"$0"', self.path]

    def text(self):
        with contextlib.suppress(BlockingIOError):
            while more := os.read(self._fd, 1 << 16):
                self._bytes += more
        return self._bytes.decode()

    def wait_for(self, text):
        wait_until(lambda: text in self.text(), 20, f"the output has {text}")

    def __exit__(self, *_):
        os.close(self._fd)


class RestartedReader(Output):
    @contextlib.contextmanager
    def failing(self, _proc):
        os.close(self._fd)
        try:
            yield
        finally:
            self._open()


class StalledReader(Output):
    """Of a non-blocking pipe."""

    def redirect(self, fd):
        return [
            "sh",
            "-c",
            f'exec {fd}>>"$0"; dd oflag=nonblock count=0 status=none >&{fd}; exec "$@"',
            self.path,
        ]

    @contextlib.contextmanager
    def failing(self, _proc):
        with open(os.open(self.path, os.O_WRONLY | os.O_NONBLOCK), "wb", buffering=0) as pipe:
            while pipe.write(b"\n" * 4096):
                pass
        yield
        self.text()


class FullFile(Output):
    def _create(self):
        self.path.touch()
        os.truncate(self.path, 1 << 30)  # a hole, so that the limit spares all other files

    def _open(self):
        super()._open()
        os.lseek(self._fd, 0, os.SEEK_END)

    @contextlib.contextmanager
    def failing(self, proc):
        before = resource.prlimit(proc.pid, resource.RLIMIT_FSIZE)
        resource.prlimit(proc.pid, resource.RLIMIT_FSIZE, (self.path.stat().st_size + 3, before[1]))
        yield
        resource.prlimit(proc.pid, resource.RLIMIT_FSIZE, before)


OUTPUTS = [RestartedReader, StalledReader, FullFile]
