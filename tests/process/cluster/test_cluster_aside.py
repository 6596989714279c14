# SPDX-License-Identifier: MIT
"""Data is set aside wherever it is stored, and one call lists and deletes the old copies."""

import contextlib
import json
import subprocess
import time

import pytest

from support import env
from support.cluster import Cluster
from support.proc import run

pytestmark = pytest.mark.limit(120)
MOUNTS = pytest.mark.needs("mounts")


@contextlib.contextmanager
def mounted(*arguments):
    """The last argument is the mount point."""
    subprocess.run(["mount", *arguments], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", arguments[-1]], check=True)


@contextlib.contextmanager
def overlay(directory):
    """What the directory contains becomes the lower layer of an overlay."""
    lower, writable = directory.with_name("lower"), directory.with_name("writable")
    directory.rename(lower)
    directory.mkdir()
    writable.mkdir()
    with mounted("-t", "tmpfs", "none", writable):
        for name in "upper", "work":
            (writable / name).mkdir(0o700)
        layers = f"lowerdir={lower},upperdir={writable}/upper,workdir={writable}/work"
        with mounted("-t", "overlay", "-o", f"{layers},redirect_dir=off", "overlay", directory):
            yield


@contextlib.contextmanager
def on_own_disk(directory, layout):
    """Yields the disk, which has a foreign directory."""
    disk = directory.parent.with_name("disk")
    directory.parent.mkdir(0o700, exist_ok=True)
    if directory.exists():
        directory.rename(disk)
    else:
        disk.mkdir(0o700)
    (disk / "lost+found").mkdir()
    if layout == "link":
        directory.symlink_to(disk)
        yield disk
    else:
        directory.mkdir()
        with mounted("--bind", disk, directory):
            yield disk
    assert (disk / "lost+found").is_dir()


any_disk = pytest.mark.parametrize("layout", ["link", pytest.param("mount", marks=MOUNTS)])


def create_with_backup(cluster):
    cluster.create("alpha")
    cluster.append("one")
    assert cluster.at("alpha", "backup", "one.backup").code == 0


def copies(cluster, directory="alpha"):
    done = cluster.at(directory, "cluster", "old-copies", "--json")
    assert done.code == 0, done
    return done.json["copies"]


def delete(cluster, what, directory="alpha"):
    return cluster.at(directory, "cluster", "old-copies", "delete", what, "--json")


@pytest.mark.needs("overlays")
def test_a_machine_in_the_lower_layer_of_an_overlay_recovers():
    with Cluster(1) as cluster:
        create_with_backup(cluster)
        cluster.kill("alpha")
        with overlay(cluster.dir / "alpha"):
            cluster.begin("alpha")
            cluster.operate("recover", "one.backup")
            cluster.append("two")
            [copy] = copies(cluster)
            assert run(env.ZMQNET, "inspect", cluster.dir / copy["path"]).code == 0
            cluster.kill("alpha")
            cluster.begin("alpha")
            cluster.wait_applied("two", "alpha")


@pytest.mark.needs("overlays")
def test_a_log_in_the_lower_layer_of_an_overlay_is_removed():
    with Cluster(1) as cluster:
        create_with_backup(cluster)
        cluster.kill("alpha")
        with overlay(cluster.dir / "alpha"):
            assert run(env.ZMQNET, "remove", cluster.dir / "alpha/log").code == 0
            [copy] = copies(cluster)
            assert (cluster.dir / copy["path"] / "METADATA").exists()
            assert not (cluster.dir / "alpha/log/raft").exists()


@any_disk
def test_a_second_join_keeps_the_logs_on_their_disk(layout):
    with Cluster(2) as cluster, on_own_disk(cluster.dir / "bravo/log", layout) as disk:
        cluster.create("alpha")
        token = cluster.invite()
        assert "is taken" in cluster.refusal("bravo", "-n", "alpha", token=token)
        cluster.begin("bravo", "-n", "bravo", token=token)
        cluster.wait_members("alpha", "bravo")
        assert (disk / "raft/METADATA").exists() and copies(cluster, "bravo") == []


@any_disk
@pytest.mark.parametrize("name", ["log", "log/raft", "cluster", "recovery"])
def test_a_directory_on_its_own_disk_keeps_its_place_in_a_recovery(layout, name):
    with Cluster(1) as cluster:
        create_with_backup(cluster)
        cluster.kill("alpha")
        directory = cluster.dir / "alpha" / name
        with on_own_disk(directory, layout) as disk:
            cluster.begin("alpha")
            cluster.operate("recover", "one.backup")
            cluster.append("two")
            assert directory.samefile(disk)
            assert delete(cluster, "all").json["deleted"]
            assert not list(cluster.dir.glob("**/aside-*"))
            cluster.kill("alpha")
            cluster.begin("alpha")
            cluster.wait_applied("two", "alpha")


@MOUNTS
def test_a_step_that_cannot_work_is_refused_before_it_commits():
    with Cluster(2) as cluster:
        create_with_backup(cluster)
        cluster.create("bravo")
        frozen = cluster.dir / "alpha/log/raft-frozen"
        frozen.mkdir(0o700)
        with mounted("-t", "tmpfs", "-o", "ro,mode=700", "none", frozen):
            join = "join", cluster.invite(at="bravo"), "--set-aside"
            for operation in ("recover", "one.backup"), join:
                assert "log/raft-frozen cannot be set aside" in cluster.fails(*operation)
            cluster.append("two")
            assert copies(cluster) == []


def test_old_copies_are_listed_and_deleted_while_the_machine_runs_or_not():
    with Cluster(1) as cluster:
        create_with_backup(cluster)
        assert cluster.operate("old-copies").out == "there are no old copies\n"
        for text in "two", "three":
            cluster.operate("recover", "one.backup")
            cluster.append(text)
        first, second = copies(cluster)
        assert first["bytes"] > 0 and abs(first["time_us"] / 1e6 - time.time()) < 3600
        assert f" MiB  {first['path']}\n" in cluster.operate("old-copies").out

        for wrong in "log", "alpha/log", "elsewhere/all", "":
            assert delete(cluster, wrong).code == 2
        assert cluster.at("alpha", "cluster", "old-copies", "all").code == 2
        assert delete(cluster, first["path"] + "/").json["deleted"] == [first]
        cluster.kill("alpha")
        assert delete(cluster, "all").json["deleted"] == [second]
        assert cluster.set_aside("alpha") == []
        cluster.begin("alpha")
        cluster.wait_applied("three", "alpha")


def test_a_copy_in_which_a_replica_runs_is_not_deleted():
    with Cluster(2) as cluster:
        create_with_backup(cluster)
        cluster.operate("recover", "one.backup")
        (copy,) = cluster.set_aside("alpha")
        (cluster.dir / "bravo").mkdir(0o700)
        (cluster.dir / "bravo/log").symlink_to(copy)
        cluster.create("bravo")
        assert delete(cluster, "all").json["deleted"] == []
        assert (copy / "MANIFEST").exists()


def make_due(cluster, aside_id):
    """Store what a join stores when it commits. The file's checksum is FNV-1a."""
    stored = cluster.file("alpha")
    managed = stored["zmqnet_cluster"]
    managed["state"]["aside_id"] = f"{aside_id:016x}"
    del managed["checksum"]
    checksum = 0xCBF29CE484222325
    for byte in json.dumps(stored, separators=(",", ":")).encode():
        checksum = (checksum ^ byte) * 0x100000001B3 % (1 << 64)
    managed["checksum"] = f"{checksum:016x}"
    (cluster.dir / "alpha/cluster.json").write_text(json.dumps(stored))


def test_the_copy_of_an_unfinished_step_is_not_deleted():
    with Cluster(1) as cluster:
        create_with_backup(cluster)
        cluster.kill("alpha")
        make_due(cluster, 42)
        copy = cluster.dir / "alpha/log/aside-0000002a"
        copy.mkdir()
        (cluster.dir / "alpha/log/MANIFEST").rename(copy / "MANIFEST")
        for directory in "alpha", "alpha/log":
            assert delete(cluster, "all", directory).json["deleted"] == []
            assert delete(cluster, copy.name, directory).code == 2
        assert (copy / "MANIFEST").exists()
