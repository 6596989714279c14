/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/names.h"
#include "disk/driver/internal.h"
#include "disk/driver/limits.h"
#include "disk/files/quarantine.h"

/* ---- the startup ---- */

void zn_logstores_init(struct zn_logstores *stores, struct zn_ring_loop loop)
{
    *stores = (struct zn_logstores){.ring.loop = loop, .leave_lock = PTHREAD_MUTEX_INITIALIZER};
}

/* In a worker's thread. */
static void wake_loop(void *arg)
{
    const struct zn_directory *dir = arg;
    dir->loop.wake(dir->loop.arg);
}

static struct zn_directory *new_directory(const char *path)
{
    struct zn_directory *dir = calloc(1, sizeof *dir);
    if (!dir || !(dir->path = strdup(path))) {
        free(dir);
        return NULL;
    }
    dir->owners_n = 1;
    dir->files = ZN_DATADIR_CLOSED;
    dir->wal = ZN_WAL_CLOSED;
    dir->recovery.job.wal = ZN_WAL_CLOSED;
    zn_worker_open(&dir->worker, NULL, wake_loop, dir);
    zn_worker_open(&dir->unopened_worker, NULL, wake_loop, dir);
    zn_worker_open(&dir->appender.worker, NULL, wake_loop, dir);
    return dir;
}

int zn_directory_acquire(struct zn_directory **dir, const struct zn_logstores *stores,
                         const char *path, struct zn_fault *fault)
{
    *dir = new_directory(path);
    if (!*dir)
        return zn_fault_io(fault, "", ENOMEM);
    const struct zn_datadir *files = &(*dir)->files;
    if (zn_datadir_open(&(*dir)->files, (*dir)->path, fault) != 0)
        return fault->code;
    for (struct zn_directory *open = stores ? stores->directories : NULL; open; open = open->next) {
        if (open->files.device == files->device && open->files.inode == files->inode) {
            zn_directory_release(dir);
            atomic_fetch_add(&open->owners_n, 1);
            *dir = open;
            break;
        }
    }
    return 0;
}

struct zn_log_slot *zn_directory_slot(struct zn_directory *dir, const char *name)
{
    struct zn_log_slot **link = &dir->slots;
    while (*link && strcmp((*link)->name, name) != 0)
        link = &(*link)->next;
    if (!*link && (*link = calloc(1, sizeof **link)) != NULL) {
        snprintf((*link)->name, sizeof(*link)->name, "%s", name);
        dir->slots_n++;
    }
    return *link;
}

int zn_directory_lock(struct zn_directory *dir, struct zn_fault *fault)
{
    assert(!dir->is_locked);
    if (zn_datadir_lock(&dir->files, fault) != 0)
        return fault->code;
    struct zn_fault of_deletion; /* `fault` may have a notice about the manifest */
    if (zn_logdir_finish_deletions(&dir->files, &of_deletion) != 0) {
        *fault = of_deletion;
        return fault->code;
    }
    for (size_t i = 0; i < dir->files.entries.n; i++) {
        const struct zn_manifest_entry *entry = &dir->files.entries.at[i];
        struct zn_log_slot *slot = zn_directory_slot(dir, entry->log);
        if (!slot)
            return zn_fault_io(fault, "", ENOMEM);
        slot->storage_id = entry->storage_id;
    }
    dir->is_locked = true;
    return 0;
}

void zn_directory_attach(struct zn_directory *dir, struct zn_logstores *stores)
{
    assert(!dir->stores || dir->stores == stores);
    if (dir->stores)
        return;
    struct zn_directory **link = &stores->directories;
    while (*link)
        link = &(*link)->next;
    *link = dir;
    stores->directories_n++;
    dir->stores = stores;
    dir->loop = stores->ring.loop;
}

/* ---- checkpoints, and the end of a quarantine that no log needs ---- */

static int write_checkpoint(struct zn_datadir *files, struct zn_wal_job *wal_job)
{
    struct zn_checkpoint_job *job = (struct zn_checkpoint_job *)wal_job;
    zn_datadir_keep_socket(files);
    files->mirror.is_unsure |= job->rewrites;
    if (zn_datadir_checkpoint(files, &job->checkpoint, &wal_job->fault) != 0)
        return wal_job->fault.code;
    job->released_n = 0;
    job->release_rc = zn_quarantine_release_wal(files, &job->released_n, &wal_job->fault);
    return 0;
}

