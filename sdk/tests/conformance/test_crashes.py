# SPDX-License-Identifier: MIT
"""A call that ends its process ends at most two, and the health report names its function."""

import json
import os
import signal

import pytest

from support import env
from support.wait import wait_until

from .harness import CallError, Driver, op
from .work import timer

SERVICE = {"tables": {"jobs": {"key": "int", "row": {"n": "int"}}}, "commands": {"ring": {}}}
NAMES = ("alpha", "bravo", "charlie")
STOPPED = "^Unknown: .*two processes have crashed"
ADD = op.set("jobs", 1, {"n": 1})


class Supervisor:
    """Restarts each replica whose process has ended."""

    def __init__(self, mesh, language, names, **options):
        self.mesh, self.language, self.options, self.deaths_n = mesh, language, options, 0
        peers = json.loads(mesh.path.read_text())
        peers["replicas"] = [replica for replica in peers["replicas"] if replica["name"] in names]
        mesh.path.write_text(json.dumps(peers))
        self.replicas = {name: self.start(name) for name in names}
        for replica in self.replicas.values():
            replica.ready()
        self.client = Driver(mesh, language).start(SERVICE, peers="peers.json").ready()

    def start(self, name):
        return Driver(self.mesh, self.language).start(
            SERVICE, name=name, data_dir=name, **self.options
        )

    def tend(self):
        for name, replica in self.replicas.items():
            if replica.proc.code is not None:
                self.deaths_n += 1
                self.replicas[name] = self.start(name)

    def until(self, condition):
        wait_until(lambda: self.tend() or condition() or self.deaths_n > 2, 100, "the outcome")
        assert self.deaths_n <= 2

    def receive(self):
        self.until(self.client.has_reply)
        return self.client.receive()

    def command(self, *program):
        self.client.send("command", program=op.do(*program), options={})
        return self.receive()

    def assert_two_deaths(self):
        self.until(lambda: self.deaths_n == 2)
        self.command(op.clear("jobs"))
        assert self.deaths_n == 2


def body_of(program):
    return json.dumps({"call": "command", "args": {"program": json.dumps(program)}})


def suspects(health):
    return [problem for problem in health["problems"] if problem["code"] == "crash_suspected"]


@pytest.mark.limit(180)
@pytest.mark.parametrize(
    "kind, names",
    [("command", NAMES), ("query", NAMES[:1]), ("watch", NAMES)],
    ids=["command", "query", "watch"],
)
def test_a_call_ends_at_most_two_processes(mesh, language, kind, names):
    supervisor = Supervisor(mesh, language, names)
    client, deadly = supervisor.client, op.when(op.size("jobs"), 1, op.die())
    if kind == "watch":
        client.send("watch", program=deadly)
        wait_until(lambda: client.proc.err.matching("^answered$"), 60, "the first answer")
        supervisor.replicas["alpha"].send("command", program=ADD, options={})
    else:
        client.command(ADD)
        client.send(kind, program=deadly, options={})
    with pytest.raises(CallError, match=STOPPED):
        supervisor.receive()
    supervisor.assert_two_deaths()
    function = "command" if kind == "command" else "query"
    mesh.reports("crash_suspected", remedy=f"the {function} {function} was running")


@pytest.mark.limit(180)
@pytest.mark.parametrize("language", ["node"])
@pytest.mark.parametrize("names", [NAMES[:1], NAMES], ids=len)
def test_an_exit_in_a_command_counts_as_a_crash(mesh, language, names):
    """Node.js stops the replica's threads when it exits, which must not look like a clean stop."""
    supervisor = Supervisor(mesh, language, names)
    with pytest.raises(CallError, match=STOPPED):
        supervisor.command(op.exit())
    supervisor.assert_two_deaths()


@pytest.mark.limit(180)
@pytest.mark.parametrize("language", ["python"])
def test_a_watch_that_hangs_does_not_reach_a_third_replica(mesh, language):
    """A replica is stuck, and sends its watches away, long before the watchdog ends it."""
    supervisor = Supervisor(mesh, language, NAMES, run_timeout=1)
    supervisor.client.send("watch", program=op.when(op.size("jobs"), 1, op.block()))
    wait_until(lambda: supervisor.client.proc.err.matching("^answered$"), 60, "the first answer")
    supervisor.replicas["alpha"].send("command", program=ADD, options={})
    with pytest.raises(CallError, match=STOPPED):
        supervisor.receive()
    supervisor.assert_two_deaths()


@pytest.mark.limit(180)
@pytest.mark.parametrize("language", ["node"])
def test_the_command_line_stops_too_when_a_follower_forwards_its_call(mesh, language):
    supervisor = Supervisor(mesh, language, NAMES)
    leader = mesh.zmqnet("send", "--ordered", "--json", "-t", "60s", body_of(ADD)).json["leader"]
    follower = next(name for name in NAMES if name != leader)
    send = mesh.spawn_zmqnet("send", "--ordered", "-n", follower, "-t", "40s", body_of(op.die()))
    supervisor.until(lambda: send.code is not None)
    assert send.wait() == 5 and send.err.matching("two processes have crashed")
    supervisor.assert_two_deaths()


@pytest.mark.limit(300)
@pytest.mark.parametrize("language", ["python"])
def test_the_command_line_stops_too_when_its_call_crashes_the_relay(mesh, language):
    """With --data, all connections of the command pass through the leader, and end with it. The
    command chooses its route by the latencies, so the call is made several times."""
    supervisor = Supervisor(mesh, language, NAMES)
    for _ in range(5):
        supervisor.deaths_n = 0
        added = mesh.zmqnet("send", "--ordered", "--json", "-t", "60s", body_of(ADD))
        relay = ["--data", mesh.dir / added.json["leader"]]
        send = mesh.spawn(env.ZMQNET, "send", "--ordered", *relay, "-t", "40s", body_of(op.die()))
        supervisor.until(lambda send=send: send.code is not None)
        assert send.wait() == 5 and send.err.matching("two processes have crashed")
        supervisor.assert_two_deaths()


@pytest.mark.limit(120)
def test_only_a_function_that_was_running_is_a_suspect(mesh, language):
    def restart():
        return Driver(mesh, language).open(SERVICE, data_dir="data")

    driver = restart()
    driver.command(ADD)
    driver.proc.signal(signal.SIGKILL)
    driver.proc.wait()

    driver = restart()
    assert suspects(driver.ask("health")) == []
    (mesh.dir / "fuse").touch()
    driver.send("command", program=timer("t", 0, op.crash("fuse")), options={})
    driver.proc.wait(60)

    driver = restart()
    health = driver.ask("health")
    (problem,) = suspects(health)
    assert "The timer ring " in problem["remedy"] and health["verdict"] == "healthy"
    assert driver.proc.err.matching("may have crashed")
    (note,) = (mesh.dir / "data").rglob("running*")
    assert note.stat().st_mode & 0o777 == 0o600
    os.truncate(note, 0)
    assert driver.command(op.size("jobs")) == 1
    driver.close()

    assert suspects(restart().ask("health")) == []
