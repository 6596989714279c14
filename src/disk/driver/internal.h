/* SPDX-License-Identifier: MIT */
/*
 * The data structures of the log store. logstore.h describes its rules. There are four levels:
 *
 *     struct zn_logstores     one node. It has the io_uring, and a list of directories.
 *     struct zn_directory  one data directory. It has the WAL, and a list of log slots.
 *     struct zn_log_slot   one log in that directory, open or not. It knows where the log's records
 *                          are, and points to the store if the log is open.
 *     struct zn_logstore      one open log. It has the subdirectory, and the completions.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   logstore.c       opens and closes a store, and runs its turn
 *   open.c           recovers a log from its subdirectory, and manages its quarantine
 *   directory.c      opens and closes a data directory, runs its turn, and writes checkpoints
 *   wal_recovery.c   recovers the WAL of a data directory
 *   append.c         gathers and writes batches, and preallocates segments
 *   read.c           reads entries from the WAL, and chunks of snapshots
 *   compaction.c     frees segments, after moving out the records that are still needed
 *   snapshots.c      takes, receives and loads snapshots, and compacts one log
 *   space.c          measures the disk, and reserves space for snapshots
 *   budget.c         the rules by which the space of the disk is divided
 *   scrubber.c       rereads all files, one step at a time
 *   metadata.c       writes the metadata of a log
 *   damaged_files.c  tracks which files are corrupt or unreadable
 *   jobs.c           submits jobs, queues completions, and backs off
 *   wal_ring.c       writes the WALs of a node through one io_uring
 *
 * A job is a struct with two functions. `run` is called in a worker thread, and may access only the
 * files and the job. `end` is called afterwards in the loop, and may also access the store or the
 * directory. The first member of a job is one of these structs:
 *
 *   struct zn_file_job  accesses a subdirectory, in the worker of its store.
 *   struct zn_wal_job   accesses the data directory, in its worker and while holding its mutex.
 *   struct zn_log_job   accesses the subdirectory of any log, on behalf of the data directory.
 */
#ifndef ZN_DISK_DRIVER_INTERNAL_H
#define ZN_DISK_DRIVER_INTERNAL_H

#include "base/limits.h"
#include "disk/driver/budget.h"
#include "disk/driver/limits.h"
#include "disk/driver/logstore.h"
#include "disk/files/move.h"
#include "disk/files/scrub.h"

/* ---- jobs.c ---- */

struct zn_backoff {
    uint64_t until_us;
    bool is_failing; /* the work is failing, and the failure was reported */
    int error;       /* the errno that was last reported, or 0 */
};

/* The queue must hold the completions of one job or one tick, both of the log store and of its
 * directory. It must also hold the completions that the caller causes while it empties the
 * queue. */
struct zn_completions {
    struct zn_logstore_completion at[ZN_LOGSTORE_COMPLETIONS_MAX];
    size_t n, taken_n;
};

struct zn_wal_job {
    struct zn_job job; /* must be the first member */
    struct zn_datadir *files;
    int (*run)(struct zn_datadir *files, struct zn_wal_job *job);
    void (*end)(struct zn_directory *dir, struct zn_wal_job *job);
    int rc;
    struct zn_fault fault;
};

/* A job for the subdirectory of any log. It runs in the worker of that log's store. If the log is
 * not open, the job runs in `unopened_worker`, which opens the log's files. */
struct zn_log_job {
    /* Must be the first member. For a log that is not open, job.rc tells `run` whether the log's
     * metadata could be read. */
    struct zn_file_job job;
    struct zn_log_slot *slot;
    void (*end)(struct zn_directory *dir, struct zn_log_job *log_job);
    bool is_unopened;
    struct zn_logdir unopened;
    char name[ZN_NAME_MAX + 1];
};

void zn_jobs_submit(struct zn_logstore *store, struct zn_file_job *job,
                    int (*run)(struct zn_logdir *files, struct zn_file_job *job),
                    void (*end)(struct zn_logstore *store, struct zn_file_job *job));
