# SPDX-License-Identifier: MIT
"""Clients that speak the wire format through pyzmq and protobuf, without our library."""

import contextlib
import functools
import importlib
import random
import subprocess
import sys
import tempfile

import zmq
import zmq.auth

from support.env import DEADLINE_SCALE, ROOT

LOG_CHANNEL = 127

_random = random.SystemRandom()


@functools.cache
def proto(name="zmqnet"):
    """The Python module that protoc makes of a file in proto/."""
    with tempfile.TemporaryDirectory() as out:
        subprocess.run(
            ["protoc", f"--proto_path={ROOT / 'proto'}", f"--python_out={out}", f"{name}.proto"],
            check=True,
        )
        sys.path.insert(0, out)
        try:
            return importlib.import_module(f"{name}_pb2")
        finally:
            sys.path.remove(out)


def body(**fields):
    return proto().Body(**fields)


def new_origin():
    return _random.getrandbits(63) | 1


def decode(data):
    return proto().Body.FromString(data)


def log_response(answer):
    return proto("zmqnet_log").Response.FromString(answer.deliveries[0].reply)


def cause(row):
    """The name of the cause of a Delivery or StatusPeer: "REFUSED"."""
    return proto().Delivery.Cause.Name(row.cause)


class Client(contextlib.AbstractContextManager):
    """A client at one replica. `sort` is the form of the envelope:

    req         a plain REQ socket
    correlated  REQ with the request id frame in front of the delimiter
    dealer      DEALER, which sends the delimiter itself
    bare        DEALER without a delimiter

    key: its own key file. server_key: the public key of the replica.
    """

    def __init__(self, port, sort="req", host="127.0.0.1", key=None, server_key=None):
        self.sort = sort
        self.origin, self.seq = new_origin(), 0
        self._context = zmq.Context()
        self.socket = self._context.socket(zmq.REQ if sort in ("req", "correlated") else zmq.DEALER)
        self.socket.linger = 0
        self.socket.ipv6 = host.startswith("[")
        if sort == "correlated":
            self.socket.req_correlate = 1
            self.socket.req_relaxed = 1
        if key:
            self.socket.curve_publickey, self.socket.curve_secretkey = zmq.auth.load_certificate(
                key
            )
            self.socket.curve_serverkey = server_key.encode()
        self.socket.connect(f"tcp://{host}:{port}")

    def send_raw(self, data):
        self.socket.send_multipart([b"", data] if self.sort == "dealer" else [data])

    def recv_raw(self, seconds=5):
        """The next answer's body frame, or None after `seconds`."""
        if not self.socket.poll(int(seconds * DEADLINE_SCALE * 1000)):
            return None
        frames = self.socket.recv_multipart()
        if self.sort == "dealer":
            assert frames[0] == b"", frames
            frames = frames[1:]
        assert len(frames) == 1, frames
        return frames[0]

    def send(self, message):
        self.send_raw(message.SerializeToString())

    def recv(self, seconds=5):
        data = self.recv_raw(seconds)
        return None if data is None else decode(data)

    def ask(self, message, seconds=5):
        self.send(message)
        answer = self.recv(seconds)
        assert answer is not None, f"no answer in {seconds} s to\n{message}"
        return answer

    def submit_body(self, text, **fields):
        """A SUBMIT with the next id; `fields` replace the defaults."""
        if "seq" not in fields:
            self.seq += 1
        values = dict(
            type=proto().SINGLE,
            kind=proto().SUBMIT,
            message=text.encode(),
            origin=self.origin,
            seq=self.seq,
            budget_ms=5000,
        )
        values.update(fields)
        return body(**values)

    def append_body(self, text, timeout_ms, **fields):
        """A SUBMIT that appends to the replicated log, whose first entry is committed."""
        log = proto("zmqnet_log")
        request = log.Request(
            operation=log.APPEND,
            since=1,
            timeout_ms=timeout_ms,
            leader_wait_ms=timeout_ms,
            body=text.encode(),
        )
        return self.submit_body(
            "", message=request.SerializeToString(), channel=LOG_CHANNEL, **fields
        )

    def submit(self, text, **fields):
        return self.ask(self.submit_body(text, **fields))

    def status(self):
        """The replica's own view, as a StatusView."""
        self.seq += 1
        answer = self.ask(
            body(
                type=proto().SINGLE,
                kind=proto().STATUS,
                origin=self.origin,
                seq=self.seq,
                budget_ms=5000,
            )
        )
        assert answer.HasField("status"), answer
        return answer.status

    def close(self):
        self._context.destroy(linger=0)

    def __exit__(self, *_):
        self.close()


def is_complete(answer, names):
    """True for a receipt with every replica acked, the coordinator's own delivery included."""
    outcome = proto().Outcome
    deliveries = {delivery.name: delivery.outcome for delivery in answer.deliveries}
    return (
        answer.kind == proto().REPLY
        and answer.code == 0
        and sorted(deliveries) == sorted(names)
        and sorted(deliveries.values())
        == sorted([outcome.Value("SELF")] + [outcome.Value("ACKED")] * (len(names) - 1))
    )
