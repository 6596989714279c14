# SPDX-License-Identifier: MIT
"""No passing failure of standard output or error ends a replica, or its later lines."""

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


@verbs
@outputs
def test_lines_wait_for_standard_output(verb, kind):
    with Mesh(1, run=0) as mesh, kind(mesh.dir) as out:
        mesh.procs["alpha"] = proc = mesh.spawn(*out.redirect(1), env.ZMQNET, *verb)
        out.wait_for("peers\n")
        with out.failing(proc):
            send(mesh, "one")
            send(mesh, "two")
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


def test_a_full_output_file_drops_lines_and_blocks_nothing():
    """More lines than can wait hold nothing up. The exit code tells of the loss."""
    with Mesh(1, run=0) as mesh:
        proc = mesh.spawn(
            "sh", "-c", 'ulimit -f 0; exec "$0" serve -n alpha --json >output', env.ZMQNET
        )
        succeeds(mesh, "wait", "-t", "20s")
        send(mesh, *["\1" * 60000] * 4)
        proc.signal(signal.SIGTERM)
        assert proc.wait() == 1
        assert proc.err.matching("lines? dropped") and proc.err.matching(
            "cannot be written: File too large"
        )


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
