# SPDX-License-Identifier: MIT
"""This release finishes the joins and the recoveries that the earlier release has begun."""

import pytest

from support import earlier, env
from support.cluster import Counters
from support.proc import run
from support.wait import wait_until

pytestmark = [pytest.mark.limit(900), pytest.mark.needs("git history")]


@pytest.fixture(scope="module")
def old_counter(tmp_path_factory):
    """The earlier release's counter, which ends instead of opening its service again. With
    ONLY_OPEN, it ends before it runs."""
    old, folder = earlier.root(), tmp_path_factory.mktemp("earlier")
    source = (old / "examples/service_counter.c").read_text()
    source = source.replace("rc == ZMQNET_EREOPEN", "false")
    source = source.replace("if (rc == 0)", 'if (rc == 0 && !getenv("ONLY_OPEN"))')
    (folder / "counter.c").write_text(source)
    library = next((old / "build").rglob("libzmqnet.so")).parent
    flags = f"-I{old}/include", f"-L{library}", f"-Wl,-rpath,{library}", "-lzmqnet"
    done = run("cc", "-std=c23", "counter.c", *flags, "-o", "counter", cwd=folder, seconds=120)
    assert done.code == 0, done
    return folder / "counter"


def start_old(cluster, program, name, **variables):
    place = {"ZMQNET_NAME": name, "ZMQNET_DATA": name, "ZMQNET_LISTEN": cluster.listen(name)}
    cluster.adopt(name, cluster.spawn(program, extra_env=place | variables))
    return cluster.procs[name]


def begin_old(cluster, program, name):
    start_old(cluster, program, name)
    wait_until(lambda: cluster.at(name, "wait", "--log").code == 0, 60, f"{name} is ready")


def interrupt(cluster, name, *operation):
    """The command waits in vain, because the program ends when the operation has committed."""
    command = cluster.spawn_at(name, env.ZMQNET, "cluster", *operation, "--data", name)
    assert cluster.procs[name].wait(60) == 1
    command.kill()
    assert int(cluster.state(name)["state"]["aside_id"], 16) != 0


@pytest.mark.parametrize("has_set_aside", [False, True])
def test_a_recovery_is_finished(old_counter, has_set_aside):
    with Counters(1) as cluster:
        begin_old(cluster, old_counter, "alpha")
        assert cluster.count() == 1
        assert cluster.at("alpha", "backup", "one.backup").code == 0
        assert cluster.count() == 2
        interrupt(cluster, "alpha", "recover", "one.backup")
        if has_set_aside:
            assert start_old(cluster, old_counter, "alpha", ONLY_OPEN="1").wait(60) == 0
            assert cluster.state("alpha")["state"]["restores"]
        cluster.begin("alpha")
        assert cluster.count() == 2
        assert len(cluster.set_aside("alpha")) == 1
        wait_until(lambda: not (cluster.dir / "alpha/recovery").exists(), 30, "the recovery ends")


@pytest.mark.parametrize("has_set_aside", [False, True])
def test_a_join_is_finished(old_counter, has_set_aside):
    with Counters(2) as cluster:
        for name in cluster.names:
            begin_old(cluster, old_counter, name)
        assert [cluster.count(), cluster.count(), cluster.count("bravo")] == [1, 2, 1]
        interrupt(cluster, "bravo", "join", cluster.invite(), "--set-aside")
        if has_set_aside:
            assert start_old(cluster, old_counter, "bravo", ONLY_OPEN="1").wait(60) == 0
        cluster.begin("bravo")
        cluster.wait_members("alpha", "bravo")
        assert cluster.count("bravo") == 3
        assert len(cluster.set_aside("bravo")) == 1

        def lists_the_log():
            return cluster.state("bravo")["state"]["document"].get("logs")

        assert not lists_the_log()
        cluster.kill("alpha")
        cluster.begin("alpha")
        wait_until(lists_the_log, 60, "the upgraded cluster lists its log")
        assert cluster.count() == 4
