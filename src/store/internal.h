/* SPDX-License-Identifier: MIT */
/*
 * Inside the store; store.h has its rules.
 *
 *     struct zn_stores        of a node: the ring, and a list of
 *     struct zn_directory     one data directory: its WAL, and a list of
 *     struct zn_resident      one log in it, open or not: its history, and perhaps its
 *     struct zn_store         an open log: its subdirectory, and its completions
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   store.c         opens and closes a store; its turn
 *   open.c          from a subdirectory to a log that takes records; its quarantine
 *   directory.c     opens and closes a data directory; its turn; checkpoints
 *   wal_recovery.c  from a data directory to a WAL that takes batches
 *   append.c        gathers and writes batches, and preallocates segments
 *   read.c          entries from the WAL, and chunks of snapshots
 *   compaction.c    frees segments: deletes them, and moves out what is left in them
 *   snapshots.c     snapshots that are taken, received or loaded; compaction of one log
 *   scrubber.c      rereads all files, a step at a time
 *   metadata.c      what the metadata of a log should say
 *   bad_files.c     which files have turned out corrupt or unreadable
 *   jobs.c          jobs, completions, and the back-off
 *   wal_ring.c      the writes of all directories of a node, through one io_uring
 *
 * In each file a job is a struct that begins with one of three kinds, and two functions: `run` has
 * the files and that struct, and `end` has their owner in the loop, too.
 *
 *   struct zn_file_job  a subdirectory, in the worker of its store
 *   struct zn_wal_job   the data directory, in its worker, and with its mutex
 *   struct zn_visit     the subdirectory of any log, on behalf of the data directory
 */
#ifndef ZN_STORE_INTERNAL_H
#define ZN_STORE_INTERNAL_H

#include "storage/move.h"
#include "storage/scrub.h"
#include "store/store.h"

/* ---- jobs.c ---- */

struct zn_backoff {
    uint64_t until_us;
    bool is_failing; /* and that was reported */
    int error;       /* the errno in that report, or 0 */
};

/* Those of one job, or of one tick, of the store and of its directory; and those that the caller
 * causes while it takes them. */
struct zn_completions {
    struct zn_store_completion at[ZN_STORE_COMPLETIONS_MAX];
    size_t n, taken_n;
};

struct zn_wal_job {
    struct zn_job job; /* first */
    struct zn_datadir *files;
    int (*run)(struct zn_datadir *files, struct zn_wal_job *job);
    void (*end)(struct zn_directory *dir, struct zn_wal_job *job);
    int rc;
    struct zn_fault fault;
};

/* Runs in the worker of the log's store. If the log is not open, it runs in `unopened_worker`,
 * which opens the log's files. */
struct zn_visit {
    /* Must be first. Tells `run` whether an unopened log's metadata could be read. */
    struct zn_file_job job;
    struct zn_resident *resident;
    void (*end)(struct zn_directory *dir, struct zn_visit *visit);
    bool is_unopened;
    struct zn_logdir unopened;
    char name[ZN_NAME_MAX + 1];
};

void zn_jobs_submit(struct zn_store *store, struct zn_file_job *job,
                    int (*run)(struct zn_logdir *files, struct zn_file_job *job),
                    void (*end)(struct zn_store *store, struct zn_file_job *job));
void zn_jobs_submit_wal(struct zn_directory *dir, struct zn_wal_job *job,
                        int (*run)(struct zn_datadir *files, struct zn_wal_job *job),
                        void (*end)(struct zn_directory *dir, struct zn_wal_job *job));
void zn_jobs_visit(struct zn_directory *dir, struct zn_resident *resident, struct zn_visit *visit,
                   int (*run)(struct zn_logdir *files, struct zn_file_job *job),
                   void (*end)(struct zn_directory *dir, struct zn_visit *visit));
/* Ends one job of the directory's workers. False: none is ready. */
bool zn_jobs_end_one(struct zn_directory *dir);

/* Both add a completion, whose member of the union the caller sets. `fault` may be NULL. */
struct zn_store_completion *zn_jobs_complete(struct zn_store *store,
                                             enum zn_store_completion_type type,
                                             const struct zn_file_job *job);