void zn_jobs_submit_wal(struct zn_directory *dir, struct zn_wal_job *job,
                        int (*run)(struct zn_datadir *files, struct zn_wal_job *job),
                        void (*end)(struct zn_directory *dir, struct zn_wal_job *job));
void zn_jobs_submit_for_log(struct zn_directory *dir, struct zn_log_slot *slot,
                            struct zn_log_job *log_job,
                            int (*run)(struct zn_logdir *files, struct zn_file_job *job),
                            void (*end)(struct zn_directory *dir, struct zn_log_job *log_job));
/* Ends one job of the directory's workers. Returns false if no job has finished. */
bool zn_jobs_end_one(struct zn_directory *dir);

/* zn_jobs_complete() queues the completion of a request, with the result of `job`. zn_jobs_notice()
 * queues a notice, whose `fault` may be NULL. Both return the queued completion, so that the caller
 * can set the member of the union. */
struct zn_logstore_completion *zn_jobs_complete(struct zn_logstore *store,
                                                enum zn_logstore_completion_type type,
                                                const struct zn_file_job *job);
struct zn_logstore_completion *zn_jobs_notice(struct zn_logstore *store,
                                              enum zn_logstore_completion_type type,
                                              const struct zn_fault *fault);
/* Sends a notice to each store of the directory. */
void zn_jobs_broadcast(struct zn_directory *dir, const struct zn_logstore_completion *notice);
/* Sends a notice about a log that is not running to a store that can report it. */
void zn_jobs_notice_of(struct zn_directory *dir, const struct zn_log_slot *slot,
                       enum zn_logstore_completion_type type, const struct zn_fault *fault);
/* Prefixes the file name in a fault with the log's subdirectory, so that the stores of other logs
 * can report it. */
struct zn_fault zn_fault_located(const struct zn_fault *fault, const struct zn_log_slot *slot);

/* These functions delay the retry of failed work (rule 5 of logstore.h). zn_backoff_begin() starts
 * the delay. zn_jobs_failed() starts the delay and reports the failure, unless it was already
 * reported. zn_jobs_track() calls zn_jobs_failed() if the job has failed, and otherwise ends the
 * delay and reports that failing work has recovered. */
void zn_backoff_begin(struct zn_backoff *backoff, uint64_t now_us);
void zn_jobs_failed(struct zn_logstore *store, enum zn_logstore_work work,
                    const struct zn_fault *fault);
void zn_jobs_track(struct zn_logstore *store, enum zn_logstore_work work,
                   const struct zn_file_job *job);
/* Like zn_jobs_track(), for the work of a directory. `fault` is used only if `rc` is not 0. */
void zn_jobs_track_wal(struct zn_directory *dir, enum zn_logstore_work work, int rc,
                       const struct zn_fault *fault);

/* ---- damaged_files.c ---- */

/* Counts the reads of one file that have failed with the same errno. */
struct zn_read_failures {
    int error; /* the errno; 0: no read has failed */
    uint64_t file_number;
    /* The number of failed reads. Only failures that are at least a second apart count. */
    unsigned n;
    uint64_t last_us;
};

struct zn_damaged_wal {
    bool directory; /* the directory was removed, and some files are still missing */
    bool manifest;
    uint64_t segment; /* the number of the last damaged segment, or 0 */
    struct zn_read_failures reads[ZN_DATAFILE_SEGMENT + 1]; /* indexed by the kind of file */
};

struct zn_damaged_log {
    bool subdirectory; /* the subdirectory was removed, and some files are still missing */
    bool metadata;
    uint64_t snapshot_index, last_snapshot_index; /* as in struct zn_damaged_files */
    uint64_t moved; /* the number of the last damaged file of moved records, or 0 */
    struct zn_read_failures reads[ZN_DATAFILE_MOVED + 1];
};

