# SPDX-License-Identifier: MIT
"""Finds out what coincides with slow appends: pauses of the whole machine, or the growth of the log.

Times are seconds of the monotonic clock, which all processes share. An interval is (begin, end).
"""

import concurrent.futures
import contextlib
import multiprocessing
import os
import statistics
import subprocess
import tempfile
import time

from bench.log import logs

OFFERED = 10_000  # appends a second
SLOW_SECONDS = 0.005
TICK_SECONDS = 0.001  # how long a probe sleeps
GAP_SECONDS = 0.003  # a probe that wakes this much too late has seen a gap
DOUBLING_SECONDS = 0.002  # around the time at which the entry that causes a doubling is due
TMPFS = "/dev/shm"


def missing():
    """Why this part cannot run here; None: it can."""
    if subprocess.run(["chrt", "--fifo", "1", "true"], capture_output=True, check=False).returncode:
        return "not measured: the probes need real-time priority, so run this part as root"
    return None


def _probe(core, running):
    """Runs while the file `running` exists, and returns the intervals in which the core did not run the
    probe. Real-time priority keeps ordinary processes from delaying the probe."""
    os.sched_setaffinity(0, {core})
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    gaps, due = [], time.monotonic() + TICK_SECONDS
    while os.path.exists(running):
        time.sleep(TICK_SECONDS)
        now = time.monotonic()
        if now - due > GAP_SECONDS:
            gaps.append((due, now))
        due = now + TICK_SECONDS
    return gaps


def _overlaps(these, those):
    pairs = ((max(a[0], b[0]), min(a[1], b[1])) for a in these for b in those)
    return [(begin, end) for begin, end in pairs if begin < end]


@contextlib.contextmanager
def _pauses():
    """Yields a list. After the block, it contains the intervals in which two cores both stood still."""
    cores, pauses = sorted(os.sched_getaffinity(0)), []
    context = multiprocessing.get_context("fork")
    with concurrent.futures.ProcessPoolExecutor(2, context) as pool:
        with tempfile.NamedTemporaryFile(dir=TMPFS) as running:
            probes = [pool.submit(_probe, core, running.name) for core in (cores[0], cores[-1])]
            yield pauses
        pauses += _overlaps(*(probe.result() for probe in probes))


def _stolen_ms():
    """The time for which the hypervisor has withheld the cores, summed over all cores."""
    with open("/proc/stat", encoding="ascii") as file:
        return int(file.readline().split()[8]) * 1000 / os.sysconf("SC_CLK_TCK")


def _syncs(seconds, directory):
    """A loop that overwrites 4 KiB and calls fdatasync(), without zmqnet."""
    calls, end = [], time.monotonic() + seconds
    with tempfile.TemporaryFile(dir=directory) as file:
        while (begin := time.monotonic()) < end:
            os.pwrite(file.fileno(), bytes(4096), 0)
            os.fdatasync(file.fileno())
            calls.append((begin, time.monotonic()))
    p99 = statistics.quantiles((end - begin for begin, end in calls), n=100)[-1]
    return 1e6 * p99, [(begin, end) for begin, end in calls if end - begin > SLOW_SECONDS], {}


def _appends(seconds, directory):
    """A replica doubles its array of entries whenever their number reaches a power of two."""
    result = logs.slow_appends(OFFERED, round(1e6 * SLOW_SECONDS), seconds, directory)
    due = (result["start_us"] / 1e6 + 2**power / OFFERED for power in range(19))
    doublings = [(at - DOUBLING_SECONDS, at + DOUBLING_SECONDS) for at in due]
    return result["p99_us"], result["slow"], {"in_doubling": doublings}


# Each load returns its 99th percentile, its slow calls, and further causes for count_by_cause().
LOADS = {
    "appends, on the disk": _appends,
    "appends, on tmpfs": lambda seconds, _: _appends(seconds, TMPFS),
    "`fdatasync()` alone": _syncs,
}


def count_by_cause(slow, causes):
    """Slow calls that overlap form one stall. All calls of a stall count for the first of the causes,
    {name: intervals}, that overlaps the stall."""
    stalls = []
    for begin, end in sorted(slow):
        if not stalls or begin > stalls[-1]["end"]:
            stalls.append({"begin": begin, "end": end, "calls": 0})
        stalls[-1]["end"] = max(stalls[-1]["end"], end)
        stalls[-1]["calls"] += 1
    counts = dict.fromkeys(causes, 0)
    for stall in stalls:
        for name, intervals in causes.items():
            if _overlaps([(stall["begin"], stall["end"])], intervals):
                counts[name] += stall["calls"]
                break
    return counts


def measure(load, seconds, directory):
    stolen_ms = _stolen_ms()
    with _pauses() as pauses:
        p99_us, slow, causes = LOADS[load](seconds, directory)
    return {
        "p99_us": p99_us,
        "slow": len(slow),
        **count_by_cause(slow, {"in_pause": pauses, **causes}),
        "paused_ms": 1000 * sum(end - begin for begin, end in pauses),
        "stolen_ms": _stolen_ms() - stolen_ms,
    }
