/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "disk/driver/internal.h"
#include "os/fork.h"
#include "raft/limits.h"

struct zn_logstore *zn_logstore_open(const struct zn_logstore_options *options)
{
    struct zn_logstore *store = calloc(1, sizeof *store);
    if (!store)
        return NULL;
    store->options = *options;
    store->files = ZN_LOGDIR_CLOSED;
    if (options->pool)
        zn_worker_open_in(&store->worker, options->pool, options->wake, options->arg);
    else
        zn_worker_open(&store->worker, NULL, options->wake, options->arg);
    return store;
}

void zn_logstore_attach(struct zn_logstore *store, struct zn_logstores *stores)
{
    assert(!store->stores && store->slot);
    store->stores = stores;
    zn_directory_attach(store->dir, stores);
    if (store->options.pool)
        zn_logdir_suspend(&store->files, NULL);
}

void zn_logstore_set_clofork(const struct zn_logstore *store, bool clofork)
{
    if (!store->slot)
        return;
    zn_fd_set_clofork(store->files.fd, clofork);
    zn_datadir_set_clofork(&store->dir->files, clofork);
    zn_wal_set_clofork(&store->dir->wal, clofork);
}

int zn_logstore_listen(const struct zn_logstore *store, int *fd)
{
    struct zn_datadir *files = &store->dir->files;
    zn_mutex_lock(&files->mutex);
    int error = zn_datadir_listen(files, fd);
    zn_mutex_unlock(&files->mutex);
    return error;
}

int zn_logstore_take_renewed_socket(const struct zn_logstore *store, int *old_fd)
{
    if (!store->slot) /* the store has left its directory */
        return -1;
    struct zn_datadir *files = &store->dir->files;
    if (atomic_load(&files->renewed_socket_fd) < 0)
        return -1;
    int fd = atomic_exchange(&files->renewed_socket_fd, -1);
    if (fd >= 0)
        *old_fd = atomic_exchange(&files->socket_fd, fd);
    return fd;
}

/* ---- the turn ---- */

/* A job ends only when the caller has all that came before, and has acted on it. */
const struct zn_logstore_completion *zn_logstore_next(struct zn_logstore *store, uint64_t now_us)
{
    struct zn_completions *completions = &store->completions;
    store->now_us = now_us;
    while (completions->taken_n == completions->n) {
        completions->taken_n = 0;
        completions->n = 0;
        struct zn_file_job *job = (struct zn_file_job *)zn_worker_take(&store->worker);
        if (!job)
            return NULL;
        job->end(store, job);
    }
    return &completions->at[completions->taken_n++];
}

bool zn_logstore_is_due(const struct zn_logstore *store)
{
    return store->completions.taken_n < store->completions.n;
}

void *zn_logstores_take_due(struct zn_logstores *stores)
{
    while (stores->due) {
        struct zn_logstore *store = stores->due;
        stores->due = store->next_due;
        store->is_listed_as_due = false;
        if (zn_logstore_is_due(store))
            return store->options.arg;
    }
    return NULL;
}

void zn_logstore_tick(struct zn_logstore *store, uint64_t now_us)
{
    store->now_us = now_us;
    if (store->is_stopped)
        return;
    zn_opener_retry_if_due(store);
    if (zn_logstore_is_waiting(store))
        return;
    /* Each startup writes records, and without new entries no snapshot would come. */
    if (store->has_log && store->scrubber.next_us == 0)
        zn_snapshot_files_compact_records(store);
    zn_damaged_files_check_subdirectory(store);
    if (store->damaged.metadata)
        zn_metadata_writer_rewrite(store);
    zn_scrubber_tick_log(store);
}

uint64_t zn_logstore_rests_until_us(const struct zn_logstore *store)
{
    bool has_work = !store->has_log || store->slot->is_in_batch || store->opener.has_quarantine ||
                    zn_damaged_files_any(zn_logstore_damaged_files(store)) ||
                    store->damaged.subdirectory;
    return has_work ? 0 : store->scrubber.next_us;
}

/* ---- how things stand ---- */

