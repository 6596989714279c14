# SPDX-License-Identifier: MIT
"""Keys: one command makes them, and from then on nobody else gets in."""

import json
import os
import stat

import pytest
import zmq
import zmq.auth
from zmq.auth.thread import ThreadAuthenticator

from support import wire
from support.log import Tally
from support.mesh import Mesh, peers_text
from support.proc import zmqnet
from support.wait import wait_until

ESECURITY = -23

# ---- making and showing them ----


def test_init_creates_private_key_files_once(tmp_path):
    """Files that only their owner reads, public keys in the peers file, and nothing is made twice."""
    peers = tmp_path / "peers.json"
    peers.write_text(peers_text({"alpha": 3264, "bravo": 3265}))
    os.chmod(peers, 0o664)
    first = zmqnet("-p", peers, "keys", "init", "--json")
    assert first.code == 0, first
    owners = {owner["name"]: owner for owner in first.json["owners"]}
    assert {name: owner["may"] for name, owner in owners.items()} == {
        "alpha": "replica",
        "bravo": "replica",
        "client": "operate",
    }
    for name in owners:
        file = tmp_path / "keys" / f"{name}.key"
        assert stat.S_IMODE(file.stat().st_mode) == 0o600
        assert owners[name]["keys"][0] in file.read_text()
    made = json.loads(peers.read_text())
    assert made["info"]["num_replicas"] == 2 and made["replicas"][0]["host"] == "apollo"
    assert stat.S_IMODE(peers.stat().st_mode) == 0o644
    again = zmqnet("-p", peers, "keys", "init", "--json")
    assert [key["name"] for key in first.json["new"]] == list(owners)
    assert again.json == {**first.json, "new": []}
    assert {**zmqnet("-p", peers, "keys", "show", "--json").json, "new": []} == again.json


def test_init_leaves_a_draft_of_the_peers_file_alone(tmp_path):
    peers, draft = tmp_path / "peers.json", tmp_path / "peers.json.new"
    peers.write_text(peers_text({"alpha": 3264}))
    draft.write_text("mine")
    assert zmqnet("-p", peers, "keys", "init").code == 0
    assert list(tmp_path.glob("*.new")) == [draft] and draft.read_text() == "mine"


def test_init_says_which_key_is_new(tmp_path):
    peers = tmp_path / "peers.json"
    peers.write_text(json.dumps({"replicas": [{"name": "alpha", "address": "localhost:3264"}]}))

    def news():
        return [
            line
            for line in zmqnet("-p", peers, "keys", "init").out.splitlines()
            if line.startswith(("created", "added", "no keys"))
        ]

    assert len(news()) == 2
    assert news() == ["no keys were created, because every replica and client already has one"]
    file = json.loads(peers.read_text())
    del file["clients"][0]["key"]
    file["replicas"].append({"name": "bravo", "address": "localhost:3265"})
    peers.write_text(json.dumps(file))
    assert news() == [
        f"created the key of bravo in {tmp_path}/keys/bravo.key",
        f"added the key of client to the peers file, from the existing {tmp_path}/keys/client.key",
    ]


def test_new_creates_a_key_and_overwrites_none(tmp_path):
    """One key on the machine that will use it; an existing one stays."""
    peers = tmp_path / "peers.json"
    made = zmqnet("-p", peers, "keys", "new", "ops", "--json")
    assert made.code == 0 and len(made.json["key"]) == 40, made
    before = (tmp_path / "keys" / "ops.key").read_text()
    again = zmqnet("-p", peers, "keys", "new", "ops")
    assert again.code == 1 and "not overwritten" in again.err, again
    assert (tmp_path / "keys" / "ops.key").read_text() == before
    assert zmqnet("keys", "new", "../ops", cwd=tmp_path).code == 2


