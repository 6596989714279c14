# SPDX-License-Identifier: MIT
"""Attacks on a mesh with keys. After each one the mesh still serves, and no handler has run for it.

What somebody in between can do to a single connection is in tests/unit/mesh/curve/test_curve.c: every byte
changed, and whole sessions repeated.
"""

import contextlib
import re
import struct

import pytest
import zmq

from support import attackers, wire
from support.fake import FakeReplica
from support.mesh import Mesh, peers_of
from support.proxied import ProxiedMesh
from support.wait import wait_until

HUGE = 1 << 63


@contextlib.contextmanager
def attacked(**kwargs):
    """A mesh with a client "looker" that may only see its state."""
    with Mesh(run=0, keyed=True, **kwargs) as mesh:
        key = mesh.zmqnet("keys", "new", "looker", "--json").json["key"]
        mesh.edit_peers(
            lambda file: file["clients"].append({"name": "looker", "key": key, "may": "status"})
        )
        mesh.start(*mesh.names)
        mesh.linked()
        yield mesh
        sent = mesh.send("still there", via="alpha")
        assert sent.code == 0, sent
        mesh.finish()
        for name in mesh.names:
            assert {d.text for d in mesh.deliveries(name)} == {"still there"}, name


# ---- without a key ----

START = b"\xff" + bytes(8) + b"\x7f"
CURVE = attackers.GREETING.replace(b"NULL\0", b"CURVE")
WORDS = {
    "a web page": (b"POST / HTTP/1.1\r\nContent-Length: 9\r\n\r\n\x00\x00\x05hello", "not_zmtp"),
    "ZMTP 1.0": (b"\x01\x00\x01\x00\x06\x00hello", "not_zmtp"),
    "ZMTP 2.0": (START + b"\x01\x05\x00\x00", "old_zmtp"),
    "NULL": (attackers.GREETING + attackers.READY_DEALER, "other_mechanism"),
    "PLAIN": (attackers.GREETING.replace(b"NULL\0", b"PLAIN"), "other_mechanism"),
    "a command of 64 MiB": (CURVE + b"\x06" + struct.pack(">Q", 64 << 20), "frame_too_long"),
    "HELLO of zeros": (CURVE + attackers.frame(4, b"\x05HELLO\x01\x00" + bytes(192)), "wrong_key"),
}


@pytest.mark.parametrize("words, counter", WORDS.values(), ids=WORDS)
def test_a_handshake_that_avoids_the_key_is_refused(words, counter):
    with attacked(count=2) as mesh, attackers.connect(mesh.port["alpha"]) as connection:
        connection.sendall(words)
        mesh.wait_counted("alpha", counter)


@pytest.mark.quick
def test_half_open_handshakes_keep_nobody_out():
    """More than there are slots: a replica that restarts is let in, and so are clients."""
    with attacked() as mesh, attackers.crowd(mesh.port["alpha"], 400, CURVE):
        mesh.kill("charlie")
        mesh.start("charlie")
        mesh.linked()
        mesh.wait_counted("alpha", "unauthenticated_full")


# ---- with the key of a client ----


def test_the_status_right_allows_nothing_else():
    with attacked() as mesh:
        kinds = wire.proto()
        with mesh.client("alpha", "dealer", key="looker") as looker:
            alpha = looker.status().incarnation
            with mesh.client("bravo", "dealer") as client:
                bravo = client.status().incarnation
            questions = [
                looker.submit_body("run this"),
                looker.submit_body("as alpha", origin=alpha, seq=HUGE, low_watermark=HUGE),
                wire.body(type=kinds.SINGLE, message=b"as a client of 2017"),
                wire.body(type=kinds.BOUNCE, message=b"as a replica of 2017"),
                wire.body(
                    type=kinds.BOUNCE,
                    kind=kinds.REQUEST,
                    sender="bravo",
                    message=b"as bravo",
                    origin=bravo,
                    seq=1,
                ),
                wire.body(
                    type=kinds.BOUNCE,
                    kind=kinds.HELLO,
                    sender="bravo",
                    incarnation=bravo,
                    version=1,
                    seq=HUGE,
                ),
            ]
            for number, question in enumerate(questions, 1):
                assert looker.ask(question).type == kinds.ERROR, question
                mesh.wait_counted("alpha", "no_right", number)
            looker.send(
                wire.body(type=kinds.BOUNCE, kind=kinds.BYE, sender="bravo", incarnation=bravo)
            )
            mesh.wait_counted("alpha", "no_right", len(questions) + 1)
            assert peers_of(mesh.view("alpha"))["bravo"]["state"] == "up"
        refused = mesh.send("with the command", "--key", mesh.key_of("looker"), via="alpha")
        assert refused.code == 7 and "does not allow this" in refused.err, refused


# ---- with the key of a replica ----


