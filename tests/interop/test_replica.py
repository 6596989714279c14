# SPDX-License-Identifier: MIT
"""replica.py, which knows docs/reference/wire.md and nothing else, as a full peer in a mesh with ours."""

import contextlib
import itertools
import pathlib
import signal

from support import built
import pytest
import zmq

from support import wire
from support.env import DEADLINE_SCALE
from support.mesh import Mesh
from support.wait import wait_until

REPLICA = pathlib.Path(__file__).parent / "replica.py"
PYTHON = "charlie"


def start(mesh, *names):
    """Start replicas in Python."""
    for name in names:
        mesh.start(name, argv=built.python(REPLICA, mesh.path, name))


def outcomes(done):
    return {delivery["name"]: delivery["outcome"] for delivery in done.json["peers"]}


@pytest.fixture(name="mixed")
def _mixed():
    """alpha and bravo are ours, charlie is in Python."""
    with Mesh(run=2) as mesh:
        start(mesh, PYTHON)
        mesh.linked()
        yield mesh


@pytest.mark.quick
def test_it_answers_our_broadcasts(mixed):
    for number in range(3):
        done = mixed.send(f"message {number}")
        assert done.code == 0, done
        assert outcomes(done) == {"alpha": "acked", "bravo": "self", "charlie": "acked"}
    done = mixed.send("--to", PYTHON, "for you alone")
    assert done.code == 0 and outcomes(done) == {PYTHON: "acked"}, done
    done = mixed.send("refuse 7 not today")
    assert (done.code, done.json["peers"][2]["code"]) == (4, 7), done
    mixed.finish()
    assert [d.text for d in mixed.deliveries(PYTHON)] == [
        "message 0",
        "message 1",
        "message 2",
        "for you alone",
        "refuse 7 not today",
    ]
    assert {d.origin for d in mixed.deliveries(PYTHON)} == {"bravo"}


def test_it_coordinates(mixed):
    done = mixed.send("hello", via=PYTHON)
    assert done.code == 0, done
    assert outcomes(done) == {"alpha": "acked", "bravo": "acked", "charlie": "self"}
    done = mixed.send("--to", "alpha", "for you alone", via=PYTHON)
    assert done.code == 0 and outcomes(done) == {"alpha": "acked"}, done
    done = mixed.send("refuse 7 not today", via=PYTHON)
    assert done.code == 8 and not mixed.deliveries("alpha", "refuse 7 not today"), done
    mixed.finish()
    for name in ("alpha", "bravo"):
        assert {d.origin for d in mixed.deliveries(name)} == {PYTHON}


def test_one_id_at_several_coordinators_is_delivered_once(mixed):
    """The same id through each of them: served once everywhere."""
    origin = wire.new_origin()
    for name in mixed.names:
        with mixed.client(name) as client:
            answer = client.submit("once", origin=origin, seq=1)
            assert wire.is_complete(answer, mixed.names), answer
    mixed.finish()
    for name in mixed.names:
        assert len(mixed.deliveries(name, "once")) == 1


def test_it_is_killed_and_restarted(mixed):
    mixed.lose(PYTHON)
    done = mixed.send("one is missing")
    assert done.code == 4 and outcomes(done)[PYTHON] == "never_sent", done
    start(mixed, PYTHON)
    mixed.linked()
    assert mixed.send("it is back").code == 0
    assert mixed.send("hello from it", via=PYTHON).code == 0
    assert not mixed.deliveries(PYTHON, "one is missing")


def test_ours_is_killed_and_restarted(mixed):
    mixed.kill("alpha")
    mixed.wait_refused("bravo", "alpha")
    done = mixed.send_for(4, "one is missing", "-t", "1s", "-r", "1", via=PYTHON)
    assert outcomes(done)["alpha"] in ("never_sent", "unknown"), done
    mixed.start("alpha")
    mixed.linked()
    done = mixed.send("it is back", via=PYTHON)
    assert done.code == 0, done
    assert mixed.send("hello from it", via="alpha").code == 0


