# SPDX-License-Identifier: MIT
"""Turns the results of scripts/bench into docs/benchmarks.md and its plot.

A figure is the median of the rounds. A ratio is the median of the ratios within the rounds, because
both sides of such a ratio had the same minute of the machine.
"""
import json
import os
import statistics

import far
import keys
import plot
import report_logs
import schedules
from systems import LOADS, PATTERNS, SYSTEMS

FLOOR = "raw_tcp"
COMPARED = ("zmqnet", *PATTERNS)
RATE, MEDIAN, P99 = "throughput (msg/sec)", "p50_us", "p99_us"
OTHER_CORES_MAX = 0.1  # above this, other work has disturbed the run
MIB = 1 << 20

GOALS = (("1 client", 0.85), ("27 clients at one replica", 0.75), ("27 clients spread over the replicas", 0.85),
         ("1 client with 256 broadcasts in flight", 0.28), ("27 clients at one replica, messages of 64 KiB", 0.9))
RESTART_MS_MAX = 100
IDLE_CORES_MAX = {64: 0.03, 128: 0.05}  # by the number of replicas
IDLE_MIB_MAX = 10
LARGE_MESH = 0.5  # the rate among 128 replicas, of that among 64


class Results:
    """The records of one run."""

    def __init__(self, path):
        self.path = path
        with open(path, encoding="ascii") as file:
            records = [json.loads(line) for line in file]
        self.machine = records[0]
        self.end = records[-1]
        self._records = records
        self.sizes = self.of("size")
        self.restarts = self.of("restart")
        self._loads = self.of("load")

    def of(self, section):
        return [r for r in self._records if r["section"] == section]

    def rounds(self, system, load, key=RATE, dead=False):
        """{round: figure}"""
        return {r["round"]: r[key] for r in self._loads
                if (r["system"], r["load"], r["dead"]) == (system, load, dead) and r[key]}

    def failed(self, system):
        return sum(r["failed"] for r in self._loads if r["system"] == system)

    def median(self, *what, **more):
        rounds = self.rounds(*what, **more)
        return statistics.median(rounds.values()) if rounds else None

    def ratio(self, system, load, dead=False):
        """The ratio of a system's rate to the rate of the floor."""
        ours, floor = (self.rounds(s, load, dead=dead) for s in (system, FLOOR))
        ratios = [ours[r] / floor[r] for r in ours if r in floor]
        return statistics.median(ratios) if ratios else None


# ---- text ----

def number(value, digits=0):
    return "–" if value is None else f"{value:,.{digits}f}".replace(",", " ")


def table(head, rows):
    """Markdown with columns as wide as their widest cell, so that a terminal can show it too."""
    widths = [max(map(len, column)) for column in zip(head, *rows)]
    lines = [[cell.ljust(width) for cell, width in zip(row, widths)] for row in [head, *rows]]
    lines.insert(1, ["-" * width for width in widths])
    return "".join("| " + " | ".join(line) + " |\n" for line in lines)


# ---- the page's first lines ----

def summary(results):
    """zmqnet, the fastest pattern of plain libzmq, and the floor."""
    pattern = max(PATTERNS, key=lambda system: results.median(system, "27 clients at one replica") or 0)

    def figures(*what, **more):
        return [number(results.median(system, *what, **more)) for system in ("zmqnet", pattern, FLOOR)]

    us, rate, dead = figures("1 client", MEDIAN), figures("27 clients at one replica"), figures("27 clients at one replica", dead=True)
    return f"""\
With zmqnet, a client waits {us[0]} us until all three replicas have its message. It waits {us[1]} us with `{pattern}`, the \
fastest of three patterns on plain libzmq, and {us[2]} us on plain TCP without retries and receipts. 27 clients get {rate[0]} \
broadcasts a second with zmqnet, {rate[1]} with `{pattern}`, and {rate[2]} on plain TCP. While one replica is dead, they get \
{dead[0]} with zmqnet, {dead[1]} with `{pattern}`, and {dead[2]} on plain TCP."""


