# SPDX-License-Identifier: MIT
"""A replica written from docs/reference/wire.md alone: replica.py PEERS NAME

It shares no code with zmqnet, and with the tests only the schema. One thread, one ROUTER for all that
connect, and a DEALER for each peer that it dials (replica_peer.py). The handler refuses
"refuse CODE TEXT", and answers anything else with "got " and the message.

It prints the ready and deliver lines of `zmqnet serve`, and exits with 0 on SIGTERM.
"""

import collections
import secrets
import signal
import socket
import sys
import time

import zmq
from replica_calls import Call, DedupTable
from replica_peer import CLOSING, DOWN, UP, Peer
from replica_wire import (
    ECLOSED,
    EFULL,
    EHELLO,
    EINCARNATION,
    ENOPEER,
    EPROTO,
    VERSION,
    Refusal,
    decode,
    in_parts,
    owner_of,
    proved,
    read_peers,
    split,
    unproved,
)
from zmqnet_pb2 import (
    ACKED,
    BOUNCE,
    BYE,
    ERROR,
    HELLO,
    LEGACY,
    NEVER_SENT,
    PING,
    PONG,
    REFUSED,
    REPLY,
    REQUEST,
    SELF,
    SINGLE,
    STATUS,
    SUBMIT,
    UNKNOWN,
    Body,
    Delivery,
)

TURN_MS, STOP_S, RETRY_S = 10, 1, 1
CALLS = 4096
ITSELF = 4  # as the state of a StatusPeer; the others are in replica_peer.py


def say(*words):
    print(*words, flush=True)


