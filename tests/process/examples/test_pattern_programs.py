# SPDX-License-Identifier: MIT
"""examples/patterns: every pattern does the whole job, and survives a dead, a stopped and a returned
replica and two broadcasts at the same time."""

import re
import struct

import pytest
import zmq

from support import env, ports
from support.mesh import Mesh, peers_text
from support.proc import run
from support.wait import wait_until

PROGRAM = env.BUILD / "zmqnet-pattern"
HEAD = struct.Struct("=QIi6I")  # struct message of examples/patterns/patterns.h, without the text
FINISHED, ACKS = 4, 5  # fields of an answer
CLIENT = -1
KEYS = [
    "name",
    "n_clients",
    "messages",
    "latency (nsec)",
    "throughput (msg/sec)",
    "size",
    "inflight",
    "duration_us",
    "ok",
    "failed",
    "p50_us",
    "p90_us",
    "p99_us",
    "p999_us",
    "max_us",
    "first_ack_us",
    "majority_us",
    "all_us",
    "cpu_us_per_op",
]

each_pattern = pytest.mark.parametrize("pattern", ["reqrep", "router", "pubsub"])


class PatternMesh(Mesh):
    """Replicas of one pattern. A replica exits by the signal, and prints only the text of a message."""

    def __init__(self, pattern, count=3):
        super().__init__(count, run=0)
        self.port = dict(zip(self.names, ports.take(count, above=(1000, 2000))))
        self.path.write_text(peers_text(self.port))
        self.command = [PROGRAM, pattern, "-p", self.path]

    def start(self, *names):
        for name in names:
            self.adopt(name, self.spawn(*self.command, "serve", "-n", name))
        for name in names:
            self.wait_ready(name)

    def send(self, text, *args, via="bravo"):
        return run(*self.command, "send", "-n", via, *args, text)

    def wait_acked(self, acks, text, via="bravo"):
        """Broadcast until a message gets this number of acks; returns its text. On a busy machine any
        replica may look silent for a moment, so a single broadcast proves nothing."""
        numbers = iter(range(10000))

        def acked():
            this = f"{text} {next(numbers)}"
            sent = self.send(this, via=via)
            assert re.fullmatch(
                rf"{via} \d/{len(self.names)} acked in \d+\.\d ms\n", sent.out
            ), sent
            got = int(sent.out.split()[1].split("/")[0])
            assert sent.code == (0 if got == len(self.names) else 4), sent
            return got == acks and this

        return wait_until(acked, 10, f"{acks} acks")

    def delivered(self, name, text):
        """How often the replica has delivered the text since its start."""
        return self.procs[name].out.all().count(f"deliver {text}")

    def finish(self):
        for name in self.running():
            self.procs[name].kill()

    def _check(self):
        for proc in self._all:
            assert not proc.crash_lines(), proc.crash_lines()


def ask_at_once(mesh, text, clients):
    """A query to every replica at the same time, each from another client. Returns the final
    number of acks for each client. A replica closes connections after a stall of the machine, and their
    queries are lost; then the client connects and asks again."""
    acks, sockets, questions = {}, {}, {}
    context = zmq.Context()

    def connect(name):
        sockets[name] = context.socket(zmq.REQ)
        sockets[name].rcvtimeo = int(2000 * env.SCALE)
        sockets[name].connect(mesh.endpoint(name))

    try:
        for name, client in zip(mesh.names, clients):
            head = HEAD.pack(client, 1, CLIENT, 5000000, 0, 0, 0, 0, 0)
            questions[name] = head + f"{text} {name}".encode()
            connect(name)
        for name in mesh.names:
            sockets[name].send(questions[name])
        while len(acks) < len(mesh.names):
            for name in set(mesh.names) - set(acks):
                try:
                    answer = HEAD.unpack_from(sockets[name].recv())
                except zmq.Again:
                    sockets[name].close(linger=0)
                    connect(name)
                else:
                    if answer[FINISHED]:
                        acks[name] = answer[ACKS]
                        continue
                sockets[name].send(questions[name])
    finally:
        context.destroy(linger=0)
    return [acks[name] for name in mesh.names]


