# SPDX-License-Identifier: MIT
"""`trace`: what became of a message, asked afterwards."""

import json
import re

import pytest

from support.mesh import Mesh
from support.wait import wait_until


def trace(mesh, sent):
    """The steps of a sent message, each as (name, step, peer, outcome)."""
    traced = mesh.zmqnet("trace", "--json", sent.json["id"])
    assert traced.code == 0 and traced.json["ok"] and traced.json["id"] == sent.json["id"], traced
    times = [step["at_us"] for step in traced.json["steps"]]
    assert times == sorted(times) and times[0] == 0, traced
    return traced.json, [
        (step["name"], step["step"], step.get("peer"), step.get("outcome"))
        for step in traced.json["steps"]
    ]


def in_order(steps, *expected):
    """These steps are among the others, in this order."""
    places = [steps.index(step) for step in expected]
    assert places == sorted(places), (steps, expected)


@pytest.mark.quick
def test_each_outcome_is_traced_in_causal_order():
    """An acked, a refused, an unknown and a never-sent delivery; cause comes before effect."""
    with Mesh(obedient=["charlie"]) as mesh:
        told, steps = trace(mesh, mesh.send("hello"))
        assert told["steps"][0]["from"] == "client"
        for peer in "alpha", "charlie":
            in_order(
                steps,
                ("bravo", "taken", None, None),
                ("bravo", "outcome", "bravo", "self"),
                ("bravo", "sent", peer, None),
                (peer, "handled", "bravo", None),
                ("bravo", "outcome", peer, "acked"),
                ("bravo", "receipt", None, None),
            )

        told, steps = trace(mesh, mesh.send("refuse 42 not today", "-q", "majority"))
        in_order(
            steps,
            ("bravo", "sent", "charlie", None),
            ("charlie", "handled", "bravo", None),
            ("bravo", "outcome", "charlie", "refused"),
        )
        assert [step["code"] for step in told["steps"] if "code" in step] == [42, 42]

        late = mesh.send("hold", "--to", "charlie", "-t", "500ms", "-r", "1")
        assert late.code == 5, late
        told, steps = trace(mesh, late)
        in_order(
            steps,
            ("bravo", "taken", None, None),
            ("bravo", "sent", "charlie", None),
            ("bravo", "outcome", "charlie", "unknown"),
        )
        mesh.procs["charlie"].write("\n")
        wait_until(
            lambda: ("bravo", "late", "charlie", None) in trace(mesh, late)[1],
            5,
            "the late answer is reported",
        )
        mesh.pause("charlie")
        assert trace(mesh, late)[0]["replicas"][2]["state"] != "up"

        mesh.lose("charlie")
        never = mesh.send("hello")
        told, steps = trace(mesh, never)
        assert ("bravo", "outcome", "charlie", "never_sent") in steps
        assert ("bravo", "sent", "charlie", None) not in steps
        assert told["replicas"][2] == {
            "name": "charlie",
            "state": "down",
            "cause": "connection refused",
        }

        human = mesh.zmqnet("trace", never.json["id"])
        assert re.search(
            r"^  [0-9.]+ ms +bravo +charlie: never sent, connection refused", human.out, re.M
        ), human
        assert re.search(r"^alpha +remembers the last ", human.out, re.M), human
        assert re.search(r"^charlie +connection refused", human.out, re.M), human

        logged = mesh.procs["bravo"].err.matching("delivery.failed")
        assert (
            len(logged) == 1
            and f"id={late.json['id']} peer=charlie outcome=unknown cause=" in logged[0]
        ), logged
        mesh.start("charlie")
        wait_until(
            lambda: mesh.procs["bravo"].err.matching("peer.up peer=charlie failed=1"),
            5,
            "the number of failures",
        )


def test_a_message_in_flight_shows_its_open_steps():
    with Mesh(obedient=["charlie"]) as mesh:
        held = mesh.spawn_zmqnet("send", "-n", "bravo", "hold", "--json")
        line = wait_until(lambda: mesh.procs["charlie"].out.matching("^deliver "), 5, "it is held")
        traced = mesh.zmqnet("trace", "--json", line[0].split(" ")[2])
        open_steps = [
            (step["name"], step["step"], step.get("peer")) for step in traced.json["steps"]
        ]
        for step in (
            ("charlie", "running", None),
            ("bravo", "unanswered", "charlie"),
            ("bravo", "open", None),
        ):
            assert step in open_steps, traced
        mesh.procs["charlie"].write("\n")
        assert held.wait() == 0
        _, steps = trace(mesh, type("Sent", (), {"json": json.loads(held.out.text())}))
        assert not {"running", "unanswered", "open"} & {step[1] for step in steps}


def test_a_trace_that_finds_nothing_fails():
    with Mesh(2) as mesh:
        unknown = mesh.zmqnet("trace", "8f3c21d09ab4e671-1")
        assert unknown.code == 1 and "remembers 8f3c21d09ab4e671-1" in unknown.err, unknown
        assert re.search(r"^alpha +remembers the last ", unknown.out, re.M), unknown
        assert mesh.zmqnet("trace", "hello").code == 2
        mesh.finish()
        nobody = mesh.zmqnet("trace", "8f3c21d09ab4e671-1", "--json")
        assert nobody.code == 6 and nobody.json["error"]["code"] == "never_sent", nobody


def test_only_operators_trace():
    with Mesh(2, run=0, keyed=True) as mesh:
        key = mesh.zmqnet("keys", "new", "web", "--json").json["key"]
        mesh.edit_peers(
            lambda file: file["clients"].append({"name": "web", "key": key, "may": "send"})
        )
        mesh.start(*mesh.names)
        mesh.linked()
        sent = mesh.send("hello", "--key", mesh.key_of("web"))
        assert sent.code == 0, sent
        trace(mesh, sent)
        refused = mesh.zmqnet("trace", sent.json["id"], "--key", mesh.key_of("web"))
        assert refused.code == 7 and "does not allow" in refused.err, refused
