# SPDX-License-Identifier: MIT
"""A mesh of replicas, each of which asks every other one.

    mesh = zmqnet.Client("peers.json")
    receipt = mesh.send("this is a test message")
    print(receipt.deliveries["alpha"].outcome)
"""

from .log import Entry, State
from .node import Client, Message, Replica
from .results import Applied, Delivery, Error, NeverSent, NoQuorum, Receipt, Refused, Unknown

__all__ = [
    "Applied",
    "Client",
    "Delivery",
    "Entry",
    "Error",
    "Message",
    "NeverSent",
    "NoQuorum",
    "Receipt",
    "Refused",
    "Replica",
    "State",
    "Unknown",
]
