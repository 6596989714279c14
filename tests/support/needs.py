# SPDX-License-Identifier: MIT
"""What a machine may refuse, for example in a container. A test with the mark needs("mounts") is skipped there,
with the reason that the machine gives."""

import functools
import subprocess
import tempfile

import pytest

from support import earlier, env

# Each command fails on the machines on which the tests with this mark would fail.
PROBES = {
    "mounts": "unshare -m mount --bind . /etc",
    "overlays": """unshare -m sh -ec 'mkdir a b; mount -t tmpfs none a; mkdir a/upper a/work
        mount -t overlay -o lowerdir=b,upperdir=a/upper,workdir=a/work,redirect_dir=off overlay b'""",
    "loop devices": "unshare -m sh -ec 'truncate -s 16M image; mkfs.ext4 -q image; mount -o loop image .'",
    "network namespaces": """
        space=zn$$
        ip netns add $space
        trap 'ip netns del $space' EXIT
        ip -n $space link add name bridge0 type bridge
        ip -n $space link add name eth0 type veth peer name eth1
        ip netns exec $space tc qdisc add dev eth0 root tbf rate 1mbit burst 32k latency 50ms
        ip netns exec $space nft add table inet faults""",
    "emulated lines": """
        space=zn$$
        ip netns add $space
        trap 'ip netns del $space' EXIT
        ip -n $space tuntap add dev line0 mode tun""",
    "containers": "unshare --net --pid --kill-child ip link set lo up",
    "time namespaces": "unshare --time --fork --boottime 1 true",
    "IPv6": "ip -6 route get ::1",
    "npm registry": "timeout 20 npm view zeromq version --loglevel=error --fetch-retries=0 --fetch-timeout=10000",
    "git history": earlier.COMMAND,
}


@functools.cache
def refusal(what):
    """None, or why the machine refuses."""
    with tempfile.TemporaryDirectory() as scratch:
        done = subprocess.run(
            ["sh", "-ec", PROBES[what]],
            cwd=scratch,
            env=env.clean(),
            text=True,
            check=False,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
        )
    if done.returncode == 0:
        return None
    reason = done.stderr.splitlines()[0] if done.stderr else "no answer"
    return f"no {what} here ({reason})"


def check(what):
    """Skip the test if the machine refuses."""
    if refusal(what):
        pytest.skip(refusal(what))
