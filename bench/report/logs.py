# SPDX-License-Identifier: MIT
"""The reports of bench/run about the replicated log."""
from bench.report import plot
from bench.log.logs import (
    BOTTLENECKS,
    CLIENT,
    CLIENTS,
    EMBEDDED,
    IN_LOOP,
    IN_THREAD,
    KEEPS_UP,
    OFFERED,
    OVERLOAD,
    WATCH_OPEN,
    WATCHERS,
    WAYS,
)
from bench.log.logs import (
    NATS,
    OURS,
    RECORDS,
    SERVICE_LOADS,
    SERVICE_RECORDS,
    SERVICE_TIMERS,
    SERVICES,
    TRANSACTIONS_IN_FLIGHT,
)
from bench.log.logs import BUSY_OPEN, JOB_SYNCS_MS
from bench.log.logs import ENTRY_SIZES, JOB_QUEUES, JOB_WORKERS, SHARD_COUNTS, SHARDS_IN_FLIGHT
from bench.report.pages import MIB, Report, ahead, lead, median, number, ratios, spread, table

# By appends in flight, against libraft.
EMBEDDED_GOALS = {IN_LOOP: {1: 0.95, 64: 3.5, 4000: 15}, IN_THREAD: {1: 0.85, 64: 2.5}}
TRANSACTION_GOALS = {1: 0.9, 4000: 0.4}  # by appends in flight, against plain appends
SHARD_GOALS = {64: 0.35, 4000: 0.3}  # by appends in flight: the most shards against a plain log
BESIDE_GOALS = {"loop": 2.2, "thread": 2.5}
MEDIAN_GOALS_MS = {"kill -9": 150, "SIGTERM": 50}
LONGEST_GOALS_MS = {"kill -9": 500, "SIGTERM": 500}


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
    return Report(
        _rates_table(results, EMBEDDED, IN_LOOP, "dragonboat", "libraft"),
        [
            (
                f"commits in the leader's process, {number(open_)} in flight; {log}",
                "at least",
                goal,
                median(_ratios(results, log, "libraft", open_)),
                "x the rate of libraft",
            )
            for log, goals in EMBEDDED_GOALS.items()
            for open_, goal in goals.items()
        ],
    )


def clients(results):
    return Report(
        _rates_table(results, CLIENTS, CLIENT, "etcd", NATS),
        [
            (
                "commits from a client, 1 000 in flight",
                "at least",
                0.6,
                median(_ratios(results, CLIENT, IN_LOOP, 1000)),
                "x the rate in the leader's process",
            ),
            (
                "commits from a client, 64 in flight",
                "at least",
                12,
                median(_ratios(results, CLIENT, "etcd", 64)),
                "x the rate of etcd through gRPC",
            ),
        ],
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
                f"median latency of an append of 40 KB, which travels in chunks; {mesh}",
                "under",
                2,
                median(ratios(times(40_000, keyed), times(12_000, keyed))),
                "x that of 12 KB",
            )
            for keyed, mesh in meshes.items()
        ],
    )


# ---- overload ----


