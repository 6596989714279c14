# SPDX-License-Identifier: MIT
"""Why zmq_poll() shows no event for the socket of a healthy peer (docs/patterns.md).

These tests use only libzmq. One thread plays all replicas, so the test decides the order of the
replies, and no result depends on timing.
"""

import select

import pytest
import zmq

NONE = 0  # what the binding for Go prints as <NONE>


@pytest.fixture(name="new_socket")
def _new_socket():
    context, sockets = zmq.Context(), []

    def new_socket(kind):
        sockets.append(context.socket(kind))
        return sockets[-1]

    yield new_socket
    context.destroy(linger=0)


def link(near, far, endpoint="tcp://127.0.0.1:*"):
    far.bind(endpoint)
    near.connect(far.last_endpoint)
    return near, far


def poll_all(sockets):
    """One call of zmq_poll(), without a timeout. Like PollAll in Go, returns the events of every socket."""
    events = dict(zmq.zmq_poll([(socket, zmq.POLLIN) for socket in sockets], -1))
    return [events.get(socket, NONE) for socket in sockets]


def broadcast(new_socket):
    """Returns a REQ socket for each of two peers, and the peers, which have both received the message."""
    requests, peers = zip(*(link(new_socket(zmq.REQ), new_socket(zmq.REP)) for _ in range(2)))
    for request in requests:
        request.send(b"message")
    assert [peer.recv() for peer in peers] == [b"message", b"message"]
    return requests, peers


def test_a_poll_returns_at_the_first_reply_and_shows_no_event_for_the_slower_peer(new_socket):
    (to_alpha, to_charlie), (alpha, charlie) = broadcast(new_socket)

    alpha.send(b"ack")
    assert poll_all([to_alpha, to_charlie]) == [zmq.POLLIN, NONE]
    assert to_alpha.recv() == b"ack"

    # Nothing is wrong with charlie or with the socket: a second poll finds the reply.
    charlie.send(b"ack")
    assert poll_all([to_alpha, to_charlie]) == [NONE, zmq.POLLIN]
    assert to_charlie.recv() == b"ack"


def test_a_poll_shows_both_events_if_both_replies_have_arrived(new_socket):
    requests, peers = broadcast(new_socket)
    for request, peer in zip(requests, peers):
        peer.send(b"ack")
        request.poll()
    assert poll_all(requests) == [zmq.POLLIN, zmq.POLLIN]


def test_reopening_the_socket_loses_the_ack_of_a_delivered_message(new_socket):
    (_, to_charlie), (_, charlie) = broadcast(new_socket)
    to_charlie.close(linger=0)
    to_charlie = new_socket(zmq.REQ)
    to_charlie.connect(charlie.last_endpoint)
    charlie.send(b"ack")

    to_charlie.send(b"next message")
    assert charlie.recv() == b"next message"
    charlie.send(b"next ack")
    assert to_charlie.recv() == b"next ack"


# ---- two other suspects, which have other symptoms ----


def test_a_stale_reply_causes_an_event_without_a_message(new_socket):
    request = new_socket(zmq.REQ)
    request.req_relaxed = request.req_correlate = 1
    _, peer = link(request, new_socket(zmq.REP))
    request.send(b"first")
    assert peer.recv() == b"first"
    request.send(b"second")
    peer.send(b"reply to the first")

    assert poll_all([request]) == [zmq.POLLIN]
    with pytest.raises(zmq.Again):
        request.recv(zmq.DONTWAIT)


def test_a_send_hides_a_message_from_the_descriptor_but_not_from_a_poll(new_socket):
    def is_readable(socket):
        return bool(select.select([socket.fd], [], [], 0)[0])

    # With inproc, a message has arrived when send() returns.
    near, far = link(new_socket(zmq.DEALER), new_socket(zmq.DEALER), "inproc://far")
    assert near.poll(0) == NONE and not is_readable(near)
    far.send(b"message")
    assert is_readable(near)

    near.send(b"anything")
    assert not is_readable(near)
    assert poll_all([near]) == [zmq.POLLIN]
