# SPDX-License-Identifier: MIT
"""Scheduled backups of real replicas. tests/unit/log/backup has the rules of the rotation."""

import contextlib
import shutil
import subprocess

import pytest

from support import build, env
from support.log import Log
from support.wait import holds_for, wait_until

pytestmark = pytest.mark.limit(90)

MIB = 1 << 20


def files_of(log, name, directory="backups"):
    return sorted((log.dir / directory).glob(f"log-{name}-*.backup"))


def index_of(path):
    return int(path.name.split("-")[-2])


def status_of(log, name):
    """The status of the log, as that replica reports it."""
    return log.zmqnet("status", "--json", "-n", name).json["logs"][0]


def append_and_back_up(log, *names):
    """Returns the index of a new entry, once each replica has a backup that contains it."""
    index = wait_until(lambda: (done := log.append("x")).code == 0 and done, 30, "a leader").json[
        "index"
    ]
    for name in names:
        wait_until(lambda: status_of(log, name)["backup_index"] >= index, 30, f"a backup at {name}")
    return index


@pytest.mark.quick
def test_each_member_rotates_its_own_backups_and_a_witness_takes_none():
    with Log() as log:
        log.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        log.begin(*log.names, args=("--backups", "backups,every=1s,keep=2"))
        indexes = [append_and_back_up(log, "alpha", "bravo") for _ in range(3)]
        assert not status_of(log, "charlie")["backup_overdue"]
        assert "scheduled backup at alpha: entry" in log.zmqnet("status").out
        log.finish()
        assert files_of(log, "charlie") == []
        for name in "alpha", "bravo":
            files = files_of(log, name)
            assert len(files) == 2 and index_of(files[0]) >= indexes[1]
            assert all(log.zmqnet("inspect", file).code == 0 for file in files)
        assert len(list((log.dir / "backups").iterdir())) == 4


def test_restarts_take_no_backup_before_its_time():
    with Log(1) as log:
        args = ("--backups", "backups,every=1h,keep=1")
        log.begin("alpha", args=args)
        (first,) = wait_until(lambda: files_of(log, "alpha"), 30, "the first backup")
        for _ in range(3):
            assert log.append("x").code == 0
            log.kill("alpha")
            log.begin("alpha", args=args)
            wait_until(lambda: status_of(log, "alpha")["backup_index"], 30, "it has found the file")
            assert files_of(log, "alpha") == [first]


@pytest.mark.parametrize("time", ["19700101T000000Z", "20990101T000000Z"])
def test_a_backup_of_unknown_or_great_age_is_renewed_at_the_start(time):
    with Log(1) as log:
        args = ("--backups", "backups,every=1h")
        log.begin("alpha", args=args)
        (first,) = wait_until(lambda: files_of(log, "alpha"), 30, "the first backup")
        assert log.append("x").code == 0
        log.kill("alpha")
        first.rename(first.with_name(f"{first.name.rpartition('-')[0]}-{time}.backup"))
        log.begin("alpha", args=args)
        wait_until(lambda: len(files_of(log, "alpha")) == 2, 30, "a second backup")


@pytest.mark.parametrize("how", ["empty", "restored"])
def test_a_new_log_leaves_the_backups_of_the_old_log(how):
    with Log(1) as log:
        args = ("--backups", "backups,every=1s,keep=2")
        log.begin("alpha", args=args)
        for _ in range(2):
            append_and_back_up(log, "alpha")
        assert log.end("alpha") == 0
        good = files_of(log, "alpha")
        shutil.rmtree(log.dir / "alpha")
        log.begin(
            "alpha", args=args + (("--restore", good[0]) if how == "restored" else ("--create",))
        )
        while append_and_back_up(log, "alpha") < index_of(good[-1]) + 3:
            pass
        assert log.end("alpha") == 0
        assert set(good) < set(files_of(log, "alpha")) and len(files_of(log, "alpha")) == 4


def test_a_bad_directory_is_reported_even_if_the_process_is_replaced_soon():
    with Log(1) as log:
        log.begin("alpha", args=("--backups", "volume/backups,every=1d"))
        status = wait_until(lambda: (s := status_of(log, "alpha"))["backup_error"] and s, 30, "it")
        assert status["backup_overdue"]