struct zn_store_completion *zn_jobs_notice(struct zn_store *store,
                                           enum zn_store_completion_type type,
                                           const struct zn_fault *fault);
/* To each store of the directory. */
void zn_jobs_broadcast(struct zn_directory *dir, const struct zn_store_completion *notice);
/* About a log whose own store cannot tell, to one that can. */
void zn_jobs_notice_of(struct zn_directory *dir, const struct zn_resident *resident,
                       enum zn_store_completion_type type, const struct zn_fault *fault);
/* For the stores of other logs: adds the subdirectory to the name of a file in it. */
struct zn_fault zn_fault_located(const struct zn_fault *fault, const struct zn_resident *resident);

/* Rule 5: without a report; with one, unless that has been made; and after a job, either way. */
void zn_backoff_begin(struct zn_backoff *backoff, uint64_t now_us);
void zn_jobs_failed(struct zn_store *store, enum zn_store_work work, const struct zn_fault *fault);
void zn_jobs_track(struct zn_store *store, enum zn_store_work work, const struct zn_file_job *job);
/* The same for the work of a directory. `fault` counts only if `rc` is not 0. */
void zn_jobs_track_wal(struct zn_directory *dir, enum zn_store_work work, int rc,
                       const struct zn_fault *fault);

/* ---- bad_files.c ---- */

/* Reads of one file that have failed with the same errno. */
struct zn_read_failures {
    int error; /* 0: there were none */
    uint64_t file_number;
    unsigned n; /* a second or more apart */
    uint64_t last_us;
};

struct zn_bad_wal {
    bool directory; /* it was removed, and some of the files below are still missing */
    bool manifest;
    uint64_t segment; /* the number of the last bad one; 0: none is */
    struct zn_read_failures reads[ZN_DATAFILE_SEGMENT + 1]; /* by the kind of file */
};

struct zn_bad_log {
    bool subdirectory; /* likewise */
    bool metadata;
    uint64_t snapshot_index, last_snapshot_index; /* as in struct zn_bad_files */
    uint64_t moved;                               /* the number of the last bad one; 0: none is */
    struct zn_read_failures reads[ZN_DATAFILE_MOVED + 1];
};

/* As zn_store_judge_read(), for the manifest or a segment. */
bool zn_bad_files_judge_wal(struct zn_directory *dir, const struct zn_fault *fault);
/* Both give up all files at once if their directory was removed. */
void zn_bad_files_check_directory(struct zn_directory *dir);
void zn_bad_files_check_subdirectory(struct zn_store *store);
/* The runs of its history up to the last one in a bad file. */
size_t zn_bad_files_count_runs(const struct zn_store *store);
/* What ends a repair. */
void zn_bad_files_manifest_written(struct zn_directory *dir);
void zn_bad_files_wal_compacted(struct zn_directory *dir, uint64_t oldest_segment);
void zn_bad_files_metadata_written(struct zn_store *store);
void zn_bad_files_snapshot_replaced(struct zn_store *store);
void zn_bad_files_compacted(struct zn_store *store, uint64_t oldest_moved);

/* ---- metadata.c ---- */

enum zn_metadata_part {
    ZN_METADATA_BOOTSTRAP = 1,
    ZN_METADATA_ALARM = 2,
    ZN_METADATA_REWRITE = 4, /* changes no field */
};

struct zn_metadata_change {
    unsigned parts; /* only their fields count */
    struct zn_bootstrap_record bootstrap;
    uint32_t shards_n;
    struct zn_alarm alarm;
};

struct zn_metadata_writer {
    struct zn_metadata_change wanted; /* and not yet with the job */
    struct zn_metadata_job {
        struct zn_file_job job;
        struct zn_metadata_change change; /* no parts: it does not run */
    } job;
};

/* Unless that is under way, or backs off. */
void zn_metadata_writer_rewrite(struct zn_store *store);

/* ---- scrubber.c ---- */

/* Of a directory: one pass covers the WAL and all logs. */
struct zn_scrubber {
    struct zn_wal_scrub_job {
        struct zn_wal_job job;
        struct zn_scrub scrub;
        struct zn_light_scrub light;
    } wal;
    struct zn_log_scrub_job {
        struct zn_visit visit;
        struct zn_scrub scrub;
        uint64_t trusted_snapshot; /* of an unopened log, between the steps */
    } log;
    struct zn_resident *resident; /* whose turn it is; NULL: that of the WAL */
    bool is_at_wal, is_at_log;    /* that job runs */
    bool has_scrubbed;            /* the first pass is over */
    struct zn_scrub_schedule schedule;
    uint64_t next_light_us;
};

