# SPDX-License-Identifier: MIT
"""A stored value keeps its type. Python knows it from an annotation, and Node.js from the value."""

import json

import pytest

from .harness import CallError, op

VALUES = {"int": 10, "str": "5", "bool": True}
STATE = op.state()
ROW = op.get("rows", 1)
EVERYTHING = op.list(op.field(STATE, "unwritten"), op.field(STATE, "written"), ROW)


def service(kind):
    row = {"top": f"{kind}?", "box": {"inner": kind}, "items": "list", "added": kind}
    return {
        "tables": {"rows": {"key": "int", "row": row, "defaults": {"added": VALUES[kind]}}},
        "fields": {"unwritten": [kind, VALUES[kind]], "written": [f"{kind}?", None]},
    }


def row_of(value, **changes):
    return {"top": value, "box": {"inner": value}, "items": op.list(1, 2), "added": value} | changes


def fill(driver, kind):
    driver.sandbox(service(kind))
    value = VALUES[kind]
    driver.command(op.set("rows", 1, row_of(value)), op.assign(STATE, "written", value))


@pytest.mark.parametrize("old", VALUES)
def test_a_command_that_changes_a_type_fails_and_changes_nothing(driver, old):
    fill(driver, old)
    before, right = driver.query(EVERYTHING), VALUES[old]
    for wrong in [value for kind, value in VALUES.items() if kind != old]:
        for place, change in [
            ("unwritten", op.assign(STATE, "unwritten", wrong)),
            ("written", op.assign(STATE, "written", wrong)),
            (r"rows\[1\].top", op.assign(ROW, "top", wrong)),
            (r"rows\[1\].box.inner", op.assign(op.field(ROW, "box"), "inner", wrong)),
            (r"rows\[1\].top", op.set("rows", 1, row_of(right, top=wrong))),
            (
                r"rows\[1\].top",
                op.do(op.delete("rows", 1), op.set("rows", 1, row_of(right, top=wrong))),
            ),
            (r"rows\[2\].added", op.set("rows", 2, row_of(right, added=wrong))),
            (r"rows\[1\].items\[1\]", op.assign(ROW, "items", op.list(1, "25"))),
        ]:
            with pytest.raises(CallError, match=f"^Failed.* {place} "):
                driver.command(op.set("rows", 3, row_of(right)), change)
    assert driver.query(op.list(EVERYTHING, op.size("rows"))) == [before, 1]


def test_null_is_free_and_only_the_committed_value_counts(driver):
    fill(driver, "int")
    for value in None, 7:
        driver.command(op.assign(STATE, "written", value), op.assign(ROW, "top", value))
    driver.command(op.assign(ROW, "top", "8"), op.assign(ROW, "top", 8))
    assert driver.query(op.list(op.field(STATE, "written"), op.field(ROW, "top"))) == [7, 8]


def test_a_timer_cannot_change_a_type(driver):
    driver.sandbox(service("int") | {"commands": {"ring": {}}})
    program = json.dumps(op.assign(STATE, "unwritten", "5"))
    driver.command(op.set_timer("t", 1, "ring", {"program": program}))
    with pytest.raises(CallError, match=r"unwritten (must be int|would change from a number)"):
        driver.ask("advance", seconds=2)
    assert driver.query(op.field(STATE, "unwritten")) == 10
