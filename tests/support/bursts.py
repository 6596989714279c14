# SPDX-License-Identifier: MIT
"""Bursts of load, after which replicas have to give their memory back. Each function gets a Log of three, starts the
replicas, and returns after its burst. Clients stay connected, and silent."""

import concurrent.futures
import json
import pathlib
import re
import urllib.request

from support import ports, python
from support.wait import wait_until

MIB = 1 << 20

CLIENTS = """
import asyncio, json, signal, sys, zmqnet

async def burst(method, calls, size, inflight, clients=1, logs=(None,)):
    global nodes
    nodes = [zmqnet.Client("peers.json", "alpha", timeout=60, log=log) for log in logs for _ in range(clients)]
    body = b"x" * size

    async def call(node):
        for _ in range(calls // inflight // len(nodes)):
            await getattr(node, method + "_async")(body)
    await asyncio.gather(*(call(node) for node in nodes for _ in range(inflight)))

asyncio.run(burst(**json.loads(sys.argv[1])))
print("done")
signal.pause()
"""

REPLICA = """
import concurrent.futures, signal, sys, zmqnet

class State:
    def apply(self, entry): pass
    def save(self, file): pass
    def load(self, file): pass

name, *logs = sys.argv[1:]
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
with zmqnet.Replica("peers.json", name, logs=[zmqnet.Log(State(), f"{name}-{log}", log) for log in logs]) as replica:
    print("ready", name)
    for line in sys.stdin:
        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            list(pool.map(lambda body: replica.append(body, timeout=60), [b"x" * 2**20] * int(line)))
        print("done")
"""


def resident_mib(log, field="VmRSS"):
    """Of each replica. VmHWM: the peak."""
    texts = {
        name: pathlib.Path(f"/proc/{log.procs[name].pid}/status").read_text() for name in log.names
    }
    return {
        name: int(re.search(rf"{field}:\s*(\d+)", text)[1]) // 1024 for name, text in texts.items()
    }


def _serve(log):
    log.begin(*log.names)
    log.wait_complete()


def _embed(log, logs):
    for name in log.names:
        log.adopt(name, python.start(log, REPLICA, name, *logs))
    log.wait_complete()


def _call(log, method, **burst):
    clients = python.start(log, CLIENTS, json.dumps({"method": method, **burst}))
    wait_until(
        lambda: clients.out.matching("done") or clients.code is not None, 60, "the burst is over"
    )
    assert clients.code is None, clients.err.text()


def large_entries(log):
    _serve(log)
    _call(log, "append", calls=384, size=MIB, inflight=24)


def small_entries(log):
    _serve(log)
    _call(log, "append", calls=150_000, size=500, inflight=1000)


def lagging_follower(log):
    _serve(log)
    log.pause("charlie")
    _call(log, "append", calls=384, size=MIB, inflight=24)
    log.resume("charlie")
    log.wait_complete()


def several_logs(log):
    logs = list("abcd")
    _embed(log, logs)
    _call(log, "append", calls=240, size=MIB, inflight=6, logs=logs)


def own_threads(log):
    _embed(log, ["a"])
    log.procs["alpha"].write("384\n")
    wait_until(lambda: log.procs["alpha"].out.matching("done"), 60, "the burst is over")


def broadcasts(log):
    _serve(log)
    _call(log, "send", calls=96, size=4 * MIB, inflight=12)


def many_clients(log):
    _serve(log)
    for _ in range(4):
        _call(log, "send", calls=60, size=MIB, inflight=1, clients=60)


def http_requests(log):
    [port] = ports.take(1)
    log.begin("alpha", args=["--http", f"127.0.0.1:{port}"])
    log.begin("bravo", "charlie")
    log.wait_complete()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def post(_):
        opener.open(f"http://127.0.0.1:{port}/send", b"x" * (4 * MIB)).close()

    with concurrent.futures.ThreadPoolExecutor(12) as pool:
        list(pool.map(post, range(72)))


ALL = (
    large_entries,
    small_entries,
    lagging_follower,
    several_logs,
    own_threads,
    broadcasts,
    many_clients,
    http_requests,
)