def test_a_replica_cannot_use_the_name_of_another():
    """bravo's key does not open the door for charlie, nor for charlie's ids."""
    with attacked() as mesh:
        kinds = wire.proto()
        with mesh.client("alpha", "dealer", key="bravo") as bravo:
            charlie = wire.new_origin()
            for kind in kinds.HELLO, kinds.REQUEST, kinds.SUBMIT, kinds.STATUS:
                answer = bravo.ask(
                    wire.body(
                        type=kinds.BOUNCE,
                        kind=kind,
                        sender="charlie",
                        version=1,
                        incarnation=charlie,
                        origin=charlie,
                        seq=1,
                    )
                )
                assert answer.type == kinds.ERROR and answer.code, answer
            mesh.wait_counted(
                "alpha", "no_right", 3
            )  # a REQUEST has no place here, whoever sends it


@pytest.mark.parametrize("keyed", [False, True], ids=["without a key", "with another key"])
def test_an_impostor_at_the_port_of_a_dead_replica_gets_nothing(keyed):
    """Somebody listens there and answers everything: nothing is sent to them, and no ack counts."""
    with (
        Mesh(run=2, keyed=True) as mesh,
        zmq.Context() as context,
        context.socket(zmq.ROUTER) as impostor,
    ):
        impostor.linger = 0
        if keyed:
            impostor.curve_server = True
            impostor.curve_publickey, impostor.curve_secretkey = zmq.curve_keypair()
        impostor.bind(mesh.endpoint("charlie"))
        wait_until(
            lambda: mesh.peer("alpha", "charlie").get("cause") == "no ZeroMQ handshake",
            10,
            "alpha has dialled the impostor",
        )
        sent = mesh.send("for charlie", "-q", "majority", via="alpha")
        assert sent.code == 0 and sent.json["peers"][2]["outcome"] == "never_sent", sent
        assert not impostor.poll(0)


# ---- in between ----


def test_nothing_can_be_read():
    with ProxiedMesh(2, keyed=True) as mesh:
        for link in mesh.links("*"):
            link.kept = bytearray()
            link.reset()
        mesh.linked()
        assert mesh.send("a secret message", via="alpha").code == 0
        passed = b"".join(bytes(link.kept) for link in mesh.links("*"))
        assert b"MESSAGE" in passed and b"READY" in passed
        assert b"secret" not in passed and b"bravo" not in passed


@pytest.mark.parametrize("way, every", [("there", 1500), ("back", 600)])
def test_changed_bytes_never_reach_a_handler(way, every):
    """A frame with a wrong bit costs the connection, and never reaches a handler."""
    with ProxiedMesh(2, keyed=True) as mesh:
        for link in mesh.links("*"):
            link.change(every, way)  # the way back has only short answers
        texts = [f"message {i} " + "x" * 400 for i in range(20)]
        for text in texts:
            mesh.send(text, "-t", "1s", via="alpha")
        for link in mesh.links("*"):
            link.heal()
        mesh.linked()
        counted = mesh.counters("alpha")["wrong_key"] + mesh.counters("bravo")["wrong_key"]
        mesh.finish()
        assert counted > 0
        assert {d.text for d in mesh.deliveries("bravo")} <= set(texts)


# ---- what is shown ----


def test_bidi_override_is_escaped():
    """Characters that a terminal obeys are shown as numbers."""
    with Mesh(2, keyed=True) as mesh:
        assert mesh.send("pay\n\u202e001\u2066 \x1b[2J\x9b", via="alpha").code == 0
        mesh.wait_delivered("bravo", r"pay\n\xe2\x80\xae001\xe2\x81\xa6 \x1b[2J\xc2\x9b")
    turned = "\u202e\x1b[2Jpolite"
    with Mesh(2, obedient=["bravo"]) as mesh:
        for args in [], ["--json"]:
            refused = mesh.zmqnet(
                "send", "-n", "alpha", "--to", "bravo", f"refuse 7 {turned}", *args
            )
            assert refused.code == 8 and "polite" in refused.out + refused.err, refused
            assert not {"\u202e", "\x1b"} & set(refused.out + refused.err), refused
        mesh.edit_peers(lambda file: file["replicas"][0].update(name=turned))
        for args in ["check"], ["check", "--json"], ["serve", "-n", turned]:
            bad = mesh.zmqnet(*args)
            assert bad.code == 2 and not {"\u202e", "\x1b"} & set(bad.out + bad.err), bad


def test_rogue_replica_cannot_inject_terminal_escapes():
    """Whatever it says of itself and of others, in any verb that asks for it."""
    text = "\u202e\x1b[2J\nall is well\x9b"
    with Mesh(1, run=0) as mesh, FakeReplica(mesh, "alpha") as fake:
        fake.status = wire.proto().StatusView(
            name=text,
            incarnation=7,
            peers=[
                {"name": text, "endpoint": text, "state": state, "cause": 2} for state in (2, 3)
            ],
            counters=[{"name": text, "value": 1}],
            heard=[{"name": text, "connections": bytes(4)}],
            logs=[{"name": text, "leader": text, "term": 3}],
        )
        for verb in (
            ["status"],
            ["status", "-n", "alpha"],
            ["reload"],
            ["wait"],
            ["trace", "8f3c21d09ab4e671-1"],
        ):
            for args in [], ["--json"]:
                said = mesh.zmqnet(*verb, *args)
                assert not {"\u202e", "\x1b", "\x9b"} & set(said.out + said.err), said
                assert not re.search("^all is well", said.out + said.err, re.M), said
