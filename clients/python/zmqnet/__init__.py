# SPDX-License-Identifier: MIT
"""A mesh of replicas, each of which asks every other one.

    mesh = zmqnet.Client("peers.json")
    receipt = mesh.send("this is a test message")
    print(receipt.deliveries["alpha"].outcome)
"""

from ._library import version as library_version
from ._inbox import Message
from .log import Log
from .node import Client, Node
from .peers import KeyOwner, Peer, Peers, init_keys, new_key
from .replica import Replica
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
    Unchanged,
    Unknown,
)
from .state import Entry, Query, Snapshot, State, Stop, save_version
from .status import (
    Connection,
    Heard,
    LogEvent,
    LogStatus,
    Member,
    PeerEvent,
    PeerStatus,
    Status,
    Step,
    Timing,
    Timings,
    counter_text,
)
from .watch import Watch

__all__ = [
    "Client",
    "Connection",
    "Delivery",
    "Entry",
    "Error",
    "Heard",
    "KeyOwner",
    "Log",
    "LogEvent",
    "LogStatus",
    "Member",
    "Message",
    "NeverSent",
    "NoLeader",
    "NoQuorum",
    "Node",
    "Peer",
    "PeerEvent",
    "PeerStatus",
    "Peers",
    "Query",
    "Receipt",
    "Refused",
    "Replica",
    "ReplyLost",
    "Result",
    "Snapshot",
    "State",
    "Status",
    "Step",
    "Stop",
    "Timing",
    "Timings",
    "Unchanged",
    "Unknown",
    "Watch",
    "counter_text",
    "init_keys",
    "library_version",
    "new_key",
    "save_version",
]