def test_a_missing_volume_makes_the_backup_overdue_until_it_is_back():
    with Log(1) as log:
        log.begin("alpha", args=("--backups", "volume/backups,every=1s"))
        remedy = "volume/backups: cannot create"
        log.reports("backup_overdue", "alpha", remedy, needs_person=True)
        assert len(log.procs["alpha"].err.matching("backup.failed")) == 1
        (log.dir / "volume").mkdir()
        append_and_back_up(log, "alpha")
        status = status_of(log, "alpha")
        assert not status["backup_overdue"] and status["backup_error"] == ""
        assert log.health()["verdict"] == "healthy"


@contextlib.contextmanager
def tmpfs(path, mib):
    path.mkdir()
    subprocess.run(
        ["mount", "-t", "tmpfs", "-o", f"size={mib}m,mode=700", "none", path], check=True
    )
    try:
        yield path
    finally:
        subprocess.run(["umount", "--lazy", path], check=True)


@pytest.mark.needs("mounts")
@pytest.mark.parametrize("directory", ["disk/backups", "backups"])
def test_backups_leave_the_space_that_the_log_needs(directory):
    """The first backup must fit even if the log has already taken a snapshot."""
    with Log(1) as log, tmpfs(log.dir / "disk", 96) as disk:
        log.names = ("alpha",)
        counter = log.spawn(
            build.program("padded_service.c"),
            8 * MIB,
            extra_env={
                "ZMQNET_NAME": "alpha",
                "ZMQNET_DATA": str(disk / "data"),
                "ZMQNET_BACKUPS": f"{directory},every=1s,keep=100",
            },
        )
        wait_until(lambda: log.append("x").code == 0, 30, "it serves")

        def backups_n():
            assert log.append("x").code == 0
            return len(list((log.dir / directory).glob("*.backup")))

        if directory == "backups":
            wait_until(lambda: backups_n() > 12, 60, "the backups exceed the disk of the log")
        else:
            wait_until(
                lambda: backups_n() and status_of(log, "alpha")["backup_overdue"], 60, "overdue"
            )
            assert "disk space that the log needs" in status_of(log, "alpha")["backup_error"]
            holds_for(lambda: backups_n() > 0, 2, "appends succeed")
            status = status_of(log, "alpha")
            assert not status["short_of_space"] and status["snapshot_failures"] == 0
        counter.kill()


def test_a_program_that_drives_its_node_takes_backups_and_closes():
    with Log(1) as log:
        variables = {"ZMQNET_NAME": "alpha", "ZMQNET_BACKUPS": "backups,every=1s"}
        program = log.spawn(
            build.program("padded_service.c"), 8 * MIB, "drive", extra_env=variables
        )
        wait_until(lambda: log.append("x").code == 0, 30, "it serves")
        append_and_back_up(log, "alpha")
        assert log.append("x").code == 0
        program.close_stdin()
        assert program.wait(30) == 0
        assert list((log.dir / "backups").glob(".*")) == []


@pytest.mark.parametrize(
    "args, text",
    [
        (("--backups", "b"), "--backups applies only"),
        (("--data", "d", "--backups", "b,6h"), '"6h" is not a valid setting'),
        (("--data", "d", "--backups", "b,keep=1001"), "the limit is 1000"),
        (("--data", "d", "--backups", ",keep=1"), "need a directory"),
    ],
)
def test_a_wrong_schedule_is_refused_before_anything_is_created(args, text):
    with Log(1) as log:
        done = log.zmqnet("serve", "-n", "alpha", *args)
        assert done.code == 2 and text in done.err, done
        assert not (log.dir / "d").exists() and not (log.dir / "b").exists()


def test_a_sharded_log_refuses_a_schedule():
    with Log(1) as log:
        logs = [{"name": "counter", "shards": 2, "replicas": 1}]
        log.edit_peers(lambda file: file.update(logs=logs))
        variables = {"ZMQNET_NAME": "alpha", "ZMQNET_BACKUPS": "backups"}
        counter = log.spawn(env.BUILD / "service-counter", extra_env=variables)
        assert counter.wait() == 1 and "do not support shards" in counter.err.text()
