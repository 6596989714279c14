# SPDX-License-Identifier: MIT
"""`status` and `wait`. Every replica of the peers file is in every answer."""

import json
import re
import signal
import socket

import pytest

from support import env, ports
from support.env import ROOT
from support.mesh import Mesh, peers_of, peers_text
from support.proc import run
from support.wait import wait_until

PEER_KEYS = [
    "name",
    "endpoint",
    "state",
    "since_us",
    "cause",
    "rtt_us",
    "queue_messages",
    "queue_bytes",
    "inflight",
    "sent",
    "acked",
    "refused",
    "unknown",
    "never_sent",
    "retries",
    "late",
    "config_differs",
    "without_key",
]


def test_an_interrupted_status_reports_its_exit_code():
    """The exit code in the JSON object is the exit code of the command."""
    with Mesh(run=0) as mesh, socket.create_server(("127.0.0.1", mesh.port["alpha"])) as alpha:
        status = mesh.spawn_zmqnet("status", "-n", "alpha", "--json")
        with alpha.accept()[0]:
            status.signal(signal.SIGINT)
            assert status.wait() == 130
        status.out.finish()
        assert json.loads(status.out.text())["error"]["exit"] == 130


def counter_names():
    lists = [
        (ROOT / "src" / path).read_text() for path in ("base/refusal.h", "mesh/core/counters.h")
    ]
    return re.findall(r"^    X\((\w+),", "".join(lists), re.M)


def test_the_view_of_a_replica_describes_each_peer():
    with Mesh() as mesh:
        for _ in range(3):
            assert mesh.send("hello").code == 0
        wait_until(
            lambda: all(
                peer["rtt_us"]
                for peer in peers_of(mesh.view("bravo")).values()
                if peer["name"] != "bravo"
            ),
            5,
            "bravo has pinged both",
        )
        view = mesh.view("bravo")
        assert view["name"] == "bravo"
        assert re.fullmatch("[0-9a-f]{16}", view["incarnation"]) and view["uptime_us"] > 0
        assert list(view["counters"]) == counter_names()
        assert view["counters"]["broadcasts"] == 3 and view["counters"]["delivered"] == 3
        peers = peers_of(view)
        assert list(peers) == list(mesh.names)
        assert {name: peer["state"] for name, peer in peers.items()} == {
            "alpha": "up",
            "bravo": "self",
            "charlie": "up",
        }
        for name in ("alpha", "charlie"):
            assert set(PEER_KEYS) >= set(peers[name])
            assert peers[name]["endpoint"] == mesh.endpoint(name)
            assert (peers[name]["sent"], peers[name]["acked"]) == (3, 3)
            assert peers[name]["rtt_us"] > 0


def test_view_for_people_fits_a_terminal():
    """A healthy, a stopped and a dead peer; the counters are in a second table."""
    with Mesh() as mesh:
        assert mesh.send("hello", via="alpha").code == 0
        wait_until(lambda: mesh.peer("alpha", "bravo")["rtt_us"], 5, "alpha has pinged bravo")
        whole = mesh.zmqnet("status", "-n", "alpha").out
        mesh.lose("charlie")
        mesh.pause("bravo")
        wait_until(lambda: mesh.peer("alpha", "bravo")["state"] == "down", 10, "bravo is down")
        broken = mesh.zmqnet("status", "-n", "alpha").out
        mesh.resume("bravo")
        assert max(map(len, (whole + broken).splitlines())) <= 80, whole + broken
        assert re.search(r"^  bravo +up +\S+ m?s +\S+ ms +0 +0$", whole, re.M), whole
        assert re.search(r"^  bravo +1 +1 +0 +0 +0 +0 +0$", whole, re.M), whole
        assert re.search(
            r"^  bravo +down +\S+ m?s +(silent|no ZeroMQ handshake), 127.0.0.1:\d+$", broken, re.M
        ), broken
        assert re.search(
            r"^  charlie +down +\S+ m?s +connection refused, 127.0.0.1:\d+$", broken, re.M
        ), broken


