/* SPDX-License-Identifier: MIT */
#include <assert.h>

#include "store/internal.h"

/* A failing disk may take minutes for one read, so a streak is forgotten only after long. */
#define STREAK_GAP_US (300 * ZN_SECOND)

const struct zn_bad_files *zn_store_bad_files(const struct zn_store *store) { return &store->bad; }

/* ---- giving up ---- */

/* Whether the I/O error has lasted. The first one of a streak is reported. */
static bool stays_unreadable(struct zn_store *store, const struct zn_datafile *file,
                             const struct zn_fault *fault)
{
    struct zn_read_failures *streak = &store->read_failures[file->kind];
    if (streak->error != fault->error || streak->file_number != file->number ||
        store->now_us > streak->last_us + STREAK_GAP_US) {
        *streak = (struct zn_read_failures){
            .error = fault->error,
            .file_number = file->number,
            .n = 1,
            .last_us = store->now_us,
        };
        zn_jobs_notice(store, ZN_STORE_READ_FAILING, fault);
    } else if (store->now_us >= streak->last_us + ZN_RAFT_RETRY_US) {
        streak->n++;
        streak->last_us = store->now_us;
    }
    return fault->is_unreadable && streak->n >= ZN_UNREADABLE_TRIES;
}

static bool is_known(const struct zn_store *store, const struct zn_datafile *file)
{
    const struct zn_bad_files *bad = &store->bad;
    switch (file->kind) {
    case ZN_DATAFILE_MANIFEST: return bad->manifest;
    case ZN_DATAFILE_SNAPSHOT: return file->number != 0 && file->number == bad->snapshot_index;
    default: return file->number <= store->wal.retired;
    }
}

/* Only the latest one needs a repair: any other was kept for a transfer or a backup. */
static void give_up_snapshot(struct zn_store *store, uint64_t index)
{
    if (index != 0 && index == store->snapshots.latest_index)
        store->bad.snapshot_index = index;
    store->bad.last_snapshot_index = index;
}

static void give_up_segment(struct zn_store *store, uint64_t number)
{
    store->bad.segment = number;
    zn_wal_retire(&store->wal, number);
}

bool zn_store_judge_read(struct zn_store *store, const struct zn_fault *fault)
{
    struct zn_datafile file;
    bool is_ours = zn_datafile_parse(fault->file, &file);
    assert(is_ours && file.kind <= ZN_DATAFILE_SEGMENT);
    if (zn_store_is_stopped(store))
        return false;
    if (is_known(store, &file))
        return true;
    /* Faults seldom come alone, and a file that could not be read has not been verified. */
    zn_scrub_request(&store->scrubber.schedule);
    if (fault->error != 0 && !stays_unreadable(store, &file, fault))
        return false;
    store->read_failures[file.kind] = (struct zn_read_failures){0};
    zn_jobs_notice(store, ZN_STORE_BAD_FILE, fault)->file = file;
    if (file.kind == ZN_DATAFILE_MANIFEST)
        store->bad.manifest = true;
    else if (file.kind == ZN_DATAFILE_SNAPSHOT)
        give_up_snapshot(store, file.number);
    else
        give_up_segment(store, file.number);
    return true;
}

/* The open segment would go on taking records, until the scrubber came to it. */
void zn_bad_files_check_directory(struct zn_store *store)
{
    struct zn_bad_files *bad = &store->bad;
    const struct zn_wal *wal = &store->wal;
    bad->directory = bad->directory && zn_bad_files_any(bad);
    if (!store->has_wal || !atomic_load(&store->dir.was_removed))
        return;
    atomic_store(&store->dir.was_removed, false);
    if (bad->directory)
        return;
    bad->directory = true;
    bad->manifest = true;
    if (store->snapshots.latest_index != 0)
        give_up_snapshot(store, store->snapshots.latest_index);
    const struct zn_open_segment *newest = wal->next.fd >= 0 ? &wal->next : &wal->current;
    give_up_segment(store, newest->segment.number);
}

/* ---- repairs ---- */

bool zn_store_take_wal_repair(struct zn_store *store, uint64_t *index)
{
    if (store->bad.segment == 0 || store->snapshots.compactions_n > 0 ||
        zn_store_backs_off(store, ZN_WORK_WAL_REPAIR, store->now_us))
        return false;
    zn_jobs_back_off(store, ZN_WORK_WAL_REPAIR); /* nothing tells whether the step succeeds */
    *index = zn_wal_index_to_retire(&store->wal);
    return true;
}

void zn_bad_files_manifest_written(struct zn_store *store)
{
    if (!store->bad.manifest)
        return;
    zn_jobs_notice(store, ZN_STORE_REPAIRED, NULL)->file =
        (struct zn_datafile){.kind = ZN_DATAFILE_MANIFEST, .name = ZN_MANIFEST_NAME};
    store->bad.manifest = false;
}

void zn_bad_files_snapshot_replaced(struct zn_store *store)
{
    struct zn_bad_files *bad = &store->bad;
    if (bad->snapshot_index == 0)
        return;
    zn_jobs_notice(store, ZN_STORE_REPAIRED, NULL)->file =
        zn_datafile_snapshot(bad->snapshot_index);
    bad->snapshot_index = 0;
}

void zn_bad_files_compacted(struct zn_store *store, uint64_t oldest_segment)
{
    struct zn_bad_files *bad = &store->bad;
    if (bad->segment == 0 || bad->segment >= oldest_segment)
        return;
    zn_jobs_notice(store, ZN_STORE_REPAIRED, NULL)->file = zn_datafile_segment(bad->segment);
    bad->segment = 0;
}
