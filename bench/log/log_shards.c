/* SPDX-License-Identifier: MIT */
/*
 * A sharded log in which each shard counts its entries:
 *
 *     log_shards PEERS NAME DATA_DIR
 *     log_shards PEERS
 *     log_shards PEERS load OPEN MS
 *
 * The first form is a replica. If the peers file has no shards, its log is a plain one.
 *
 * The second form is a client. For each line of its input, it appends to every shard at once, and prints a line of
 * JSON with the time until all have committed. If the line is a process id, it first kills that process.
 *
 * The third form is a client that keeps OPEN appends in flight for MS, with evenly spread keys, and prints their rate.
 */
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

#include "log.h"
#include "zmqnet_raft.h"

#include "base/limits.h"

#define SHARDED_LOG "bench"

static int shard_apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                       void *count)
{
    (void)entry, (void)reply, (void)reply_bytes;
    *(uint64_t *)count += 1;
    return 0;
}

static int shard_save_begin(void *count)
{
    uint64_t *counts = count;
    counts[1] = counts[0];
    return 0;
}

static int shard_save(FILE *to, void *count)
{
    return fwrite((uint64_t *)count + 1, sizeof(uint64_t), 1, to) == 1 ? 0 : -1;
}

static int shard_load(FILE *from, const struct zmqnet_snapshot *snapshot, void *count)
{
    (void)snapshot;
    return fread(count, sizeof(uint64_t), 1, from) == 1 ? 0 : -1;
}

/* Of each shard: its count, and that which is being saved. */
struct shard_counts {
    uint64_t of[ZN_SHARDS_MAX][2];
};

static int shard_create(const struct zmqnet_shard *shard, void **state, void *arg)
{
    struct shard_counts *counts = arg;
    counts->of[shard->number][0] = 0;
    *state = counts->of[shard->number];
    return 0;
}

static void shard_drop(const struct zmqnet_shard *shard, void *state, void *arg)
{
    (void)shard, (void)state, (void)arg;
}

/* Starts the replica `name`; or a client, if that is NULL. */
static zmqnet_node *shards_start(const char *path, const char *name, const char *data_dir,
                                 struct shard_counts *counts)
{
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers;
    if (zmqnet_peers_load(path, &peers, &diag, 1, NULL) != 0)
        log_fail(path, diag.text);
    bool is_sharded = zmqnet_peers_shards(peers, SHARDED_LOG) > 0;
    const struct zmqnet_options options = {.name = name};
    const struct zmqnet_raft_options log = {
        .name = SHARDED_LOG,
        .data_dir = data_dir,
        .apply = shard_apply,
        .save_begin = shard_save_begin,
        .save = shard_save,
        .load = shard_load,
        .create_shard = is_sharded ? shard_create : NULL,
        .drop_shard = is_sharded ? shard_drop : NULL,
        .arg = is_sharded ? (void *)counts : counts->of[0],
        .clients = true,
    };
    zmqnet_node *node;
    zmqnet_raft *raft;
    if (zmqnet_open(&node, peers, &options, &diag) != 0 ||
        (name && zmqnet_raft_open(&raft, node, &log, &diag) != 0) || zmqnet_start(node) != 0)
        log_fail(path, diag.text);
    zmqnet_peers_free(&peers);
    return node;
}

static zmqnet_node *node;
static sem_t committed;

static void append(void *shard);

static void done(const zmqnet_result *result, void *shard)
{
    if (result->status == 0)
        sem_post(&committed);
    else
        append(shard);
}

static void append(void *shard)
{
    static const char body[LOG_ENTRY_BYTES];
    int rc = zmqnet_raft_submit_async(node, shard, body, sizeof body, NULL, done, shard);
    if (rc != 0)
        log_fail("an append", zmqnet_error_text(rc));
}

static void append_to_all(uint32_t shards)
{
    static char names[ZN_SHARDS_MAX][32];
    for (uint32_t i = 0; i < shards; i++) {
        snprintf(names[i], sizeof names[i], SHARDED_LOG ".%u-of-%u", i, shards);
        append(names[i]);
    }
    for (uint32_t i = 0; i < shards; i++)
        sem_wait(&committed);
}

/* ---- a steady load ---- */

static struct log_load load;
static bool is_sharded;

static void append_next(void);

static void counted(const zmqnet_result *result, void *arg)
{
    (void)arg;
    if (result->status != 0)
        log_fail("an append", zmqnet_error_text(result->status));
    log_committed(&load);
    append_next();
}

static void append_next(void)
{
    static const char body[LOG_ENTRY_BYTES];
    static atomic_uint next_key;
    unsigned key = next_key++;
    const struct zmqnet_raft_call call = {
        .timeout_ms = 20000,
        .key = is_sharded ? &key : NULL,
        .key_bytes = is_sharded ? sizeof key : 0,
    };
    int rc = zmqnet_raft_submit_async(node, SHARDED_LOG, body, sizeof body, &call, counted, NULL);
    if (rc != 0)
        log_fail("an append", zmqnet_error_text(rc));
}

[[noreturn]] static void run_load(uint32_t shards, unsigned open, unsigned ms)
{
    is_sharded = shards > 0;
    /* The client learns the leaders first. */
    if (is_sharded) {
        append_to_all(shards);
    } else {
        append(SHARDED_LOG);
        sem_wait(&committed);
    }
    log_begin(&load, ms);
    for (; open > 0; open--)
        append_next();
    for (;;)
        pause();
}

static void time_append_to_all(uint32_t shards, pid_t victim)
{
    uint64_t begun_us = zn_clock_us();
    if (victim > 0)
        kill(victim, SIGKILL);
    append_to_all(shards);
    printf("{\"seconds\":%.3f}\n", (double)(zn_clock_us() - begun_us) / 1e6);
    fflush(stdout);
}

int main(int argc, char **argv)
{
    static struct shard_counts counts;
    char line[32];
    if (argc != 2 && argc != 4 && argc != 5)
        return 2;
    bool is_replica = argc == 4;
    node = shards_start(argv[1], is_replica ? argv[2] : NULL, is_replica ? argv[3] : NULL, &counts);
    while (is_replica)
        pause();
    uint32_t shards = zmqnet_peers_shards(zmqnet_node_peers(node), SHARDED_LOG);
    sem_init(&committed, 0, 0);
    if (argc == 5)
        run_load(shards, log_number(argv[3]), log_number(argv[4]));
    while (fgets(line, sizeof line, stdin))
        time_append_to_all(shards, (pid_t)strtol(line, NULL, 10));
    _Exit(0);
}
