/* SPDX-License-Identifier: MIT */
/*
 * A store owns the files of one log while a replica runs. src/storage says what the files are, and
 * blocks; this layer says when to touch them, and keeps all waiting away from the event loop.
 * Stores that name the same data directory share its WAL.
 *
 *                  requests, zn_store_tick()              jobs
 *     the driver  -------------------------->  store  <---------->  its worker --> subdirectory
 *     (src/group) <--------------------------    |
 *                completions: zn_store_next()    | records; notices
 *                                                |
 *                 zn_stores_turn()           directory  <------->  its worker --> the other files
 *                 zn_stores_write()              '--> io_uring, or a thread --> the open segment
 *
 *   1. The store knows no group, no node and no Raft instance. It calls nothing above it but
 *      `wake`, `gather`, and the readers that a request brings along.
 *   2. A job gets its files and its own arguments, and nothing else. The loop leaves both alone
 *      until it has taken the job back.
 *   3. The jobs of a store run in the order of their requests, and a read pins its segment. So a
 *      file that a request names is still there, whatever compaction follows. Two may be overtaken:
 *      a later step of a long compaction, and a change of the metadata that waits for another one.
 *   4. A request ends in one completion, unless its comment says otherwise. Notices tell what the
 *      store has found, or done on its own: it preallocates, writes checkpoints, frees segments,
 *      and scrubs. Those about the WAL go to each store that shares it.
 *   5. Work that has failed backs off for ZN_RAFT_RETRY_US, and is reported once for each errno.
 *      The store repeats an append, and its own work. Any other request is the caller's to repeat
 *      (zn_store_backs_off()).
 *   6. A bad file stays in place until other files have all its contents.
 *   7. A log that is idle, stopped or not open keeps its records, and holds up no other log.
 *
 * Unless their comment says otherwise, functions never block, and belong to the loop; after its
 * end, to one thread at a time. store/internal.h lists the files of this layer.
 */
#ifndef ZN_STORE_STORE_H
#define ZN_STORE_STORE_H

#include "os/worker.h"
#include "storage/snapshots.h"
#include "storage/wal.h"
#include "store/wal_ring.h"

struct zn_store;
struct zn_directory;

/* Those of a node. */
struct zn_stores {
    struct zn_wal_ring ring;
    struct zn_directory *directories;
    unsigned directories_n;
    struct zn_directory *next_writer; /* that begins the ring's next round; NULL: the first */
    struct zn_store *due;             /* a stack of those that have got a notice */
    pthread_mutex_t leave_lock;       /* if no loop has ever run, any thread may close a log */
};

void zn_stores_init(struct zn_stores *stores, struct zn_ring_loop loop);

/* ---- completions ---- */

/* Each kind has a back-off of its own. */
enum zn_store_work {
    ZN_WORK_APPEND,
    ZN_WORK_PREALLOCATION, /* its end is reported as that of APPEND, with the next record */
    ZN_WORK_MANIFEST,
    ZN_WORK_METADATA,
    ZN_WORK_MOVE,
    ZN_WORK_INSTALL,
    ZN_WORK_COMPACTION,
    ZN_WORK_RECOVERY, /* may also end with QUARANTINED instead of WORKING */
    ZN_WORK_RELEASE,  /* of the quarantine; ends with RELEASED instead */
    /* The failures of these are reported by the file, and not by the work. */
    ZN_WORK_REPLAY,
    ZN_WORK_SCRUB,
    ZN_WORK_WAL_REPAIR,
    ZN_WORKS_N,
};

enum zn_store_completion_type {
    /* The end of a request, with `rc` and `fault`, and the member that is named here. */
    ZN_STORE_APPENDED, /* appended; never fails */
    ZN_STORE_BOOTSTRAP_SAVED,
    ZN_STORE_ALARM_SAVED,
    ZN_STORE_CREATED,
    ZN_STORE_DELETED,
    ZN_STORE_LOG_BEGUN,    /* recovered */
    ZN_STORE_RECOVERED,    /* recovered; ends the wait for an unreadable file */
    ZN_STORE_ENTRIES_READ, /* entries */
    ZN_STORE_SNAPSHOT_CREATED,
    ZN_STORE_SNAPSHOT_PUBLISHED, /* published */
    ZN_STORE_SNAPSHOT_OPENED,
    ZN_STORE_CHUNK_READ,         /* chunk */
    ZN_STORE_CHUNK_WRITTEN,      /* chunk_bytes; never fails */
    ZN_STORE_SNAPSHOT_INSTALLED, /* configuration */

