/* SPDX-License-Identifier: MIT */
/*
 * Inside the store; store.h has its rules. Each file calls only files further down; `make tidy`
 * checks the order.
 *
 *   store.c      opens and closes a store; its turn
 *   open.c       from the directory to a WAL that takes records; quarantine
 *   append.c     writes records, and preallocates segments
 *   read.c       entries from the WAL, and chunks of snapshots
 *   snapshots.c  snapshots that are taken, received or loaded; compaction
 *   scrubber.c   rereads all files, a step at a time
 *   manifest.c   what the manifest should say; checkpoints
 *   bad_files.c  which files have turned out corrupt or unreadable
 *   jobs.c       jobs, completions, and the back-off
 *   wal_ring.c   the writes of all stores of a node, batched through io_uring
 *
 * In each file a job is a struct that begins with a struct zn_file_job, and two functions: `run`
 * has the directory and that struct, and `end` has the store, too.
 */
#ifndef ZN_STORE_INTERNAL_H
#define ZN_STORE_INTERNAL_H

#include "storage/scrub.h"
#include "store/store.h"

/* ---- jobs.c ---- */

struct zn_backoff {
    uint64_t until_us;
    bool is_failing; /* and that was reported */
    int error;       /* the errno in that report, or 0 */
};

/* Those of one job, or of one tick, and those that the caller causes while it takes them. */
struct zn_completions {
    struct zn_store_completion at[ZN_STORE_COMPLETIONS_MAX];
    size_t n, taken_n;
};

void zn_jobs_submit(struct zn_store *store, struct zn_file_job *job,
                    int (*run)(struct zn_datadir *dir, struct zn_file_job *job),
                    void (*end)(struct zn_store *store, struct zn_file_job *job));
/* Both add a completion, whose member of the union the caller sets. `fault` may be NULL. */
struct zn_store_completion *zn_jobs_complete(struct zn_store *store,
                                             enum zn_store_completion_type type,
                                             const struct zn_file_job *job);
struct zn_store_completion *zn_jobs_notice(struct zn_store *store,
                                           enum zn_store_completion_type type,
                                           const struct zn_fault *fault);

/* Rule 5: without a report; with one, unless that has been made; and after a job, either way. */
void zn_jobs_back_off(struct zn_store *store, enum zn_store_work work);
void zn_jobs_failed(struct zn_store *store, enum zn_store_work work, const struct zn_fault *fault);
void zn_jobs_track(struct zn_store *store, enum zn_store_work work, const struct zn_file_job *job);
/* The work is no longer failing, and nobody needs to hear of that. */
void zn_jobs_forget_failure(struct zn_store *store, enum zn_store_work work);

/* ---- bad_files.c ---- */

/* Reads of one file that have failed with the same errno. */
struct zn_read_failures {
    int error; /* 0: there were none */
    uint64_t file_number;
    unsigned n; /* a second or more apart */
    uint64_t last_us;
};

/* Gives up all files at once if the directory was removed. */
void zn_bad_files_check_directory(struct zn_store *store);
/* What ends a repair. */
void zn_bad_files_manifest_written(struct zn_store *store);
void zn_bad_files_snapshot_replaced(struct zn_store *store);
void zn_bad_files_compacted(struct zn_store *store, uint64_t oldest_segment);

/* ---- manifest.c ---- */

enum zn_manifest_part {
    ZN_MANIFEST_BOOTSTRAP = 1,
    ZN_MANIFEST_ALARM = 2,
    ZN_MANIFEST_CHECKPOINT = 4,
};

struct zn_manifest_change {
    unsigned parts; /* only their fields count */
    bool knows_of_log;
    struct zn_pledge pledge;
    struct zn_alarm alarm;
};

struct zn_manifest_writer {
    struct zn_manifest_change wanted; /* and not yet with the job */
    struct zn_manifest_job {
        struct zn_file_job job;
        struct zn_manifest_change change; /* no parts: it does not run */
        struct zn_checkpoint checkpoint;  /* all zero: there is no WAL */
        bool rewrites;                    /* even if the checkpoint has not moved */
    } job;
    uint64_t next_checkpoint_us;
    bool has_checkpoint_failed;
};

void zn_manifest_writer_checkpoint_if_due(struct zn_store *store);

static inline bool zn_manifest_writer_has_checkpoint(const struct zn_manifest_writer *writer)
{
    return (writer->wanted.parts | writer->job.change.parts) & ZN_MANIFEST_CHECKPOINT;
}

/* ---- scrubber.c ---- */

