# SPDX-License-Identifier: MIT
"""`serve` as a process: start, requirements, end."""

import os
import resource
import signal
import socket
import subprocess

import pytest

from support import env, ports, wire
from support.mesh import NEVER, Mesh, peers_text
from support.proc import run
from support.wait import wait_until


def complaint(done):
    """The only line on stderr."""
    lines = [line for line in done.err.splitlines() if line.startswith("zmqnet: ")]
    assert len(lines) == 1, done
    return lines[0]


def test_a_port_in_use_is_reported():
    with Mesh(run=0) as mesh, socket.create_server(("127.0.0.1", mesh.port["alpha"])):
        done = mesh.zmqnet("serve", "-n", "alpha")
        assert done.code == 1, done
        assert str(mesh.port["alpha"]) in complaint(done) and "already in use" in complaint(done)
        assert done.out == ""


def test_a_name_that_is_not_in_the_file_is_refused():
    with Mesh(run=0) as mesh:
        done = mesh.zmqnet("serve", "-n", "zulu")
        assert done.code == 2, done
        assert "zulu" in complaint(done) and "alpha, bravo, charlie" in complaint(done)


def test_second_replica_of_a_name_exits():
    """The second replica has another address and another file: the first one stays, the second
    gives up."""
    with Mesh() as mesh:
        moved = dict(mesh.port)
        (moved["alpha"],) = ports.take(1)
        other = mesh.dir / "moved.json"
        other.write_text(peers_text(moved))
        second = mesh.spawn(env.ZMQNET, "-p", other, "serve", "-n", "alpha")
        assert second.wait(5) == 2
        assert len(second.err.matching("^zmqnet: .*alpha")) == 1
        assert any(mesh.counters(name)["name_clash"] for name in ("bravo", "charlie"))
        sent = mesh.send("hello")
        assert sent.code == 0, sent
        assert mesh.wait_delivered("alpha", "hello")


def test_too_few_descriptors_prevent_the_start():
    with Mesh(run=0) as mesh:
        proc = mesh.spawn_zmqnet("serve", "-n", "alpha", limits=[(resource.RLIMIT_NOFILE, 20)])
        assert proc.wait(5) == 1
        assert len(proc.err.matching("^zmqnet: .*descriptor")) == 1, proc.err.text()


def test_descriptor_limit_is_raised():
    """If only the soft limit is low, `serve` raises it."""
    with Mesh(run=0) as mesh:
        command = ["sh", "-c", 'ulimit -S -n 20 && exec "$@"', "sh", env.ZMQNET, "-p", mesh.path]
        for name in mesh.names:
            mesh.start(name, argv=command + ["serve", "-n", name])
        mesh.linked()
        assert mesh.send("hello").code == 0
        bench = mesh.spawn(*command, "bench", "-d", "100ms", "-c", "20", "-o", mesh.dir / "results")
        assert bench.wait() == 0


def test_connections_are_served_when_descriptors_run_out():
    """More connections than descriptors: existing connections are served on."""
    limit = 300
    with Mesh(run=0) as mesh:
        for name in mesh.names:
            mesh.procs[name] = mesh.spawn_zmqnet(
                "serve", "-n", name, limits=[(resource.RLIMIT_NOFILE, limit)]
            )
            mesh.wait_ready(name)
        mesh.linked()
        with mesh.client("bravo") as client:
            assert wire.is_complete(client.submit("before"), mesh.names)
            attackers = [
                socket.create_connection(("127.0.0.1", mesh.port["bravo"]))
                for _ in range(limit + 20)
            ]
            assert wire.is_complete(client.submit("meanwhile"), mesh.names)
            for attacker in attackers:
                attacker.close()
            assert wire.is_complete(client.submit("after"), mesh.names)
        sent = mesh.send("new connection")
        assert sent.code == 0, sent


# ---- output ----


@pytest.mark.parametrize(
    "args",
    [
        ["serve", "-n", "alpha", "-u", "1ms"],
        ["send", "-n", "bravo", "hello"],
        ["status"],
        ["status", "-n", "bravo", "--json"],
        ["wait", "-n", "bravo", "-q", "2"],
        ["check"],
        ["version"],
        ["help"],
        ["completion", "bash"],
    ],
    ids=" ".join,
)
def test_unwritable_output_exits_with_1(args):
    with Mesh(run=0) as mesh:
        mesh.start("bravo", "charlie")
        mesh.linked()
        with open("/dev/full", "wb") as full:
            proc = mesh.spawn_zmqnet(*args, stdout=full)
            assert proc.wait() == 1
            assert len(proc.err.matching("^zmqnet: standard output")) == 1, proc.err.text()


