# SPDX-License-Identifier: MIT
"""Porcupine with our model can fail. `make faults` builds it, and runs these tests before it trusts a verdict."""

import pytest

from process.faults.test_linearizability import RIGHT, WRONG, history
from support import env, linear
from support.proc import run


def check(directory, *histories, timeout="1m"):
    for number, ops in enumerate(histories):
        linear.save(ops, directory / f"{number}.json")
    return run(env.BUILD / "porcupine", "-timeout", timeout, directory)


def test_right_histories_pass(tmp_path):
    done = check(tmp_path, *(history(*lines) for lines in RIGHT.values()))
    assert done.code == 0 and f" {len(RIGHT)} histories " in done.out, done


@pytest.mark.parametrize("lines", WRONG.values(), ids=WRONG)
def test_one_wrong_name_in_one_history_fails(tmp_path, lines):
    right = [op._replace(name="y") for op in history(*RIGHT["overlapping writes"])]
    done = check(tmp_path, right, right + history(*lines), right)
    assert done.code == 1 and "1.json: not linearizable" in done.err and "1 of 3" in done.err, done


def test_no_history_fails(tmp_path):
    done = check(tmp_path)
    assert done.code == 1 and "no histories" in done.err, done


def test_a_history_without_answers_fails(tmp_path):
    done = check(tmp_path, history("1 inf put a ?"))
    assert done.code == 1 and "no completed operation" in done.err, done


def test_a_timeout_fails(tmp_path):
    """To refute this read, Porcupine would have to try all 2^64 subsets of the writes."""
    done = check(
        tmp_path, history(*(f"1 2 put {i} ok" for i in range(64)), "3 4 get none"), timeout="10ms"
    )
    assert done.code == 1 and "undecided" in done.err, done
