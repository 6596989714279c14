/* SPDX-License-Identifier: MIT */
/*
 * Scrubbing: a pass rereads the manifest, the WAL and the files of each log, bypassing the page
 * cache, in short steps. Without it, faults would pile up until all replicas restart together.
 *
 * Disks decay slowly, and I/O may be rationed, so there is one pass a day. But a file that somebody
 * removes must not go on taking records for so long. A quick check looks at
 * attributes instead of contents, and so can run every few seconds.
 *
 * The loop plans a step, and the thread that also deletes or recycles that file runs it, in the
 * order of its jobs. So a step meets no file that is going away, and no bytes being written.
 */
#ifndef ZN_DISK_FILES_SCRUB_H
#define ZN_DISK_FILES_SCRUB_H

#include "disk/files/wal.h"

#define ZN_SCRUB_STEP_BYTES (256u << 10) /* or one longer batch */

/* All zero: at the beginning of a pass. */
struct zn_scrub {
    /* MANIFEST, SEGMENT; then of each log METADATA, SNAPSHOT, MOVED; SUBDIRECTORY: it is done. */
    enum zn_datafile_kind kind;
    uint64_t number;           /* of the file */
    uint64_t offset;           /* in it */
    struct zn_segment segment; /* as far as it is durable */
    uint64_t last_segment;     /* of this pass, which ends however fast the WAL grows */
};

#define ZN_SCRUB_OF_LOG ((struct zn_scrub){.kind = ZN_DATAFILE_METADATA})

/* Moves on to a file that still exists. False: the WAL is done, and the logs are next. */
bool zn_scrub_plan_wal(struct zn_scrub *scrub, const struct zn_wal *wal);
/* Both verify the next bytes. After an error the same step is due again. */
int zn_scrub_wal_step(struct zn_scrub *scrub, struct zn_datadir *dir, struct zn_fault *fault);
int zn_scrub_log_step(struct zn_scrub *scrub, struct zn_logdir *log, struct zn_fault *fault);
/* Leaves out the rest of the file. */
void zn_scrub_skip(struct zn_scrub *scrub);

/* ---- when ---- */

struct zn_scrub_schedule {
    uint64_t next_step_us;
    uint64_t next_pass_us; /* no pass begins earlier */
    uint64_t begun_us;     /* of the latest pass */
};

/* Whether the caller has to take the next step now. */
bool zn_scrub_take_turn(struct zn_scrub_schedule *schedule, const struct zn_scrub *scrub,
                        uint64_t now_us);
/* Asks for a whole pass, after the one that may be under way. */
static inline void zn_scrub_request(struct zn_scrub_schedule *schedule)
{
    schedule->next_pass_us = 0;
}

/* ---- the quick check ---- */

/* All zero before the first one. */
struct zn_quick_check {
    uint64_t closed_first, closed_end; /* numbers of segments */
    struct zn_open_segment open[2];    /* the newest first; the descriptors stay the loop's */
    size_t open_n;
    struct timespec lock_mtime;
    bool is_lock_touched; /* since the last one: that is how an operator asks for a pass */
};

void zn_quick_check_plan(struct zn_quick_check *check, const struct zn_wal *wal);
/* Both find a file that was removed or emptied, or replaced while it takes records. They return 0
 * or ZMQNET_EPROTO: I/O errors are left to those who read and write. */
int zn_quick_check_wal(struct zn_quick_check *check, const struct zn_datadir *dir,
                       struct zn_fault *fault);
/* damaged_moved: the files of moved records up to this number are known to be damaged. */
int zn_quick_check_log(const struct zn_logdir *log, uint64_t damaged_moved, struct zn_fault *fault);

#endif
