#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Tells whether `zmqnet bench` got slower between two results files.

    bench/compare.py [--tolerance PERCENT] BEFORE.json AFTER.json

Runs with the same options are one case. Make the runs of both files in turns, so that a slow minute
of the machine falls on both, and at least four runs of each case. A figure counts as changed if the
rank test of Mann and Whitney finds a difference at 5 % and the medians differ by more than the
tolerance. Exit code: 0 nothing is worse, 1 a figure is worse, 2 nothing can be judged.
"""
import argparse
import collections
import json
import math
import statistics
import sys

CASE = ("name", "n_clients", "inflight", "size", "rate", "quorum", "replicas")
FIGURES = {"throughput (msg/sec)": True, "p50_us": False, "p99_us": False}  # True: more is better
LEVEL = 0.05


def p_value(a, b):
    """The two-sided rank test, exact for ties too: the share of all ways to choose len(a) ranks
    whose sum is at least as far from the mean as the sum of `a`. Ranks are doubled, because equal
    values have a mean rank, which may end in .5."""
    values = sorted(a + b)
    ranks = {v: 2 * values.index(v) + values.count(v) + 1 for v in values}
    ways = collections.Counter({(0, 0): 1})  # (chosen ranks, their sum): number of ways
    for value in values:
        for (count, total), n in list(ways.items()):
            if count < len(a):
                ways[count + 1, total + ranks[value]] += n
    mean = len(a) * (len(values) + 1)
    distance = abs(sum(ranks[v] for v in a) - mean)
    far = sum(
        n for (count, total), n in ways.items() if count == len(a) and abs(total - mean) >= distance
    )
    return far / math.comb(len(values), len(a))


def verdict(before, after, more_is_better, tolerance):
    if 2 / math.comb(len(before) + len(after), len(before)) >= LEVEL:
        return "too few runs"
    old, new = statistics.median(before), statistics.median(after)
    if p_value(before, after) >= LEVEL or abs(new - old) <= tolerance * min(new, old):
        return "no difference"
    return "better" if (new > old) == more_is_better else "worse"


def read(path):
    """{case: runs}. null means that no message was answered."""
    cases = collections.defaultdict(list)
    with open(path, encoding="utf-8") as file:
        for run in map(json.loads, file):
            cases[tuple(run[key] for key in CASE)].append(
                {key: math.inf if run[key] is None else run[key] for key in FIGURES}
            )
    return cases


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--tolerance", type=float, default=5)
    parser.add_argument("files", nargs=2)
    options = parser.parse_args()
    before, after = map(read, options.files)
    verdicts = set()
    for case in before.keys() & after.keys():
        print(", ".join(f"{key} {value}" for key, value in zip(CASE, case) if value is not None))
        for key, more_is_better in FIGURES.items():
            old, new = ([run[key] for run in cases[case]] for cases in (before, after))
            said = verdict(old, new, more_is_better, options.tolerance / 100)
            print(
                f"  {key:20}  {statistics.median(old):10.0f} -> {statistics.median(new):10.0f}  {said}"
            )
            verdicts.add(said)
    if verdicts <= {"too few runs"}:
        print("no case has four runs in each file", file=sys.stderr)
        return 2
    return 1 if "worse" in verdicts else 0


if __name__ == "__main__":
    sys.exit(main())
