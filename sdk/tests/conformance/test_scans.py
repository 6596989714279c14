# SPDX-License-Identifier: MIT
"""A read changes nothing, and a scan does not keep the table in memory."""

import pathlib
import re

import pytest

from support.wait import wait_until

from .harness import CallError, Driver, op

ROW = {"n": "natural", "note": "str", "tags": "list", "box": {"n": "int"}}
SERVICE = {
    "tables": {"rows": {"key": "int", "row": ROW}},
    "indexes": {"by_n": {"table": "rows", "fields": ["n"]}},
}
KEY, CURRENT = op.var("key"), op.var("row")
READS = [None, op.size("rows"), op.count(op.search("by_n")), op.first(op.search("by_n"))]


def put(key, n, note=""):
    return op.set("rows", key, {"n": n, "note": note, "tags": op.list(), "box": {"n": 0}})


def fill(driver, rows_n, note=""):
    for low in range(0, rows_n, 1000):
        driver.command(op.repeat(low, min(low + 1000, rows_n), "key", put(KEY, KEY, note)))


def loop(source, *body, **bounds):
    return op.each(op.search(source, **bounds), "key", "row", op.do(*body))


@pytest.mark.quick
def test_a_loop_does_not_visit_its_own_insertions(driver):
    driver.sandbox(SERVICE)
    for source in "rows", "by_n":
        for read in READS:
            ahead = op.add(KEY, 2)
            rounds = loop(source, put(ahead, ahead), read, lt=100)
            assert driver.command(op.clear("rows"), put(0, 0), put(1, 1), rounds) == 2
            assert driver.query(op.keys(op.search(source))) == [0, 1, 2, 3]


def test_a_loop_visits_a_row_once_wherever_it_moves_the_row(driver):
    driver.sandbox(SERVICE)
    for read in READS:
        fill(driver, 50)
        ahead = op.assign(CURRENT, "n", op.add(op.field(CURRENT, "n"), 100))
        assert driver.command(loop("by_n", ahead, read, lt=1000)) == 50
        # In the first round, the last row moves behind the position of the loop.
        behind = op.assign(op.get("rows", 49), "n", 0)
        assert driver.command(loop("by_n", behind, read)) == 50


@pytest.mark.quick
def test_a_read_does_not_check_a_row_that_is_not_finished(driver):
    driver.sandbox(SERVICE)
    row = op.get("rows", 1)
    for read in READS:
        driver.command(put(1, -1), read, op.assign(row, "n", 5))
        for field, wrong, right in ("n", op.list(), 6), ("note", op.search("rows"), "finished"):
            driver.command(op.assign(row, field, wrong), read, op.assign(row, field, right))
        with pytest.raises(CallError, match=r"rows\[1\].n is not valid"):
            driver.command(op.assign(row, "n", -1), read)
        assert driver.query(op.list(op.count_of("by_n", 6), op.count(op.search("by_n")))) == [1, 1]


def test_a_change_that_is_taken_back_leaves_no_trace_of_a_read(driver):
    driver.sandbox(SERVICE)
    fill(driver, 2)
    everything = op.list(op.rows(op.search("rows")), op.keys(op.search("by_n")))
    before, row = driver.query(everything), op.get("rows", 0)
    for read in READS:
        driver.command(op.assign(row, "n", 7), read, op.assign(row, "n", 0))
        driver.command(op.delete("rows", 1), read, put(1, 1))
        driver.command(put(5, 5), read, op.delete("rows", 5))
        assert driver.query(everything) == before


def test_a_stored_refusal_leaves_no_trace_of_a_read(driver):
    """The refusal commits, because it is stored under its idempotency key."""
    driver.open(SERVICE, timeout=120)
    fill(driver, 2)
    everything = op.list(op.rows(op.search("rows")), op.keys(op.search("by_n")))
    before = driver.query(everything)
    changes = put(5, 5), op.delete("rows", 1), op.assign(op.get("rows", 0), "n", 7)
    with pytest.raises(CallError, match="Refused"):
        driver.command(*changes, *READS, op.refuse(7, "no"), key="k")
    assert driver.query(everything) == before


