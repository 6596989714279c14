# SPDX-License-Identifier: MIT
"""Processes that run beside a test (Proc), and commands that run to completion (run)."""

import contextlib
import dataclasses
import glob
import json
import os
import pathlib
import re
import resource
import shutil
import signal
import subprocess
import threading
import time

from support import env
from support.wait import wait_until

# The child dies with the tests, however these end. A preexec_fn could ask for that too, but then
# Popen would fork the large process of pytest, which takes ten times as long.
_DIES_WITH_PARENT = [shutil.which("setpriv") or "setpriv", "--pdeathsig", "KILL", "--"]
SHOWN_LINES = 100  # kept of the output, the last lines
_CRASH = re.compile(r"(Address|Leak|Thread)Sanitizer|runtime error:|Assertion .* failed")


class Lines:
    """The lines that a process has written to a pipe so far. A thread reads the pipe."""

    def __init__(self, pipe):
        self._lines = []
        self._thread = threading.Thread(target=self._read, args=(pipe,), daemon=True)
        self._thread.start()

    def _read(self, pipe):
        with pipe:
            for line in pipe:
                self._lines.append(line.decode(errors="replace").rstrip("\n"))

    def finish(self):
        """Wait for the end of the pipe."""
        self._thread.join(5)

    def all(self):
        return list(self._lines)

    def matching(self, pattern):
        return [line for line in self._lines if re.search(pattern, line)]

    def text(self):
        return "\n".join(self._lines)


def _set_limits(limits):
    for what, value in limits:
        resource.setrlimit(what, (value, value))


class Proc(contextlib.AbstractContextManager):
    """A process in its own session. The process dies with the main thread."""

    def __init__(self, argv, cwd=None, extra_env=None, limits=(), stdout=subprocess.PIPE):
        self.argv = [str(arg) for arg in argv]
        self.started = time.monotonic()
        self._popen = subprocess.Popen(
            _DIES_WITH_PARENT + self.argv,
            cwd=cwd,
            env=env.clean(extra_env),
            stdin=subprocess.PIPE,
            stdout=stdout,
            stderr=subprocess.PIPE,
            start_new_session=True,
            preexec_fn=(lambda: _set_limits(limits)) if limits else None,
        )
        self.pid = self._popen.pid
        self.out = Lines(self._popen.stdout) if self._popen.stdout else None
        self.err = Lines(self._popen.stderr)

    @property
    def code(self):
        """The exit code; None while the process runs."""
        return self._popen.poll()

    def write(self, text):
        self._popen.stdin.write(text.encode())
        self._popen.stdin.flush()

    def close_stdin(self):
        self._popen.stdin.close()

    def signal(self, number):
        self._popen.send_signal(number)

    def pause(self):
        pause(self.pid)

    def wait(self, seconds=10):
        """The exit code, after the process has exited and all output has been read."""
        wait_until(lambda: self.code is not None, seconds, f"the end of {self}")
        self._finish_reading()
        return self.code

    def _finish_reading(self):
        for lines in (self.out, self.err):
            if lines:
                lines.finish()

    def kill(self):
        """Kill the process and its children; allowed after the end too."""
        if self.code is None:
            for pid in descendants(self.pid):
                _kill_quietly(pid)
            self._popen.kill()
        self._popen.wait()
        self._finish_reading()
        if not self._popen.stdin.closed:
            try:
                self._popen.stdin.close()
            except BrokenPipeError:
                pass

    def crash_lines(self):
        """Lines in which a sanitizer or an assertion speaks."""
        return self.err.matching(_CRASH)

    def show(self):
        print(f"---- {self} (exit code {self.code})")
        for name, lines in (("stdout", self.out), ("stderr", self.err)):
            if lines and lines.all():
                shown = [line[:300] for line in lines.all()[-SHOWN_LINES:]]
                print(f"  {name}, {len(lines.all())} lines:\n    " + "\n    ".join(shown))

    def __str__(self):
        return " ".join(self.argv)

    def __exit__(self, kind, _value, _trace):
        self.kill()
        if kind:
            self.show()


def _kill_quietly(pid):
    try:
        os.kill(pid, signal.SIGKILL)
    except ProcessLookupError:
        pass


def _is_stopped(pid):
    """Whether all threads have stopped."""
    try:
        return all(
            stat.read_text().rpartition(")")[2].split()[0] == "T"
            for stat in pathlib.Path(f"/proc/{pid}/task").glob("*/stat")
        )
    except FileNotFoundError, ProcessLookupError:  # a thread has exited meanwhile
        return False


def pause(pid):
    """SIGSTOP; return when the process has stopped. On a busy machine its threads go on for a while after the
    signal."""
    os.kill(pid, signal.SIGSTOP)
    wait_until(lambda: _is_stopped(pid), 5, f"process {pid} stops")


def children(pid):
    """Process ids of the direct children, whichever thread made them."""
    found = []
    for path in glob.glob(f"/proc/{pid}/task/*/children"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(path) as f:
            found += map(int, f.read().split())
    return found


def descendants(pid):
    below = children(pid)
    return [p for child in below for p in descendants(child)] + below


@dataclasses.dataclass(repr=False)
class Result:
    """The result of a command."""

    argv: list
    code: int
    out: str
    err: str
    seconds: float

    @property
    def json(self):
        """The only line of the output."""
        lines = self.out.splitlines()
        assert len(lines) == 1, self
        return json.loads(lines[0])

    @property
    def jsons(self):
        return [json.loads(line) for line in self.out.splitlines()]

    def __str__(self):
        return (
            f"{' '.join(self.argv)}\n  exit code {self.code} after {self.seconds:.3f} s"
            f"\n  stdout: {self.out[:4000]}\n  stderr: {self.err[:4000]}"
        )

    __repr__ = __str__


def run(*argv, cwd=None, extra_env=None, stdin=b"", seconds=20):
    """Run a command to completion. After `seconds` the command is killed, and the test fails."""
    argv = [str(a) for a in argv]
    start = time.monotonic()
    done = subprocess.run(
        argv,
        cwd=cwd,
        env=env.clean(extra_env),
        input=stdin,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        timeout=seconds * env.DEADLINE_SCALE,
        start_new_session=True,
        check=False,
    )
    result = Result(
        argv, done.returncode, done.stdout.decode(), done.stderr.decode(), time.monotonic() - start
    )
    assert not _CRASH.search(result.err), result
    assert result.code >= -2 or result.code == -15, result
    return result


def zmqnet(*args, **kwargs):
    """Run the built command to completion."""
    return run(env.ZMQNET, *args, **kwargs)
