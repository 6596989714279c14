# SPDX-License-Identifier: MIT
"""The command line of the whole-system simulator. scripts/test runs its seeds and plans."""

import pathlib
import subprocess

import pytest

from support.env import ZMQNET

SIMULATOR = pathlib.Path(ZMQNET).parent / "tests" / "zmqnet-system-sim"


def simulate(*args):
    return subprocess.run([SIMULATOR, *args], capture_output=True, text=True, check=False)


def trace(done):
    return next(line for line in done.stdout.splitlines() if ": trace " in line).split()[-1]


@pytest.mark.limit(120)
@pytest.mark.slow
def test_a_printed_plan_is_the_same_run(tmp_path):
    first = simulate("random", "--seed", "3")
    (tmp_path / "plan").write_text(first.stdout.partition("\n\n")[0])
    assert trace(simulate("run", tmp_path / "plan", "--verbose")) == trace(first)
    assert trace(simulate("run", tmp_path / "plan", "--seed", "4")) != trace(first)


@pytest.mark.limit(120)
@pytest.mark.slow
def test_a_failure_is_shrunk(tmp_path):
    """No log commits in time on disks that need 10 s for a sync, whatever else happens."""
    (tmp_path / "plan").write_text("sync_us=10000000 leases=1 dns=1\n1000 reset alpha\n2000 pause bravo for=100\n")
    done = simulate("run", tmp_path / "plan", "--seeds", "1", "--out", tmp_path)
    assert done.returncode == 1 and "seed 1 FAILED: liveness" in done.stdout
    shrunk = tmp_path / "zmqnet-system-sim-1.txt"
    assert [line.split()[1:] for line in shrunk.read_text().splitlines()[1:]] == [["sync_us=10000000"]]
    assert "FAILED liveness" in simulate("run", shrunk).stdout


@pytest.mark.parametrize("line, word", [("members=0", "members=0"), ("5 kil alpha", "kil"), ("5 kill zulu", "zulu"),
                                        ("5 kill alpha for=x", "for=x"), ("5 kill", "5")])
def test_a_bad_plan_is_refused(tmp_path, line, word):
    (tmp_path / "plan").write_text(f"# a comment\n{line}\n")
    done = simulate("run", tmp_path / "plan")
    assert done.returncode == 2 and f"plan:2: {word}: " in done.stderr