def test_a_purge_that_reads_works_in_a_full_store(driver):
    driver.open(SERVICE, timeout=120, records_bytes_max=100_000)
    with pytest.raises(CallError, match="Failed"):
        for rows_n in range(1000):
            driver.command(put(rows_n, rows_n, "x" * 2000), *READS)
    assert 10 < rows_n == driver.query(op.size("rows"))

    purge = loop("by_n", op.delete("rows", KEY), put(-1, 0), *READS, op.delete("rows", -1), ge=1)
    assert driver.command(purge) == rows_n - 1
    assert driver.query(op.list(op.keys(op.search("rows")), op.keys(op.search("by_n")))) == [
        [0],
        [0],
    ]


def test_a_watch_notices_a_row_that_enters_its_bounds(mesh, language):
    replica = Driver(mesh, language).open(SERVICE, timeout=120)
    watcher = Driver(mesh, language).open(SERVICE, timeout=120, replica=False)
    due_n = op.count(op.search("by_n", le=5))
    watcher.send("watch", program=op.when(due_n, 1, op.refuse(7, "one row is due")))
    wait_until(lambda: watcher.proc.err.matching("^answered$"), 60, "the first answer")
    replica.command(put(1, 9))
    replica.command(op.assign(op.get("rows", 1), "n", 5))
    with pytest.raises(CallError, match="one row is due"):
        watcher.receive()


LARGE_ROWS_N, LARGE_NOTE = 30_000, "x" * 8000  # 230 MiB


def peak_mib(driver):
    """Returns the highest memory use of the driver, and starts a new measurement."""
    process = pathlib.Path(f"/proc/{driver.proc.pid}")
    kib = int(re.search(r"VmHWM:\s+(\d+)", (process / "status").read_text())[1])
    (process / "clear_refs").write_text("5")
    return kib >> 10


@pytest.mark.limit(240)
def test_a_command_that_only_scans_keeps_few_rows_in_memory(driver):
    driver.open(SERVICE, timeout=120)
    fill(driver, LARGE_ROWS_N, LARGE_NOTE)
    by_key = op.repeat(0, LARGE_ROWS_N, "key", op.get("rows", KEY))
    for scan in loop("rows", None), loop("by_n", None), by_key:
        peak_mib(driver)
        before = peak_mib(driver)
        driver.command(scan)
        assert peak_mib(driver) - before < 120


@pytest.mark.limit(240)
@pytest.mark.parametrize("has_dicts", [False, True])
def test_a_long_scan_loses_no_change_to_the_rows_that_it_has_passed(driver, has_dicts):
    """The rows are large enough that the command forgets most of them during the loop."""
    rows = {**SERVICE["tables"]["rows"], "has_dicts": has_dicts}
    driver.sandbox({**SERVICE, "tables": {"rows": rows}})
    fill(driver, 6000, LARGE_NOTE)
    early = [
        op.let("whole", CURRENT),
        op.let("tags", op.field(CURRENT, "tags")),
        op.let("box", op.field(CURRENT, "box")),
        op.assign(CURRENT, "note", "changed at once"),
        op.assign(CURRENT, "n", -1),  # which is invalid until the end
        op.do(
            op.let("shared", op.field(CURRENT, "tags")),
            op.assign(op.get("rows", 6), "tags", op.var("shared")),
        ),
    ]
    assert driver.command(
        loop("by_n", *(op.when(KEY, key, step) for key, step in enumerate(early))),
        op.assign(op.var("whole"), "n", 9000),
        op.push(op.var("tags"), 1),
        op.assign(op.var("box"), "n", 2),
        op.assign(op.get("rows", 4), "n", 4),
        op.push(op.var("shared"), 5),
        op.assign(op.get("rows", 7), "n", 9001),
        op.list(
            op.same(op.var("whole"), op.get("rows", 0)),
            op.keys(op.search("by_n", ge=9000)),
            op.count(op.search("by_n")),
        ),
    ) == [True, [0, 7], 6000]

    changes = [{"n": 9000}, {"tags": [1]}, {"box": {"n": 2}}, {"note": "changed at once"}, {}]
    changes += [{"tags": [5]}, {"tags": [5]}, {"n": 9001}, {}]
    assert driver.query(op.rows(op.search("rows", lt=len(changes)))) == [
        {"n": key, "note": LARGE_NOTE, "tags": [], "box": {"n": 0}, **change}
        for key, change in enumerate(changes)
    ]
