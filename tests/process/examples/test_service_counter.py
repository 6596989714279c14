# SPDX-License-Identifier: MIT
"""examples/service_counter.c, and through it the defaults of zmqnet_service_open()."""

import json
import shutil
import signal

import pytest

from support import env, proc
from support.log import Log
from support.wait import wait_until

pytestmark = pytest.mark.limit(90)


def start(log, **variables):
    variables = {f"ZMQNET_{name.upper()}": str(value) for name, value in variables.items()}
    # A shell's background job ignores SIGINT, and a service keeps ignoring such a signal.
    argv = "env", "--default-signal=INT", env.BUILD / "service-counter"
    return log.spawn(*argv, extra_env=variables)


def start_members(log, *names, **variables):
    for name in names:
        log.adopt(name, start(log, name=name, data=name, **variables))
    log.wait_complete()


def count(log, peers="peers.json"):
    def is_ready():
        return proc.run(env.ZMQNET, "-p", peers, "wait", "--log", cwd=log.dir).code == 0

    wait_until(is_ready, 30, "the counter is ready")
    args = "send", "--ordered", "--json", "-t", "30s", "next"
    return int(proc.run(env.ZMQNET, "-p", peers, *args, cwd=log.dir, seconds=60).json["reply"])


@pytest.mark.quick
def test_a_sole_replica_needs_no_option_and_survives_a_crash():
    with Log(1) as log:
        log.path.unlink()
        counter = start(log)
        assert [count(log, "counter.data/cluster.json") for _ in range(2)] == [1, 2]
        peers = (log.dir / "counter.data/cluster.json").read_text()
        assert "key" in json.loads(peers)["replicas"][0]

        second = start(log)
        assert second.wait() == 1 and "in use by another process" in second.err.text()
        assert (log.dir / "counter.data/cluster.json").read_text() == peers

        counter.kill()
        counter = start(log)
        assert count(log, "counter.data/cluster.json") == 3
        counter.signal(signal.SIGINT)
        assert counter.wait(30) == 0


def test_three_replicas_find_their_keys_reload_and_restore():
    with Log(keyed=True) as log:
        start_members(log, *log.names)
        assert count(log) == 1
        assert log.zmqnet("reload").code == 0
        peers = log.path.read_text()
        log.path.write_text("{")
        log.procs["alpha"].signal(signal.SIGHUP)
        wait_until(lambda: log.procs["alpha"].err.matching("reload.refused"), 30, "a refusal")
        log.path.write_text(peers)

        assert log.zmqnet("backup", "one.backup").code == 0
        assert count(log) == 2
        log.finish()
        for name in log.names:
            shutil.rmtree(log.dir / name)
        start_members(log, *log.names, restore="one.backup")
        assert count(log) == 2


def test_a_fatal_event_ends_the_run_with_its_text():
    with Log() as log:
        start_members(log, *log.names)
        assert count(log) == 1 and log.zmqnet("backup", "one.backup").code == 0
        log.finish()
        (log.dir / "alpha").rename(log.dir / "old")
        for name in "bravo", "charlie":
            shutil.rmtree(log.dir / name)
        start_members(log, *log.names, restore="one.backup")
        assert log.end("alpha") == 0
        old = start(log, name="alpha", data="old")
        assert old.wait(30) == 1 and len(old.err.matching("old/log")) >= 1


@pytest.mark.parametrize(
    "variables, text",
    [
        ({"peers": "peers.json"}, "Set ZMQNET_NAME"),
        ({"name": "zulu"}, "zulu"),
        ({"name": "alpha", "backups": "b,daily"}, "ZMQNET_BACKUPS"),
        ({"name": "alpha", "restore": "missing.backup"}, "missing.backup"),
    ],
)
def test_a_wrong_variable_is_explained(variables, text):
    with Log(1) as log:
        counter = start(log, **variables)
        assert counter.wait() == 1 and text in counter.err.text()


def test_the_directory_of_another_log_is_refused_and_unchanged():
    with Log(1) as log:
        log.begin("alpha")
        assert log.end("alpha") == 0
        counter = start(log, name="alpha", data="alpha")
        assert counter.wait() == 1 and "is the data directory of a log" in counter.err.text()
        assert not (log.dir / "alpha/log").exists()


def test_a_replica_says_what_it_waits_for():
    with Log() as log:
        alone = start(log, name="alpha", data="alpha")
        wait_until(lambda: alone.err.matching("service.waiting.*bravo is down"), 60, "the reason")


def test_the_variables_of_a_replica_never_make_a_tool_accept_stale_data():
    def tool(*args, **variables):
        variables = {"ZMQNET_NAME": "alpha", "ZMQNET_DATA": "alpha", **variables}
        return proc.run(env.ZMQNET, *args, "--json", cwd=log.dir, extra_env=variables, seconds=60)

    query = "sql", "SELECT value FROM records"
    with Log() as log:
        start_members(log, *log.names)
        assert count(log) == 1 and tool("backup", "one.backup").code == 0
        assert count(log) == 2
        row, verdict = tool(*query, "--data", "alpha", ZMQNET_BACKUP="one.backup").jsons
        assert (row["row"], verdict["warnings"]) == ({"value": "2"}, [])

        log.procs["bravo"].kill()
        log.procs["charlie"].kill()
        assert tool("backup", "two.backup").code in (4, 5) and tool(*query).code in (4, 5)
        for option in ["-n", "alpha"], ["--survivors"]:
            row, verdict = tool(*query, *option).jsons
            assert row["row"] == {"value": "2"}
            assert "no leader has confirmed" in verdict["warnings"][0]
