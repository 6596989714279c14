# SPDX-License-Identifier: MIT
"""The reports of bench/run about the replicated log."""

from bench.log.logs import (
    BOTTLENECKS,
    BUSY_OPEN,
    CLIENT,
    CLIENTS,
    EMBEDDED,
    ENTRY_SIZES,
    IN_LOOP,
    JOB_QUEUES,
    JOB_SYNCS_MS,
    JOB_WORKERS,
    KEEPS_UP,
    NATS,
    OFFERED,
    OURS,
    OVERLOAD,
    RECORDS,
    SERVICE_LOADS,
    SERVICE_RECORDS,
    SERVICES,
    SHARD_COUNTS,
    SHARDS_IN_FLIGHT,
    TRANSACTIONS_IN_FLIGHT,
    WAYS,
)
from bench.log.stalls import LOADS as STALL_LOADS
from bench.report import plot
from bench.report.pages import MIB, Report, ahead, lead, median, number, ratios, spread, table


def _rounds(results, section, key, **having):
    """{round: figure}"""
    return {r["round"]: r[key] for r in results.of(section, **having)}


def _left_out(results):
    return "".join(f"\n{r['system']}: {r['reason']}.\n" for r in results.of("missing"))


# ---- commits a second ----


def _ratios(results, ours, theirs, open_):
    return ratios(
        *(_rounds(results, "log", "rate", system=log, open=open_) for log in (ours, theirs))
    )


def _rate_leads(results, cases):
    ours = [log for log in cases[1] if log in OURS]
    return [
        line
        for theirs in cases[1]
        if theirs not in OURS
        for open_ in cases
        for log in ours
        for line in lead(
            f"{theirs}, with {number(open_)} in flight: more commits than {log}",
            _ratios(results, theirs, log, open_),
        )
    ]


def _rates_table(results, cases, ours, *durable):
    rows = [
        [
            log,
            *(
                spread(_rounds(results, "log", "rate", system=log, open=open_).values())
                for open_ in cases
            ),
        ]
        for log in cases[1]
    ]
    rows += [
        [
            f"**{ours} / {theirs}**",
            *(spread(_ratios(results, ours, theirs, open_), 2) for open_ in cases),
        ]
        for theirs in durable
    ]
    return (
        table(["commits a second", *(f"{number(open_)} in flight" for open_ in cases)], rows)
        + ahead(_rate_leads(results, cases))
        + _left_out(results)
    )


def embedded(results):
    factor = median(_ratios(results, IN_LOOP, "libraft", 64))
    return Report(
        _rates_table(results, EMBEDDED, IN_LOOP, "dragonboat", "libraft"),
        [("commits, 64 in flight", "at least", 3.5, factor, "x the rate of libraft")],
    )


def clients(results):
    share = median(_ratios(results, CLIENT, IN_LOOP, 1000))
    return Report(
        _rates_table(results, CLIENTS, CLIENT, "etcd", NATS),
        [("commits, 1 000 in flight", "at least", 0.6, share, "x the embedded rate")],
    )


# ---- latency against offered load ----


def _sustained(results, log):
    """{offered load: its results}, for the loads that the log has kept up with in most rounds. A round that has not still counts."""
    rounds = results.of("latency", system=log)
    steps = {
        offered: [step for r in rounds for step in r["steps"] if step["offered"] == offered]
        for offered in OFFERED
    }
    return {
        offered: found
        for offered, found in steps.items()
        if 2 * sum(step["rate"] >= KEEPS_UP * offered for step in found) > len(rounds)
    }


def _point(at, values):
    return at, median(values), min(values), max(values)


def _latency_leads(results, sustained, keys):
    def times(log, offered, key):
        return {
            r["round"]: step[key]
            for r in results.of("latency", system=log)
            for step in r["steps"]
            if step["offered"] == offered and step[key]
        }

    leads = []
    for offered in sustained.get("etcd", ()):
        what = f"etcd, at {number(offered)} a second"
        if offered not in sustained.get(CLIENT, ()):
            leads.append(f"{what}: keeps up, and zmqnet does not")
            continue
        for title, key in keys.items():
            leads += lead(
                f"{what}: a lower {title.lower()}",
                ratios(times(CLIENT, offered, key), times("etcd", offered, key)),
            )
    return leads


