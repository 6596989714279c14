# SPDX-License-Identifier: MIT
"""Starts each system that `make bench` compares, and puts the system under load."""

import collections
import functools
import json
import os
import pathlib
import re
import resource
import shutil
import statistics
import subprocess
import tempfile
import time

from support import env, ports, python
from support.proc import Proc, children
from support.wait import wait_until

PATTERNS = ("reqrep", "router", "pubsub")  # of examples/patterns
SYSTEMS = ("zmqnet", *PATTERNS, "raw_zmq", "raw_tcp")

Load = collections.namedtuple("Load", "clients inflight bytes spread", defaults=(1, 32, False))
LOADS = {
    "1 client": Load(1),
    "27 clients at one replica": Load(27),
    "27 clients spread over the replicas": Load(27, spread=True),
    "1 client with 256 broadcasts in flight": Load(1, inflight=256),
    "27 clients at one replica, messages of 64 KiB": Load(27, bytes=65536),
}
PATTERN_LOADS = (
    "1 client",
    "27 clients at one replica",
)  # the clients of zmqnet-pattern have no other loads
KEYED_LOAD = "27 clients at one replica"

START_SECONDS = 60
LOAD_EXTRA_SECONDS = 20  # a load above its time by this much is killed
# The kernel provides a replica's memory at the first use. During the first 40 000 broadcasts these page
# faults cost zmqnet up to a tenth of its speed.
WARMUP = "1s"


@functools.cache
def optimised_package():
    """Returns a PYTHONPATH for the package with the extension module of the optimised build."""
    extension = env.ZMQNET.parent / python.EXTENSION.relative_to(env.BUILD)
    directory = extension.with_name("package")
    shutil.rmtree(directory, ignore_errors=True)
    return python.with_extension(extension, directory)


class Failed(Exception):
    """A load gave no result. The text has the reason."""


def can_pin():
    """Whether processes can be pinned to cores, and there is more than one core."""
    cores = os.sched_getaffinity(0)
    try:
        os.sched_setaffinity(0, cores)
    except OSError:
        return False
    return len(cores) > 1


