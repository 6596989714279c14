# SPDX-License-Identifier: MIT
"""Replicas are added, removed and moved while calls go on, and none of these calls fails."""

import errno
import json
import os
import signal
import socket

import pytest

from support import ports
from support.load import Load, MAJORITY
from support.mesh import Mesh
from support.survive import FULL
from support.wait import wait_until

COORDINATORS = ("alpha", "bravo")
ASKED_LEAST = 20_000 if FULL else 600  # in all
REPLY_TIMEOUT_S = 5


def reload_all(mesh):
    """As an operator does. Every replica of the peers file has the same one then."""
    done = mesh.zmqnet("reload", "--json")
    assert done.code == 0 and len({line["peers_hash"] for line in done.jsons}) == 1, done
    assert done.jsons[0]["peers_hash"] == mesh.zmqnet("check", "--json").json["peers_hash"]


def remove(mesh, name):
    mesh.edit_peers(
        lambda file: file.update(replicas=[r for r in file["replicas"] if r["name"] != name])
    )


def move(mesh, name, port, host="127.0.0.1"):
    mesh.edit_peers(
        lambda file: file["replicas"][mesh.names.index(name)].update(
            address=f"{host}:{port}", port=port
        )
    )


def check_none_failed(*loads):
    for load in loads:
        failed = [one for one in load.asked() if one.answer is None or one.answer.code != 0]
        assert not failed, f"{len(failed)} of {len(load.asked())} failed: {failed[:3]}"