    /* Notices. */
    ZN_STORE_FAILING,      /* work, fault: it has begun to fail, or fails with another errno */
    ZN_STORE_WORKING,      /* work: it has succeeded again */
    ZN_STORE_SLOW,         /* a record has waited for ZN_SLOW_WRITE_US; WORKING follows */
    ZN_STORE_READ_FAILING, /* fault: a file cannot be read, but is not given up yet */
    ZN_STORE_BAD_FILE,     /* file, fault: it is given up, and needs a repair */
    ZN_STORE_BAD_BACKUP,   /* fault: the copy that a restore has left, while there is no log */
    ZN_STORE_REPAIRED,     /* file */
    ZN_STORE_SCRUBBED,     /* scrubbed: a pass has ended */
    ZN_STORE_BAD_COPY,     /* fault: one copy of a mirror at the start; the other replaces it */
    ZN_STORE_TORN,         /* file: recovery has left out its last batch */
    ZN_STORE_QUARANTINED,  /* fault: the cause */
    ZN_STORE_LOSS,         /* fault: the subdirectory and the WAL did not fit together */
    ZN_STORE_UNREADABLE,   /* recovery keeps failing: see zn_store_give_up_file() */
    ZN_STORE_RELEASED,     /* the files in quarantine are deleted */
    ZN_STORE_REMOVED,      /* the start has done what the operator's files `remove-...` ask for */

    /* About another log in the directory, which does not run; `fault` names its subdirectory. */
    ZN_STORE_UNOPENED,        /* the program has not opened it, or has failed to */
    ZN_STORE_UNOPENED_IS_BAD, /* the scrubber has found that */
    ZN_STORE_ABANDONED,       /* its records could not be moved, and go into quarantine */
};

/* What a recovery has found, beside the records. */
struct zn_recovered {
    struct zn_raft_snapshot snapshot; /* index 0: none */
    struct zn_program snapshot_program;
    struct zn_identity snapshot_identity; /* without its source_id */
    bool is_snapshot_full;                /* it has the program's state */
    uint64_t loss;                        /* as in the metadata */
};

struct zn_store_completion {
    enum zn_store_completion_type type;
    bool is_shared; /* a notice that each store of the directory gets */
    int rc;
    struct zn_fault fault; /* only where `rc` is not 0, or the type names it */
    union {
        struct zn_appended {
            size_t bytes;       /* of the record */
            size_t batch_bytes; /* of the write that it has shared */
            uint64_t took_us;   /* since zn_store_append() */
        } appended;
        struct zn_recovered recovered;
        struct zn_entries_read *entries;
        struct zn_published {
            struct zn_raft_snapshot snapshot;
            enum zn_snapshot_purpose purpose;
        } published;
        struct zn_chunk_read *chunk;
        size_t chunk_bytes;
        struct zn_raft_command *configuration; /* a reference that the caller drops; or NULL */
        enum zn_store_work work;
        struct zn_datafile file;
        struct {
            uint64_t took_us;
            bool is_first;
        } scrubbed;
    };
};

/* In each turn of the loop, before those of its stores: ends writes and jobs of the directories,
 * and starts their own work. Returns when it is due again, unless something wakes the loop; but
 * call it at least every ZN_RAFT_HEARTBEAT_US. */
uint64_t zn_stores_turn(struct zn_stores *stores, uint64_t now_us);

/* The next completion, valid until the next call; or NULL. Take all of them: at each wake-up, and
 * whenever zn_store_is_due(). Meanwhile, any request may be made. */
const struct zn_store_completion *zn_store_next(struct zn_store *store, uint64_t now_us);
/* Whether there is one for which nothing calls `wake`. */
bool zn_store_is_due(const struct zn_store *store);
/* After zn_stores_turn(): the `arg` of another store that is due; or NULL. */
void *zn_stores_take_due(struct zn_stores *stores);
/* Starts the store's own work. At least every ZN_RAFT_HEARTBEAT_US, until zn_store_stop(). */
void zn_store_tick(struct zn_store *store, uint64_t now_us);
/* Or only by this time, if it has nothing to do until then; 0: it has. */
uint64_t zn_store_rests_until_us(const struct zn_store *store);
/* Whether this work has failed a moment ago. */
bool zn_store_backs_off(const struct zn_store *store, enum zn_store_work work, uint64_t now_us);

