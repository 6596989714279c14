# SPDX-License-Identifier: MIT
"""A mesh of replicas, each of which asks every other one.

    mesh = zmqnet.Client("peers.json")
    receipt = mesh.send("this is a test message")
    print(receipt.deliveries["alpha"].outcome)
"""

from .log import Entry, State
from .node import Client, Message, Replica
from .results import (
    Delivery,
    Error,
    NeverSent,
    NoLeader,
    NoQuorum,
    Receipt,
    Refused,
    ReplyLost,
    Result,
    Unknown,
)

__all__ = [
    "Client",
    "Delivery",
    "Entry",
    "Error",
    "Message",
    "NeverSent",
    "NoLeader",
    "NoQuorum",
    "Receipt",
    "Refused",
    "Replica",
    "ReplyLost",
    "Result",
    "State",
    "Unknown",
]
