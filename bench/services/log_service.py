# SPDX-License-Identifier: MIT
"""A service in Python beside a State by hand that does the same. Each run prints a line of JSON.

log_service.py typed|raw PEERS DIR NAME                  a replica
log_service.py typed|raw PEERS DIR NAME OPEN SECONDS     also makes calls, through a client of its own; NAME "": only that
log_service.py busy PEERS DIR NAME                       a replica of the typed service, beside a busy web server
log_service.py snapshot PEERS DIR NAME RECORDS           the longest call while a snapshot of so many records is taken; scans
log_service.py examples DIR RECORDS                      the calls of both examples, with few records and with so many
"""

import asyncio
import contextlib
import json
import pathlib
import signal
import statistics
import sys
import time
from dataclasses import dataclass, field

import zmqnet

WARMUP_SECONDS = 0.5
FILL_RECORDS = 5000  # by one command
TIMEOUT_SECONDS = 60
FEW_RECORDS = 1000
PAIRS = 1000
PAGE_SECONDS = 0.01  # of computing, for each request to the busy web server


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
    orders: zmqnet.Table[int, Order] = zmqnet.table()

    @zmqnet.command
    def add(self, item: str, n: int) -> int:
        self.stock[item] = self.stock.get(item, 0) + n
        return self.stock[item]

    @zmqnet.command
    def fill(self, n: int) -> None:
        for i in range(len(self.orders), len(self.orders) + n):
            self.orders[i] = Order(f"customer {i}", i / 4, [Line("tea", i), Line("rum", 1)])

    @zmqnet.query
    def scan_in_query(self) -> float:
        return sum(order.total for order in self.orders.values())

    @zmqnet.command
    def scan_in_command(self) -> float:
        return self.scan_in_query()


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
    replica = (
        zmqnet.Replica(peers, name, state=RawShop(), data_dir=directory)
        if name
        else contextlib.nullcontext()
    )
    with replica, zmqnet.Client(peers, timeout=TIMEOUT_SECONDS) as client:
        yield lambda: client.append_async("tea 1")


@contextlib.asynccontextmanager
async def busy(peers, directory, name):
    """The server's own event loop also makes the requests, so that the server is never idle."""

    async def serve(reader, writer):
        while await reader.readuntil(b"\r\n\r\n"):
            end = time.monotonic() + PAGE_SECONDS
            while time.monotonic() < end:
                pass
            writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")

    async def browse(port):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        while True:
            writer.write(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
            await reader.readuntil(b"\r\n\r\n")

    async with typed(peers, directory, name) as call:
        server = await asyncio.start_server(serve, "127.0.0.1")
        await browse(server.sockets[0].getsockname()[1])
        yield call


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
    limits = {"timeout": TIMEOUT_SECONDS, "run_timeout": TIMEOUT_SECONDS}  # for the full scans
    with zmqnet.open(Shop, peers, name, data_dir=directory, **limits) as shop:
        for _ in range(int(records) // FILL_RECORDS):
            shop.call(Shop.fill, FILL_RECORDS)
        replica = shop._host.running.replica
        index, begin, longest = replica.log_status().applied_index, time.monotonic(), 0
        replica.snapshot()
        while replica.log_status().snapshot_index < index:
            before = time.monotonic()
            shop.call(Shop.add, "tea", 1)
            longest = max(longest, time.monotonic() - before)
        result = {"longest_ms": 1000 * longest, "seconds": time.monotonic() - begin}
        scans = {"query_scan_s": Shop.scan_in_query, "command_scan_s": Shop.scan_in_command}
        print(
            json.dumps(
                result | {name: seconds_of(shop.call, scan) for name, scan in scans.items()}
            ),
            flush=True,
        )


def seconds_of(function, *arguments):
    begin = time.monotonic()
    function(*arguments)
    return time.monotonic() - begin


def examples(directory, records):
    """For each example, the median ratio of the times that the same calls take in a large service and in a small one."""
    sys.path += [
        str(pathlib.Path(__file__).parents[2] / "examples" / name) for name in ("jobs", "shop")
    ]
    import jobs
    import shop

    @dataclass
    class FilledJobs(jobs.Jobs):
        @zmqnet.command
        def fill(self, n: int) -> None:
            for i in range(n):
                self.submit("mail", "hello", i % 10)

    @dataclass
    class FilledShop(shop.Shop):
        @zmqnet.command
        def fill(self, n: int) -> None:
            self.products["tea"].stock += n + PAIRS
            for _ in range(n):
                self.place_order(basket)

    def run_job(service):
        service.call(jobs.Jobs.submit, "mail", "hello", 5)
        job = service.call(jobs.Jobs.claim, "mail")
        service.call(jobs.Jobs.complete, job.id, job.token, "sent")
        service.call(jobs.Jobs.counts, "mail")

    def run_order(service):
        service.call(shop.Shop.place_order, basket)
        service.call(shop.Shop.overview)

    basket, ratios = shop.Basket(customer="Ada", item="tea", quantity=1), {}
    for name, cls, run in ("jobs", FilledJobs, run_job), ("shop", FilledShop, run_order):
        small, large = (
            zmqnet.open(cls, data_dir=f"{directory}-{name}-{size}", timeout=TIMEOUT_SECONDS)
            for size in ("small", "large")
        )
        with small, large:
            for service in [small] + [large] * (int(records) // FEW_RECORDS):
                service.call(cls.fill, FEW_RECORDS)
            ratios[name] = statistics.median(
                seconds_of(run, large) / seconds_of(run, small) for _ in range(PAIRS)
            )
    print(json.dumps(ratios), flush=True)


if sys.argv[1] == "snapshot":
    snapshot(*sys.argv[2:])
elif sys.argv[1] == "examples":
    examples(*sys.argv[2:])
else:
    asyncio.run(calls({"typed": typed, "raw": raw, "busy": busy}[sys.argv[1]], *sys.argv[2:]))
