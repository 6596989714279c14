# SPDX-License-Identifier: MIT
"""`up`: the whole mesh as children of one process."""

import fcntl
import json
import os
import signal

import pytest

from support import env
from support.mesh import Mesh
from support.proc import Lines, children, pause, run
from support.wait import holds_for, wait_until


def prefixed(name, text):
    """A line of a child, behind the name of the replica."""
    return rf"^{name} *\| {text}"


def start_up(mesh, *args):
    up = mesh.spawn_zmqnet("up", *args)
    for name in mesh.names:
        wait_until(lambda: up.out.matching(prefixed(name, "ready ")), 5, f"{name} is ready")
    for name in mesh.names:
        mesh.wait_up(name, mesh.names)
    return up


def child_of(up, name):
    """The process id of the child with this name."""
    for pid in children(up.pid):
        with open(f"/proc/{pid}/cmdline", "rb") as f:
            if name.encode() in f.read().split(b"\0"):
                return pid
    return None


def is_gone(pid):
    return not os.path.exists(f"/proc/{pid}")


@pytest.mark.quick
def test_each_line_starts_with_the_name_of_its_replica():
    with Mesh(run=0) as mesh:
        up = start_up(mesh)
        assert mesh.send("hello").code == 0
        for name in mesh.names:
            wait_until(
                lambda: up.out.matching(prefixed(name, "deliver bravo .* hello$")),
                5,
                f"{name} delivers",
            )
        up.signal(signal.SIGTERM)
        assert up.wait() == 0


@pytest.mark.parametrize(
    "send, number",
    [(os.kill, signal.SIGINT), (os.kill, signal.SIGTERM), (os.killpg, signal.SIGINT)],
    ids=["SIGINT", "SIGTERM", "Ctrl-C of a terminal"],
)
def test_signal_stops_all(send, number):
    with Mesh(run=0) as mesh:
        up = start_up(mesh)
        pids = children(up.pid)
        assert len(pids) == 3
        send(up.pid, number)
        assert up.wait(5) == 0
        assert all(is_gone(pid) for pid in pids)


def test_killed_up_leaves_no_orphans():
    with Mesh(run=0) as mesh:
        up = start_up(mesh)
        pids = children(up.pid)
        os.kill(up.pid, signal.SIGKILL)
        wait_until(lambda: all(is_gone(pid) for pid in pids), 5, "the children end")


def test_killed_child_is_reported():
    with Mesh(run=0) as mesh:
        up = start_up(mesh)
        os.kill(child_of(up, "charlie"), signal.SIGKILL)
        wait_until(
            lambda: up.err.matching("^zmqnet: charlie was killed by signal 9$"),
            5,
            "the death of charlie is reported",
        )
        sent = mesh.send("hello", "-q", "majority")
        assert sent.code == 0, sent
        assert len(children(up.pid)) == 2
        up.signal(signal.SIGTERM)
        up.wait()


def test_restart_starts_a_killed_child_again():
    with Mesh(run=0) as mesh:
        up = start_up(mesh, "--restart")
        os.kill(child_of(up, "charlie"), signal.SIGKILL)
        wait_until(
            lambda: len(up.out.matching(prefixed("charlie", "ready "))) == 2,
            5,
            "charlie is ready again",
        )
        mesh.wait_up("alpha", mesh.names)
        mesh.wait_up("bravo", mesh.names)
        assert mesh.send("hello").code == 0
        up.signal(signal.SIGTERM)
        assert up.wait() == 0


def test_no_restart_for_keys_that_do_not_fit():
    """`up` exits when no replica is left to start again."""
    with Mesh(run=0, keyed=True) as mesh:
        for name in mesh.names:
            os.chmod(mesh.key_of(name), 0o644)
        up = mesh.spawn_zmqnet("up", "--restart")
        assert up.wait() == 1
        assert len(up.err.matching("exited with code 7$")) == 3, up.err.text()


def test_a_port_in_use_stops_only_its_replica():
    """A replica cannot start: this is reported, and the others run."""
    with Mesh(run=0) as mesh:
        mesh.start("charlie")
        up = mesh.spawn_zmqnet("up")
        wait_until(
            lambda: up.err.matching(prefixed("charlie", ".* already in use")),
            5,
            "the port is taken",
        )
        wait_until(lambda: up.err.matching("^zmqnet: charlie exited with code 1$"), 5, "its end")
        mesh.wait_up("alpha", mesh.names)
        up.signal(signal.SIGTERM)
        up.wait()


def test_up_exits_quietly_when_its_reader_leaves():
    """`up | head -1` exits, with nothing said, even if nothing happens any more."""
    with Mesh(run=0) as mesh:
        read, write = os.pipe()
        with open(write, "wb") as out:
            up = mesh.spawn_zmqnet("up", stdout=out)
        with open(read, "rb") as lines:
            for _ in mesh.names:
                assert b"ready" in lines.readline()
        assert up.wait(5) == 0
        assert not up.err.matching("^zmqnet: .*(cannot|exited|was killed)")


def test_closed_output_exits_with_1():
    with Mesh(run=0) as mesh:
        done = run("sh", "-c", 'exec "$0" -p "$1" up >&-', env.ZMQNET, mesh.path)
        assert done.code == 1, done
        assert "standard output cannot be written: Bad file descriptor" in done.err, done