@pytest.mark.parametrize(
    "command",
    [
        "help",
        "check",
        "send -n bravo one two three four",
        "status",
        "status --json",
        "completion bash",
    ],
)
def test_closed_pipe_exits_quietly(command):
    with Mesh() as mesh:
        done = run("bash", "-c", f'"$0" -p "$1" {command} | head -1', env.ZMQNET, mesh.path)
        assert len(done.out.splitlines()) == 1 and done.err == "", done


def test_serve_exits_quietly_when_its_reader_leaves():
    """`serve | head -1` exits, with nothing said, even if no message comes."""
    with Mesh(run=0) as mesh:
        read, write = os.pipe()
        with open(write, "wb") as out:
            proc = mesh.spawn_zmqnet("serve", "-n", "charlie", stdout=out)
        with open(read, "rb") as lines:
            assert lines.readline().startswith(b"ready charlie")
        assert proc.wait(5) == 0
        assert not proc.err.matching("^zmqnet: ")


def test_reader_that_does_not_read_stops_nothing():
    """The replica acks only the lines that its pipe has taken, and a majority needs no more."""
    with Mesh(run=2) as mesh:
        read, write = os.pipe()
        with open(write, "wb") as out:
            proc = mesh.spawn_zmqnet("serve", "-n", "charlie", "--json", stdout=out)
        with open(read, "rb"):
            mesh.wait_up("alpha", mesh.names)
            with mesh.client("alpha") as client:
                for _ in range(40):
                    answer = client.submit("x" * 100_000, quorum=2)
                    assert answer.code == 0, answer
            assert mesh.peer("alpha", "charlie")["acked"] <= 10
        proc.signal(signal.SIGTERM)
        assert proc.wait(5) in (0, 1)


# ---- readiness ----


class NotifySocket:
    """The socket of a service manager."""

    def __init__(self, directory, abstract):
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.name = f"@zmqnet-test-{os.getpid()}" if abstract else str(directory / "notify")
        self._socket.bind("\0" + self.name[1:] if abstract else self.name)
        self._socket.setblocking(False)
        self.got = []

    def says(self, text):
        try:
            self.got += self._socket.recv(4096).decode().splitlines()
        except BlockingIOError:
            pass
        return text in self.got

    def close(self):
        self._socket.close()


@pytest.mark.parametrize("abstract", [False, True], ids=["path", "abstract"])
@pytest.mark.quick
def test_service_manager_is_notified_of_readiness(abstract):
    with Mesh(run=0) as mesh:
        manager = NotifySocket(mesh.dir, abstract)
        proc = mesh.spawn_zmqnet("serve", "-n", "alpha", extra_env={"NOTIFY_SOCKET": manager.name})
        wait_until(lambda: manager.says("READY=1"), 5, "READY=1")
        with mesh.client("alpha") as client:
            assert client.status().name == "alpha"
        proc.signal(signal.SIGTERM)
        wait_until(lambda: manager.says("STOPPING=1"), 5, "STOPPING=1")
        assert proc.wait() == 0
        manager.close()


def test_missing_service_manager_is_no_reason_to_fail():
    with Mesh(run=0) as mesh:
        proc = mesh.spawn_zmqnet("serve", "-n", "alpha", extra_env={"NOTIFY_SOCKET": "/nowhere"})
        mesh.procs["alpha"] = proc
        mesh.wait_ready("alpha")


# ---- shutdown ----


def test_lines_for_the_journal_have_priorities():
    """The journal says by JOURNAL_STREAM which stream is its own."""
    with Mesh(run=0) as mesh:
        script = 'JOURNAL_STREAM=$(stat -L -c %d:%i /dev/stderr) exec "$@"'
        mesh.start(
            "alpha",
            argv=["sh", "-c", script, "sh", env.ZMQNET, "-p", mesh.path, "serve", "-n", "alpha"],
        )
        log = mesh.procs["alpha"].err
        wait_until(lambda: log.matching("peer.down"), 5, "something is logged")
        assert all(line.startswith("<6>20") for line in log.all())


