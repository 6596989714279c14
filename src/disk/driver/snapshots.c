/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/simulation.h"
#include "disk/driver/internal.h"
#include "disk/files/compaction.h"
#include "disk/files/limits.h"

uint64_t zn_logstore_snapshot_index(const struct zn_logstore *store)
{
    return store->snapshots.latest_index;
}

void zn_logstore_adopt_snapshot(struct zn_logstore *store, const struct zn_raft_snapshot *snapshot)
{
    assert(snapshot->index >= store->snapshots.latest_index);
    zn_damaged_files_snapshot_replaced(store);
    store->snapshots.latest_index = snapshot->index;
    store->snapshots.latest_bytes = snapshot->bytes;
    store->space.is_asked = false;
}

void zn_make_room(struct zn_directory *dir, const struct zn_fault *fault)
{
    if (zn_fault_is_full_disk(fault) && dir->wal.recyclable_n > 0)
        dir->wal.free_bytes = 0; /* until it is measured again */
}

/* ---- the replica's own ---- */

static void note_failed_take(struct zn_logstore *store, const struct zn_fault *fault)
{
    if (fault->error == ENOENT)
        store->damaged.metadata = true; /* rewriting it shows whether the directory is gone */
    if (store->slot)
        zn_make_room(store->dir, fault);
}

/* `replaced_bytes` are freed by the next compaction. */
static void note_growth(struct zn_logstore *store, uint64_t bytes, uint64_t replaced_bytes)
{
    if (store->slot && bytes > replaced_bytes)
        zn_space_grown(store->dir, bytes - replaced_bytes);
}

static int create(struct zn_logdir *files, struct zn_file_job *job)
{
    zn_snapshot_delete_failed(files);
    return zn_snapshot_writer_open(((struct zn_take_job *)job)->writer, files->fd, &job->fault);
}

static void created(struct zn_logstore *store, struct zn_file_job *job)
{
    if (job->rc != 0) {
        note_failed_take(store, &job->fault);
        zn_space_release(store, &store->space.own);
    }
    zn_jobs_complete(store, ZN_LOGSTORE_SNAPSHOT_CREATED, job);
}

void zn_snapshot_files_create_if_reserved(struct zn_logstore *store)
{
    store->space.is_take_waiting = !zn_space_reserve_own(store);
    ZN_SOMETIMES(store->space.is_take_waiting, "a snapshot waits for the space of others");
    if (!store->space.is_take_waiting)
        zn_jobs_submit(store, &store->snapshots.take.job, create, created);
}

void zn_logstore_create_snapshot(struct zn_logstore *store, struct zn_snapshot_writer *writer)
{
    store->snapshots.take.writer = writer;
    zn_snapshot_files_create_if_reserved(store);
}

void zn_logstore_cancel_snapshot(struct zn_logstore *store)
{
    zn_space_release(store, &store->space.own);
}

static int publish(struct zn_logdir *files, struct zn_file_job *job)
{
    struct zn_take_job *take = (struct zn_take_job *)job;
    return zn_snapshot_publish(files, take->result.purpose, take->error, &take->result.snapshot,
                               &job->fault);
}

static void published(struct zn_logstore *store, struct zn_file_job *job)
{
    const struct zn_published *result = &store->snapshots.take.result;
    bool replaces = result->purpose != ZN_SNAPSHOT_FOR_BACKUP;
    if (job->rc != 0)
        note_failed_take(store, &job->fault);
    else
        note_growth(store, result->snapshot.bytes, replaces ? store->snapshots.latest_bytes : 0);
    zn_space_release(store, &store->space.own);
    zn_jobs_complete(store, ZN_LOGSTORE_SNAPSHOT_PUBLISHED, job)->published = *result;
}

void zn_logstore_publish_snapshot(struct zn_logstore *store,
                                  const struct zn_raft_snapshot *snapshot, bool is_backup,
                                  int error)
{
    struct zn_take_job *take = &store->snapshots.take;
    take->result = (struct zn_published){*snapshot, ZN_SNAPSHOT_FOR_COMPACTION};
    if (is_backup)
        take->result.purpose = ZN_SNAPSHOT_FOR_BACKUP;
    else if (store->damaged.snapshot_index != 0 || zn_logstore_damaged_files(store).records)
        take->result.purpose = ZN_SNAPSHOT_FOR_REPAIR;
    take->error = error;
    zn_jobs_submit(store, &take->job, publish, published);
}

/* ---- a damaged snapshot that nobody needs ---- */

void zn_logstore_forget_snapshot(struct zn_logstore *store)
{
    assert(store->damaged.snapshot_index == store->snapshots.latest_index);
    store->snapshots.latest_index = 0;
    store->snapshots.latest_bytes = 0;
}

static int discard(struct zn_logdir *files, struct zn_file_job *job)
{
    int rc = zn_snapshot_discard(files, &job->fault);
    zn_logdir_measure(files);
    return rc;
}