def _growth(memory):
    """Of the largest replica: its peak in the last quarter of the run, against its peak in the first half."""
    sizes = [sample["replica"] for sample in memory]
    return max(sizes[len(sizes) * 3 // 4 :]) / max(sizes[: len(sizes) // 2])


def _memory_lines(rounds):
    moments = list(zip(*(r["memory"] for r in rounds)))
    return {
        name: [
            _point(samples[0]["at"], [sample[key] / MIB for sample in samples])
            for samples in moments
        ]
        for name, key in (("largest replica", "replica"), ("client", "client"))
    }


def overload(results):
    cases = {name: results.of("overload", bottleneck=name) for name in BOTTLENECKS}
    figures = [
        ("best rate, appends a second", lambda r: r["best"], 0),
        (f"completed a second, at {OVERLOAD} times that load", lambda r: r["rate"], 0),
        ("**completed / best rate**", lambda r: r["rate"] / r["best"], 2),
        ("refused a second (`ZMQNET_EFULL`)", lambda r: r["refused"], 0),
        ("other failures a second, such as `ZMQNET_EUNKNOWN`", lambda r: r["failed"], 0),
        ("median latency of the completed, ms", lambda r: r["p50_us"] / 1000, 0),
        (
            "peak memory of a replica, MiB",
            lambda r: max(sample["replica"] for sample in r["memory"]) / MIB,
            0,
        ),
    ]
    rows = [
        [title, *(spread([figure(r) for r in rounds], digits) for rounds in cases.values())]
        for title, figure, digits in figures
    ]
    goals, charts = [], []
    for name, rounds in cases.items():
        goals += [
            (
                f"{name}: completed appends at {OVERLOAD} times the load that it can take",
                "at least",
                0.9,
                median([r["rate"] / r["best"] for r in rounds]),
                "x the best rate",
            ),
            (
                f"{name}: peak memory of a replica in the last quarter of that run",
                "under",
                1.1,
                median([_growth(r["memory"]) for r in rounds]),
                "x that in the first half",
            ),
        ]
        if rounds:
            lines = _memory_lines(rounds)
            points = [point for line in lines.values() for point in line]
            charts.append(
                (
                    name.replace("`", "").capitalize(),
                    plot.linear_axis("seconds of overload", max(p[0] for p in points)),
                    plot.linear_axis("resident memory, MiB", max(p[3] for p in points)),
                    lines,
                )
            )
    return Report(
        table(["", *cases], rows) + "\n![Memory over time, under overload](bench-overload.svg)\n",
        goals,
        {"bench-overload.svg": plot.curves(charts)},
    )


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
            (
                f"pause of writes after {way} of the leader, {kind}",
                "under",
                goal,
                choose(pauses[way]) if pauses[way] else None,
                "ms",
            )
            for goals, kind, choose in (
                (MEDIAN_GOALS_MS, "median", median),
                (LONGEST_GOALS_MS, "longest", max),
            )
            for way, goal in goals.items()
        ],
    )


def watch(results):
    rows, goals = [], []
    for open_ in WATCH_OPEN:
        alone = _rounds(results, "watch", "rate", open=open_, watchers=0)
        for watchers in WATCHERS:
            rates, p50, p99 = (
                _rounds(results, "watch", key, open=open_, watchers=watchers)
                for key in ("rate", "p50_us", "p99_us")
            )
            p50_ms, p99_ms = (
                [us / 1000 for us in delays.values() if watchers] for delays in (p50, p99)
            )
            rows.append(
                [
                    number(open_),
                    number(watchers),
                    spread(list(rates.values())),
                    spread(p50_ms, 1),
                    spread(p99_ms, 1),
                ]
            )
            if watchers == 1000:
                load = f"{number(watchers)} watchers, {number(open_)} appends in flight"
                goals += [
                    (
                        f"{load}: commits",
                        "at least",
                        0.8,
                        median(ratios(rates, alone)),
                        "x the rate without watchers",
                    ),
                    (f"{load}: delay, 99th percentile", "under", 50, median(p99_ms), "ms"),
                ]
    return Report(
        table(
            [
                "appends in flight",
                "watchers",
                "commits a second",
                "median delay, ms",
                "99th percentile, ms",
            ],
            rows,
        ),
        goals,
    )


