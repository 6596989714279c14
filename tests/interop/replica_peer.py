# SPDX-License-Identifier: MIT
"""The one connection of replica.py to a peer: docs/reference/wire.md, section 4.

An address is a pair: a socket, and the envelope that leads to the receiver. The rules have the numbers
of that section. The limit on dials that attackers cause is left out.
"""

import collections
import secrets
import time

import zmq
from replica_wire import VERSION, decode
from zmqnet_pb2 import ERROR, HELLO, PART, PING, Delivery

PING_S, PINGS, WAIT_S = 0.5, 4, 1
CONNECTING, UP, DOWN, CLOSING = 1, 2, 3, 6
# A HELLO of the peer that is not answered yet. A PONG to the ping of this number refuses the HELLO.
Waiting = collections.namedtuple("Waiting", "asker hello is_proven since ping")


class Peer:
    """`connection` is the address of the peer, None while there is no accepted HELLO.

    `socket` is the DEALER that dials the peer, None while the peer's own connection is used. With
    ZMQ_IMMEDIATE a DEALER can be written to only while it is connected.
    """

    def __init__(self, replica, name, address):
        self.replica, self.name, self.address = replica, name, address
        self.secret, self.secret_heard = secrets.randbits(64) | 1, 0
        self.incarnation = self.number = self.pings = 0
        self.socket = self.waiting = None
        self.dial(Delivery.CONNECTING)

    def dial(self, cause):
        """Give up the connection, if there is one, and make a new one."""
        self.hang_up()
        self.socket = self.replica.context.socket(zmq.DEALER)
        self.socket.setsockopt(zmq.IMMEDIATE, 1)
        self.socket.setsockopt(zmq.SNDHWM, 0)
        self.socket.connect(f"tcp://{self.address[0]}:{self.address[1]}")
        self.connection = None
        self.state, self.cause = DOWN if self.incarnation else CONNECTING, cause
        self.asked, self.quiet_since, self.unanswered = 0.0, 0.0, 0
        self.told = 0  # the number of the ping that announced our shutdown, until the PONG

    def hear(self):
        self.quiet_since, self.unanswered = time.monotonic(), 0

    def join(self, message):
        """The whole message, None while chunks of it are missing. Short messages pass between the chunks."""
        if message.kind != PART and len(message.message) >= message.body_bytes:
            return message
        if message.kind == PART and self.begun:
            self.begun.message += message.message
        elif message.kind != PART:
            self.begun = message
        whole = self.begun and len(self.begun.message) == self.begun.body_bytes
        return self.begun if whole else None

    def hang_up(self):
        if self.socket:
            self.socket.close(linger=0)
        self.socket = None

    def ask(self, now):
        """Say HELLO on the connection that we have dialled. Only the first message has a delimiter."""
        hello = self.replica.hello(self.name, secret=self.secret, secret_heard=self.secret_heard)
        envelope = () if self.asked else (b"",)
        self.asked = self.quiet_since = now
        self.replica.send((self.socket, envelope), hello)

    def ping(self, now):
        self.pings += 1
        self.quiet_since = now
        self.replica.send(
            self.connection,
            self.replica.body(
                PING,
                incarnation=self.replica.incarnation,
                seq=self.pings,
                closing=bool(self.replica.stopping),
            ),
        )

    def announce_shutdown(self):
        """Section 8."""
        if self.connection:
            self.ping(time.monotonic())
            self.told = self.pings
        elif self.asked:
            self.told = self.pings + 1  # the ping follows the answer to our HELLO

    def closes(self):
        """The peer is draining."""
        self.state, self.cause = CLOSING, Delivery.CLOSING

    def turn(self, now):
        """Do what depends on the connection and on the time."""
        events = self.socket.getsockopt(zmq.EVENTS) if self.socket else 0
        if self.socket and self.asked and not events:
            self.dial(Delivery.RESET if self.connection else self.cause)
        elif events & zmq.POLLOUT and not self.asked:
            self.ask(now)
        elif (self.asked or self.connection) and now - self.quiet_since > PING_S:
            self.silent(now)
        self.consider(now)

    def silent(self, now):
        """Count pings, not seconds, since our own process may have stood still."""
        self.quiet_since = now
        self.unanswered += 1
        if self.unanswered > PINGS:
            self.dial(Delivery.SILENT if self.connection else self.cause)
        elif self.connection:
            self.ping(now)

    def receive(self):
        """Read what came on the connection that we have dialled."""
        while self.socket and self.socket.poll(0):
            message = decode(self.socket.recv_multipart()[-1])
            if self.connection:
                self.replica.take(self.connection, message)
            elif message and message.kind == HELLO:
                self.answered(message)
            else:
                self.replica.count("before_hello")

    def answered(self, hello):
        """Read the answer to our HELLO."""
        self.hear()
        waits_to_tell, self.told = self.told, 0
        if hello.incarnation == self.replica.incarnation:
            self.state, self.cause = DOWN, Delivery.OURSELVES
        elif hello.code or hello.type == ERROR:
            self.state, self.cause = DOWN, hello.code if hello.code > 0 else Delivery.REJECTED
        elif hello.sender != self.name:
            self.state, self.cause = DOWN, Delivery.NAME
        elif hello.version != VERSION:
            self.state, self.cause = DOWN, Delivery.VERSION
        else:
            self.open((self.socket, ()), hello)
            if waits_to_tell:
                self.announce_shutdown()

    def open(self, connection, hello):
        """Use this connection for everything from now on."""
        if connection[0] is not self.socket:
            self.hang_up()
        self.begun = None  # a message of the peer that is not complete
        self.connection, self.waiting, self.told = connection, None, 0
        self.incarnation, self.number = hello.incarnation, hello.seq
        self.state, self.cause = UP, Delivery.NONE
        self.hear()
        self.replica.peer_up(self)
        if hello.closing:
            self.closes()

    # ---- a HELLO of the peer, on a connection that the peer has dialled ----

    def greeted(self, asker, hello):
        now, is_proven = time.monotonic(), hello.secret_heard == self.secret
        if hello.incarnation == self.incarnation and hello.seq <= self.number:
            return  # rule 1
        if self.waiting and self.waiting.is_proven and not is_proven:
            return
        is_news = hello.secret != self.secret_heard
        self.secret_heard = hello.secret
        self.waiting = Waiting(asker, hello, is_proven, now, self.pings + 1)
        self.consider(now)
        if self.connection and self.waiting:
            self.ping(now)  # rule 5
        elif not self.connection and self.asked and is_news:
            self.ask(now)  # rule 6

    def consider(self, now):
        """Accept the HELLO that waits, refuse it, or let it wait."""
        if not self.waiting:
            return
        asker, hello, is_proven, since, _ = self.waiting
        if self.connection and hello.incarnation != self.incarnation:
            return  # rule 5: a PONG or the end of the connection decides
        if is_proven:
            stays = self.connection or not self.asked or self.name < self.replica.name
            if stays or now - since > WAIT_S:  # rules 2 to 4
                self.accept(asker, hello)
        elif self.connection:
            self.waiting = None
        elif not self.asked and now - since > WAIT_S:
            self.refuse(
                Delivery.ONE_WAY, f"{self.replica.name} cannot connect to {self.name}"
            )  # rule 6

    def accept(self, asker, hello):
        self.waiting = None
        if self.replica.send(asker, self.replica.hello(self.name)):
            self.open((asker[0], asker[1][:1]), hello)

    def refuse(self, code, text):
        self.replica.refuse_hello(self.waiting.asker, self.name, code, text)
        self.waiting = None

    def ponged(self, pong):
        if pong.seq >= self.told:
            self.told = 0
        if self.waiting and pong.seq >= self.waiting.ping:
            self.refuse(Delivery.CLASH, f"another {self.name} is connected")
