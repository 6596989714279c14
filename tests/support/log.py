# SPDX-License-Identifier: MIT
"""A mesh whose replicas keep a replicated log."""

import contextlib
import shutil

from support import build, env
from support.mesh import Mesh
from support.wait import wait_until


class Log(Mesh):
    """Replicas with a data directory each."""

    def __init__(self, count=3, keyed=False):
        super().__init__(count, run=0, keyed=keyed)

    def spawn_replicas(self, *names, args=()):
        """Start replicas, without waiting for them."""
        for name in names:
            self.adopt(
                name, self.spawn_zmqnet("serve", "-n", name, "--data", self.dir / name, *args)
            )

    def begin(self, *names, args=()):
        self.spawn_replicas(*names, args=args)
        for name in names:
            self.wait_ready(name)

    def append(self, text, *args, via=None):
        return self.zmqnet(
            "send", "--ordered", "--json", "-t", "5s", *args, *(["-n", via] if via else []), text
        )

    def applied(self, name):
        """The lines of the current process."""
        return self.procs[name].out.matching(r"^apply ")

    def equal(self):
        """Return the lines if all replicas have printed the same, else none."""
        lines = [self.applied(name) for name in self.names]
        return lines[0] if lines.count(lines[0]) == len(lines) else []

    def keep(self, *names):
        """The peers file has these replicas."""
        self.edit_peers(
            lambda file: file.update(
                info={},
                replicas=[
                    {"name": name, "address": f"127.0.0.1:{self.port[name]}"} for name in names
                ],
            )
        )

    def reload(self):
        """Return when the members have changed. New ones may take a moment to start."""
        done = wait_until(
            lambda: (done := self.zmqnet("reload")).code == 0 and done, 30, "all have the new file"
        )
        assert "replicated log: " in done.out, done
        self.wait_complete()

    def wait_complete(self):
        done = self.zmqnet("wait", "--log", "-t", "300s", seconds=300)
        assert done.code == 0, done

    def wait_equal(self, n):
        """Return the lines when all replicas have printed the same n."""
        return wait_until(lambda: len(lines := self.equal()) == n and lines, 20, f"{n} equal lines")


class Tally(Log):
    """Replicas of support/tally.c."""

    def spawn_tally(self, name, **options):
        if self.public_key(name):
            options["key"] = self.key_of(name)
        return self.spawn(
            "env",
            *(f"{key.upper()}={value}" for key, value in options.items()),
            build.program("tally.c"),
            self.path,
            name,
            self.dir / name,
        )

    def run(self, *names, **options):
        for name in names:
            if name in self.running():
                assert self.end(name) == 0
            self.adopt(name, self.spawn_tally(name, **options))
            self.wait_ready(name)

    def refusal(self, name, **options):
        refused = self.spawn_tally(name, **options)
        assert refused.wait() == 1
        return refused.err.text()

    def wipe(self, *names):
        for name in names:
            self.kill(name)
            shutil.rmtree(self.dir / name)

    def status_says(self, text):
        return wait_until(
            lambda: text in (done := self.zmqnet("status")).out and done, 20, f"status says: {text}"
        )

    def prints(self, name, line):
        return wait_until(lambda: self.procs[name].out.matching(line), 20, f"{name} prints {line}")


@contextlib.contextmanager
def log_with(text):
    """Three replicas run, and have acknowledged this entry."""
    with Log() as log:
        log.begin(*log.names)
        assert log.append(text).code == 0
        yield log


class BusyLog(Log):
    """alpha, bravo and charlie keep a state of so many MiB, while 16 clients append without a pause. No append may fail."""

    def __init__(self, mib=1):
        super().__init__(6)
        self._mib = mib
        self.keep(*self.names[:3])

    def __enter__(self):
        self.begin(*self.names[:3])
        self._clients = self.spawn(env.BUILD / "bench" / "log_several", self.path, 16, 0, 1)
        self._wait_for_appends()
        self.wait_complete()
        return super().__enter__()

    def begin(self, *names):
        for name in names:
            self.adopt(
                name,
                self.spawn(
                    env.BUILD / "bench" / "log_large",
                    self.path,
                    name,
                    self.dir / name,
                    self._mib,
                    0,
                ),
            )

    def _wait_for_appends(self):
        """Until the clients have appended for a whole second. They print a line for each second."""
        lines = len(self._clients.out.all())
        wait_until(
            lambda: len(self._clients.out.all()) > lines + 1 or self._clients.code is not None,
            30,
            "the present second is over",
        )
        assert self._clients.code is None, self._clients.err.text()

    def finish(self):
        self._wait_for_appends()
        for name in self.running():
            self.kill(name)


def grow_and_shrink(log):
    log.keep(*log.names[:5])
    log.begin("delta", "echo")
    log.reload()
    log.keep(*log.names[:3])
    log.reload()
    log.kill("delta")
    log.kill("echo")


def replace_each_machine(log):
    """First two of three with one edit, of which one is dead; then the last one, which leads."""
    log.kill("charlie")
    log.keep("alpha", "delta", "echo")
    log.begin("delta", "echo")
    log.reload()
    log.keep("delta", "echo", "foxtrot")
    log.begin("foxtrot")
    log.reload()


def texts(lines):
    return [line.split(" ", 3)[3] for line in lines]
