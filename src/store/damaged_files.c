/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <string.h>

#include "store/internal.h"

/* A failing disk may take minutes for one read, so a streak is forgotten only after long. */
#define STREAK_GAP_US (300 * ZN_SECOND)

size_t zn_bad_files_count_runs(const struct zn_store *store)
{
    const struct zn_history *history = &store->resident->history;
    size_t n = 0;
    if (store->dir->bad.segment != 0) {
        n = zn_history_count_before(history, store->dir->wal.retired + 1);
        if (n > 0 && history->runs[n - 1].kind == ZN_DATAFILE_SEGMENT)
            return n;
    }
    for (n = 0; n < history->n && history->runs[n].kind == ZN_DATAFILE_MOVED; n++)
        if (history->runs[n].number > store->bad.moved)
            break;
    return n;
}

struct zn_bad_files zn_store_bad_files(const struct zn_store *store)
{
    const struct zn_bad_log *own = &store->bad;
    struct zn_bad_files bad = {
        .mirror = own->metadata,
        .snapshot_index = own->snapshot_index,
        .last_snapshot_index = own->last_snapshot_index,
        .records = own->moved != 0,
    };
    if (store->resident) {
        bad.mirror |= store->dir->bad.manifest;
        bad.segment = store->dir->bad.segment != 0;
        bad.records |= bad.segment && zn_bad_files_count_runs(store) > 0;
    }
    return bad;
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
    dir->bad.segment = number;
    zn_wal_retire(&dir->wal, number);
    dir->compactor.is_due = true;
}

bool zn_bad_files_judge_wal(struct zn_directory *dir, const struct zn_fault *fault)
{
    struct zn_datafile file;
    bool is_ours = zn_datafile_parse(fault->file, ZN_IN_DATADIR, &file);
    assert(is_ours && file.kind <= ZN_DATAFILE_SEGMENT);
    if (file.kind == ZN_DATAFILE_MANIFEST ? dir->bad.manifest : file.number <= dir->wal.retired)
        return true;
    /* Faults seldom come alone, and a file that could not be read has not been verified. */
    zn_scrub_request(&dir->scrubber.schedule);
    enum verdict verdict = judge(&dir->bad.reads[file.kind], &file, fault, dir->now_us);
    if (verdict == NEW_STREAK)
        zn_jobs_broadcast(dir,
                          &(struct zn_store_completion){ZN_STORE_READ_FAILING, .fault = *fault});
    if (verdict != GIVE_UP)
        return false;
    if (file.kind == ZN_DATAFILE_MANIFEST)
        dir->bad.manifest = true;
    else
        give_up_segment(dir, file.number);
    zn_jobs_broadcast(
        dir, &(struct zn_store_completion){ZN_STORE_BAD_FILE, .fault = *fault, .file = file});
    return true;
}

static bool is_known(const struct zn_bad_log *bad, const struct zn_datafile *file)
{
    switch (file->kind) {
    case ZN_DATAFILE_METADATA: return bad->metadata;
    case ZN_DATAFILE_SNAPSHOT: return file->number != 0 && file->number == bad->snapshot_index;
    default: return file->number <= bad->moved;
    }
}

/* Only the latest one needs a repair: any other was kept for a transfer or a backup. */
static void give_up_snapshot(struct zn_store *store, uint64_t index)
{
    if (index != 0 && index == store->snapshots.latest_index)
        store->bad.snapshot_index = index;
    store->bad.last_snapshot_index = index;
}

bool zn_store_judge_read(struct zn_store *store, const struct zn_fault *fault)
{
    struct zn_datafile file;
    /* A subdirectory that could not be opened for the job says nothing of its files. */
    if (store->is_stopped || strcmp(fault->file, store->files.file.name) == 0)
        return false;
    if (!zn_datafile_parse(fault->file, ZN_IN_SUBDIRECTORY, &file))
        return zn_bad_files_judge_wal(store->dir, fault);
    assert(file.kind <= ZN_DATAFILE_MOVED);
    if (is_known(&store->bad, &file))
        return true;
    zn_scrub_request(&store->dir->scrubber.schedule);
    enum verdict verdict = judge(&store->bad.reads[file.kind], &file, fault, store->now_us);
    if (verdict == NEW_STREAK)
        zn_jobs_notice(store, ZN_STORE_READ_FAILING, fault);
    if (verdict != GIVE_UP)
        return false;
    zn_jobs_notice(store, ZN_STORE_BAD_FILE, fault)->file = file;
    if (file.kind == ZN_DATAFILE_METADATA)
        store->bad.metadata = true;
    else if (file.kind == ZN_DATAFILE_SNAPSHOT)
        give_up_snapshot(store, file.number);
    else
        store->bad.moved = file.number;
    return true;
}

