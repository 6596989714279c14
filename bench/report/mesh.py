# SPDX-License-Identifier: MIT
"""The reports of bench/run about the mesh."""
from bench.report import plot
from bench.report.pages import MIB, Report, ahead, extremes, lead, median, number, ratios, table
from bench.systems import LOADS, PATTERNS, SYSTEMS

FLOOR = "raw_tcp"
COMPARED = ("zmqnet", *PATTERNS)
RATE, MEDIAN, P99 = "throughput (msg/sec)", "p50_us", "p99_us"

GOALS = (
    ("1 client", 0.85),
    ("27 clients at one replica", 0.75),
    ("27 clients spread over the replicas", 0.85),
    ("1 client with 256 broadcasts in flight", 0.28),
    ("27 clients at one replica, messages of 64 KiB", 0.9),
)
RESTART_MS_MAX = 100
IDLE_CORES_MAX = {64: 0.03, 128: 0.05}  # by the number of replicas
IDLE_MIB_MAX = 10
LARGE_MESH = 0.5  # the rate among 128 replicas, of that among 64


def _rounds(results, system, load, key=RATE, dead=False):
    """{round: figure}"""
    return {
        r["round"]: r[key]
        for r in results.of("load", system=system, load=load, dead=dead)
        if r[key]
    }


def _median(*what, **more):
    return median(_rounds(*what, **more).values())


def _ratio(results, system, load, dead=False):
    """The ratio of a system's rate to the rate of the floor."""
    return median(ratios(*(_rounds(results, s, load, dead=dead) for s in (system, FLOOR))))


def _picture(results):
    def panel(title, hint, unit, *what, **more):
        medians = [(system, _median(results, system, *what, **more)) for system in COMPARED]
        return (
            title,
            hint,
            [(system, value, number(value) + (unit if value else "")) for system, value in medians],
        )

    return plot.bars(
        [
            panel(
                "One client waits for a broadcast",
                "median; less is better",
                " us",
                "1 client",
                MEDIAN,
            ),
            panel(
                "27 clients, broadcasts a second", "more is better", "", "27 clients at one replica"
            ),
            panel(
                "The same, one of three replicas dead",
                "more is better",
                "",
                "27 clients at one replica",
                dead=True,
            ),
        ]
    )


def _leads(results):
    leads = []
    for system in SYSTEMS:
        for load, dead in [*((load, False) for load in LOADS), ("27 clients at one replica", True)]:
            leads += lead(
                f"`{system}`, with {load}{', another replica dead' if dead else ''}: more broadcasts",
                ratios(*(_rounds(results, s, load, dead=dead) for s in (system, "zmqnet"))),
            )
        for title, key in (("median", MEDIAN), ("99th percentile", P99)):
            leads += lead(
                f"`{system}`, with 1 client: a lower {title}",
                ratios(*(_rounds(results, s, "1 client", key) for s in ("zmqnet", system))),
            )
    return leads


def broadcasts(results):
    def row(title, load, key=RATE, dead=False):
        def cell(system):
            ratio = key == RATE and _ratio(results, system, load, dead)
            return number(_median(results, system, load, key, dead)) + (
                f" ({ratio:.2f})" if ratio else ""
            )

        return [
            title,
            *map(cell, SYSTEMS),
            extremes(_rounds(results, "zmqnet", load, key, dead).values()),
        ]

    rows = [
        *(row(load, load) for load in LOADS),
        row(
            "27 clients at one replica, another replica dead",
            "27 clients at one replica",
            dead=True,
        ),
        row("1 client: median time, us", "1 client", MEDIAN),
        row("1 client: 99th percentile, us", "1 client", P99),
    ]
    failed = {
        system: sum(r["failed"] for r in results.of("load", system=system)) for system in SYSTEMS
    }
    failures = ", ".join(f"{system} {number(count)}" for system, count in failed.items() if count)
    return Report(
        "![Time and rate of broadcasts, for zmqnet and three patterns of plain libzmq](bench.svg)\n\n"
        + table(["", *SYSTEMS, "spread of zmqnet"], rows)
        + ahead(_leads(results))
        + f"\nBroadcasts that failed: {failures or 'none'}.\n",
        [
            (load, "at least", goal, _ratio(results, "zmqnet", load), f"x the rate of {FLOOR}")
            for load, goal in GOALS
        ],
        {"bench.svg": _picture(results)},
    )


def sizes(results):
    of = {r["replicas"]: r for r in results.of("size")}
    goals = []
    for count, cores_max in IDLE_CORES_MAX.items():
        idle = of.get(count)
        goals += [
            (
                f"CPU use of {count} idle replicas, in total",
                "under",
                100 * cores_max,
                idle and 100 * idle["idle_cores"],
                "% of a core",
            ),
            (
                f"memory of the largest of {count} idle replicas",
                "under",
                IDLE_MIB_MAX,
                idle and idle["bytes"] / MIB,
                "MiB",
            ),
        ]
    goals.append(
        (
            "rate of 27 clients at one replica, in a mesh of 128",
            "at least",
            LARGE_MESH,
            of[128]["rate"] / of[64]["rate"] if {64, 128} <= of.keys() else None,
            "x the rate with 64 replicas",
        )
    )
    return Report(
        table(
            [
                "replicas",
                "1 client: median time, us",
                "27 clients: broadcasts a second",
                "CPU use of all when idle, % of a core",
                "memory of the largest, MiB",
            ],
            [
                [
                    str(count),
                    number(r["p50_us"]),
                    number(r["rate"]),
                    number(100 * r["idle_cores"], 1),
                    number(r["bytes"] / MIB, 1),
                ]
                for count, r in of.items()
            ],
        ),
        goals,
    )


def restarts(results):
    rounds = results.of("restart")
    return Report(
        goals=[
            (
                "slowest broadcast while 5 replicas restart in turn",
                "under",
                RESTART_MS_MAX,
                max((r["longest_us"] / 1000 for r in rounds), default=None),
                "ms",
            ),
            (
                "broadcasts that fail meanwhile",
                "under",
                1,
                sum(r["failed"] for r in rounds) if rounds else None,
                "",
            ),
        ]
    )
