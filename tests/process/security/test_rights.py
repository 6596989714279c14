# SPDX-License-Identifier: MIT
"""What each right allows in a replicated log, on every route that a request can take."""

import contextlib

import pytest

from support import wire
from support.log import Tally
from support.wait import wait_until

ENOLOG, EPROTO, ESECURITY = -26, -22, -23
TRY_ANOTHER = 65534
TASK, OPERATOR, TIMER = 1, 2, 3
RIGHTS = "status", "read", "send", "operate"


@contextlib.contextmanager
def keyed_log():
    """alpha is the only member, and bravo forwards to it. Each right has a key of the same name."""
    with Tally(2, keyed=True) as log:
        for right in RIGHTS:
            key = log.zmqnet("keys", "new", right, "--json").json["key"]
            client = {"name": right, "key": key, "may": right}
            log.edit_peers(lambda file, client=client: file["clients"].append(client))
        log.edit_peers(lambda file: file["replicas"][1].update(log="none"))
        log.run(*log.names, queries=1)
        log.wait_complete()
        yield log


@pytest.fixture(name="log")
def log_fixture():
    with keyed_log() as log:
        yield log


def request(operation, **fields):
    fields = {"timeout_ms": 20_000, "leader_wait_ms": 20_000, "since": 1, **fields}
    return wire.proto("zmqnet_log").Request(operation=operation, **fields).SerializeToString()


def submit(client, message, target, **fields):
    fields = {"channel": wire.LOG_CHANNEL, "budget_ms": 20_000, **fields}
    return client.submit_body("", message=message, target=target, **fields)


def status_of(answer):
    """The refusal of the mesh, or else the status of the log's response."""
    return wire.log_response(answer).status if answer.deliveries else answer.code


def ask(client, message, target, **fields):
    return status_of(client.ask(submit(client, message, target, **fields), 25))


def poll(client, **fields):
    message = request("QUERY", timeout_ms=300_000, **fields)
    body = wire.body(kind=wire.proto().LONG_POLL, seq=1, message=message)
    return wait_until(lambda: (r := client.ask(body, 20)).code != TRY_ANOTHER and r, 20, "a reply")


def response(reply):
    return wire.proto("zmqnet_log").Response.FromString(reply.message)


def hold(client):
    assert poll(client, known_hash=response(poll(client)).hash, interim=True).interim


def count(log):
    """The number of entries that have been applied."""
    with log.client("alpha") as client:
        return response(poll(client)).code


def change(log, name, right, at):
    """Only the replica `at` loads the change. The right None removes the key."""

    def edit(file):
        (client,) = (client for client in file["clients"] if client["name"] == name)
        client.update(may=right) if right else file["clients"].remove(client)

    log.edit_peers(edit)
    assert f"{at}" in log.zmqnet("reload", "-n", at).out


# As (coordinator, target): directly, through a coordinator, and through a replica that forwards.
ROUTES = ("alpha", "alpha"), ("bravo", "alpha"), ("bravo", "bravo"), ("alpha", "bravo")
NEEDED = {
    "QUERY": "read",
    "COMMIT_INDEX": "send",
    "APPEND": "send",
    "READ_INDEX": "operate",
    "BACKUP_CHUNK": "operate",
    "ENTRY": "operate",
    "ACCEPT": "operate",
    "POSITION": "operate",
}


@pytest.mark.quick
def test_each_operation_needs_its_right_on_every_route(log):
    for right in RIGHTS:
        for via, target in ROUTES:
            with log.client(via, key=right) as client:
                for operation, needed in NEEDED.items():
                    status = ask(client, request(operation), target)
                    is_allowed = RIGHTS.index(right) >= RIGHTS.index(needed)
                    assert (status != ESECURITY) == is_allowed, (right, via, target, operation)
                    assert status == 0 or not is_allowed or needed == "operate"
    assert count(log) == 2 * len(ROUTES)


def test_a_broadcast_gains_no_right(log):
    with log.client("bravo", key="read") as reader, log.client("bravo", key="send") as sender:
        assert ask(reader, request("QUERY"), "") == ESECURITY
        for channel in 0, 1:
            assert ask(reader, request("QUERY"), "alpha", channel=channel) == ESECURITY
        assert ask(sender, request("BACKUP_CHUNK"), "") == ESECURITY
        assert ask(sender, request("APPEND", authority=OPERATOR), "") == ESECURITY


