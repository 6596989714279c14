#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Measures the time and the memory with which the orders of examples/shop are exported.

    .venv/bin/python bench/services/export.py [--rows N] [--rounds N]

Each export reads a running service, so it includes the backup. The memory of a command is its
peak RSS, which Linux reports as at least the RSS of this script."""

import argparse
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
SERVICE = """
import dataclasses, sys, uuid, zmqnet
from shop import PRICES, Order, Shop

@dataclasses.dataclass
class Filled(Shop):
    @zmqnet.command
    def fill(self, first: int, end: int) -> None:
        for n in range(first, end):
            item, quantity = list(PRICES)[n % 4], 1 + n % 5
            order = uuid.uuid4(), zmqnet.context().time, f"customer {n % 9973}", item, quantity
            self.orders[n] = Order(*order, PRICES[item] * quantity)

rows = int(sys.argv[1])
with zmqnet.open(Filled, data_dir="data", timeout=120) as shop:
    for first in range(0, rows, 2000):
        shop.call(Filled.fill, first, min(first + 2000, rows))
    shop.client.backup("backup")  # so that the first export does not pay for the snapshot
    print("ready", flush=True)
    sys.stdin.read()
"""
QUERY = "SELECT item, sum(total) FROM orders JOIN products ON products._key = item GROUP BY item"
ENVIRONMENT = os.environ | {
    "PYTHONPATH": f"{ROOT}/sdk/python:{ROOT}/examples/shop",
    "PYTHONDONTWRITEBYTECODE": "1",
    "PATH": f"{ROOT}/build:{os.environ['PATH']}",
}


def measure(command):
    """Returns the seconds and the MiB."""
    began = time.monotonic()
    process = subprocess.Popen(
        command, env=ENVIRONMENT, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        sys.exit(f"{command} has failed")
    return time.monotonic() - began, usage.ru_maxrss / 1024


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    zmqnet = [ROOT / "build/zmqnet", "--data", "data"]
    commands = {
        "export to SQLite": [*zmqnet, "export", "out.db"],
        "export to JSON Lines": [*zmqnet, "export", "out.jsonl"],
        "a join with a sum": [*zmqnet, "sql", QUERY],
    }

    results = {name: [] for name in commands}
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        with subprocess.Popen(
            [sys.executable, "-c", SERVICE, str(options.rows)],
            env=ENVIRONMENT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        ) as service:
            service.stdout.readline()
            for _ in range(options.rounds):
                for name, command in commands.items():
                    results[name].append(measure(command))
    for name, runs in results.items():
        seconds, mebibytes = zip(*runs)
        print(
            f"{name:30} {statistics.median(seconds):5.1f} s ({min(seconds):.1f} to "
            f"{max(seconds):.1f}) {max(mebibytes):5.0f} MiB"
        )


if __name__ == "__main__":
    main()
