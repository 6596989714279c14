#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Hands a message to a replica and prints the outcome at each replica; see README.md.

    client.py req|dealer ENDPOINT MESSAGE [KEY_FILE PUBLIC_KEY]

The replica has 2 s for the receipt. The client waits a little longer, so a late receipt still
arrives. Exit codes: 0 all replicas ran the message, 4 not all, 5 unknown, 1 another error.
"""

import os
import secrets
import sys
import zmq
from zmq.auth import load_certificate
from zmqnet_log_pb2 import APPEND, COMMIT_INDEX, Request, Response
from zmqnet_pb2 import Body, Delivery, Outcome, SUBMIT

LOG_CHANNEL = 127

sort, endpoint, message, *keys = sys.argv[1:]
socket = zmq.Context.instance().socket({"req": zmq.REQ, "dealer": zmq.DEALER}[sort])
socket.linger = 0
if keys:  # the file with our own, and the public key of the replica
    socket.curve_publickey, socket.curve_secretkey = load_certificate(keys[0])
    socket.curve_serverkey = keys[1].encode()
socket.connect(endpoint)
origin = secrets.randbits(63) | 1  # the highest bit is for clients that say HELLO


def submit(seq, message, **fields):
    ask = Body(kind=SUBMIT, origin=origin, seq=seq, budget_ms=2000, message=message, **fields)
    socket.send(ask.SerializeToString())
    if not socket.poll(2500):
        print("unknown: no answer in time, it may have happened", file=sys.stderr)
        sys.exit(5)
    return Body.FromString(socket.recv())


def ask_log(replica, seq, **fields):
    # We ask no other replica, so this one should wait for a leader.
    request = Request(timeout_ms=1750, leader_wait_ms=1750, **fields)
    return submit(seq, request.SerializeToString(), target=replica, channel=LOG_CHANNEL)


def append(replica):
    """An append names an entry that was committed before it, so the first one asks for that."""
    receipt = ask_log(replica, 1, operation=COMMIT_INDEX)
    if receipt.code != 0:
        return receipt
    since = Response.FromString(receipt.deliveries[0].reply).index
    return ask_log(replica, 2, operation=APPEND, since=since, body=message.encode())


replica = os.environ.get("APPEND_TO")  # which appends the message to the replicated log
receipt = append(replica) if replica else submit(1, message.encode())
causes = {number: name.lower() for name, number in Delivery.Cause.items() if number}
for delivery in receipt.deliveries:
    print(
        f"{delivery.name:10} {Outcome.Name(delivery.outcome):10} {causes.get(delivery.cause, '')}"
    )
print(f"{receipt.have} of {receipt.need} said yes", receipt.message.decode())
sys.exit({0: 0, -14: 4}.get(receipt.code, 1))
