/* SPDX-License-Identifier: MIT */
/*
 * A sharded log at one replica. Its handle is a group without a state or a Raft instance, the
 * parent, and each shard here is a group of its own (shard.h). The parent forwards the calls for
 * shards that are elsewhere.
 *
 *   1. The shards are founded together, once (cluster/founding.h).
 *   2. The replica asks for each shard that its peers file places here, once that has a leader:
 *      ZN_SHARD_JOINS_MAX at a time, and degraded ones first. The leader then changes the members
 *      as for any log (cluster/membership.h).
 *   3. It deletes a shard when its file places that elsewhere, and the leader says that a
 *      configuration without it is committed. That leader has to be as up to date as this replica:
 *      an earlier one might not know that the replica has rejoined.
 *   4. A new file may drop all members of a shard, and a new machine would not know them. So the
 *      replicas that know the dropped members advertise them, while one of their shards is moving
 *      or has no other holder. A new file must therefore keep a machine that has heard of the log.
 */
#ifndef ZN_LOG_SHARDS_H
#define ZN_LOG_SHARDS_H

#include "cluster/contact.h"
#include "cluster/founding.h"
#include "group/quiescence.h"
#include "log/shard_map.h"

struct zn_unlisted_holder {
    struct zn_contact contact;
    uint64_t advertised_until_us; /* until then this replica advertises it */
    uint64_t until_us;            /* until then it is kept, whoever has advertised it */
};

struct zn_shards {
    uint32_t n;               /* constant */
    struct zn_bitmap numbers; /* 0..n-1 */
    struct zn_bitmap placed;  /* the shards that the peers file places here */
    uint64_t placed_hash;     /* the hash of that file */
    struct zn_bitmap hosted;  /* those in `at` */
    struct zmqnet_raft *at[ZN_SHARDS_MAX];

    struct zn_founding founding;
    uint64_t prepared_attempt; /* for which all shards without data were made; 0: for none */
    bool is_saving;
    struct zn_founding_record saving;
    struct zn_obstacle obstacle;
    uint64_t obstacle_us; /* when to report the obstacle; UINT64_MAX: already reported */
    bool has_reported_mismatch, has_reported_leftover;
    bool restores_all; /* the option `restore` is a directory */
    uint64_t next_restore_check_us;

    struct zn_shard_map map;
    struct zn_heartbeats heartbeats[ZN_REPLICAS_MAX]; /* by slot */
    struct zn_unlisted_holder unlisted[ZN_SHARD_UNLISTED_MAX];
    int unlisted_n;

    uint64_t next_tick_us, next_report_us, next_removal_us;
    bool is_closing;
};

/* After zn_group_open_files(): checks the metadata against the peers file, and allocates
 * group->shards if the log is sharded. Returns 0, or the code of `diag`. */
int zn_shards_init(struct zmqnet_raft *group, struct zmqnet_diag *diag);
/* Once the parent is among the node's groups: opens its shards. `restore` as in the options.
 * Blocks. Returns 0, or the code of `diag`; then close the parent. */
int zn_shards_open(struct zmqnet_raft *parent, const char *restore, struct zmqnet_diag *diag);
/* Before the parent is released: closes the shards that the loop has not. Blocks. */
void zn_shards_release(struct zmqnet_raft *parent);

/* For any group that the program has opened. Returns 0, or ZMQNET_ECONFIG if the file has another
 * number of shards for it, or breaks rule 4 and is not forced. */
int zn_shards_check_file(const struct zmqnet_raft *group, const zmqnet_peers *file, bool is_forced,
                         struct zmqnet_diag *diag);

/* In place of zn_driver_receive() and zn_driver_turn(). */
void zn_shards_receive(struct zmqnet_raft *parent, int peer, uint64_t incarnation,
                       const struct zn_cluster_header *header, struct zn_reader body);
void zn_shards_turn(struct zmqnet_raft *parent);

#endif
