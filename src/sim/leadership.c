/* SPDX-License-Identifier: MIT */
#include "sim/leadership.h"

#include <inttypes.h>
#include <string.h>

#include "base/units.h"
#include "sim/kernel/memory.h"
#include "sim/verdict.h"

/* Below any Unix time after 1970, and above any term that elections can reach. */
#define RESTORED_TERM_MIN 1000000
/* Between the status and the applier, a thread may lose the processor. */
#define DEPOSED_ENTRIES_MAX 3
#define DEPOSED_US (50 * ZN_MS)

static struct told {
    unsigned log;
    uint64_t term;
    const struct sim_process *process;
} * told;
static size_t told_n, told_capacity;

static void check_fencing(const struct sim_host_log *at, uint64_t term)
{
    for (size_t i = 0; i < told_n; i++)
        if (told[i].log == at->number && told[i].term == term &&
            told[i].process != at->host->now.process)
            SIM_FAIL(LEADERSHIP, at->host, "is the second to lead in term %" PRIu64, term);
    /* Terms grow across a restore only by the coordinator's clock: a known limit. */
    if (!sim_is_excused(SIM_CLAUSE_RESTORED_TERMS, at->host, sim_now_us()) &&
        sim_world.was_restored[at->number] && term < RESTORED_TERM_MIN)
        SIM_FAIL(LEADERSHIP, at->host, "leads a restored log in term %" PRIu64, term);
    told = sim_grow(told, &told_capacity, told_n + 1, sizeof *told);
    told[told_n++] = (struct told){at->number, term, at->host->now.process};
}

void sim_leadership_told(struct sim_host_log *at, uint64_t term)
{
    sim_note(SIM_DETAIL, at->host->name, "log %u: on_leadership(%" PRIu64 ")", at->number, term);
    if ((term == 0) == (at->now.told_term == 0))
        SIM_FAIL(LEADERSHIP, at->host, "is told %" PRIu64 " after %" PRIu64, term,
                 at->now.told_term);
    if (term != 0 && at->now.refused_index != 0)
        SIM_FAIL(LEADERSHIP, at->host, "is told to lead after `apply` has stopped");
    if (term != 0 && !sim_is_excused(SIM_CLAUSE_FENCING, at->host, sim_now_us()))
        check_fencing(at, term);
    at->now.told_term = term;
    at->now.deposed_n = 0;
}

void sim_leadership_applying(struct sim_host_log *at, const struct zmqnet_entry *entry)
{
    struct sim_log_run *now = &at->now;
    if (now->told_term == 0 || !at->raft)
        return;
    if (entry->term < now->told_term)
        SIM_FAIL(LEADERSHIP, at->host, "leads in term %" PRIu64 " before it has entry %" PRIu64,
                 now->told_term, entry->index);
    struct zmqnet_raft_status status = {0};
    zmqnet_raft_status_get(at->raft, &status, sizeof status);
    if (status.term == now->told_term && strcmp(status.leader, at->host->name) == 0)
        return;
    if (now->deposed_n++ == 0)
        now->deposed_us = sim_now_us();
    if (now->deposed_n > DEPOSED_ENTRIES_MAX && sim_now_us() > now->deposed_us + DEPOSED_US)
        SIM_FAIL(LEADERSHIP, at->host, "goes on applying, and is not told that it was deposed");
}

void sim_leadership_must_be_over(const struct sim_host_log *at)
{
    if (at->now.told_term != 0)
        SIM_FAIL(LEADERSHIP, at->host, "log %u: is not told that term %" PRIu64 " is over",
                 at->number, at->now.told_term);
}

bool sim_leadership_is_held(unsigned log)
{
    SIM_EACH_REPLICA (host)
        if (sim_process_runs(host->now.process) && host->logs[log].now.told_term != 0)
            return true;
    return false;
}

void sim_leadership_restored(unsigned log)
{
    sim_world.was_restored[log] = true;
    for (size_t i = 0; i < told_n; i++)
        if (told[i].log == log)
            told[i].term = 0; /* with a clock that is behind, it may come again */
}
