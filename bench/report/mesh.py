# SPDX-License-Identifier: MIT
"""The reports of bench/run about the mesh."""

from bench.report import plot
from bench.report.pages import MIB, Report, ahead, extremes, lead, median, number, ratios, table
from bench.systems import KEYED_LOAD, LOADS, PATTERNS, SYSTEMS

FLOOR = "raw_tcp"
COMPARED = ("zmqnet", *PATTERNS)
RATE, MEDIAN, P99 = "throughput (msg/sec)", "p50_us", "p99_us"

GOAL_LOAD = "27 clients at one replica"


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
    """Without the floor, whose lead the table shows."""
    leads = []
    for system in (system for system in SYSTEMS if system != FLOOR):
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
    leads, share = _leads(results), _ratio(results, "zmqnet", GOAL_LOAD)
    return Report(
        "![Time and rate of broadcasts, for zmqnet and three patterns of plain libzmq](bench.svg)\n\n"
        + table(["", *SYSTEMS, "spread of zmqnet"], rows)
        + (ahead(leads) if leads else "")
        + f"\nBroadcasts that failed: {failures or 'none'}.\n",
        [(GOAL_LOAD, "at least", 0.75, share, f"x the rate of {FLOOR}")],
        {"bench.svg": _picture(results)},
    )


def sizes(results):
    of = {r["replicas"]: r for r in results.of("size")}
    idle = 100 * of[128]["idle_cores"] if 128 in of else None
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
        [("CPU use of 128 idle replicas, in total", "under", 5, idle, "% of a core")],
    )


def keys(results):
    rates = (
        {r["round"]: r[RATE] for r in results.of("keys", keyed=keyed)} for keyed in (True, False)
    )
    what, share = f"broadcasts of {KEYED_LOAD}, with keys", median(ratios(*rates))
    return Report(goals=[(what, "at least", 0.8, share, "x the rate without keys")])