static void discarded(struct zn_logstore *store, struct zn_file_job *job)
{
    store->snapshots.is_discarding = false;
    zn_jobs_track(store, ZN_WORK_METADATA, job);
    if (job->rc == 0)
        zn_damaged_files_snapshot_replaced(store);
}

void zn_logstore_discard_snapshot(struct zn_logstore *store)
{
    assert(store->snapshots.latest_index == 0);
    if (store->snapshots.is_discarding ||
        zn_logstore_backs_off(store, ZN_WORK_METADATA, store->now_us))
        return;
    store->snapshots.is_discarding = true;
    zn_jobs_submit(store, &store->snapshots.discard, discard, discarded);
}

/* ---- from the leader ---- */

struct chunk_job {
    struct zn_file_job job;
    uint64_t offset;
    size_t bytes;
    uint8_t data[];
};

static int write_chunk(struct zn_logdir *files, struct zn_file_job *job)
{
    const struct chunk_job *chunk = (struct chunk_job *)job;
    zn_snapshot_receive(files, chunk->offset, chunk->data, chunk->bytes);
    return 0;
}

static void chunk_written(struct zn_logstore *store, struct zn_file_job *job)
{
    struct chunk_job *chunk = (struct chunk_job *)job;
    zn_jobs_complete(store, ZN_LOGSTORE_CHUNK_WRITTEN, job)->chunk_bytes = chunk->bytes;
    free(chunk);
}

bool zn_logstore_write_chunk(struct zn_logstore *store, uint64_t index, uint64_t offset,
                             const void *data, size_t bytes)
{
    struct chunk_job *chunk = malloc(sizeof *chunk + bytes);
    if (!chunk)
        return false;
    store->snapshots.written_index = index;
    chunk->offset = offset;
    chunk->bytes = bytes;
    if (bytes > 0)
        memcpy(chunk->data, data, bytes);
    zn_jobs_submit(store, &chunk->job, write_chunk, chunk_written);
    return true;
}

static int delete_incoming(struct zn_logdir *files, struct zn_file_job *job)
{
    (void)job;
    zn_snapshot_delete_incoming(files);
    zn_logdir_measure(files);
    return 0;
}

static void incoming_deleted(struct zn_logstore *store, struct zn_file_job *job)
{
    (void)job;
    store->snapshots.is_deleting_incoming = false;
    if (store->snapshots.incoming_index == 0) /* otherwise a new transfer has the reservation */
        zn_space_release(store, &store->space.incoming);
}

void zn_logstore_delete_obsolete_incoming(struct zn_logstore *store, uint64_t commit_index)
{
    struct zn_snapshot_files *snapshots = &store->snapshots;
    uint64_t index =
        snapshots->written_index ? snapshots->written_index : snapshots->incoming_index;
    if (index == 0 || index > commit_index || snapshots->is_deleting_incoming)
        return;
    ZN_SOMETIMES(true, "entries overtake a partly received snapshot");
    snapshots->written_index = 0;
    if (snapshots->incoming_index <= commit_index)
        snapshots->incoming_index = 0;
    snapshots->is_deleting_incoming = true;
    zn_jobs_submit(store, &snapshots->incoming_deletion, delete_incoming, incoming_deleted);
}

static int install(struct zn_logdir *files, struct zn_file_job *file_job)
{
    struct zn_install_job *job = (struct zn_install_job *)file_job;
    return zn_snapshot_install(files, &job->snapshot, &job->configuration, &file_job->fault);
}

static void installed(struct zn_logstore *store, struct zn_file_job *job)
{
    if (job->rc == ZMQNET_EPROTO) /* that says nothing about this disk */
        zn_backoff_begin(&store->backoffs[ZN_WORK_INSTALL], store->now_us);
    else
        zn_jobs_track(store, ZN_WORK_INSTALL, job);
    if (job->rc != 0 && store->slot)
        zn_make_room(store->dir, &job->fault);
    if (job->rc == 0)
        note_growth(store, store->snapshots.install.snapshot.bytes, store->snapshots.latest_bytes);
    store->snapshots.incoming_index = store->snapshots.written_index = 0;
    zn_space_release(store, &store->space.incoming);
    zn_jobs_complete(store, ZN_LOGSTORE_SNAPSHOT_INSTALLED, job)->configuration =
        store->snapshots.install.configuration;
}

void zn_logstore_install_snapshot(struct zn_logstore *store,
                                  const struct zn_raft_snapshot *snapshot)
{
    struct zn_install_job *job = &store->snapshots.install;
    job->snapshot = *snapshot;
    job->configuration = NULL;
    zn_jobs_submit(store, &job->job, install, installed);
}

/* ---- loading ---- */

