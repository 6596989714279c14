/* SPDX-License-Identifier: MIT */
#include "sim/work/stops.h"

#include "sim/verdict.h"
#include "sim/work.h"

/* The last leader of each log that was asked to stop while its cluster was healthy. */
static struct stop {
    const struct sim_host *host;
    uint64_t log_id, term, at_us;
} stops[SIM_PLAIN_LOGS_MAX];

/* The leader must commit the excuse of its term, so it needs the other replicas. */
static bool is_only_disturbance(const struct sim_host *host, uint64_t since_us)
{
    if (sim_is_excused(SIM_CLAUSE_CLEAN_STOP, nullptr, since_us))
        return false;
    SIM_EACH_REPLICA (other) {
        bool has_served = sim_process_runs(other->now.process) && !other->now.terminate &&
                          other->now.started_us < since_us;
        if (other != host && other->listing.listed && !has_served)
            return false;
    }
    return true;
}

void sim_work_note_stop(const struct sim_host *host)
{
    if (!sim_uses_core() || !sim_process_runs(host->now.process))
        return;
    for (unsigned number = 0; number < host->now.logs_n; number++) {
        const struct sim_host_log *log = &host->logs[number];
        bool is_healthy = log->now.told_term != 0;
        SIM_EACH_REPLICA (other)
            is_healthy &= !other->listing.listed || other->logs[number].now.is_ready;
        if (is_healthy && is_only_disturbance(host, sim_now_us()))
            stops[number] = (struct stop){host, sim_work_replica_of(log)->execution.request.log_id,
                                          log->now.told_term, sim_now_us()};
    }
}

void sim_stops_check_loss(const struct sim_execution *x, uint64_t term)
{
    const struct stop *stop = &stops[x->log->number];
    if (stop->log_id == x->request.log_id && stop->term == term &&
        is_only_disturbance(stop->host, stop->at_us))
        SIM_WORK_FAIL(x->log, "counts an attempt as lost, but %s was asked to stop",
                      stop->host->name);
}