def picture(results):
    def panel(title, hint, unit, *what, **more):
        medians = [(system, results.median(system, *what, **more)) for system in COMPARED]
        return title, hint, [(system, value, number(value) + (unit if value else ""))
                             for system, value in medians]
    return plot.svg([
        panel("One client waits for a broadcast", "median; less is better", " us", "1 client", MEDIAN),
        panel("27 clients, broadcasts a second", "more is better", "", "27 clients at one replica"),
        panel("The same, one of three replicas dead", "more is better", "", "27 clients at one replica", dead=True),
    ])


# ---- tables ----

def loads_table(results):
    def row(title, text):
        return [title, *(text(system) for system in SYSTEMS)]

    def rate(load, dead=False):
        def text(system):
            ratio = results.ratio(system, load, dead)
            return number(results.median(system, load, dead=dead)) + \
                (f" ({ratio:.2f})" if ratio else "")
        return text

    rows = [row(load, rate(load)) for load in LOADS]
    rows.append(row("27 clients at one replica, another replica dead", rate("27 clients at one replica", dead=True)))
    for title, key in (("1 client: median time, us", MEDIAN), ("1 client: 99th percentile, us", P99)):
        rows.append(row(title, lambda s, key=key: number(results.median(s, "1 client", key))))
    return table(["", *SYSTEMS], rows)


def failures(results):
    counts = {system: results.failed(system) for system in SYSTEMS}
    counts["zmqnet"] += sum(r["failed"] for r in results.restarts)
    text = ", ".join(f"{system} {number(count)}" for system, count in counts.items() if count)
    return f"Broadcasts that failed: {text or 'none'}."


def goals(results):
    rows = [(load, "at least", goal, results.ratio("zmqnet", load), f"x the rate of {FLOOR}")
            for load, goal in GOALS]
    sizes = {r["replicas"]: r for r in results.sizes}
    for count, cores_max in IDLE_CORES_MAX.items():
        idle = sizes.get(count)
        rows += [(f"CPU use of {count} idle replicas, in total", "under", 100 * cores_max,
                  idle and 100 * idle["idle_cores"], "% of a core"),
                 (f"memory of the largest of {count} idle replicas", "under", IDLE_MIB_MAX, idle and idle["bytes"] / MIB, "MiB")]
    rows += [("rate of 27 clients at one replica, in a mesh of 128", "at least", LARGE_MESH,
              sizes[128]["rate"] / sizes[64]["rate"] if {64, 128} <= sizes.keys() else None,
              "x the rate with 64 replicas"),
             ("slowest broadcast while 5 replicas restart in turn", "under", RESTART_MS_MAX,
              max((r["longest_us"] / 1000 for r in results.restarts), default=None), "ms")]
    return rows + keys.goals(results) + report_logs.goals(results) + far.goals(results) + schedules.goals(results)


def goals_table(rows):
    def reached(bound, goal, value):
        if value is None:
            return "not measured"
        return "yes" if (value >= goal if bound == "at least" else value < goal) else "**no**"
    return table(["what is measured", "goal", "result, in the unit of the goal", "reached"],
                 [[what, f"{bound} {goal:g} {unit}", number(value, 3 if value and value < 10 else 1), reached(bound, goal, value)]
                  for what, bound, goal, value, unit in rows])


def sizes_table(results):
    return table(["replicas", "1 client: median time, us", "27 clients: broadcasts a second",
                  "CPU use of all when idle, % of a core", "memory of the largest, MiB"],
                 [[str(r["replicas"]), number(r["p50_us"]), number(r["rate"]),
                   number(100 * r["idle_cores"], 1), number(r["bytes"] / MIB, 1)]
                  for r in results.sizes])


# ---- the page ----

def disturbed(results):
    """A sentence; empty if the machine was quiet."""
    cores = results.end["other_cores"]
    if cores <= OTHER_CORES_MAX:
        return ""
    return (f"Other work took {cores:.1f} cores during this run (the machine has {results.machine['cores']}), so "
            "the figures are not reliable: repeat the run on a quiet machine.")


def pinning(results):
    if results.machine["pinned"]:
        return ("Every process is pinned to cores: the clients share no core with a replica, and all "
                "systems are placed alike.")
    return "Processes could not be pinned to cores, so the figures measure the scheduler too."