struct zn_scrubber {
    struct zn_scrub_job {
        struct zn_file_job job;
        struct zn_scrub scrub;
        struct zn_light_scrub light;
    } job;
    bool is_busy;        /* the job runs */
    bool has_bad_backup; /* and that was reported */
    bool has_scrubbed;   /* the first pass is over */
    struct zn_scrub_schedule schedule;
    uint64_t next_light_us;
};

/* Starts a light scrub, or a step of a pass, if one is due. */
void zn_scrubber_tick(struct zn_store *store);

/* ---- snapshots.c ---- */

struct zn_snapshot_files {
    uint64_t latest_index;  /* 0: there is none */
    uint64_t latest_bytes;  /* of its file */
    unsigned compactions_n; /* jobs that have not ended */

    struct zn_take_job { /* creates the file, and later publishes it */
        struct zn_file_job job;
        struct zn_snapshot_writer *writer;
        struct zn_published result;
        int error;
    } take;
    struct zn_install_job {
        struct zn_file_job job;
        struct zn_raft_snapshot snapshot;
        struct zn_raft_command *configuration;
    } install;
    struct zn_open_job {
        struct zn_file_job job;
        uint64_t index;
        struct zn_snapshot_reader *reader;
        int (*read)(void *arg, struct zn_fault *fault);
        void *arg;
    } open;
};

/* ---- append.c ---- */

struct zn_appender {
    enum { ZN_APPENDER_IDLE, ZN_APPENDER_WRITING, ZN_APPENDER_COMPLETED } state;
    struct zn_record record; /* until it is durable; no bytes: there is none */
    uint64_t record_us;      /* since when it waits for the disk */
    int last_error;          /* of a write or preallocation, until the disk works again; or 0 */
    bool was_too_slow;       /* and that was reported */

    struct zn_worker worker; /* where io_uring or direct I/O is refused */
    struct zn_write_job {    /* while WRITING, it belongs to that thread or to the ring */
        struct zn_job job;
        struct zn_wal_write write;
        int error; /* COMPLETED: 0, or an errno */
    } write;

    bool is_preallocating;
    struct zn_preallocation_job {
        struct zn_file_job job;
        struct zn_preallocation plan;
    } preallocation;
};

/* Ends a write that has completed, or reports one that is too slow. Returns false if neither. */
bool zn_appender_poll(struct zn_store *store);

/* ---- open.c ---- */

struct zn_recovery_job {
    struct zn_file_job job;
    struct zn_recovery_reader reader;
    bool has_other_members;      /* which can send what a quarantine takes away */
    struct zn_fault dispensable; /* its file may go if it is unreadable; code 0: none may */
    struct zn_origin origin;     /* of a log that begins */

    /* The results. */
    struct zn_wal wal;
    struct zn_recovered recovered;
    struct zn_fault quarantine_cause; /* code 0: it has quarantined nothing */
    bool has_quarantine;              /* also from an earlier start */
    size_t released_n;                /* files that releases have deleted */
};

struct zn_opener {
    struct zn_recovery_job job;
    bool is_busy;               /* the job runs */
    struct zn_fault unreadable; /* why there is no WAL; code 0: not for this reason */
    unsigned failures_n;        /* of that file, in a row */
    bool has_quarantine;
};

/* While zn_store_awaits_file(). */
void zn_opener_retry_if_due(struct zn_store *store);

/* ---- store.c ---- */

struct zn_store {
    struct zn_store_options options;
    struct zn_wal_ring *ring; /* NULL until zn_store_attach() */
    uint64_t now_us;          /* of the last call that had a time */
    bool has_ticked;
    enum { ZN_STORE_RUNNING, ZN_STORE_STOPPED, ZN_STORE_DRAINED } state;

    struct zn_worker worker; /* the file worker: for all files but the open segment */
    struct zn_datadir dir;   /* belongs to it, from zn_store_attach() until zn_store_drain() */
    struct zn_wal wal;       /* closed until has_wal */
    bool has_wal;            /* the directory belongs to a log, and has been recovered */
    struct zn_completions completions;
    struct zn_backoff backoffs[ZN_WORKS_N];

    struct zn_opener opener;
    struct zn_appender appender;
    struct zn_snapshot_files snapshots;
    struct zn_manifest_writer manifest;
    struct zn_scrubber scrubber;
    struct zn_bad_files bad;
    struct zn_read_failures read_failures[ZN_DATAFILE_SEGMENT + 1]; /* by the kind of file */
};

static inline bool zn_store_is_stopped(const struct zn_store *store)
{
    return store->state != ZN_STORE_RUNNING;
}

#endif