static int open_snapshot(struct zn_logdir *files, struct zn_file_job *file_job)
{
    const struct zn_open_job *job = (struct zn_open_job *)file_job;
    struct zn_fault *fault = &file_job->fault;
    int rc = zn_snapshot_open(job->reader, files->fd, zn_datafile_snapshot(job->index),
                              ZN_IO_CACHED, fault);
    if (rc == 0)
        rc = zn_snapshot_begin_payload(job->reader, fault);
    if (rc == 0)
        rc = job->read(job->arg, fault);
    if (rc != 0)
        zn_snapshot_close(job->reader);
    return rc;
}

static void opened(struct zn_logstore *store, struct zn_file_job *job)
{
    zn_jobs_complete(store, ZN_LOGSTORE_SNAPSHOT_OPENED, job);
}

void zn_logstore_open_snapshot(struct zn_logstore *store, uint64_t index,
                               struct zn_snapshot_reader *reader,
                               int (*read)(void *arg, struct zn_fault *fault), void *arg)
{
    assert(index > 0);
    struct zn_open_job *job = &store->snapshots.open;
    *job = (struct zn_open_job){.index = index, .reader = reader, .read = read, .arg = arg};
    zn_jobs_submit(store, &job->job, open_snapshot, opened);
}

/* ---- compaction ---- */

struct compaction_job {
    struct zn_file_job job;
    struct zn_compaction compaction;
};

static int compact_step(struct zn_logdir *files, struct zn_file_job *file_job)
{
    struct compaction_job *job = (struct compaction_job *)file_job;
    int rc = zn_compact(files, &job->compaction, &file_job->fault);
    zn_logdir_measure(files);
    return rc;
}

/* Between two steps, the worker can read for a follower. */
static void compact_step_done(struct zn_logstore *store, struct zn_file_job *file_job)
{
    struct compaction_job *job = (struct compaction_job *)file_job;
    zn_jobs_track(store, ZN_WORK_COMPACTION, file_job);
    if (file_job->rc == 0) {
        if (store->snapshots.oldest_moved < job->compaction.oldest_moved)
            store->snapshots.oldest_moved = job->compaction.oldest_moved;
        zn_damaged_files_compacted(store, job->compaction.oldest_moved);
    }
    if (job->compaction.has_more && !store->is_stopped) {
        zn_jobs_submit(store, file_job, compact_step, compact_step_done);
        return;
    }
    if (store->slot)
        zn_space_changed(store->dir);
    assert(store->snapshots.compactions_n > 0);
    store->snapshots.compactions_n--;
    free(job);
}

/* Of the first file of moved records from this position on; or of the one that is made next. */
static uint64_t moved_number(const struct zn_logstore *store, size_t position)
{
    const struct zn_history *history = &store->slot->history;
    if (position < history->n && history->runs[position].kind == ZN_DATAFILE_MOVED)
        return history->runs[position].number;
    return store->moved_end;
}

static void compact_history(struct zn_logstore *store)
{
    zn_history_compact(&store->slot->history, store->snapshots.latest_index,
                       store->snapshots.kept_bytes, zn_damaged_files_count_runs(store));
    store->dir->compactor.is_due = true;
}

/* NULL: out of memory. */
static struct compaction_job *new_compaction(const struct zn_logstore *store)
{
    struct compaction_job *job = calloc(1, sizeof *job);
    if (job) {
        job->compaction.oldest_moved = moved_number(store, 0);
        job->compaction.moved_first = moved_number(store, store->slot->history.covered_n);
    }
    return job;
}

static void start_compaction(struct zn_logstore *store, struct compaction_job *job)
{
    store->snapshots.compactions_n++;
    zn_jobs_submit(store, &job->job, compact_step, compact_step_done);
}

void zn_snapshot_files_compact_records(struct zn_logstore *store)
{
    compact_history(store);
    if (moved_number(store, 0) == store->snapshots.oldest_moved)
        return;
    struct compaction_job *job = new_compaction(store);
    if (job) /* or with the next snapshot */
        start_compaction(store, job);
}

bool zn_logstore_compact(struct zn_logstore *store, uint64_t kept_bytes, const uint64_t *in_use,
                         size_t in_use_n)
{
    assert(store->has_log);
    assert(in_use_n <= ZN_SNAPSHOTS_IN_USE_MAX);
    if (!store->slot)
        return true; /* the next startup does it */
    store->snapshots.kept_bytes = kept_bytes;
    compact_history(store);
    struct compaction_job *job = new_compaction(store);
    if (!job)
        return false;
    struct zn_compaction *compaction = &job->compaction;
    compaction->snapshot_index = store->snapshots.latest_index;
    compaction->damaged_snapshot = store->damaged.last_snapshot_index;
    for (size_t i = 0; i < in_use_n; i++)
        compaction->in_use[i] = in_use[i];
    compaction->in_use_n = in_use_n;
    start_compaction(store, job);
    return true;
}

struct zn_wal_saving zn_logstore_saving(const struct zn_logstore *store, uint64_t index)
{
    return zn_wal_saving(&store->dir->wal, &store->slot->history, store->snapshots.latest_index,
                         index);
}