static void report_release(struct zn_directory *dir, const struct zn_checkpoint_job *job)
{
    if (job->release_rc != 0) {
        zn_jobs_track_wal(dir, ZN_WORK_RELEASE, job->release_rc, &job->job.fault);
    } else if (job->released_n > 0) {
        dir->backoffs[ZN_WORK_RELEASE] = (struct zn_backoff){0};
        zn_jobs_broadcast(dir, &(struct zn_logstore_completion){.type = ZN_LOGSTORE_RELEASED});
    }
}

static void checkpoint_written(struct zn_directory *dir, struct zn_wal_job *job)
{
    struct zn_checkpointer *checkpointer = &dir->checkpointer;
    checkpointer->is_busy = false;
    checkpointer->has_failed = job->rc != 0;
    if (job->rc == 0 && checkpointer->job.rewrites)
        zn_damaged_files_manifest_written(dir);
    zn_jobs_track_wal(dir, ZN_WORK_MANIFEST, job->rc, &job->fault);
    if (job->rc == 0)
        report_release(dir, &checkpointer->job);
    checkpointer->next_us = dir->now_us + ZN_CHECKPOINT_US;
    if (job->rc != 0 && job->fault.error == ENOENT) /* the directory may be back any moment */
        checkpointer->next_us = dir->backoffs[ZN_WORK_MANIFEST].until_us;
}

static void checkpoint_if_due(struct zn_directory *dir)
{
    struct zn_checkpointer *checkpointer = &dir->checkpointer;
    bool is_urgent = dir->damaged.manifest && !checkpointer->has_failed;
    if (checkpointer->is_busy || (!is_urgent && dir->now_us < checkpointer->next_us))
        return;
    checkpointer->is_busy = true;
    checkpointer->job.checkpoint = zn_wal_checkpoint(&dir->wal);
    checkpointer->job.rewrites = dir->damaged.manifest;
    zn_jobs_submit_wal(dir, &checkpointer->job.job, write_checkpoint, checkpoint_written);
}

/* ---- the turn ---- */

/* Probably the program has renamed it by mistake; or has dropped it, and nobody its data. */
static void report_unopened(struct zn_directory *dir)
{
    const struct zn_log_slot *first = NULL;
    unsigned n = 0;
    for (const struct zn_log_slot *r = dir->slots; r; r = r->next) {
        if (r->was_opened || r->storage_id == 0)
            continue;
        if (n++ == 0)
            first = r;
    }
    if (!first)
        return;
    struct zn_fault fault;
    char others[32] = "";
    if (n > 1)
        snprintf(others, sizeof others, ", nor are %u more", n - 1);
    zn_fault_refused(&fault, zn_datafile_subdirectory(first->name).name, "%s is not open%s",
                     zn_name_phrase("log", first->name).text, others);
    zn_jobs_notice_of(dir, first, ZN_LOGSTORE_UNOPENED, &fault);
}

static void tick(struct zn_directory *dir)
{
    struct zn_scrubber *scrubber = &dir->scrubber;
    if (!dir->has_ticked) { /* recovery has just read everything */
        dir->has_ticked = true;
        scrubber->next_check_us = dir->now_us + ZN_SCRUB_PAUSE_US;
        scrubber->schedule.next_step_us = dir->now_us + ZN_SCRUB_PAUSE_US;
        dir->checkpointer.next_us = dir->now_us + ZN_CHECKPOINT_US;
        report_unopened(dir);
    }
    zn_damaged_files_check_directory(dir);
    zn_compactor_tick(dir);
    zn_space_tick(dir);
    /* One of these at a time, since the next segment waits behind them. */
    if (scrubber->is_at_wal)
        return;
    checkpoint_if_due(dir);
    if (!dir->checkpointer.is_busy)
        zn_scrubber_tick(dir);
}

/* Returns whether another job may have ended. One in a turn, which bounds the notices. */
static bool turn(struct zn_directory *dir)
{
    zn_appender_poll(dir);
    bool has_ended_job = zn_jobs_end_one(dir);
    /* While all its logs wait for a file, nothing else touches the disk. */
    for (const struct zn_log_slot *r = dir->slots; r; r = r->next) {
        if (!zn_log_slot_runs(r) || (dir->has_wal && zn_logstore_is_waiting(r->store)))
            continue;
        if (dir->has_wal)
            tick(dir);
        else
            zn_wal_recovery_retry_if_due(dir);
        break;
    }
    return has_ended_job;
}

uint64_t zn_logstores_turn(struct zn_logstores *stores, uint64_t now_us)
{
    bool has_more = false;
    zn_appender_poll_ring(&stores->ring);
    for (struct zn_directory *dir = stores->directories; dir; dir = dir->next) {
        dir->now_us = now_us;
        has_more |= turn(dir);
    }
    return has_more ? now_us : UINT64_MAX;
}

