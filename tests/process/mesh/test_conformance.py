# SPDX-License-Identifier: MIT
"""Conformance without faults: connections, receipts, and many requests at once."""

import json

import pytest

from support import wire
from support.load import take_answers
from support.mesh import Mesh
from support.wait import wait_until

SORTS = ("req", "correlated", "dealer", "bare")

# Counters that may rise without a fault; a slow moment of the machine may cause a retry.
TRAFFIC = {
    "messages_in",
    "messages_out",
    "delivered",
    "broadcasts",
    "requests",
    "retries",
    "duplicate",
    "late_reply",
    "loop_late",
}


def problems(mesh):
    """Counters that rise only after a fault."""
    found = []
    for name in mesh.names:
        with mesh.client(name) as client:
            found += [
                (name, counter.name, counter.value)
                for counter in client.status().counters
                if counter.value and counter.name not in TRAFFIC
            ]
    return found


def deliveries_of(answer):
    """[(name, outcome)] of a receipt, in its order."""
    return [
        (delivery.name, wire.proto().Outcome.Name(delivery.outcome))
        for delivery in answer.deliveries
    ]


@pytest.mark.parametrize("count", [2, 3, 5, 9])
@pytest.mark.quick
def test_every_replica_asks_every_other(count):
    """Each ordered pair, and each replica to all. No replica gets the messages of others."""
    with Mesh(count) as mesh:
        names = mesh.names
        for name in names:
            others = [other for other in names if other != name]
            with mesh.client(name, "dealer") as client:
                assert wire.is_complete(client.submit(f"{name} to all"), names)
                for other in others:
                    client.send(client.submit_body(f"{name} to {other}", target=other))
                answers = take_answers(client, len(others))
                assert [deliveries_of(answers[seq]) for seq in sorted(answers)] == [
                    [(other, "ACKED")] for other in others
                ]
        assert not problems(mesh)
        mesh.finish()
        for name in names:
            wanted = [(by, f"{by} to all") for by in names]
            wanted += [(by, f"{by} to {name}") for by in names if by != name]
            assert sorted((d.origin, d.text) for d in mesh.deliveries(name)) == sorted(wanted)


def test_bodies_of_all_kinds_are_delivered_and_printed():
    """Empty, not UTF-8, with control bytes, and large."""
    bodies = ["", 'say "hi"\n\tand \\ \x1b[31m', "x" + "ü" * 300_000]
    with Mesh(2, run=0) as mesh:
        mesh.start("alpha", "bravo", args=["--json"])
        mesh.linked()
        with mesh.client("alpha") as client:
            for body in bodies:
                assert wire.is_complete(client.submit(body), mesh.names)
            assert wire.is_complete(client.submit("", message=b"\xff\0\xfe"), mesh.names)
        lines = mesh.procs["bravo"].out
        wait_until(lambda: len(lines.all()) == 5, 5, "all are delivered")
        got = [json.loads(line) for line in lines.all()[1:]]
        assert [line["message"] for line in got[:3]] == bodies
        assert got[2]["bytes"] == 600_001
        assert got[3]["message_base64"] == "/wD+"


def test_clients_of_every_sort_are_served():
    """Clients with our fields, and clients of the legacy program with its three fields."""
    with Mesh() as mesh:
        for sort in SORTS:
            with mesh.client("bravo", sort) as client:
                for number in range(2):
                    answer = client.submit(f"{sort} {number}")
                    assert wire.is_complete(answer, mesh.names), answer
                    assert (answer.origin, answer.seq) == (client.origin, client.seq)
                    answer = client.ask(
                        wire.body(sender="bravo", message=f"legacy {sort} {number}".encode())
                    )
                    assert answer.type == wire.proto().SINGLE
                    assert "3/3" in answer.message.decode(), answer
        mesh.finish()
        wanted = [
            f"{kind}{sort} {number}"
            for sort in SORTS
            for number in range(2)
            for kind in ("", "legacy ")
        ]
        for name in mesh.names:
            assert [d.text for d in mesh.deliveries(name)] == wanted
