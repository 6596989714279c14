# SPDX-License-Identifier: MIT
"""A replica that other machines can reach starts no log until the operator creates it."""

import os
import shutil
import socket

import pytest

from support import env, proc
from support.log import Log
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)

REACHABLE = "--listen", "0.0.0.0"
REQUEST = "zmqnet.create"


def create(log, name):
    return proc.run(env.ZMQNET, "cluster", "create", "--data", log.dir / name, seconds=60)


def awaits_set_up(log):
    return log.reports("not_set_up", remedy="zmqnet cluster create", needs_person=True)


def serves(log, text="x"):
    assert log.append(text, "-t", "60s").code == 0


def lose_all_disks(log):
    for name in log.running():
        log.kill(name)
        shutil.rmtree(log.dir / name)


@pytest.mark.quick
def test_replicas_wait_for_one_request_and_wait_again_without_their_disks():
    with Log() as log:
        log.spawn_replicas(*log.names, args=REACHABLE)
        remedy = awaits_set_up(log)["remedy"]
        assert all(word in remedy for word in ("mounted", "join", "restore"))
        assert [problem["code"] for problem in log.health()["problems"]] == ["not_set_up"]
        refused = log.append("early", "-t", "100s")
        assert refused.code == 1 and "not set up" in refused.out, refused

        assert not log.procs["alpha"].out.matching("^ready ")
        assert create(log, "charlie").code == 0
        log.wait_complete()
        serves(log)
        wait_until(lambda: not (log.dir / "charlie" / REQUEST).exists(), 20, "no request is left")
        assert create(log, "alpha").code == 0 and not (log.dir / "alpha" / REQUEST).exists()

        lose_all_disks(log)
        log.spawn_replicas(*log.names, args=REACHABLE)
        awaits_set_up(log)


def test_a_request_before_the_first_start_survives_restarts_until_it_is_used():
    with Log(2) as log:
        request = log.dir / "bravo" / REQUEST
        assert create(log, "bravo").code == 0
        log.begin("bravo", args=REACHABLE)
        assert log.end("bravo") == 0 and request.exists()
        log.begin("alpha", "bravo", args=REACHABLE)
        log.wait_complete()
        wait_until(lambda: not request.exists(), 20, "the request is used up")
        assert log.end("bravo") == 0
        assert create(log, "bravo").code == 0 and not request.exists()


def test_a_replacement_joins_and_is_never_told_to_create():
    with Log() as log:
        log.begin("alpha", args=(*REACHABLE, "--create"))
        log.begin("bravo", "charlie", args=REACHABLE)
        log.wait_complete()
        log.kill("charlie")
        shutil.rmtree(log.dir / "charlie")
        log.begin("charlie", args=REACHABLE)
        log.wait_complete()
        assert not log.procs["charlie"].err.matching("cluster create|not set up")


def test_a_restore_waits_for_a_request():
    with Log(1) as log:
        log.begin("alpha", args=(*REACHABLE, "--create"))
        serves(log)
        assert log.zmqnet("backup", "old.backup").code == 0
        lose_all_disks(log)
        log.spawn_replicas("alpha", args=(*REACHABLE, "--restore", "old.backup"))
        awaits_set_up(log)
        assert create(log, "alpha").code == 0
        errors = log.procs["alpha"].err
        wait_until(lambda: errors.matching("with the state of the backup"), 20, "the restore")


def test_backups_at_one_replica_hold_back_all_replicas_on_loopback():
    with Log(2) as log:

        def start():
            log.spawn_replicas("alpha")
            log.spawn_replicas("bravo", args=("--backups", "backups"))

        start()
        wait_until(lambda: list(log.dir.glob("backups/*.backup")), 60, "there is a backup")
        lose_all_disks(log)
        start()
        awaits_set_up(log)
        assert create(log, "alpha").code == 0
        log.wait_complete()


def test_a_request_that_cannot_help_is_refused_and_not_kept():
    with Log(1) as log:
        log.begin("alpha", args=("--replace",))
        refused = create(log, "alpha")
        assert refused.code == 2 and "`replace`" in refused.err
        assert not (log.dir / "alpha" / REQUEST).exists()


def test_only_a_creation_makes_the_parents_of_an_absolute_directory():
    with Log(1) as log:
        serve = "serve", "-n", "alpha", "-u", "100ms", "--data"
        refused = log.zmqnet(*serve, log.dir / "disk/data")
        assert refused.code == 2 and "mounted" in refused.err
        assert not (log.dir / "disk").exists()
        assert log.zmqnet(*serve, "relative/data").code == 0
        assert log.zmqnet(*serve, log.dir / "option/data", "--create").code == 0
        assert create(log, "disk/data").code == 0
        assert log.zmqnet(*serve, log.dir / "disk/data").code == 0


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can create for another user")
def test_root_leaves_new_directories_to_the_owner_of_their_parent():
    with Log(1) as log:
        (log.dir / "home").mkdir()
        os.chown(log.dir / "home", 4711, 4712)
        assert create(log, "home/shop/data").code == 0
        for made in "home/shop", "home/shop/data":
            assert ((log.dir / made).stat().st_uid, (log.dir / made).stat().st_gid) == (4711, 4712)


def test_the_service_manager_hears_that_the_replica_waits():
    with Log(1) as log, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(log.dir / "notify"))
        manager.settimeout(60)
        log.environment["NOTIFY_SOCKET"] = str(log.dir / "notify")
        log.spawn_replicas("alpha", args=REACHABLE)
        while not manager.recv(1024).startswith(b"READY=1\nSTATUS=this machine has no data"):
            pass
        assert create(log, "alpha").code == 0
        assert manager.recv(1024) == b"STATUS="
