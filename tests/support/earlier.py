# SPDX-License-Identifier: MIT
"""An earlier zmqnet, for meshes of two versions."""

import fcntl
import subprocess

from support import env

RELEASE = "0518f247"  # 0.5.0, from which a rolling upgrade must work
COMMAND = f"""cd '{env.ROOT}'
test -e .git
git rev-parse --quiet --verify '{RELEASE}^{{commit}}'"""


def root():
    """The source directory of the earlier zmqnet, built in its directory `build`. The first test builds it for
    all later runs."""
    commit = subprocess.run(
        ["sh", "-ec", COMMAND], stdout=subprocess.PIPE, text=True, check=True
    ).stdout.strip()
    folder = env.BUILD / "earlier" / commit
    folder.mkdir(parents=True, exist_ok=True)
    with open(folder / "lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "built").exists():
            _run(f"git -C '{env.ROOT}' archive {commit} | tar x", folder)
            _run("meson setup build -Dtests=false --buildtype=plain", folder)
            _run("ninja -C build", folder)
            (folder / "built").touch()
    return folder


def _run(command, folder):
    done = subprocess.run(
        command,
        cwd=folder,
        shell=True,
        check=False,
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    assert done.returncode == 0, f"`{command}` failed in {folder}:\n{done.stdout[-4000:]}"
