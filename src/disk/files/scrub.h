/* SPDX-License-Identifier: MIT */
/*
 * Scrubbing: a pass rereads the manifest, the WAL and the files of each log, bypassing the page
 * cache, in short steps. Without it, faults would pile up until all replicas restart together.
 *
 * Disks decay slowly, and I/O may be rationed, so there is one pass a day. But a file that somebody
 * removes must not keep receiving records for a whole day. A quick check looks at attributes
 * instead of contents, and so can run every few seconds.
 *
 * The loop plans a step, and the thread that also deletes or recycles that file runs it, in the
 * order of its jobs. So a step never reads a file that is being deleted, or bytes that are being
 * written.
 */
#ifndef ZN_DISK_FILES_SCRUB_H
#define ZN_DISK_FILES_SCRUB_H

#include "disk/files/wal.h"

/* One step verifies this many bytes, or one batch if that batch is longer. */
#define ZN_SCRUB_STEP_BYTES (256u << 10)

/* The position of a scrub pass. All zero is the start of a pass. */
struct zn_scrub {
    /* The kind of file being verified. The order is MANIFEST and SEGMENT, and then METADATA,
     * SNAPSHOT and MOVED for each log. SUBDIRECTORY means that the log is done. */
    enum zn_datafile_kind kind;
    uint64_t number;           /* the number in the name of the file being verified */
    uint64_t offset;           /* the position in the file */
    struct zn_segment segment; /* the durable part of the segment being verified */
    /* The pass stops at this segment, so that it ends however fast the WAL grows. */
    uint64_t last_segment;
};

#define ZN_SCRUB_OF_LOG ((struct zn_scrub){.kind = ZN_DATAFILE_METADATA})

/* Advances to a file that still exists. Returns false if the WAL is done, and the logs are next. */
bool zn_scrub_plan_wal(struct zn_scrub *scrub, const struct zn_wal *wal);
/* These functions run one step of a scrub pass, over the WAL or over one log. A step verifies the
 * next bytes of the current file. After an error, the position in `scrub` is unchanged. */
int zn_scrub_wal_step(struct zn_scrub *scrub, struct zn_datadir *dir, struct zn_fault *fault);
int zn_scrub_log_step(struct zn_scrub *scrub, struct zn_logdir *log, struct zn_fault *fault);
/* Skips the rest of the current file. */
void zn_scrub_skip(struct zn_scrub *scrub);

/* ---- scheduling ---- */

struct zn_scrub_schedule {
    uint64_t next_step_us;
    uint64_t next_pass_us; /* no pass begins earlier */
    uint64_t begun_us;     /* when the latest pass started */
};

/* Whether the next step of a scrub pass is due, in which case the caller must run it now. */
bool zn_scrub_take_turn(struct zn_scrub_schedule *schedule, const struct zn_scrub *scrub,
                        uint64_t now_us);
/* Asks for a whole pass, after the one that may be under way. */
static inline void zn_scrub_request(struct zn_scrub_schedule *schedule)
{
    schedule->next_pass_us = 0;
}

/* ---- the quick check ---- */

/* The state of the WAL's quick check. All zero before the first check. */
struct zn_quick_check {
    uint64_t closed_first, closed_end; /* the range of numbers of the closed segments */
    /* The WAL's open segments, newest first. The event loop still owns their descriptors. */
    struct zn_open_segment open[2];
    size_t open_n;
    struct timespec lock_mtime;
    /* The lock file was touched since the last check, which is how an operator requests a pass. */
    bool is_lock_touched;
};

void zn_quick_check_plan(struct zn_quick_check *check, const struct zn_wal *wal);
/* The quick checks of the WAL and of a log detect a file that was removed or emptied, or that was
 * replaced while it receives records. They return 0 or ZMQNET_EPROTO, and leave I/O errors to the
 * code that reads and writes the files. */
int zn_quick_check_wal(struct zn_quick_check *check, const struct zn_datadir *dir,
                       struct zn_fault *fault);
/* The quick check of one log, with the same results as zn_quick_check_wal(). The files of moved
 * records up to the number `damaged_moved` are already known to be damaged. */
int zn_quick_check_log(const struct zn_logdir *log, uint64_t damaged_moved, struct zn_fault *fault);

#endif