/* The open segment would go on taking records, until the scrubber came to it. */
void zn_bad_files_check_directory(struct zn_directory *dir)
{
    struct zn_bad_wal *bad = &dir->bad;
    const struct zn_wal *wal = &dir->wal;
    bad->directory = bad->directory && (bad->manifest || bad->segment != 0);
    if (!atomic_load(&dir->files.was_removed))
        return;
    atomic_store(&dir->files.was_removed, false);
    if (bad->directory)
        return;
    bad->directory = true;
    bad->manifest = true;
    const struct zn_open_segment *newest = wal->next.fd >= 0 ? &wal->next : &wal->current;
    give_up_segment(dir, newest->segment.number);
    for (struct zn_resident *resident = dir->residents; resident; resident = resident->next)
        if (resident->store) /* rewriting it shows that the subdirectory is gone */
            resident->store->bad.metadata = true;
}

void zn_bad_files_check_subdirectory(struct zn_store *store)
{
    struct zn_bad_log *bad = &store->bad;
    bad->subdirectory &= bad->metadata || bad->snapshot_index != 0 || bad->moved != 0;
    if (!store->has_log || !atomic_load(&store->files.was_removed))
        return;
    atomic_store(&store->files.was_removed, false);
    if (bad->subdirectory)
        return;
    bad->subdirectory = true;
    bad->metadata = true;
    if (store->snapshots.latest_index != 0)
        give_up_snapshot(store, store->snapshots.latest_index);
    if (store->snapshots.oldest_moved < store->moved_end)
        bad->moved = store->moved_end - 1;
}

/* ---- repairs ---- */

bool zn_store_take_wal_repair(struct zn_store *store, uint64_t *index)
{
    const struct zn_directory *dir = store->dir;
    bool has_bad_records = zn_store_bad_files(store).records;
    /* No segment goes before a later one has a record, of whichever log. */
    bool needs_record =
        dir->bad.segment != 0 && dir->bad.segment >= dir->wal.current.segment.number;
    if (!(has_bad_records || needs_record) || store->snapshots.compactions_n > 0 ||
        zn_store_backs_off(store, ZN_WORK_WAL_REPAIR, store->now_us))
        return false;
    /* Nothing tells whether the step succeeds. */
    zn_backoff_begin(&store->backoffs[ZN_WORK_WAL_REPAIR], store->now_us);
    *index = UINT64_MAX;
    if (has_bad_records)
        *index = zn_history_first_index(&store->resident->history, zn_bad_files_count_runs(store));
    if (*index != UINT64_MAX && *index != 0)
        --*index;
    return true;
}

static void broadcast_repair(struct zn_directory *dir, struct zn_datafile file)
{
    zn_jobs_broadcast(dir, &(struct zn_store_completion){ZN_STORE_REPAIRED, .file = file});
}

void zn_bad_files_manifest_written(struct zn_directory *dir)
{
    if (dir->bad.manifest)
        broadcast_repair(dir, (struct zn_datafile){ZN_DATAFILE_MANIFEST, 0, ZN_MANIFEST_NAME});
    dir->bad.manifest = false;
}

void zn_bad_files_wal_compacted(struct zn_directory *dir, uint64_t oldest_segment)
{
    struct zn_bad_wal *bad = &dir->bad;
    if (bad->segment == 0 || bad->segment >= oldest_segment)
        return;
    broadcast_repair(dir, zn_datafile_segment(bad->segment));
    bad->segment = 0;
}

void zn_bad_files_metadata_written(struct zn_store *store)
{
    if (!store->bad.metadata)
        return;
    zn_jobs_notice(store, ZN_STORE_REPAIRED, NULL)->file =
        (struct zn_datafile){ZN_DATAFILE_METADATA, 0, ZN_METADATA_NAME};
    store->bad.metadata = false;
}

void zn_bad_files_snapshot_replaced(struct zn_store *store)
{
    struct zn_bad_log *bad = &store->bad;
    if (bad->snapshot_index == 0)
        return;
    zn_jobs_notice(store, ZN_STORE_REPAIRED, NULL)->file =
        zn_datafile_snapshot(bad->snapshot_index);
    bad->snapshot_index = 0;
}

void zn_bad_files_compacted(struct zn_store *store, uint64_t oldest_moved)
{
    struct zn_bad_log *bad = &store->bad;
    if (bad->moved == 0 || bad->moved >= oldest_moved)
        return;
    zn_jobs_notice(store, ZN_STORE_REPAIRED, NULL)->file = zn_datafile_moved(bad->moved);
    bad->moved = 0;
}