/* Like zn_logstore_judge_read(), for the manifest or a segment. */
bool zn_damaged_files_judge_wal(struct zn_directory *dir, const struct zn_fault *fault);
/* These functions check whether the data directory, or the log's subdirectory, was found to be
 * removed. If so, they declare all files in it damaged at once. */
void zn_damaged_files_check_directory(struct zn_directory *dir);
void zn_damaged_files_check_subdirectory(struct zn_logstore *store);
/* Returns how many of the oldest runs of the log's history must be dropped, so that the log no
 * longer needs any damaged file. A run is the log's records in one file (disk/files/history.h). */
size_t zn_damaged_files_count_runs(const struct zn_logstore *store);
/* Call these functions when a file was rewritten, replaced or deleted by compaction. If that file
 * was damaged, they clear the damage and send ZN_LOGSTORE_REPAIRED. */
void zn_damaged_files_manifest_written(struct zn_directory *dir);
void zn_damaged_files_wal_compacted(struct zn_directory *dir, uint64_t oldest_segment);
void zn_damaged_files_metadata_written(struct zn_logstore *store);
void zn_damaged_files_snapshot_replaced(struct zn_logstore *store);
void zn_damaged_files_compacted(struct zn_logstore *store, uint64_t oldest_moved);

/* ---- metadata.c ---- */

enum zn_metadata_part {
    ZN_METADATA_BOOTSTRAP = 1,
    ZN_METADATA_ALARM = 2,
    ZN_METADATA_REWRITE = 4, /* rewrites the file without changing any field */
};

struct zn_metadata_change {
    /* A bit mask of enum zn_metadata_part. Only the fields that belong to these parts are
     * written. */
    unsigned parts;
    struct zn_bootstrap_record bootstrap;
    uint32_t shards_n;
    struct zn_blob *generations; /* the job drops this reference in the worker */
    struct zn_alarm alarm;
};

struct zn_metadata_writer {
    struct zn_metadata_change wanted; /* changes that wait for the next job */
    struct zn_metadata_job {
        struct zn_file_job job;
        /* The change that is being written. change.parts is 0 while the job is idle. */
        struct zn_metadata_change change;
    } job;
};

/* Rewrites the metadata, unless a rewrite is already in progress or is backing off. */
void zn_metadata_writer_rewrite(struct zn_logstore *store);

/* ---- scrubber.c ---- */

/* The scrubber of a directory. One pass covers the WAL and all logs. */
struct zn_scrubber {
    struct zn_wal_scrub_job {
        struct zn_wal_job job;
        struct zn_scrub scrub;
        struct zn_quick_check check;
    } wal;
    struct zn_log_scrub_job {
        struct zn_log_job log_job;
        struct zn_scrub scrub;
        /* For a log that is not open, keeps `trusted_snapshot` of struct zn_logdir from one scrub
         * step to the next, so that the snapshot is not validated again in each step. */
        uint64_t trusted_snapshot;
    } log;
    struct zn_log_slot *slot; /* the log that is being scrubbed; NULL: the WAL */
    /* Whether the job `wal`, and the job `log`, is running. */
    bool is_at_wal, is_at_log;
    /* The first scrub pass since startup has finished. */
    bool has_scrubbed;
    struct zn_scrub_schedule schedule;
    uint64_t next_check_us;
};

/* The quick check of one store (disk/files/scrub.h). */
struct zn_quick_checker {
    struct zn_quick_check_job {
        struct zn_file_job job;
        uint64_t damaged_moved;
        /* Result: an update of the metadata has failed, so one copy may be torn, and the metadata
         * must be rewritten. */
        bool is_unsure;
    } job;
    /* When the next check is due. It is 0 before the first tick, and UINT64_MAX while the job
     * runs. */
    uint64_t next_us;
    bool has_damaged_backup; /* the copy of the backup is damaged, and that was reported */
};

