# SPDX-License-Identifier: MIT
"""A replica in Python that keeps the rules unless a test changes its behaviour.

The fake listens at the port of a replica of the peers file, and dials no peer. Each dialer gets a
correct HELLO and PONGs; each REQUEST is acked, unless the test replaces `on_request`. The test can
also send any message on the same connection.
"""

import contextlib
import itertools
import queue
import threading

import zmq

from support import wire
from support.wait import wait_until

TURN_MS = 5
VERSION = 1


class FakeReplica(contextlib.AbstractContextManager):
    """A thread owns the socket. `requests` and `answers` hold the received messages."""

    def __init__(self, mesh, name):
        self.name = name
        self.incarnation = wire.new_origin()
        self.requests, self.answers = [], []
        self.on_request = self.ack
        self.status = None  # the answer to a STATUS
        self._hellos = itertools.count(1)
        self._peers_hash = 0
        self._connections = {}  # routing ids of the replicas that have said HELLO
        self._outbox = queue.SimpleQueue()
        self._context = zmq.Context()
        self._port = self._context.socket(zmq.ROUTER)
        self._port.bind(mesh.endpoint(name))
        self._stop = False
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    # ---- called by the test ----

    def say(self, to, message):
        """Send a message to a replica."""
        wait_until(lambda: to in self._connections, 10, f"{to} says HELLO to the fake {self.name}")
        self._outbox.put((to, message))

    def ask(self, to, message):
        """The same, and return the REPLY or PONG."""
        have = len(self.answers)
        self.say(to, message)
        wait_until(
            lambda: len(self.answers) > have, 5, f"an answer of {to} to the fake {self.name}"
        )
        return self.answers[have]

    def hello(self, to, **fields):
        values = dict(
            type=wire.proto().BOUNCE,
            kind=wire.proto().HELLO,
            sender=self.name,
            target=to,
            incarnation=self.incarnation,
            seq=next(self._hellos),
            version=VERSION,
            peers_hash=self._peers_hash,
        )
        values.update(fields)
        return wire.body(**values)

    def request(self, text, **fields):
        """The first REQUEST of this incarnation."""
        values = dict(
            type=wire.proto().BOUNCE,
            kind=wire.proto().REQUEST,
            sender=self.name,
            message=text.encode(),
            origin=self.incarnation,
            seq=1,
            budget_ms=5000,
        )
        values.update(fields)
        return wire.body(**values)

    def ack(self, message):
        """The proper answer to a REQUEST. `on_request` returns a list of messages."""
        return [self.reply(message)]

    def reply(self, message, **fields):
        values = dict(
            type=wire.proto().BOUNCE,
            kind=wire.proto().REPLY,
            sender=self.name,
            origin=message.origin,
            seq=message.seq,
            code=0,
        )
        values.update(fields)
        return wire.body(**values)

    def close(self):
        self._stop = True
        self._thread.join()
        self._context.destroy(linger=0)

    def __exit__(self, *_):
        self.close()

    # ---- in the thread ----

    def _run(self):
        while not self._stop:
            if self._port.poll(TURN_MS):
                connection, *_, data = self._port.recv_multipart()
                for answer in self._answers_to(connection, wire.decode(data)):
                    self._send(connection, answer)
            while not self._outbox.empty():
                to, message = self._outbox.get()
                self._send(self._connections[to], message)

    def _send(self, connection, message):
        self._port.send_multipart([connection, message.SerializeToString()])

    def _answers_to(self, connection, message):
        kinds = wire.proto()
        if message.kind == kinds.HELLO:
            self._connections[message.sender] = connection
            self._peers_hash = message.peers_hash
            return [self.hello(message.sender)]
        if message.kind == kinds.PING:
            return [
                wire.body(
                    type=kinds.BOUNCE,
                    kind=kinds.PONG,
                    sender=self.name,
                    seq=message.seq,
                    incarnation=self.incarnation,
                )
            ]
        if message.kind in (kinds.REQUEST, kinds.SUBMIT):
            self.requests.append(message)
            return self.on_request(message)
        if message.kind == kinds.STATUS and self.status:
            self.status.peers_hash = self.status.peers_hash or self._peers_hash
            return [self.reply(message, status=self.status)]
        if message.kind in (kinds.REPLY, kinds.PONG):
            self.answers.append(message)
        return []
