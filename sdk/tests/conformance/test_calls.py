# SPDX-License-Identifier: MIT
"""Refusals, idempotency keys, and calls that are malformed: docs/reference/service-protocol.md."""

import json

import pytest

from .harness import CallError, op

pytestmark = pytest.mark.limit(120)

TABLE = {"key": "int", "row": {"n": "int"}}
SHOP = {"name": "Shop", "tables": {"stock": TABLE}}
COUNT = op.size("stock")
ADD = op.do(op.set("stock", COUNT, {"n": 1}), COUNT)
FORM = "a call is JSON"
# Every object of JavaScript has most of these, and `then` makes an object pass for a promise.
INHERITED = ["constructor", "toString", "hasOwnProperty", "valueOf", "then"]


def error_of(call, *args, **options):
    with pytest.raises(CallError) as raised:
        call(*args, **options)
    return raised.value


@pytest.mark.quick
def test_a_key_runs_its_command_once(driver):
    driver.sandbox(SHOP)
    assert [driver.command(ADD, key=key) for key in ("a", "b", "a", "b")] == [1, 2, 1, 2]
    assert driver.command(ADD) == 3
    assert error_of(driver.command, ADD, ADD, key="a").code == 422
    assert driver.query(COUNT, key="a") == 3, "a query ignores the key"


def test_a_key_stores_a_refusal_without_the_changes(driver):
    driver.sandbox(SHOP)
    refusal = op.refuse(409, op.field(op.list(None, "first", "second"), ADD))
    assert error_of(driver.command, refusal, key="k").text == "first"
    assert driver.command(ADD) == 1
    again = error_of(driver.command, refusal, key="k")
    assert (again.kind, again.code, again.text) == ("Refused", 409, "first")
    assert error_of(driver.command, refusal).text == "second"
    assert driver.query(COUNT) == 1


def test_a_key_does_not_store_a_failure(driver):
    needs_table = op.do(ADD, op.size("added"), COUNT)
    assert error_of(driver.sandbox(SHOP).command, needs_table, key="k").kind == "Failed"
    driver.sandbox({**SHOP, "tables": {"stock": TABLE, "added": TABLE}})
    assert driver.command(needs_table, key="k") == driver.command(needs_table, key="k") == 1
    assert driver.sandbox(SHOP).command(needs_table, key="k") == 1


def test_a_key_is_kept_for_a_day(driver):
    driver.sandbox(SHOP)
    for seconds, expected in (0, 1), (24 * 3600, 1), (0.001, 2):
        driver.ask("advance", seconds=seconds)
        assert driver.command(ADD, key="k") == expected


def test_a_key_is_any_text_of_1_to_255_characters(driver):
    driver.sandbox(SHOP)
    keys = [*INHERITED, "__proto__", "é\0\n", "\U0001f600" * 255]
    for _ in range(2):
        assert [driver.command(ADD, key=key) for key in keys] == list(range(1, len(keys) + 1))
    for key in "", "k" * 256, 7, {}, ["k"]:
        assert "`key` must be" in error_of(driver.command, ADD, key=key).text


def test_a_malformed_call_is_refused_and_does_not_use_up_its_key(driver):
    driver.start(SHOP).ready()
    call = {"call": "command", "args": {"program": json.dumps(ADD)}}
    schema = driver.raw("read", {"schema": None})

    def check(kind, body, code, text):
        error = error_of(driver.raw, kind, body)
        assert error.code == code and text in error.text, (kind, str(body)[:100])

    for body in [
        *(b"", b"{", b"\xff", b'{"call": "\xff"}', b"[" * 100_000, None, 7, [], ["command"], {}),
        *({"call": name} for name in (1, ["command"], None)),
        *({**call, member: {}} for member in ("keys", "__proto__", "constructor", "admin")),
        *({**call, "key": "k", "args": args} for args in (None, [], ["tea"], "tea")),
        *({**call, "optional": names} for names in ("program", {}, None)),
        {"call": "unknown", "args": []},
        b'{"call": "command", "args": {"program": NaN}}',
        *({"schema": 1}, {"schema": {}}, {"schema": None, "more": 1}),
        *({**call, name: n} for name in ("version", "since") for n in ("2", -1, 1.5, 2**32, None)),
    ]:
        for kind in "append", "read":
            check(kind, body, 400, FORM)
    check("append", {"schema": None}, 400, FORM)
    check("read", {**call, "call": "query", "key": "k"}, 400, FORM)
    for key in 1, None, "", "k" * 256, ["k"]:
        check("append", {**call, "key": key}, 400, "a key must be a string")
    check("append", {"call": "query", "key": "k"}, 400, "query is a query")
    check("read", call, 400, "command is a command")
    for name in *INHERITED, "__proto__", "__init__", "", "x" * 1_000_000:
        check("append", {"call": name, "key": "k"}, 501, "has no command")
        check("read", {"call": name}, 501, "no running release of Shop has the query")

    assert driver.raw("read", {"schema": None}) == schema and driver.query(COUNT) == 0
    assert driver.raw("append", {**call, "key": "k"}) == "1"
    assert driver.raw("append", {"key": "k", "optional": [], **call}) == "1"


@pytest.mark.parametrize("name", ["constructor", "__proto__"])
def test_a_name_that_every_object_has_means_nothing_special(mesh, driver, name):
    table = {"key": "str", "row": {field: "str?" for field in INHERITED}, "has_dicts": True}
    service = {"name": name, "tables": dict.fromkeys(INHERITED, table)}
    row = {field: field for field in INHERITED}
    driver.start(service).ready()
    for each in INHERITED:
        assert driver.command(op.has(each, name)) is False
        driver.command(op.set(each, name, row))
    driver.close()

    # The copy of the schemas lacks this service if it was not ready when that copy was written.
    copy = mesh.dir / f"{name}.data/replica.json"
    copy.write_text(json.dumps({**json.loads(copy.read_text()), "schemas": {}}))
    driver.start(service).ready()
    for each in INHERITED:
        assert driver.query(op.list(op.size(each), op.get(each, name))) == [1, row]
