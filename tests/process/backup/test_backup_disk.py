# SPDX-License-Identifier: MIT
"""The disk of the scheduled backups is unmounted, replaced, or hangs."""

import os
import signal
import subprocess

import pytest

from support import env
from support.cluster import Cluster
from support.share import Share
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)
preloads = pytest.mark.skipif(env.sanitizers() != "", reason="sanitizers intercept the same calls")


class Machine(Cluster):
    """A machine with scheduled backups."""

    def __init__(self):
        super().__init__(1)
        self.variables = {}
        self.mounts = []

    def __exit__(self, *error):
        while self.mounts:
            self.unmount()
        return super().__exit__(*error)

    def spawn_at(self, _name, *argv):
        return self.spawn(*argv, extra_env=self.variables)

    def serve(self, directory, every="1s"):
        self.begin(
            "alpha", "--create", "-n", "alpha", "--backups", f"{directory},every={every},keep=1"
        )

    def stop(self):
        self.procs["alpha"].signal(signal.SIGTERM)
        assert self.procs["alpha"].wait(30) == 0

    def recover(self):
        assert self.at("alpha", "backup", "local.backup").code == 0
        self.operate("recover", "local.backup")

    def backs_up(self):
        """Wait for a backup of a new entry."""
        done = wait_until(
            lambda: (done := self.at("alpha", "send", "--ordered", "--json", "x")).code == 0
            and done,
            30,
            "an append",
        )

        def has_backup():
            [log] = self.at("alpha", "status", "--json", "-n", "alpha").json["logs"]
            return log["backup_index"] >= done.json["index"] and not log["backup_overdue"]

        wait_until(has_backup, 30, "a backup")

    def misses_disk(self, path):
        remedy = f"{path}: the disk of the backups is not mounted"
        self.reports("backup_overdue", "alpha", remedy, True)

    def mount(self, path, *source):
        (self.dir / path).mkdir(exist_ok=True)
        source = source or ("-t", "tmpfs", "-o", "mode=700", "none")
        subprocess.run(["mount", *source, path], cwd=self.dir, check=True)
        self.mounts.append(path)

    def unmount(self):
        subprocess.run(["umount", "--lazy", self.mounts.pop()], cwd=self.dir, check=True)


@pytest.mark.needs("mounts")
@pytest.mark.parametrize("directory", ["disks/usb", "disks/usb/shop", "link/shop"])
def test_nothing_is_written_under_the_mount_point(directory):
    with Machine() as machine:
        machine.mount("disks")  # so the mount point is not on the disk of the data either
        (machine.dir / "link").symlink_to("disks/usb")
        machine.mount("disks/usb")
        machine.serve(directory)
        machine.backs_up()
        machine.unmount()
        machine.misses_disk("disks/usb")
        machine.stop()
        machine.serve(f"./{directory}/")
        machine.misses_disk("disks/usb")
        machine.stop()
        machine.serve("disks/usb/other")
        machine.misses_disk("disks/usb")
        machine.recover()
        machine.misses_disk("disks/usb")
        assert os.listdir(machine.dir / "disks/usb") == []
        machine.mount("disks/usb")  # an empty disk, with another device number
        machine.backs_up()


@pytest.mark.needs("mounts")
def test_a_bind_mount_does_not_hide_a_missing_disk_and_another_directory_needs_none():
    with Machine() as machine:
        machine.mount("container")
        machine.mount("usb")
        machine.mount("container/backups", "--bind", "usb")
        machine.serve("container/backups")
        machine.backs_up()
        machine.stop()
        machine.unmount()
        machine.unmount()
        machine.mount("container/backups", "--bind", "usb")
        machine.serve("container/backups")
        machine.misses_disk("container/backups")
        assert os.listdir(machine.dir / "usb") == []
        machine.stop()
        machine.serve("local")
        machine.backs_up()


@pytest.mark.needs("mounts")
def test_a_disk_that_is_mounted_late_is_missed_in_spite_of_backups_under_it():
    with Machine() as machine:
        machine.serve("usb")
        machine.backs_up()
        machine.mount("usb")
        wait_until(lambda: list(machine.dir.glob("usb/*.backup")), 30, "a backup on the disk")
        machine.backs_up()
        machine.unmount()
        machine.misses_disk("usb")


@pytest.mark.needs("mounts")
def test_a_disk_is_missed_between_two_backups_and_its_replacement_gets_one():
    with Machine() as machine:
        machine.mount("usb")
        machine.serve("usb", every="1d")
        wait_until(lambda: machine.procs["alpha"].err.matching("backup.written"), 30, "a backup")
        machine.unmount()
        machine.misses_disk("usb")
        assert os.listdir(machine.dir / "usb") == []
        machine.mount("usb")
        wait_until(lambda: list(machine.dir.glob("usb/*.backup")), 30, "a backup on the new disk")
        wait_until(lambda: machine.at("alpha", "status").code == 0, 30, "the end of the problem")


@preloads
@pytest.mark.parametrize(
    "call", ["mkdir", "open", "stat", "list", "create", "write", "sync", "rename", "remove"]
)
def test_a_share_that_hangs_stops_no_recovery(call):
    with Machine() as machine:
        share = Share(machine.dir)
        machine.variables = share.variables
        machine.serve(share.path)
        machine.backs_up()
        share.arm(call)
        share.wait_hung()
        machine.recover()
        machine.backs_up()

        share.resume()
        wait_until(lambda: not list(share.path.glob(".*")), 30, "no file is unfinished")
        machine.backs_up()


@preloads
def test_a_share_that_hangs_from_the_start_is_reported_and_stops_no_shutdown():
    with Machine() as machine:
        share = Share(machine.dir)
        machine.variables = share.variables
        share.arm("open")
        machine.serve(share.path, every="1d")
        wait_until(lambda: machine.procs["alpha"].err.matching("backup.failed"), 60, "a warning")
        machine.reports("backup_overdue", "alpha", "the directory does not respond", True)
        machine.stop()