/* zn_scrubber_tick() starts the quick check of the WAL if it is due, and otherwise may start the
 * next step of a scrub pass. zn_scrubber_tick_log() starts the quick check of one log if it is
 * due. */
void zn_scrubber_tick(struct zn_directory *dir);
void zn_scrubber_tick_log(struct zn_logstore *store);

/* ---- space.c ---- */

/* The space for one snapshot that is being written. */
struct zn_reservation {
    uint64_t bytes;
    /* The reservation ends after this time, as soon as no compaction of the log is running. Only
     * then has the replaced snapshot been deleted. */
    uint64_t until_us;
};

/* The accounting of disk space for one log. */
struct zn_log_space {
    /* The size of the log's records that no snapshot covers, as of the last zn_space_divide(). */
    uint64_t uncovered_bytes;
    struct zn_reservation own, incoming;
    bool is_take_waiting; /* zn_logstore_create_snapshot() waits for a reservation */
    bool is_asked;        /* the log was asked for a snapshot, and has not taken one since */
};

struct zn_space {
    struct zn_disk_budget budget;
    uint64_t available_bytes, largest_snapshot_bytes; /* as in struct zn_disk_facts */
    uint64_t divided_segment; /* the WAL's current segment at the last zn_space_divide() */
    uint64_t reserved_bytes;  /* the sum of all reservations */
    uint64_t reserved_us;     /* when the last reservation was made */
    uint64_t wanted_bytes, wanted_until_us;
    /* After zn_logstore_spend_reserve(), the reserve may be spent until this time. */
    uint64_t needed_until_us;
    /* The last measurement of the disk is exact, because no snapshot was being written during it
     * and none has reserved space since. */
    bool is_exact;
    uint64_t short_since_us; /* when the shortage of space started; 0: there is room */
    struct zn_room_ledger ledger;

    bool is_measuring;
    uint64_t next_measure_us;
    struct zn_measure_job {
        struct zn_wal_job job;
        uint64_t reserved_bytes; /* the sum of the reservations when the job was submitted */
        uint64_t begun_us;
        uint64_t free_bytes, wal_bytes; /* the results */
    } job;
};

/* Computes the first disk budget (budget.h). Call it once the directory's WAL has been
 * recovered. */
void zn_space_open(struct zn_directory *dir);
void zn_space_tick(struct zn_directory *dir);
/* Recomputes the disk budget (budget.h) from the last measurement of the disk, and the current
 * sizes of the WAL and the snapshots. */
void zn_space_divide(struct zn_directory *dir);
/* Schedules a new measurement of the disk, because files were written or deleted. */
void zn_space_changed(struct zn_directory *dir);
/* Records that snapshots or moved records permanently use `bytes` more space than before. */
void zn_space_grown(struct zn_directory *dir, uint64_t bytes);
/* Records that a batch of this length was written. */
void zn_space_appended(struct zn_directory *dir, uint64_t bytes);
/* Reserves the space for the log's own next snapshot. Returns false if the snapshot must wait. */
bool zn_space_reserve_own(struct zn_logstore *store);
/* Releases a reservation, because its snapshot has been published or has failed. */
void zn_space_release(struct zn_logstore *store, struct zn_reservation *reservation);

/* ---- snapshots.c ---- */

struct zn_snapshot_files {
    uint64_t latest_index;  /* the index of the latest snapshot; 0: there is none */
    uint64_t latest_bytes;  /* the length of the latest snapshot's file */
    uint64_t kept_bytes;    /* the size of the obsolete records that the last compaction kept */
    uint64_t oldest_moved;  /* the oldest file of moved records that the last compaction kept */
    unsigned compactions_n; /* the number of compaction jobs that have not ended */

    /* The highest index among the transfers that may have a reservation, and the index of the
     * partly received file; or 0. A transfer may reserve space, and then never write. */
    uint64_t incoming_index, written_index;
    bool is_deleting_incoming;
    struct zn_file_job incoming_deletion;