def test_it_runs_a_message_once_after_a_pause(mixed):
    """What was sent while it was stopped runs there once, and is counted when it is answered."""
    with mixed.client("bravo") as client:
        mixed.pause(PYTHON)
        client.send(client.submit_body("take your time", budget_ms=60000))
        done = mixed.send_for(4, "-t", "1s", "-r", "2", "are you there?")
        assert outcomes(done)[PYTHON] in ("unknown", "never_sent"), done
        mixed.resume(PYTHON)
        assert wire.is_complete(client.recv(), mixed.names)
    mixed.finish()
    assert len(mixed.deliveries(PYTHON, "take your time")) == 1


def test_crossed_broadcasts_all_complete():
    """Each replica coordinates at once. Those in Python have the first and the last name."""
    count = 50
    with Mesh(4, run=0) as mesh:
        mesh.start("bravo", "charlie")
        start(mesh, "alpha", "delta")
        mesh.linked()
        clients = [mesh.client(name, "bare") for name in mesh.names]
        try:
            for client in clients:
                for number in range(count):
                    client.send(client.submit_body(f"{number} through {client.socket}"))
            for client in clients:
                receipts = []
                while len(receipts) < count:
                    receipts.append(client.recv())
                    assert receipts[-1] is not None, f"{len(receipts)} of {count}"
                assert all(wire.is_complete(receipt, mesh.names) for receipt in receipts)
        finally:
            for client in clients:
                client.close()
        mesh.finish()
        assert {len(mesh.deliveries(name)) for name in mesh.names} == {4 * count}


def test_large_bodies_travel_between_both_languages():
    """Requests and answers in chunks, through each replica, between all pairs of languages. The names
    in Python are the first and the last, so both sides dial."""
    text = "x" * 300_000
    with Mesh(4, run=0) as mesh:
        mesh.start("bravo", "charlie")
        start(mesh, "alpha", "delta")
        mesh.linked()
        for name in mesh.names:
            with mesh.client(name) as client:
                answer = client.submit(text, budget_ms=20_000)
                assert wire.is_complete(answer, mesh.names), answer.code
                assert {
                    d.name: d.reply.decode() for d in answer.deliveries if d.reply
                } == dict.fromkeys(("alpha", "delta"), "got " + text)
        mesh.finish()
        assert {len(mesh.deliveries(name)) for name in mesh.names} == {4}


# ---- the same queries to a replica of ours and to the one in Python ----


@pytest.fixture(name="asked", params=["ours", "python"])
def _asked(request):
    """A replica, bravo, that a test asks as its peer alpha."""
    with Mesh(2, run=0) as mesh, Asker(mesh) as asker:
        if request.param == "ours":
            mesh.start("bravo")
        else:
            start(mesh, "bravo")
        yield asker


