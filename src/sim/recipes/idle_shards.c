/* SPDX-License-Identifier: MIT */
/* What docs/guides/sharding.md promises about idle shards, and about shards that hang. */
#include <string.h>

#include "base/units.h"
#include "mesh/loop/module.h"
#include "raft/limits.h"
#include "raft/raft.h"
#include "sim/availability.h"
#include "sim/nemesis.h"
#include "sim/recipes/recipes.h"
#include "sim/verdict.h"
#include "sim/workload.h"

#define QUIET_US ZN_SECOND
#define STEP_DOWN_SLACK_US (4 * ZN_RAFT_HEARTBEAT_US) /* beyond the timeout of CheckQuorum */
#define FAILOVER_TIMEOUTS 10                          /* enough for several split votes */
#define TRANSFER_US ZN_RAFT_ELECTION_US
#define POLL_US (10 * ZN_MS)

/* ---- idle shards ---- */

static const struct sim_host_log *find_busy(void)
{
    SIM_EACH_REPLICA (host)
        for (const struct sim_host_log *at = host->logs; at < host->logs + sim_world.plan->logs;
             at++)
            if (at->is_placed && sim_verdict_replica(at)->seen_us + QUIET_US > sim_now_us())
                return at;
    return NULL;
}

static bool leads(const struct sim_host_log *at)
{
    return at->is_placed && strcmp(sim_verdict_replica(at)->state, "leader") == 0;
}

static unsigned count_members(unsigned log)
{
    unsigned n = 0;
    SIM_EACH_REPLICA (host)
        n += host->logs[log].is_placed;
    return n;
}

static bool is_led(unsigned log)
{
    SIM_EACH_REPLICA (host)
        if (leads(&host->logs[log]))
            return true;
    return false;
}

static uint64_t on_slowest_clock(uint64_t duration_us)
{
    return duration_us * 100 / (100 - sim_world.plan->drift_percent) +
           4 * sim_world.plan->latency_us;
}

/* Raft adds four round trips to its timeout. The estimate of a round trip stays high for a while
 * after a fault has delayed the network. */
static uint64_t longest_election_timeout_us(void)
{
    uint64_t rtt_us = 0;
    SIM_EACH_REPLICA (host) {
        const zmqnet_node *node = sim_process_runs(host->now.process) ? host->now.node : NULL;
        SIM_EACH_REPLICA (peer)
            if (node && host->listing.listed && peer->listing.listed && peer != host)
                rtt_us = sim_max(rtt_us, zn_node_rtt_us(node, zn_node_find(node, peer->name)));
    }
    return ZN_RAFT_ELECTION_US + 4 * rtt_us;
}

/* A new leader may be transferring leadership to the preferred member just then. So a shard may
 * lack a leader at the deadline if it has one both before and after, at most TRANSFER_US apart. */
static void check_leaders_at(uint64_t deadline_us)
{
    uint64_t led_us[SIM_LOGS_MAX] = {0};
    for (bool is_done = false; !is_done;) {
        sim_sleep(POLL_US);
        is_done = true;
        for (unsigned log = 0; log < sim_world.plan->logs; log++) {
            if (count_members(log) < 3 || led_us[log] >= deadline_us)
                continue;
            is_done = false;
            uint64_t due_us = sim_max(deadline_us, led_us[log] + on_slowest_clock(TRANSFER_US));
            if (is_led(log))
                led_us[log] = sim_now_us();
            else if (sim_now_us() >= due_us)
                SIM_FAIL(LIVENESS, NULL, "log %u: is idle, and gets no new leader", log);
        }
    }
}

/* Shards without calls take no steps, and they fail over in time when this replica is cut off.
 * The nemesis must be suspended. */
void sim_recipe_idle_failover(const struct sim_host *host)
{
    struct sim_wait wait = sim_wait_for(NULL);
    sim_workload_end_probes();
    sim_availability_set_load(SIM_LOAD_NO_CALLS);
    for (const struct sim_host_log *at; (at = find_busy()) != NULL;) {
        wait.host = at->host;
        sim_keep_waiting(&wait, "log %u: is idle, and does not quiesce", at->number);
    }

    uint64_t timeout_us = longest_election_timeout_us();
    uint64_t failover_us = on_slowest_clock(FAILOVER_TIMEOUTS * timeout_us);
    sim_nemesis_strike_now(&(struct sim_step){.action = SIM_DO_PARTITION,
                                              .target = host->number,
                                              .for_ms = (uint32_t)(2 * failover_us / ZN_MS),
                                              .role = ZMQNET_ROLE_MEMBER});
    sim_sleep(on_slowest_clock(timeout_us + STEP_DOWN_SLACK_US));
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        if (leads(&host->logs[log]) && count_members(log) > 1)
            SIM_FAIL(LEADERSHIP, host, "log %u: is cut off while idle, and goes on leading", log);
    check_leaders_at(sim_now_us() + failover_us);
    sim_availability_set_load(SIM_LOAD_FULL);
    sim_nemesis_suspend(); /* ends the partition */
}

/* ---- shards that hang ---- */

/* One shard serves while the callbacks of all other shards hang. The nemesis must be suspended. */
void sim_recipe_hang_other_shards(void)
{
    unsigned last = sim_world.plan->logs - 1;
    sim_world.spares_last_log = true;
    sim_nemesis_strike_now(&(struct sim_step){.action = SIM_DO_HUNG_CALLBACKS,
                                              .target = SIM_TARGET_ALL,
                                              .for_ms = SIM_HUNG_SHARDS_MS,
                                              .role = ZMQNET_ROLE_MEMBER});
    sim_workload_probe(); /* which gives each shard a callback to hang in */
    sim_sleep(SIM_HUNG_SHARDS_MS / 4 * ZN_MS);
    sim_workload_probe();
    sim_sleep(SIM_HUNG_SHARDS_MS / 2 * ZN_MS);
    SIM_EACH_HOST (host) {
        const char *kind = host->listing.listed ? sim_workload_unproved(&host->logs[last]) : NULL;
        if (kind)
            SIM_FAIL(LIVENESS, host, "log %u: no %s succeeds while other shards hang", last, kind);
    }
    sim_workload_end_probes();
    sim_sleep(SIM_HUNG_SHARDS_MS / 4 * ZN_MS);
    sim_world.spares_last_log = false;
}
