# SPDX-License-Identifier: MIT
"""What each kind of key may ask of a machine in a managed cluster. The clients are plain ZeroMQ
sockets, and try every kind of message, every operation of a log, and every request of the cluster
module."""

import json

import pytest
import zmq

from support import wire
from support.cluster import Cluster, secret_key_of
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)

ENOLOG, ESECURITY = -26, -23
SYSTEM_LOG = ".cluster"
MARK = "intruder"
OPERATIONS = (
    *("invite", "join", "remove", "meet", "rotate", "grant", "revoke", "recover", "wait"),
    *("admit", "add_key", "retire_key", "forward", "sync", "peers"),
)


def cluster_request(op):
    """Has the members that any operation needs."""
    edit = {
        "name": "bravo" if op in ("remove", "forward") else MARK,
        "key": zmq.curve_keypair()[0].decode(),
        "role": "",
        "may": 4,
        "address": "127.0.0.1:1",
        "addresses": ["127.0.0.1:1"],
    }
    request = {"op": op, **edit, "edit": {"op": "remove", **edit}}
    return wire.body(kind=wire.proto().CLUSTER, message=json.dumps(request).encode())


def log_requests(**fields):
    log = wire.proto("zmqnet_log")
    fields = {"since": 1, "timeout_ms": 2000, "body": MARK.encode(), **fields}
    return [
        log.Request(operation=operation, **fields).SerializeToString()
        for operation in log.Operation.values()
    ]


def mesh_requests():
    """Every kind, for the handler and for each log, under the name of a machine."""
    proto = wire.proto()
    payloads = [(0, MARK.encode())]
    payloads += [(wire.LOG_CHANNEL, m) for m in log_requests() + log_requests(log=SYSTEM_LOG)]
    for kind in proto.Kind.values():
        carries = kind in (proto.REQUEST, proto.SUBMIT, proto.LONG_POLL)
        for channel, message in payloads if carries else payloads[:1]:
            yield wire.body(
                kind=kind,
                sender="bravo",
                message=message,
                channel=channel,
                origin=wire.new_origin(),
                seq=1,
                budget_ms=2000,
                version=1,
                reload=2,
            )


def connect(cluster, secret_key, server_key=None):
    key = cluster.key_file(secret_key)
    server_key = server_key or cluster.public_key("alpha")
    return wire.Client(cluster.port["alpha"], "dealer", key=key, server_key=server_key)


def ask(cluster, secret_key, message, server_key=None):
    """Return the JSON of the answer. A machine closes such a connection after one answer."""
    with connect(cluster, secret_key, server_key) as client:
        client.send_raw(message if isinstance(message, bytes) else message.SerializeToString())
        answer = client.recv(20)
    assert answer is not None and answer.kind == wire.proto().CLUSTER, (message, answer)
    assert not answer.deliveries and not answer.HasField("status"), answer
    return json.loads(answer.message)


def assert_undisturbed(cluster, version):
    cluster.append("last")
    for name in "alpha", "bravo":
        cluster.wait_applied("last", name)
        assert cluster.texts(name) == ["last"] and not cluster.deliveries(name)
        assert cluster.state(name)["version"] == version


def test_the_key_of_an_invitation_may_only_ask_to_join():
    with Cluster() as cluster:
        cluster.form(2)
        token = cluster.invite()
        version = cluster.state("alpha")["version"]
        others = [cluster_request(op) for op in OPERATIONS if op != "admit"]
        for message in *mesh_requests(), *others, b"\xff" * 100:
            answer = ask(cluster, secret_key_of(token), message)
            assert answer.keys() == {"code", "text"} and answer["code"] == ESECURITY, message
        assert_undisturbed(cluster, version)
        cluster.begin("charlie", "-n", "charlie", token=token)


@pytest.mark.parametrize("how", ["removed", "stolen", "rotated"])
def test_a_retired_key_gets_only_a_notice(how):
    with Cluster() as cluster:
        cluster.form()
        secret_key = cluster.state("charlie")["secret_key"]
        if how == "rotated":
            cluster.operate("rotate", at="charlie")
        else:
            cluster.operate("remove", "charlie", *(["--stolen"] if how == "stolen" else []))
        retired = zmq.curve_public(secret_key.encode()).decode()
        wait_until(lambda: retired in cluster.state("alpha")["retired"], 20, "alpha knows")
        cluster.invite()  # after which alpha's node is sure to have the document of its file
        state = cluster.state("alpha")
        notice = {"is_notice": True, **{key: state[key] for key in ("id", "epochs", "version")}}
        for message in *mesh_requests(), *map(cluster_request, OPERATIONS), b"\xff" * 100:
            assert ask(cluster, secret_key, message) == notice, message
        assert_undisturbed(cluster, state["version"])


def granted_key(cluster):
    cluster.operate("grant", "web", "web.json", "--may", "operate")
    return json.loads((cluster.dir / "web.json").read_text())["zmqnet_cluster"]["secret_key"]


def test_no_client_can_administer_the_cluster_over_the_network():
    with Cluster() as cluster:
        cluster.form(2)
        secret_key = granted_key(cluster)
        version = cluster.state("alpha")["version"]
        for op in OPERATIONS:
            answer = ask(cluster, secret_key, cluster_request(op))
            if op == "peers":
                assert "secret" not in json.dumps(answer) and len(answer["replicas"]) == 2
            else:
                assert answer["code"] == ESECURITY, op
        assert_undisturbed(cluster, version)


def test_the_former_key_of_a_machine_only_hands_out_the_peers_file():
    with Cluster() as cluster:
        cluster.form(2)
        secret_key = granted_key(cluster)
        former_key = cluster.public_key("alpha")
        cluster.operate("rotate")
        version = cluster.state("alpha")["version"]
        for message in *mesh_requests(), *map(cluster_request, OPERATIONS):
            answer = ask(cluster, secret_key, message, former_key)
            assert "replicas" in answer or answer["code"] == ESECURITY, message
        assert_undisturbed(cluster, version)


@pytest.mark.parametrize("owner", ["client", "machine"])
def test_no_key_reaches_the_system_log_on_any_route(owner):
    with Cluster() as cluster:
        cluster.form(2)
        secret_key = granted_key(cluster)
        if owner == "machine":
            secret_key = cluster.state("alpha")["secret_key"]
        version = cluster.state("alpha")["version"]
        with connect(cluster, secret_key) as client:
            for target in "alpha", "bravo":
                for message in log_requests(log=SYSTEM_LOG):
                    fields = {"message": message, "channel": wire.LOG_CHANNEL, "target": target}
                    answer = client.ask(client.submit_body("", budget_ms=20_000, **fields), 25)
                    code = wire.log_response(answer).status if answer.deliveries else answer.code
                    assert code < 0, (message, answer)
        assert_undisturbed(cluster, version)