struct zn_logstore_status zn_logstore_status(const struct zn_logstore *store)
{
    struct zn_logstore_status status = {
        .snapshot_bytes = store->snapshots.latest_bytes,
        .subdirectory_bytes = atomic_load(&store->files.used_bytes),
        .uncovered_bytes = store->space.uncovered_bytes,
        .needs_snapshot = store->space.is_asked,
        .is_incoming_too_large =
            store->backoffs[ZN_WORK_INSTALL].error == ENOSPC && store->snapshots.latest_index == 0,
        .is_snapshot_waiting = store->space.is_take_waiting,
        .is_compacting = store->snapshots.compactions_n > 0,
        .has_quarantine = store->opener.has_quarantine,
    };
    status.used_bytes = status.subdirectory_bytes;
    if (!store->slot)
        return status;
    const struct zn_directory *dir = store->dir;
    status.used_bytes += atomic_load(&dir->files.used_bytes);
    status.is_appending = store->slot->is_in_batch;
    status.is_compacting |=
        dir->compactor.is_deleting ||
        (dir->has_wal && dir->compactor.is_due && !zn_directory_backs_off(dir, ZN_WORK_COMPACTION));
    return status;
}

int zn_logstore_error(const struct zn_logstore *store, uint64_t now_us)
{
    if (!store->slot)
        return 0;
    const struct zn_directory *dir = store->dir;
    const struct zn_appender *appender = &dir->appender;
    if (!dir->has_wal)
        return dir->recovery.wait.unreadable.error;
    if (zn_logstore_is_waiting(store))
        return store->opener.wait.unreadable.error;
    if (!store->has_log)
        return 0;
    if (dir->damaged.directory || store->damaged.subdirectory)
        return ENOENT;
    if (appender->batch.records_n > 0 && now_us >= appender->batch_us + ZN_RAFT_ELECTION_US)
        return appender->last_error != 0 ? appender->last_error : ETIMEDOUT;
    /* The write of another directory holds up the ring. */
    const struct zn_wal_ring *ring = dir->stores ? &dir->stores->ring : NULL;
    if (ring && ring->writes_n > 0 && now_us >= ring->last_write_us + ZN_RAFT_ELECTION_US)
        return ETIMEDOUT;
    return 0;
}

struct zn_datafile zn_logstore_place(const struct zn_logstore *store)
{
    const struct zn_log_slot *first = store->dir ? store->dir->slots : NULL;
    if (!first || !first->next)
        return (struct zn_datafile){0};
    return zn_datafile_subdirectory(store->options.log);
}

const char *zn_logstore_real_path(const struct zn_logstore *store)
{
    bool is_known = store->dir && store->dir->files.real_path[0] != '\0';
    return is_known ? store->dir->files.real_path : store->options.path;
}

int zn_logstore_explain(const struct zn_logstore *store, const struct zn_fault *fault,
                        const char *then, struct zmqnet_diag *diag)
{
    if (!then && fault->error == ENOENT && store->stores)
        then = "it was removed while the replica was running, so the last copy may be in memory. "
               "Keep the replica running until `zmqnet inspect` reports every file as valid. If "
               "the directory is gone, recreate it as the replica's user with `mkdir -p -m 700`";
    return zn_fault_explain(fault, store->options.path, store->options.log, then, diag);
}

void zn_logstore_assert_invariants(const struct zn_logstore *store)
{
    assert(!store->has_log || !zn_logstore_is_waiting(store));
    /* What the metadata should say waits only behind a job. */
    assert(store->metadata.wanted.parts == 0 || store->metadata.job.change.parts != 0);
    if (!store->slot)
        return;
    const struct zn_history *history = &store->slot->history;
    assert(!store->has_log || store->dir->has_wal);
    /* The last record has term and vote. */
    assert(history->covered_n == 0 || history->covered_n < history->n);
    zn_directory_assert_invariants(store->dir);
}

/* ---- the end ---- */

void zn_logstore_stop(struct zn_logstore *store)
{
    store->is_stopped = true;
    if (store->space.is_take_waiting)
        zn_jobs_notice(store, ZN_LOGSTORE_SNAPSHOT_CREATED, NULL)->rc = ZMQNET_ECLOSED;
    store->space.is_take_waiting = false;
}

bool zn_logstore_is_idle(const struct zn_logstore *store)
{
    return zn_worker_is_idle(&store->worker) &&
           (!store->slot || zn_directory_can_spare(store->dir, store));
}

void zn_logstore_drain(struct zn_logstore *store)
{
    zn_logstore_leave(store);
    zn_worker_join(&store->worker);
}

void zn_logstore_finish(struct zn_logstore *store)
{
    assert(zn_worker_is_idle(&store->worker));
    zn_logstore_leave(store);
    zn_history_free(&store->opener.job.in_wal);
    zn_history_free(&store->opener.job.history);
    zn_logdir_close(&store->files);
    zn_directory_release(&store->dir);
}

void zn_logstore_close(struct zn_logstore **store)
{
    assert(!(*store)->dir);
    zn_worker_close(&(*store)->worker);
    free(*store);
    *store = NULL;
}
