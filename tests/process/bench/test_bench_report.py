# SPDX-License-Identifier: MIT
"""What `make bench` writes into the pages, from made-up results."""

import json
import shutil
import sys

import pytest

from support import env, python

sys.path.append(str(env.ROOT))
from bench.log import logs, stalls
from bench.report import logs as report_logs
from bench.report import mesh as report_mesh
from bench.report import pages


@pytest.fixture(name="write")
def write_to_copies(tmp_path, monkeypatch):
    """A function that reports the records of a part, and returns the page."""
    for name in ("PAGE", "GOALS_PAGE"):
        monkeypatch.setattr(pages, name, shutil.copy(getattr(pages, name), tmp_path / name))

    def write(part, records, version="90.1.0"):
        machine = {
            "section": "machine",
            "version": version,
            "quick": False,
            "load_average": 0,
            **dict.fromkeys(("commit", "date", "cpu", "cores", "kernel", "disk", "pinned"), "x"),
        }
        end = {"section": "end", "other_cores": 0, "load_average": 0}
        path = tmp_path / "results"
        path.write_text("".join(json.dumps(record) + "\n" for record in (machine, *records, end)))
        results = pages.Results(path)
        pages.write(part.__name__, results, part(results), tmp_path)
        return pages.PAGE.read_text(encoding="utf-8")

    return write


def rates(system, *rounds):
    return [
        {"section": "log", "system": system, "open": 64, "round": i, "rate": rate}
        for i, rate in enumerate(rounds)
    ]


def latency(system, p50_us, p99_us, *loads):
    return {
        "section": "latency",
        "system": system,
        "round": 0,
        "steps": [
            {"offered": load, "rate": load, "p50_us": p50_us, "p99_us": p99_us} for load in loads
        ],
    }


def leads(page):
    return page.split("**Where another system is ahead:**\n\n")[1].split("\n\n")[0].splitlines()


def goals():
    """The cells of each row in the table of goals."""
    text = pages.GOALS_PAGE.read_text(encoding="utf-8").split("<!-- goals -->")[1]
    lines = text.split("<!-- end of goals -->")[0].strip().splitlines()[2:]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]


@pytest.mark.quick
def test_a_higher_median_rate_is_ahead(write):
    page = write(
        report_logs.embedded,
        rates(logs.IN_THREAD, 10, 10, 10)
        + rates("dragonboat", 5, 20, 30)
        + rates("libraft", 5, 9, 30),
    )
    assert leads(page) == [
        f"- dragonboat, with 64 in flight: more commits than {logs.IN_THREAD}, by a factor of 2.00 (0.50–3.00)"
    ]


def test_a_lower_latency_is_ahead(write):
    page = write(
        report_logs.latency, [latency("zmqnet", 100, 900, 200), latency("etcd", 200, 300, 200, 500)]
    )
    assert leads(page) == [
        "- etcd, at 200 a second: a lower 99th percentile, by a factor of 3.00 (3.00–3.00)",
        "- etcd, at 500 a second: keeps up, and zmqnet does not",
    ]


def test_a_slow_size_of_entries_misses_its_goal(write):
    page = write(
        report_logs.entries,
        [
            {
                "section": "entries",
                "round": 0,
                "bytes": size,
                "keyed": False,
                "p50_us": us,
                "p99_us": us,
            }
            for size, us in ((12_000, 4000), (40_000, 60_000))
        ],
    )
    assert "60.00 (60.00–60.00)" in page
    assert [row[3:5] for row in goals()] == [["15.0", "**no**"], ["–", "not measured"]]