def page(results):
    m = results.machine
    command = "make bench QUICK=1" if m["quick"] else "make bench"
    return f"""\
# How fast

{summary(results)} {disturbed(results)}

![Time of a broadcast with one client, broadcasts a second with 27 clients, and the same with one of \
three replicas dead, for zmqnet and three patterns of plain libzmq](bench.svg)

`reqrep`, `router` and `pubsub` are the programs of [examples/patterns](../examples/patterns). \
[patterns.md](patterns.md) says when to take one of them, and when zmqnet.

## Three replicas

A broadcast has 32 bytes unless the row says otherwise. A broadcast is done when all living replicas have the message. The last two rows show \
times. The other rows show rates, in broadcasts a second. Each load runs in several rounds, and the table shows the median. In brackets \
is the ratio to `{FLOOR}` (plain TCP). This ratio is computed within each round, so dividing the figures shown can give another result.

{loads_table(results)}
{failures(results)}

`raw_tcp` ([source](../bench/raw_tcp.c)) does the same broadcasts on plain TCP, without retries, \
deduplication or receipts. It shows what this machine can do without that work. `raw_zmq` ([source](../bench/raw_zmq.c)) is like \
`raw_tcp`, but uses libzmq. The clients of these two and of zmqnet are driven by the same code, `zmqnet bench`. The \
pattern programs use their own clients, which do not warm up and cannot produce the loads marked "–".

## The ordered log

An entry has 32 bytes, and counts when two of the three replicas have it on disk. NATS and PySyncObj are the exceptions: they \
answer when the entry is in memory, without waiting for the disk. In brackets is the ratio to libraft. This ratio is \
computed within each round, and the table shows the median of these ratios. When the speed of the disk varies between rounds, \
a rate above that of libraft can therefore stand beside a ratio below 1, and a lower rate beside a ratio above 1. \
In the first column, \
zmqnet calls `apply` in its event loop (`apply_in_loop`). The second column shows the default, a thread for `apply`.

{table(*report_logs.rates_rows(results, number))}{report_logs.left_out(results)}
`libraft` is Debian's libraft with its built-in storage and transport ([source](../bench/log_raft.c)). With zmqnet, libraft and \
PySyncObj, the leader's own process appends the entries. With `etcd`, clients send them over HTTP; with NATS, they publish \
them to a stream.

For the next table, six clients write to [examples/kv](../examples/kv/README.md), and a signal ends its leader. The pause of \
such a trial is the longest time without an acknowledged write.

{table(*report_logs.pauses_rows(results, number))}
## Goals of zmqnet

The rows that name a round trip, and the row of the distant client, use emulated network links. A witness is a replica that \
votes but keeps no entries ([raft.md](internals/raft.md#a-witness)). In the row "share of late writes", each write has an allowance: 10 ms, plus \
twice the time of the slowest disk sync that overlapped with it. A write that takes longer is late. In the rows "time of a broadcast \
during appends", a result below 1 means that broadcasts were faster with appends than without.

{goals_table(goals(results))}
## More replicas

These are meshes of zmqnet, with all replicas on this machine. The clients send to one replica. These runs are \
separate from those above, so the figures for three replicas differ.

{sizes_table(results)}
## How this was measured

`{command}` wrote this page on {m["date"]} in {results.end["seconds"] / 60:.0f} minutes: \
{m["cpu"]}, {m["cores"]} cores, {m["kernel"]}. {pinning(results)} There were {m["rounds"]} rounds. In each, the systems \
took turns to run each load for {m["load_seconds"]:g} s, after a second of warm-up (none for the pattern programs). \
The files of all \
replicas and logs are on one disk: {m["disk"]}.
"""


def write(results, folder):
    """Returns the text for the terminal."""
    report, picture_path = (os.path.join(folder, name) for name in ("benchmarks.md", "bench.svg"))
    with open(picture_path, "w", encoding="utf-8") as file:
        file.write(picture(results))
    with open(report, "w", encoding="utf-8") as file:
        file.write(page(results).replace(" \n", "\n"))
    lines = [loads_table(results), table(*report_logs.rates_rows(results, number)),
             goals_table(goals(results)),
             failures(results), f"report  {report}", f"plot    {picture_path}", disturbed(results)]
    return "\n".join(filter(None, lines))
