// SPDX-License-Identifier: MIT
/* The metrics of services, in the text format of Prometheus: docs/reference/metrics.md. */

const HELP = {
    calls_total: "Runs of a command, a query or a task at this replica.",
    refusals_total: "Runs that ended with a refusal.",
    failures_total: "Runs that failed.",
    seconds_total: "Time that the runs have taken.",
    work_pending: "Timers or tasks that wait for their next attempt.",
    work_due: "Pending timers or tasks whose time has come.",
    work_running: "Timers or tasks that are running.",
    work_suspended: "Timers or tasks that wait for an operator.",
    work_late_seconds: "For how long the oldest pending timer or task has been due.",
    paused: "Whether this replica was opened with timers and tasks paused.",
};

/* Only the functions of the definition are counted, so a client cannot create new series. */
export class Counters {
    constructor({ commands, queries, tasks }) {
        const zeros = (name) => [name, { calls: 0, refusals: 0, failures: 0, seconds: 0 }];
        const byName = (functions) => new Map(Array.from(functions.keys(), zeros));
        this.totals = { command: byName(commands), query: byName(queries), task: byName(tasks) };
    }

    /* `startedAt` is a time of performance.now(). */
    add(kind, name, startedAt, hasFailed, isRefused = false) {
        const totals = this.totals[kind].get(name);
        if (!totals) return;
        totals.calls++;
        if (isRefused) totals.refusals++;
        if (hasFailed) totals.failures++;
        totals.seconds += (performance.now() - startedAt) / 1000;
    }
}

/* A sample is the metric, its labels, and its value. */
export function* samplesOf(log, counters, backlog, isPaused) {
    const labelsOf = (kind, call) => `log="${log}",kind="${kind}",call="${call}"`;
    yield ["paused", `log="${log}"`, Number(isPaused)];
    for (const [kind, byName] of Object.entries(counters.totals))
        for (const [name, totals] of byName)
            for (const [what, total] of Object.entries(totals))
                yield [`${what}_total`, labelsOf(kind, name), total];
    for (const row of backlog) {
        const labels = labelsOf(row.kind, row.call);
        for (const state of ["pending", "due", "running", "suspended"])
            yield [`work_${state}`, labels, row[state]];
        yield ["work_late_seconds", labels, row.late_us / 1e6];
    }
}

/* The format requires that the samples of one metric are adjacent. */
export function render(samples) {
    let text = "";
    for (const [metric, help] of Object.entries(HELP)) {
        const name = `zmqnet_service_${metric}`;
        const type = metric.endsWith("_total") ? "counter" : "gauge";
        text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
        for (const [, labels, value] of samples.filter((sample) => sample[0] === metric))
            text += `${name}{${labels}} ${Number(value.toPrecision(15))}\n`;
    }
    return text;
}