    bool is_discarding;
    struct zn_file_job discard;
    struct zn_take_job { /* creates the snapshot file, and later publishes it */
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

/* Creates the file of the log's own snapshot, unless it must still wait for space. */
void zn_snapshot_files_create_if_reserved(struct zn_logstore *store);
/* Compacts without a new snapshot. This is needed after startup, and after records have been
 * moved. */
void zn_snapshot_files_compact_records(struct zn_logstore *store);
/* If the fault is a full disk, deletes the segments that the WAL keeps for recycling. */
void zn_make_room(struct zn_directory *dir, const struct zn_fault *fault);

/* ---- compaction.c ---- */

struct zn_compactor {
    /* The compactor must determine again which segments are needed, because a log's history has
     * shrunk, a reader has released a segment, or the disk budget is out of date. */
    bool is_due;
    /* The number of the WAL's current segment when the compactor last determined which segments are
     * needed (zn_wal_begin_tally()). A new current segment makes it do so again. */
    uint64_t tallied_segment;
    /* The sum of snapshots.kept_bytes over the open logs, as of the last zn_wal_begin_tally().
     * zn_wal_compact() uses it to decide how many segments to keep for recycling. */
    uint64_t snapshots_bytes;
    /* The records in the segments before this one should be moved out of the WAL, so that those
     * segments can be deleted. 0 means that no move is needed. */
    uint64_t wal_first;

    bool is_deleting;
    struct zn_deletion_job {
        struct zn_wal_job job;
        struct zn_checkpoint checkpoint;
        /* The job deletes the segments before this one. It is 0 before the first job, and after a
         * job has failed. */
        uint64_t oldest_segment;
    } deletion;

    struct zn_log_slot *moving; /* the log whose records are being moved, or NULL */
    struct zn_move_job {
        struct zn_log_job log_job;
        struct zn_segment_pin pin;
        struct zn_move move;
        /* If the log is not running, its records are abandoned when they cannot be moved, and this
         * is the number after the last segment with such records. It is 0 for a running log, whose
         * records are never abandoned. */
        uint64_t wal_end;
        bool is_last_try;
        bool has_abandoned; /* result: the records were abandoned; the job's fault says why */
    } move;
};

void zn_compactor_tick(struct zn_directory *dir);
/* zn_compactor_pin() prevents the deletion of this segment and of all later segments while a job
 * reads them. zn_compactor_unpin() allows the deletion again. */
void zn_compactor_pin(struct zn_log_slot *slot, struct zn_segment_pin *pin, uint64_t segment);
void zn_compactor_unpin(struct zn_directory *dir, struct zn_log_slot *slot,
                        struct zn_segment_pin *pin);

/* ---- append.c ---- */

struct zn_appender {
    enum {
        ZN_APPENDER_IDLE,
        ZN_APPENDER_GATHERING,
        ZN_APPENDER_WRITING,
        ZN_APPENDER_COMPLETED
    } state;
    /* The records of the next or current write. They are kept until they are durable, so that a
     * failed write can be repeated. */
    struct zn_batch batch;
    struct zn_log_slot *first, *last;               /* the logs in the batch, in order */
    struct zn_log_slot *first_asking, *last_asking; /* the logs that wait to append */
    uint64_t batch_us; /* when the batch started to wait for the disk */
    /* The errno of a failed write or preallocation. It is reset to 0 when the disk works again. */
    int last_error;
    bool was_error_reported; /* `last_error` is set, and a failure was reported */
    bool was_too_slow;       /* the disk was too slow, and the delay was reported */
    uint64_t full_since_us;  /* while `wal.is_full`: when the preallocation first failed */

