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
    assert re.findall(r"^### (.*)", runbook.split("\n## Problem codes")[1], re.M) == CODES


def test_no_entry_of_the_runbook_only_points_to_another():
    runbook = (env.ROOT / "docs/guides/runbook.md").read_text()
    for name, text in re.findall(r"^### (\w+)\n(.*?)(?=^##|\Z)", runbook, re.M | re.S):
        sentences = re.split(r"(?<=\.)\s+", text.strip())
        own = [s for s in sentences if not re.match(r"(See|Follow|Look up) ", s)]
        assert len(own) >= 2, name


def test_the_guide_explains_each_action():
    guide = (env.ROOT / "docs/guides/health.md").read_text().split("\n## Actions")[1]
    actions = [text for _, text in public.vocabulary("ACTIONS").values()]
    assert re.findall(r"^\| `(\w+)` \|", guide, re.M) == actions[1:]


def test_a_test_provokes_each_code():
    """Mesh.reports() fails unless running replicas have the problem."""
    files = [*env.ROOT.glob("tests/**/test_*.py"), *env.ROOT.glob("sdk/tests/**/test_*.py")]
    awaited = {
        code for path in files for code in re.findall(r'\.reports\(\s*"(\w+)"', path.read_text())
    }
    assert sorted(awaited) == sorted(CODES)
