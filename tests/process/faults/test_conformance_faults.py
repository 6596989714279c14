# SPDX-License-Identifier: MIT
"""Conformance with a faulty replica: killed, stopped, slow, restarted, overloaded.

The deliver lines of the replicas show how often a handler ran.
"""

import json

import pytest

from support import wire
from support.fake import FakeReplica
from support.load import MAJORITY, take_answers
from support.mesh import NEVER, Mesh
from support.wait import holds_for, wait_until


def outcomes(receipt):
    """{name: outcome} from the output of `send --json`."""
    return {delivery["name"]: delivery["outcome"] for delivery in receipt["peers"]}


def times_delivered(mesh, name, text):
    return len(mesh.deliveries(name, text))


# ---- killed ----


@pytest.mark.quick
def test_a_peer_killed_during_a_request_is_unknown_at_once():
    """The handler may have run, so the outcome is unknown; the receipt comes at once, not after the
    timeout."""
    with Mesh(obedient=["charlie"]) as mesh:
        send = mesh.spawn_zmqnet("send", "-n", "alpha", "--json", "-t", "10s", "hold")
        mesh.wait_delivered("charlie", "hold")
        mesh.kill("charlie")
        assert send.wait(5) == 4
        assert outcomes(json.loads(send.out.text())) == {
            "alpha": "self",
            "bravo": "acked",
            "charlie": "unknown",
        }


# ---- stopped ----


def test_stopped_peer_delays_nobody_and_runs_once():
    """The stopped replica has a message, and gets another request."""
    with Mesh() as mesh:
        mesh.pause("charlie")
        sent = mesh.send("while stopped", "-q", "majority", "-t", "2s", "-r", "4")
        assert sent.code == 0, sent
        retried = mesh.send_for(4, "retried", "-t", "500ms", "-r", "4", "-q", "all").json
        seen = outcomes(retried)
        assert (seen["alpha"], seen["bravo"]) == ("acked", "self"), retried
        assert seen["charlie"] in ("unknown", "never_sent"), retried
        assert mesh.send("others", "--to", "alpha").code == 0
        mesh.resume("charlie")
        mesh.linked()
        assert mesh.send("after").code == 0
        mesh.finish()
        for text in ("while stopped", "after"):
            for name in ("alpha", "bravo"):
                assert times_delivered(mesh, name, text) == 1
            assert times_delivered(mesh, "charlie", text) <= 1
        ids = {name: [d.id for d in mesh.deliveries(name)] for name in mesh.names}
        assert ids["alpha"].count(retried["id"]) == ids["bravo"].count(retried["id"]) == 1
        assert ids["charlie"].count(retried["id"]) <= 1
        assert times_delivered(mesh, "charlie", "after") == 1


def test_silent_peer_is_down_and_comes_back():
    """The connections stay open; only the silence shows that the peer is stopped. Then no more
    requests are sent."""
    with Mesh() as mesh:
        mesh.pause("charlie")
        wait_until(lambda: mesh.peer("alpha", "charlie")["state"] == "down", 15, "charlie is down")
        assert mesh.peer("alpha", "charlie")["cause"] in ("silent", "no ZeroMQ handshake")
        sent = mesh.send("to nobody", "--to", "charlie", "-t", NEVER, via="alpha")
        assert sent.code == 6, sent
        mesh.resume("charlie")
        mesh.linked()
        assert mesh.send("back").code == 0
        mesh.finish()
        assert [d.text for d in mesh.deliveries("charlie")] == ["back"]


# ---- slow ----


def test_a_late_answer_is_counted_and_disturbs_nothing():
    """The answer comes after the end of its request, and after the answer to the next request."""
    with Mesh(obedient=["charlie"]) as mesh:
        sent = mesh.send("hold", "--to", "charlie", "-t", "1s", "-r", "2", via="alpha")
        assert sent.code == 5 and outcomes(sent.json) == {"charlie": "unknown"}, sent
        assert mesh.send("next", "--to", "charlie", via="alpha").code == 0
        mesh.procs["charlie"].write("\n")
        mesh.wait_counted("alpha", "late_reply")
        assert mesh.send("after", via="alpha").code == 0
        assert mesh.peer("alpha", "charlie")["late"] >= 1
        mesh.finish()
        assert [d.text for d in mesh.deliveries("charlie")] == ["hold", "next", "after"]