def test_a_killed_peer_is_shown_as_down_with_the_cause():
    with Mesh() as mesh:
        mesh.lose("charlie")
        assert mesh.send("hello").code == 4
        charlie = mesh.peer("bravo", "charlie")
        assert (charlie["state"], charlie["cause"]) == ("down", "connection refused")
        assert (charlie["sent"], charlie["never_sent"]) == (0, 1)


def test_the_text_lists_every_replica():
    with Mesh() as mesh:
        mesh.lose("charlie")
        done = mesh.zmqnet("status")
        assert done.code == 3, done
        assert "2/3" in done.out
        for name in mesh.names:
            assert re.search(rf"^\W*{name}\b", done.out, re.M), done
        assert re.search("^.*charlie.*connection refused.*$", done.out, re.M), done


@pytest.mark.quick
def test_the_json_lists_every_replica():
    with Mesh() as mesh:
        mesh.lose("charlie")
        done = mesh.zmqnet("status", "--json")
        assert done.code == 3, done
        assert (done.json["v"], done.json["answer"], done.json["of"]) == (1, 2, 3)
        replicas = {replica["name"]: replica for replica in done.json["replicas"]}
        assert list(replicas) == list(mesh.names)
        assert (replicas["charlie"]["state"], replicas["charlie"]["sees"]) == ("down", 0)
        assert replicas["charlie"]["cause"] == "connection refused"
        assert (replicas["alpha"]["state"], replicas["alpha"]["sees"]) == ("up", 2)
        assert list(replicas["alpha"]["counters"]) == counter_names()


def test_status_of_a_replica_that_is_not_there():
    with Mesh(run=2) as mesh:
        done = mesh.zmqnet("status", "-n", "charlie", "--json")
        assert done.code == 6, done
        assert done.json["ok"] is False and done.json["error"]["exit"] == 6


@pytest.mark.quick
def test_wait_returns_when_the_last_one_is_up():
    with Mesh(run=0) as mesh:
        mesh.start("alpha", "bravo")
        wait = mesh.spawn_zmqnet("wait", "-t", "10s")
        mesh.start("charlie")
        assert wait.wait(5) == 0
        assert mesh.send("hello").code == 0


def test_names_in_a_column():
    with Mesh() as mesh:
        for verb in "wait", "reload":
            lines = mesh.zmqnet(verb).out.splitlines()
            assert {line[: len("charlie  ")].rstrip() for line in lines} == set(mesh.names), lines


def test_wait_may_start_before_the_mesh():
    with Mesh(run=0) as mesh:
        wait = mesh.spawn_zmqnet("wait", "-n", "alpha", "--quorum", "2", "-t", "10s")
        mesh.start("alpha", "charlie")
        assert wait.wait(5) == 0
        assert mesh.send("hello", "-q", "2", via="alpha").code == 0


def wall_off(mesh):
    """Give each replica a file with wrong ports for the other replicas."""
    for name in mesh.names:
        elsewhere = dict(zip(mesh.names, ports.take(len(mesh.names))))
        elsewhere[name] = mesh.port[name]
        path = mesh.dir / f"{name}.json"
        path.write_text(peers_text(elsewhere))
        mesh.start(name, argv=[env.ZMQNET, "-p", path, "serve", "-n", name])


def test_replicas_that_answer_but_see_nobody_are_no_majority():
    with Mesh(run=0) as mesh:
        wall_off(mesh)
        done = mesh.zmqnet("status")
        assert done.code == 4, done
        assert "3/3 replicas answer" in done.out and done.out.count("sees 1/3") == 3, done
        waited = mesh.zmqnet("wait", "-q", "2", "-t", "200ms")
        assert waited.code == 4, waited
        assert "at most 1/3 replicas are up, but the quorum is 2" in waited.err, waited


