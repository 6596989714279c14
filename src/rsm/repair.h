/* SPDX-License-Identifier: MIT */
/*
 * Finds bad files while the replica runs (scrubbing), and repairs them.
 *
 * Its memory still has all that the files should have. So it needs no other replica and keeps its
 * member id: it writes the contents anew, and the bad file stays until they are durable.
 *
 *   manifest   is written again.
 *   snapshot   is replaced by another one of the state.
 *   segment    takes no more records. A record in a later one has term and vote, and a snapshot
 *              has the entries before that record, once they are committed. A replica that has
 *              left the log hears of no further commit, and writes those entries again instead.
 */
#ifndef ZN_RSM_REPAIR_H
#define ZN_RSM_REPAIR_H

#include "rsm/worker.h"
#include "storage/scrub.h"

struct zmqnet_raft;

struct zn_repair {
    struct zn_job job; /* a step of the scrubber, or a checkpoint; owns the next three structs */
    struct zn_scrub scrub;
    struct zn_light_scrub light_scrub;
    struct zn_checkpoint checkpoint; /* all zero: there is no WAL */
    bool rewrites_manifest;          /* even if the checkpoint has not moved */
    bool is_busy;                    /* the job runs */
    bool has_checkpoint_failed;      /* and that was reported */
    bool has_bad_backup;             /* likewise: the copy that a restore has made */
    bool has_scrubbed;               /* the first pass is over */
    struct zn_scrub_schedule schedule;
    uint64_t next_light_scrub_us; /* 0: before the first tick */
    uint64_t next_checkpoint_us;
    uint64_t next_wal_repair_us;
};

/* Also without a Raft instance: a replica that keeps no log, or none yet, has a manifest. */
void zn_repair_tick(struct zmqnet_raft *group);

#endif
