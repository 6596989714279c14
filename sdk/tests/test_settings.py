# SPDX-License-Identifier: MIT
"""The command and the services in C, Python and Node.js read their variables in the same way."""

import json
import pathlib
import re
import shutil
import sys

import pytest

from support import env, nodejs, python
from support.cluster import Cluster
from support.mesh import peers_text
from support.wait import wait_until

pytestmark = [pytest.mark.limit(120), python.unsanitized]

PYTHON = """
import dataclasses, signal, zmqnet

@dataclasses.dataclass
class counter:
    count: int = 0

    @zmqnet.command
    def next(self) -> None:
        self.count += 1

with zmqnet.open(counter):
    signal.pause()
"""
NODE = """
import { open, service } from "zmqnet";

const commands = { next() { this.count++; } };
await open(service({ name: "counter", state: () => ({ count: 0 }), commands }));
setInterval(() => {}, 1000);
"""
SERVICES = {
    "c": [env.BUILD / "service-counter"],
    "python": [sys.executable, "-c", PYTHON],
    "node": ["node", "counter.mjs"],
}
PROGRAMS = SERVICES | {"command": [env.ZMQNET, "serve"]}
each_program = pytest.mark.parametrize("program", PROGRAMS)
each_service = pytest.mark.parametrize("program", SERVICES)


class Machines(Cluster):
    def __init__(self, program):
        super().__init__(2)
        self._argv = PROGRAMS[program]
        nodejs.install(self)
        (self.dir / "counter.mjs").write_text(NODE)

    def start_with(self, machine, line="{}", **variables):
        """`line` is the form of each value."""
        variables = {"NAME": machine, "DATA": machine, "LISTEN": self.listen(machine)} | variables
        values = {f"ZMQNET_{name}": line.format(value) for name, value in variables.items()}
        return self.spawn(*self._argv, extra_env=python.ENVIRONMENT | values)

    def serve(self, machine, line="{}", **variables):
        process = self.start_with(machine, line, **variables)
        assert self.at(machine, "wait", "--log", "-t", "50s").code == 0
        return process

    def refuses(self, machine, **variables):
        process = self.start_with(machine, **variables)
        assert process.wait(40) != 0
        return process.err.text()


@pytest.fixture
def machines(program):
    with Machines(program) as machines:
        yield machines


@each_program
def test_a_mistake_is_refused_by_name_and_creates_nothing(machines):
    for variables, words in [
        ({"JOIN": ""}, "ZMQNET_JOIN is empty"),
        ({"JOIN": " \r"}, "ZMQNET_JOIN is empty"),
        ({"JOIN_FILE": "absent"}, "ZMQNET_JOIN_FILE does not exist"),
        ({"TOKEN": "SECRET", "CREATE": "1"}, '"ZMQNET_TOKEN" would be ignored. Did you mean'),
        ({"DATA": '"alpha"', "CREATE": "1"}, "ZMQNET_DATA is in quotes"),
        ({"SET_ASIDE": "never", "CREATE": "1"}, "ZMQNET_SET_ASIDE"),
        ({"CREATE": "no"}, "create"),
    ]:
        error = machines.refuses("alpha", **variables)
        assert words.lower() in error.lower() and "SECRET" not in error
        assert not list(machines.dir.glob("*alpha*"))


@pytest.mark.quick
@each_program
def test_a_file_with_windows_line_ends_gives_the_same_machine(machines):
    first = machines.serve("alpha", " {} \r", CREATE="Yes", JOIN="", PORT="x", SERVICE_HOST="y")
    assert machines.roles("alpha") == {"alpha": "member"}
    [warning] = wait_until(lambda: first.err.matching("ZMQNET_PORT"), 30, "the warning")
    assert "ZMQNET_SERVICE_HOST" in warning
    first.kill()
    machines.serve("alpha", JOIN="")  # the machine has data now


