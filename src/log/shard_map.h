/* SPDX-License-Identifier: MIT */
/*
 * Where the shards of a log are now. The peers file says only where they should be.
 *
 * Each replica tells all others which shards it holds and leads, in a ShardReport: after a change,
 * and periodically. The map is a hint, and may be out of date. It routes calls, decides when to
 * join a shard, feeds the status, and can delay a restore; but no vote and no deletion rests on it.
 */
#ifndef ZN_LOG_SHARD_MAP_H
#define ZN_LOG_SHARD_MAP_H

#include "base/set.h"
#include "cluster/health.h"
#include "cluster/message.h"

struct zmqnet_raft;

struct zn_shard_sets {
    struct zn_bitmap of[ZN_SHARD_SETS];
};

struct zn_shard_map {
    struct zn_shard_sets own;
    struct zn_bitmap behind; /* held here, and not ready */
    bool has_changed;        /* `own`, since the last report */

    /* By the slots of the parent's roster. */
    struct zn_shard_view {
        struct zn_shard_sets sets;
        /* The shards that any peers file has placed at the peer since this replica has started.
         * Until the peer reports, it may have any of them. */
        struct zn_bitmap ever_placed;
        uint64_t reported_us; /* when its last report came; 0: never */
        bool is_current;      /* the peer is up, and its last report is recent */
    } peers[ZN_REPLICAS_MAX];

    /* As of zn_shard_map_sum_up(). */
    struct zn_shard_sets all;              /* of this replica, and of the peers that are current */
    struct zn_bitmap without_listed_voter; /* no replica of the peers file is a confirmed voter */
    bool knows_all_holders;                /* every replica of the peers file has reported */
    enum zn_unready readiness;
    /* Until then, a starting replica is unready if any shard has no leader. */
    uint64_t grace_end_us;

    char lists[3][ZN_NAME_LIST_MAX + 1]; /* the last status points into these */
};

/* Updates `own` and `behind` after each turn of a shard. */
void zn_shard_map_update(const struct zmqnet_raft *shard);
/* Removes a shard that is being freed from `own` and `behind`. */
void zn_shard_map_forget(const struct zmqnet_raft *shard);
/* In each turn of the parent: combines the reports of all replicas, and judges readiness. */
void zn_shard_map_sum_up(struct zmqnet_raft *parent);
/* The interval between reports while nothing changes. */
uint64_t zn_shard_map_period_us(const struct zmqnet_raft *parent);

/* The shard's leader as a slot of the parent's roster, possibly this replica's; or ZN_NO_SLOT. */
int zn_shard_map_leader(const struct zmqnet_raft *parent, uint32_t number);
/* The slot of the replica that is most likely to serve this shard, among those that are up and not
 * in `asked`; or ZN_NO_SLOT. */
int zn_shard_map_next_replica(const struct zmqnet_raft *parent, const char *shard,
                              const struct zn_set *asked);
/* Whether the replica in this slot of the shard's roster has the shard, or is to have it. */
bool zn_shard_map_concerns(const struct zmqnet_raft *shard, int slot);

/* Whether the shard may begin anew from a backup: all replicas run with this peers file, and
 * neither they nor those that it has dropped have the shard. If not, sets *peer to a name that is
 * in the way. */
bool zn_shard_map_allows_restore(const struct zmqnet_raft *shard, const char **peer);

/* Adds the counts of shards to the parent's status. Cheap enough for each turn. */
void zn_shard_map_count(const struct zmqnet_raft *parent, struct zmqnet_raft_status *status);
/* Adds fresh counts, sums over the shards and lists of shard numbers, for a status request. */
void zn_shard_map_list(struct zmqnet_raft *parent, struct zmqnet_raft_status *status);

#endif
