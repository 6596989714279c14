# SPDX-License-Identifier: MIT
"""Keys that change under load: no broadcast fails, and whoever lost its key is disconnected."""

import json
import signal

import pytest

from support import wire
from support.env import DEADLINE_SCALE
from support.load import Load
from support.mesh import Mesh
from support.survive import FULL
from support.wait import wait_until

COORDINATORS = ("alpha", "bravo")
ASKED_LEAST = 20_000 if FULL else 300  # in all
REPLY_TIMEOUT_S = 5


def read_again(mesh, *names):
    """SIGHUP; return when these (default: all) use the new keys."""
    names = names or mesh.names

    def said(name):
        return len(mesh.procs[name].err.matching("reload.done"))

    before = {name: said(name) for name in names}
    for name in names:
        mesh.procs[name].signal(signal.SIGHUP)
    wait_until(lambda: all(said(name) > before[name] for name in names), 5, "reloaded")


def set_key(mesh, name, key):
    def change(file):
        next(r for r in file["replicas"] if r["name"] == name)["key"] = key

    mesh.edit_peers(change)


def rotate(mesh, name):
    """As docs/reference/security.md says."""
    old = mesh.public_key(name)
    new = mesh.zmqnet("keys", "new", name, "--dir", mesh.dir / "new", "--json").json
    set_key(mesh, name, [old, new["key"]])
    read_again(mesh)
    (mesh.dir / "new" / f"{name}.key").rename(mesh.key_of(name))
    read_again(mesh, name)
    set_key(mesh, name, new["key"])
    read_again(mesh)


def check_all_acked(load, mesh):
    failed = [
        asked
        for asked in load.asked()
        if asked.answer is None or not wire.is_complete(asked.answer, mesh.names)
    ]
    assert not failed, f"{len(failed)} of {len(load.asked())} failed: {failed[:3]}"


