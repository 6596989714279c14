#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Measures a managed cluster: how long a join takes, for how long its changes pause writes, and its
rates beside those of a cluster with a peers file and keys.

    ZMQNET_COMMAND=build-release/zmqnet .venv/bin/python bench/log/cluster.py [--rounds N]

The two clusters take turns, and each ratio is that of one pair of runs."""

import argparse
import json
import pathlib
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests"))

from support import env
from support.cluster import Cluster
from support.log import Log
from support.proc import run
from support.wait import wait_until

APPENDER = env.BUILD / "bench" / "log_several"
RUN_MS = 2000


def measure_changes(rounds):
    joins, pauses = [], {"nothing": [], "join": [], "rotate": [], "remove": []}
    with Cluster(3 + rounds) as cluster:
        cluster.create("alpha")
        for name in "bravo", "charlie":
            token = cluster.invite()
            began = time.monotonic()
            cluster.begin(name, "-n", name, "--quiet", token=token)
            cluster.wait_members(*cluster.running())
            joins.append(time.monotonic() - began)
        cluster.operate("grant", "load", "load.json")
        load = cluster.spawn(APPENDER, "load.json", 4, 0, 1)

        def note_pause(what, change):
            first = len(load.out.all())
            change()
            last = len(load.out.all()) + 2
            wait_until(lambda: len(load.out.all()) >= last, 30, "the second is over")
            pauses[what].append(max(json.loads(s)["pause_us"] for s in load.out.all()[first:]))

        # The oldest machine goes, so the leader is among those that are rotated and removed.
        for oldest, name in zip(cluster.names, cluster.names[3:]):
            note_pause("nothing", lambda: None)
            token = cluster.invite(at=oldest)
            note_pause("join", lambda: cluster.begin(name, "-n", name, "--quiet", token=token))
            note_pause("rotate", lambda: cluster.operate("rotate", at=oldest))
            note_pause("remove", lambda: cluster.operate("remove", oldest, at=name))
            cluster.kill(oldest)
    print(f"an empty machine votes after {max(joins):.2f} s")
    for what, values in pauses.items():
        print(f"longest pause of writes, {what}: {max(values) / 1000:.0f} ms")


def commits(peers, key):
    done = run(APPENDER, peers, 64, RUN_MS, 1, extra_env=key)
    return done.json["rate"]


def broadcasts(peers, key):
    args = "bench", "-X", "--json", "-d", f"{RUN_MS}ms", "--warmup", "200ms", "--inflight", 64
    return run(env.ZMQNET, "-p", peers, *args, extra_env=key).json["throughput (msg/sec)"]


def measure_rates(rounds):
    with Cluster() as managed, Log(keyed=True) as listed:
        managed.begin("alpha", "--create", "-n", "alpha", "--quiet")
        for name in "bravo", "charlie":
            managed.begin(name, "-n", name, "--quiet", token=managed.invite())
        managed.operate("grant", "load", "load.json")
        listed.begin(*listed.names, args=["--quiet"])
        listed.wait_complete()
        key = {"ZMQNET_KEY": str(listed.key_of("client"))}
        for rate in commits, broadcasts:
            ratios = sorted(
                rate(managed.dir / "load.json", {}) / rate(listed.path, key) for _ in range(rounds)
            )
            print(
                f"{rate.__name__}, managed over peers file: median {statistics.median(ratios):.3f}, "
                f"from {ratios[0]:.3f} to {ratios[-1]:.3f}"
            )


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--rounds", type=int, default=5)
    rounds = parser.parse_args().rounds
    measure_changes(rounds)
    measure_rates(2 * rounds)


if __name__ == "__main__":
    main()
