# SPDX-License-Identifier: MIT
"""The part of docs/benchmarks.md about the replicated log."""
import statistics

from logs import LOGS, OPEN, WAYS

IN_LOOP, IN_THREAD = "zmqnet", "zmqnet, apply in a thread"
# By open entries, against libraft.
RATIO_GOALS = {IN_LOOP: {64: 3.5, 1: 0.95}, IN_THREAD: {64: 2.5, 1: 0.85}}
BESIDE_GOALS = {"loop": 2.2, "thread": 2.5}
MEDIAN_GOALS_MS = {"kill -9": 150, "SIGTERM": 50}
LONGEST_GOALS_MS = {"kill -9": 500}


def rates(results, log, open_):
    """{round: commits per second}"""
    return {r["round"]: r["rate"] for r in results.of("log") if (r["system"], r["open"]) == (log, open_)}


def ratio(results, log, open_):
    """The median of the ratios to libraft within the rounds."""
    ours, floor = rates(results, log, open_), rates(results, "libraft", open_)
    ratios = [ours[r] / floor[r] for r in ours if r in floor]
    return statistics.median(ratios) if ratios else None


def beside(results, apply):
    """The median time of a broadcast beside an entry that is always open, as a multiple of that without one."""
    times = {(r["round"], r["open"]): r["broadcast_us"] for r in results.of("beside") if r["apply"] == apply}
    ratios = [times[number, 1] / us for (number, open_), us in times.items() if open_ == 0 and (number, 1) in times]
    return statistics.median(ratios) if ratios else None


def several(results):
    """The median of what 16 logs take in a second, as a part of what one takes."""
    rates_of = {(r["round"], r["logs"]): r["rate"] for r in results.of("several logs")}
    ratios = [rates_of[number, 16] / rate for (number, logs), rate in rates_of.items() if logs == 1 and (number, 16) in rates_of]
    return statistics.median(ratios) if ratios else None


def pauses(results, way):
    """In ms, sorted."""
    return sorted(r["pause_ms"] for r in results.of("end of leader") if r["way"] == way)


def rates_rows(results, number):
    def text(log, open_):
        of = ratio(results, log, open_)
        return number(statistics.median(rates(results, log, open_).values() or [0]) or None) + \
            (f" ({of:.2f})" if of else "")
    return ["commits a second", *LOGS], [[f"{open_} in flight", *(text(log, open_) for log in LOGS)]
                                         for open_ in OPEN]


def pauses_rows(results, number):
    rows = []
    for way in WAYS:
        times = pauses(results, way) or [None]
        median = statistics.median(times) if times[0] is not None else None
        rows.append([way, str(len(pauses(results, way))), number(median), number(times[-1])])
    return ["signal", "trials", "median pause, ms", "longest pause, ms"], rows


def goals(results):
    """Rows for the table of goals."""
    rows = [(f"commits with {open_} in flight, `apply` in {where}", "at least", goal, ratio(results, log, open_), "x the rate of libraft")
            for log, where in ((IN_LOOP, "the loop"), (IN_THREAD, "a thread")) for open_, goal in RATIO_GOALS[log].items()]
    rows += [(f"time of a broadcast during appends, `apply` in the {apply}", "under", goal, beside(results, apply),
              "x the time without appends") for apply, goal in BESIDE_GOALS.items()]
    for r in results.of("large"):
        state = f"{r['mib']} MiB of state, 5000 writes a second"
        rows += [(f"{state}: longest pause of writes during snapshots (the slowest sync of the disk took {r['sync_ms']:.0f} ms)",
                  "under", 50, r["pause_ms"], "ms"),
                 (f"{state}: share of late writes",
                  "under", 0.1, 100 * r["late"], "%"),
                 (f"{state}: time until a follower has recovered from the loss of its folder", "under", 20, r["back_seconds"], "s"),
                 (f"{state}: longest pause of writes during that recovery", "under", 50, r["back_pause_ms"], "ms")]
    rows += [(f"{r['change']}, {r['mib']} MiB of state: longest pause of writes", "under",
              150 if "witness" in r["change"] else 100, r["pause_ms"], "ms") for r in results.of("members")]
    rows += [(f"pause of writes when the disk of the leader is {r['how']}", "under", 1000, r["pause_ms"], "ms")
             for r in results.of("sick disk")]
    rows.append(("reads by one thread, at a leader with a lease", "at least", 500_000,
                 statistics.median([r["rate"] for r in results.of("reads")] or [0]) or None, "a second"))
    rows.append(("time for the hash with which replicas compare their states", "under", 1,
                 100 * statistics.median([r["share"] for r in results.of("hash")] or [0]) or None, "% of the time of a commit"))
    rows.append(("total commits of 16 logs on one mesh, with 4 clients each", "at least", 0.5, several(results),
                 "x the rate of one log with 64 clients"))
    for wanted, kind, choose in ((MEDIAN_GOALS_MS, "median", statistics.median), (LONGEST_GOALS_MS, "longest", max)):
        for way, goal in wanted.items():
            times = pauses(results, way)
            rows.append((f"pause of writes after {way} of the leader, {kind}", "under", goal,
                         choose(times) if times else None, "ms"))
    return rows


def left_out(results):
    return "".join(f"\n{r['system']}: {r['reason']}.\n" for r in results.of("missing"))
