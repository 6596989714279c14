/* SPDX-License-Identifier: MIT */
/*
 * What a replica stores about the bootstrap of a log. cluster/bootstrap.h and cluster/identity.h
 * have the rules, and storage/metadata.h stores the record.
 */
#ifndef ZN_BASE_BOOTSTRAP_RECORD_H
#define ZN_BASE_BOOTSTRAP_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#define ZN_GENERATION_MAX (UINT64_C(1) << 62)

/* The backup id of a shard that the operator restarts without a backup. That is a restore of an
 * empty state, and follows the same rules. The id of a real backup is always odd. */
#define ZN_EMPTY_BACKUP_ID 2

/* All Raft groups of a log carry its identity. */
struct zn_identity {
    uint64_t log_id;    /* random; 0: the replica belongs to no log yet */
    uint64_t source_id; /* of the log whose backup was restored; 0: none, or unknown */
    /* Of one shard. Each restore of the shard raises it. It is 0 for anything but a restored
     * shard. */
    uint64_t generation;
};

/* A prepare vote in a two-phase commit. All zero: the replica has not voted. */
struct zn_prepare_vote {
    uint64_t coordinator; /* the hash of its name */
    uint64_t attempt;     /* random; the coordinator draws a new one for each attempt */
};

struct zn_bootstrap_record {
    struct zn_identity identity;
    uint64_t backup_id;          /* of the backup from which the log started; 0: none */
    struct zn_prepare_vote vote; /* all zero once the log id is known */
    bool log_exists;             /* there is evidence of a log, even if its id is unknown */
    bool has_run;                /* of a sharded log: each of its shards has had a leader */
    bool has_yielded;            /* this copy has yielded to another log or generation */
};

#endif
