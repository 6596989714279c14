# SPDX-License-Identifier: MIT
"""Clients without our library: those of the legacy program, and every form of envelope."""

import threading

import pytest
import zmq

from support import ports, wire
from support.mesh import Mesh

SORTS = ("req", "correlated", "dealer", "bare")


def legacy(text, **fields):
    """A message of the legacy program: fields 1 to 3, with the recipient's name as the sender."""
    return wire.body(type=wire.proto().SINGLE, sender="bravo", message=text.encode(), **fields)


@pytest.mark.quick
def test_legacy_client_learns_of_a_dead_replica():
    with Mesh() as mesh, mesh.client("bravo") as client:
        mesh.lose("charlie")
        answer = client.ask(legacy("hello"))
        text = answer.message.decode()
        assert "/3 acked" in text and "charlie never_sent: connection refused" in text, answer


def test_legacy_replica_is_answered():
    """A BOUNCE without our fields is acked in the way of the legacy program."""
    with Mesh(1) as mesh, mesh.client("alpha") as client:
        request = legacy("bounced")
        request.type = wire.proto().BOUNCE
        answer = client.ask(request)
        assert answer.message == b"ACK"
        assert mesh.wait_delivered("alpha", "bounced")


def _proxy(context, front, back, control):
    with context.socket(zmq.ROUTER) as router, context.socket(zmq.DEALER) as dealer:
        with context.socket(zmq.PAIR) as stop:
            for socket in (router, dealer, stop):
                socket.linger = 0
            router.bind(f"tcp://127.0.0.1:{front}")
            dealer.connect(f"tcp://127.0.0.1:{back}")
            stop.connect(control)
            zmq.proxy_steerable(router, dealer, None, stop)


@pytest.mark.parametrize("sort", ["req", "correlated", "dealer"])
def test_clients_behind_a_proxy_get_their_own_answers(sort):
    """Two clients share a connection, and each gets its own answers."""
    (front,) = ports.take(1)
    with Mesh() as mesh, zmq.Context() as context, context.socket(zmq.PAIR) as stop:
        stop.linger = 0
        stop.bind("inproc://stop")
        thread = threading.Thread(
            target=_proxy, args=(context, front, mesh.port["alpha"], "inproc://stop")
        )
        thread.start()
        try:
            with wire.Client(front, sort) as one, wire.Client(front, sort) as two:
                first, second = one.submit_body("one"), two.submit_body("two")
                one.send(first)
                two.send(second)
                for client in (two, one):
                    answer = client.recv()
                    assert wire.is_complete(answer, mesh.names), answer
                    assert answer.origin == client.origin
        finally:
            stop.send(b"TERMINATE")
            thread.join()


def test_a_slow_request_keeps_its_envelope():
    """A proxy's DEALER sends the requests of all its clients on one connection."""
    with Mesh(2) as mesh, mesh.client("alpha", "bare") as proxy:

        def submit(route: bytes, **fields: object) -> None:
            body = proxy.submit_body("x", budget_ms=60_000, **fields)
            proxy.socket.send_multipart([route, b"", body.SerializeToString()])

        def answered_route() -> bytes:
            assert proxy.socket.poll(20_000)
            return proxy.socket.recv_multipart()[0]

        mesh.pause("bravo")
        submit(b"slow", target="bravo", low_watermark=0)
        for _ in range(200):
            submit(b"q" * 255, target="alpha", low_watermark=0)
            assert answered_route() == b"q" * 255
        mesh.resume("bravo")
        assert answered_route() == b"slow"


def test_many_clients_are_served_at_once():
    with Mesh() as mesh:
        clients = [mesh.client(mesh.names[i % 3], SORTS[i % 4]) for i in range(30)]
        try:
            for client in clients:
                client.send(client.submit_body("hello"))
            for client in clients:
                assert wire.is_complete(client.recv(), mesh.names)
        finally:
            for client in clients:
                client.close()


def test_a_client_that_leaves_before_its_answer_does_no_harm():
    with Mesh() as mesh:
        for _ in range(20):
            with mesh.client("alpha", "dealer") as client:
                client.send(client.submit_body("gone"))
                client.socket.linger = 500
        assert mesh.send("hello").code == 0