def test_files_that_others_can_touch_are_refused():
    """Each is refused with the remedy: others can change it, or read the secret. tests/unit/os/test_file.c has the rule."""
    with Mesh(1, run=0, keyed=True) as mesh:
        data = mesh.dir / "data"
        data.mkdir()
        for path, code, mode, remedy in (
            (mesh.key_of("alpha"), 7, 0o644, "chmod 600"),
            (mesh.path, 2, 0o666, "chmod go-w"),
            (data, 2, 0o777, "chmod o-w"),
        ):

            def refused(text, code=code):
                done = mesh.zmqnet("serve", "-n", "alpha", "--data", data)
                assert done.code == code and text in done.err, done
                assert "chown" not in done.err

            before = path.stat()
            path.chmod(mode)
            refused(f"{remedy} {path}")
            path.chmod(before.st_mode)
            if os.geteuid() == 0:  # only root can give files away
                os.chown(path, 1, 1)
                refused(f"{path}: it belongs to another user (uid 1). Run as that user")
                os.chown(path, 0, 0)
        mesh.start("alpha", args=["--data", data])


def test_check_says_whether_keys_are_required():
    with Mesh(2, run=0) as mesh:
        assert "admits only the clients on its own machine" in mesh.zmqnet("check").out
        mesh.make_keys()
        assert (
            "keys are required" in (said := mesh.zmqnet("check").out)
            and "client may operate" in said
        )


# ---- a mesh with keys ----


@pytest.mark.quick
def test_a_keyed_mesh_serves_only_clients_with_a_key():
    """`send` needs no other option, whoever has no key gets nothing, and is counted."""
    with Mesh(keyed=True) as mesh:
        sent = mesh.send("with a key")
        assert sent.code == 0 and sent.json["quorum"]["have"] == 3, sent
        with mesh.client("alpha") as client:
            assert wire.is_complete(client.submit("from Python"), mesh.names)
        with wire.Client(mesh.port["alpha"]) as attacker:
            attacker.send(attacker.submit_body("without a key"))
            mesh.wait_counted("alpha", "other_mechanism")
            assert attacker.recv_raw(0.1) is None
        assert not any(mesh.deliveries(name, "without a key") for name in mesh.names)
        assert mesh.zmqnet("status").code == 0


def test_the_key_is_found_by_variable_or_systemd_credentials():
    """--key, its variable, and the credentials of systemd, in this order."""
    with Mesh(2, keyed=True) as mesh:
        elsewhere = mesh.dir / "elsewhere"
        elsewhere.mkdir()
        mesh.key_of("client").rename(elsewhere / "client.key")
        missing = mesh.send("no key", via="alpha")
        assert (
            missing.code == 7
            and "client.key" in missing.err
            and "specify another key file" in missing.err
        ), missing
        for verb in (["status"], ["wait"], ["top"], ["reload"], ["trace", "8f3c21d09ab4e671-1"]):
            missing = mesh.zmqnet(*verb)
            assert (
                missing.code == 7 and "client.key" in missing.err and "alpha" not in missing.err
            ), missing
        for where in (
            {"CREDENTIALS_DIRECTORY": elsewhere},
            {"ZMQNET_KEY": elsewhere / "client.key"},
        ):
            sent = mesh.send(
                "with a key", via="alpha", extra_env={k: str(v) for k, v in where.items()}
            )
            assert sent.code == 0, sent


def test_a_libzmq_peer_with_zap_gets_our_hello():
    """A replica in Python, whose libzmq asks a ZAP handler about each key."""
    with Mesh(run=2, keyed=True) as mesh, zmq.Context() as context:
        authenticator = ThreadAuthenticator(context)
        authenticator.start()
        try:
            authenticator.configure_curve(domain="*", location=zmq.auth.CURVE_ALLOW_ANY)
            with context.socket(zmq.ROUTER) as charlie:
                charlie.linger = 0
                charlie.curve_server = True
                charlie.curve_publickey, charlie.curve_secretkey = zmq.auth.load_certificate(
                    mesh.key_of("charlie")
                )
                charlie.bind(mesh.endpoint("charlie"))
                assert charlie.poll(20_000), "a HELLO comes"
                hello = wire.decode(charlie.recv_multipart()[-1])
                assert hello.kind == wire.proto().HELLO and hello.target == "charlie", hello
        finally:
            authenticator.stop()