@each_pattern
@pytest.mark.parametrize("count", [2, 3, 5, 9])
def test_simultaneous_broadcasts_are_each_delivered_once(pattern, count):
    """All broadcasts get all acks. The clients retry their messages, and no message is delivered
    again."""
    with PatternMesh(pattern, count) as mesh:
        mesh.start(*mesh.names)
        assert [proc.out.all()[0] for proc in mesh.procs.values()] == [
            f"ready {n}" for n in mesh.names
        ]
        text = mesh.wait_acked(count, "one")
        rounds = iter(range(1, 10000))

        def all_acked():
            clients = range(100 * next(rounds), 1000000)
            return ask_at_once(mesh, f"client {clients[0]}", clients) == [count] * count and clients

        clients = wait_until(all_acked, 10, "a round in which every broadcast gets all acks")
        assert ask_at_once(mesh, "repeated", clients) == [count] * count
        mesh.finish()
        for name in mesh.names:
            texts = [text, *(f"client {clients[0]} {via}" for via in mesh.names)]
            assert [mesh.delivered(name, text) for text in texts] == [1] * (count + 1)
            assert not mesh.procs[name].out.matching("repeated")


@each_pattern
def test_a_killed_a_returned_and_a_stopped_replica(pattern):
    with PatternMesh(pattern) as mesh:
        mesh.start(*mesh.names)
        mesh.wait_acked(3, "all run")
        mesh.kill("charlie")
        mesh.wait_acked(2, "charlie is dead")
        mesh.start("charlie")
        text = mesh.wait_acked(3, "charlie is back")
        wait_until(lambda: mesh.delivered("charlie", text) == 1, 5, "charlie delivers again")
        mesh.pause("charlie")
        mesh.wait_acked(2, "charlie is stopped")
        mesh.resume("charlie")
        mesh.wait_acked(3, "charlie goes on")
        mesh.finish()
        for name in mesh.names:
            lines = mesh.procs[name].out.all()
            assert len(lines) == len(set(lines)), f"{name} delivered a message twice"


@each_pattern
def test_a_client_exits_with_6_if_the_replica_is_silent(pattern):
    with PatternMesh(pattern) as mesh:
        sent = mesh.send("nobody is there", "-t", "50ms", "-r", "2")
        assert (sent.code, sent.out, sent.err) == (6, "", "bravo did not answer in 2 tries\n"), sent
        mesh.start("bravo")
        mesh.pause("bravo")
        assert mesh.send("bravo is stopped", "-t", "50ms", "-r", "2").code == 6


@each_pattern
def test_bench_prints_a_line(pattern):
    with PatternMesh(pattern, 2) as mesh:
        mesh.start(*mesh.names)
        mesh.wait_acked(2, "linked")
        done = run(*mesh.command, "bench", "-n", "bravo", "-c", "5", "-d", "200ms")
        assert done.code == 0 and list(done.json) == KEYS, done
        line = done.json
        assert line["name"] == "bravo" and line["n_clients"] == 5
        assert line["messages"] == line["ok"] > 0 and isinstance(line["latency (nsec)"], int)
        assert line["p50_us"] <= line["p99_us"] <= line["max_us"]
        assert list(line["all_us"]) == ["p50", "p99"]


def test_wrong_usage_exits_with_2(tmp_path):
    """Each exits with 2 and a sentence, before anything is sent."""
    good, bad = tmp_path / "good.json", tmp_path / "bad.json"
    good.write_text(peers_text({"alpha": 1}))
    bad.write_text('{"replicas": [{"name": "alpha", "address": "localhost:70000"}]}')
    for args in (
        [],
        ["router"],
        ["router", "-p", good, "serve"],
        ["zebra", "-p", good, "serve", "-n", "alpha"],
        ["router", "-p", good, "dance", "-n", "alpha"],
        ["router", "-p", good, "send", "-n", "alpha"],
        ["router", "-p", good, "send", "-n", "alpha", "x" * 1001],
        ["router", "-p", good, "send", "-n", "zebra", "hello"],
        ["router", "-p", good, "send", "-n", "alpha", "-t", "soon", "hello"],
        ["router", "-p", good, "send", "-n", "alpha", "-r", "0", "hello"],
        ["router", "-p", bad, "send", "-n", "alpha", "hello"],
        ["router", "-p", tmp_path / "none.json", "send", "-n", "alpha", "hello"],
    ):
        done = run(PROGRAM, *args)
        assert done.code == 2 and done.out == "" and done.err, done
        assert "line -1" not in done.err, done
