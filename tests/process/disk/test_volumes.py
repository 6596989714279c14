# SPDX-License-Identifier: MIT
"""Volumes that belong to a group (src/os/volume.h)."""

import os
import shutil
import stat
import struct

import pytest

from support import env, proc
from support.log import Log
from support.wait import wait_until

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can run as other users")

GROUP, OTHER_GROUP = 20000, 20001
FIRST, SECOND = 10001, 10002


def give(path, owner, group, mode):
    os.chown(path, owner, group)
    path.chmod(mode)


def modes(*paths):
    return {stat.S_IMODE(path.stat().st_mode) for path in paths}


class Pod(Log):
    """A single replica, whose supplementary group has a volume."""

    def __init__(self):
        super().__init__(1)
        self.dir.chmod(0o755)
        self.prefix = []
        for file in env.ZMQNET, *(env.BUILD / "src").glob(
            "libzmqnet*.so.?"
        ):  # others may not reach the build
            shutil.copy(file, self.dir)
        self.volume = self.dir / "volume"
        self.data = self.volume / "log"
        self.backup = self.volume / "last.backup"
        self.volume.mkdir()
        give(self.volume, 0, GROUP, 0o2775)

    def command(self, user, *args):
        return [
            *self.prefix,
            "setpriv",
            f"--reuid={user}",
            f"--regid={user}",
            f"--groups={GROUP}",
            "--pdeathsig=keep",
            "env",
            f"LD_LIBRARY_PATH={self.dir}",
            self.dir / "zmqnet",
            "-p",
            self.path,
            *args,
        ]

    def works(self, user, *args):
        """Appends an entry, and takes a backup."""
        self.start(
            "alpha", argv=self.command(user, "serve", "-n", "alpha", "--data", self.data, *args)
        )
        assert self.append("entry").code == 0
        done = proc.run(*self.command(user, "backup", self.backup))
        assert done.code == 0, done
        assert self.end("alpha") == 0

    def refusal(self, user, *args):
        done = proc.run(
            *self.command(user, "serve", "-n", "alpha", "--data", self.data, "-u", "1ms", *args)
        )
        assert done.code != 0, done
        return done.err


@pytest.mark.parametrize("is_made_by_program", [False, True])
def test_another_user_of_the_group_starts_and_restores(is_made_by_program):
    with Pod() as pod:
        if is_made_by_program:
            pod.data = pod.volume / "service/log"
            for directory in pod.data.parent, pod.data:
                directory.mkdir()
                give(directory, FIRST, GROUP, 0o2755)
        pod.works(FIRST)
        pod.works(SECOND)
        assert modes(*pod.data.rglob("*")) == {0o660, 0o2770}
        assert modes(pod.backup) == {0o640}

        pod.data = pod.volume / "restored"
        pod.works(FIRST, "--restore", pod.backup)
        pod.works(SECOND)
        assert modes(pod.data) == {0o2770}


NO_VOLUMES = {
    "no setgid": (0, GROUP, 0o775),
    "made by a user": (FIRST, GROUP, 0o2775),
    "everybody can write": (0, GROUP, 0o2777),
    "like /tmp": (0, 0, 0o1777),
}


@pytest.mark.parametrize("kind", NO_VOLUMES)
def test_elsewhere_nothing_is_shared_or_trusted(kind):
    with Pod() as pod:
        give(pod.volume, *NO_VOLUMES[kind])
        pod.works(FIRST)
        assert modes(pod.backup, *(path for path in pod.data.rglob("*") if path.is_file())) == {
            0o600
        }
        assert not (pod.data / "raft").stat().st_mode & 0o077
        assert not pod.data.stat().st_mode & 0o077

        give(pod.data, FIRST, GROUP, 0o2770)
        assert "belongs to another user" in pod.refusal(SECOND)
        give(pod.backup, FIRST, GROUP, 0o660)
        assert "chmod go-w" in pod.refusal(FIRST, "--restore", pod.backup)


def test_a_backup_that_outsiders_can_change_is_refused():
    with Pod() as pod:
        pod.works(FIRST)
        pod.data = pod.volume / "restored"
        for group, mode in (GROUP, 0o666), (OTHER_GROUP, 0o660), (FIRST, 0o660):
            give(pod.backup, FIRST, group, mode)
            assert "chmod go-w" in pod.refusal(FIRST, "--restore", pod.backup)

        give(pod.backup, FIRST, GROUP, 0o660)
        (pod.volume / "link").symlink_to(pod.backup.rename(pod.dir / "outside"))
        assert "chmod go-w" in pod.refusal(FIRST, "--restore", pod.volume / "link")
        (pod.dir / "outside").rename(pod.backup)
        pod.works(FIRST, "--restore", pod.backup)


@pytest.mark.needs("mounts")
def test_outsiders_plant_nothing_in_a_mount_point_that_everybody_can_write():
    """What they make there has the group, too."""
    with Pod() as pod:
        mounted = (
            f"mount -t tmpfs -o mode=2777,gid={GROUP} none {pod.volume} && echo mounted && exec cat"
        )
        holder = pod.spawn("unshare", "-m", "sh", "-c", mounted)
        wait_until(lambda: holder.out.matching("mounted"), 10, "the mount")
        pod.prefix = ["nsenter", "-t", holder.pid, "-m"]
        pod.works(FIRST)
        pod.works(SECOND)

        planted = pod.volume / "planted"
        plant = (
            f"umask 007; mkdir {planted}-1 {planted}-2; chmod 6770 {planted}-2; cat <&3 > {planted}"
        )
        outsider = (
            f"setpriv --reuid=7777 --regid=7777 --clear-groups sh -ec '{plant}' 3< {pod.backup}"
        )
        assert proc.run(*pod.prefix, "sh", "-c", outsider).code == 0
        for pod.data in f"{planted}-1", f"{planted}-2":
            assert "belongs to another user" in pod.refusal(SECOND)
        pod.data = pod.volume / "restored"
        assert "belongs to another user" in pod.refusal(SECOND, "--restore", planted)
        assert proc.run(*pod.prefix, "chmod", "g+w", pod.backup).code == 0  # as the kubelet does
        pod.works(SECOND, "--restore", pod.backup)


def test_root_does_not_trust_the_volume_of_another_group():
    with Pod() as pod:
        pod.works(FIRST)
        done = pod.zmqnet("serve", "-n", "alpha", "--data", pod.data, "-u", "1ms")
        assert done.code == 2 and "belongs to another user" in done.err, done


def test_a_private_directory_stays_private():
    with Pod() as pod:
        pod.data.mkdir()
        give(pod.data, FIRST, GROUP, 0o2700)
        pod.works(FIRST)
        assert modes(pod.data, *pod.data.rglob("*")) == {0o2700, 0o600}


def test_the_users_of_a_default_acl_get_nothing():
    entries = (
        (0x01, 7, -1),
        (0x02, 7, 12345),
        (0x04, 7, -1),
        (0x10, 7, -1),
        (0x20, 0, -1),
    )  # setfacl -d -m u:12345:rwx
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    with Pod() as pod:
        try:
            os.setxattr(pod.volume, "system.posix_acl_default", acl)
        except OSError as error:
            pytest.skip(f"no ACLs here ({error})")
        pod.works(FIRST)
        assert modes(pod.backup, pod.data, *pod.data.rglob("*")) == {0o2700, 0o600}