@pytest.mark.quick
def test_a_wrong_key_is_refused():
    """Exit code 7, and a sentence that says whose key it is."""
    with Mesh(2, keyed=True) as mesh:
        assert mesh.zmqnet("keys", "new", "attacker").code == 0
        refused = mesh.send("hello", "--key", mesh.key_of("attacker"), via="alpha")
        assert (
            refused.code == 7
            and "does not know the key" in refused.err
            and "revoked" in refused.err
        ), refused
        attacker = zmqnet("keys", "new", "other", "--json", cwd=mesh.dir).json["key"]
        other = mesh.dir / "other.json"
        other.write_text(mesh.path.read_text().replace(mesh.public_key("alpha"), attacker))
        refused = zmqnet("-p", other, "send", "-n", "alpha", "hello", cwd=mesh.dir)
        assert refused.code == 7 and "its key does not match the peers file" in refused.err, refused
        assert (
            "If you have revoked" in refused.err
        ), "the old peers file would make a stolen key valid again"
        for verb in (
            ["send", "hello"],
            ["send", "--ordered", "hello"],
            ["status"],
            ["status", "-n", "alpha"],
            ["wait", "-t", "1h"],
            ["reload"],
            ["top"],
            ["bench", "-X"],
            ["trace", "8f3c21d09ab4e671-1"],
        ):
            if verb[0] in ("send", "bench"):
                verb += ["-t", "1m"]  # longer than a test may last: nobody waits for it
            refused = mesh.zmqnet(*verb, "--key", mesh.key_of("attacker"))
            assert refused.code == 7 and "does not know the key" in refused.err, refused
        wrong = mesh.zmqnet("serve", "-n", "alpha", "--key", mesh.key_of("bravo"))
        assert wrong.code == 7 and "does not list this key for" in wrong.err, wrong


def test_a_client_may_use_the_key_of_a_replica():
    """As the workers of a server have it: they may send at every replica, and are never taken for alpha."""
    with Tally(3, keyed=True) as log:
        log.run(*log.names, queries=1)
        log.wait_complete()
        key = ("--key", log.key_of("alpha"))
        watchers = [
            log.spawn_zmqnet("query", "--watch", "-t", "60s", *key, "-n", name, "count")
            for name in log.names
        ]
        for name in log.names:
            done = log.append(name, *key, "-t", "60s", via=name)
            assert done.code == 0, done
        for watcher in watchers:  # the code of an answer is the count
            wait_until(
                lambda: watcher.err.matching("refused with code 3"),
                20,
                "the watcher sees all three",
            )
            watcher.kill()
        assert log.zmqnet("backup", *key, log.dir / "backup").code == 0
        assert "replicas" in log.zmqnet("status", "--json", *key).json
        assert "does not allow" in (done := log.zmqnet("reload", *key)).out + done.err, done
        log.wait_complete()

        # Without alpha's vote the log cannot remove it, so its key stays that of an unlisted member.
        with log.client("bravo", key="alpha") as worker:
            assert worker.status().peers
            log.kill("alpha")
            log.kill("charlie")
            log.edit_peers(lambda file: (file["replicas"].pop(0), file.pop("info")))
            wait_until(
                lambda: log.zmqnet("reload", "-n", "bravo").code == 0, 20, "bravo has the new file"
            )
            assert "alpha" in log.view("bravo")["unlisted"]
            assert worker.submit("revoked").code == ESECURITY


def test_two_meshes_never_mix():
    """Without keys: one wrong port leads from staging to production."""
    with Mesh(2, run=0) as production, Mesh(2, run=0) as staging:
        for mesh, name in (production, "production"), (staging, "staging"):
            mesh.edit_peers(lambda file, name=name: file.update(mesh=name))
        production.start("alpha", "bravo")
        production.linked()
        staging.edit_peers(
            lambda file: file["replicas"][1].update(address=f"127.0.0.1:{production.port['bravo']}")
        )
        staging.start("alpha")
        wait_until(lambda: wire.cause(staging.wire_peer("alpha", "bravo")) == "MESH", 10, "refusal")
        refused = staging.send("a test", via="bravo")
        assert refused.code == 7 and "a different mesh" in refused.err, refused
        assert not production.deliveries("bravo", "a test")