/* Of a store. */
struct zn_light_scrubber {
    struct zn_light_scrub_job {
        struct zn_file_job job;
        uint64_t bad_moved;
        bool is_unsure; /* the result: an update of the metadata has failed */
    } job;
    uint64_t next_us;    /* 0: there was no tick yet; UINT64_MAX: the job runs */
    bool has_bad_backup; /* and that was reported */
};

/* Both start a light scrub if one is due; otherwise the first may start a step of a pass. */
void zn_scrubber_tick(struct zn_directory *dir);
void zn_scrubber_tick_log(struct zn_store *store);

/* ---- snapshots.c ---- */

struct zn_snapshot_files {
    uint64_t latest_index;  /* 0: there is none */
    uint64_t latest_bytes;  /* of its file */
    uint64_t kept_bytes;    /* of covered records, by the last compaction */
    uint64_t oldest_moved;  /* that it has left */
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

/* Compacts without a new snapshot: after a start, and after a move. */
void zn_snapshot_files_compact_records(struct zn_store *store);
/* If a file has found no room, the WAL gives up the segments that it keeps for recycling. */
void zn_make_room(struct zn_directory *dir, const struct zn_fault *fault);

/* ---- compaction.c ---- */

struct zn_compactor {
    bool is_due;              /* a history has lost runs, or a reader has let go */
    uint64_t tallied_segment; /* the current one at the last tally */
    uint64_t snapshots_bytes; /* of the open logs, then */
    uint64_t wal_first;       /* the records before this segment should move; 0: none should */

    bool is_deleting;
    struct zn_deletion_job {
        struct zn_wal_job job;
        struct zn_checkpoint checkpoint;
        uint64_t oldest_segment; /* 0: the last one has failed, or there was none */
        uint64_t free_bytes;     /* of the disk, afterwards */
    } deletion;

    struct zn_resident *moving; /* NULL: the job does not run */
    struct zn_move_job {
        struct zn_visit visit;
        struct zn_segment_pin pin;
        struct zn_move move;
        uint64_t wal_end; /* behind the log's last segment, if it may be given up; else 0 */
        bool is_last_try;
        uint64_t free_bytes; /* of the disk, afterwards */
        bool has_abandoned;  /* the result; the fault of the job says why */
    } move;
};

void zn_compactor_tick(struct zn_directory *dir);
/* A job is about to read the WAL from this segment on, and later is done. */
void zn_compactor_pin(struct zn_resident *resident, struct zn_segment_pin *pin, uint64_t segment);
void zn_compactor_unpin(struct zn_directory *dir, struct zn_resident *resident,
                        struct zn_segment_pin *pin);

/* ---- append.c ---- */

struct zn_appender {
    enum {
        ZN_APPENDER_IDLE,
        ZN_APPENDER_GATHERING,
        ZN_APPENDER_WRITING,
        ZN_APPENDER_COMPLETED
    } state;
    struct zn_batch batch;                          /* until it is durable */
    struct zn_resident *first, *last;               /* that have its records, in their order */
    struct zn_resident *first_asking, *last_asking; /* for the next batches, in their order */
    uint64_t batch_us;                              /* since when it waits for the disk */
    int last_error;    /* of a write or preallocation, until the disk works again; or 0 */
    bool was_too_slow; /* and that was reported */

    struct zn_worker worker; /* where io_uring or direct I/O is refused */
    struct zn_write_job {    /* while WRITING, it belongs to that thread or to the ring */
        struct zn_job job;
        struct zn_wal_write write;
        int error; /* COMPLETED: 0, or an errno */
    } write;