def latency(results):
    logs = {log: loads for log in (CLIENT, "etcd") if (loads := _sustained(results, log))}
    if not logs:
        return Report("No log has kept up with any load.\n")
    keys = {"Median": "p50_us", "99th percentile": "p99_us"}
    times = [
        step[key]
        for loads in logs.values()
        for steps in loads.values()
        for step in steps
        for key in keys.values()
        if step[key]
    ]
    offered = sorted({load for loads in logs.values() for load in loads})
    across = plot.log_axis("offered load, appends a second", offered, number)
    up = plot.log_axis("latency of an append", times, lambda us: f"{us / 1000:g} ms")
    charts = [
        (
            title,
            across,
            up,
            {
                log: [
                    _point(load, [step[key] for step in steps if step[key]])
                    for load, steps in loads.items()
                ]
                for log, loads in logs.items()
            },
        )
        for title, key in keys.items()
    ]
    rows = [
        [
            number(load),
            *(
                spread([step[key] / 1000 for step in loads.get(load, ())], 2)
                for loads in logs.values()
                for key in keys.values()
            ),
        ]
        for load in offered
    ]
    head = ["offered, a second", *(f"{log}: {title.lower()}, ms" for log in logs for title in keys)]
    return Report(
        "![Median and 99th percentile of latency against offered load](bench-latency.svg)\n\n"
        + table(head, rows)
        + ahead(_latency_leads(results, logs, keys))
        + _left_out(results),
        plots={"bench-latency.svg": plot.curves(charts)},
    )


def stalls(results):
    def row(load, rounds):
        def total(key):
            return number(sum(r[key] for r in rounds)) if key in rounds[0] else "–"

        keys = ("slow", "in_pause", "in_doubling", "paused_ms", "stolen_ms")
        return [load, spread([r["p99_us"] / 1000 for r in rounds], 1), *map(total, keys)]

    head = ["", "99th percentile, ms", "slow calls", "in a pause", "in a doubling"]
    cases = {load: results.of("stalls", system=load) for load in STALL_LOADS}
    rows = [row(load, rounds) for load, rounds in cases.items() if rounds]
    return Report(table([*head, "paused, ms", "steal time, ms"], rows) + _left_out(results))


# ---- latency against the size of an entry ----


def entries(results):
    def times(size, keyed, key="p50_us"):
        return _rounds(results, "entries", key, bytes=size, keyed=keyed)

    meshes = {False: "without keys", True: "with keys"}
    keys = {"p50_us": "median", "p99_us": "99th percentile"}
    head = [
        "bytes",
        *(f"{mesh}: {title}, ms" for mesh in meshes.values() for title in keys.values()),
    ]
    rows = [
        [
            number(size),
            *(
                spread([us / 1000 for us in times(size, keyed, key).values()], 2)
                for keyed in meshes
                for key in keys
            ),
        ]
        for size in ENTRY_SIZES
    ]
    return Report(
        table(head, rows),
        [
            (
                f"median latency of 40 KB, {mesh}",
                "under",
                2,
                median(ratios(times(40_000, keyed), times(12_000, keyed))),
                "x that of 12 KB",
            )
            for keyed, mesh in meshes.items()
        ],
    )


# ---- overload ----


def overload(results):
    cases = {name: results.of("overload", bottleneck=name) for name in BOTTLENECKS}
    figures = [
        ("best rate, appends a second", lambda r: r["best"], 0),
        (f"completed a second, at {OVERLOAD} times that load", lambda r: r["rate"], 0),
        ("**completed / best rate**", lambda r: r["rate"] / r["best"], 2),
        ("refused a second (`ZMQNET_EFULL`)", lambda r: r["refused"], 0),
        ("other failures a second, such as `ZMQNET_EUNKNOWN`", lambda r: r["failed"], 0),
        ("median latency of the completed, ms", lambda r: r["p50_us"] / 1000, 0),
        ("peak memory of a replica, MiB", lambda r: r["peak_bytes"] / MIB, 0),
    ]
    rows = [
        [title, *(spread([figure(r) for r in rounds], digits) for rounds in cases.values())]
        for title, figure, digits in figures
    ]
    goals = [
        (
            f"{name}: completed appends",
            "at least",
            0.9,
            median([r["rate"] / r["best"] for r in rounds]),
            "x the best rate",
        )
        for name, rounds in cases.items()
    ]
    return Report(table(["", *cases], rows), goals)