def test_child_that_exited_by_itself_is_a_failure():
    with Mesh(run=0) as mesh:
        up = start_up(mesh)
        os.kill(child_of(up, "charlie"), signal.SIGKILL)
        wait_until(
            lambda: up.err.matching("^zmqnet: 2/3 replicas are running$"), 5, "it is reported"
        )
        up.signal(signal.SIGTERM)
        assert up.wait() == 1


def test_child_that_had_to_be_killed_is_a_failure():
    with Mesh(run=0) as mesh:
        up = start_up(mesh)
        pause(child_of(up, "charlie"))
        up.signal(signal.SIGTERM)
        assert up.wait() == 1
        assert up.err.matching("^zmqnet: charlie was killed by signal 9$")


def stop_with_charlie_paused(up):
    """Returns the pid of charlie when the others are stopping."""
    charlie = child_of(up, "charlie")
    pause(charlie)
    up.signal(signal.SIGTERM)
    wait_until(lambda: up.err.matching("peer.closing"), 5, "the others are stopping")
    return charlie


def test_a_stall_kills_no_child():
    """`up` and a child stall for longer than a child may take to exit, like all processes of a machine that
    sleeps. Afterwards the child exits by itself."""
    with Mesh(run=0) as mesh:
        up = start_up(mesh)
        charlie = stop_with_charlie_paused(up)
        up.pause()
        holds_for(lambda: up.code is None, 3.2, "all stand still")
        up.signal(signal.SIGCONT)
        os.kill(charlie, signal.SIGCONT)
        assert up.wait() == 0


def test_child_that_crashes_while_stopping_is_a_failure():
    with Mesh(run=0) as mesh:
        up = start_up(mesh)
        charlie = stop_with_charlie_paused(up)
        os.kill(charlie, signal.SIGABRT)
        os.kill(charlie, signal.SIGCONT)
        assert up.wait() == 1
        assert up.err.matching("^zmqnet: charlie was killed by signal 6$")


def test_last_lines_of_a_killed_child_while_nobody_reads():
    """The line is kept for the reader, and the child is started again at once."""
    message = "." * 20000
    with Mesh(run=0) as mesh:
        read, write = os.pipe()
        fcntl.fcntl(write, fcntl.F_SETPIPE_SZ, 4096)
        with open(write, "wb") as out:
            up = mesh.spawn_zmqnet("up", "--restart", stdout=out)
        with open(read, "r", encoding="utf-8") as lines:
            wait_until(lambda: up.err.matching("3/3 replicas ready"), 5, "all are ready")
            mesh.wait_up("bravo", mesh.names)
            with mesh.client("charlie") as client:
                client.send(client.submit_body(message, target="charlie"))
                seen = b""
                while b"deliver" not in seen:  # `up` prints a line only when it has all of it
                    seen += os.read(read, 1)
            os.kill(child_of(up, "charlie"), signal.SIGKILL)
            linked = prefixed("charlie", ".* peer.up peer=bravo")
            wait_until(lambda: len(up.err.matching(linked)) == 2, 5, "charlie is there again")
            reader = Lines(lines.buffer)
            up.signal(signal.SIGTERM)
            assert up.wait() == 0
            reader.finish()
        assert reader.all()[0].split()[-1] == message


def test_restart_says_when_all_run_again():
    with Mesh(run=0) as mesh:
        up = start_up(mesh, "--restart")
        os.kill(child_of(up, "charlie"), signal.SIGKILL)
        wait_until(lambda: up.err.matching("2/3 replicas are running"), 5, "the death is reported")
        wait_until(
            lambda: len(up.err.matching("3/3 replicas ready")) == 2, 5, "and that it is over"
        )
        up.signal(signal.SIGTERM)
        assert up.wait() == 0


def start_up_json(mesh):
    up = mesh.spawn_zmqnet("up", "--json")
    for name in mesh.names:
        wait_until(lambda: up.out.matching(f'"ready","name":"{name}"'), 5, f"{name} is ready")
    return up


def test_json_says_who_got_it():
    with Mesh(run=0) as mesh:
        up = start_up_json(mesh)
        mesh.wait_up("bravo", mesh.names)
        assert mesh.send("hello").code == 0
        wait_until(lambda: len(up.out.matching('"event":"deliver"')) == 3, 5, "all have delivered")
        lines = [json.loads(line) for line in up.out.matching('"event":"deliver"')]
        assert {line["name"] for line in lines} == set(mesh.names)
        up.signal(signal.SIGTERM)
        assert up.wait() == 0


def test_wrong_use_is_not_restarted():
    """The peers file has become wrong, so the child would exit in the same way each time."""
    with Mesh(run=0) as mesh:
        up = start_up(mesh, "--restart")
        mesh.path.write_text("{}")
        os.kill(child_of(up, "charlie"), signal.SIGKILL)
        wait_until(
            lambda: up.err.matching("^zmqnet: charlie exited with code 2$"), 5, "it is reported"
        )
        assert len(children(up.pid)) == 2
        up.signal(signal.SIGTERM)
        assert up.wait() == 1
        assert len(up.err.matching("^zmqnet: charlie (exited|was killed)")) == 2


def test_variables_of_serve_do_not_reach_the_children():
    with Mesh(run=0) as mesh:
        up = mesh.spawn_zmqnet("up", extra_env={"ZMQNET_UPTIME": "1ms", "ZMQNET_NAME": "bravo"})
        wait_until(lambda: up.err.matching("3/3 replicas ready"), 5, "all are ready")
        for name in mesh.names:
            mesh.wait_up(name, mesh.names)
        up.signal(signal.SIGTERM)
        assert up.wait() == 0
