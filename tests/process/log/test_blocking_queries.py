# SPDX-License-Identifier: MIT
"""Blocking queries of plain ZeroMQ clients, as docs/reference/log-protocol.md has them."""

import json

import pytest

from support import wire
from support.log import Tally
from support.wait import wait_until

TRY_ANOTHER = 65534
EPROTO, ESECURITY, ENOLEADER, EAPPLY, EREPLY, EUNCHANGED = -22, -23, -25, -27, -28, -29
XXH3_OF_NOTHING = 0x2D06800538D394C2


def request(**fields):
    log = wire.proto("zmqnet_log")
    return log.Request(
        **{"operation": log.QUERY, "timeout_ms": 300_000, **fields}
    ).SerializeToString()


def poll(seq=0, **fields):
    return wire.body(kind=wire.proto().LONG_POLL, seq=seq, message=request(**fields))


def response(reply):
    return wire.proto("zmqnet_log").Response.FromString(reply.message)


def served(client, message):
    return wait_until(
        lambda: (reply := client.ask(message, 20)).code != TRY_ANOTHER and reply, 20, "it serves"
    )


def hold(client, seq):
    known = response(served(client, poll())).hash
    reply = served(client, poll(seq, known_hash=known, interim=True))
    assert (reply.seq, reply.interim) == (seq, True)


def wait_held(log, name, n):
    with log.client(name) as client:
        wait_until(lambda: client.status().logs[0].held_queries == n, 20, f"{name} holds {n}")


@pytest.mark.quick
def test_a_req_socket_watches():
    with Tally(1) as log:
        log.run("alpha", queries=1)
        with log.client("alpha") as client:
            first = response(served(client, poll()))
            assert (first.code, first.hash) == (0, XXH3_OF_NOTHING)
            assert (
                response(served(client, poll(known_hash=first.hash, timeout_ms=50))).status
                == EUNCHANGED
            )
            client.send(poll(known_hash=first.hash))
            wait_held(log, "alpha", 1)
            assert '"held_queries": 1' in json.dumps(json.loads(log.zmqnet("status", "--json").out))
            assert log.append("one").code == 0
            second = response(client.recv(20))
            assert (second.code, second.hash) == (1, XXH3_OF_NOTHING + 1)


def test_a_poll_is_replaced_cancelled_or_dropped_with_its_connection():
    with Tally(1) as log:
        log.run("alpha", queries=1)
        with log.client("alpha", "dealer") as client:
            for seq in (1, 2, 2):
                hold(client, seq)
            wait_held(log, "alpha", 2)
            client.send(wire.body(kind=wire.proto().LONG_POLL, seq=1))
            wait_held(log, "alpha", 1)
        wait_held(log, "alpha", 0)


def test_a_bad_blocking_query_is_refused():
    with Tally(1) as log:
        log.run("alpha", queries=1)
        with log.client("alpha") as client:
            assert response(served(client, poll(response_max=1))).status == EREPLY
            for bad in (
                poll(timeout_ms=0),
                poll(operation="APPEND", since=1),
                wire.body(kind=wire.proto().LONG_POLL, message=b"\xff"),
            ):
                assert response(client.ask(bad)).status == EPROTO
            answer = client.submit(
                "", message=request(known_hash=1), channel=wire.LOG_CHANNEL, target="alpha"
            )
            assert "LONG_POLL" in wire.log_response(answer).text


@pytest.mark.parametrize(
    "fault, status", [("cut off", ENOLEADER), ("stuck", ENOLEADER), ("stopped", EAPPLY)]
)
def test_an_unfit_replica_sends_its_watchers_elsewhere(fault, status):
    with Tally(3) as log:
        log.run("alpha", queries=1, full=1)
        log.run("bravo", "charlie", queries=1)
        with log.client("alpha", "dealer") as client:
            hold(client, 1)
            if fault == "cut off":
                log.kill("bravo")
                log.kill("charlie")
            else:
                if fault == "stuck":
                    (log.dir / "alpha.apply").touch()
                log.append("grow", via="bravo")
            reply = client.recv(20)
            assert (reply.seq, reply.code) == (1, TRY_ANOTHER)
            assert response(client.ask(poll())).status == status
        (log.dir / "alpha.apply").unlink(missing_ok=True)


def test_a_key_that_loses_its_right_loses_its_queries():
    with Tally(1, keyed=True) as log:
        log.run("alpha", queries=1)
        with log.client("alpha", "dealer") as client:
            hold(client, 1)
            log.edit_peers(lambda file: file["clients"][0].update(may="status"))
            log.zmqnet("reload")
            assert response(client.recv(20)).status == ESECURITY
            assert client.ask(poll()).code == ESECURITY
