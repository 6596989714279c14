# SPDX-License-Identifier: MIT
"""Each code of ZMQNET_PROBLEMS has an entry in the runbook, and a test that provokes it."""

import re

import pytest

from support import env, public

pytestmark = pytest.mark.quick

ROWS = public.vocabulary("PROBLEMS")
CODES = [text for _, text in ROWS.values()]


def test_each_code_has_its_own_value_and_is_named_after_its_constant():
    assert CODES == [name.lower() for name in ROWS]
    assert len({value for value, _ in ROWS.values()}) == len(ROWS)


def test_the_runbook_has_an_entry_for_each_code():
    runbook = (env.ROOT / "docs/guides/runbook.md").read_text()
    assert re.findall(r"^### (.*)", runbook, re.M) == CODES


def test_a_test_provokes_each_code():
    """Mesh.reports() fails unless running replicas have the problem."""
    files = [*env.ROOT.glob("tests/**/test_*.py"), *env.ROOT.glob("sdk/tests/**/test_*.py")]
    awaited = {
        code for path in files for code in re.findall(r'\.reports\(\s*"(\w+)"', path.read_text())
    }
    assert sorted(awaited) == sorted(CODES)
