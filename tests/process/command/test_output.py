# SPDX-License-Identifier: MIT
"""No passing failure of standard output or error ends a replica, or its later lines. A message is
acked only when its line was written."""

import signal

import pytest

from support import build, env, machine
from support.mesh import Mesh
from support.wait import wait_until

outputs = pytest.mark.parametrize("kind", machine.OUTPUTS)
verbs = pytest.mark.parametrize("verb", [["serve", "-n", "alpha"], ["up"]], ids=["serve", "up"])


def succeeds(mesh, *args):
    done = mesh.zmqnet(*args)
    assert done.code == 0, done


def send(mesh, *texts):
    succeeds(mesh, "send", "-t", "20s", *texts)


def is_not_acked(mesh: Mesh, text: str) -> bool:
    """Returns when alpha has answered. Its budget ends long before this client's patience."""
    with mesh.client("alpha") as client:
        answer = client.ask(client.submit_body(text, budget_ms=100), 20)
    return answer.have == 0


@verbs
@outputs
def test_lines_and_acks_wait_for_standard_output(verb, kind):
    with Mesh(1, run=0) as mesh, kind(mesh.dir) as out:
        mesh.procs["alpha"] = proc = mesh.spawn(*out.redirect(1), env.ZMQNET, *verb)
        out.wait_for("peers\n")
        with out.failing(proc):
            assert is_not_acked(mesh, "one") and is_not_acked(mesh, "two")
            if kind is not machine.StalledReader:
                wait_until(
                    lambda: proc.err.matching("output failed, and will be retried"), 20, "a warning"
                )
        send(mesh, "three")
        out.wait_for("three\n")
        assert [line.split()[-1] for line in out.text().splitlines() if "deliver " in line] == [
            "one",
            "two",
            "three",
        ]


@verbs
@outputs
def test_lines_wait_for_standard_error(verb, kind):
    with Mesh(1, run=0) as mesh, kind(mesh.dir) as err:
        mesh.procs["alpha"] = proc = mesh.spawn(
            *err.redirect(2), env.ZMQNET, *verb, "--verbosity", "1"
        )
        wait_until(lambda: proc.out.matching("ready"), 20, "the start")
        with err.failing(proc):
            proc.signal(signal.SIGHUP)
            send(mesh, "one")
            send(mesh, "two")
        err.wait_for("reload.done")


def test_flaky_writes_lose_no_line():
    with Mesh(1, run=0) as mesh:
        (mesh.dir / "flaky-output").touch()
        mesh.start("alpha", argv=[*machine.preloaded(), env.ZMQNET, "serve", "-n", "alpha"])
        send(mesh, "one", "two")
        mesh.wait_delivered("alpha", "two", 20)
        assert [line.split()[-1] for line in mesh.procs["alpha"].out.all()] == [
            "peers",
            "one",
            "two",
        ]


def test_a_full_output_file_refuses_messages_and_blocks_nothing():
    with Mesh(1, run=0) as mesh:
        proc = mesh.spawn(
            "sh", "-c", 'ulimit -f 0; exec "$0" serve -n alpha --json >output', env.ZMQNET
        )
        succeeds(mesh, "wait", "-t", "20s")
        for _ in range(5):
            assert is_not_acked(mesh, "x" * (15 << 20))
        done = mesh.zmqnet("send", "-t", "20s", "one more")
        assert done.code == 8 and "cannot be printed" in done.err, done
        proc.signal(signal.SIGTERM)
        assert proc.wait() == 1
        assert proc.err.matching("cannot be written: File too large")


@verbs
def test_a_stuck_reader_is_reported_once_and_does_not_delay_the_end(verb):
    with Mesh(1, run=0) as mesh, machine.StalledReader(mesh.dir) as out:
        proc = mesh.spawn(*out.redirect(1), env.ZMQNET, *verb)
        out.wait_for("peers\n")
        with out.failing(proc):
            assert is_not_acked(mesh, "one")
            warning = "output is blocked, so acks and entries are delayed"
            wait_until(lambda: proc.err.matching(warning), 30, "a warning")
            proc.signal(signal.SIGTERM)
            assert proc.wait(20) == 0
            assert len(proc.err.matching(warning)) == 1


def test_a_stuck_coordinator_refuses_at_once_and_the_others_serve():
    with Mesh(run=0) as mesh, machine.StalledReader(mesh.dir) as out:
        proc = mesh.spawn(*out.redirect(1), env.ZMQNET, "serve", "-n", "alpha")
        for name in ("bravo", "charlie"):
            mesh.start(name)
        succeeds(mesh, "wait", "-t", "30s")
        out.wait_for("peers\n")
        with out.failing(proc):
            assert is_not_acked(mesh, "one")
            wait_until(lambda: proc.err.matching("output is blocked"), 30, "a warning")
            refused = mesh.zmqnet("send", "-n", "alpha", "-q", "majority", "-t", "20s", "two")
            assert refused.code == 8 and "cannot be printed" in refused.err, refused
            send(mesh, "-n", "bravo", "-q", "majority", "two")


def test_a_stuck_reader_loses_no_entry_and_stops_no_other_replica():
    """The entries that alpha could not print before SIGTERM come after its next start."""
    entries = ["one", "two", "three"]
    with Mesh(run=0) as mesh, machine.StalledReader(mesh.dir) as out:
        serve = [env.ZMQNET, "serve", "-n", "alpha", "--data", "alpha"]
        proc = mesh.spawn(*out.redirect(1), *serve)
        for name in ("bravo", "charlie"):
            mesh.start(name, args=["--data", name])
        succeeds(mesh, "wait", "--log", "-t", "30s")
        out.wait_for("peers\n")
        with out.failing(proc):
            for entry in entries:
                send(mesh, "--ordered", "-n", "bravo", entry)
            proc.signal(signal.SIGTERM)
            assert proc.wait(30) == 0
        again = mesh.spawn(*serve)
        wait_until(lambda: again.out.matching("^apply .* three"), 30, "the last entry")
        assert [line.split()[-1] for line in again.out.matching("^apply ")] == entries


def test_other_verbs_wait_for_a_non_blocking_pipe():
    with Mesh(1) as mesh, machine.StalledReader(mesh.dir) as out:
        with out.failing(None):
            proc = mesh.spawn(*out.redirect(1), env.ZMQNET, "send", "-t", "20s", "one")
            mesh.wait_delivered("alpha", "one", 20)
            send(mesh, "two")
        out.wait_for("quorum 1/1")
        assert proc.wait() == 0


def test_example_outlives_its_reader():
    with Mesh(1, run=0) as mesh, machine.RestartedReader(mesh.dir) as out:
        proc = mesh.spawn(
            *out.redirect(1), build.program("../../examples/embed.c"), mesh.path, "alpha"
        )
        succeeds(mesh, "wait", "-t", "20s")
        with out.failing(proc):
            send(mesh, "one")
        send(mesh, "two")
        out.wait_for("two")
