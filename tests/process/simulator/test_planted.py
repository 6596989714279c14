# SPDX-License-Identifier: MIT
"""zmqnet_test.h finds each bug of tests/programs/planted/test.c with its default seeds, and names the cause."""

import re
import subprocess

import pytest

from support import env, proc

OF_THE_MACHINE = "Likely cause: the program uses a clock"
BUGS = {
    "clock": OF_THE_MACHINE,
    "zone": OF_THE_MACHINE,
    "environment": OF_THE_MACHINE,
    "pid": OF_THE_MACHINE,
    "host": OF_THE_MACHINE,
    "random": OF_THE_MACHINE,
    "leadership": r'entry \d+ "[-+]": ',
    "query": "the query .* changed the state",
    "save": "then the query .* Likely cause: `save` or `load` omits",
    "load": "`load` does not clear the old state",
    "save_begin": "Likely cause: `save` writes a later state",
    "version": r"\(previous release\).* ignores the entry's version",
    "invariant": r"invariant: \w+: after .*: a leader counts to six",
    "exit": r'exit code 0 while \w+ was applying entry \d+ "\+"',
    "cannot_apply": "returned ZMQNET_CANNOT_APPLY after every restart",
}


def run(bug, *args, cwd=None):
    return subprocess.run(
        [env.BUILD / "planted-test", *args],
        env={**env.clean(), "BUG": bug},
        cwd=cwd,
        stdout=subprocess.PIPE,
        text=True,
        check=False,
    )


@pytest.mark.limit(120)
@pytest.mark.parametrize("bug", BUGS)
def test_bug_is_found(bug):
    done = run(bug, "random", "--seeds", "30", "--first")
    assert done.returncode == 1 and re.search(
        rf"seed \d+ FAILED: .*{BUGS[bug]}", done.stdout
    ), done.stdout


@pytest.mark.limit(120)
def test_shrunk_plan_fails_again(tmp_path):
    done = run("clock", cwd=tmp_path)
    (plan,) = tmp_path.glob("planted-test-*.txt")
    assert done.returncode == 1 and f"run ./{plan.name}" in done.stdout, done.stdout
    assert not re.search(r"(?m)^\d+ ", plan.read_text()), "this bug needs no fault"
    assert run("clock", "run", plan).returncode == 1
    assert run("none", "run", plan).returncode == 0


@pytest.mark.limit(120)
def test_a_run_fails_if_a_check_never_ran(tmp_path):
    def run_plan(steps):
        (tmp_path / "plan").write_text("members=3 calls_per_s=2\n" + steps)
        return proc.run(
            env.BUILD / "planted-test",
            "run",
            tmp_path / "plan",
            extra_env={"ONLY_NEW_INVARIANT": "1"},
            seconds=100,
        )

    done = run_plan("")
    assert done.code == 1 and "progress: `invariant` never ran" in done.out, done
    assert run_plan(re.search("add the step `(.*)`", done.out)[1] + "\n").code == 0


@pytest.mark.limit(120)
def test_the_simulator_runs_timers_and_repeats_tasks():
    def outbox(*args):
        argv = env.BUILD / "outbox-test", *args, "random", "--seeds", "30", "--first"
        return subprocess.run(argv, env=env.clean(), stdout=subprocess.PIPE, text=True, check=False)

    assert (done := outbox()).returncode == 0, done.stdout
    assert re.search('"shipped .*": a step has run twice', outbox("--no-key").stdout)