class Pins:
    """The cores of the load, and of each replica: the load shares no core with a replica."""

    def __init__(self, replicas):
        cores = sorted(os.sched_getaffinity(0))
        self._share = max(1, len(cores) // (replicas + 1))
        self._pinned = can_pin()
        self._load, self._others = cores[: self._share], cores[self._share :]

    def load(self):
        return self._prefix(self._load)

    def replica(self, i):
        first = i * self._share % max(1, len(self._others))
        return self._prefix(self._others[first : first + self._share])

    def _prefix(self, cores):
        return ["taskset", "-c", ",".join(map(str, cores))] if self._pinned else []


class Mesh:
    """Replicas of a system on this machine, all connected. With `dead`, the last replica was killed
    and the others have noticed. With `keyed`, the mesh has keys."""

    def __init__(self, system, count=3, dead=False, keyed=False):
        self.system, self._dead = system, dead
        self._pins = Pins(count)
        self._scratch = tempfile.TemporaryDirectory(prefix="zmqnet-bench-")
        self.peers = pathlib.Path(self._scratch.name) / "peers.json"
        above = (1000, 2000) if system in PATTERNS else ()
        self._addresses = [f"127.0.0.1:{port}" for port in ports.take(count, above)]
        self._names = [f"r{i:02}" for i in range(count)]
        self.peers.write_text(
            json.dumps(
                {
                    "replicas": [
                        {"name": name, "address": address}
                        for name, address in zip(self._names, self._addresses)
                    ]
                }
            )
        )
        self._procs = []
        if keyed:
            _run([*self._command(), "keys", "init"]).check_returncode()

    def __enter__(self):
        try:
            self._start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for proc in self._procs:
            proc.kill()
        self._scratch.cleanup()

    # ---- command lines ----

    def _command(self):
        if self.system in PATTERNS:
            return [env.BUILD / "zmqnet-pattern", self.system, "-p", self.peers]
        return [
            env.ZMQNET if self.system == "zmqnet" else env.BUILD / "bench" / self.system,
            "-p",
            self.peers,
        ]

    def _serve(self, i):
        if self.system == "zmqnet":
            return [*self._command(), "serve", "-n", self._names[i], "--quiet"]
        if self.system in PATTERNS:
            return [*self._command(), "serve", "-n", self._names[i]]
        return [env.BUILD / "bench" / self.system, "serve", i, *self._addresses]

    def _bench(self, load, seconds):
        duration = f"{round(seconds * 1000)}ms"
        if self.system in PATTERNS:
            return [
                *self._command(),
                "bench",
                "-n",
                self._names[0],
                "-c",
                load.clients,
                "-d",
                duration,
            ]
        return [
            *self._command(),
            "bench",
            "-c",
            load.clients,
            "--inflight",
            load.inflight,
            "-s",
            load.bytes,
            "-d",
            duration,
            "--warmup",
            WARMUP,
            "--json",
            "--quiet",
            "-X",
            "-q",
            "majority" if self._dead else "all",
            *([] if load.spread else ["-n", self._names[0]]),
        ]

    # ---- start ----

    def _start(self):
        self._procs = [self._spawn(i) for i in range(len(self._names))]
        for proc in self._procs:
            _wait_ready(proc)
        self._wait_connected(len(self._names))
        if self._dead:
            self._procs.pop().kill()
            self._wait_connected(len(self._procs))

    def _spawn(self, i):
        return Proc([*self._pins.replica(i), *self._serve(i)])

    def _wait_connected(self, count):
        """All systems are connected when they are ready, and notice a dead replica at once."""
        if self.system in PATTERNS:
            argv = [*self._command(), "send", "-n", self._names[0], "hello"]
            wait_until(lambda: f" {count}/" in _run(argv).stdout, START_SECONDS, f"{count} acks")
        elif self.system == "zmqnet" and count == len(self._names):
            done = _run([*self._command(), "wait", "-t", f"{START_SECONDS}s"])
            if done.returncode != 0:
                raise Failed(f"not all replicas are connected: {done.stderr}")

    # ---- measure ----

    def load(self, load, seconds):
        """The JSON line printed by the clients at the end."""
        argv = [*self._pins.load(), *self._bench(load, seconds)]
        try:
            done = _run(argv, seconds + LOAD_EXTRA_SECONDS)
            return json.loads(done.stdout.splitlines()[-1])
        except subprocess.TimeoutExpired:
            raise Failed("the clients did not end") from None
        except IndexError, ValueError:
            raise Failed(f"the clients ended with {done.returncode}: {done.stderr[:300]}") from None

    def cores_taken(self, seconds):
        """The share of the cores that all replicas together take during this time."""
        before, begin = self._cpu_us(), time.monotonic()
        time.sleep(seconds)
        return (self._cpu_us() - before) / ((time.monotonic() - begin) * 1e6)

    def _cpu_us(self):
        return sum(cpu_us(proc.pid) for proc in self._procs)

    def largest_bytes(self):
        """Resident memory of the largest replica."""
        return max(resident_bytes(proc.pid) for proc in self._procs)


def _wait_ready(proc):
    wait_until(
        lambda: proc.out.matching("^ready ") or proc.code is not None,
        START_SECONDS,
        f"{proc} is ready",
    )
    if proc.code is not None:
        raise Failed(f"{proc} ended: {proc.err.text()}")


def _run(argv, timeout=None):
    return subprocess.run(
        [str(arg) for arg in argv],
        env=env.clean(),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=timeout,
        check=False,
    )


# ---- figures of the kernel ----


def cpu_us(pid):
    """CPU time of a process, all threads. The hundredths of a second of /proc/PID/stat are too coarse
    for an idle process."""
    total_ns = 0
    for task in os.listdir(f"/proc/{pid}/task"):
        try:
            with open(f"/proc/{pid}/task/{task}/schedstat", encoding="ascii") as file:
                total_ns += int(file.read().split()[0])
        except FileNotFoundError:
            continue
    return total_ns / 1000


def resident_bytes(pid):
    with open(f"/proc/{pid}/status", encoding="ascii", errors="replace") as file:
        return next(int(line.split()[1]) * 1024 for line in file if line.startswith("VmRSS"))


class OtherWork:
    """Measures the share of the cores that went to processes of others."""

    def __init__(self):
        self._begin, self._before = time.monotonic(), self._others_us()

    def cores(self):
        taken_us = self._others_us() - self._before
        return max(0, taken_us / ((time.monotonic() - self._begin) * 1e6))

    @staticmethod
    def _others_us():
        with open("/proc/stat", encoding="ascii") as file:
            user, nice, system, _idle, _iowait, irq, softirq, steal = (
                int(n) for n in file.readline().split()[1:9]
            )
        busy_us = (user + nice + system + irq + softirq + steal) * 1e6 / os.sysconf("SC_CLK_TCK")
        ended = resource.getrusage(resource.RUSAGE_CHILDREN)
        running = [os.getpid(), *children(os.getpid())]
        return busy_us - (ended.ru_utime + ended.ru_stime) * 1e6 - sum(map(cpu_us, running))


def disk(directory):
    """The file system below a directory, and the time that it takes to sync 4 KiB."""
    kind = _run(["findmnt", "-n", "-o", "FSTYPE", "-T", directory]).stdout.strip()
    times_us = []
    with tempfile.TemporaryFile(dir=directory) as file:
        for _ in range(500):
            begin = time.monotonic()
            os.pwrite(file.fileno(), bytes(4096), 0)
            os.fdatasync(file.fileno())
            times_us.append((time.monotonic() - begin) * 1e6)
    return f"{kind}, which syncs 4 KiB in {statistics.median(times_us):.0f} us"


def machine():
    """The facts about the machine that a reader needs to compare figures."""
    with open("/proc/cpuinfo", encoding="ascii", errors="replace") as file:
        model = next(
            (line.split(":")[1].strip() for line in file if line.startswith("model name")),
            "unknown processor",
        )
    commit = _run(["sh", "-c", 'git -C "$0" rev-parse --short=8 HEAD', env.ROOT]).stdout.strip()
    version = re.search(r"\d+\.\d+\.\d+(-\w+)?", _run([env.ZMQNET, "version"]).stdout)[0]
    return {
        "version": version,
        "commit": commit or "unknown",
        "load_average": os.getloadavg()[0],
        "cpu": model,
        "cores": len(os.sched_getaffinity(0)),
        "pinned": can_pin(),
        "kernel": f"{os.uname().sysname} {os.uname().release}",
    }
