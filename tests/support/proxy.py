# SPDX-License-Identifier: MIT
"""A TCP proxy that fails on command. Needs only the standard library.

A Proxy has links. A link listens at a port, and joins each connection with a new connection to the port behind.
`there` is the way from the side that connected, `back` the way of the answers. A fault is on one way, or on both. A
link has no fault until a test sets one:

    delay MS [JITTER_MS]  bytes arrive later by MS, plus up to JITTER_MS, in their order
    throttle BYTES_PER_S  the highest rate
    stall                 no byte passes, and the connection stays open; waiting bytes pass after heal
    cut LEAST MOST        each connection is reset after this many more bytes, in mid-message
    change EVERY          every such byte has a wrong bit
    reset, close          open connections end, with RST, or with FIN after the bytes under way
    refuse, drop, hold    new connections: port closed; reset at once; accepted and not served
    heal                  ends all faults

If the port behind is closed, the connection is reset, not refused. One thread runs all links. Calls come from other
threads, and return when they have taken effect.
"""

import asyncio
import contextlib
import fnmatch
import random
import socket
import struct
import threading
import types

WAYS = ("there", "back")
READ_BYTES = 65536  # the most at once
UNDER_WAY_MAX = 64  # pieces of a connection and way, read but not forwarded yet
THROTTLE_TURNS = 50  # per second


