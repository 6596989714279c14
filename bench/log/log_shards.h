/* SPDX-License-Identifier: MIT */
/* The sharded log of log_shards.c and log_shards_sim.c. The state of a shard counts its entries. */
#ifndef BENCH_LOG_SHARDS_H
#define BENCH_LOG_SHARDS_H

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

#endif