    bool is_preallocating;
    struct zn_preallocation_job {
        struct zn_wal_job job;
        struct zn_preallocation plan;
    } preallocation;
};

/* Hands the writes that have ended in the ring to their directories. */
void zn_appender_poll_ring(struct zn_wal_ring *ring);
/* Ends a write that has completed, or reports one that is too slow. */
void zn_appender_poll(struct zn_directory *dir);

/* ---- wal_recovery.c ---- */

/* The wait for a file that may be sound. All zero: there is none. */
struct zn_wait {
    struct zn_fault unreadable;
    unsigned failures_n; /* of that file, in a row */
    struct zn_fault
        dispensable; /* for the job: its file may go if it is unreadable; code 0: none */
};

struct zn_wal_recovery {
    struct zn_scan_job {
        struct zn_wal_job job;
        bool may_lose; /* a log has other members, which can send what a quarantine takes away */
        struct zn_fault dispensable;
        /* The results. */
        struct zn_wal wal;
        struct zn_wal_index index;
        struct zn_fault quarantine_cause; /* code 0: it has quarantined nothing */
    } job;
    bool is_busy;    /* the job runs */
    bool is_settled; /* as of zn_wal_settle() */
    struct zn_wait wait;
};

/* After another failure. Returns whether it is time to ask if the log can do without the file. */
bool zn_wait_note_failure(struct zn_wait *wait, struct zn_backoff *backoff,
                          const struct zn_fault *fault);
/* The steps of a recovery that may quarantine. `cause`: of the first quarantine, or code 0. */
bool zn_may_quarantine(const struct zn_fault *fault, bool may_lose,
                       const struct zn_fault *dispensable, const struct zn_fault *cause);
/* `when`: "while" or "after". */
void zn_mention_quarantine(struct zn_fault *fault, const char *when, const struct zn_fault *cause);

/* At a start, around the recovery of each log; both block. They do nothing the second time. The
 * result is 0 also if the directory then waits for a file, and so has no WAL. */
int zn_wal_recovery_scan(struct zn_directory *dir, bool may_lose, struct zn_fault *fault);
int zn_wal_recovery_settle(struct zn_directory *dir, struct zn_fault *fault);
/* Without a WAL. The second one: a log can do without the file. */
void zn_wal_recovery_retry_if_due(struct zn_directory *dir);
void zn_wal_recovery_give_up_if_agreed(struct zn_directory *dir);

/* ---- directory.c ---- */

/* A log of the directory, open or not, as the loop knows it. The manifest has a zn_tenant. */
struct zn_resident {
    struct zn_resident *next;
    char name[ZN_NAME_MAX + 1];
    uint64_t storage_id;       /* 0: the manifest does not name it */
    struct zn_store *store;    /* NULL: it is not open */
    bool was_opened;           /* by this process */
    bool is_deleting;          /* then no visit begins */
    struct zn_history history; /* has moved runs only while its store has_log */
    struct zn_segment_pin *pins;
    unsigned failed_moves_n; /* in a row, for a bad file */
    uint64_t failed_move_us; /* of the last one */
    bool is_asking, is_in_batch;
    struct zn_resident *next_asking, *next_in_batch;
};

struct zn_directory {
    struct zn_directory *next; /* of `stores` */
    struct zn_stores *stores;  /* NULL until a store is attached, and when the last has left */
    atomic_uint owners_n;      /* stores that are not finished; the last one closes it */
    struct zn_ring_loop loop;  /* for the workers */
    uint64_t now_us;           /* of the last turn */
    bool has_ticked;
    struct zn_resident *residents;
    unsigned residents_n;

    char *path;
    bool is_locked;
    struct zn_datadir files;
    struct zn_worker worker; /* for all files outside the subdirectories but the open segment */
    /* For visits to logs that are not open. They may be slow, and must not delay the preallocation
     * of the next segment in `worker`. */
    struct zn_worker unopened_worker;
    struct zn_wal wal; /* closed until has_wal */
    bool has_wal;
    struct zn_backoff backoffs[ZN_WORKS_N];

