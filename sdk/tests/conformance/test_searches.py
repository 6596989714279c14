# SPDX-License-Identifier: MIT
"""A search never selects more than was asked, whatever its arguments are."""

import pytest

from .harness import CallError, op

pytestmark = pytest.mark.quick

SERVICE = {
    "tables": {
        "users": {"key": "str", "row": {"token": "str?", "expires": "int", "seen": "time"}},
        "notes": {"key": ["str", "int"], "row": "str"},
    },
    "indexes": {
        "by_token": {"table": "users", "fields": ["token"], "unique": True},
        "by_expiry": {"table": "users", "fields": ["expires"]},
        "latest": {"table": "users", "fields": ["-seen"]},
    },
}
USERS = {"admin": "1f0c9a", "ada": "7be441", "guest": None}
# What JSON can contain in the place of a string.
NOT_VALUES = [{}, {"gt": ""}, {"gte": ""}, {"reverse": True}, op.list(), op.list("ada", 1)]


@pytest.fixture(name="driver")
def _driver(driver):
    driver.sandbox(SERVICE)
    for name, token in USERS.items():
        driver.command(
            op.set("users", name, {"token": token, "expires": 4000, "seen": op.time(4000)}),
            op.set("notes", op.key(name, 1), "private"),
        )
    return driver


def assert_each_read_fails(driver, search, why):
    reads = [op.keys(search), op.count(search), op.first(search), op.page(search, 5, None)]
    for outcome in driver.command(op.list(*map(op.attempt, reads))):
        assert why in outcome.get("error", ""), (search, outcome)


def test_a_value_is_never_taken_for_an_option(driver):
    assert driver.query(op.field(op.first_of("by_token", "7be441"), "token")) == "7be441"
    for value in NOT_VALUES:
        for source, *values in ["by_token", value], ["notes", value], ["notes", "ada", value]:
            assert_each_read_fails(driver, op.search(source, *values), "a value in a search of")
            for shortcut in op.first_of, op.count_of:
                with pytest.raises(CallError, match="a value in a search of"):
                    driver.query(shortcut(source, *values))
        assert_each_read_fails(driver, op.search("by_token", gt=value), "in a search of by_token")
    assert_each_read_fails(driver, op.search("by_expiry", 1, 2), "has only 1 parts")
    assert_each_read_fails(driver, op.search("by_expiry", 1, gt=2), "has only 1 parts")


def test_null_identifies_no_row_of_a_unique_index(driver):
    for token in None, op.missing():
        with pytest.raises(CallError, match="Failed"):
            driver.query(op.first_of("by_token", token))
    assert driver.query(op.keys(op.search("by_token", None))) == ["guest"]


def test_a_missing_bound_fails(driver):
    for bound in "gt", "ge", "lt", "le":
        for missing in None, op.missing():
            for source in "by_expiry", "latest", "users":
                search = op.search(source, **{bound: missing})
                assert_each_read_fails(driver, search, "To search without this bound")
            search = op.search("notes", "nobody", **{bound: missing})
            assert_each_read_fails(driver, search, "To search without this bound")


def test_a_bound_of_another_type_fails(driver):
    values = {"by_expiry": 5, "latest": op.time(5), "by_token": "5", "users": "5"}
    for source, right in values.items():
        for wrong in 5, op.time(5), "5", op.bytes("05"), True:
            for bound in ("gt", "ge", "lt", "le") if wrong != right else ():
                search = op.search(source, **{bound: wrong})
                assert_each_read_fails(driver, search, f"in a search of {source}")
    assert_each_read_fails(driver, op.search("notes", "ada", lt="2"), "in a search of notes")
    # Even if there is no row to compare them with.
    search = op.search("notes", "nobody", gt=1, lt="2")
    assert_each_read_fails(driver, search, "in a search of notes")


def test_a_cursor_cannot_widen_a_search(driver):
    cursors = ["", "AA", "____", "CGI"]
    for reverse in False, True:
        everything = op.search("notes", reverse=reverse)
        cursors.append(driver.query(op.page(everything, 1, None))[1])
    for reverse in False, True:
        notes = op.search("notes", "admin", reverse=reverse)
        for cursor in cursors:
            assert driver.query(op.page(notes, 5, cursor))[0] in ([], [["admin", 1]])
        for cursor in "!!", "é", 0, False, *NOT_VALUES:
            with pytest.raises(CallError, match="not a cursor from page") as raised:
                driver.query(op.page(notes, 5, cursor))
            assert raised.value.code == 400
        for limit in 0, -1, 1.5, "5", True, None, {}:
            with pytest.raises(CallError, match="the limit of a page must be at least 1"):
                driver.query(op.page(notes, limit, None))