    /* The thread that writes the batches if io_uring or direct I/O is unavailable. */
    struct zn_worker worker;
    struct zn_write_job { /* While WRITING, this job belongs to `worker` or to the ring. */
        struct zn_job job;
        struct zn_wal_write write;
        int error; /* in the state COMPLETED: 0, or an errno */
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

/* The state of a recovery that is waiting for a file that it cannot read. The file is not
 * quarantined at once, because it may still be valid. All zero means that the recovery is not
 * waiting. */
struct zn_wait {
    struct zn_fault unreadable;
    unsigned failures_n;           /* consecutive failures to read the `unreadable` file */
    struct zn_fault quarantinable; /* the next job may quarantine this file; code 0: none */
};

struct zn_wal_recovery {
    struct zn_scan_job {
        struct zn_wal_job job;
        bool may_lose; /* as in struct zn_claim */
        struct zn_fault quarantinable;
        /* The results. */
        struct zn_wal wal;
        struct zn_wal_index index;
        /* Why the job has quarantined files. The code is 0 if it has quarantined nothing. */
        struct zn_fault quarantine_cause;
    } job;
    bool is_busy;    /* the job is running */
    bool is_settled; /* zn_wal_settle() has succeeded */
    struct zn_wait wait;
};

/* Counts a failed attempt of a recovery to read the file in `fault`. Returns true if the file has
 * failed so often that the log should be asked whether it can survive without the file
 * (ZN_LOGSTORE_UNREADABLE). */
bool zn_wait_note_failure(struct zn_wait *wait, struct zn_backoff *backoff,
                          const struct zn_fault *fault);
/* Whether a recovery may quarantine the file in `fault`. A corrupt file qualifies if `may_lose` is
 * set. An unreadable file qualifies only if `quarantinable` names it, and this recovery has
 * quarantined nothing yet. `cause` is the fault behind the recovery's first quarantine, or has the
 * code 0 if there was none. */
bool zn_may_quarantine(const struct zn_fault *fault, bool may_lose,
                       const struct zn_fault *quarantinable, const struct zn_fault *cause);
/* Adds the cause of a quarantine to the text of a later fault. `when` is "while" or "after". */
void zn_mention_quarantine(struct zn_fault *fault, const char *when, const struct zn_fault *cause);

/* These functions recover the WAL at startup. Call zn_wal_recovery_scan(), which verifies and
 * indexes the segments, before the recovery of each log. Call zn_wal_recovery_settle(), which makes
 * the records durable, afterwards. Both block, and do their work only once for each directory. They
 * also return 0 if the directory must wait for an unreadable file, in which case dir->has_wal is
 * false. */
int zn_wal_recovery_scan(struct zn_directory *dir, bool may_lose, struct zn_fault *fault);
int zn_wal_recovery_settle(struct zn_directory *dir, struct zn_fault *fault);
/* These functions are for a directory whose WAL could not be recovered at startup, because a file
 * of the WAL was unreadable. zn_wal_recovery_retry_if_due() repeats the recovery once its back-off
 * has ended. zn_wal_recovery_give_up_if_agreed() lets the recovery quarantine that file, if all
 * waiting logs have agreed with zn_logstore_give_up_file(). Call it whenever a log agrees. */
void zn_wal_recovery_retry_if_due(struct zn_directory *dir);
void zn_wal_recovery_give_up_if_agreed(struct zn_directory *dir);

/* ---- directory.c ---- */

/* What the loop knows about one log of the directory, whether the log is open or not. Its
 * counterpart on disk is a struct zn_manifest_entry. */
struct zn_log_slot {
    struct zn_log_slot *next;
    char name[ZN_NAME_MAX + 1];
    uint64_t storage_id;       /* 0: the manifest does not name the log */
    struct zn_logstore *store; /* NULL: the log is not open */
    bool was_opened;           /* this process has opened the log at some time */
    /* The log is being deleted, so no further struct zn_log_job may start for it. */
    bool is_deleting;
    /* Where the log's records are. Records that were moved out of the WAL are included only while
     * the log is open and recovered (store->has_log). */
    struct zn_history history;
    struct zn_segment_pin *pins;
    /* How many consecutive attempts to move the log's records out of the WAL have failed because of
     * a damaged file. */
    unsigned failed_moves_n;
    /* When the last attempt to move the log's records out of the WAL ended. */
    uint64_t failed_move_us;
    bool is_asking, is_in_batch;
    struct zn_log_slot *next_asking, *next_in_batch;
};

struct zn_directory {
    struct zn_directory *next; /* the next directory in `stores` */
    /* The stores of the node. NULL until the first store is attached, and again after the last
     * store has left the loop. */
    struct zn_logstores *stores;
    /* Counts the log stores that are not finished. The last one closes the directory. */
    atomic_uint owners_n;
    struct zn_ring_loop loop; /* lets the workers wake the event loop */
    uint64_t now_us;          /* the time of the last turn */
    bool has_ticked;
    struct zn_log_slot *slots;
    unsigned slots_n;