# ---- faults, and large states ----


def failover(results):
    pauses = {way: [r["pause_ms"] for r in results.of("end of leader", way=way)] for way in WAYS}
    rows = [
        [way, str(len(times)), number(median(times)), number(max(times, default=None))]
        for way, times in pauses.items()
    ]
    return Report(
        table(["signal", "trials", "median pause, ms", "longest pause, ms"], rows),
        [
            (f"longest pause after {way}", "under", 500, max(times, default=None), "ms")
            for way, times in pauses.items()
        ],
    )


def transactions(results):
    rows = []
    for apply, place in (("thread", "a thread"), ("loop", "the loop")):
        for open_ in TRANSACTIONS_IN_FLIGHT:
            ours, plain = (
                _rounds(results, "rate", "rate", load=load, apply=apply, open=open_)
                for load in ("transactions", "load")
            )
            rows.append(
                [
                    place,
                    number(open_),
                    spread(list(ours.values())),
                    spread(list(plain.values())),
                    spread(ratios(ours, plain), 2),
                ]
            )
    import_ms, snapshot_ms, before_ms, during_ms = (
        [r[key] / 1000 for r in results.of("records")]
        for key in ("import_us", "snapshot_us", "before_us", "during_us")
    )
    longest_ms = max(during_ms, default=None)
    return Report(
        table(
            [
                "callbacks run in",
                "in flight",
                "transactions a second",
                "plain appends a second",
                "ratio",
            ],
            rows,
        )
        + "\n"
        + table(
            [f"{number(RECORDS)} records of 200 bytes", "ms"],
            [
                ["importing them in one transaction", spread(import_ms)],
                ["a snapshot at the leader", spread(snapshot_ms)],
                ["the longest call during that snapshot", spread(during_ms)],
                ["the longest call in the two seconds before it", spread(before_ms)],
            ],
        ),
        [("longest call during the snapshot", "under", 50, longest_ms, "ms")],
    )


def jobs(results):
    def both(key, workers, sync_ms):
        having = {"workers": workers, "sync_ms": sync_ms}
        return [_rounds(results, "jobs", key, system=system, **having) for system in JOB_QUEUES]

    def compare(what, ours, theirs):
        leads.extend(lead(f"PostgreSQL, with {what}", ratios(theirs, ours)))
        return [spread(ours.values()), spread(theirs.values()), spread(ratios(ours, theirs), 2)]

    def head(unit):
        return [*(f"{system}: {unit} a second" for system in JOB_QUEUES), "zmqnet / PostgreSQL"]

    rows, queries, leads = [], [], []
    for sync_ms in JOB_SYNCS_MS:
        for workers in JOB_WORKERS:
            load = f"{workers} in flight" + (f" and {sync_ms} ms more per sync" if sync_ms else "")
            rates = compare(f"{load}: more jobs", *both("rate", workers, sync_ms))
            times = (spread(rounds.values(), 1) for rounds in both("median_ms", workers, sync_ms))
            rows.append([str(sync_ms), str(workers), *rates, *times])
    for workers in JOB_WORKERS:
        rates = compare(f"{workers} in flight: more queries", *both("query_rate", workers, 0))
        queries.append([str(workers), *rates])
    times = (f"{system}: median job, ms" for system in JOB_QUEUES)
    tables = (
        table(["added to each sync, ms", "jobs in flight", *head("jobs"), *times], rows)
        + "\n"
        + table(["queries for one row in flight", *head("queries")], queries)
    )
    version = "".join(
        f"\nThe version of PostgreSQL is {r['version']}.\n"
        for r in results.of("jobs", system="PostgreSQL")[:1]
    )
    return Report(tables + ahead(leads) + version + _left_out(results))


