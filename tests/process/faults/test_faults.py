# SPDX-License-Identifier: MIT
"""Replicas that start late, stop or restart, and the messages that are retried meanwhile.

The deliver lines of the replicas show how often a handler ran.
"""

import pytest

from support import wire
from support.mesh import Mesh
from support.wait import holds_for


@pytest.mark.quick
def test_a_retry_reaches_a_coordinator_that_starts_late():
    """The legacy program's promise: if the server comes back during retries, the message is handled."""
    with Mesh(run=0) as mesh:
        mesh.start("alpha", "charlie")
        send = mesh.spawn_zmqnet(
            "send", "-n", "bravo", "-t", "500ms", "-r", "40", "-q", "1", "hello"
        )
        holds_for(lambda: send.code is None, 0.7, "send retries")
        mesh.start("bravo")
        assert send.wait(5) == 0
        mesh.finish()
        assert len(mesh.deliveries("bravo", "hello")) == 1


def test_retries_at_a_stopped_coordinator_run_once():
    """Each try reaches the coordinator, which runs one of them, and the client gets the receipt of
    that run."""
    with Mesh() as mesh:
        with mesh.client("bravo", "dealer") as client:
            client.submit("warm")
            mesh.pause("bravo")
            request = client.submit_body("once", budget_ms=10_000)
            for _ in range(3):
                client.send(request)
            mesh.resume("bravo")
            answer = client.recv()
            assert wire.is_complete(answer, mesh.names), answer
        mesh.finish()
        for name in mesh.names:
            assert len(mesh.deliveries(name, "once")) == 1


def test_send_survives_a_stop_of_its_coordinator():
    with Mesh(obedient=["bravo"]) as mesh:
        send = mesh.spawn_zmqnet("send", "-n", "bravo", "-t", "1s", "-r", "8", "hold")
        mesh.wait_delivered("bravo", "hold")
        mesh.pause("bravo")
        holds_for(lambda: send.code is None, 1.2, "send waits")
        mesh.resume("bravo")
        mesh.procs["bravo"].write("\n")
        assert send.wait(8) == 0
        mesh.finish()
        for name in mesh.names:
            assert len(mesh.deliveries(name, "hold")) == 1


def test_a_restarted_coordinator_does_not_run_the_open_request():
    with Mesh(obedient=["charlie"]) as mesh:
        send = mesh.spawn_zmqnet("send", "-n", "charlie", "--json", "-t", "2s", "-r", "5", "hold")
        mesh.wait_delivered("charlie", "hold")
        mesh.kill("charlie")
        mesh.start("charlie")
        assert send.wait() == 5
        mesh.finish()
        assert not mesh.deliveries("charlie", "hold")


def test_a_slow_handler_delays_no_other_request():
    """The slow handler delays neither other replicas nor the next request to its own replica."""
    with Mesh(obedient=["charlie"]) as mesh, mesh.client("alpha") as client:
        with mesh.client("alpha", "dealer") as waiting:
            waiting.send(waiting.submit_body("hold", budget_ms=20_000))
            mesh.wait_delivered("charlie", "hold")
            (delivery,) = client.submit("next", target="charlie", budget_ms=2000).deliveries
            assert wire.proto().Outcome.Name(delivery.outcome) == "ACKED"
            assert client.submit("next", target="bravo").code == 0
            assert client.submit("next to most", quorum=2).code == 0
            mesh.procs["charlie"].write("\n")
            assert wire.is_complete(waiting.recv(), mesh.names)
        mesh.finish()
        assert len(mesh.deliveries("charlie", "next")) == 1
        assert len(mesh.deliveries("charlie", "hold")) == 1


def test_a_replica_started_late_gets_only_later_messages():
    with Mesh(run=2) as mesh:
        early = mesh.send("early")
        assert early.code == 4 and early.json["peers"][2]["outcome"] == "never_sent", early
        mesh.start("charlie")
        mesh.linked()
        assert mesh.send("late").code == 0
        mesh.finish()
        assert [d.text for d in mesh.deliveries("charlie")] == ["late"]


def test_a_restarted_peer_is_reached_by_every_replica():
    with Mesh() as mesh:
        with mesh.client("charlie") as client:
            incarnation = client.status().incarnation
        mesh.kill("charlie")
        mesh.start("charlie")
        mesh.linked()
        with mesh.client("charlie") as client:
            assert client.status().incarnation != incarnation
        for via in mesh.names:
            assert mesh.send(f"by {via}", via=via).code == 0
        mesh.finish()
        assert [d.text for d in mesh.deliveries("charlie")] == [f"by {via}" for via in mesh.names]
