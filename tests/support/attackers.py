# SPDX-License-Identifier: MIT
"""Attackers at a port. Each function is a block: attackers come until the block ends, and the value
counts them."""

import contextlib
import itertools
import os
import random
import selectors
import socket
import struct
import threading

from support import wire

GREETING = b"\xff" + bytes(8) + b"\x7f\x03\0NULL" + bytes(16) + b"\0" + bytes(31)
MORE, LONG, COMMAND = 1, 2, 4  # flags of a ZMTP frame
REST_S = 0.01  # pause of each attacker, so that this process leaves time to the replica


def frame(flags, data):
    """A frame of ZMTP 3."""
    if len(data) < 256:
        return bytes([flags, len(data)]) + data
    return bytes([flags | LONG]) + struct.pack(">Q", len(data)) + data


READY_DEALER = frame(COMMAND, b"\x05READY\x0bSocket-Type\0\0\0\x06DEALER\x08Identity\0\0\0\0")


def connect(port, machine="127.0.0.1"):
    return socket.create_connection(("127.0.0.1", port), 5, source_address=(machine, 0))


def shake_hands(connection):
    """ZMTP's NULL handshake. Messages count only after the READY of the other side, which is as
    long as ours."""
    connection.sendall(GREETING + READY_DEALER)
    wanted = len(GREETING + READY_DEALER)
    while wanted > 0 and (more := connection.recv(wanted)):
        wanted -= len(more)


@contextlib.contextmanager
def silent(port, count=250):
    """Connect and say nothing until the replica closes the connection."""
    connections = []
    try:
        for _ in range(count):
            connections.append(connect(port))
        yield lambda: len(connections)
    finally:
        for connection in connections:
            connection.close()


@contextlib.contextmanager
def crowd(port, count, words=GREETING + READY_DEALER):
    """Connect all at once. The accepted attackers send these words and stay."""
    connections = [socket.socket() for _ in range(count)]
    try:
        for connection in connections:
            connection.setblocking(False)
            connection.connect_ex(("127.0.0.1", port))
            with contextlib.suppress(OSError):
                connection.send(words)
        yield lambda: count
    finally:
        for connection in connections:
            connection.close()


def flood(port):
    """Connect and disconnect, as fast as possible."""
    return _repeat(port, lambda connection: None, 1, rest_s=0)


def garbage(port):
    """Bytes that are not ZMTP: from the start, after the handshake, or from a random offset."""
    draw = random.Random(5)

    def say(connection):
        words = GREETING + READY_DEALER + frame(0, b"") + frame(0, b"\x08\x01")
        keep = draw.randrange(len(words) + 1)
        connection.sendall(words[:keep] + draw.randbytes(draw.randrange(2000)))
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(65536):
            pass

    return _repeat(port, say, 2)


def malformed(port):
    """Good ZMTP, whose messages are no messages of ours."""
    draw = random.Random(6)

    def say(connection):
        shake_hands(connection)
        for _ in range(100):
            parts = [draw.randbytes(draw.randrange(60)) for _ in range(draw.randrange(1, 4))]
            connection.sendall(
                b"".join(frame(MORE, part) for part in parts[:-1]) + frame(0, parts[-1])
            )
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(65536):
            pass

    return _repeat(port, say, 1)


def huge(port):
    """Frames above the limit: some are only announced, some are sent until the replica stops
    reading."""
    draw = random.Random(7)

    def say(connection):
        size = draw.choice([1 << 40, 1 << 63, 40 << 20, 30 << 20])
        shake_hands(connection)
        connection.sendall(bytes([LONG]) + struct.pack(">Q", size))
        for _ in range(20):
            connection.sendall(bytes(1 << 20))

    return _repeat(port, say, 1, rest_s=0.05)


def large(port, wrong_incarnation=1):
    """Messages of 12 MiB, a few at a time; the replica understands and refuses them."""
    body = wire.body(
        type=wire.proto().SINGLE,
        kind=wire.proto().SUBMIT,
        origin=1,
        seq=1,
        to_incarnation=wrong_incarnation,
        budget_ms=1000,
        message=bytes(12 << 20),
    )
    words = frame(MORE, b"") + frame(0, body.SerializeToString())

    def say(connection):
        shake_hands(connection)
        connection.sendall(words)
        connection.recv(4096)

    return _repeat(port, say, 8, rest_s=0.3)


# ---- clients that ask without a pause ----


def _statuses():
    kinds = wire.proto()
    words = (
        frame(
            0, wire.body(type=kinds.BOUNCE, kind=kinds.STATUS, origin=1, seq=1).SerializeToString()
        )
        * 1000
    )
    return 64, itertools.repeat(words)


def _messages(count, **fields):
    """So many SUBMITs, each of a new client."""
    mark = bytes(range(8))
    body = wire.body(
        kind=wire.proto().SUBMIT,
        origin=int.from_bytes(mark, "little"),
        seq=1,
        budget_ms=1000,
        **fields,
    )
    before, after = frame(0, body.SerializeToString()).split(mark)

    def new():
        return before + os.urandom(7) + b"\1" + after

    return b"".join(new() for _ in range(count))


def _callers():
    return 1, iter(lambda: _messages(500, message=b"x"), None)


def _bodies():
    """Each byte needs four in a line of text."""
    message = b"\1" * (16 << 20)
    return 4, iter(lambda: _messages(1, message=message), None)


FLOODS = {"statuses": _statuses, "callers": _callers, "bodies": _bodies}


@contextlib.contextmanager
def ask(port, flood):
    """Clients of another machine ask as fast as the replica reads, and forget the answers. The value counts how often their
    words have left: up to a thousand queries each."""
    count, words = FLOODS[flood]()
    left, over, poll = [0], threading.Event(), selectors.DefaultSelector()
    for _ in range(count):
        connection = connect(port, "127.0.0.5")
        shake_hands(connection)
        connection.setblocking(False)
        poll.register(connection, selectors.EVENT_READ | selectors.EVENT_WRITE, memoryview(b""))

    def go_on(key, events):
        if events & selectors.EVENT_READ:
            key.fileobj.recv(1 << 18)
        if events & selectors.EVENT_WRITE:
            rest = key.data or memoryview(next(words))
            rest = rest[key.fileobj.send(rest) :]
            left[0] += not rest
            poll.modify(key.fileobj, key.events, rest)

    def run():
        while not over.is_set():
            for key, events in poll.select(0.1):
                with contextlib.suppress(BlockingIOError):
                    go_on(key, events)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield lambda: left[0]
    finally:
        over.set()
        thread.join()
        for key in list(poll.get_map().values()):
            key.fileobj.close()


@contextlib.contextmanager
def _repeat(port, say, side_by_side, rest_s=REST_S):
    """A number of attackers at a time: each connects, sends its bytes, disconnects and pauses,
    until the block ends."""
    come, over, open_ones, lock = [0], threading.Event(), set(), threading.Lock()

    def one():
        while not over.is_set():
            with contextlib.suppress(OSError), connect(port) as connection:
                with lock:
                    open_ones.add(connection)
                come[0] += 1
                try:
                    if not over.is_set():
                        say(connection)
                finally:
                    with lock:
                        open_ones.discard(connection)
            over.wait(rest_s)

    threads = [threading.Thread(target=one) for _ in range(side_by_side)]
    for thread in threads:
        thread.start()
    try:
        yield lambda: come[0]
    finally:
        over.set()
        with lock:
            for connection in open_ones:
                with contextlib.suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)
        for thread in threads:
            thread.join()