def service(results):
    rows, snapshots, goals = [], [], []
    records = f"{number(SERVICE_RECORDS)} records"
    for language in SERVICES:
        for replicas, open_ in SERVICE_LOADS:
            typed, raw = (
                _rounds(
                    results,
                    "service",
                    "rate",
                    system=language,
                    kind=kind,
                    replicas=replicas,
                    open=open_,
                )
                for kind in ("typed", "raw")
            )
            route = (
                "one replica, in the caller's process"
                if replicas == 1
                else "three replicas, in other processes"
            )
            rows.append(
                [
                    language,
                    route,
                    number(open_),
                    spread(list(typed.values())),
                    spread(list(raw.values())),
                    spread(ratios(typed, raw), 2),
                ]
            )
        busy = _rounds(results, "beside a server", "rate", system=language)
        route = "one replica, in the process of a busy web server"
        rows.append([language, route, number(BUSY_OPEN), spread(busy.values()), "–", "–"])
        longest, *seconds = (
            [r[key] for r in results.of("snapshot", system=language)]
            for key in ("longest_ms", "seconds", "query_scan_s", "command_scan_s")
        )
        snapshots.append(
            [
                language,
                spread(seconds[0], 2),
                spread(longest),
                *(spread(scan, 1) for scan in seconds[1:]),
            ]
        )
        goals.append(
            (
                f"{language}: longest call during the snapshot",
                "under",
                50,
                max(longest, default=None),
                "ms",
            )
        )
    growth = {
        example: median([r[example] for r in results.of("examples")])
        for example in ("jobs", "shop")
    }
    goals += [
        (f"examples/{example}: calls with {records}", "under", 1.5, ratio, "x the time with 1 000")
        for example, ratio in growth.items()
    ]
    return Report(
        table(
            [
                "language",
                "route",
                "calls in flight",
                "typed calls a second",
                "raw appends a second",
                "ratio",
            ],
            rows,
        )
        + "\n"
        + table(
            [
                "language",
                f"a snapshot of {records}, s",
                "the longest call meanwhile, ms",
                "a full scan in a query, s",
                "in a command, s",
            ],
            snapshots,
        )
        + _left_out(results),
        goals,
    )


def _sharded_rates(results):
    def rates(count, open_):
        return _rounds(results, "rate", "rate", shards=count, open=open_)

    def share(count, open_):
        return median(ratios(rates(count, open_), rates(0, open_)))

    def cell(count, open_):
        commits = spread(list(rates(count, open_).values()))
        return f"{commits}, {number(share(count, open_), 2)} x one log" if count else commits

    return table(
        [
            "commits a second from one client",
            *(f"{number(open_)} in flight" for open_ in SHARDS_IN_FLIGHT),
        ],
        [
            [
                f"{count} shards" if count else "one log",
                *(cell(count, open_) for open_ in SHARDS_IN_FLIGHT),
            ]
            for count in SHARD_COUNTS
        ],
    )


def shards(results):
    def figures(key, scale=1):
        return [r[key] * scale for r in results.of("shards")]

    idle = figures("idle_cores", 100)
    rows = [
        ["processor while idle", spread(idle, 1), "% of a core"],
        ["memory while idle", spread(figures("bytes", 1 / MIB)), "MiB"],
        *(
            [f"from {event} until all shards have committed", spread(figures(key), 2), "s"]
            for event, key in (
                ("kill -9 of a replica", "failover"),
                ("a restart of all replicas", "start"),
                ("the first startup", "founding"),
            )
        ),
    ]
    head = ["1 000 shards, at the busiest of three replicas", "median (lowest–highest)", "unit"]
    return Report(
        _sharded_rates(results) + "\n" + table(head, rows),
        [("CPU use of a replica with 1 000 idle shards", "under", 5, median(idle), "% of a core")],
    )


def large(results):
    def figure(key, scale=1):
        return median([r[key] * scale for r in results.of("large")])

    return Report(
        goals=[
            ("longest pause of writes during snapshots", "under", 50, figure("pause_ms"), "ms"),
            ("late writes during snapshots", "under", 0.1, figure("late", 100), "%"),
            ("recovery of a follower that lost its data", "under", 20, figure("back_seconds"), "s"),
        ]
    )