/* Private: the store's part of a request whose memory is the caller's. */
struct zn_file_job {
    struct zn_job job; /* first */
    struct zn_logdir *files;
    bool is_suspended; /* they are, before and after the job */
    /* In the file worker; returns `rc`. */
    int (*run)(struct zn_logdir *files, struct zn_file_job *job);
    /* Then in the loop; may free the job, or submit it again. */
    void (*end)(struct zn_store *store, struct zn_file_job *job);
    int rc;
    struct zn_fault fault;
};

/* Private, too: keeps a segment from compaction while a job reads it. */
struct zn_segment_pin {
    struct zn_segment_pin *next;
    uint64_t segment;
    bool was_tallied;
};

/* ---- the start: until zn_store_attach(), before the loop runs, and these block ---- */

struct zn_store_options {
    const char *path; /* of the data directory; both strings are kept */
    const char *log;  /* its name */
    /* From another thread: a job has ended, so the loop should call zn_store_next(). */
    void (*wake)(void *arg);
    void *arg;
    /* For one of very many: its jobs run there, and it holds no descriptor between them. Or
     * NULL. */
    struct zn_pool *pool;
};

/* Touches no file, and starts no thread. NULL: out of memory. */
struct zn_store *zn_store_open(const struct zn_store_options *options);

/* Locks the data directory, unless one of `others` has it; that may be NULL. Then opens or makes
 * the log's subdirectory. After a failure it can be called again, for another replica. */
int zn_store_lock(struct zn_store *store, const struct zn_stores *others,
                  const struct zn_claim *claim, struct zn_fault *fault);
/* As far as it could be read. Only while no job is under way. */
const struct zn_metadata *zn_store_metadata(const struct zn_store *store);
/* Calls `visit` with the name of each log that the data directory has a trace of; perhaps twice. */
int zn_store_list_logs(const struct zn_store *store, void (*visit)(const char *log, void *arg),
                       void *arg, struct zn_fault *fault);
/* Gives the subdirectory to another replica. */
int zn_store_rename(struct zn_store *store, const char *replica, struct zn_fault *fault);

/* As zn_snapshot_restore(). */
int zn_store_restore(struct zn_store *store, const char *path, const struct zn_restorer *restorer,
                     struct zn_fault *fault);
/* Undoes a restore whose copy is bad. On success, `fault` says what was bad, or has code 0. */
int zn_store_drop_bad_backup(struct zn_store *store, struct zn_fault *fault);

/* Gets what a recovery reads, perhaps in the file worker. A failed attempt may be followed by
 * another, so `begin` discards what it has. Returns 0 or ZMQNET_ENOMEM. */
struct zn_recovery_reader {
    int (*begin)(const struct zn_metadata *metadata, const struct zn_snapshot_reader *snapshot,
                 const struct zn_raft_partial_snapshot *incoming, void *arg);
    struct zn_replay records; /* whose `arg` is also that of `begin` */
};

/* Verifies the WAL, unless another store has, and the snapshot; and replays the log's records. If
 * other members can send what is lost:
 *
 *   a corrupt file      is quarantined at once.
 *   an unreadable one   may be sound. The result is 0, but zn_store_awaits_file(): the store tries
 *                       again, with the same reader, until ZN_STORE_RECOVERED.
 *
 * Otherwise either is an error, and changes nothing. A subdirectory that belongs to no log takes
 * no records before zn_store_begin_log(). */
int zn_store_recover(struct zn_store *store, const struct zn_recovery_reader *reader,
                     bool has_other_members, struct zn_recovered *recovered,
                     struct zn_fault *fault);

/* After that: whether it has any record or snapshot, or may have had one. */
bool zn_store_has_data(const struct zn_store *store);

/* From now on the store belongs to the loop, like the `others` of zn_store_lock(). */
void zn_store_attach(struct zn_store *store, struct zn_stores *stores);
/* Whether a child of fork() closes the descriptors, as by default. Before the first request. */
void zn_store_set_clofork(const struct zn_store *store, bool clofork);

/* ---- a log that comes and goes while the loop runs ---- */

/* In place of the start: makes a subdirectory beside that of `neighbour`, for a log that the data
 * directory lacks. zn_store_begin_log() is next. Ends in ZN_STORE_CREATED, and can be repeated
 * after a failure. The claim's string is kept. */
void zn_store_create(struct zn_store *store, const struct zn_store *neighbour,
                     const struct zn_claim *claim, const struct zn_recovery_reader *reader);