@each_program
def test_a_machine_joins_with_a_file_and_restarts_without_it(machines):
    machines.serve("alpha", CREATE="1")
    token = machines.dir / "token"
    token.touch(0o600)
    token.write_text(f"\ufeff{machines.invite()}\r\n")
    bravo = machines.serve("bravo", JOIN_FILE="token")
    wait_until(lambda: "bravo" in machines.roles("alpha"), 60, "bravo is listed")
    bravo.kill()
    token.unlink()
    machines.serve("bravo", JOIN_FILE="token")
    assert machines.state("bravo")["id"] == machines.state("alpha")["id"]


@each_service
def test_a_replica_that_cannot_start_leaves_the_cluster_of_one_intact(machines):
    machines.serve("alpha").kill()
    stored = machines.file("alpha")
    assert "absent.json" in machines.refuses("alpha", PEERS="absent.json")
    assert machines.file("alpha") == stored

    (machines.dir / "mesh.json").write_text(peers_text({"alpha": machines.port["alpha"]}))
    machines.serve("alpha", PEERS="mesh.json")
    file = machines.dir / "alpha/cluster.json"
    wait_until(lambda: not file.exists(), 30, "the cluster of one is dissolved")


@each_program
def test_a_replica_of_the_default_peers_file_needs_no_creation(machines):
    machines.path.write_text(peers_text({"alpha": machines.port["alpha"]}))
    machines.serve("alpha", CREATE="0")
    assert not (machines.dir / "alpha/cluster.json").exists()


@each_program
def test_a_reachable_replica_of_a_peers_file_is_created_explicitly(machines):
    (machines.dir / "mesh.json").write_text(peers_text({"alpha": machines.port["alpha"]}))
    reachable = {"PEERS": "mesh.json", "LISTEN": "0.0.0.0"}
    waiting = machines.start_with("alpha", **reachable)
    wait_until(lambda: waiting.err.matching("zmqnet cluster create"), 60, "the replica waits")
    machines.operate("create")
    path = re.escape(f"{machines.dir.resolve()}/alpha")
    wait_until(lambda: waiting.err.matching(f"{path}.*a new log begins"), 60, "it is created")
    waiting.kill()

    shutil.rmtree(machines.dir / "alpha")
    machines.serve("alpha", CREATE="1", **reachable).kill()

    shutil.rmtree(machines.dir / "alpha")
    machines.operate("create")
    machines.serve("alpha", **reachable)
    request = machines.dir / "alpha/zmqnet.create"
    wait_until(lambda: not request.exists(), 30, "the request is used up")


@each_service
@pytest.mark.parametrize("peers", [{}, {"PEERS": "mesh.json"}], ids=["managed", "peers_file"])
def test_a_service_makes_only_the_parents_of_a_relative_directory(machines, peers):
    (machines.dir / "mesh.json").write_text(peers_text({"alpha": machines.port["alpha"]}))
    assert "mounted" in machines.refuses("alpha", DATA=machines.dir / "disk/shop", **peers)
    assert not (machines.dir / "disk").exists()
    started = machines.start_with("alpha", DATA="disk/shop", **peers)
    wait_until(lambda: started.err.matching("a new log begins"), 60, "it is created")


@pytest.mark.parametrize("program", ["command"])
def test_the_command_keeps_tokens_out_of_the_process_list(machines):
    machines.create("alpha")
    token = machines.invite("--role", "observer")
    bravo = machines.launch("bravo", "-n", "bravo", "--join", token)
    wait_until(lambda: bravo.out.matching("^ready "), 60, "bravo has joined")
    arguments = pathlib.Path(f"/proc/{bravo.pid}/cmdline").read_text()
    assert "--join" in arguments and token[-20:] not in arguments


@pytest.mark.parametrize("program", ["command"])
def test_join_reads_its_token_from_standard_input(machines):
    machines.create("alpha")
    machines.create("bravo")
    failed = machines.at("bravo", "cluster", "join", "-", "--json")
    assert failed.code == 2 and "standard input has no token" in json.dumps(failed.json)
    done = machines.at("bravo", "cluster", "join", "-", stdin=f"{machines.invite()}\n".encode())
    assert done.code == 0, done
    machines.wait_members("alpha", "bravo")
