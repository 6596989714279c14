/* SPDX-License-Identifier: MIT */
/*
 * A log store ("store" in this directory) owns the files of one log while a replica runs.
 * src/disk/files defines the files, and its functions block. This layer decides when to access the
 * files, and does so in worker threads, so that the event loop never waits. Stores in the same data
 * directory share its WAL.
 *
 *               requests, zn_logstore_tick()             jobs
 *   the driver  ---------------------------->  store  <-------->  its worker --> subdirectory
 *   (log/group) <----------------------------    |
 *              completions: zn_logstore_next()   | records; notices
 *                                                |
 *               zn_logstores_turn()          directory  <------>  its worker --> the other files
 *               zn_logstores_write()             '--> io_uring, or a thread --> the open segment
 *
 *   1. The store knows nothing about groups, nodes or Raft instances. It calls upwards only through
 *      `wake`, `gather`, and the callbacks that are passed with a request.
 *   2. A job may access only its files and its own arguments. The loop must not touch either until
 *      the job has ended.
 *   3. The jobs of a store run in the order of their requests, and a read pins its segment. So a
 *      file that a request names still exists when the job runs, even if a compaction follows.
 *      There are three exceptions to the order. Later requests may overtake the remaining steps of
 *      a long compaction, a metadata update that is waiting for an earlier update, and the creation
 *      of a snapshot that is waiting for space.
 *   4. Each request ends with one completion, unless its comment says otherwise. The store also
 *      works on its own: it preallocates, writes checkpoints, frees segments and scrubs. It reports
 *      the results as notices. A notice about the WAL goes to every store that shares the WAL.
 *   5. Work that has failed backs off for ZN_RAFT_RETRY_US, and is reported once for each errno.
 *      The store retries appends and its own work. The caller must retry any other request, after
 *      checking zn_logstore_backs_off().
 *   6. A file is damaged if it is corrupt or remains unreadable. A damaged file stays in place
 *      until all its contents are stored in other files.
 *   7. A log that is idle, stopped or not open keeps its records, but does not delay other logs.
 *   8. The data directory manages the space of the disk for all its logs (budget.h). It asks for
 *      snapshots, and says how much room is left for entries.
 *
 * Unless their comment says otherwise, functions never block and must be called in the loop. After
 * the loop has ended, one thread at a time may call them. internal.h lists the source files.
 */
#ifndef ZN_DISK_DRIVER_LOGSTORE_H
#define ZN_DISK_DRIVER_LOGSTORE_H

#include "disk/driver/room_ledger.h"
#include "disk/driver/wal_ring.h"
#include "disk/files/snapshots.h"
#include "disk/files/wal.h"
#include "os/worker.h"

struct zn_logstore;
struct zn_directory;

/* All stores of one node. */
struct zn_logstores {
    struct zn_wal_ring ring;
    struct zn_directory *directories;
    unsigned directories_n;
    /* The directory that writes first in the next round. NULL means the head of the list. */
    struct zn_directory *next_writer;
    struct zn_logstore *due;    /* a stack of the stores that have a new notice */
    pthread_mutex_t leave_lock; /* if no loop has ever run, any thread may close a log */
};

void zn_logstores_init(struct zn_logstores *stores, struct zn_ring_loop loop);

/* ---- completions ---- */

/* Each kind of work has its own back-off. */
enum zn_logstore_work {
    ZN_WORK_APPEND,
    /* Preallocating the next segment. When it works again, the next record reports that as
     * ZN_LOGSTORE_WORKING for ZN_WORK_APPEND. */
    ZN_WORK_PREALLOCATION,
    ZN_WORK_MANIFEST,
    ZN_WORK_METADATA,
    ZN_WORK_MOVE,
    ZN_WORK_INSTALL,
    ZN_WORK_COMPACTION,
    ZN_WORK_RESERVE, /* keeping room for entries beside the reserve for compaction */
    /* Retrying a recovery. Its failure ends with ZN_LOGSTORE_WORKING or ZN_LOGSTORE_QUARANTINED. */
    ZN_WORK_RECOVERY,
    ZN_WORK_RELEASE, /* deleting quarantined files; ends with RELEASED, not WORKING */
    /* A failure of the following work is reported as a damaged file, and not as FAILING. */
    ZN_WORK_REPLAY,
    ZN_WORK_SCRUB,
    ZN_WORK_WAL_REPAIR,
    ZN_WORKS_N,
};