def transactions(results):
    rows, goals = [], []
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
            if open_ in TRANSACTION_GOALS:
                goals.append(
                    (
                        f"transactions, {number(open_)} in flight, callbacks in {place}",
                        "at least",
                        TRANSACTION_GOALS[open_],
                        median(ratios(ours, plain)),
                        "x the rate of plain appends",
                    )
                )
    import_ms, snapshot_ms, before_ms, during_ms = (
        [r[key] / 1000 for r in results.of("records")]
        for key in ("import_us", "snapshot_us", "before_us", "during_us")
    )
    goals.append(
        (
            f"the longest call during a snapshot of {number(RECORDS)} records",
            "under",
            50,
            max(during_ms, default=None),
            "ms",
        )
    )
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
        goals,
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
            goals.append(
                (
                    f"{language}: typed calls; {route}; {open_} in flight",
                    "at least",
                    0.7,
                    median(ratios(typed, raw)),
                    "x the rate of raw appends",
                )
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
                f"{language}: the longest call during a snapshot of {records}",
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
    timers = results.of("timers")
    goals += [
        (
            "Python: the longest delay of a timer on an idle service",
            "under",
            50,
            median([r["latest_ms"] for r in timers]),
            "ms",
        ),
        (
            f"Python: {number(SERVICE_TIMERS)} pending timers",
            "under",
            0.5,
            median([max(0, r["pending_percent"] - r["idle_percent"]) for r in timers]),
            "% of a core",
        ),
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
        + "\n"
        + table(
            ["example", f"the time of its calls with {records}, relative to 1 000 records"],
            [
                [example, spread([r[example] for r in results.of("examples")], 2)]
                for example in growth
            ],
        )
        + _left_out(results),
        goals,
    )


def growth(results):
    runs = {r["mib"]: r for r in results.of("growth")}
    if len(runs) < 2:
        return Report("Fewer than two sizes could be measured.\n")
    across = plot.Axis("state, MiB", {mib: number(mib) for mib in runs}, True)
    charts = [
        (
            title,
            across,
            plot.linear_axis(unit, max(1, *(r[key] / scale for r in runs.values()))),
            {CLIENT: [_point(mib, [r[key] / scale]) for mib, r in runs.items()]},
        )
        for title, unit, key, scale in (
            ("Commits", "thousands a second", "rate", 1000),
            ("Written to disk", "bytes a commit, at one replica", "disk_bytes", 1),
        )
    ]
    rows = [[number(mib), number(r["rate"]), number(r["disk_bytes"])] for mib, r in runs.items()]
    small, large = (runs.get(mib, {}).get("disk_bytes") for mib in (1, 100))
    return Report(
        "![Commits and disk bytes against the size of the state](bench-growth.svg)\n\n"
        + table(["state, MiB", "commits a second", "disk bytes a commit"], rows),
        [
            (
                "disk bytes a commit with 100 MiB of state",
                "under",
                2,
                large / small if small and large else None,
                "x those with 1 MiB",
            )
        ],
        {"bench-growth.svg": plot.curves(charts)},
    )


def _sharded_rates(results):
    """Returns a table and its goals."""

    def rates(count, open_):
        return _rounds(results, "rate", "rate", shards=count, open=open_)

    def share(count, open_):
        return median(ratios(rates(count, open_), rates(0, open_)))

    def cell(count, open_):
        commits = spread(list(rates(count, open_).values()))
        return f"{commits}, {number(share(count, open_), 2)} x one log" if count else commits

    text = table(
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
    most = max(SHARD_COUNTS)
    return text, [
        (
            f"{most} shards, {number(open_)} appends in flight",
            "at least",
            goal,
            share(most, open_),
            "x the rate of one log",
        )
        for open_, goal in SHARD_GOALS.items()
    ]


def shards(results):
    def figures(key, scale=1):
        return [r[key] * scale for r in results.of("shards")]

    measured = [
        ("processor while idle", figures("idle_cores", 100), 1, "% of a core", 5),
        ("memory while idle", figures("bytes", 1 / MIB), 0, "MiB", 300),
        (
            "from kill -9 of a replica until all shards have committed",
            figures("failover"),
            2,
            "s",
            2,
        ),
        (
            "from a restart of all replicas until all shards have committed",
            figures("start"),
            2,
            "s",
            5,
        ),
        (
            "from the first startup until all shards have committed",
            figures("founding"),
            2,
            "s",
            None,
        ),
    ]
    text, goals = _sharded_rates(results)
    text += "\n" + table(
        ["1 000 shards, at the busiest of three replicas", "median (lowest–highest)", "unit"],
        [[what, spread(values, digits), unit] for what, values, digits, unit, _ in measured],
    )
    goals += [
        (f"1 000 shards: {what}", "under", goal, median(values), unit)
        for what, values, _, unit, goal in measured
        if goal
    ]
    runs = {r["replicas"]: r for r in results.of("simulated")}
    if len(runs) < 2:
        return Report(text, goals)

    counted = {
        "entries": "entries applied",
        "network_bytes": "bytes sent and received",
        "disk_bytes": "bytes written",
    }
    fewest, most = runs[min(runs)], runs[max(runs)]
    across = plot.Axis("simulated replicas", {n: number(n) for n in runs}, True)

    def chart(title, *keys):
        lines = {
            counted[key]: [_point(n, [100 * r[key] / fewest[key]]) for n, r in runs.items()]
            for key in keys
        }
        return title, across, plot.linear_axis(f"% of {min(runs)} replicas", 100), lines

    text += (
        "\n![Simulated: the work of the busiest replica for each commit](bench-shards.svg)\n\n"
        + table(
            ["simulated replicas", *(f"{what} a commit" for what in counted.values())],
            [
                [number(n), *(number(r[key], 2 * (key == "entries")) for key in counted)]
                for n, r in runs.items()
            ],
        )
    )
    goals += [
        (
            f"simulated: {what} a commit with {max(runs)} replicas",
            "under",
            0.25,
            most[key] / fewest[key],
            f"x those with {min(runs)}",
        )
        for key, what in counted.items()
    ]
    charts = [
        chart("Entries (simulated)", "entries"),
        chart("Bytes (simulated)", "network_bytes", "disk_bytes"),
    ]
    return Report(text, goals, {"bench-shards.svg": plot.curves(charts)})


def _beside(results, apply):
    """The median time of a broadcast beside an entry that is always open, as a multiple of that without one."""
    return median(
        ratios(
            *(
                _rounds(results, "beside", "broadcast_us", apply=apply, open=open_)
                for open_ in (1, 0)
            )
        )
    )


def _several(results):
    """The median of what 16 logs take in a second, as a part of what one takes."""
    return median(
        ratios(*(_rounds(results, "several logs", "rate", logs=logs) for logs in (16, 1)))
    )


def states(results):
    rows = [
        (
            f"time of a broadcast during appends, `apply` in the {apply}",
            "under",
            goal,
            _beside(results, apply),
            "x the time without appends",
        )
        for apply, goal in BESIDE_GOALS.items()
    ]
    for r in results.of("large"):
        state = f"{r['mib']} MiB of state, 5000 writes a second"
        rows += [
            (
                f"{state}: longest pause of writes during snapshots (the slowest sync of the disk took {r['sync_ms']:.0f} ms)",
                "under",
                50,
                r["pause_ms"],
                "ms",
            ),
            (f"{state}: share of late writes", "under", 0.1, 100 * r["late"], "%"),
            (
                f"{state}: time until a follower has recovered from the loss of its data directory",
                "under",
                20,
                r["back_seconds"],
                "s",
            ),
            (
                f"{state}: longest pause of writes during that recovery",
                "under",
                50,
                r["back_pause_ms"],
                "ms",
            ),
        ]
    rows += [
        (
            f"{r['change']}, {r['mib']} MiB of state: longest pause of writes",
            "under",
            150 if "witness" in r["change"] else 100,
            r["pause_ms"],
            "ms",
        )
        for r in results.of("members")
    ]
    rows += [
        (
            f"pause of writes when the disk of the leader is {r['how']}",
            "under",
            1000,
            r["pause_ms"],
            "ms",
        )
        for r in results.of("sick disk")
    ]
    rows.append(
        (
            "reads by one thread, at a leader with a lease",
            "at least",
            500_000,
            median([r["rate"] for r in results.of("reads")]),
            "a second",
        )
    )
    rows.append(
        (
            "time for the hash with which replicas compare their states",
            "under",
            1,
            median([100 * r["share"] for r in results.of("hash")]),
            "% of the time of a commit",
        )
    )
    rows.append(
        (
            "total commits of 16 logs on one mesh, with 4 clients each",
            "at least",
            0.5,
            _several(results),
            "x the rate of one log with 64 clients",
        )
    )
    return Report(goals=rows)