class Replica:
    def __init__(self, path, name):
        self.name, self.incarnation = name, secrets.randbits(64) | 1
        self.addresses, self.peers_hash = read_peers(path)
        self.seq, self.hellos, self.began, self.stopping = 0, 0, time.monotonic(), None
        self.counters = collections.Counter()
        self.dedup = DedupTable()
        self.proved = {}  # routing id -> the origin that the HELLO of a client has proved
        self.calls = collections.OrderedDict()  # (origin, seq) -> Call, finished ones too
        self.context = zmq.Context()
        self.port = self.context.socket(zmq.ROUTER)
        self.port.setsockopt(zmq.ROUTER_MANDATORY, 1)
        self.port.setsockopt(zmq.SNDHWM, 0)
        host, port = self.addresses[name]
        self.port.bind(f"tcp://{socket.gethostbyname(host)}:{port}")
        self.peers = {
            other: Peer(self, other, address)
            for other, address in self.addresses.items()
            if other != name
        }

    def count(self, what):
        self.counters[what] += 1

    def body(self, kind, **fields):
        sender = "" if kind == REPLY else self.name
        return Body(**{"type": BOUNCE, "kind": kind, "sender": sender, **fields})

    def hello(self, to, **fields):
        self.hellos += 1
        return self.body(
            HELLO,
            incarnation=self.incarnation,
            seq=self.hellos,
            version=VERSION,
            peers_hash=self.peers_hash,
            target=to,
            closing=bool(self.stopping),
            **fields,
        )

    def send(self, address, body):
        """True, or False if the connection is no longer there."""
        to, envelope = address
        peer = self.peer_of(address)
        try:
            for part in in_parts(body) if peer else [body]:
                to.send_multipart([*envelope, part.SerializeToString()], zmq.DONTWAIT)
            return True
        except zmq.ZMQError:
            self.count("connection_gone")
            if peer:
                peer.dial(Delivery.RESET)
            return False

    def peer_of(self, address):
        """The peer whose connection this is, None for a client and before an accepted HELLO."""
        connection = address[0], address[1][:1]
        return next((peer for peer in self.peers.values() if peer.connection == connection), None)

    # ---- the loop ----

    def run(self):
        signal.signal(signal.SIGTERM, lambda *_: setattr(self, "stopping", time.monotonic()))
        host, port = self.addresses[self.name]
        say(
            f"ready {self.name} tcp://{host}:{port} {len(self.peers)} peer"
            f"{'' if len(self.peers) == 1 else 's'}"
        )
        while not self.stopping:
            self.serve()
        for peer in self.peers.values():
            peer.announce_shutdown()
        while not self.may_end():
            self.serve()
        for peer in self.peers.values():
            if peer.connection:
                self.send(peer.connection, self.body(BYE, incarnation=self.incarnation))
        self.context.destroy(linger=100)

    def serve(self):
        readable = [self.port, *(peer.socket for peer in self.peers.values() if peer.socket)]
        zmq.zmq_poll([(each, zmq.POLLIN) for each in readable], TURN_MS)
        while self.port.poll(0):
            self.receive()
        for peer in self.peers.values():
            peer.receive()
        self.turn(time.monotonic())

    def may_end(self):
        waits = any(call.receipt is None for call in self.calls.values()) or any(
            peer.told for peer in self.peers.values()
        )
        return not waits or time.monotonic() - self.stopping > STOP_S

    def turn(self, now):
        for call in [call for call in self.calls.values() if call.receipt is None]:
            for name in call.open_names():
                if self.peers[name].state == UP and call.may_ask_again(name, now, RETRY_S):
                    self.request(call, self.peers[name])
            self.settle(call)
        for peer in self.peers.values():
            peer.turn(now)

    # ---- what others say ----

    def receive(self):
        """Read a message that came to our port."""
        frames = self.port.recv_multipart(copy=False)
        self.owner = owner_of(frames[-1].get("Peer-Address"))
        frames = [frame.bytes for frame in frames]
        envelope, data = split(frames) or (None, None)
        if envelope is None:
            self.count("bad_envelope")
        else:
            self.take((self.port, envelope), decode(data))

    def take(self, asker, message):
        peer = self.peer_of(asker)
        if peer:
            peer.hear()
        if message is None:
            self.count("malformed")
        try:
            if peer and message:
                whole = peer.join(message)
                if whole:
                    self.from_peer(peer, asker, whole)
            elif message:
                self.from_anyone(asker, message)
            elif not peer:
                raise Refusal(EPROTO, "cannot be understood")
        except Refusal as no:
            self.answer(asker, message, REPLY, type=ERROR, code=no.code, message=no.text.encode())

    def from_peer(self, peer, asker, message):
        """A message on the connection of a peer, whichever side has dialled."""
        if message.kind == PING:
            if message.closing:
                peer.closes()
            self.on_ping(asker, message)
        elif message.kind == PONG:
            peer.ponged(message)
        elif message.kind == REQUEST:
            self.on_request(peer, asker, message)
        elif message.kind == REPLY:
            self.on_reply(peer, message)
        elif message.kind == BYE and message.origin:
            self.dedup.end(message.origin)
        elif message.kind == BYE:
            self.on_peer_bye(peer)
        elif message.kind != HELLO:  # which was sent again before it was answered
            self.count("wrong_way")

    def from_anyone(self, asker, message):
        """A message of a client, of the legacy program, or of a peer that has to say HELLO first."""
        handlers = {
            LEGACY: self.on_legacy,
            HELLO: self.on_hello,
            PING: self.on_ping,
            SUBMIT: self.on_submit,
            STATUS: self.on_status,
        }
        if message.kind in handlers:
            handlers[message.kind](asker, message)
        elif message.kind == REQUEST:
            raise Refusal(EHELLO, "no hello on this connection")
        elif message.kind == BYE and not message.sender:
            self.dedup.end(self.known_origin(asker, message.incarnation))
        else:
            self.count("wrong_way")

    def answer(self, asker, question, kind, **fields):
        """Echoes the id; says whose it is, if a peer has asked (section 6)."""
        peer = self.peer_of(asker)
        fields = {"type": BOUNCE if peer else SINGLE, **fields}
        if kind == REPLY and question is not None:
            fields.update(origin=question.origin, seq=question.seq)
        self.send(asker, self.body(kind, **fields))

    def on_hello(self, asker, hello):
        try:
            self.check(hello)
        except Refusal as no:
            self.refuse_hello(asker, hello.sender, no.code, no.text)
            return
        if hello.sender:
            self.peers[hello.sender].greeted(asker, hello)
        else:
            if hello.incarnation == proved(hello.secret):
                self.proved[asker[1][0]] = hello.incarnation
            self.send(asker, self.hello("", type=SINGLE))

    def refuse_hello(self, asker, name, code, text):
        self.send(asker, self.hello(name, type=ERROR, code=code, message=text.encode()))

    def check(self, hello):
        if hello.target != self.name and (hello.target or hello.sender):
            raise Refusal(Delivery.NAME, f"this is {self.name}, not {hello.target}")
        if hello.sender == self.name:
            raise Refusal(
                Delivery.OURSELVES if hello.incarnation == self.incarnation else Delivery.CLASH,
                "this is my name",
            )
        if hello.sender and hello.sender not in self.addresses:
            raise Refusal(Delivery.UNLISTED, f"{hello.sender} is not in the peers file")
        if hello.version != VERSION:
            raise Refusal(Delivery.VERSION, f"version {hello.version} is not {VERSION}")

    def on_ping(self, asker, ping):
        self.answer(
            asker, ping, PONG, incarnation=self.incarnation, seq=ping.seq, closing=ping.closing
        )

    def on_peer_bye(self, peer):
        for call in self.calls.values():
            if call.receipt is None and peer.name in call.open_names() and call.sendings[peer.name]:
                call.close_delivery(peer.name, UNKNOWN, Delivery.LEFT)
        peer.dial(Delivery.LEFT)

    def on_request(self, peer, asker, message):
        if message.origin == peer.incarnation and message.seq == 0:  # posted: without an answer
            if not self.stopping:
                self.handle(peer.name, message)
            return
        self.check_id(peer, message)
        if self.stopping and not self.dedup.knows(message):
            raise Refusal(ECLOSED, "the replica is closing")
        code, text = self.dedup.run(message, lambda: self.handle(peer.name, message))
        self.answer(asker, message, REPLY, code=code, message=text)

    def check_id(self, peer, message):
        """Whose id it is, and for which incarnation it is meant (section 5)."""
        others = [self, *(other for other in self.peers.values() if other is not peer)]
        if message.origin and message.origin in {other.incarnation for other in others}:
            raise Refusal(EHELLO, "the id of another replica")
        if message.to_incarnation not in (0, self.incarnation):
            raise Refusal(EINCARNATION, "meant for another incarnation of this replica")

    def handle(self, name, message):
        """The handler: (code, answer)."""
        text = message.message.decode(errors="replace")
        say(f"deliver {name} {message.origin:016x}-{message.seq} {text}")
        if text.startswith("refuse "):
            _, code, why = text.split(" ", 2)
            return int(code), why.encode()
        return 0, b"got " + message.message

    def on_legacy(self, asker, message):
        """Section 10."""
        if message.type == BOUNCE:
            code, _ = self.handle("unknown", message)
            fields = {"type": ERROR, "message": b"REFUSED"} if code else {"message": b"ACK"}
            self.send(asker, Body(sender=self.name, **fields))
        elif message.type == SINGLE:
            self.submit(asker, Body(message=message.message))
        else:
            raise Refusal(EPROTO, "no question")

    # ---- a client's message, which we coordinate ----

    def on_submit(self, asker, ask):
        self.check_id(None, ask)
        if ask.target and ask.target not in self.addresses:
            raise Refusal(ENOPEER, f"{ask.target} is not in the peers file")
        client, ask.origin = ask.origin, self.known_origin(asker, ask.origin)
        if client >> 63 and client != ask.origin:
            ask.origin = client
            raise Refusal(EHELLO, "no hello on this connection")
        known = self.calls.get((ask.origin, ask.seq)) if ask.origin else None
        if known is None:
            self.submit(asker, ask, client)
        else:
            known.asker = asker
            if known.receipt:
                self.send(asker, known.receipt)

    def known_origin(self, asker, origin):
        """Section 4: whose id it is."""
        known = not origin or origin == self.proved.get(asker[1][0])
        return origin if known else unproved(self.owner, origin)

    def submit(self, asker, ask, client=0):
        if self.stopping:
            raise Refusal(ECLOSED, "the replica is closing")
        if sum(call.receipt is None for call in self.calls.values()) >= CALLS:
            raise Refusal(EFULL, "too many at once")
        if not ask.origin:
            self.seq += 1
            ask.origin, ask.seq = self.incarnation, self.seq
        receipt = self.body(REPLY, type=SINGLE, origin=client or ask.origin, seq=ask.seq)
        call = Call(ask, asker, self.name, list(self.addresses), receipt)
        if self.name in call.deliveries:
            self.run_here(call)
        self.calls[ask.origin, ask.seq] = call
        if len(self.calls) > 2 * CALLS:
            self.calls = collections.OrderedDict(
                pair for pair in list(self.calls.items())[CALLS:] if pair[1].receipt is None
            )
        for name in call.open_names():
            peer = self.peers[name]
            if peer.state == UP:
                self.request(call, peer)
            elif peer.state in (DOWN, CLOSING):
                call.close_delivery(name, NEVER_SENT, peer.cause)
        self.settle(call)

    def run_here(self, call):
        """Our own handler comes first; if it refuses, nothing is bounced."""
        code, text = self.dedup.run(call.ask, lambda: self.handle(self.name, call.ask))
        call.close_delivery(self.name, REFUSED if code else SELF, code=code, reply=text)
        for name in call.open_names() if code else ():
            call.close_delivery(name, NEVER_SENT, Delivery.COORDINATOR)

    def request(self, call, peer):
        name, now = peer.name, time.monotonic()
        call.sendings[name] += 1
        call.first_sent.setdefault(name, now)
        call.last_sent[name] = now
        call.incarnation.setdefault(name, peer.incarnation)
        self.send(
            peer.connection,
            self.body(
                REQUEST,
                origin=call.ask.origin,
                seq=call.ask.seq,
                message=call.ask.message,
                idempotent=call.ask.idempotent,
                budget_ms=max(1, int((call.deadline - now) * 1000)),
            ),
        )

    def peer_up(self, peer):
        """Send what waits for the peer: to the incarnation that it was first sent to, or to any."""
        for call in list(self.calls.values()):
            if call.receipt is not None or peer.name not in call.open_names() or peer.state != UP:
                continue
            if call.ask.idempotent:
                call.incarnation.pop(peer.name, None)
            if call.incarnation.get(peer.name, peer.incarnation) == peer.incarnation:
                self.request(call, peer)
            else:
                call.close_delivery(peer.name, UNKNOWN, Delivery.RESTARTED)

    def on_reply(self, peer, reply):
        name, call = peer.name, self.calls.get((reply.origin, reply.seq))
        if call is None or name not in call.deliveries:
            self.count("reply_to_nothing")
        elif call.receipt is not None:
            self.count("late_reply")
        elif name not in call.open_names() or reply.code in (EFULL, EHELLO):
            self.count("reply_without_effect")
        elif reply.code == ECLOSED and not call.ask.idempotent:
            call.close_delivery(name, NEVER_SENT, Delivery.CLOSING)
        elif reply.code < 0:
            call.close_not_done(name, Delivery.REJECTED)
        else:
            call.close_delivery(
                name, REFUSED if reply.code else ACKED, code=reply.code, reply=reply.message
            )

    def settle(self, call):
        if call.receipt is not None or not call.finish(time.monotonic()):
            return
        if call.ask.kind == LEGACY:
            text = f"{call.receipt.have}/{len(call.deliveries)} acked"
            self.send(call.asker, Body(sender=self.name, message=text.encode()))
        else:
            self.send(call.asker, call.receipt)

    def on_status(self, asker, question):
        now = time.monotonic()
        reply = self.body(REPLY, type=SINGLE, origin=question.origin, seq=question.seq)
        view = reply.status
        view.name, view.incarnation = self.name, self.incarnation
        view.uptime_us = int((now - self.began) * 1e6)
        for name, (host, port) in self.addresses.items():
            peer = self.peers.get(name)
            view.peers.add(
                name=name,
                endpoint=f"tcp://{host}:{port}",
                state=peer.state if peer else ITSELF,
                cause=peer.cause if peer else Delivery.NONE,
            )
        for name, value in self.counters.items():
            view.counters.add(name=name, value=value)
        self.send(asker, reply)


if __name__ == "__main__":
    Replica(*sys.argv[1:]).run()