def test_lost_answer_causes_a_retry():
    """The peer ran the message, the answer is lost, and the retry gets the stored answer."""
    with Mesh(run=2) as mesh, FakeReplica(mesh, "charlie") as charlie:
        mesh.wait_up("alpha", mesh.names)
        seen = []

        def answer_the_second(message):
            seen.append(message.seq)
            return [charlie.reply(message)] if len(seen) == 2 else []

        charlie.on_request = answer_the_second

        def is_asked_again():
            """A charlie in Python that stalls for two seconds is down, and asked no more."""
            seen.clear()
            answer = client.submit("hello", budget_ms=4500)
            return wire.is_complete(answer, mesh.names) and len(seen) == 2 and seen[0] == seen[1]

        with mesh.client("alpha") as client:
            wait_until(is_asked_again, 5, "the answer to the second request")


# ---- restarted ----


def test_a_restarted_peer_does_not_run_the_open_request():
    """A request is pinned to an incarnation, so the new incarnation does not run it. The
    coordinator never sees the peer down, because the new incarnation connects at once."""
    with Mesh(obedient=["charlie"]) as mesh:
        send = mesh.spawn_zmqnet("send", "-n", "alpha", "--json", "-t", "2s", "-r", "5", "hold")
        mesh.wait_delivered("charlie", "hold")
        mesh.pause("alpha")
        mesh.kill("charlie")
        mesh.start("charlie")
        mesh.resume("alpha")
        assert send.wait() == 4
        receipt = json.loads(send.out.text())
        assert outcomes(receipt)["charlie"] == "unknown"
        assert receipt["peers"][2]["why"] == "restarted", receipt
        mesh.linked()
        assert mesh.send("next", via="alpha").code == 0
        mesh.finish()
        assert [d.text for d in mesh.deliveries("charlie")] == ["next"]


# ---- overloaded ----

STALLED_S = 1.1  # ZN_STALLED_US, and a little
INFLIGHT, QUEUE = (
    4096,
    2048,
)  # messages for a peer: sent, at most, and waiting; src/mesh/core/limits.h


def outcome(answer, name):
    return next(
        wire.proto().Outcome.Name(delivery.outcome)
        for delivery in answer.deliveries
        if delivery.name == name
    )


def test_a_full_queue_refuses_requests_to_its_peer_only():
    """One peer makes no progress: requests beyond its queue are refused at once, and other peers
    get theirs. Then the peer goes on, and runs all queued messages once."""
    count = INFLIGHT + QUEUE + 100
    with Mesh(obedient=["charlie"]) as mesh, mesh.client("alpha", "dealer") as many:
        many.send(many.submit_body("hold all", target="charlie", budget_ms=25_000))
        wait_until(lambda: mesh.deliveries("charlie"), 5, "charlie holds the first")
        holds_for(
            lambda: len(mesh.running()) == 3, STALLED_S, "until then, requests would wait for room"
        )
        for number in range(1, count):
            many.send(many.submit_body(f"number {number}", target="charlie", budget_ms=25_000))
        wait_until(lambda: mesh.counters("alpha")["requests"] == count, 10, "alpha has them all")
        extra = mesh.counters("alpha")["queue_full"]
        room = count - extra
        assert QUEUE + INFLIGHT / 4 <= room <= QUEUE + INFLIGHT  # more if pings take long
        refused = take_answers(many, extra)
        assert min(refused) > QUEUE + INFLIGHT / 4
        for answer in refused.values():
            (delivery,) = answer.deliveries
            assert (delivery.name, wire.cause(delivery)) == ("charlie", "QUEUE_FULL"), answer
            assert outcome(answer, "charlie") == "NEVER_SENT"

        with mesh.client("alpha") as client:
            assert client.submit("meanwhile", target="bravo").code == 0
            answer = client.submit("meanwhile to all", quorum=MAJORITY)
            assert answer.code == 0 and outcome(answer, "charlie") == "NEVER_SENT", answer

        wait_until(lambda: len(mesh.deliveries("charlie")) >= INFLIGHT / 4, 5, "charlie holds")
        mesh.procs["charlie"].write("\n")
        acked = take_answers(many, room)
        assert all(outcome(answer, "charlie") == "ACKED" for answer in acked.values())
        mesh.finish()
        texts = [d.text for d in mesh.deliveries("charlie")]
        assert len(texts) == room and len(set(texts)) == room