class Asker(contextlib.AbstractContextManager):
    """alpha, as seen by bravo: a port where alpha hears the secret of bravo, and a connection to bravo.

    alpha never answers the HELLO that comes to the port. Since alpha is the first name, the connection
    that alpha has dialled stays."""

    def __init__(self, mesh):
        self.mesh, self.kinds = mesh, wire.proto()
        self.incarnation, self.hellos = wire.new_origin(), 0
        self.port = zmq.Context.instance().socket(zmq.ROUTER)
        self.port.linger = 0
        self.port.bind(mesh.endpoint("alpha"))
        self.client = mesh.client("bravo", "bare")

    def __exit__(self, *_):
        self.port.close()
        self.client.close()

    def heard_hello(self):
        """The next HELLO of bravo at the port of alpha."""
        assert self.port.poll(5000 * DEADLINE_SCALE), "bravo says no HELLO"
        hello = wire.decode(self.port.recv_multipart()[-1])
        assert (hello.kind, hello.sender, hello.target) == (
            self.kinds.HELLO,
            "bravo",
            "alpha",
        ), hello
        return hello

    def receive(self):
        """The next message of bravo. Pings are answered."""
        while (message := self.client.recv()) and message.kind == self.kinds.PING:
            self.say(self.kinds.PONG, incarnation=self.incarnation, seq=message.seq)
        assert message is not None, "bravo says nothing"
        return message

    def say(self, kind, **fields):
        values = dict(type=self.kinds.BOUNCE, kind=kind, sender="alpha")
        values.update(fields)
        self.client.send(wire.body(**values))

    def ask(self, kind, **fields):
        self.say(kind, **fields)
        return self.receive()

    def say_hello(self, **fields):
        self.hellos += 1
        values = dict(
            incarnation=self.incarnation, seq=self.hellos, version=1, target="bravo", secret=7
        )
        values.update(fields)
        self.say(self.kinds.HELLO, **values)

    def hello(self):
        """The answer to a HELLO that repeats the secret of bravo."""
        self.say_hello(secret_heard=self.heard_hello().secret)
        return self.receive()

    def request(self, seq, text="hello", **fields):
        values = dict(origin=self.incarnation, seq=seq, message=text.encode(), budget_ms=5000)
        values.update(fields)
        return self.ask(self.kinds.REQUEST, **values)


def test_hello_comes_first(asked):
    assert asked.request(1).code == -20
    hello = asked.hello()
    assert (hello.code, hello.sender, hello.target) == (0, "bravo", "alpha")
    done = asked.request(1)
    assert (done.code, done.type) == (0, asked.kinds.BOUNCE)
    assert (done.origin, done.seq) == (asked.incarnation, 1)


def test_hello_is_answered_only_with_the_secret(asked):
    """It is not answered; bravo repeats the secret of alpha at the port of alpha."""
    first = asked.heard_hello()
    assert first.secret != 0 and first.secret_heard == 0
    asked.say_hello(secret=99)
    second = wait_until(
        lambda: (hello := asked.heard_hello()).secret_heard == 99 and hello,
        5,
        "bravo repeats the secret",
    )
    assert second.secret == first.secret and second.seq > first.seq
    asked.say_hello(secret=99, secret_heard=first.secret)
    answer = asked.receive()
    assert (answer.kind, answer.code, answer.secret) == (asked.kinds.HELLO, 0, 0)


def test_hello_from_an_unreachable_replica_is_refused(asked):
    asked.port.close()
    asked.say_hello()
    answer = asked.receive()
    assert (answer.kind, answer.type, answer.code) == (
        asked.kinds.HELLO,
        asked.kinds.ERROR,
        16,
    ), answer


def test_each_wrong_hello_is_refused_with_its_code(asked):
    for code, fields in (
        (12, {"target": "alpha"}),
        (14, {"sender": "zulu"}),
        (15, {"version": 2}),
        (18, {"sender": "bravo"}),
    ):
        asked.say_hello(**fields)
        answer = asked.receive()
        assert (answer.kind, answer.type, answer.code) == (
            asked.kinds.HELLO,
            asked.kinds.ERROR,
            code,
        ), answer
        assert answer.target == fields.get("sender", "alpha"), answer
    assert asked.hello().code == 0


def test_another_incarnation_is_refused(asked):
    """While the first one answers pings."""
    secret = asked.heard_hello().secret
    asked.say_hello(secret_heard=secret)
    assert asked.receive().code == 0
    with asked.mesh.client("bravo", "bare") as other:
        other.send(
            wire.body(
                type=asked.kinds.BOUNCE,
                kind=asked.kinds.HELLO,
                sender="alpha",
                version=1,
                target="bravo",
                incarnation=wire.new_origin(),
                seq=1,
                secret_heard=secret,
            )
        )
        numbers = itertools.count(1)
        wait_until(
            lambda: asked.request(next(numbers)).code == 0 and other.socket.poll(10),
            5,
            "an answer to the other alpha",
        )
        assert other.recv().code == 18
    assert asked.request(next(numbers)).code == 0


