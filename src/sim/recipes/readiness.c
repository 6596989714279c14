/* SPDX-License-Identifier: MIT */
/*
 * What docs/guides/sharding.md promises about readiness. The other checks only hold a replica to
 * its word while no fault is active, so they would accept a replica that is always ready.
 */
#include "base/units.h"
#include "sim/commands.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"
#include "sim/verdict.h"
#include "sim/workload.h"

/* On any clock, this is longer than a replica takes to notice a failure, and longer than a starting
 * replica waits for shards that work nowhere. */
#define NOTICE_US (20 * ZN_SECOND)
#define POLL_US (100 * ZN_MS)

static bool is_ready(const struct sim_host *host)
{
    return sim_process_runs(host->now.process) && host->logs[sim_world.plan->logs].now.is_ready;
}

/* The members of the shard, apart from `except`, whose program has not refused an entry. */
static unsigned count_intact(unsigned log, const struct sim_host *except)
{
    unsigned n = 0;
    SIM_EACH_REPLICA (host)
        n += host != except && host->logs[log].is_placed && host->logs[log].now.refused_index == 0;
    return n;
}

/* Gives each shard an entry that has not been applied anywhere so far. */
static void append_to_all_shards(void)
{
    sim_workload_probe();
    sim_sleep(SIM_SETTLE_US);
    sim_workload_end_probes();
}

/* Rule 1. The replica returns with a release that cannot apply the entries that it has missed. */
static void roll_out_broken_release(struct sim_host *host)
{
    uint64_t missed_index[SIM_LOGS_MAX] = {0};
    sim_service_stop(host);
    append_to_all_shards();
    SIM_EACH_REPLICA (other)
        for (unsigned log = 0; log < sim_world.plan->logs; log++)
            if (other != host && other->logs[log].is_placed)
                missed_index[log] = sim_max(missed_index[log],
                                            sim_verdict_replica(&other->logs[log])->commit_index);
    host->refuses_until_us = SIM_NEVER;
    sim_service_start(host);
    for (uint64_t end_us = sim_now_us() + NOTICE_US; sim_now_us() < end_us;) {
        sim_sleep(POLL_US);
        for (unsigned log = 0; log < sim_world.plan->logs && is_ready(host); log++) {
            uint64_t refused_index = host->logs[log].now.refused_index;
            bool has_never_worked = refused_index != 0 && refused_index <= missed_index[log];
            if (has_never_worked && count_intact(log, host) >= 2)
                SIM_FAIL(READINESS, host, "log %u: has never worked here, and the replica is ready",
                         log);
        }
    }
    host->refuses_until_us = 0;
}

/* Rule 2. A replica that is cut off can serve only the shards of which it is the sole member. */
static void cut_off(const struct sim_host *host)
{
    unsigned own_n = 0;
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        own_n += count_intact(log, host) == 0;
    sim_nemesis_strike_now(&(struct sim_step){.action = SIM_DO_PARTITION,
                                              .target = host->number,
                                              .for_ms = (uint32_t)(2 * NOTICE_US / ZN_MS),
                                              .role = ZMQNET_ROLE_MEMBER});
    sim_sleep(NOTICE_US);
    if (own_n <= sim_world.plan->logs / 2 && is_ready(host))
        SIM_FAIL(READINESS, host, "is cut off from most shards, and is ready");
}

/* Rule 2. The shards keep their leaders, but no member can apply their entries. */
static void break_all_replicas(void)
{
    SIM_EACH_REPLICA (host)
        host->refuses_until_us = SIM_NEVER;
    append_to_all_shards();
    unsigned intact_n = 0;
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        intact_n += count_intact(log, NULL) > 0;
    sim_sleep(NOTICE_US);
    SIM_EACH_REPLICA (host) {
        if (intact_n <= sim_world.plan->logs / 2 && is_ready(host))
            SIM_FAIL(READINESS, host, "is ready, although only %u shards work anywhere", intact_n);
        host->refuses_until_us = 0;
    }
}

void sim_recipe_break_shards(struct sim_host *host)
{
    sim_wait_for_calm();
    roll_out_broken_release(host);
    sim_wait_for_calm();
    cut_off(host);
    sim_wait_for_calm();
    break_all_replicas();
    sim_nemesis_resume();
}
