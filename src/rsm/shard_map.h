/* SPDX-License-Identifier: MIT */
/*
 * Where the shards of a log are now. The peers file says only where they should be.
 *
 * Each replica tells all others what it is to each shard, in a ShardReport: when that has changed,
 * and now and then. The map is a hint, and may be out of date. Calls are routed by it, shards are
 * asked for by it, and the status sums it up; but no vote and no deletion rests on it. It can hold
 * up a restore.
 */
#ifndef ZN_RSM_SHARD_MAP_H
#define ZN_RSM_SHARD_MAP_H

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
        /* By any peers file since this replica has started: what it may have, until it reports. */
        struct zn_bitmap ever_placed;
        uint64_t reported_us; /* 0: it never has */
        bool is_current;      /* it is up, and that was not long ago */
    } peers[ZN_REPLICAS_MAX];

    /* As of zn_shard_map_sum_up(). */
    struct zn_shard_sets all;              /* of this replica, and of the peers that are current */
    struct zn_bitmap without_listed_voter; /* no replica of the peers file is a confirmed voter */
    bool knows_all_holders;                /* each of those has reported */
    enum zn_unready readiness;
    uint64_t grace_end_us; /* until then one shard without a leader keeps it from being ready */

    char lists[3][ZN_NAME_LIST_MAX + 1]; /* for the last status */
};

/* After each turn of a shard; and when it goes. */
void zn_shard_map_update(const struct zmqnet_raft *shard);
void zn_shard_map_forget(const struct zmqnet_raft *shard);
/* In each turn of the parent. */
void zn_shard_map_sum_up(struct zmqnet_raft *parent);
/* Between two reports that say the same. */
uint64_t zn_shard_map_period_us(const struct zmqnet_raft *parent);

/* A slot of the parent's roster, which may be its own; or ZN_NO_SLOT. */
int zn_shard_map_leader(const struct zmqnet_raft *parent, uint32_t number);
/* The same for the likeliest replica to serve this shard, of those that are up and not in
 * `asked`. */
int zn_shard_map_next_replica(const struct zmqnet_raft *parent, const char *shard,
                              const struct zn_set *asked);
/* Whether the replica in this slot of the shard's roster has the shard, or is to have it. */
bool zn_shard_map_concerns(const struct zmqnet_raft *shard, int slot);

/* Whether the shard may begin anew from a backup: all replicas run with this peers file, and
 * neither they nor those that it has dropped have the shard. If not, sets *peer to a name that is
 * in the way. */
bool zn_shard_map_allows_restore(const struct zmqnet_raft *shard, const char **peer);

/* Add to the status of the parent: what is cheap enough for each turn; and the rest. */
void zn_shard_map_count(const struct zmqnet_raft *parent, struct zmqnet_raft_status *status);
void zn_shard_map_list(struct zmqnet_raft *parent, struct zmqnet_raft_status *status);

#endif