    char *path;
    bool is_locked;
    struct zn_datadir files;
    struct zn_worker worker; /* for the directory's own files, except the open segment */
    /* Runs the jobs for logs that are not open. Those jobs may be slow, and must not delay the
     * preallocation of the next segment in `worker`. */
    struct zn_worker unopened_worker;
    /* The WAL. It is closed until its recovery has succeeded, which sets has_wal. */
    struct zn_wal wal;
    bool has_wal;
    struct zn_backoff backoffs[ZN_WORKS_N];

    struct zn_wal_recovery recovery;
    struct zn_appender appender;
    struct zn_compactor compactor;
    struct zn_space space;
    struct zn_scrubber scrubber;
    struct zn_damaged_wal damaged;
    struct zn_checkpointer {
        struct zn_checkpoint_job {
            struct zn_wal_job job;
            struct zn_checkpoint checkpoint;
            bool rewrites; /* write the manifest even if the checkpoint is unchanged */
            /* The results of zn_quarantine_release_wal(), if the job has succeeded. */
            int release_rc;
            size_t released_n;
        } job;
        bool is_busy, has_failed;
        uint64_t next_us;
    } checkpointer;
};

/* Opens the data directory at `path`. If `stores`, which may be NULL, already contains that
 * directory, *dir is set to the existing one. Unless *dir is NULL, the caller must call
 * zn_directory_release(), even after an error. Blocks, and is called at startup. */
int zn_directory_acquire(struct zn_directory **dir, const struct zn_logstores *stores,
                         const char *path, struct zn_fault *fault);
/* Locks the data directory and reads its manifest, like zn_datadir_lock(). Blocks, and is called at
 * startup. */
int zn_directory_lock(struct zn_directory *dir, struct zn_fault *fault);
/* Finds the slot of this log, or adds one. Returns NULL if memory is short. */
struct zn_log_slot *zn_directory_slot(struct zn_directory *dir, const char *name);

void zn_directory_attach(struct zn_directory *dir, struct zn_logstores *stores);
/* Whether the store may leave the loop: either other stores remain, or the directory has no work in
 * progress. */
bool zn_directory_can_spare(const struct zn_directory *dir, const struct zn_logstore *store);
/* Drops one store's reference to the directory. Any thread may call it once that store has left the
 * loop. Dropping the last reference blocks, and closes the files. */
void zn_directory_release(struct zn_directory **dir);
void zn_directory_assert_invariants(const struct zn_directory *dir);

/* ---- open.c ---- */

struct zn_recovery_job {
    struct zn_file_job job;
    struct zn_recovery_reader reader;
    bool may_lose;                 /* as in struct zn_claim */
    struct zn_fault quarantinable; /* as in struct zn_wait */
    /* The number of the first segment that this process writes, or 0 if the WAL has not been
     * recovered yet. */
    uint64_t first_new;
    struct zn_history in_wal;    /* a copy of the log's runs in the WAL */
    struct zn_log_origin origin; /* `origin` and `bootstrap` are for zn_logstore_begin_log() */
    struct zn_bootstrap_record bootstrap;
    struct zn_claim claim; /* `claim` and `log` are for zn_logstore_create() */
    const char *log;       /* the name of the log */

