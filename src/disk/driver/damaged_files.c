/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <string.h>

#include "base/units.h"
#include "disk/driver/internal.h"
#include "disk/driver/limits.h"
#include "disk/files/limits.h"

/* A failing disk may take minutes for one read, so a streak is forgotten only after long. */
#define STREAK_GAP_US (300 * ZN_SECOND)

size_t zn_damaged_files_count_runs(const struct zn_logstore *store)
{
    const struct zn_history *history = &store->slot->history;
    size_t n = 0;
    if (store->dir->damaged.segment != 0) {
        n = zn_history_count_before(history, store->dir->wal.retired + 1);
        if (n > 0 && history->runs[n - 1].kind == ZN_DATAFILE_SEGMENT)
            return n;
    }
    for (n = 0; n < history->n && history->runs[n].kind == ZN_DATAFILE_MOVED; n++)
        if (history->runs[n].number > store->damaged.moved)
            break;
    return n;
}

struct zn_damaged_files zn_logstore_damaged_files(const struct zn_logstore *store)
{
    const struct zn_damaged_log *own = &store->damaged;
    struct zn_damaged_files damaged = {
        .mirror = own->metadata,
        .snapshot_index = own->snapshot_index,
        .last_snapshot_index = own->last_snapshot_index,
        .records = own->moved != 0,
    };
    if (store->slot) {
        damaged.mirror |= store->dir->damaged.manifest;
        damaged.segment = store->dir->damaged.segment != 0;
        damaged.records |= damaged.segment && zn_damaged_files_count_runs(store) > 0;
    }
    return damaged;
}

/* ---- giving up ---- */

enum verdict {
    NEW_STREAK, /* of I/O errors; that is reported */
    NOT_YET,
    GIVE_UP,
};

static enum verdict judge(struct zn_read_failures *streak, const struct zn_datafile *file,
                          const struct zn_fault *fault, uint64_t now_us)
{
    if (fault->error != 0) {
        if (streak->error != fault->error || streak->file_number != file->number ||
            now_us > streak->last_us + STREAK_GAP_US) {
            *streak = (struct zn_read_failures){fault->error, file->number, 1, now_us};
            return NEW_STREAK;
        }
        if (now_us >= streak->last_us + ZN_RAFT_RETRY_US) {
            streak->n++;
            streak->last_us = now_us;
        }
        if (!fault->is_unreadable || streak->n < ZN_UNREADABLE_TRIES)
            return NOT_YET;
    }
    *streak = (struct zn_read_failures){0};
    return GIVE_UP;
}

static void give_up_segment(struct zn_directory *dir, uint64_t number)
{
    dir->damaged.segment = number;
    zn_wal_retire(&dir->wal, number);
    dir->compactor.is_due = true;
}

bool zn_damaged_files_judge_wal(struct zn_directory *dir, const struct zn_fault *fault)
{
    struct zn_datafile file;
    bool is_ours = zn_datafile_parse(fault->file, ZN_IN_DATADIR, &file);
    assert(is_ours && file.kind <= ZN_DATAFILE_SEGMENT);
    if (file.kind == ZN_DATAFILE_MANIFEST ? dir->damaged.manifest : file.number <= dir->wal.retired)
        return true;
    /* Faults seldom come alone, and a file that could not be read has not been verified. */
    zn_scrub_request(&dir->scrubber.schedule);
    enum verdict verdict = judge(&dir->damaged.reads[file.kind], &file, fault, dir->now_us);
    if (verdict == NEW_STREAK)
        zn_jobs_broadcast(
            dir, &(struct zn_logstore_completion){ZN_LOGSTORE_READ_FAILING, .fault = *fault});
    if (verdict != GIVE_UP)
        return false;
    if (file.kind == ZN_DATAFILE_MANIFEST)
        dir->damaged.manifest = true;
    else
        give_up_segment(dir, file.number);
    zn_jobs_broadcast(dir, &(struct zn_logstore_completion){ZN_LOGSTORE_DAMAGED_FILE,
                                                            .fault = *fault, .file = file});
    return true;
}

static bool is_known(const struct zn_damaged_log *damaged, const struct zn_datafile *file)
{
    switch (file->kind) {
    case ZN_DATAFILE_METADATA: return damaged->metadata;
    case ZN_DATAFILE_SNAPSHOT: return file->number != 0 && file->number == damaged->snapshot_index;
    default: return file->number <= damaged->moved;
    }
}

/* Only the latest one needs a repair: any other was kept for a transfer or a backup. */
static void give_up_snapshot(struct zn_logstore *store, uint64_t index)
{
    if (index != 0 && index == store->snapshots.latest_index)
        store->damaged.snapshot_index = index;
    store->damaged.last_snapshot_index = index;
}

bool zn_logstore_judge_read(struct zn_logstore *store, const struct zn_fault *fault)
{
    struct zn_datafile file;
    /* A subdirectory that could not be opened for the job says nothing of its files. */
    if (store->is_stopped || strcmp(fault->file, store->files.file.name) == 0)
        return false;
    if (!zn_datafile_parse(fault->file, ZN_IN_SUBDIRECTORY, &file))
        return zn_damaged_files_judge_wal(store->dir, fault);
    assert(file.kind <= ZN_DATAFILE_MOVED);
    if (is_known(&store->damaged, &file))
        return true;
    zn_scrub_request(&store->dir->scrubber.schedule);
    enum verdict verdict = judge(&store->damaged.reads[file.kind], &file, fault, store->now_us);
    if (verdict == NEW_STREAK)
        zn_jobs_notice(store, ZN_LOGSTORE_READ_FAILING, fault);
    if (verdict != GIVE_UP)
        return false;
    zn_jobs_notice(store, ZN_LOGSTORE_DAMAGED_FILE, fault)->file = file;
    if (file.kind == ZN_DATAFILE_METADATA)
        store->damaged.metadata = true;
    else if (file.kind == ZN_DATAFILE_SNAPSHOT)
        give_up_snapshot(store, file.number);
    else
        store->damaged.moved = file.number;
    return true;
}

