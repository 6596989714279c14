/* SPDX-License-Identifier: MIT */
/*
 * Founding a sharded log: one decision for all its shards, so that none is ever founded twice. A
 * single shard cannot decide this: of the replicas that are to keep it, only new machines may be
 * running.
 *
 * It is a two-phase commit among all replicas of the peers file. They keep telling each other their
 * whole state, so a message may be lost or repeated. The rules are ours.
 *
 *   1. The first replica by name is the founder. It begins an attempt when every replica runs with
 *      its peers file and its program, consents, and has not heard of the log. It aborts the
 *      attempt when that ceases to hold, when one of them has another data directory, and at a
 *      restart.
 *   2. A replica that is asked prepares: it stores the first configuration of each shard that the
 *      file places there, and only then its pledge. Prepared shards do not run. So whatever becomes
 *      of the file, the shards begin with the members that all have agreed on.
 *   3. The founder commits when all have pledged: it records that it has heard of the log. The
 *      attempt is the id of the founding from then on.
 *   4. A pledge binds until the founder says that it has aborted, or any replica names a founding.
 *      If that founding is the pledged attempt, the prepared shards run. Otherwise they are
 *      deleted.
 *   5. Any other replica records that it has heard of the log as soon as a peer has, or when it has
 *      a shard that has run, or a backup. It then takes part in no founding, and only joins shards.
 *   6. A replica records that the log has run when it has seen a leader of every shard. While such
 *      a replica is in the peers file, no shard is restored from a directory of backups: the option
 *      can only be left over from an earlier start.
 */
#ifndef ZN_CLUSTER_FOUNDING_H
#define ZN_CLUSTER_FOUNDING_H

#include "base/rand.h"
#include "cluster/bootstrap.h"

/* What a replica keeps on disk. */
struct zn_founding_record {
    bool has_heard, has_run;
    struct zn_pledge pledge; /* with has_heard, `attempt` is the founding's id; 0: unknown */
};

struct zn_founding_peer {
    bool has_reported; /* on its present connection */
    struct zn_founding_report report;
    uint64_t asked_storage_id; /* founder only: the peer's storage id when the attempt began */
};

struct zn_founding {
    /* The driver prepares or deletes shards as `goal` requires, and then makes `goal` durable. */
    struct zn_founding_record goal, durable;
    uint32_t version; /* of the program in the first configurations of `goal` */
    bool has_shards;  /* set by the driver: shards of an earlier attempt still exist */

    /* Constant. */
    uint64_t storage_id;
    bool consents;
    struct zn_program program; /* as announced */

    uint64_t attempt_file_hash; /* at the founder; 0: no attempt is under way */
    struct zn_rand rand;
    struct zn_founding_peer peers[ZN_REPLICAS_MAX];
};

/* The caller has set the constant fields and `durable`. `has_heard`: the replica's files show that
 * the log exists (rule 5). */
void zn_founding_start(struct zn_founding *founding, const struct zn_roster *roster, bool has_heard,
                       uint64_t seed);

/* Rules 1 and 3, in each turn. */
void zn_founding_step(struct zn_founding *founding, const struct zn_roster *roster);

struct zn_founding_report zn_founding_report_for(const struct zn_founding *founding,
                                                 const struct zn_roster *roster, int to);
/* Rules 2, 4 and 5. If `goal` gets a pledge, the driver prepares by the present peers file. */
void zn_founding_receive(struct zn_founding *founding, const struct zn_roster *roster, int from,
                         const struct zn_founding_report *report);

/* What keeps the log from being founded; NONE if it is founded, or is about to be. */
struct zn_obstacle zn_founding_obstacle(const struct zn_founding *founding,
                                        const struct zn_roster *roster);

/* A shard's ids derive from the attempt, so all pledged replicas compute the same ones. Such a
 * member id is lower than any that a replica takes later. */
uint64_t zn_founding_log_id(uint64_t attempt, const char *shard);
uint64_t zn_founding_member_id(uint64_t attempt, const char *shard, const char *replica);
/* The first configuration of a shard. NULL: out of memory. */
struct zn_raft_command *zn_founding_configuration(const struct zn_founding *founding,
                                                  const zmqnet_peers *file, const char *shard);

#endif