def test_changes_of_members_under_load_fail_no_call():
    """delta is added, charlie moves to another port, and delta is removed again."""
    with Mesh(4, run=0) as mesh:
        whole = mesh.path.read_text()
        remove(mesh, "delta")
        mesh.start("alpha", "bravo", "charlie")
        mesh.linked()
        with (
            Load(mesh, COORDINATORS, timeout_s=REPLY_TIMEOUT_S, quorum=MAJORITY) as load,
            Load(mesh, COORDINATORS, timeout_s=REPLY_TIMEOUT_S, target="bravo") as single,
        ):
            load.wait_for_more(ASKED_LEAST // 4)

            mesh.path.write_text(whole)
            mesh.start("delta")
            reload_all(mesh)
            mesh.linked()
            load.wait_for_more(ASKED_LEAST // 4)

            assert mesh.end("charlie") == 0
            (mesh.port["charlie"],) = ports.take(1)
            move(mesh, "charlie", mesh.port["charlie"])
            mesh.start("charlie")
            reload_all(mesh)
            mesh.linked()
            load.wait_for_more(ASKED_LEAST // 4)

            assert mesh.end("delta") == 0
            remove(mesh, "delta")
            reload_all(mesh)
            load.wait_for_more(ASKED_LEAST // 4)
        check_none_failed(load, single)
        last = load.asked()[-1].answer
        assert {delivery.name for delivery in last.deliveries} == {
            "alpha",
            "bravo",
            "charlie",
        }, last


def test_a_replica_that_is_not_accepted_yet_redirects_clients():
    """Until the others accept delta, delta sends the clients on."""
    with Mesh(4, run=0) as mesh:
        whole = mesh.path.read_text()
        remove(mesh, "delta")
        mesh.start("alpha", "bravo", "charlie")
        mesh.path.write_text(whole)
        mesh.start("delta")
        wait_until(
            lambda: all(
                "not in the other's peers file" in mesh.peer("delta", name)["cause"]
                for name in ("alpha", "bravo", "charlie")
            ),
            10,
            "all refuse delta",
        )
        sent = mesh.zmqnet("send", "--json", "-q", "majority", "1", "2", "3", "4")
        assert sent.code == 0 and "delta" not in {receipt["via"] for receipt in sent.jsons}, sent
        sent = mesh.zmqnet("send", "-n", "delta", "5")
        assert sent.code == 6 and "Give all replicas the same peers file" in sent.err, sent
        assert not mesh.deliveries("delta")


@pytest.mark.quick
def test_a_replica_moves_to_another_port_without_a_restart():
    """A replica listens at its new address after SIGHUP, and refuses an address where another program listens."""
    with Mesh(3) as mesh:
        text = mesh.path.read_text()
        old = mesh.port["charlie"]
        with socket.create_server(("127.0.0.1", ports.take(1)[0])) as taken:
            move(mesh, "charlie", taken.getsockname()[1])
            mesh.procs["charlie"].signal(signal.SIGHUP)
            wait_until(
                lambda: mesh.procs["charlie"].err.matching(
                    "reload.refused .*: the port is already in use"
                ),
                5,
                "refusal",
            )
        mesh.path.write_text(text)
        assert mesh.send("still there").code == 0

        for host, other in ("charlie.example", 0), ("127.0.0.1", errno.ECONNREFUSED):
            move(mesh, "charlie", old, host)  # a name may mean any address of this machine
            mesh.procs["charlie"].signal(signal.SIGHUP)
            wait_until(
                lambda: mesh.procs["charlie"].err.matching(f"peers.moved .*//{host}:{old}$"),
                5,
                host,
            )
            with socket.socket() as anybody:
                assert anybody.connect_ex(("127.0.0.2", old)) == other, host

        (mesh.port["charlie"],) = ports.take(1)
        move(mesh, "charlie", mesh.port["charlie"])
        mesh.procs["charlie"].signal(signal.SIGHUP)
        wait_until(
            lambda: mesh.procs["charlie"].err.matching(f"peers.moved .*:{mesh.port['charlie']}$"),
            5,
            "charlie has moved",
        )
        reload_all(mesh)
        assert mesh.send("to the new port", via="charlie").code == 0
        with socket.socket() as nobody:
            assert nobody.connect_ex(("127.0.0.1", old)) == errno.ECONNREFUSED
        mesh.kill("alpha")
        mesh.start("alpha")
        mesh.linked()


def test_a_kill_during_a_reload_fails_no_call():
    """charlie dies while the others add delta, which changes nothing for calls that do not need charlie."""
    with Mesh(4, run=0) as mesh:
        whole = mesh.path.read_text()
        remove(mesh, "delta")
        mesh.start("alpha", "bravo", "charlie")
        mesh.linked()
        with Load(mesh, COORDINATORS, timeout_s=REPLY_TIMEOUT_S, quorum=MAJORITY) as load:
            load.wait_for_more(ASKED_LEAST // 4)
            mesh.path.write_text(whole)
            mesh.start("delta")
            assert mesh.zmqnet("reload", "-n", "alpha").code == 0
            mesh.wait_up("alpha", ["delta"])
            mesh.kill("charlie")
            assert mesh.zmqnet("reload", "-n", "bravo").code == 0
            mesh.linked()
            load.wait_for_more(ASKED_LEAST // 4)
            mesh.start("charlie")
            mesh.linked()
        check_none_failed(load)


def refused(mesh, name, *args):
    """The sentence of a replica that takes no file, which stands in its log too."""
    before = mesh.view(name)["peers_hash"]
    done = mesh.zmqnet("reload", "-n", name, *args)
    assert done.code == 2 and done.out == "" and done.err.count("\n") == 1, done
    sentence = done.err.strip().removeprefix(f"zmqnet: {name}: ")
    wait_until(
        lambda: any(sentence in line for line in mesh.procs[name].err.matching("reload.refused")),
        5,
        "the log has the sentence",
    )
    assert mesh.view(name)["peers_hash"] == before
    return sentence


def test_broken_file_changes_nothing():
    with Mesh() as mesh:
        text = mesh.path.read_text()
        good = mesh.dir / "good.json"
        good.write_text(text)

        mesh.path.write_text(text[: len(text) // 2])
        done = mesh.zmqnet("-p", good, "reload", "-n", "alpha")
        assert (
            done.code == 2
            and "peers.json:17:10: premature end" in done.err
            and done.err.count("\n") == 1
        ), done
        mesh.procs["bravo"].signal(signal.SIGHUP)
        wait_until(
            lambda: mesh.procs["bravo"].err.matching(
                "reload.refused .*peers.json:17:10: premature end"
            ),
            5,
            "refusal",
        )
        mesh.path.write_text(text)
        assert mesh.send("still there").code == 0
        assert mesh.zmqnet("status").code == 0


def test_a_pipe_in_place_of_the_file_is_refused():
    """The replica does not wait for a writer."""
    with Mesh() as mesh:
        good = mesh.dir / "good.json"
        mesh.path.rename(good)
        os.mkfifo(mesh.path)
        done = mesh.zmqnet("-p", good, "reload", "-n", "alpha")
        assert (
            done.code == 2
            and "peers.json: the peers file cannot be reloaded, because it is not a regular file"
            in done.err
        )
        assert mesh.zmqnet("-p", good, "send", "still there").code == 0


def test_reload_names_dead_replicas_and_reloads_the_others():
    """Each dead replica is named, with the remedy, and the others are reloaded. No dead replica is waited for."""
    with Mesh(12, run=2) as mesh:
        done = mesh.zmqnet("reload")
        assert done.code == 6 and done.out.count("with 12 replicas (previously ") == 2, done
        for name in mesh.names[2:]:
            assert f"{name}: no answer: connection refused" in done.err, done
            assert f"Start {name} with its usual program" in done.err, done


def test_majorities_intersect():
    """A replica takes no third file while another one lacks the second."""
    with Mesh(5) as mesh:
        remove(mesh, "echo")
        assert mesh.zmqnet("reload", "-n", "alpha").code == 0
        remove(mesh, "delta")
        assert "Reload bravo first" in refused(mesh, "alpha")
        assert mesh.zmqnet("reload", "-n", "alpha", "--force").code == 0
        remove(mesh, "charlie")
        file = json.loads(mesh.path.read_text())
        assert [r["name"] for r in file["replicas"]] == ["alpha", "bravo"]


def test_a_replica_refuses_a_file_that_removes_it():
    """Whoever is removed has to be stopped."""
    with Mesh(2) as mesh:
        whole = mesh.path.read_text()
        remove(mesh, "bravo")
        mesh.procs["bravo"].signal(signal.SIGHUP)
        wait_until(
            lambda: mesh.procs["bravo"].err.matching(
                "reload.refused .* To remove this replica, stop it first"
            ),
            5,
            "refusal",
        )
        mesh.path.write_text(whole)
        assert mesh.send("still there").code == 0