/* The open segment would go on taking records, until the scrubber came to it. */
void zn_damaged_files_check_directory(struct zn_directory *dir)
{
    struct zn_damaged_wal *damaged = &dir->damaged;
    const struct zn_wal *wal = &dir->wal;
    damaged->directory = damaged->directory && (damaged->manifest || damaged->segment != 0);
    if (!atomic_load(&dir->files.was_removed))
        return;
    atomic_store(&dir->files.was_removed, false);
    if (damaged->directory)
        return;
    damaged->directory = true;
    damaged->manifest = true;
    const struct zn_open_segment *newest = wal->next.fd >= 0 ? &wal->next : &wal->current;
    give_up_segment(dir, newest->segment.number);
    for (struct zn_log_slot *slot = dir->slots; slot; slot = slot->next)
        if (slot->store) /* rewriting it shows that the subdirectory is gone */
            slot->store->damaged.metadata = true;
}

void zn_damaged_files_check_subdirectory(struct zn_logstore *store)
{
    struct zn_damaged_log *damaged = &store->damaged;
    damaged->subdirectory &=
        damaged->metadata || damaged->snapshot_index != 0 || damaged->moved != 0;
    if (!store->has_log || !atomic_load(&store->files.was_removed))
        return;
    atomic_store(&store->files.was_removed, false);
    if (damaged->subdirectory)
        return;
    damaged->subdirectory = true;
    damaged->metadata = true;
    if (store->snapshots.latest_index != 0)
        give_up_snapshot(store, store->snapshots.latest_index);
    if (store->snapshots.oldest_moved < store->moved_end)
        damaged->moved = store->moved_end - 1;
}

/* ---- repairs ---- */

bool zn_logstore_take_wal_repair(struct zn_logstore *store, uint64_t *index)
{
    const struct zn_directory *dir = store->dir;
    bool has_damaged_records = zn_logstore_damaged_files(store).records;
    /* No segment goes before a later one has a record, of whichever log. */
    bool needs_record =
        dir->damaged.segment != 0 && dir->damaged.segment >= dir->wal.current.segment.number;
    if (!(has_damaged_records || needs_record) || store->snapshots.compactions_n > 0 ||
        zn_logstore_backs_off(store, ZN_WORK_WAL_REPAIR, store->now_us))
        return false;
    /* Nothing tells whether the step succeeds. */
    zn_backoff_begin(&store->backoffs[ZN_WORK_WAL_REPAIR], store->now_us);
    *index = UINT64_MAX;
    if (has_damaged_records)
        *index = zn_history_first_index(&store->slot->history, zn_damaged_files_count_runs(store));
    if (*index != UINT64_MAX && *index != 0)
        --*index;
    return true;
}

static void broadcast_repair(struct zn_directory *dir, struct zn_datafile file)
{
    zn_jobs_broadcast(dir, &(struct zn_logstore_completion){ZN_LOGSTORE_REPAIRED, .file = file});
}

void zn_damaged_files_manifest_written(struct zn_directory *dir)
{
    if (dir->damaged.manifest)
        broadcast_repair(dir, (struct zn_datafile){ZN_DATAFILE_MANIFEST, 0, ZN_MANIFEST_NAME});
    dir->damaged.manifest = false;
}

void zn_damaged_files_wal_compacted(struct zn_directory *dir, uint64_t oldest_segment)
{
    struct zn_damaged_wal *damaged = &dir->damaged;
    if (damaged->segment == 0 || damaged->segment >= oldest_segment)
        return;
    broadcast_repair(dir, zn_datafile_segment(damaged->segment));
    damaged->segment = 0;
}

void zn_damaged_files_metadata_written(struct zn_logstore *store)
{
    if (!store->damaged.metadata)
        return;
    zn_jobs_notice(store, ZN_LOGSTORE_REPAIRED, NULL)->file =
        (struct zn_datafile){ZN_DATAFILE_METADATA, 0, ZN_METADATA_NAME};
    store->damaged.metadata = false;
}

void zn_damaged_files_snapshot_replaced(struct zn_logstore *store)
{
    struct zn_damaged_log *damaged = &store->damaged;
    if (damaged->snapshot_index == 0)
        return;
    zn_jobs_notice(store, ZN_LOGSTORE_REPAIRED, NULL)->file =
        zn_datafile_snapshot(damaged->snapshot_index);
    damaged->snapshot_index = 0;
}

void zn_damaged_files_compacted(struct zn_logstore *store, uint64_t oldest_moved)
{
    struct zn_damaged_log *damaged = &store->damaged;
    if (damaged->moved == 0 || damaged->moved >= oldest_moved)
        return;
    zn_jobs_notice(store, ZN_LOGSTORE_REPAIRED, NULL)->file = zn_datafile_moved(damaged->moved);
    damaged->moved = 0;
}
