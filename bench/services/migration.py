#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Measures a migration of a service in Python at a sole replica: its time, its pause and its memory.

    .venv/bin/python bench/services/migration.py [--rows N | --mib N] [--migrations N] [--padding N]

Each migration changes every row of a table that has one index. The release before and the release
after the migration each start once, and the results are the differences between these two starts. So
they include the validation, the index, the backup and the publication, but not loading the data."""

import argparse
import json
import os
import pathlib
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
SERVICE = """
import dataclasses, json, pathlib, re, sys, time, zmqnet

options = json.loads(sys.argv[1])

@dataclasses.dataclass
class Order:
    customer: int
    state: str
    price: int
    note: str

@dataclasses.dataclass
class Shop:
    orders: zmqnet.Table[int, Order] = zmqnet.table()
    by_customer = zmqnet.index(orders, lambda order: order.customer)

    @zmqnet.command
    def fill(self, first: int, end: int) -> None:
        for n in range(first, end):
            self.orders[n] = Order(n % 9973, "paid", 12, "x" * options["padding"])

def raise_prices(data):
    data.table("orders").update(lambda row: {**row, "price": row["price"] + 1})

for version in range(2, 2 + options["migrations"]):
    setattr(Shop, f"to_{version}", zmqnet.migration(version)(raise_prices))

began, cpu_began = time.monotonic(), time.process_time()
with zmqnet.open(Shop, timeout=300, records_bytes_max=1 << 40, stop_snapshot_timeout=300) as shop:
    result = {"seconds": time.monotonic() - began, "cpu": time.process_time() - cpu_began}
    status = pathlib.Path("/proc/self/status").read_text()
    result["peak"] = int(re.search(r"VmHWM:\\s*(\\d+)", status)[1]) << 10

    def size():
        [name] = shop.client.peers.replicas
        return shop.client.status(name).logs["Shop"].records_bytes

    shop.call(Shop.fill, 0, 0)  # afterwards the client knows the machine's name
    rows = 0
    while rows < options["rows"] or size() < options["mib"] << 20:
        end = min(rows + 2000, options["rows"] or sys.maxsize)
        shop.call(Shop.fill, rows, end)
        rows = end
    print(json.dumps({**result, "rows": rows, "bytes": size()}))
"""


def run(directory, **options):
    given = json.dumps({"rows": 0, "mib": 0, "migrations": 0, "padding": 0} | options)
    environment = os.environ | {"PYTHONPATH": f"{ROOT}/sdk/python", "PYTHONDONTWRITEBYTECODE": "1"}
    command = [sys.executable, "-c", SERVICE, given]
    return json.loads(subprocess.check_output(command, cwd=directory, env=environment))


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    size = parser.add_mutually_exclusive_group()
    size.add_argument("--rows", type=int, default=100_000)
    size.add_argument(
        "--mib", type=int, default=0, help="the size of the store, instead of its rows"
    )
    parser.add_argument("--migrations", type=int, default=1, help="the length of the chain")
    parser.add_argument("--padding", type=int, default=40, help="further bytes in each row")
    given = parser.parse_args()

    with tempfile.TemporaryDirectory() as directory:
        filled = run(
            directory, rows=0 if given.mib else given.rows, mib=given.mib, padding=given.padding
        )
        before, after = run(directory), run(directory, migrations=given.migrations)
    added = {name: after[name] - before[name] for name in ("cpu", "seconds", "peak")}
    rows, size_bytes = filled["rows"], max(before["bytes"], after["bytes"])
    print(f"store: {rows:,} rows, {size_bytes / 2**20:,.1f} MiB; migrations: {given.migrations}")
    print(f"CPU: {1e6 * added['cpu'] / rows:.1f} µs per row")
    print(f"pause: {added['seconds']:.1f} s")
    print(
        f"added peak memory: {added['peak'] / 2**20:,.1f} MiB, or {added['peak'] / size_bytes:.2f} times the store"
    )


if __name__ == "__main__":
    main()