enum zn_logstore_completion_type {
    /* Each of these ends a request. It sets `rc` and `fault`, and the member of the union that its
     * comment names. */
    ZN_LOGSTORE_APPENDED, /* sets `appended`; never fails */
    ZN_LOGSTORE_BOOTSTRAP_SAVED,
    ZN_LOGSTORE_ALARM_SAVED,
    ZN_LOGSTORE_CREATED,
    ZN_LOGSTORE_DELETED,
    ZN_LOGSTORE_LOG_BEGUN,    /* sets `recovered` */
    ZN_LOGSTORE_RECOVERED,    /* sets `recovered`; ends the wait for an unreadable file */
    ZN_LOGSTORE_ENTRIES_READ, /* sets `entries` */
    ZN_LOGSTORE_SNAPSHOT_CREATED,
    ZN_LOGSTORE_SNAPSHOT_PUBLISHED, /* sets `published` */
    ZN_LOGSTORE_SNAPSHOT_OPENED,
    ZN_LOGSTORE_CHUNK_READ,         /* sets `chunk` */
    ZN_LOGSTORE_CHUNK_WRITTEN,      /* sets `chunk_bytes`; never fails */
    ZN_LOGSTORE_SNAPSHOT_INSTALLED, /* sets `configuration` */

    /* Notices. The comment names the fields that are set. */
    ZN_LOGSTORE_FAILING,         /* work, fault: the work has started to fail, or has a new errno */
    ZN_LOGSTORE_WORKING,         /* work: the work has succeeded again */
    ZN_LOGSTORE_SLOW,            /* a record has waited for ZN_SLOW_WRITE_US; WORKING follows */
    ZN_LOGSTORE_SNAPSHOT_WANTED, /* `needs_snapshot` of the status has become true */
    ZN_LOGSTORE_READ_FAILING,    /* fault: a read has failed, and will be retried */
    ZN_LOGSTORE_DAMAGED_FILE,    /* file, fault: the file needs a repair */
    /* fault: the copy of a backup is damaged, and the log has not started yet */
    ZN_LOGSTORE_DAMAGED_BACKUP,
    ZN_LOGSTORE_REPAIRED, /* file: the damaged file has been repaired */
    /* scrubbed: the scrubber has finished a pass over all files */
    ZN_LOGSTORE_SCRUBBED,
    /* fault: one of the two copies in the manifest or the metadata is damaged, and is replaced from
     * the other copy */
    ZN_LOGSTORE_DAMAGED_COPY,
    ZN_LOGSTORE_TORN,        /* file: recovery has dropped the file's torn last batch */
    ZN_LOGSTORE_QUARANTINED, /* fault: why files were quarantined */
    ZN_LOGSTORE_LOSS,        /* fault: the subdirectory and the WAL do not match */
    ZN_LOGSTORE_UNREADABLE,  /* recovery keeps failing: see zn_logstore_give_up_file() */
    ZN_LOGSTORE_RELEASED,    /* the files in quarantine are deleted */

    /* Notices about another log in the same directory, which is not running. `fault` names its
     * subdirectory. */
    /* The program has not opened the other log, or has failed to open it. */
    ZN_LOGSTORE_UNOPENED,
    /* The scrubber has found a damaged file in the other log's subdirectory. */
    ZN_LOGSTORE_UNOPENED_IS_DAMAGED,
    /* The other log's records could not be moved out of the WAL, and are quarantined. */
    ZN_LOGSTORE_ABANDONED,
};