    struct zn_wal_recovery recovery;
    struct zn_appender appender;
    struct zn_compactor compactor;
    struct zn_scrubber scrubber;
    struct zn_bad_wal bad;
    struct zn_checkpointer {
        struct zn_checkpoint_job {
            struct zn_wal_job job;
            struct zn_checkpoint checkpoint;
            bool rewrites; /* even if the checkpoint has not moved */
        } job;
        bool is_busy, has_failed;
        uint64_t next_us;
    } checkpointer;
};

/* These block, and belong to the start. The first sets *dir to one of `stores` (which may be NULL)
 * if the path leads there; zn_directory_release() in any case, unless *dir is NULL. */
int zn_directory_acquire(struct zn_directory **dir, const struct zn_stores *stores,
                         const char *path, struct zn_fault *fault);
/* As zn_datadir_lock(); `removals` as the fault of zn_logdir_apply_removals(). */
int zn_directory_lock(struct zn_directory *dir, struct zn_fault *removals, struct zn_fault *fault);
/* Adds one if there is none. NULL: out of memory. */
struct zn_resident *zn_directory_resident(struct zn_directory *dir, const char *name);

void zn_directory_attach(struct zn_directory *dir, struct zn_stores *stores);
/* Whether the store could leave: it is not the last one, or nothing is at work. */
bool zn_directory_can_spare(const struct zn_directory *dir, const struct zn_store *store);
/* Any thread, once the caller's store has left. The last one blocks, and closes the files. */
void zn_directory_release(struct zn_directory **dir);
void zn_directory_assert_invariants(const struct zn_directory *dir);

/* ---- open.c ---- */

struct zn_recovery_job {
    struct zn_file_job job;
    struct zn_recovery_reader reader;
    bool may_lose;               /* it has other members, which can send what is lost */
    struct zn_fault dispensable; /* as in struct zn_wait */
    uint64_t first_new;          /* the first segment that can get new records; 0: no WAL yet */
    struct zn_history in_wal;    /* a copy of its runs there */
    struct zn_log_origin origin; /* of a log that begins */
    struct zn_bootstrap_record bootstrap;
    struct zn_claim claim; /* of a subdirectory that is created */
    const char *log;       /* likewise */

    /* The results. */
    struct zn_history history;
    uint64_t storage_id, moved_first, moved_end;
    struct zn_recovered recovered;
    struct zn_fault loss_cause;       /* code 0: the WAL has all that the log expects there */
    struct zn_fault quarantine_cause; /* code 0: it has quarantined nothing */
    bool has_quarantine;              /* also from an earlier start */
    size_t released_n;                /* files that releases have deleted */
};

struct zn_opener {
    struct zn_recovery_job job;
    bool is_busy;        /* the job runs */
    struct zn_wait wait; /* for a file that this log alone needs */
    bool awaits_wal;     /* or for one that all need */
    bool can_do_without; /* that one, as of its last failure */
    bool has_told_loss;
    bool has_quarantine;
};

/* While zn_store_awaits_file(). */
void zn_opener_retry_if_due(struct zn_store *store);

/* ---- store.c ---- */

struct zn_store {
    struct zn_store_options options;
    struct zn_directory *dir; /* from zn_store_lock() until zn_store_finish() */
    struct zn_resident
        *resident;            /* until zn_store_leave(); without it, only `dir->files` is safe */
    struct zn_stores *stores; /* NULL until zn_store_attach() */
    uint64_t now_us;          /* of the last call that had a time */
    bool is_stopped;

    struct zn_worker worker;
    struct zn_logdir files; /* belongs to it, from zn_store_attach() until zn_store_drain() */
    bool has_log;           /* the subdirectory belongs to a log, and has been recovered */
    uint64_t moved_end;     /* as in the metadata, but for a move under way */
    struct zn_completions completions;
    bool is_listed_as_due;
    struct zn_store *next_due;
    struct zn_backoff backoffs[ZN_WORKS_N];

    struct zn_opener opener;
    struct zn_snapshot_files snapshots;
    struct zn_metadata_writer metadata;
    struct zn_light_scrubber scrubber;
    struct zn_bad_log bad;
};

/* It may write, and can repair its records from memory. */
static inline bool zn_resident_runs(const struct zn_resident *resident)
{
    return resident->store && !resident->store->is_stopped;
}

static inline bool zn_store_is_waiting(const struct zn_store *store)
{
    return store->opener.awaits_wal || store->opener.wait.unreadable.code != 0;
}

static inline bool zn_directory_backs_off(const struct zn_directory *dir, enum zn_store_work work)
{
    return dir->now_us < dir->backoffs[work].until_us;
}

#endif
