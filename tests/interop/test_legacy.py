# SPDX-License-Identifier: MIT
"""Replicas of ours and legacy.py, which does what the legacy program did, in one mesh."""

import pathlib

from support import built
import pytest

from support import wire
from support.mesh import Mesh
from support.wait import wait_until

LEGACY = "charlie"
PROGRAM = pathlib.Path(__file__).parent / "legacy.py"


def start_legacy(mesh):
    mesh.start(LEGACY, argv=built.python(PROGRAM, mesh.path, LEGACY))


def linked(mesh):
    """The legacy program has no status; ours say when they see all."""
    for name in mesh.names:
        if name != LEGACY:
            mesh.wait_up(name, mesh.names)


@pytest.fixture(name="mixed")
def _mixed():
    """alpha and bravo are ours, charlie is the legacy program."""
    with Mesh(run=0) as mesh:
        mesh.start("alpha", "bravo")
        start_legacy(mesh)
        linked(mesh)
        yield mesh


def single(text):
    """What the legacy program's client sends."""
    return wire.body(type=wire.proto().SINGLE, sender="bravo", message=text)


def texts(mesh, name):
    """What was delivered there; our hello is an empty message to the legacy program."""
    return [d.text for d in mesh.deliveries(name) if d.text]


def deliveries(answer):
    outcome = wire.proto().Outcome
    return {delivery.name: outcome.Name(delivery.outcome).lower() for delivery in answer.deliveries}


@pytest.mark.quick
def test_our_client_reaches_the_legacy_replica_through_ours(mixed):
    with mixed.client("bravo") as client:
        for number in range(3):
            answer = client.submit(f"message {number}")
            assert wire.is_complete(answer, mixed.names), answer
        answer = client.submit("for you alone", target=LEGACY)
        assert (answer.code, deliveries(answer)) == (0, {LEGACY: "acked"})
    assert mixed.send("grüße").code == 0
    mixed.finish()
    for name, alone in (("alpha", []), (LEGACY, ["for you alone"])):
        assert texts(mixed, name) == ["message 0", "message 1", "message 2", *alone, "grüße"]


def test_a_legacy_client_broadcasts_through_our_replica(mixed):
    with mixed.client("bravo") as client:
        answer = client.ask(single(b"hello"))
        assert answer.type == wire.proto().SINGLE and "3/3" in answer.message.decode(), answer
    mixed.finish()
    for name in mixed.names:
        assert texts(mixed, name) == ["hello"]


def test_a_legacy_client_reaches_us_through_the_legacy_replica(mixed):
    with mixed.client(LEGACY) as client:
        for number in range(3):
            assert client.ask(single(b"hello %d" % number)).message == b"2 acks"
    mixed.finish()
    for name in mixed.names:
        assert texts(mixed, name) == ["hello 0", "hello 1", "hello 2"]


def test_broadcasts_in_both_directions_do_not_deadlock(mixed):
    """The legacy program reads nothing while it waits for us; that we answer it does not wait for it."""
    count = 30
    clients = [mixed.client(name) for name in mixed.names]
    try:
        for number in range(count):
            for client in clients[:2]:
                client.send(client.submit_body(f"message {number}"))
            clients[2].send(single(b"hello %d" % number))
            for client in clients[:2]:
                answer = client.recv()
                assert wire.is_complete(answer, mixed.names), answer
            assert clients[2].recv().message == b"2 acks"
    finally:
        for client in clients:
            client.close()
    mixed.finish()
    for name in mixed.names:
        assert len(texts(mixed, name)) == 3 * count


def test_legacy_waits_for_a_stopped_replica(mixed):
    """Its loop stalls for 2 s; what we ask meanwhile is answered when it goes on."""
    mixed.pause("alpha")
    with mixed.client(LEGACY) as theirs, mixed.client("bravo") as ours:
        theirs.send(single(b"theirs"))
        mixed.wait_delivered("bravo", "theirs")
        answer = ours.submit("ours", quorum=2)
        assert (answer.code, deliveries(answer)["charlie"]) == (0, "acked"), answer
        assert theirs.recv().message == b"1 acks"


def test_slow_legacy_is_asked_once(mixed):
    """It would run a retry again. Others don't wait for it, and afterwards all is as before."""
    with mixed.client("bravo") as client:
        answer = client.submit("hold", budget_ms=4000, attempts=6)
        assert deliveries(answer) == {"alpha": "acked", "bravo": "self", LEGACY: "unknown"}, answer
    done = mixed.send("--quorum", "majority", "meanwhile")
    assert done.code == 0, done
    mixed.procs[LEGACY].write("go on\n")
    wait_until(lambda: mixed.send("-t", "1s", "-r", "1", "at last").code == 0, 5, "it goes on")
    mixed.finish()
    assert texts(mixed, LEGACY).count("hold") == 1


def test_a_legacy_replica_that_dies_before_its_reply_is_unknown(mixed):
    """Nobody can know whether it has run, and the next incarnation of it does not get the message."""
    with mixed.client("bravo") as client:
        acked = mixed.peer("bravo", "alpha")["acked"]
        client.send(client.submit_body("hold"))
        mixed.wait_delivered(LEGACY, "hold")
        wait_until(lambda: mixed.peer("bravo", "alpha")["acked"] > acked, 5, "alpha acks")
        mixed.kill(LEGACY)
        answer = client.recv()
        assert deliveries(answer) == {"alpha": "acked", "bravo": "self", LEGACY: "unknown"}, answer
        start_legacy(mixed)
        linked(mixed)
        answer = client.submit("hello again")
        assert wire.is_complete(answer, mixed.names), answer
    mixed.finish()
    assert texts(mixed, LEGACY) == ["hello again"]


def test_only_text_is_sent_to_it(mixed):
    with mixed.client("bravo") as client:

        def submit():  # without a quorum, bravo waits only a moment for alpha
            answer = client.submit("", message=b"\xff\xfe")
            return deliveries(answer)["alpha"] != "unknown" and answer

        answer = wait_until(submit, 5, "alpha answers in time")
        assert deliveries(answer) == {
            "alpha": "acked",
            "bravo": "self",
            LEGACY: "never_sent",
        }, answer
        assert [
            wire.cause(delivery) for delivery in answer.deliveries if delivery.name == LEGACY
        ] == ["NOT_TEXT"]
        assert wire.is_complete(client.submit("text"), mixed.names)
    mixed.finish()
    assert texts(mixed, LEGACY) == ["text"]


def test_our_commands_leave_it_alone(mixed):
    """It would bounce a query of theirs to all if it took it for a client's message."""
    for verb in ("status", "wait"):
        mixed.zmqnet(verb, "-t", "200ms")
    mixed.finish()
    assert not mixed.deliveries("alpha") and not mixed.deliveries("bravo")
