# SPDX-License-Identifier: MIT
"""Every exit code of the command, each in the simplest way.

The code 7 is in test_keys.py; more usage errors are in test_help.py and test_check.py.
"""

import contextlib
import signal
import socket

import pytest

from support.mesh import Mesh
from support.wait import wait_until


def _started(mesh, *names):
    mesh.start(*(names or mesh.names))
    mesh.linked()
    return mesh


def _with_replica_program(mesh):
    mesh.start("alpha", "bravo")
    mesh.start_obedient("charlie")
    mesh.linked()
    return mesh


ALL, TWO, ONE, NONE = ("alpha", "bravo", "charlie"), ("alpha", "bravo"), ("alpha",), ()

# Each code, with the replicas that run and the command.
COMMANDS = [
    (0, ALL, "send -n alpha hello"),
    (0, TWO, "send -n alpha -q majority hello"),
    (0, ALL, "send hello"),
    (0, ALL, "status"),
    (0, ALL, "status -n charlie"),
    (0, ALL, "wait -t 5s"),
    (0, ALL, "wait -n alpha -t 5s"),
    (0, TWO, "wait --quorum majority -t 5s"),
    (0, NONE, "check"),
    (1, ALL, "serve -n alpha"),
    (2, NONE, ""),
    (2, NONE, "send -n alpha -q 4 hello"),
    (2, NONE, "serve"),
    (2, NONE, "serve -n alpha --listen 999.9.9.9"),
    (2, NONE, "serve -n alpha --data data --restore missing.copy"),
    (2, NONE, "send -n zulu hello"),
    (2, NONE, "send -n alpha --to zulu hello"),
    (3, TWO, "status"),
    (4, TWO, "send -n alpha hello"),
    (4, ONE, "status"),
    (4, ONE, "wait -t 300ms"),
    (6, NONE, "send -n alpha -t 100ms hello"),
]


# ---- scenarios: each gets a mesh of three without running replicas, and returns the finished command ----


def serve_until_sigterm(mesh):
    _started(mesh).procs["alpha"].signal(signal.SIGTERM)
    mesh.procs["alpha"].wait()
    return mesh.procs["alpha"]


def serve_until_sigint(mesh):
    _started(mesh).procs["alpha"].signal(signal.SIGINT)
    mesh.procs["alpha"].wait()
    return mesh.procs["alpha"]


# ---- 1: another failure at run time ----


def serve_on_a_taken_port(mesh):
    with contextlib.closing(socket.create_server(("127.0.0.1", mesh.port["alpha"]))):
        return mesh.zmqnet("serve", "-n", "alpha")


# ---- 3: degraded ----


def wait_with_one_missing(mesh):
    """If the machine stalls for these two seconds, no replica answers in time."""
    _started(mesh, "alpha", "bravo")
    return wait_until(
        lambda: (done := mesh.zmqnet("wait", "-t", "2s")).code == 3 and done, 10, "an answer"
    )


# ---- 5: unknown ----


def send_to_a_stopped_peer(mesh, way=("-n", "alpha", "--to", "charlie")):
    """charlie is stopped when the message is there. A charlie that is stopped before may be down already."""
    _with_replica_program(mesh)
    send = mesh.spawn_zmqnet("send", *way, "-t", "2s", "-r", "1", "hold")
    mesh.wait_delivered("charlie", "hold")
    mesh.pause("charlie")
    send.wait()
    return send


def send_while_the_coordinator_stops(mesh):
    return send_to_a_stopped_peer(mesh, ("-n", "charlie"))


# ---- 6: never sent ----


def send_to_a_stopped_coordinator(mesh):
    _started(mesh).pause("alpha")
    return mesh.zmqnet("send", "-n", "alpha", "-t", "150ms", "-r", "2", "hello")


def send_to_a_killed_peer(mesh):
    _started(mesh).lose("charlie")
    return mesh.zmqnet("send", "-n", "alpha", "--to", "charlie", "hello")


# ---- 8: refused by the handler ----


def send_what_the_handler_refuses(mesh):
    return _with_replica_program(mesh).zmqnet("send", "-n", "charlie", "refuse 3 no")


# ---- 130 and 143 ----


def _send_interrupted(mesh, number):
    _with_replica_program(mesh)
    send = mesh.spawn_zmqnet("send", "-n", "charlie", "hold")
    mesh.wait_delivered("charlie", "hold")
    send.signal(number)
    send.wait(2)
    return send


def send_interrupted(mesh):
    return _send_interrupted(mesh, signal.SIGINT)


def send_terminated(mesh):
    return _send_interrupted(mesh, signal.SIGTERM)


def wait_interrupted(mesh):
    mesh.start("alpha")
    wait = mesh.spawn_zmqnet("wait", "-n", "alpha", "-t", "20s")
    with mesh.client("alpha") as client:

        def of_others():
            """Messages of other clients at alpha."""
            nonlocal ours
            ours += 1
            return {c.name: c.value for c in client.status().counters}["messages_in"] - ours

        ours = 0
        wait_until(lambda: of_others() > 2, 5, "wait asks alpha")
    wait.signal(signal.SIGINT)
    wait.wait(2)
    return wait


SCENARIOS = {
    0: [serve_until_sigterm, serve_until_sigint],
    1: [serve_on_a_taken_port],
    3: [wait_with_one_missing],
    5: [send_to_a_stopped_peer, send_while_the_coordinator_stops],
    6: [send_to_a_stopped_coordinator, send_to_a_killed_peer],
    8: [send_what_the_handler_refuses],
    130: [send_interrupted, wait_interrupted],
    143: [send_terminated],
}


def _command(names, line):
    return lambda mesh: (_started(mesh, *names) if names else mesh).zmqnet(*line.split())


@pytest.mark.parametrize(
    "code, scenario",
    [
        *(
            pytest.param(code, _command(names, line), id=f"{code}-{len(names)}-{line}")
            for code, names, line in COMMANDS
        ),
        *(
            pytest.param(code, scenario, id=f"{code}-{scenario.__name__}")
            for code, scenarios in SCENARIOS.items()
            for scenario in scenarios
        ),
    ],
)
def test_each_scenario_has_its_exit_code(code, scenario):
    with Mesh(run=0) as mesh:
        done = scenario(mesh)
        assert done.code == code, done
        err = done.err if isinstance(done.err, str) else done.err.text()
        lines = [line for line in err.splitlines() if line.startswith("zmqnet: ")]
        if code in (1, 2):
            assert lines, f"nothing on stderr says why: {done}"
        assert code != 0 or not lines, done
