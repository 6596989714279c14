# SPDX-License-Identifier: MIT
"""How soon the test of a program passes, or finds a fault: docs/guides/testing.md, with examples/kv and examples/tally.c."""
import os
import subprocess

from support import env


def seconds(*command):
    """CPU time, of all cores together."""
    begin = os.times()
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, cwd=env.ROOT)
    end = os.times()
    return sum(end[2:4]) - sum(begin[2:4])


def mutants():
    return [
        path.stem
        for program in ("kv", "tally")
        for path in (env.ROOT / "tests/programs" / program / "mutants").iterdir()
    ]


def measure():
    """The time of a fault includes that of compiling it."""
    return {
        "passes_s": seconds(env.BUILD / "kv-test", "random", "--seeds", "30"),
        "faults_s": [
            seconds("scripts/check/sim-mutants", "--build", env.BUILD, name) for name in mutants()
        ],
    }


def goals(results):
    found = results.of("schedules")
    return [
        (
            "CPU time for the default test of examples/kv in the simulator (30 seeds)",
            "under",
            5,
            found[0]["passes_s"] if found else None,
            "s",
        ),
        (
            "longest CPU time to compile an example with a planted bug, and find the bug in the simulator",
            "under",
            10,
            max(found[0]["faults_s"]) if found else None,
            "s",
        ),
    ]
