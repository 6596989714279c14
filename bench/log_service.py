# SPDX-License-Identifier: MIT
"""A service in Python beside a State by hand that does the same. Each run prints a line of JSON.

    log_service.py typed|raw PEERS DIR NAME                  a replica
    log_service.py typed|raw PEERS DIR NAME OPEN SECONDS     also makes calls, through a client of its own; NAME "": only that
    log_service.py snapshot PEERS DIR NAME RECORDS           the longest call while a snapshot of so many records is taken
"""
import asyncio
import contextlib
import json
import signal
import sys
import time
from dataclasses import dataclass, field

import zmqnet

WARMUP_SECONDS = 0.5
FILL_RECORDS = 5000  # by one command
TIMEOUT_SECONDS = 60


@dataclass
class Line:
    item: str
    n: int


@dataclass
class Order:
    customer: str
    total: float
    lines: list[Line]


@dataclass
class Shop:
    stock: dict[str, int] = field(default_factory=dict)
    orders: dict[int, Order] = field(default_factory=dict)

    @zmqnet.command
    def add(self, item: str, n: int) -> int:
        self.stock[item] = self.stock.get(item, 0) + n
        return self.stock[item]

    @zmqnet.command
    def fill(self, n: int) -> None:
        for i in range(len(self.orders), len(self.orders) + n):
            self.orders[i] = Order(f"customer {i}", i / 4, [Line("tea", i), Line("rum", 1)])


class RawShop(dict):
    def apply(self, entry):
        item, n = entry.body.decode().split()
        self[item] = self.get(item, 0) + int(n)
        return str(self[item])

    def save(self):
        return json.dumps(self)

    def load(self, file):
        self.update(json.load(file))


@contextlib.asynccontextmanager
async def typed(peers, directory, name):
    async with zmqnet.open(Shop, peers, name, data_dir=directory, timeout=TIMEOUT_SECONDS) as shop:
        yield lambda: shop.call(Shop.add, "tea", 1)


@contextlib.asynccontextmanager
async def raw(peers, directory, name):
    replica = zmqnet.Replica(peers, name, state=RawShop(), data_dir=directory) if name else contextlib.nullcontext()
    with replica, zmqnet.Client(peers, timeout=TIMEOUT_SECONDS) as client:
        yield lambda: client.append_async("tea 1")


async def rate(call, open_, seconds):
    begin = time.monotonic()

    async def caller():
        calls = 0
        while time.monotonic() < begin + seconds:
            await call()
            calls += 1
        return calls
    return sum(await asyncio.gather(*(caller() for _ in range(open_)))) / (time.monotonic() - begin)


async def calls(kind, peers, directory, name, open_=None, seconds=None):
    async with kind(peers, directory, name) as call:
        if not open_:
            signal.pause()
        await call()
        await rate(call, int(open_), WARMUP_SECONDS)
        print(json.dumps({"rate": await rate(call, int(open_), float(seconds))}), flush=True)


def snapshot(peers, directory, name, records):
    with zmqnet.open(Shop, peers, name, data_dir=directory, timeout=TIMEOUT_SECONDS) as shop:
        for _ in range(int(records) // FILL_RECORDS):
            shop.call(Shop.fill, FILL_RECORDS)
        replica = shop._host.tenure.replica
        index, begin, longest = replica.log_status().applied_index, time.monotonic(), 0
        replica.snapshot()
        while replica.log_status().snapshot_index < index:
            before = time.monotonic()
            shop.call(Shop.add, "tea", 1)
            longest = max(longest, time.monotonic() - before)
        print(json.dumps({"longest_ms": 1000 * longest, "seconds": time.monotonic() - begin}), flush=True)


if sys.argv[1] == "snapshot":
    snapshot(*sys.argv[2:])
else:
    asyncio.run(calls({"typed": typed, "raw": raw}[sys.argv[1]], *sys.argv[2:]))
