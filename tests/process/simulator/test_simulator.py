# SPDX-License-Identifier: MIT
"""The command line of the whole-system simulator. scripts/check/test runs its seeds and plans."""

import importlib.machinery
import pathlib
import re
import subprocess
import sys
import types

import pytest

from support.env import BUILD, ROOT, ZMQNET

SIMULATOR = pathlib.Path(ZMQNET).parent / "tests" / "zmqnet-system-sim"


def simulate(*args):
    return subprocess.run([SIMULATOR, *args], capture_output=True, text=True, check=False)


def trace(done):
    return next(line for line in done.stdout.splitlines() if ": trace " in line).split()[-1]


@pytest.mark.limit(120)
@pytest.mark.parametrize("seed", [1, 2, 5, 9], ids=["variation", "managed", "scenario", "drawn"])
def test_a_printed_plan_is_the_same_run(tmp_path, seed):
    first = simulate("random", "--seed", str(seed))
    assert first.stdout.startswith("# A variation of the plan ") == (seed == 1)
    (tmp_path / "plan").write_text(first.stdout.partition("\n\n")[0])
    assert trace(simulate("run", tmp_path / "plan", "--verbose")) == trace(first)
    assert trace(simulate("run", tmp_path / "plan", "--seed", "77")) != trace(first)


@pytest.mark.limit(120)
def test_a_failure_is_shrunk(tmp_path):
    """No log commits in time on disks that need 10 s for a sync, whatever else happens."""
    (tmp_path / "plan").write_text(
        "sync_us=10000000 leases=1 dns=1\n1000 reset alpha\n2000 pause bravo for=100\n"
    )
    done = simulate("run", tmp_path / "plan", "--seeds", "1", "--out", tmp_path)
    assert done.returncode == 1 and "seed 1 FAILED: liveness" in done.stdout
    shrunk = tmp_path / "zmqnet-system-sim-1.txt"
    assert [line.split()[1:] for line in shrunk.read_text().splitlines()[1:]] == [
        ["sync_us=10000000"]
    ]
    assert "FAILED liveness" in simulate("run", shrunk).stdout


@pytest.mark.parametrize(
    "line, word",
    [
        ("members=0", "members=0"),
        ("5 kil alpha", "kil"),
        ("5 kill zulu", "zulu"),
        ("5 kill alpha for=x", "for=x"),
        ("5 kill", "5"),
        ("reach the moon", "the moon"),
        ("5 step-downs all", "step-downs"),
    ],
)
def test_a_bad_plan_is_refused(tmp_path, line, word):
    (tmp_path / "plan").write_text(f"# a comment\n{line}\n")
    done = simulate("run", tmp_path / "plan")
    assert done.returncode == 2 and f"plan:2: {word}: " in done.stderr


@pytest.mark.limit(120)
@pytest.mark.quick
def test_a_failure_shows_each_replica_and_each_leader(tmp_path):
    """Terms follow each other within milliseconds here. There is no delta, which fails the run."""
    (tmp_path / "plan").write_text(
        "3000 needless-transfers all for=1000 amount=5\n8000 kill delta\n"
    )
    done = simulate("run", tmp_path / "plan", "--strict")
    rows = re.findall(r"(?m)^ +[\d.]+  (\w+) +0  member +(\w+) +(\d+)(?: +\d+){5}$", done.stdout)
    assert done.returncode == 1 and [name for name, _, _ in rows] == ["alpha", "bravo", "charlie"]
    [last_term] = [term for _, state, term in rows if state == "leader"]
    led = re.findall(r"leads in term (\d+)", done.stdout)
    assert len(led) > 2 and led == re.findall(r"steps down from term (\d+)", done.stdout) + [
        last_term
    ]


@pytest.mark.limit(120)
def test_a_campaign_counts_rare_states(tmp_path):
    (tmp_path / "plan").write_text("members=2 witnesses=1\n3000 kill bravo for=4000\n")
    done = simulate("run", tmp_path / "plan", "--seeds", "2", "--verbose")
    assert re.search(r"(?m)^ +2  raft/witness.c +a witness stands in for a member$", done.stdout)
    assert re.search(
        r"(?m)^ +NONE  disk/files/quarantine.c +a segment is quarantined$", done.stdout
    )


def shares_off(done, clause):
    """Returns the percentage of all time for which the clause was off, in total and by reason."""
    row = r" *([\d.]+) % +(?:[\d.]+ %|-)  "
    total, reasons = re.search(
        rf"(?m)^{row}{clause}\n((?:.*[%-]      .*\n)*)", done.stdout
    ).groups()
    return float(total), {text: float(n) for n, text in re.findall(rf"{row}    (.*)", reasons)}


