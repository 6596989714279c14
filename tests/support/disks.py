# SPDX-License-Identifier: MIT
"""File systems that hang or are full, which need root and loop devices; and corrupt files."""

import contextlib
import os
import shutil
import subprocess


@contextlib.contextmanager
def file_system(folder, name="disk", mib=16):
    """A directory with a file system of its own."""
    image, disk = folder / f"image-{name}", folder / name
    disk.mkdir()
    image.touch()
    os.truncate(image, mib << 20)
    subprocess.run(["mkfs.ext4", "-q", image], check=True)
    subprocess.run(["mount", "-o", "loop", image, disk], check=True)
    try:
        yield disk
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)


@contextlib.contextmanager
def frozen(disk):
    """The end of this process thaws the file system too."""
    script = 'fsfreeze -f "$0" && echo frozen; read -r _; fsfreeze -u "$0"'
    with subprocess.Popen(
        ["sh", "-c", script, disk], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as freezer:
        try:
            assert freezer.stdout.readline() == b"frozen\n"
            yield
        finally:
            freezer.stdin.close()


@contextlib.contextmanager
def full(disk):
    with open(disk / "filler", "wb", buffering=0) as filler, contextlib.suppress(OSError):
        while True:
            filler.write(bytes(1 << 16))
    yield
    (disk / "filler").unlink()


@contextlib.contextmanager
def nearly_full(disk, free_mib=1):
    """1 MiB is less than a replica reserves, but enough for its small writes."""
    with open(disk / "filler", "wb") as filler:
        os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(disk).free - (free_mib << 20))
    yield
    (disk / "filler").unlink()


SICK = {"full": full, "hanging": frozen}


def flip(path, offset):
    """Change one bit of a file, in place."""
    with open(path, "r+b", buffering=0) as file:
        (byte,) = os.pread(file.fileno(), 1, offset)
        os.pwrite(file.fileno(), bytes([byte ^ 1]), offset)


def copy_data(source, target):
    """Copy a data directory, except for the socket of a replica that runs or was killed."""
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("zmqnet.sock"))


def contents(folder):
    return {
        str(path.relative_to(folder)): path.read_bytes()
        for path in folder.rglob("*")
        if path.is_file()
    }