def test_a_replica_with_another_peers_file_is_named():
    with Mesh(run=2) as mesh:
        more = dict(mesh.port)
        (more["delta"],) = ports.take(1)
        path = mesh.dir / "more.json"
        path.write_text(peers_text(more))
        mesh.start("charlie", argv=[env.ZMQNET, "-p", path, "serve", "-n", "charlie"])
        mesh.linked()
        assert mesh.peer("alpha", "charlie")["config_differs"] is True
        assert mesh.counters("alpha")["config_differs"] >= 1 and mesh.send("hello").code == 0
        done = mesh.zmqnet("status")
        assert done.code == 3, done
        assert re.search("^charlie +up +sees 3/4 .*its peers file differs", done.out, re.M), done
        assert done.out.count("its peers file differs") == 1, done
        mesh.reports("machines_differ", "charlie", needs_person=True)
        assert re.search(
            "^  charlie +up .* 0  its peers file differs$",
            mesh.zmqnet("status", "-n", "alpha").out,
            re.M,
        )


def test_errors_show_the_port_that_the_replica_dialled():
    """alpha and bravo still have the old file, so their errors show the old port."""
    with Mesh(run=2) as mesh:
        mesh.wait_refused("alpha", "charlie")
        mesh.wait_refused("bravo", "charlie")
        old, new = mesh.port["charlie"], ports.take(1)[0]
        mesh.port["charlie"] = new
        old_path, mesh.path = mesh.path, mesh.dir / "moved.json"
        mesh.path.write_text(peers_text(mesh.port))
        mesh.start("charlie")
        wait_until(
            lambda: all(
                mesh.peer(name, "charlie")["config_differs"] for name in ("alpha", "bravo")
            ),
            5,
            "alpha and bravo notice the other peers file",
        )
        with_old_file = run(env.ZMQNET, "-p", old_path, "status")
        assert "\nfix first: charlie: its peers file differs. " in with_old_file.out, with_old_file
        one = mesh.zmqnet("status", "-n", "alpha")
        assert f"connection refused, 127.0.0.1:{old}" in one.out, one
        everything = mesh.zmqnet("status")
        assert (
            f"cannot reach charlie (connection refused, 127.0.0.1:{old})" in everything.out
        ), everything
        sent = mesh.zmqnet("send", "-n", "alpha", "hello")
        assert "connection refused" in sent.out and "connection refused" in sent.err, sent
        for done in (one, everything, sent):
            assert str(new) not in done.out + done.err, done


def test_stopped_replica_is_unknown():
    with Mesh() as mesh:
        mesh.linked()
        mesh.pause("charlie")

        def seen():
            """After a stall of the machine the command may have seen the end of its handshake: charlie is down."""
            done = mesh.zmqnet("status")
            assert done.code == 3, done
            return re.search("^charlie +unknown +connection timed out, ", done.out, re.M) and done

        done = wait_until(seen, 10, "charlie is unknown")
        one = mesh.zmqnet("status", "-n", "charlie")
        mesh.resume("charlie")
        assert re.search("^2/3 replicas answer", done.out, re.M), done
        assert "replicas that reach a majority (2/3): alpha, bravo\n" in done.out, done
        assert one.code in (5, 6) and "kill -CONT" in one.err, one


def test_status_waits_for_none_that_is_dead():
    """A replica is `unknown` only if the command had to wait for it."""
    with Mesh(run=0) as mesh:
        done = mesh.zmqnet("status")
        rows = re.findall(r"^\w+ +down +connection refused", done.out, re.M)
        assert done.code == 4 and len(rows) == 3, done
        assert len(re.findall(r"^\w+ +down ", done.out, re.M)) == 3, done


def test_many_replicas_work_or_report_too_few_descriptors(tmp_path):
    path = tmp_path / "peers.json"
    path.write_text(peers_text(dict((f"r{i}", port) for i, port in enumerate(ports.take(64)))))
    for limit, codes in ((1024, (4,)), (60, (1,))):
        done = run("bash", "-c", f'ulimit -n {limit}; "$0" -p "$1" status', env.ZMQNET, path)
        assert done.code in codes, done
        if codes == (1,):
            assert "descriptor" in done.err, done


def test_status_for_people_says_since_when():
    with Mesh() as mesh:
        done = mesh.zmqnet("status")
        assert done.code == 0, done
        assert re.search(r"^alpha +up +sees 3/3 +up for \d", done.out, re.M), done