def test_an_authority_needs_the_right_to_operate_and_no_client_is_a_timer(log):
    """This log does not use the service core, so a call that passes the check gets ENOLOG."""
    batch = {"batch": {"bodies": [b"a", b"b"]}}
    for key in "read", "send", "operate", "bravo":
        for via, target in ROUTES:
            with log.client(via, key=key) as client:
                for authority in TASK, OPERATOR, TIMER:
                    passes = key in ("operate", "bravo") and authority != TIMER
                    for operation, fields in ("QUERY", {}), ("APPEND", {}), ("APPEND", batch):
                        message = request(operation, authority=authority, **fields)
                        answer = client.ask(submit(client, message, target), 25)
                        client.seq += 1  # the second append of a batch uses one
                        status = status_of(answer)
                        if status == 0 and fields:  # a forwarded batch has a status for each append
                            status = wire.log_response(answer).results.results[0].status
                        assert status == (ENOLOG if passes else ESECURITY), (key, via, target)
    assert count(log) == 0


def test_a_client_cannot_pass_for_a_replica_that_forwards(log):
    for via, target in ROUTES:
        with log.client(via, key="operate") as client:
            forged = request("APPEND", authority=TIMER, origin=7, seq=7, for_client=False)
            assert ask(client, forged, target) == EPROTO
    with log.client("alpha", key="read") as client:
        assert response(poll(client, authority=OPERATOR)).status == EPROTO
    assert count(log) == 0


@pytest.mark.parametrize("via", ["alpha", "bravo"])
def test_a_watch_lasts_as_long_as_its_key_may_read(log, via):
    """bravo does not reload, so alpha must recognize the calls that bravo forwards."""
    with log.client(via, "dealer", key="send") as client:
        hold(client)
        change(log, "send", "read", at="alpha")
        assert log.append("one").code == 0
        assert response(client.recv(20)).code == 1
        for target in log.names:
            assert ask(client, request("APPEND"), target) == ESECURITY
            assert ask(client, request("QUERY"), target) == 0
        hold(client)
        change(log, "send", "status", at="alpha")
        assert response(client.recv(20)).status == ESECURITY
    assert count(log) == 1


def test_a_removed_key_loses_the_watch_that_another_replica_forwards(log):
    with log.client("bravo", "dealer", key="read") as client:
        hold(client)
        change(log, "read", None, at="alpha")
        assert response(client.recv(20)).status == ESECURITY
        assert ask(client, request("QUERY"), "bravo") == ESECURITY


def test_a_waiting_append_ends_when_its_key_may_only_read():
    """No leader exists, so both calls wait at alpha. The query succeeds once bravo has started."""
    with Tally(2, keyed=True) as log:
        key = log.zmqnet("keys", "new", "shop", "--json").json["key"]
        log.edit_peers(lambda f: f["clients"].append({"name": "shop", "key": key, "may": "send"}))
        log.run("alpha", queries=1)
        with log.client("alpha", "dealer", key="shop") as client:
            client.send(submit(client, request("APPEND"), "alpha"))
            client.send(submit(client, request("QUERY"), "alpha"))
            client.status()  # is answered after both calls have arrived
            change(log, "shop", "read", at="alpha")
            append = client.recv(20)
            assert (append.seq, status_of(append)) == (1, ESECURITY)
            log.run("bravo", queries=1)
            query = client.recv(25)
            assert (query.seq, status_of(query)) == (2, 0)
        assert count(log) == 0


def test_the_command_names_the_missing_right(log):
    def run(right, *args):
        return log.zmqnet(*args, "--key", log.key_of(right))

    def assert_needs(needed, *args):
        for right in RIGHTS[: RIGHTS.index(needed)]:
            done = run(right, *args)
            assert done.code == 7 and f'"{needed}"' in done.err and "--key" in done.err, done

    assert_needs("read", "query", "count")
    assert run("read", "query", "count").code == 0
    assert_needs("send", "send", "--ordered", "one")
    entry = run("send", "send", "--ordered", "--json", "one").json["index"]
    copies = [
        ("backup", "--force", "copy"),
        ("backup", "--force", "--survivors", "copy"),
        ("backup", "--force", "-n", "alpha", "copy"),
        ("diff", f"{entry}..{entry}"),
    ]
    for args in [*copies, ("export", "copy.jsonl"), ("sql", "select 1")]:
        assert_needs("operate", *args)
    assert not list(log.dir.glob("copy*"))
    for args in copies:
        assert run("operate", *args).code == 0 and run("bravo", *args).code == 0
    assert "read may read" in log.zmqnet("check").out
