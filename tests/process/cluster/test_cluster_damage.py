# SPDX-License-Identifier: MIT
"""A machine starts although its data is damaged, and either heals or asks for a backup."""

import shutil
import subprocess

import pytest

from support.cluster import Counters
from support.disks import flip
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)


def overwrite(pattern):
    def damage(log):
        paths = [path for path in log.glob(pattern) if path.is_file() and path.name != "lock"]
        assert paths
        for path in paths:
            path.write_bytes(b"x" * path.stat().st_size)

    return damage


def delete(pattern):
    def damage(log):
        paths = list(log.glob(pattern))
        assert paths
        for path in paths:
            shutil.rmtree(path) if path.is_dir() else path.unlink()

    return damage


DAMAGE = {
    "corrupt segments": overwrite("wal-*"),
    "corrupt snapshot": overwrite("raft-*/snapshot-*"),
    "corrupt metadata": overwrite("raft-*/METADATA"),
    "corrupt manifest": overwrite("MANIFEST"),
    "all files corrupt": overwrite("**/*"),
    "no segments": delete("wal-*"),
    "no snapshot": delete("raft-*/snapshot-*"),
    "no metadata": delete("raft-*/METADATA"),
    "no subdirectory": delete("raft-*"),
    "no manifest": delete("MANIFEST"),
    "no files": delete("*"),
    "no directory": shutil.rmtree,
}
any_damage = pytest.mark.parametrize("damage", DAMAGE.values(), ids=DAMAGE)


def has_lost_data(cluster):
    cluster.reports("data_lost", "alpha", "recover BACKUP", True, cluster.health_at("alpha"))
    problems = cluster.health()["problems"]
    assert [problem["code"] for problem in problems if problem["needs_person"]] == ["data_lost"]
    assert cluster.at("alpha", "send", "--ordered", "-t", "300ms", "next").code != 0


def create_with_backup(cluster):
    """The backup has the count 1, and the machine has a snapshot and the count 2."""
    cluster.create("alpha")
    assert cluster.count() == 1
    assert cluster.at("alpha", "backup", "one.backup").code == 0
    cluster.operate("recover", "one.backup")
    assert cluster.count() == 2
    wait_until(lambda: not cluster.state("alpha")["state"]["restores"], 30, "the recovery ends")


@any_damage
def test_a_sole_machine_reports_the_loss_and_recovers_from_a_backup(damage):
    with Counters(1) as cluster:
        create_with_backup(cluster)
        cluster.kill("alpha")
        damage(cluster.dir / "alpha/log")
        for _ in range(2):  # a restart must not hide the loss
            cluster.begin("alpha")
            has_lost_data(cluster)
            cluster.kill("alpha")
        cluster.begin("alpha")
        cluster.operate("recover", "one.backup")
        assert cluster.count() == 2
        cluster.kill("alpha")
        cluster.begin("alpha")
        assert cluster.count() == 3


def test_without_a_backup_a_sole_machine_continues_with_what_is_intact():
    with Counters(1) as cluster:
        create_with_backup(cluster)
        cluster.kill("alpha")
        DAMAGE["corrupt segments"](cluster.dir / "alpha/log")
        cluster.begin("alpha")
        has_lost_data(cluster)
        assert cluster.operate("recover", "--json").json["may_have_lost_writes"]
        assert cluster.count() == 2