def test_a_baseline_of_broadcasts_is_ahead_unless_it_is_the_floor(write):
    page = write(
        report_mesh.broadcasts,
        [
            {
                "section": "load",
                "system": system,
                "round": 0,
                "load": "1 client",
                "dead": False,
                "failed": 0,
                report_mesh.RATE: rate,
                "p50_us": p50_us,
                "p99_us": 9,
            }
            for system, rate, p50_us in (
                ("zmqnet", 2, 4),
                ("raw_zmq", 4, 1),
                ("router", 1, 8),
                ("raw_tcp", 9, 1),
            )
        ],
    )
    assert leads(page) == [
        "- `raw_zmq`, with 1 client: more broadcasts, by a factor of 2.00 (2.00–2.00)",
        "- `raw_zmq`, with 1 client: a lower median, by a factor of 4.00 (4.00–4.00)",
    ]


def test_postgresql_is_ahead_only_where_it_completes_more_jobs_or_queries(write):
    measured = (  # jobs in flight, milliseconds added to each sync, jobs, and queries
        ("zmqnet", 1, 0, 10, 9),
        ("PostgreSQL", 1, 0, 30, 8),
        ("zmqnet", 64, 0, 50, 10),
        ("PostgreSQL", 64, 0, 40, 20),
        ("zmqnet", 64, 1, 10, 10),
        ("PostgreSQL", 64, 1, 40, 90),
    )
    page = write(
        report_logs.jobs,
        [
            {
                "section": "jobs",
                "system": system,
                "round": 0,
                "workers": workers,
                "sync_ms": sync_ms,
                "rate": rate,
                "query_rate": query_rate,
                "median_ms": 1,
                "version": "15.1",
            }
            for system, workers, sync_ms, rate, query_rate in measured
        ],
    )
    assert leads(page) == [
        "- PostgreSQL, with 1 in flight: more jobs, by a factor of 3.00 (3.00–3.00)",
        "- PostgreSQL, with 64 in flight and 1 ms more per sync: more jobs, by a factor of 4.00 (4.00–4.00)",
        "- PostgreSQL, with 64 in flight: more queries, by a factor of 2.00 (2.00–2.00)",
    ]


def test_a_missing_postgresql_is_named(write, monkeypatch):
    monkeypatch.setattr(logs.postgresql, "_programs", lambda: None)
    page = write(
        report_logs.jobs,
        [{"section": "missing", "system": "PostgreSQL", "reason": logs.missing("PostgreSQL")}],
    )
    assert "PostgreSQL: not measured: apt-get install postgresql." in page


@python.unsanitized
@pytest.mark.limit(180)
@pytest.mark.parametrize("sync_ms", logs.JOB_SYNCS_MS)
def test_the_load_of_jobs_fits_the_example(tmp_path, sync_ms):
    """The load itself fails unless the queue contains every job that the workers have counted."""
    result = logs.job_queue("zmqnet", 4, sync_ms, 0, tmp_path)
    assert result.keys() == {"rate", "median_ms", "query_rate"}


def test_a_failed_run_is_named(write):
    assert "Runs of etcd that failed, and are left out: 1." in write(
        report_logs.clients, [{"section": "failed", "system": "etcd"}]
    )


def test_one_part_removes_the_figures_of_earlier_versions_only(write, tmp_path):
    write(report_logs.latency, [latency("zmqnet", 100, 900, 200, 500)])
    assert write(report_logs.clients, [], "90.1.1").count("<sub>") == 2
    assert (tmp_path / "bench-latency.svg").exists()
    page = write(report_logs.embedded, [], "90.2.0")
    assert page.count("<sub>") == 1
    assert [row[0] for row in goals()] == ["embedded"]
    assert ".svg" not in page and not (tmp_path / "bench-latency.svg").exists()


def test_a_part_replaces_only_its_own_goals(write):
    for part in report_logs.embedded, report_logs.clients, report_logs.embedded:
        write(part, [])
    assert [row[0] for row in goals()] == ["clients", "embedded"]


def test_a_slow_call_counts_for_the_cause_of_its_stall():
    slow = [(1, 3), (2, 4), (10, 12), (11, 13), (12.5, 14), (20, 21)]
    causes = {"first": [(1.2, 1.4)], "second": [(3, 4), (10, 10.5)]}
    assert stalls.count_by_cause(slow, causes) == {"first": 2, "second": 3}