/* What a recovery has found, in addition to the records. */
struct zn_recovered {
    struct zn_raft_snapshot snapshot; /* index 0: none */
    struct zn_program snapshot_program;
    struct zn_identity snapshot_identity;
    bool is_snapshot_full;   /* the snapshot contains the program's state */
    uint64_t loss_epoch;     /* as in the metadata */
    uint64_t incoming_index; /* the index of a partly received snapshot; 0: there is none */
};

struct zn_logstore_completion {
    enum zn_logstore_completion_type type;
    bool is_shared; /* a notice that each store of the directory gets */
    int rc;
    struct zn_fault fault; /* set only if `rc` is not 0, or the type's comment says so */
    union {
        struct zn_appended {
            size_t bytes;       /* the length of the record */
            size_t batch_bytes; /* the length of the write that contained the record */
            uint64_t took_us;   /* since zn_logstore_append() */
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
        enum zn_logstore_work work;
        struct zn_datafile file;
        struct {
            uint64_t took_us;
            bool is_first;
        } scrubbed;
    };
};

/* Call this in each turn of the loop, before the turns of the stores. It completes the writes and
 * jobs of the data directories, and starts their background work. Returns the time at which it must
 * be called again. Call it at least every ZN_RAFT_HEARTBEAT_US in any case. */
uint64_t zn_logstores_turn(struct zn_logstores *stores, uint64_t now_us);

/* Returns the next completion, which is valid until the next call, or NULL. Take all completions
 * after each wake-up, and whenever zn_logstore_is_due(). Requests may be made between the calls. */
const struct zn_logstore_completion *zn_logstore_next(struct zn_logstore *store, uint64_t now_us);
/* Whether a completion is pending for which `wake` will not be called. */
bool zn_logstore_is_due(const struct zn_logstore *store);
/* Call this after zn_logstores_turn(). Returns the `arg` of the next store that is due, or NULL. */
void *zn_logstores_take_due(struct zn_logstores *stores);
/* Starts the store's background work. Call it at least every ZN_RAFT_HEARTBEAT_US, until
 * zn_logstore_stop(). */
void zn_logstore_tick(struct zn_logstore *store, uint64_t now_us);
/* Returns the time at which an idle store next needs a tick, or 0 if work is pending. */
uint64_t zn_logstore_rests_until_us(const struct zn_logstore *store);
/* Whether this work has failed too recently to be retried. */
bool zn_logstore_backs_off(const struct zn_logstore *store, enum zn_logstore_work work,
                           uint64_t now_us);

/* Private: the store's part of a request whose memory belongs to the caller. */
struct zn_file_job {
    struct zn_job job; /* must be the first member */
    struct zn_logdir *files;
    /* The store holds no descriptor between jobs, so the subdirectory is opened before this job and
     * closed after it. */
    bool is_suspended;
    /* Runs in the file worker, and returns `rc`. */
    int (*run)(struct zn_logdir *files, struct zn_file_job *job);
    /* Runs afterwards in the loop. It may free the job, or submit it again. */
    void (*end)(struct zn_logstore *store, struct zn_file_job *job);
    int rc;
    struct zn_fault fault;
};

/* Private: prevents the compaction of a segment while a job reads it. */
struct zn_segment_pin {
    struct zn_segment_pin *next;
    uint64_t segment;
    bool was_tallied;
};

/* ---- startup: these functions block, and come before zn_logstore_attach() ---- */

struct zn_logstore_options {
    const char *path; /* the data directory; neither `path` nor `log` is copied */
    const char *log;  /* the name of the log */
    /* Called from another thread when a job has ended. The loop must then call
     * zn_logstore_next(). */
    void (*wake)(void *arg);
    void *arg;
    /* May be NULL. Otherwise the jobs run in this pool, and the store holds no descriptor between
     * them. That allows a node to have thousands of stores. */
    struct zn_pool *pool;
    /* The program stores its state on disk, so ordinary snapshots are small
     * (log/group/snapshots.h). */
    bool has_state_on_disk;
};

/* Touches no file, and starts no thread. Returns NULL if memory is short. */
struct zn_logstore *zn_logstore_open(const struct zn_logstore_options *options);

/* Locks the data directory, unless a store in `others` has already locked it. `others` may be NULL.
 * Then opens or creates the log's subdirectory. After a failure, it may be called again with the
 * name of another replica. */
int zn_logstore_lock(struct zn_logstore *store, const struct zn_logstores *others,
                     const struct zn_claim *claim, struct zn_fault *fault);
/* Returns the metadata, as far as it could be read. No job may be running. */
const struct zn_metadata *zn_logstore_metadata(const struct zn_logstore *store);
/* Returns the random id that the data directory received when it was created. */
uint64_t zn_logstore_wal_id(const struct zn_logstore *store);
/* Calls `visit` with the name of each log that has a subdirectory or a manifest entry. A name may
 * be passed twice. */
int zn_logstore_list_logs(const struct zn_logstore *store,
                          void (*visit)(const char *log, void *arg), void *arg,
                          struct zn_fault *fault);
/* Like zn_logstore_list_logs(), for each log that has a tombstone (disk/files/logdir.h). */
int zn_logstore_list_tombstones(const struct zn_logstore *store,
                                void (*visit)(const char *log, void *arg), void *arg,
                                struct zn_fault *fault);
int zn_logstore_remove_tombstone_of(struct zn_logstore *store, const char *log,
                                    struct zn_fault *fault);
/* Records that the subdirectory now belongs to a replica with another name. */
int zn_logstore_rename(struct zn_logstore *store, const char *replica, struct zn_fault *fault);

/* Records that the log exists, so that no later startup bootstraps an empty log. */
int zn_logstore_note_log(struct zn_logstore *store, struct zn_fault *fault);

/* Restores a backup with zn_snapshot_restore(). */
int zn_logstore_restore(struct zn_logstore *store, const char *path,
                        const struct zn_restorer *restorer, struct zn_fault *fault);
/* Undoes a restore if the copy of the backup is damaged. On success, `fault` describes the damage,
 * or has the code 0 if there was none. */
int zn_logstore_drop_damaged_backup(struct zn_logstore *store, struct zn_fault *fault);

/* Receives what a recovery reads, possibly in the file worker. A failed attempt may be retried, so
 * `begin` must discard what it has received before. Returns 0 or ZMQNET_ENOMEM. */
struct zn_recovery_reader {
    int (*begin)(const struct zn_metadata *metadata, const struct zn_snapshot_reader *snapshot,
                 const struct zn_raft_partial_snapshot *incoming, void *arg);
    struct zn_replay records; /* its `arg` is also passed to `begin` */
};

/* Verifies the snapshot, and the WAL unless another store has done so. Then replays the log's
 * records. With `may_lose`, which is as in struct zn_claim:
 *
 *   - A corrupt file is quarantined at once.
 *   - An unreadable file is kept, because it may be valid. The result is 0, but
 *     zn_logstore_awaits_file() is true. The store retries with the same reader, and finally
 *     reports ZN_LOGSTORE_RECOVERED.
 *
 * Without `may_lose`, both cases are errors and change nothing. A subdirectory that belongs to
 * no log accepts no records until zn_logstore_begin_log(). Its store never waits for the WAL. It
 * repeats its recovery once the WAL can be read, and reports ZN_LOGSTORE_RECOVERED only if that
 * fails permanently. */
int zn_logstore_recover(struct zn_logstore *store, const struct zn_recovery_reader *reader,
                        bool may_lose, struct zn_recovered *recovered, struct zn_fault *fault);

/* Call this after the recovery. Returns whether the log has any record or snapshot, or has a file
 * that cannot be read. */
bool zn_logstore_has_data(const struct zn_logstore *store);

/* Hands the log store over to the event loop. `stores` must be the `others` of zn_logstore_lock(),
 * if those were given. */
void zn_logstore_attach(struct zn_logstore *store, struct zn_logstores *stores);
/* Sets whether a child of fork() closes the store's descriptors, which is the default. Call it
 * before the first request. */
void zn_logstore_set_clofork(const struct zn_logstore *store, bool clofork);
/* Creates the local socket of the store's data directory, as zn_datadir_listen() does. Blocks. */
int zn_logstore_listen(const struct zn_logstore *store, int *fd);
/* If the local socket was deleted and has been created again, returns the new listening socket, and
 * sets *old_fd to the socket that it replaces. The caller closes both. Otherwise returns -1. Does
 * not block. */
int zn_logstore_take_renewed_socket(const struct zn_logstore *store, int *old_fd);

/* ---- creating and deleting a log while the loop runs ---- */

/* Replaces the startup functions for a log that is new to the data directory. Creates a
 * subdirectory next to that of `neighbour`. Ends in ZN_LOGSTORE_CREATED, and may be retried after a
 * failure. The next step is zn_logstore_begin_log(). The string in `claim` is not copied. */
void zn_logstore_create(struct zn_logstore *store, const struct zn_logstore *neighbour,
                        const struct zn_claim *claim, const struct zn_recovery_reader *reader);
/* Deletes all files of the log. The store must be stopped and idle, and must not be appending. Ends
 * in ZN_LOGSTORE_DELETED, and may be retried after a failure. */
void zn_logstore_delete(struct zn_logstore *store);
/* Removes the tombstone that zn_logstore_delete() has left. Ends in ZN_LOGSTORE_DELETED, and may be
 * retried after a failure. */
void zn_logstore_remove_tombstone(struct zn_logstore *store);

/* ---- recovery, while the loop runs ---- */

/* Stores the origin and the bootstrap record in a subdirectory that belongs to no log yet, and
 * recovers with the reader that was passed to zn_logstore_recover(). Undoes a restore, unless the
 * log starts from that backup. Ends in ZN_LOGSTORE_LOG_BEGUN. */
void zn_logstore_begin_log(struct zn_logstore *store, const struct zn_log_origin *origin,
                           const struct zn_bootstrap_record *record);
/* Whether the recovery is waiting for a file that cannot be read. */
bool zn_logstore_awaits_file(const struct zn_logstore *store);
/* Answers ZN_LOGSTORE_UNREADABLE: the log can survive without this replica's files, so the file
 * that the recovery cannot read may be given up. After ZN_UNREADABLE_TRIES failed reads, the store
 * then tries once more, and quarantines the file if that fails. A shared segment is quarantined
 * only when every log that waits for it has called this function. There is no completion if the
 * wait continues, or if the store has stopped. */
void zn_logstore_give_up_file(struct zn_logstore *store);
/* Deletes the quarantined files that no other log needs, unless this work is backing off. The
 * result is reported only in notices. */
void zn_logstore_release_quarantine(struct zn_logstore *store);

/* ---- the WAL ---- */

/* Call this after the turns of the stores. It starts the next write of each WAL that is idle. It
 * first calls `gather` with the `arg` of each store that has asked to append. So whatever
 * accumulates during one write goes into the next write (group commit). */
void zn_logstores_write(struct zn_logstores *stores, void (*gather)(void *arg));
/* Asks for one call of `gather`, because the log may have a record to append. */
void zn_logstore_ask_to_append(struct zn_logstore *store);
/* A record should be no longer than this, unless it has only one entry. A longer record could need
 * a segment for which the disk will never have room. */
uint64_t zn_logstore_record_bytes_max(const struct zn_logstore *store);
/* Must be called from `gather`, at most once. Copies the record. Returns 0 or ZMQNET_ENOMEM. */
int zn_logstore_append(struct zn_logstore *store, const struct zn_raft_record *record);
/* Frees the buffers of empty batches, until at most `kept_bytes` remain in total. Returns the bytes
 * that it has freed. */
size_t zn_logstores_shrink(struct zn_logstores *stores, size_t kept_bytes);

struct zn_entries_read {
    struct zn_file_job job; /* must be the first member */
    /* The caller sets `first` and `cursor`, and frees the entries. */
    struct zn_wal_entries wal;
    /* The read is part of a replay. Recovery has already seen the entries, so they must exist. */
    bool is_replay;
    bool is_given_up; /* result: the read has failed, and its file is damaged */

