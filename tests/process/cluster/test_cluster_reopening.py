# SPDX-License-Identifier: MIT
"""What zmqnet_service_run() and `zmqnet serve` do when a machine's data is missing or replaced."""

import json
import pathlib
import socket

import pytest

from support import build, env, ports
from support.cluster import Cluster, Counters
from support.proc import Proc
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)


def count_when_ready(cluster: Counters, at: str = "alpha") -> int:
    assert cluster.at(at, "wait", "--log", "-t", "50s").code == 0
    return cluster.count(at)


def resources(process: Proc) -> tuple[int, int]:
    """Returns the numbers of threads and of descriptors."""
    directory = pathlib.Path(f"/proc/{process.pid}")
    return len(list((directory / "task").iterdir())), len(list((directory / "fd").iterdir()))


@pytest.mark.quick
def test_a_program_without_a_loop_survives_recoveries_and_a_join() -> None:
    with Counters(2) as cluster:
        for name in cluster.names:
            cluster.create(name)
        assert [count_when_ready(cluster) for _ in range(2)] == [1, 2]
        assert cluster.at("alpha", "backup", "two.backup").code == 0
        assert cluster.count() == 3
        threads, descriptors = resources(cluster.procs["alpha"])
        for _ in range(5):
            cluster.operate("recover", "two.backup")
            assert count_when_ready(cluster) == 3

        def has_not_grown() -> bool:
            threads_now, descriptors_now = resources(cluster.procs["alpha"])
            return threads_now < threads + 5 and descriptors_now < descriptors + 5

        wait_until(has_not_grown, 30, "no recovery has left a thread or a descriptor")

        assert count_when_ready(cluster, "bravo") == 1
        cluster.operate("join", cluster.invite(), "--set-aside", at="bravo")
        cluster.wait_members(*cluster.names)
        assert cluster.count("bravo") == 4
        assert [cluster.end(name) for name in cluster.names] == [0, 0]


class Reopeners(Counters):
    """The machines run support/reopener.c."""

    def __init__(self, features: str) -> None:
        super().__init__(1)
        self.features = features.split()
        [self.http_port] = ports.take(1)

    def launch(self, name: str, *_: str, token: str | None = None) -> Proc:
        assert token is None
        variables = {"NAME": name, "DATA": name, "HTTP": f"127.0.0.1:{self.http_port}"}
        variables = {f"ZMQNET_{key}": value for key, value in variables.items()}
        program = build.program("reopener.c", libraries=("-lzmqnet-http", "-pthread"))
        self.adopt(name, self.spawn(program, *self.features, extra_env=variables))
        return self.procs[name]


IN_PLACE = ["opened"]
BY_THE_PROGRAM = ["opened", "opened"]
WITH_STEPS = ["opened", "step 0 open", "step 1 closed", "step 2 open"]


@pytest.mark.parametrize(
    ("features", "lines"),
    [
        ("", IN_PLACE),
        ("core", IN_PLACE),
        ("thread keep_running core", IN_PLACE),
        ("thread", BY_THE_PROGRAM),
        ("job", BY_THE_PROGRAM),
        ("start", BY_THE_PROGRAM),
        ("http keep_running", BY_THE_PROGRAM),
        ("channel keep_running", BY_THE_PROGRAM),
        ("machine keep_running", BY_THE_PROGRAM),
        ("on_reopen thread http machine", WITH_STEPS),
    ],
)
def test_a_run_reopens_the_replica_only_if_that_is_safe(features: str, lines: list[str]) -> None:
    with Reopeners(features) as cluster:
        cluster.create("alpha")
        assert count_when_ready(cluster) == 1
        assert cluster.at("alpha", "backup", "one.backup").code == 0
        assert cluster.count() == 2
        cluster.operate("recover", "one.backup")
        assert count_when_ready(cluster) == 2
        if "http" in features:
            socket.create_connection(("127.0.0.1", cluster.http_port)).close()
        assert cluster.end("alpha") == 0
        assert cluster.procs["alpha"].out.all() == lines


def test_a_run_leaves_the_reopening_to_a_program_with_a_further_log() -> None:
    with Reopeners("log keep_running") as cluster:
        cluster.create("alpha")
        assert cluster.at("alpha", "wait", "--log", "-t", "50s").code == 0
        assert cluster.at("alpha", "backup", "--all", "backups").code == 0
        cluster.operate("recover", "backups")
        assert cluster.at("alpha", "wait", "--log", "-t", "50s").code == 0
        assert cluster.end("alpha") == 0
        assert cluster.procs["alpha"].out.all() == BY_THE_PROGRAM


@pytest.mark.parametrize("program", ["serve", "service-counter"])
@pytest.mark.parametrize("replicas", [0, 1, 2])
def test_a_replica_that_is_not_set_up_explains_that_until_it_is_created(
    program: str, replicas: int
) -> None:
    """With 0 replicas in the peers file, the replica is a machine of a managed cluster."""
    with Cluster(2) as cluster:
        names = cluster.names[: max(replicas, 1)]
        listed = [{"name": name, "address": cluster.listen(name)} for name in names]
        (cluster.dir / "mesh.json").write_text(json.dumps({"replicas": listed}))

        def start(name: str) -> Proc:
            variables = {"NAME": name, "DATA": name, "LISTEN": f"0.0.0.0:{cluster.port[name]}"}
            variables |= {"PEERS": "mesh.json"} if replicas else {}
            argv = [env.ZMQNET, "serve"] if program == "serve" else [env.BUILD / program]
            extra_env = {f"ZMQNET_{key}": value for key, value in variables.items()}
            cluster.adopt(name, cluster.spawn(*argv, extra_env=extra_env))
            return cluster.procs[name]

        alpha = start("alpha")
        wait_until(lambda: alpha.err.matching("service.waiting.*cluster create"), 60, "a remedy")
        assert alpha.err.matching("service.waiting.*not set up")
        assert alpha.out.all() == []

        for name in names[1:]:
            start(name)
        cluster.operate("create")
        if program == "serve":
            wait_until(lambda: alpha.out.matching("^ready "), 30, "the ready line")
        assert cluster.at("alpha", "wait", "--log", "-t", "50s").code == 0
        cluster.append("first")
        assert alpha.code is None