def random_faults(seed, links, count, every_ms=100):
    """`count` faults on these links for Proxy.play(), each healed before the next one."""
    draw = random.Random(seed)
    steps = []
    for begin_ms in range(0, count * every_ms, every_ms):
        link = draw.choice(links)
        verb, *args = draw.choice(
            [
                ("delay", draw.randrange(1, 30), draw.randrange(10)),
                ("stall",),
                ("throttle", draw.randrange(2000, 50_000)),
                ("cut", 1, draw.randrange(2, 3000)),
                ("reset",),
                ("close",),
                ("refuse",),
                ("drop",),
                ("hold",),
            ]
        )
        if verb in ("delay", "stall", "throttle", "cut"):
            args += draw.choice([[], ["there"], ["back"]])
        steps += [
            (begin_ms, link, verb, *args),
            (begin_ms + draw.randrange(every_ms // 2, every_ms), link, "heal"),
        ]
    return steps


class Proxy(contextlib.AbstractContextManager):
    """The links, and the thread that runs all links."""

    def __init__(self):
        self.links = {}
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def link(self, name, port, behind):
        """A new link, from a port to the port behind, both on 127.0.0.1."""
        link = self.links[name] = Link(self, port, behind)
        link.heal()
        return link

    def matching(self, pattern="*"):
        return [link for name, link in self.links.items() if fnmatch.fnmatchcase(name, pattern)]

    def play(self, steps):
        """Begin with (at_ms, pattern of names, verb, arguments...); returns a future whose result() waits for the end."""
        return asyncio.run_coroutine_threadsafe(self._play(steps), self._loop)

    async def _play(self, steps):
        begin = self._loop.time()
        for at_ms, pattern, verb, *args in steps:
            await asyncio.sleep(begin + at_ms / 1000 - self._loop.time())
            for link in self.matching(pattern):
                link.apply(verb, *args)

    def call(self, function, *args):
        async def call():
            function(*args)

        asyncio.run_coroutine_threadsafe(call(), self._loop).result()

    def close(self):
        for link in self.links.values():
            link.refuse()
            link.reset()
        asyncio.run_coroutine_threadsafe(self._cancel_all(), self._loop).result()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    async def _cancel_all(self):
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def __exit__(self, *_):
        self.close()


def _verb(name):
    """The blocking form of a verb, for other threads than the proxy's."""

    def method(self, *args):
        self.proxy.call(self.apply, name, *args)

    return method


class Link:
    """A link, made by Proxy.link(). `accepted` counts connections, `passed` bytes by way. A test may set
    `kept` to a bytearray, which then gets all bytes."""

    VERBS = (
        "delay",
        "throttle",
        "stall",
        "cut",
        "change",
        "reset",
        "close",
        "refuse",
        "drop",
        "hold",
        "heal",
    )
    delay, throttle, stall, cut, change, reset, close, refuse, drop, hold, heal = map(_verb, VERBS)

    def __init__(self, proxy, port, behind):
        self.proxy, self.port, self.behind = proxy, port, behind
        self.accepted, self.kept, self.passed = 0, None, dict.fromkeys(WAYS, 0)
        self.connections = set()
        self.admits = "heal"
        self._listener = None
        self._changed = asyncio.Event()

    # ---- the rest runs in the proxy's thread ----

    def apply(self, verb, *args):
        ways = [arg for arg in args if arg in WAYS] or WAYS
        args = [arg for arg in args if arg not in WAYS]
        if verb in ("refuse", "drop", "hold", "heal"):
            self._admit(verb)
        if verb == "heal":
            self.faults = {
                way: types.SimpleNamespace(
                    delay=(0, 0), throttle=0, stall=False, cut=None, change=0
                )
                for way in WAYS
            }
        elif verb in ("reset", "close"):
            for connection in list(self.connections):
                getattr(connection, verb)()
        for way in ways if verb in ("delay", "throttle", "stall", "cut", "change") else ():
            value = {"delay": (*args, 0)[:2], "stall": True, "cut": args}.get(verb, *args[:1])
            setattr(self.faults[way], verb, value)
        for connection in self.connections if verb in ("cut", "heal") else ():
            connection.plan_cuts()
        self._changed.set()
        self._changed = asyncio.Event()

    async def wait_while(self, condition):
        while condition():
            await self._changed.wait()

    def _admit(self, how):
        self.admits = how
        if how == "refuse" and self._listener:
            self._listener.cancel()
            asyncio.get_running_loop().remove_reader(self._socket)
            self._socket.close()
            self._listener = None
        elif how != "refuse" and not self._listener:
            self._socket = socket.create_server(("127.0.0.1", self.port), backlog=128)
            self._socket.setblocking(False)
            self._listener = asyncio.ensure_future(self._accept())

    async def _accept(self):
        while True:
            near, _ = await asyncio.get_running_loop().sock_accept(self._socket)
            near.setblocking(False)
            self.accepted += 1
            if self.admits == "drop":
                _abort(near)
            else:
                self.connections.add(_Connection(self, near))


def _abort(sock):
    """Close with RST."""
    with contextlib.suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    sock.close()


class _Connection:
    """A connection of a link and the connection behind, from accept to the end of both."""

    def __init__(self, link, near):
        self.link, self.near, self.far = link, near, socket.socket()
        self.far.setblocking(False)
        self.passed = dict.fromkeys(WAYS, 0)
        self.plan_cuts()
        self.task = asyncio.ensure_future(self._run())

    def plan_cuts(self):
        self.cut_at = {
            way: self.passed[way] + random.randint(*fault.cut) if fault.cut else float("inf")
            for way, fault in self.link.faults.items()
        }

    def reset(self):
        self.task.cancel()

    def close(self):
        """End both connections as if both sides had ended: bytes under way still pass."""
        for sock in (self.near, self.far):
            with contextlib.suppress(OSError):
                sock.shutdown(socket.SHUT_RD)

    async def _run(self):
        """A connection that ends otherwise than by FIN on both ways is reset on both sides."""
        end, pumps = _abort, []
        try:
            await self.link.wait_while(lambda: self.link.admits == "hold")
            await asyncio.get_running_loop().sock_connect(self.far, ("127.0.0.1", self.link.behind))
            for sock in (self.near, self.far):
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for way, source, sink in (
                ("there", self.near, self.far),
                ("back", self.far, self.near),
            ):
                under_way = asyncio.Queue(UNDER_WAY_MAX)
                pumps += [
                    asyncio.ensure_future(self._read(way, source, under_way)),
                    asyncio.ensure_future(self._write(way, sink, under_way)),
                ]
            await asyncio.gather(*pumps)
            end = socket.socket.close
        except OSError, asyncio.CancelledError:
            pass
        for pump in pumps:
            pump.cancel()
        end(self.near)
        end(self.far)
        self.link.connections.discard(self)

    async def _read(self, way, source, under_way):
        loop, data = asyncio.get_running_loop(), True
        while data:
            try:
                data = await loop.sock_recv(source, READ_BYTES)
            except OSError as error:
                data = error  # passes behind the bytes that came before
            delay_ms, jitter_ms = self.link.faults[way].delay
            await under_way.put(
                (loop.time() + (delay_ms + random.uniform(0, jitter_ms)) / 1000, data)
            )
            if isinstance(data, OSError):
                return

    async def _write(self, way, sink, under_way):
        while True:
            due, data = await under_way.get()
            await asyncio.sleep(due - asyncio.get_running_loop().time())
            await self._unstalled(way)
            if isinstance(data, OSError):
                raise data
            if not data:
                sink.shutdown(socket.SHUT_WR)
                return
            while data:
                data = data[await self._pass(way, sink, data) :]

    async def _unstalled(self, way):
        await self.link.wait_while(lambda: self.link.faults[way].stall)

    async def _pass(self, way, sink, data):
        """Write a part of data; returns how much."""
        await self._unstalled(way)
        fault = self.link.faults[way]
        if fault.throttle:
            data = data[: max(1, int(fault.throttle / THROTTLE_TURNS))]
            await asyncio.sleep(len(data) / fault.throttle)
        left = self.cut_at[way] - self.passed[way]
        data = data[: min(left, len(data))]
        if fault.change:
            data = bytes(
                b ^ 1 if (self.passed[way] + i) % fault.change == fault.change - 1 else b
                for i, b in enumerate(data)
            )
        if self.link.kept is not None:
            self.link.kept += data
        await asyncio.get_running_loop().sock_sendall(sink, data)
        self.passed[way] += len(data)
        self.link.passed[way] += len(data)
        if len(data) == left:
            raise ConnectionResetError("cut here")
        return len(data)
