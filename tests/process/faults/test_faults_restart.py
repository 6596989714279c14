# SPDX-License-Identifier: MIT
"""Replicas that shut down under load. In a rolling restart no call of a client that may use any replica fails."""

import signal

import pytest

from support import earlier, env, wire
from support.callers import Callers
from support.load import MAJORITY, Load
from support.mesh import Mesh
from support.log import Log, texts
from support.survive import FULL
from support.wait import wait_until

CALLS_LEAST = 20000 if FULL else 1000  # while the replicas restart
ECLOSED = -11


def roll(mesh, callers, start):
    """Restart each replica as soon as the last one has found the others."""
    for name in mesh.names:
        assert mesh.end(name) == 0
        start(name)
        mesh.linked()
        callers.wait_more(CALLS_LEAST // len(mesh.names))


@pytest.mark.limit(120)
@pytest.mark.parametrize("ordered", [False, True])
def test_a_rolling_restart_fails_no_call(ordered):
    """ordered: each replica also keeps a replicated log."""

    def start(*names):
        for name in names:
            mesh.start(name, args=("--data", mesh.dir / name) if ordered else ())

    with Mesh(5, run=0) as mesh:
        start(*mesh.names)
        mesh.linked()
        callers = Callers(mesh.spawn, mesh.path)
        callers.wait_more(100)
        roll(mesh, callers, start)
        failed = callers.finish()
        assert not failed, failed[:10]


@pytest.mark.limit(120)
@pytest.mark.needs("git history")
def test_a_rolling_upgrade_fails_no_call():
    """From an earlier version to this one, while clients of both versions call."""
    old = earlier.root()
    with Mesh(5, run=0) as mesh:
        for name in mesh.names:
            mesh.start(name, argv=[old / "build" / "zmqnet", "-p", mesh.path, "serve", "-n", name])
        mesh.linked()
        callers = [
            Callers(mesh.spawn, mesh.path, 4),
            Callers(mesh.spawn, mesh.path, 4, root=old, build=old / "build"),
        ]
        for some in callers:
            some.wait_more(100)
        roll(mesh, callers[0], mesh.start)
        failed = [line for some in callers for line in some.finish()]
        assert not failed, failed[:10]


@pytest.mark.limit(120)
@pytest.mark.needs("git history")
def test_a_log_survives_a_rolling_upgrade_and_downgrade():
    """And back: each replica goes on with the data directory that the other version has written, and gets the entries of both."""
    old = earlier.root() / "build" / "zmqnet"
    with Log() as log:

        def start(command, *names):
            for name in names:
                log.adopt(
                    name,
                    log.spawn(
                        command, "-p", log.path, "serve", "-n", name, "--data", log.dir / name
                    ),
                )
            for name in names:
                log.wait_ready(name)

        start(old, *log.names)
        sent = []
        for command in (env.ZMQNET, old):
            for name in log.names:
                sent.append(f"before {name} runs {command}")
                assert log.append(sent[-1]).code == 0
                log.kill(name)
                start(command, name)
        assert texts(log.wait_equal(len(sent))) == sent
        for command in (env.ZMQNET, old):  # and with the snapshots of clean stops
            for name in log.names:
                assert log.append("more").code == 0 and log.end(name) == 0
                start(command, name)
                log.wait_complete()


@pytest.mark.parametrize("sort", ["req", "dealer"])
@pytest.mark.quick
def test_clients_of_libzmq_are_answered_or_refused(sort):
    """A replica that exits answers the open request, and refuses a new one at once."""

    def closing():
        return mesh.peer("bravo", "alpha")["state"] == "closing"

    with (
        Mesh(3, obedient=("alpha",)) as mesh,
        mesh.client("alpha", sort) as old,
        mesh.client("alpha", sort) as new,
    ):
        assert new.submit("before").code == 0
        old.send(old.submit_body("hold to the end", target="alpha"))
        mesh.wait_delivered("alpha", "hold to the end")
        mesh.procs["alpha"].signal(signal.SIGTERM)
        wait_until(closing, 5, "bravo knows of the end")
        assert new.submit("new").code == ECLOSED
        mesh.procs["alpha"].write("\n")
        assert old.recv().code == 0
        assert mesh.procs["alpha"].wait() == 0


def test_sigterm_under_load_loses_no_acked_message():
    """The replica exits with 0 and has delivered all acked messages, and the other two count no
    errors."""
    with Mesh() as mesh:
        with (
            Load(mesh, mesh.names, quorum=MAJORITY) as load,
            Load(mesh, ["bravo"], target="charlie") as straight,
        ):
            wait_until(
                lambda: min(len(load.asked("charlie")), len(straight.asked())) > 50, 10, "load"
            )
            mesh.procs["charlie"].signal(signal.SIGTERM)
            assert mesh.procs["charlie"].wait() == 0
            until = {name: len(load.asked(name)) + 50 for name in ("alpha", "bravo")}
            wait_until(
                lambda: all(len(load.asked(name)) > until[name] for name in until),
                10,
                "load on the two that are left",
            )
        for name in until:  # at the first try: no client waited for charlie
            assert not [
                one for one in load.asked(name) if one.answer is None or one.answer.code != 0
            ], f"by {name}"
        told = load.asked("charlie") + straight.asked()
        acked = {one.text for one in told if one.answer and one.answer.code == 0}
        assert len(acked) > 50
        acked |= {
            one.text
            for name in until
            for one in load.asked(name)
            if one.answer.deliveries[2].outcome == wire.proto().ACKED
        }
        assert acked <= {d.text for d in mesh.deliveries("charlie")}