@pytest.mark.limit(120)
def test_a_campaign_reports_how_long_each_check_was_off(tmp_path):
    """The pauses overlap, so that some host is paused for 6 s in each run."""
    (tmp_path / "plan").write_text(
        "calls_per_s=5 state_on_disk=1\n3000 pause alpha for=4000\n5000 pause bravo for=4000\n"
    )
    done = simulate("run", tmp_path / "plan", "--seeds", "2", "--verbose")
    assert done.returncode == 0
    seconds = int(re.search(r"(?m)^(\d+) virtual seconds", done.stdout)[1]) / 2
    paused = pytest.approx(100 * 6 / seconds, rel=0.05)
    assert shares_off(done, "deadline: calls end in time") == (
        paused,
        {"the host is paused": paused},
    )
    total, reasons = shares_off(done, "availability: calls succeed")
    assert reasons["a fault is active"] == pytest.approx(100 * (6 + 5) / seconds, rel=0.05)
    assert reasons["a fault is active"] < total < 100
    total, reasons = shares_off(done, "availability: a retry learns its outcome")
    assert total == reasons["a state on disk replays no results"] == 100
    assert shares_off(done, "liveness: no replica refuses a backup") == (
        100,
        {"the run never evaluates this": 100},
    )
    assert shares_off(done, "raft: the invariants hold") == (0, {})


@pytest.mark.limit(120)
def test_a_plan_that_misses_its_goal_fails(tmp_path):
    (tmp_path / "plan").write_text(
        "members=1 clients=0 calls_per_s=1\nreach a segment is quarantined\n"
    )
    done = simulate("run", tmp_path / "plan", "--strict", "--seeds", "1")
    assert (
        done.returncode == 1
        and "FAILED: 0 of 100 seeds reach: a segment is quarantined" in done.stdout
    )


# ---- known defects ----

KNOWN_DEFECTS = sorted((ROOT / "tests/sim/system/known_defects").glob("*.txt"))


@pytest.mark.limit(120)
@pytest.mark.parametrize("plan", KNOWN_DEFECTS, ids=lambda plan: plan.stem)
def test_a_known_defect_fails_its_check(plan):
    """Any other failure is a new defect, and a plan that passes is no longer a known defect."""
    expected = re.search(r"(?m)^# Fails ([a-z-]+): (.+)$", plan.read_text())
    assert expected, "the plan needs a line `# Fails CHECK: PART OF THE MESSAGE`"
    check, text = expected.groups()
    done = simulate("run", plan, "--strict", "--seeds", "30", "--first", "--jobs", "1")
    assert done.returncode != 0, "if the defect is fixed, move the plan to tests/sim/system"
    assert re.search(rf"(?m)^seed \d+ FAILED: {check}: .*{re.escape(text)}", done.stdout), (
        done.stdout + done.stderr
    )
    pytest.xfail(f"{check}: {text}")


# ---- soaks ----


@pytest.fixture(name="soak")
def load_soak():
    module = types.ModuleType("soak")
    module.__file__ = str(ROOT / "scripts/check/soak")
    importlib.machinery.SourceFileLoader("soak", module.__file__).exec_module(module)
    return module


@pytest.mark.limit(120)
def test_each_rare_state_is_reached_by_every_soak_or_by_a_plan(tmp_path, soak):
    (tmp_path / "plan").write_text("members=1 clients=0\n")
    marked = set(
        soak.count_states(simulate("run", tmp_path / "plan", "--seeds", "2", "--verbose").stdout)
    )
    planned = {
        state.strip()
        for plan in (ROOT / "tests/sim/system").glob("*.txt")
        for state in re.findall(r"(?m)^reach ([^#\n]+)", plan.read_text())
    }
    recorded = soak.read_states()
    assert (
        recorded - marked == set()
    ), "tests/sim/soak_states.txt names states that the code does not have"
    assert (
        marked - recorded - planned == set()
    ), "see the section A soak in docs/internals/simulator.md"


@pytest.mark.parametrize(
    "seeds, code, verdict", [("25", 0, 0), ("1", 0, 0), ("NONE", 0, 1), ("25", 1, 1)]
)
def test_a_soak_fails_for_a_missed_state_or_a_failed_seed(
    tmp_path, monkeypatch, capsys, soak, seeds, code, verdict
):
    soak.STATES = tmp_path / "states"
    soak.STATES.write_text("# a comment\na record is torn\n")
    table = f"{seeds:>7}  disk/files/wal.c            a record is torn\n   NONE  raft/raft.c              something else\n"
    soak.simulate = lambda _options: (code, table)
    monkeypatch.setattr(sys, "argv", ["soak", "--build", str(BUILD)])
    assert soak.main() == verdict
    assert ("no seed reached this state: a record is torn" in capsys.readouterr().out) == (
        seeds == "NONE"
    )


def test_a_soak_that_passes_records_its_reliable_states(tmp_path, monkeypatch, soak):
    soak.STATES = tmp_path / "states"
    soak.STATES.write_text("rare\n")
    table = "     20  raft/raft.c   common\n     19  raft/raft.c   rare\n"
    monkeypatch.setattr(sys, "argv", ["soak", "--build", str(BUILD), "--record"])
    soak.simulate = lambda _options: (1, table)
    assert soak.main() == 1 and soak.read_states() == {"rare"}
    soak.simulate = lambda _options: (0, table)
    assert soak.main() == 0 and soak.read_states() == {"common"}
