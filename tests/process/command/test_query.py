# SPDX-License-Identifier: MIT
"""`zmqnet query`, with the store of examples/kv. sdk/tests/test_watch.py has outages."""

import json
import os
import signal

import pytest

from support import kv
from support.mesh import Mesh
from support.wait import wait_until

QUERY = ("query", "-t", "60s")


def change(mesh, line):
    done = mesh.zmqnet("send", "--ordered", "-t", "20s", "-", stdin=line)
    assert done.code == 0, done


@pytest.fixture(name="mesh")
def _mesh():
    with Mesh(1, run=0) as mesh:
        kv.start(mesh, "alpha")
        change(mesh, b"put colour red")
        yield mesh


@pytest.mark.quick
def test_an_answer_is_printed_as_text_or_json(mesh):
    done = mesh.zmqnet(*QUERY, "get colour")
    assert (done.code, done.out, done.err) == (0, "red\n", "")
    assert mesh.zmqnet(*QUERY, "-n", "alpha", "-", stdin=b"get colour").out == "red\n"
    assert mesh.zmqnet(*QUERY, "get shape").out == "\n"
    assert (
        mesh.zmqnet(*QUERY, "--json", "get colour").out
        == '{"v":1,"ok":true,"code":0,"bytes":3,"reply":"red"}\n'
    )
    change(mesh, b"put colour \x1b\xff")
    assert mesh.zmqnet(*QUERY, "get colour").out == "\\x1b\\xff\n"
    assert mesh.zmqnet(*QUERY, "--json", "get colour").json["reply_base64"] == "G/8="


def test_a_refused_query_exits_with_8(mesh):
    done = mesh.zmqnet(*QUERY, "")
    assert (done.code, done.out, done.err) == (8, "", "zmqnet: refused with code 1\n")
    said = mesh.zmqnet(*QUERY, "--json", "paint").json
    assert (said["ok"], said["code"], said["error"]["code"]) == (False, 1, "refused")


@pytest.mark.parametrize("watch", ["--watch=0", "--watch"])
def test_bad_arguments_and_a_dead_replica_have_their_exit_codes(mesh, watch):
    for args in (
        [],
        ["a", "b"],
        ["-"],
        ["-n", "zulu", "x"],
        ["-t", "6m", "x"],
        ["--log-name", "other", "x"],
    ):
        done = mesh.zmqnet("query", watch, "--json", *args)
        assert done.code == done.json["error"]["exit"] == 2, done
    assert mesh.zmqnet("query", watch, "-", stdin=bytes(2**20 + 1)).code == 2
    mesh.kill("alpha")
    assert mesh.zmqnet("query", watch, "-t", "50ms", "x").code == 6


def test_a_query_without_a_leader_exits_with_4():
    with Mesh(run=0) as mesh:
        kv.start(mesh, "alpha")
        wait_until(
            lambda: mesh.zmqnet("query", "-n", "alpha", "-t", "500ms", "x").code == 4,
            20,
            "exit code 4",
        )


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_watch_prints_changes_until_a_signal(mesh, number):
    watcher = mesh.spawn_zmqnet(*QUERY, "--watch", "--json", "get colour")
    wait_until(watcher.out.all, 20, "the present answer")
    for line in b"put colour red", b"put shape round", b"put colour green":
        change(mesh, line)
    wait_until(lambda: watcher.out.matching("green"), 20, "the change")
    watcher.signal(number)
    assert (watcher.wait(), watcher.err.text()) == (128 + number, "")
    assert [json.loads(line)["reply"] for line in watcher.out.all()] == ["red", "green"]


def test_watch_outlasts_a_refusal(mesh):
    cursor = mesh.zmqnet(*QUERY, "watch colour").out.split()[0]
    watcher = mesh.spawn_zmqnet(*QUERY, "--watch", f"watch colour {cursor}")
    wait_until(lambda: watcher.err.matching("refused with code 3"), 20, "no change yet")
    change(mesh, b"put colour green")
    wait_until(lambda: watcher.out.matching(" green$"), 20, "the change")


def test_watch_ends_with_its_output(mesh):
    """Without another change."""
    readable, writable = os.pipe()
    watcher = mesh.spawn_zmqnet(*QUERY, "--watch", "get colour", stdout=writable)
    os.close(writable)
    with open(readable) as pipe:
        assert pipe.readline() == "red\n"
    assert (watcher.wait(), watcher.err.text()) == (0, "")
    with open("/dev/full", "w") as full:
        assert mesh.spawn_zmqnet(*QUERY, "--watch", "get colour", stdout=full).wait() == 1