    /* The results. */
    struct zn_history history;
    uint64_t storage_id, moved_first, moved_end;
    struct zn_recovered recovered;
    /* Why the WAL lacks records of the log. The code is 0 if no record is missing. */
    struct zn_fault loss_cause;
    /* Why the job has quarantined files. The code is 0 if it has quarantined nothing. */
    struct zn_fault quarantine_cause;
    bool has_quarantine; /* files are in quarantine, possibly from an earlier startup */
    size_t released_n;   /* the number of quarantined files that were deleted */
};

struct zn_opener {
    struct zn_recovery_job job;
    bool is_busy; /* the job is running */
    /* The state of waiting for an unreadable file that only this log needs. */
    struct zn_wait wait;
    /* The log is waiting for the recovery of the WAL, which cannot read one of the WAL's files. */
    bool awaits_wal;
    /* zn_logstore_give_up_file() was called: the log can survive without the file that the recovery
     * cannot read. */
    bool can_do_without;
    /* The subdirectory belongs to no log, so the store did not wait for the WAL. The WAL has since
     * been recovered, and the subdirectory has yet to be compared with it. */
    bool must_check_wal;
    bool has_told_loss;
    bool has_quarantine;
};

/* Call this in each tick. Repeats a recovery that could not be completed at startup. */
void zn_opener_retry_if_due(struct zn_logstore *store);

/* ---- logstore.c ---- */

struct zn_logstore {
    struct zn_logstore_options options;
    struct zn_directory *dir;    /* from zn_logstore_lock() until zn_logstore_finish() */
    struct zn_log_slot *slot;    /* NULL after zn_logstore_leave(); then use only `dir->files` */
    struct zn_logstores *stores; /* NULL until zn_logstore_attach() */
    uint64_t now_us;             /* the time passed to the most recent call */
    bool is_stopped;

    struct zn_worker worker;
    struct zn_logdir files; /* belongs to the worker from attach until drain */
    bool has_log;           /* the subdirectory belongs to a log, and has been recovered */
    /* The number after the log's last file of moved records. It equals moved_end in the metadata,
     * except while records are being moved. */
    uint64_t moved_end;
    struct zn_completions completions;
    bool is_listed_as_due;
    struct zn_logstore *next_due;
    struct zn_backoff backoffs[ZN_WORKS_N];

    struct zn_opener opener;
    struct zn_snapshot_files snapshots;
    struct zn_log_space space;
    struct zn_metadata_writer metadata;
    struct zn_quick_checker scrubber;
    struct zn_damaged_log damaged;
};

/* Whether the log is running. Only then may it append, and repair its records from memory. */
static inline bool zn_log_slot_runs(const struct zn_log_slot *slot)
{
    return slot->store && !slot->store->is_stopped;
}

/* Returns the store of the slot's log, or NULL unless the log is running and has been recovered. */
static inline struct zn_logstore *zn_log_slot_running_store(const struct zn_log_slot *slot)
{
    return zn_log_slot_runs(slot) && slot->store->has_log ? slot->store : NULL;
}

/* Estimates the size of the log's next snapshot. With a state on disk the estimate is 0, because
 * the next snapshot is small even if the latest snapshot was a full one. */
static inline uint64_t zn_logstore_next_snapshot_bytes(const struct zn_logstore *store)
{
    return store->options.has_state_on_disk ? 0 : store->snapshots.latest_bytes;
}

static inline bool zn_logstore_is_waiting(const struct zn_logstore *store)
{
    return store->opener.awaits_wal || store->opener.wait.unreadable.code != 0;
}

static inline bool zn_directory_backs_off(const struct zn_directory *dir,
                                          enum zn_logstore_work work)
{
    return dir->now_us < dir->backoffs[work].until_us;
}

#endif