@pytest.mark.quick
def test_key_rotation_fails_no_broadcast():
    """Each replica gets a new key, one after the other."""
    with Mesh(keyed=True) as mesh:
        with Load(mesh, COORDINATORS, timeout_s=REPLY_TIMEOUT_S) as load:
            # A client whose handshake is not over has the old key, and cannot connect after the change.
            wait_until(
                lambda: all(load.asked(name) for name in COORDINATORS),
                20,
                "the clients are connected",
            )
            for name in mesh.names:
                rotate(mesh, name)
                load.wait_for_more(ASKED_LEAST // 3)
        check_all_acked(load, mesh)
        assert mesh.send("with the new keys").code == 0


def test_large_bodies_travel_after_a_key_rotation():
    """They have a connection of their own, which is encrypted too, also with keys that have changed."""
    with Mesh(keyed=True) as mesh:
        for _ in range(2):
            sent = mesh.send("-", stdin=b"x" * (1 << 20), via="alpha")
            assert sent.code == 0 and sent.json["quorum"]["have"] == 3, sent
            rotate(mesh, "alpha")


def test_a_running_mesh_converts_to_keys_without_failures():
    """A mesh without keys gets keys: first for those that have one, then for all."""
    with Mesh() as mesh:
        with Load(mesh, COORDINATORS, timeout_s=REPLY_TIMEOUT_S) as plain:
            mesh.edit_peers(lambda file: file.update(security="moving"))
            mesh.make_keys()
            read_again(mesh)
            plain.wait_for_more(ASKED_LEAST // 3)
            with Load(mesh, COORDINATORS, timeout_s=REPLY_TIMEOUT_S) as keyed:
                keyed.wait_for_more(ASKED_LEAST // 3)
        check_all_acked(plain, mesh)
        check_all_acked(keyed, mesh)
        assert mesh.counters("alpha")["without_key"] > 0
        assert mesh.peer("alpha", "bravo")["without_key"]
        with Load(mesh, COORDINATORS, timeout_s=REPLY_TIMEOUT_S) as keyed:
            mesh.edit_peers(lambda file: file.update(security="required"))
            read_again(mesh)
            keyed.wait_for_more(ASKED_LEAST // 3)
        check_all_acked(keyed, mesh)
        assert not mesh.peer("alpha", "bravo")["without_key"]


def test_reload_reports_unusable_files_and_the_replica_continues():
    """An operator needs no signal. A replica that cannot use its files says so, and goes on."""
    with Mesh(2, keyed=True) as mesh:
        done = mesh.zmqnet("reload", "--json")
        assert done.code == 0 and {line["name"] for line in done.jsons} == set(mesh.names), done
        wait_until(
            lambda: all(mesh.procs[name].err.matching("reload.done") for name in mesh.names),
            5,
            "the log tells of it",
        )
        key = mesh.zmqnet("keys", "new", "sender", "--json").json["key"]
        mesh.edit_peers(
            lambda file: file["clients"].append({"name": "sender", "key": key, "may": "send"})
        )
        assert mesh.zmqnet("reload", "-n", "alpha").code == 0
        has = {name: mesh.view(name)["peers_hash"] for name in mesh.names}
        assert has["alpha"] != has["bravo"], "bravo does not know the new key"
        done = mesh.zmqnet("reload", "--json")
        assert done.code == 0 and {line["peers_hash"] for line in done.jsons} == {
            has["alpha"]
        }, done
        refused = mesh.zmqnet("reload", "-n", "alpha", "--key", mesh.key_of("sender"))
        assert refused.code == 7 and "does not allow this" in refused.err, refused
        mesh.key_of("alpha").rename(mesh.dir / "gone")
        failed = mesh.zmqnet("reload", "-n", "alpha")
        assert failed.code == 2 and "keys" in failed.err, failed
        assert mesh.send("still there").code == 0


def test_only_the_connection_of_a_removed_client_is_closed():
    """Its open connection is closed, and others are not."""
    with Mesh(keyed=True) as mesh:
        key = mesh.zmqnet("keys", "new", "ops", "--json").json["key"]
        mesh.edit_peers(
            lambda file: file["clients"].append({"name": "ops", "key": key, "may": "send"})
        )
        read_again(mesh)
        with mesh.client("alpha", key="ops") as ops, mesh.client("alpha") as other:
            assert wire.is_complete(ops.submit("one"), mesh.names)
            assert wire.is_complete(other.submit("one"), mesh.names)
            mesh.edit_peers(lambda file: file["clients"].pop())
            read_again(mesh)
            ops.send(ops.submit_body("two"))
            assert wire.is_complete(other.submit("two"), mesh.names)
            mesh.wait_counted("alpha", "unknown_key")
            assert ops.recv_raw(0.1 / DEADLINE_SCALE) is None


def test_bad_file_changes_nothing():
    """All or nothing, and the log says why."""
    with Mesh(2, keyed=True) as mesh:
        good = mesh.path.read_text()
        file = json.loads(good)
        file["replicas"][0]["key"] = "no key"
        mesh.path.write_text(json.dumps(file))
        mesh.procs["bravo"].signal(signal.SIGHUP)
        wait_until(
            lambda: mesh.procs["bravo"].err.matching("reload.refused .*is not a public key"),
            5,
            "refusal",
        )
        mesh.path.write_text(good)
        assert mesh.send("still there").code == 0


def test_reload_fails_unless_all_have_read_the_keys():
    """The edit has not reached the replicas' machines, so the key that it removes still works."""
    with Mesh(2, keyed=True) as mesh:
        key = mesh.zmqnet("keys", "new", "ops", "--json").json["key"]
        edited = mesh.dir / "edited.json"
        edited.write_text(mesh.path.read_text())
        mesh.edit_peers(
            lambda file: file["clients"].append({"name": "ops", "key": key, "may": "send"})
        )
        assert mesh.zmqnet("reload").code == 0
        done = mesh.zmqnet("reload", "-p", edited)
        assert done.code == 2 and "alpha loaded a peers file whose keys differ" in done.err, done
        done = mesh.zmqnet("status", "-p", edited)
        assert done.code == 3, done
        mesh.reports(
            "keys_differ", "bravo", "uses different keys", source=lambda: mesh.health("-p", edited)
        )
        assert mesh.zmqnet("status", "-n", "alpha", "-p", edited).code == 3