def test_one_connection_carries_requests_in_both_directions(asked):
    asked.hello()
    with asked.mesh.client("bravo") as client:
        client.send(client.submit_body("to all", attempts=1))
        request = asked.receive()
        assert (request.kind, request.message) == (asked.kinds.REQUEST, b"to all")
        assert asked.request(1).code == 0
        asked.say(asked.kinds.REPLY, origin=request.origin, seq=request.seq)
        assert wire.is_complete(client.recv(), asked.mesh.names)


def test_a_request_pinned_to_another_incarnation_is_refused(asked):
    incarnation = asked.hello().incarnation
    assert asked.request(1, to_incarnation=incarnation ^ 1).code == -18
    assert asked.request(1, to_incarnation=incarnation).code == 0


def test_retry_gets_the_stored_answer(asked):
    asked.hello()
    first = asked.request(1)
    assert asked.request(1, text="another text") == first


def test_a_request_below_the_low_watermark_is_refused(asked):
    asked.hello()
    assert asked.request(5).code == 0
    assert asked.request(6, low_watermark=5).code == 0
    assert asked.request(5).code == -19
    assert asked.request(3).code == -19


def test_the_id_of_another_replica_is_refused(asked):
    """The ids of alpha's incarnation are taken on alpha's connection only, and a client uses up none of them."""
    incarnation = asked.hello().incarnation
    assert asked.request(1, origin=incarnation).code == -20
    with asked.mesh.client("bravo") as client:
        client.submit("stolen", origin=asked.incarnation, seq=1, target="bravo")
    assert asked.request(1).code == 0


def test_a_ping_is_answered_and_nonsense_only_to_a_client(asked):
    """What cannot be read is answered to a client, and not to a peer."""
    asked.client.send_raw(b"\xff\xff")
    assert asked.receive().code == -22
    hello = asked.hello()
    pong = asked.ask(asked.kinds.PING, seq=77, incarnation=asked.incarnation)
    assert (pong.kind, pong.seq, pong.incarnation) == (asked.kinds.PONG, 77, hello.incarnation)
    asked.client.send_raw(b"\xff\xff")
    assert asked.request(1).code == 0


def test_a_draining_peer_gets_nothing_new(asked):
    asked.hello()
    assert (
        asked.ask(asked.kinds.PING, seq=1, incarnation=asked.incarnation, closing=True).kind
        == asked.kinds.PONG
    )
    with asked.mesh.client("bravo") as client:
        alpha = client.submit("new", quorum=1).deliveries[0]
        assert (alpha.outcome, wire.cause(alpha)) == (asked.kinds.NEVER_SENT, "CLOSING")


def test_it_announces_its_shutdown(asked):
    """New requests are refused until the goodbye."""
    asked.hello()
    asked.mesh.procs["bravo"].signal(signal.SIGTERM)
    wait_until(lambda: asked.client.recv().closing, 5, "bravo tells its end")
    message = asked.request(1)
    while message.kind != asked.kinds.BYE:
        assert message.code == -11, message
        asked.say(asked.kinds.PONG, incarnation=asked.incarnation, seq=2**60)
        message = asked.receive()
    assert asked.mesh.procs["bravo"].wait() == 0


def test_client_says_bye(asked):
    """All ids of its incarnation are finished, and from then on too old."""
    incarnation = wire.new_origin()
    quorum = {"origin": incarnation, "quorum": 1}
    with asked.mesh.client("bravo", "bare") as client:
        assert client.submit("hello", seq=1, **quorum).code == 0
        client.send(wire.body(kind=asked.kinds.BYE, incarnation=incarnation))
        assert client.submit("hello", seq=1, **quorum).code in (0, -19)
        assert client.submit("hello", seq=2, **quorum).code == -19
