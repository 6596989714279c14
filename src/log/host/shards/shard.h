/* SPDX-License-Identifier: MIT */
/*
 * One shard at this replica: a group that may be created and deleted while the loop runs. This
 * module contains everything that distinguishes the group of a shard from the group of a plain log.
 */
#ifndef ZN_LOG_HOST_SHARDS_SHARD_H
#define ZN_LOG_HOST_SHARDS_SHARD_H

#include "zmqnet_raft.h"

struct zn_shard;
struct zn_shards;

/* At startup: opens a shard that the data directory has, or that is restored from `backup`, which
 * may be NULL. Blocks. Returns 0, or the code of `diag`. */
int zn_shard_open(struct zn_shards *shards, uint32_t number, const char *backup,
                  struct zmqnet_diag *diag);
/* In the loop: creates a shard that is to join an existing log. Does nothing if memory is short. */
void zn_shard_join(struct zn_shards *shards, uint32_t number);
/* Like zn_shard_join(), but prepares the shard for the bootstrap attempt for which this replica
 * wants to vote. */
void zn_shard_prepare(struct zn_shards *shards, uint32_t number);

/* Stops the shard at once, unless it is ending already. Later turns delete its files. */
void zn_shard_delete(struct zn_shard *shard);
/* At startup, for a shard whose deletion was interrupted: makes the program open the state and
 * delete it. Blocks. Returns 0, or the code of `diag`. */
int zn_shard_drop_leftover_state(struct zn_shards *shards, uint32_t number,
                                 struct zmqnet_diag *diag);

/* Passes the generation of this copy of the shard to generations.h. */
void zn_shard_share_generation(const struct zn_shard *shard);
/* Updates the shard map and the table of generations from the shard's group, or frees the shard if
 * the group has ended. Call it after each turn of the group. */
void zn_shard_follow_group(struct zn_shard *shard);
/* Closes and frees the shard when the loop has ended, or has never run. Blocks. */
void zn_shard_release(struct zn_shard *shard);

#endif