def test_a_recovery_keeps_the_writes_before_a_flipped_bit_and_reports_the_others():
    with Counters(1) as cluster:
        cluster.create("alpha")
        segment = cluster.dir / "alpha/log/wal-1"
        assert [cluster.count() for _ in range(3)] == [1, 2, 3]
        blocks = -(-len(segment.read_bytes().rstrip(b"\0")) // 4096)
        assert [cluster.count() for _ in range(3)] == [4, 5, 6]
        cluster.kill("alpha")
        flip(segment, blocks * 4096)
        cluster.begin("alpha")
        has_lost_data(cluster)
        report = cluster.operate("recover").out
        assert "all later writes are lost" in report and "missing" not in report
        assert cluster.count() == 4


def test_a_recovery_takes_the_newest_usable_backup_in_a_directory():
    with Counters(1) as cluster:
        backups = cluster.dir / "backups"
        backups.mkdir()
        cluster.create("alpha")
        for name in "z.backup", "good.backup", "corrupt.backup":
            cluster.count()
            assert cluster.at("alpha", "backup", backups / name).code == 0
        flip(backups / "corrupt.backup", 100)
        cluster.kill("alpha")
        shutil.rmtree(cluster.dir / "alpha/log")
        cluster.begin("alpha")
        has_lost_data(cluster)
        report = cluster.operate("recover", backups).out
        assert "the backup good.backup" in report and "skipped: corrupt.backup" in report
        assert cluster.count() == 3


def test_a_sole_machine_with_data_takes_a_foreign_backup_only_with_consent():
    with Counters(2) as cluster:
        (cluster.dir / "backups").mkdir()
        cluster.create("alpha")
        cluster.create("bravo")
        assert [cluster.count("bravo"), cluster.count("bravo"), cluster.count()] == [1, 2, 1]
        assert cluster.at("bravo", "backup", "backups/bravo.backup").code == 0
        for source in "backups", "backups/bravo.backup":
            assert "--set-aside" in cluster.fails("recover", source)
        cluster.operate("recover", "backups", "--set-aside")
        assert cluster.count() == 3


def test_a_directory_that_was_only_missing_is_used_when_it_is_back():
    with Counters(1) as cluster:
        log, away = cluster.dir / "alpha/log", cluster.dir / "away"
        cluster.create("alpha")
        assert cluster.count() == 1
        cluster.kill("alpha")
        log.rename(away)
        cluster.begin("alpha")
        has_lost_data(cluster)
        assert "pass a backup" in cluster.fails("recover").lower()
        cluster.kill("alpha")
        shutil.rmtree(log)
        away.rename(log)
        cluster.begin("alpha")
        assert cluster.count() == 2
        assert not cluster.state("alpha")["state"]["lost_logs"]


def test_a_disk_that_is_missing_for_the_second_time_is_noticed_again():
    """The first start without the disk leaves empty logs under the mount point."""
    with Counters(1) as cluster:
        log, disk, beneath = (
            cluster.dir / "alpha/log",
            cluster.dir / "disk",
            cluster.dir / "beneath",
        )
        beneath.mkdir(0o700)
        cluster.create("alpha")
        for count in 1, 2:
            assert cluster.count() == count
            cluster.kill("alpha")
            log.rename(disk)
            beneath.rename(log)
            cluster.begin("alpha")
            has_lost_data(cluster)
            cluster.kill("alpha")
            log.rename(beneath)
            disk.rename(log)
            cluster.begin("alpha")
        assert cluster.count() == 3


@pytest.mark.parametrize(
    "layout", ["link", pytest.param("mount", marks=pytest.mark.needs("mounts"))]
)
def test_logs_on_another_disk_are_set_aside_on_that_disk(layout):
    with Counters(1) as cluster:
        log, disk = cluster.dir / "alpha/log", cluster.dir / "disk"
        log.parent.mkdir(0o700)
        disk.mkdir(0o700)
        if layout == "link":
            log.symlink_to(disk)
        else:
            log.mkdir()
            subprocess.run(["mount", "--bind", disk, log], check=True)
        try:
            create_with_backup(cluster)
            cluster.kill("alpha")
            DAMAGE["corrupt manifest"](log)
            cluster.begin("alpha")
            has_lost_data(cluster)
            cluster.operate("recover", "one.backup")
            assert cluster.count() == 2
            assert (disk / "MANIFEST").exists() and len(list(disk.glob("aside-*/MANIFEST"))) == 3
        finally:
            if layout == "mount":
                subprocess.run(["umount", "--lazy", log], check=True)


@pytest.mark.parametrize("name", ["corrupt metadata", "all files corrupt", "no directory"])
def test_one_of_three_machines_heals_by_itself(name):
    with Counters() as cluster:
        cluster.form()
        assert cluster.count() == 1
        cluster.kill("bravo")
        DAMAGE[name](cluster.dir / "bravo/log")
        cluster.begin("bravo")
        cluster.wait_members(*cluster.names)
        cluster.kill("alpha")
        assert cluster.count("bravo") == 2
        assert bool(list(cluster.dir.glob("bravo/**/aside-*"))) == (name != "no directory")


def test_machines_that_have_all_lost_their_logs_do_not_begin_again():
    with Counters(2) as cluster:
        cluster.form(2)
        assert cluster.count() == 1
        assert cluster.at("alpha", "backup", "one.backup").code == 0
        for name in cluster.names:
            cluster.kill(name)
            shutil.rmtree(cluster.dir / name / "log")
        for name in cluster.names:
            cluster.begin(name)
        cluster.reports(
            "machine_blocked", "alpha", "from a backup", True, cluster.health_at("alpha")
        )
        cluster.operate("recover", "one.backup")
        assert cluster.count() == 2
