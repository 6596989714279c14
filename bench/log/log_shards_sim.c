/* SPDX-License-Identifier: MIT */
/*
 * What the busiest replica does for each commit of a sharded log, on simulated machines:
 *
 *     log_shards_sim REPLICAS SHARDS
 *
 * One client appends at a fixed rate, with keys that all differ. Prints a line of JSON with the entries
 * that the replica has applied, and the bytes that it has sent or received, and written.
 */
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/units.h"
#include "log_shards.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/memory.h"
#include "sim/world.h"

#define PEERS_PATH "/etc/peers.json"
#define REPLICAS_MAX (SIM_MACHINES_MAX - 1)
#define BODY_BYTES 256
#define APPENDS_PER_MS 4
#define SETTLE_US (15 * ZN_SECOND) /* until each shard has its preferred leader */
#define WARMUP_MS 2000
#define MEASURE_MS 5000

static struct replica {
    char name[8];
    struct sim_machine *machine;
    struct shard_counts counts;
} replicas[REPLICAS_MAX];
static unsigned replicas_n, shards_n;
static uint64_t commits_n;

struct work {
    uint64_t entries, network_bytes, disk_bytes;
};

static struct work work_of(const struct replica *replica)
{
    struct work work = {0, replica->machine->network_bytes, replica->machine->written_bytes};
    for (unsigned i = 0; i < shards_n; i++)
        work.entries += replica->counts.of[i][0];
    return work;
}

static void *replica_main(void *arg)
{
    struct replica *replica = arg;
    shards_start(PEERS_PATH, replica->name, "/data/log", &replica->counts);
    sim_wait(NULL, SIM_NEVER);
    return NULL;
}

static void done(const zmqnet_result *result, void *arg)
{
    (void)arg;
    if (result->status != 0)
        log_fail("an append", zmqnet_error_text(result->status));
    commits_n++;
}

static void append_for(zmqnet_node *node, unsigned ms)
{
    static const char body[BODY_BYTES];
    static uint64_t key;
    const struct zmqnet_raft_call call = {.key = &key, .key_bytes = sizeof key};
    for (unsigned i = 0; i < ms * APPENDS_PER_MS; i++, key++) {
        int rc = zmqnet_raft_submit_async(node, SHARDED_LOG, body, sizeof body, &call, done, NULL);
        if (rc != 0)
            log_fail("an append", zmqnet_error_text(rc));
        sim_sleep(ZN_MS / APPENDS_PER_MS);
    }
}

static void *client_main(void *unused)
{
    struct work before[REPLICAS_MAX];
    struct work most = {0};
    (void)unused;
    zmqnet_node *node = shards_start(PEERS_PATH, NULL, NULL, NULL);
    sim_sleep(SETTLE_US);
    append_for(node, WARMUP_MS);
    commits_n = 0;
    for (unsigned i = 0; i < replicas_n; i++)
        before[i] = work_of(&replicas[i]);
    append_for(node, MEASURE_MS);
    for (unsigned i = 0; i < replicas_n; i++) {
        const struct work after = work_of(&replicas[i]);
        most.entries = sim_max(most.entries, after.entries - before[i].entries);
        most.network_bytes =
            sim_max(most.network_bytes, after.network_bytes - before[i].network_bytes);
        most.disk_bytes = sim_max(most.disk_bytes, after.disk_bytes - before[i].disk_bytes);
    }
    double n = (double)commits_n;
    printf("{\"entries\":%.3f,\"network_bytes\":%.0f,\"disk_bytes\":%.0f}\n",
           (double)most.entries / n, (double)most.network_bytes / n, (double)most.disk_bytes / n);
    fflush(stdout);
    _exit(0);
}

static struct sim_machine *machine_new(const char *name)
{
    static const struct sim_hardware hardware = {
        .clock_permille = 1000,
        .latency_us = 200,
        .link_kib_s = 1000000,
        .socket_bytes = 1 << 20,
        .sync_us = 500,
        .memory_bytes = UINT64_C(8) << 30,
        .disk_bytes = UINT64_C(256) << 20,
    };
    char text[64 * REPLICAS_MAX + 128] = "{\"replicas\":[";
    char *at = text + strlen(text);
    for (unsigned i = 0; i < replicas_n; i++)
        at += snprintf(at, 64, "%s{\"name\":\"r%u\",\"address\":\"10.0.0.%u:3264\"}", i ? "," : "",
                       i + 1, i + 1);
    snprintf(at, 100, "],\"logs\":[{\"name\":\"" SHARDED_LOG "\",\"shards\":%u}]}", shards_n);
    struct sim_machine *machine = sim_machine_new(name, &hardware);
    sim_file_write(sim_disk_replace(machine->disk, PEERS_PATH, false), text, strlen(text), 0);
    return machine;
}

int main(int argc, char **argv)
{
    static struct sim_plan plan;             /* the limits of production */
    static const struct sim_subject subject; /* the hooks of the simulator read it */
    if (argc != 3)
        return 2;
    replicas_n = log_number(argv[1]);
    shards_n = log_number(argv[2]);
    if (replicas_n == 0 || replicas_n > REPLICAS_MAX || shards_n == 0 || shards_n > ZN_SHARDS_MAX)
        return 2;
    sim_plan_init(&plan);
    sim_world.plan = &plan;
    sim_world.subject = &subject;
    sim_memory_open();
    sim_trace_open(SIM_SILENT);
    sim_events_open(plan.seed);
    for (unsigned i = 0; i < replicas_n; i++) {
        snprintf(replicas[i].name, sizeof replicas[i].name, "r%u", i + 1);
        replicas[i].machine = machine_new(replicas[i].name);
        sim_process_start(replicas[i].machine, replica_main, &replicas[i]);
    }
    sim_process_start(machine_new("client"), client_main, NULL);
    for (;;)
        sim_events_step();
}
