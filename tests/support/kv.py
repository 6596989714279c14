# SPDX-License-Identifier: MIT
"""The key-value store of examples/kv: its replicas as a mesh, and its clients."""

import contextlib
import subprocess
import threading
import time

from support import build, env, wire
from support.wait import wait_until

START_SECONDS = 20
WRITES = 300  # acknowledged before and after a leader failure


def use_transactions(mesh, **variables):
    """From now on, start() runs support/records.c, with these environment variables. It has the same protocol."""
    mesh.kv_program = [
        *(f"{name}={value}" for name, value in variables.items()),
        build.program("records.c"),
    ]


def start(mesh, *names, restore=()):
    """Start replicas, with a data directory each. A replica may reach its limit of the size of files. restore: [the file of a
    backup]."""
    program = getattr(mesh, "kv_program", [env.BUILD / "kv-replica"])
    for name in names:
        mesh.adopt(
            name,
            mesh.spawn_at(
                name,
                "env",
                "--ignore-signal=XFSZ",
                *program,
                mesh.path_of(name),
                name,
                mesh.dir / name,
                *restore,
            ),
        )
    for name in names:
        mesh.wait_ready(name)


def leader(mesh, among=None):
    """The leader that these replicas (default: all that run) follow, as soon as they append."""

    def ask():
        for name in among or mesh.running():
            with mesh.client(name) as client:
                client.send(client.append_body("put leader asked", 1000, target=name))
                answer = client.recv(1)
            if answer and answer.code == 0:
                return wire.log_response(answer).leader
        return None

    return wait_until(ask, START_SECONDS, "a leader")


class Client(contextlib.AbstractContextManager):
    """A process of kv-client, at any replica or at a single one. Not for several threads at once."""

    def __init__(self, mesh, name=None):
        self._proc = subprocess.Popen(
            [env.BUILD / "kv-client", mesh.path, *([name] if name else [])],
            env=env.clean(),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def ask(self, command):
        """The client's answer; "" after its end."""
        try:
            self._proc.stdin.write(command + "\n")
            self._proc.stdin.flush()
        except BrokenPipeError:
            return ""
        return self._proc.stdout.readline().rstrip("\n")

    def ask_until_done(self, command):
        """Repeats the command while the answer is "not done", for at most START_SECONDS.

        The first election of a new log may take longer than the client's timeout. "not done" means
        that the command has had no effect, so the command still runs at most once."""
        deadline = time.monotonic() + START_SECONDS
        while (answer := self.ask(command)) == "not done" and time.monotonic() < deadline:
            pass
        return answer

    def close(self):
        self._proc.kill()
        self._proc.communicate()

    def __exit__(self, *_):
        self.close()


class Counter(threading.Thread):
    """A client that counts a name of its own up until stop() is called. "swap client3 41 42" works only if the
    write of 41 was kept."""

    def __init__(self, mesh, name):
        super().__init__(daemon=True)
        self.name = name
        self.value = 0  # the last one that this client knows
        self.acked = []  # the times of acknowledged writes
        self.lost = None  # a sentence, once a write was lost
        self._mesh = mesh
        self._stopped = False
        self.start()

    def run(self):
        with Client(self._mesh) as client:
            if (answer := client.ask_until_done(f"put {self.name} 0")) != "ok":
                self.lost = f"{self.name} cannot write, and gets {answer!r}"
            while not self._stopped and not self.lost:
                self._count(client)

    def _count(self, client):
        """Write until the new value is there: after a failure the write may have happened, or not."""
        new = str(self.value + 1)
        while not self.lost:
            if client.ask(f"swap {self.name} {self.value} {new}") == "ok":
                self.acked.append(time.monotonic())
                break
            seen = client.ask(f"get {self.name}")
            if seen == new:
                break
            if seen not in (str(self.value), "not done"):
                self.lost = f"{self.name} was {self.value} and is {seen}"
        self.value += 1

    def stop(self):
        self._stopped = True
        self.join()


def wait_for_writes(counters):
    """Return when there are enough new writes, or when a write was lost."""

    def count():
        return sum(len(counter.acked) for counter in counters)

    before = count()
    wait_until(
        lambda: count() >= before + WRITES or any(c.lost for c in counters), 20, "more writes"
    )


def longest_pause(counters, since=0):
    """The longest time in seconds in which no write was acknowledged."""
    times = sorted(t for counter in counters for t in counter.acked if t > since)
    return max((after - before for before, after in zip(times, times[1:])), default=0)


def fail_leader(mesh, counters, end):
    """Stop the leader with end(name), and start it again. Returns its name, and the longest pause of writes."""
    name = leader(mesh)
    begin = time.monotonic()
    end(name)
    wait_for_writes(counters)
    pause = longest_pause(counters, begin - 0.1)
    start(mesh, name)
    with Client(mesh, name) as client:  # answers when the replica has all writes
        wait_until(
            lambda: client.ask("get client0") != "not done", START_SECONDS, f"{name} is back"
        )
    return name, pause
