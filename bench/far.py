# SPDX-License-Identifier: MIT
"""zmqnet between regions, on emulated links, beside plain TCP on the same links."""

import collections
import contextlib
import json
import statistics

from bench.systems import Failed

from support import env, netns
from support.wan import WanMesh
from support.wait import wait_until

START_SECONDS = 60
LOG_SECONDS = 5
LOG_BYTES = 64 << 10
ORDINARY = {"rtt_ms": 30, "jitter_ms": 10, "loss": 0.001, "mbit": 100}


def _last_json(done):
    if done.code != 0:
        raise Failed(f"{done}")
    return json.loads(done.out.splitlines()[-1])


def _bench(mesh, *load):
    return _last_json(
        mesh.zmqnet("bench", "--json", "--quiet", "-X", *load, at="alpha", seconds=START_SECONDS)
    )


@contextlib.contextmanager
def _tcp(mesh):
    """The baseline of bench/mesh/baselines/raw_tcp.c on the same machines. Yields a function that measures the same load."""
    program = env.BUILD / "bench" / "raw_tcp"
    addresses = [f"{mesh.address[name]}:{netns.PORT + 1}" for name in mesh.names]
    path = mesh.dir / "raw.json"
    path.write_text(
        json.dumps({"replicas": [{"name": n, "address": a} for n, a in zip(mesh.names, addresses)]})
    )
    procs = [
        mesh.spawn_at(name, program, "serve", i, *addresses) for i, name in enumerate(mesh.names)
    ]
    wait_until(
        lambda: all(proc.out.matching("^ready ") for proc in procs),
        START_SECONDS,
        "the baseline is ready",
    )
    yield lambda *load: _last_json(
        mesh.run_at(
            "alpha",
            program,
            "-p",
            path,
            "bench",
            "--json",
            "--quiet",
            "-X",
            *load,
            seconds=START_SECONDS,
        )
    )
    for proc in procs:
        proc.kill()


def _beside_tcp(figure, *load, **link):
    """Our figure, as a multiple of that of plain TCP. A failed broadcast spoils all."""
    with WanMesh(**link) as mesh:
        load = ("-n", "alpha", *load)
        ours = _bench(mesh, *load)
        with _tcp(mesh) as measure:
            return None if ours["failed"] else ours[figure] / measure(*load)[figure]


def large_body():
    return _beside_tcp(
        "p50_us", "-c", "1", "-s", 10_000_000, "-q", "all", "-d", "5s", "--warmup", "1s", **ORDINARY
    )


def many_in_flight():
    return _beside_tcp(
        "throughput (msg/sec)",
        "-c",
        4,
        "--inflight",
        1000,
        "-q",
        "majority",
        "-d",
        "4s",
        "--warmup",
        "1s",
        rtt_ms=150,
        mbit=100,
    )


def large_entries():
    """The bytes that the log commits, of those that plain TCP delivers to both followers."""
    with WanMesh(run=0, **ORDINARY) as mesh:
        assert mesh.zmqnet("cluster", "create", "--data", mesh.dir / "alpha").code == 0
        procs = [
            mesh.spawn_at(
                name,
                env.BUILD / "bench" / "log_zmqnet",
                mesh.path,
                name,
                mesh.dir / name,
                64,
                1000 * LOG_SECONDS,
                "loop",
                "large",
            )
            for name in mesh.names
        ]
        wait_until(lambda: any(proc.code is not None for proc in procs), START_SECONDS, "a result")
        ended = next(proc for proc in procs if proc.code is not None)
        ended.wait()
        for proc in procs:
            proc.kill()
        with _tcp(mesh) as measure:
            tcp = measure(
                "-n",
                "alpha",
                "-c",
                1,
                "--inflight",
                64,
                "-s",
                LOG_BYTES,
                "-q",
                "all",
                "-d",
                f"{LOG_SECONDS}s",
                "--warmup",
                "1s",
            )
        return json.loads(ended.out.text())["rate"] / tcp["throughput (msg/sec)"]


Case = collections.namedtuple("Case", "title bound goal unit measure")
CASES = (
    Case(
        "round trip of 30 ms: a broadcast of 10 MB",
        "under",
        1.3,
        "x the time of raw_tcp",
        large_body,
    ),
    Case(
        "round trip of 150 ms: 4000 broadcasts in flight, and none may fail",
        "at least",
        0.8,
        "x the rate of raw_tcp",
        many_in_flight,
    ),
    Case(
        "round trip of 30 ms: commits of entries of 64 KiB",
        "at least",
        0.7,
        "x the rate of raw_tcp",
        large_entries,
    ),
)


def goals(results):
    """Rows for the table of goals."""

    def median(case):
        values = [
            r["value"]
            for r in results.of("far")
            if r["case"] == case.title and r["value"] is not None
        ]
        return statistics.median(values) if values else None

    return [(case.title, case.bound, case.goal, median(case), case.unit) for case in CASES]