def test_an_open_request_does_not_prevent_the_exit():
    """Open requests have a second to finish; then they fail, and the replica exits all the same."""
    with Mesh() as mesh:
        mesh.pause("charlie")
        send = mesh.spawn_zmqnet("send", "-n", "alpha", "--json", "-t", "10s", "-r", "1", "open")
        mesh.wait_delivered("alpha", "open")
        assert mesh.end("alpha") == 0
        assert send.wait(5) in (4, 5), send.out.text()
        mesh.resume("charlie")


def test_open_request_is_drained_before_exit():
    """The answer comes after SIGTERM. A busy machine may need more than the second that alpha waits: then the
    next alpha has the same request."""
    with Mesh(obedient=["charlie"]) as mesh:

        def is_leaving():
            return mesh.peer("bravo", "alpha")["state"] in ("closing", "down")

        def finishes():
            before = len(mesh.deliveries("charlie"))
            send = mesh.spawn_zmqnet("send", "-n", "alpha", "--to", "charlie", "hold")
            wait_until(
                lambda: len(mesh.deliveries("charlie")) > before, 5, "charlie has the request"
            )
            mesh.procs["alpha"].signal(signal.SIGTERM)
            wait_until(is_leaving, 5, "bravo knows of the end")
            mesh.procs["charlie"].write("\n")
            assert mesh.procs["alpha"].wait() == 0
            answered = send.wait() == 0
            mesh.start("alpha")
            mesh.linked()
            return answered

        wait_until(finishes, 5, "alpha finishes what is open")


def test_peers_see_a_shutdown_at_once():
    """A replica that exits tells the others, so they need no timeout."""
    with Mesh() as mesh:
        assert mesh.end("charlie") == 0
        with mesh.client("alpha") as client:

            def state():
                return {peer.name: peer.state for peer in client.status().peers}["charlie"]

            wait_until(lambda: state() == 3, 1, "alpha sees charlie down")
        sent = mesh.send("hello", "-t", NEVER, via="alpha")
        assert sent.code == 4, sent


def test_stdin_is_left_alone():
    with Mesh(run=0) as mesh:
        mesh.start("alpha")
        mesh.procs["alpha"].close_stdin()
        with mesh.client("alpha") as client:
            assert client.status().name == "alpha"


def test_closed_output_exits_with_1():
    with Mesh(run=0) as mesh:
        done = run("sh", "-c", 'exec "$0" -p "$1" serve -n alpha >&-', env.ZMQNET, mesh.path)
        assert done.code == 1, done
        assert "standard output cannot be written: Bad file descriptor" in complaint(done), done


def test_closed_standard_descriptors_cause_no_crash():
    """Started with 0, 1 and 2 closed: no socket takes these numbers."""
    with Mesh(run=0) as mesh:
        done = subprocess.run(
            [
                "sh",
                "-c",
                'exec "$0" -p "$1" serve -n alpha --uptime 300ms <&- >&- 2>&-',
                env.ZMQNET,
                mesh.path,
            ],
            env=env.clean(),
            timeout=20,
            check=False,
        )
        assert done.returncode in (0, 1)


def test_expected_events_are_no_warnings():
    """Replicas that start one after the other, health checks of a port, a restart, and the end of
    all."""
    with Mesh(run=0) as mesh:
        mesh.start("alpha")
        mesh.wait_refused("alpha", "bravo")
        mesh.start("bravo", "charlie")
        mesh.linked()
        socket.create_connection(("127.0.0.1", mesh.port["alpha"])).close()
        former = mesh.procs["charlie"]
        assert mesh.end("charlie") == 0
        mesh.wait_refused("alpha", "charlie")
        mesh.start("charlie")
        mesh.linked()
        mesh.finish()
        logs = [proc.err for proc in (former, *mesh.procs.values())]
        # A busy machine may make a peer slow or suspect; no other warning has a reason.
        warnings = [
            line
            for log in logs
            for line in log.matching(" (warn|error) ")
            if "peer.slow" not in line and "peer.suspect" not in line
        ]
        assert not warnings


def _rss(pid):
    with open(f"/proc/{pid}/status") as f:
        return next(int(line.split()[1]) * 1024 for line in f if line.startswith("VmRSS"))


@pytest.mark.skipif(env.SCALE > 1, reason="sanitizers take memory without end")
def test_an_idle_replica_is_small():
    """Under 10 MiB resident, after the first messages too."""
    with Mesh() as mesh:
        for _ in range(5):
            assert mesh.send("hello").code == 0
        sizes = {name: _rss(mesh.procs[name].pid) for name in mesh.names}
        assert max(sizes.values()) < 10 << 20, sizes