    /* Private. */
    struct zn_history run; /* a copy of the run of records that contains the entries */
    uint64_t end;
    struct zn_segment_pin pin;
};

/* Whether a record contains the entry at `index`. Entries after `last` do not count. */
bool zn_logstore_has_entry(const struct zn_logstore *store, uint64_t index, uint64_t last);
/* Reads the entry read->wal.first, and the entries that follow it in the same file, up to `last`.
 * If memory is short, returns false, and there is no completion. */
bool zn_logstore_read_entries(struct zn_logstore *store, struct zn_entries_read *read,
                              uint64_t last);

/* ---- the metadata ---- */

/* These functions durably write the bootstrap record, or the divergence alarm, to the log's
 * metadata. They end in ZN_LOGSTORE_BOOTSTRAP_SAVED and ZN_LOGSTORE_ALARM_SAVED. Each function may
 * have only one request outstanding. After a failure of either, the caller must wait for the
 * back-off of ZN_WORK_METADATA. `shards_n` and `generations` are as in struct zn_metadata. The
 * store takes over the caller's reference to `generations`. */
void zn_logstore_save_bootstrap(struct zn_logstore *store, const struct zn_bootstrap_record *record,
                                uint32_t shards_n, struct zn_blob *generations);
void zn_logstore_save_alarm(struct zn_logstore *store, const struct zn_alarm *alarm);

/* ---- snapshots: at most one is being taken, one installed, and one opened at a time ---- */

/* Opens the writer, as soon as the snapshot fits on the disk beside the others that are being
 * written. The caller fills and closes the writer in a thread or process of its own. */
void zn_logstore_create_snapshot(struct zn_logstore *store, struct zn_snapshot_writer *writer);
/* Tells the store that the caller has closed the writer, and will not publish the snapshot. */
void zn_logstore_cancel_snapshot(struct zn_logstore *store);
/* Gives the written snapshot its final name. If `error`, an errno from the writer, is not 0, the
 * file is deleted instead. */
void zn_logstore_publish_snapshot(struct zn_logstore *store,
                                  const struct zn_raft_snapshot *snapshot, bool is_backup,
                                  int error);

/* Reserves disk space for the leader's snapshot with this index. Call it before writing each chunk,
 * with the length that is still to come. Returns false if the disk has no room for that now, and
 * then the chunk must be dropped. */
bool zn_logstore_reserve_incoming(struct zn_logstore *store, uint64_t index, uint64_t bytes);
/* Deletes a partly received snapshot, and releases its reservation, if the commit index has reached
 * that snapshot. This happens when a new leader sends entries instead. There is no completion. */
void zn_logstore_delete_obsolete_incoming(struct zn_logstore *store, uint64_t commit_index);
/* Copies a chunk from the leader, and writes it. If the write fails, the installation fails later.
 * If memory is short, returns false, and there is no completion. */
bool zn_logstore_write_chunk(struct zn_logstore *store, uint64_t index, uint64_t offset,
                             const void *data, size_t bytes);
/* Verifies the received snapshot, and gives it its final name. Backs off as ZN_WORK_INSTALL. */
void zn_logstore_install_snapshot(struct zn_logstore *store,
                                  const struct zn_raft_snapshot *snapshot);

/* Tells the store that Raft now relies on this published or installed snapshot, so compaction may
 * rely on it too. */
void zn_logstore_adopt_snapshot(struct zn_logstore *store, const struct zn_raft_snapshot *snapshot);
/* These functions drop the latest snapshot if it is damaged and nobody needs it.
 * zn_logstore_forget_snapshot() sets the store's snapshot index to 0.
 * zn_logstore_discard_snapshot() then deletes the file, and must be repeated until the snapshot no
 * longer counts as damaged. No snapshot may be taken or installed meanwhile. */
void zn_logstore_forget_snapshot(struct zn_logstore *store);
void zn_logstore_discard_snapshot(struct zn_logstore *store);

/* Opens `reader` at the start of its payload. Then calls `read` in the file worker, and the result
 * of `read` becomes the result of the request. On success, the caller must close the reader. */
void zn_logstore_open_snapshot(struct zn_logstore *store, uint64_t index,
                               struct zn_snapshot_reader *reader,
                               int (*read)(void *arg, struct zn_fault *fault), void *arg);

struct zn_chunk_read {
    struct zn_file_job job; /* must be the first member */
    uint64_t index;         /* the index of the snapshot */
    uint64_t offset;
    uint8_t *data;
    size_t bytes;  /* in: the length to read; out: the verified length, or 0 after a fault */
    bool has_more; /* result: the file continues after this chunk */
};

void zn_logstore_read_chunk(struct zn_logstore *store, struct zn_chunk_read *read);
/* Counts a failed read against the file in `fault`, and returns whether the file now counts as
 * damaged. Call it in the completion of the read, but only if the file must exist, which only the
 * caller knows. */
bool zn_logstore_judge_read(struct zn_logstore *store, const struct zn_fault *fault);

/* ---- compaction ---- */

/* Returns how much of the WAL a snapshot at this index would make obsolete. */
struct zn_wal_saving zn_logstore_saving(const struct zn_logstore *store, uint64_t index);
/* Deletes what the latest snapshot has made obsolete. Keeps `kept_bytes` of records, and the
 * snapshots whose indexes are in `in_use`. The result is reported only in notices. Returns false if
 * memory is short. */
bool zn_logstore_compact(struct zn_logstore *store, uint64_t kept_bytes, const uint64_t *in_use,
                         size_t in_use_n);

/* ---- the space of the disk: all figures are for the whole data directory ---- */

/* Returns the room for new entries, as in budget.h. */
uint64_t zn_logstore_room_bytes(const struct zn_logstore *store);
/* Returns how much of the disk others must leave free for the data directory (budget.h). */
uint64_t zn_logstore_needed_bytes(const struct zn_logstore *store);
/* Whether there has been no room for the longest entry for some seconds. */
bool zn_logstore_is_short_of_space(const struct zn_logstore *store);
/* Whether compaction has failed for some seconds to make room for the longest entry. Unlike
 * zn_logstore_is_short_of_space(), it becomes false as soon as there is such room, because waiting
 * for room then helps again. */
bool zn_logstore_is_out_of_room(const struct zn_logstore *store);
/* Whether the directory can take further logs with this total size, and would then still have room
 * for entries. `largest_bytes` is the size of the largest of them. */
bool zn_logstore_has_room_for(const struct zn_logstore *store, uint64_t bytes,
                              uint64_t largest_bytes);
/* Tells the directory that a new log of this size is waiting, so that it compacts early if that
 * makes enough room. The caller must repeat this at least every ZN_RAFT_RETRY_US. */
void zn_logstore_want_room(struct zn_logstore *store, uint64_t bytes);
/* Tells the directory that the log cannot continue without the records that wait for the full WAL
 * (rule 4 of budget.h). The caller must repeat this at least every ZN_RAFT_RETRY_US. */
void zn_logstore_spend_reserve(struct zn_logstore *store);
/* Returns the ledger in which the directory's logs share the free space of the other replicas
 * (room_ledger.h). The directory only stores the ledger, and never reads it. It is valid until
 * zn_logstore_finish(). */
struct zn_room_ledger *zn_logstore_room_ledger(const struct zn_logstore *store);

/* ---- damaged files ---- */

/* The damaged files that the running replica must replace. */
struct zn_damaged_files {
    /* The manifest or the metadata is damaged. The store rewrites these files itself. */
    bool mirror;
    uint64_t snapshot_index;      /* the latest snapshot's index if it is damaged, or 0 */
    uint64_t last_snapshot_index; /* the index of the last damaged snapshot, for compaction */
    bool segment;                 /* a segment is damaged, whichever logs have records in it */
    /* This log has records in a damaged file, or in a file that precedes a damaged one. */
    bool records;
};

struct zn_damaged_files zn_logstore_damaged_files(const struct zn_logstore *store);

/* Whether any file is damaged. If so, memory may hold the last copy of some data, so the operator
 * must not be advised to restart. */
static inline bool zn_damaged_files_any(struct zn_damaged_files damaged)
{
    return damaged.mirror || damaged.snapshot_index != 0 || damaged.segment || damaged.records;
}

/* Whether the caller must take the next step in the repair of a damaged file of records. The log no
 * longer needs that file once it has compacted up to a snapshot at *index. If *index is UINT64_MAX,
 * the caller must first append another record. */
bool zn_logstore_take_wal_repair(struct zn_logstore *store, uint64_t *index);

/* ---- status ---- */

struct zn_logstore_status {
    uint64_t snapshot_bytes; /* the size of the latest snapshot */
    uint64_t subdirectory_bytes;
    uint64_t used_bytes; /* the size of the subdirectory plus the possibly shared WAL */
    /* The size of the records that no snapshot covers. The value may be several seconds old. */
    uint64_t uncovered_bytes;
    bool is_appending;          /* a record is not durable yet */
    bool needs_snapshot;        /* the directory has chosen this log to make room on the disk */
    bool is_incoming_too_large; /* the disk has no room for the log's first snapshot */
    bool is_snapshot_waiting;   /* zn_logstore_create_snapshot() waits for space */
    bool is_compacting;
    bool has_quarantine;
};

struct zn_logstore_status zn_logstore_status(const struct zn_logstore *store);
/* Returns the index of the latest snapshot, or 0 if there is none. */
uint64_t zn_logstore_snapshot_index(const struct zn_logstore *store);
/* Returns why records cannot become durable: an errno, or ETIMEDOUT if the disk hangs. Returns 0 if
 * the disk works. */
int zn_logstore_error(const struct zn_logstore *store, uint64_t now_us);
/* Returns the name of the log's subdirectory if the data directory also has other logs, and ""
 * otherwise. */
struct zn_datafile zn_logstore_place(const struct zn_logstore *store);
/* Returns the absolute path of the data directory, or else the path as it was given. */
const char *zn_logstore_real_path(const struct zn_logstore *store);
/* Like zn_fault_explain(). It may also be called after zn_logstore_finish(). */
int zn_logstore_explain(const struct zn_logstore *store, const struct zn_fault *fault,
                        const char *then, struct zmqnet_diag *diag);
void zn_logstore_assert_invariants(const struct zn_logstore *store);

/* ---- closing, in this order ---- */

/* Ends long-running work. No further file is declared damaged. Requests still complete. */
void zn_logstore_stop(struct zn_logstore *store);
/* Whether no job of this store is running. The last store of a directory also waits for the write
 * to the WAL. */
bool zn_logstore_is_idle(const struct zn_logstore *store);
/* Detaches an idle store from the loop. The WAL continues to serve the other stores. Idempotent. */
void zn_logstore_leave(struct zn_logstore *store);
/* Replaces zn_logstore_leave() after the loop has ended. Call it in the loop's thread. Waits for
 * the writes in the ring, and detaches all stores. */
void zn_logstores_drain(struct zn_logstores *stores);

/* Blocks until all jobs of the store have ended. Take their completions afterwards. This function,
 * zn_logstore_finish() and zn_logstore_close() may be called in any one thread, once the store has
 * left the loop or if no loop has ever run. */
void zn_logstore_drain(struct zn_logstore *store);
/* Closes the files. The last store of a directory also records where the WAL ends. Blocks, and is
 * idempotent. A stopped store that has never had a request needs no zn_logstore_drain() first, and
 * its loop may continue to query it. */
void zn_logstore_finish(struct zn_logstore *store);
/* Frees the store, and sets *store to NULL. */
void zn_logstore_close(struct zn_logstore **store);

#endif