/* Of a store that is stopped, idle and not appending: deletes all that the log has on disk. Ends in
 * ZN_STORE_DELETED, and can be repeated after a failure. */
void zn_store_delete(struct zn_store *store);

/* ---- recovery, while the loop runs ---- */

/* Enters the log into a subdirectory that has none, and recovers with the reader of
 * zn_store_recover(). Undoes a restore unless the log begins with that backup. */
void zn_store_begin_log(struct zn_store *store, const struct zn_log_origin *origin,
                        const struct zn_bootstrap_record *record);
/* For an unreadable file. */
bool zn_store_awaits_file(const struct zn_store *store);
/* The log can do without this replica's files. After ZN_UNREADABLE_TRIES, the store then tries once
 * more, and quarantines the file if that fails; a segment that no log can read, once all that wait
 * for it have said so. Like any such try, it has no completion if the wait goes on, or the store
 * has stopped. */
void zn_store_give_up_file(struct zn_store *store);
/* Deletes the files in quarantine that no other log needs, unless that backs off. Has only
 * notices. */
void zn_store_release_quarantine(struct zn_store *store);

/* ---- the WAL ---- */

/* After the turns of the stores: starts the next write of each WAL that has none. It first calls
 * `gather` with the `arg` of each store that has asked for that. What accumulates during a
 * write becomes the next record (group commit). */
void zn_stores_write(struct zn_stores *stores, void (*gather)(void *arg));
/* It may have a record, and asks for one `gather`. */
void zn_store_ask_to_append(struct zn_store *store);
/* Only from that `gather`, and once. Copies the record. Returns 0 or ZMQNET_ENOMEM. */
int zn_store_append(struct zn_store *store, const struct zn_raft_record *record);
/* Frees the buffers for batches that are empty, down to so much in all. Returns the bytes freed. */
size_t zn_stores_shrink(struct zn_stores *stores, size_t kept_bytes);

struct zn_entries_read {
    struct zn_file_job job;    /* first */
    struct zn_wal_entries wal; /* `first` and `cursor` go in; the caller frees the entries */
    bool is_replay;            /* recovery has seen them, so finding none is corruption */
    bool is_given_up;          /* the result: it has failed, and its file is a bad one */

    /* Private. */
    struct zn_history run; /* a copy of the one that has them */
    uint64_t end;
    struct zn_segment_pin pin;
};

/* Whether a record has this entry, which is `last` at most. */
bool zn_store_has_entry(const struct zn_store *store, uint64_t index, uint64_t last);
/* Reads that one, and those that follow in the same file, up to `last`. Returns false, and nothing
 * follows, if memory is short. */
bool zn_store_read_entries(struct zn_store *store, struct zn_entries_read *read, uint64_t last);

/* ---- the metadata: one request of each kind at a time; both back off as ZN_WORK_METADATA ---- */

void zn_store_save_bootstrap(struct zn_store *store, const struct zn_bootstrap_record *record,
                             uint32_t shards_n);
void zn_store_save_alarm(struct zn_store *store, const struct zn_alarm *alarm);

/* ---- snapshots: one at a time is taken, one installed, and one opened ---- */

/* Opens the writer, which the caller fills and closes in a thread or process of its own. */
void zn_store_create_snapshot(struct zn_store *store, struct zn_snapshot_writer *writer);
/* Gives that file its name; or deletes it, if `error` (an errno of the writer) is not 0. */
void zn_store_publish_snapshot(struct zn_store *store, const struct zn_raft_snapshot *snapshot,
                               bool is_backup, int error);

/* Copies a chunk from the leader. One that cannot be written fails the installation. Returns
 * false, and nothing follows, if memory is short. */
bool zn_store_write_chunk(struct zn_store *store, uint64_t offset, const void *data, size_t bytes);
/* Verifies what was written, and gives it its name. Backs off as ZN_WORK_INSTALL. */
void zn_store_install_snapshot(struct zn_store *store, const struct zn_raft_snapshot *snapshot);

/* Raft now goes by this snapshot, which was published or installed. So does compaction. */
void zn_store_adopt_snapshot(struct zn_store *store, const struct zn_raft_snapshot *snapshot);

/* Opens `reader` and begins its payload; then, still in the file worker, calls `read`, whose result
 * is that of the request. On success the caller closes the reader. */
void zn_store_open_snapshot(struct zn_store *store, uint64_t index,
                            struct zn_snapshot_reader *reader,
                            int (*read)(void *arg, struct zn_fault *fault), void *arg);

