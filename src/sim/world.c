/* SPDX-License-Identifier: MIT */
#include "sim/world.h"

#include <assert.h>
#include <string.h>

#include "base/limits.h"
#include "base/names.h"
#include "mesh/peers/managed.h"
#include "mesh/peers/placement.h"

#define SHARDED_LOG "list"

struct sim_world sim_world;

static char log_names[SIM_LOGS_MAX][ZN_NAME_MAX + 1] = {
    "", "second", "third", "fourth", "fifth", "sixth", "seventh",
};

static struct sim_machine *machine_new(const char *name, const struct sim_plan *plan)
{
    uint32_t drift_permille = 10 * plan->drift_percent;
    const struct sim_hardware hardware = {
        .clock_permille = 1000 - drift_permille + sim_random_below(2 * drift_permille + 1),
        .preempt_one_in = plan->preempt_one_in,
        .latency_us = plan->latency_us,
        .link_kib_s = plan->link_kib_s,
        .socket_bytes = plan->socket_bytes,
        .sync_us = plan->sync_us,
        .memory_bytes = UINT64_C(8) << 30,
        .disk_bytes = (uint64_t)plan->disk_mib << 20,
        .disk_fills = plan->disk_fills,
        .ack_delay_ms = plan->ack_delay_ms,
        .short_io = plan->short_io,
        .direct_io = plan->direct_io,
        .direct_io_fails = plan->direct_io_fails,
        .uring = plan->uring,
        .is_overlay = plan->overlay,
        .mount_point = plan->mounted_logs ? SIM_MACHINE_DIR "/" ZN_MACHINE_LOGS : nullptr,
    };
    return sim_machine_new(name, &hardware);
}

void sim_world_open(const struct sim_plan *plan)
{
    sim_world.plan = plan;
    sim_world.version_max = 1;
    for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
        struct sim_host *host = &sim_world.hosts[i];
        host->name = sim_target_names[i];
        host->number = i;
        host->version = 1;
        host->announced_version = 1;
        host->is_replica = i < SIM_REPLICAS_MAX;
        host->machine = machine_new(host->name, plan);
        if (plan->small_machines >> i & 1)
            host->machine->hardware.memory_bytes = UINT64_C(256) << 20;
        for (unsigned log = 0; log < SIM_LOGS_MAX; log++)
            host->logs[log] = (struct sim_host_log){.host = host, .number = log};
    }
    sim_world.console = machine_new("operator", plan);
    if (plan->service_open)
        stpcpy(log_names[0], "first"); /* a service has a name */
    if (sim_is_managed())
        stpcpy(log_names[SIM_SYSTEM_LOG], ZN_SYSTEM_LOG);
    if (!sim_is_sharded())
        return;
    for (unsigned log = 0; log < plan->logs; log++)
        zn_shard_name_write(log_names[log], SHARDED_LOG, log, plan->logs);
    stpcpy(log_names[plan->logs], SHARDED_LOG);
}

struct sim_host *sim_host_named(const char *name)
{
    struct sim_host *host = sim_world.hosts;
    while (strcmp(host->name, name) != 0) {
        host++;
        assert(host < sim_world.hosts + SIM_HOSTS_MAX);
    }
    return host;
}

struct sim_host *sim_host_of_target(unsigned target)
{
    if (target < SIM_HOSTS_MAX)
        return &sim_world.hosts[target];
    struct sim_host *found = NULL;
    uint64_t term = 0;
    SIM_EACH_REPLICA (host) {
        if (target == SIM_TARGET_LEADER && sim_process_runs(host->now.process) &&
            host->logs[0].leads_term > term) {
            found = host;
            term = host->logs[0].leads_term;
        }
    }
    while (!found) {
        struct sim_host *host = &sim_world.hosts[sim_random_below(SIM_REPLICAS_MAX)];
        if (host->listing.listed)
            found = host;
    }
    return found;
}

struct sim_cluster sim_world_cluster(void)
{
    struct sim_cluster cluster = {
        .plan = sim_world.plan,
        .is_built_in = sim_world.subject->is_built_in,
        .releases = sim_world.subject->releases,
        .release = sim_world.version_max,
    };
    SIM_EACH_HOST (host)
        cluster.hosts[host->number] = (struct sim_cluster_host){
            host->listing.listed, sim_host_was_listed(host), host->listing.role};
    return cluster;
}

unsigned sim_count_role(enum zmqnet_role role)
{
    const struct sim_cluster cluster = sim_world_cluster();
    return sim_rules_count(&cluster, role);
}

unsigned sim_count_log_members(void)
{
    const struct sim_cluster cluster = sim_world_cluster();
    return sim_rules_count_log_members(&cluster);
}

void sim_aim_fault(const struct sim_step *step, uint64_t delay_us)
{
    sim_world.aimed_fault.step = *step;
    sim_event_set(&sim_world.aimed_fault.event, sim_now_us() + delay_us);
}

void sim_aim_kill(const struct sim_host *host)
{
    const struct sim_step kill = {
        .action = SIM_DO_KILL, .target = host->number, .role = ZMQNET_ROLE_MEMBER};
    sim_aim_fault(&kill, 0);
}

const char *sim_log_name(unsigned log) { return log_names[log]; }

unsigned sim_log_named(const char *name)
{
    unsigned log = 0;
    while (strcmp(log_names[log], name) != 0) {
        log++;
        assert(log < SIM_LOGS_MAX);
    }
    return log;
}

struct sim_host *sim_keeper_of(unsigned log, const struct sim_host *host)
{
    while (!sim_log_is_kept(&host->logs[log]))
        host = sim_host_of_target(SIM_TARGET_ALL);
    return &sim_world.hosts[host->number];
}

zmqnet_raft *sim_log_hold(struct sim_host_log *at)
{
    at->now.users_n += at->raft != NULL;
    return at->raft;
}

void sim_log_let_go(struct sim_host_log *at)
{
    assert(at->now.users_n > 0);
    at->now.users_n--;
}