void zn_directory_assert_invariants(const struct zn_directory *dir)
{
    const struct zn_appender *appender = &dir->appender;
    const struct zn_wal *wal = &dir->wal;
    assert(wal->recyclable_n <= wal->covered_n && wal->covered_n <= wal->closed_n);
    assert(wal->next.fd < 0 || wal->next.segment.number == wal->current.segment.number + 1);
    assert(dir->has_wal == (dir->recovery.wait.unreadable.code == 0));
    assert((appender->batch.records_n > 0) == (appender->first != NULL));

    /* A write has a batch, and goes to the end of the current segment. */
    if (appender->state != ZN_APPENDER_IDLE) {
        assert(appender->batch.records_n > 0);
        assert(appender->write.write.fd == wal->current.fd);
        assert(appender->write.write.offset == wal->current.segment.bytes);
    }
}

/* ---- the end ---- */

static bool has_other_store(const struct zn_directory *dir, const struct zn_logstore *store)
{
    for (const struct zn_log_slot *r = dir->slots; r; r = r->next)
        if (r->store && r->store != store)
            return true;
    return false;
}

bool zn_directory_can_spare(const struct zn_directory *dir, const struct zn_logstore *store)
{
    return has_other_store(dir, store) ||
           (dir->appender.state != ZN_APPENDER_WRITING && zn_worker_is_idle(&dir->worker) &&
            zn_worker_is_idle(&dir->unopened_worker));
}

static void detach(struct zn_directory *dir)
{
    struct zn_logstores *stores = dir->stores;
    struct zn_directory **link = &stores->directories;
    while (*link != dir)
        link = &(*link)->next;
    *link = dir->next;
    stores->directories_n--;
    stores->next_writer = NULL;
    dir->stores = NULL;
}

static void leave(struct zn_logstore *store)
{
    struct zn_log_slot *slot = store->slot;
    struct zn_directory *dir = store->dir;
    struct zn_history *history = &slot->history;
    zn_history_drop_oldest(history, history->covered_n);
    zn_history_drop_oldest(history, zn_history_count_before(history, 0));
    dir->compactor.is_due = true;
    if (store->is_listed_as_due) {
        struct zn_logstore **link = &store->stores->due;
        while (*link != store)
            link = &(*link)->next_due;
        *link = store->next_due;
        store->is_listed_as_due = false;
    }
    slot->store = NULL;
    store->slot = NULL;
    if (dir->stores && !has_other_store(dir, store))
        detach(dir);
}

void zn_logstore_leave(struct zn_logstore *store)
{
    store->is_stopped = true;
    if (!store->slot)
        return;
    if (store->stores)
        zn_mutex_lock(&store->stores->leave_lock);
    leave(store);
    if (store->stores)
        zn_mutex_unlock(&store->stores->leave_lock);
}

void zn_logstores_drain(struct zn_logstores *stores)
{
    zn_wal_ring_drain(&stores->ring);
    while (stores->directories)
        for (struct zn_log_slot *r = stores->directories->slots; r; r = r->next)
            if (r->store)
                zn_logstore_leave(r->store);
}

/* A batch that was still being written does not count: nobody is left to act on it. */
static void close_directory(struct zn_directory *dir)
{
    struct zn_fault fault;
    assert(!dir->stores);
    zn_worker_join(&dir->worker);
    zn_worker_join(&dir->unopened_worker);
    zn_worker_join(&dir->appender.worker);
    (void)zn_worker_take(&dir->appender.worker);
    while (zn_worker_take(&dir->unopened_worker)) { /* their results are of no use any more */
    }
    while (zn_jobs_end_one(dir)) {
    }
    /* If this fails, the next startup is one after a crash. */
    (void)zn_wal_finish(&dir->wal, &dir->files, &fault);

    zn_worker_close(&dir->worker);
    zn_worker_close(&dir->unopened_worker);
    zn_worker_close(&dir->appender.worker);
    zn_wal_close(&dir->wal);
    zn_wal_close(&dir->recovery.job.wal);
    zn_wal_index_free(&dir->recovery.job.index);
    zn_move_free(&dir->compactor.move.move);
    zn_bytes_free(&dir->appender.batch.bytes);
    zn_datadir_close(&dir->files);
    while (dir->slots) {
        struct zn_log_slot *slot = dir->slots;
        dir->slots = slot->next;
        zn_history_free(&slot->history);
        free(slot);
    }
    free(dir->path);
    free(dir);
}

void zn_directory_release(struct zn_directory **dir)
{
    if (*dir && atomic_fetch_sub(&(*dir)->owners_n, 1) == 1)
        close_directory(*dir);
    *dir = NULL;
}
