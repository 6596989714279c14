# SPDX-License-Identifier: MIT
"""Proves that the scenarios find bugs, by planting some."""

import re
import sys

import pytest

from support import env, proc, python

from . import mutant

NAMES = sorted(path.stem for path in mutant.DIRECTORY.glob("*.txt"))


@pytest.mark.quick
def test_each_mutant_still_applies():
    assert NAMES
    for name in NAMES:
        for path, old, _ in mutant.parse(name)[1]:
            assert (env.ROOT / path).read_text().count(old) == 1, f"{name} needs an update"


@python.unsanitized
@pytest.mark.limit(300)
@pytest.mark.parametrize("name", NAMES)
def test_a_scenario_catches_the_mutant(name):
    test, language = mutant.parse(name)[0], name.partition("_")[0]
    result = proc.run(
        *(sys.executable, "-m", "pytest", "-x", "-q", "--tb=short", "-k", language),
        mutant.DIRECTORY.parent / test,
        extra_env={mutant.VARIABLE: name, "ZN_BUILD": str(env.BUILD)},
        seconds=280,
    )
    assert re.search(r"(?m)^1 failed", result.out), result
    # A mutant that only breaks the import of its package proves nothing.
    assert "exited after 0 replies" not in result.out, result