struct zn_chunk_read {
    struct zn_file_job job; /* first */
    uint64_t index;         /* of the snapshot */
    uint64_t offset;
    uint8_t *data;
    size_t bytes;  /* wanted; then those verified: fewer at the end, and none after a fault */
    bool has_more; /* the result: the file goes on behind them */
};

void zn_store_read_chunk(struct zn_store *store, struct zn_chunk_read *read);
/* In the completion of a failed chunk whose file has to exist, which only the caller knows. Returns
 * whether the file is given up. */
bool zn_store_judge_read(struct zn_store *store, const struct zn_fault *fault);

/* ---- compaction ---- */

/* What a snapshot at this index would save. */
struct zn_wal_saving zn_store_saving(const struct zn_store *store, uint64_t index);
/* Deletes what the latest snapshot has made obsolete, except `kept_bytes` of records and the
 * snapshots with these indexes. Has only notices. Returns false if memory is short. */
bool zn_store_compact(struct zn_store *store, uint64_t kept_bytes, const uint64_t *in_use,
                      size_t in_use_n);

/* ---- bad files ---- */

/* Those that the running replica has to replace. */
struct zn_bad_files {
    bool mirror;                  /* the manifest or the metadata; the store rewrites it itself */
    uint64_t snapshot_index;      /* of the latest snapshot; 0: that is sound */
    uint64_t last_snapshot_index; /* of the last one that was bad, for compaction */
    bool segment;                 /* whichever logs have records there */
    bool records;                 /* of this log are in a bad file, or in a segment before one */
};

struct zn_bad_files zn_store_bad_files(const struct zn_store *store);

/* Then memory may hold the last copy of something, and nobody may be told to restart. */
static inline bool zn_bad_files_any(struct zn_bad_files bad)
{
    return bad.mirror || bad.snapshot_index != 0 || bad.segment || bad.records;
}

/* Whether the caller has to take the next step towards the repair of a file of records. The log
 * needs it no more once a snapshot at *index is compacted. UINT64_MAX: first another record has to
 * be written. */
bool zn_store_take_wal_repair(struct zn_store *store, uint64_t *index);

/* ---- how things stand ---- */

struct zn_store_status {
    uint64_t snapshot_bytes; /* of the latest one */
    uint64_t used_bytes;     /* by the subdirectory, and by the WAL that it may share */
    uint64_t free_bytes;     /* of the disk, at the last preallocation or compaction */
    bool is_appending;       /* a record is not durable yet */
    bool is_compacting;
    bool has_quarantine;
};

struct zn_store_status zn_store_status(const struct zn_store *store);
/* Of the latest one; 0: there is none. */
uint64_t zn_store_snapshot_index(const struct zn_store *store);
/* Why no record becomes durable: an errno, ETIMEDOUT if the disk hangs; or 0. */
int zn_store_error(const struct zn_store *store, uint64_t now_us);
/* The name of its subdirectory, if the data directory has other logs, too; else "". */
struct zn_datafile zn_store_place(const struct zn_store *store);
/* As zn_fault_explain(). Also after zn_store_finish(). */
int zn_store_explain(const struct zn_store *store, const struct zn_fault *fault, const char *then,
                     struct zmqnet_diag *diag);
void zn_store_assert_invariants(const struct zn_store *store);

/* ---- the end, in this order ---- */

/* No long work goes on, and no further file is given up. Requests still complete. */
void zn_store_stop(struct zn_store *store);
/* Whether no thread is at work for it, nor any write for a WAL that it is the last to have. */
bool zn_store_is_idle(const struct zn_store *store);
/* Then the loop lets go of it. Its WAL goes on for the others. Idempotent. */
void zn_store_leave(struct zn_store *store);
/* Or, in the loop's thread after its end: waits for the writes in the ring, and lets go of all. */
void zn_stores_drain(struct zn_stores *stores);

/* The rest in any one thread, once the store has left, or if no loop has ever run. Blocks until all
 * its jobs have ended; take their completions afterwards. */
void zn_store_drain(struct zn_store *store);
/* Closes the files; the last store of a directory also notes the end of the WAL. Blocks.
 * Idempotent. A stopped store that has never had a request needs no drain before this, and its loop
 * may go on asking it. */
void zn_store_finish(struct zn_store *store);
/* Sets *store to NULL. */
void zn_store_close(struct zn_store **store);

#endif
