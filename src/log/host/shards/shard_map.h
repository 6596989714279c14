/* SPDX-License-Identifier: MIT */
/*
 * Where the shards of a log are now. The peers file says only where they should be.
 *
 * Each replica tells all others which shards it holds and leads, in a ShardReport: after a change,
 * and periodically. The map is a hint, and may be out of date. It routes calls, decides when to
 * join a shard, feeds the status, and can delay a restore; but no vote and no deletion rests on it.
 *
 * The map also decides whether this replica is ready. A shard *works* at a replica if that replica
 * votes in it, and would be ready if the shard were a plain log (log/protocols/health.h).
 *
 *   1. After startup, a replica is not ready until each shard that it holds, or that the peers file
 *      places there, works there. This stops a rolling update at the first replica that a release
 *      breaks. Shards that work at no member are excepted, because one lost shard must not keep
 *      all replicas out of service.
 *   2. At all times, a replica is ready only if it can serve or forward its program's calls for
 *      more than half of the shards. A shard that fails here later counts as long as it works at a
 *      replica to which the calls can be forwarded.
 */
#ifndef ZN_LOG_HOST_SHARDS_SHARD_MAP_H
#define ZN_LOG_HOST_SHARDS_SHARD_MAP_H

#include "base/set.h"
#include "mesh/peers/bitmap.h"
#include "zmqnet_raft.h"

struct zn_shard;
struct zn_shards;

/* Updates `own`, `behind` and `notable` after each turn of a shard. */
void zn_shard_map_update(struct zn_shard *shard);
/* Removes a shard that is being freed from `own`, `behind` and `notable`. */
void zn_shard_map_forget(const struct zn_shard *shard);
/* In each turn of the log: combines the reports of all replicas, and judges readiness. */
void zn_shard_map_sum_up(struct zn_shards *shards);
/* Returns the interval between reports while nothing changes. */
uint64_t zn_shard_map_period_us(const struct zn_shards *shards);

/* Returns the shard's leader as a slot of the log's roster, possibly this replica's, or
 * ZN_NO_SLOT. */
int zn_shard_map_leader(const struct zn_shards *shards, uint32_t number);
/* Returns the slot of the replica that is most likely to serve this shard, among those that are up
 * and not in `asked`, or ZN_NO_SLOT. */
int zn_shard_map_next_replica(const struct zn_shards *shards, const char *shard,
                              const struct zn_set *asked);
/* Returns whether the named replica has reported that it holds the shard. */
bool zn_shard_map_is_holder(const struct zn_shard *shard, const char *replica);

/* Returns the shards that wait here to be restored from a backup of their own, not from a
 * directory. */
struct zn_bitmap zn_shard_map_restoring(const struct zn_shards *shards);
/* Returns whether the shard may be restored from a backup. All replicas must run with this peers
 * file, and no listed or dropped replica may have the shard. A directory of backups restores
 * nothing once every shard has had a leader, because the option can then only be left over. If the
 * result is false, *peer is the name of a replica that prevents the restore. */
bool zn_shard_map_allows_restore(const struct zn_shard *shard, const char **peer);

/* Adds the counts of shards to the log's status. Cheap enough for each turn. */
void zn_shard_map_count(const struct zn_shards *shards, struct zmqnet_raft_status *status);
/* For a status request: adds fresh counts, the lists of shard numbers, and the letters that show
 * the map, to the status. */
void zn_shard_map_list(struct zn_shards *shards, struct zmqnet_raft_status *status);

#endif
