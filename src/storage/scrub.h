/* SPDX-License-Identifier: MIT */
/*
 * Scrubbing: a pass rereads the manifest, the snapshot and the WAL, bypassing the page cache, in
 * short steps. Without it, faults would pile up unseen until all replicas restart together.
 *
 * The loop plans a step, and the thread that also deletes and recycles files runs it, in the order
 * of its jobs. So a step never meets a file that is going away, nor bytes that are being written.
 */
#ifndef ZN_STORAGE_SCRUB_H
#define ZN_STORAGE_SCRUB_H

#include "storage/wal.h"

#define ZN_SCRUB_STEP_BYTES (256u << 10) /* or one longer record */

/* All zero: at the beginning of a pass. */
struct zn_scrub {
    enum zn_datafile_kind kind; /* MANIFEST, SNAPSHOT, SEGMENT, in this order */
    uint64_t number;            /* of the file */
    uint64_t offset;            /* in it */
    struct zn_segment segment;  /* as far as it is durable */
    uint64_t last_segment;      /* of this pass, which ends however fast the WAL grows */
};

/* Moves on to a file that still exists. False: the pass is over, and the next one can begin. */
bool zn_scrub_plan(struct zn_scrub *scrub, const struct zn_wal *wal, uint64_t snapshot_index);
/* Verifies the next bytes. After an error the same step is due again. */
int zn_scrub_step(struct zn_scrub *scrub, struct zn_datadir *dir, struct zn_fault *fault);
/* Leaves out the rest of the file. */
void zn_scrub_skip(struct zn_scrub *scrub);

#endif
