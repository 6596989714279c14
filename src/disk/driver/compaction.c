/* SPDX-License-Identifier: MIT */
/*
 * A segment is deleted when no log needs it or any earlier segment. A busy log releases segments by
 * taking snapshots. The remaining records of other logs are moved out (disk/files/move.h), one log
 * at a time. When the disk is short of room (budget.h), the directory also asks logs for snapshots.
 *
 * If that cannot be done for a log that does not run, since its records or its subdirectory are
 * corrupt or missing, it loses its records in the WAL. They go into quarantine, and the others go
 * on. An I/O error proves nothing about a file, so that only ever delays.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/names.h"
#include "base/simulation.h"
#include "base/units.h"
#include "disk/driver/internal.h"
#include "disk/driver/limits.h"
#include "disk/files/compaction.h"

#define STREAK_GAP_US (30 * ZN_SECOND) /* between two failed moves that count as in a row */
/* What a snapshot costs beside its length: its syncs, and the update of the metadata. */
#define SNAPSHOT_OVERHEAD_BYTES (64u << 10)
/* A log is spared if its snapshot would cost this many times as much as the average, for each byte
 * that it frees. The spared logs therefore hold at most this fraction of the records. */
#define SPARING_FACTOR 4

/* ---- readers ---- */

void zn_compactor_pin(struct zn_log_slot *slot, struct zn_segment_pin *pin, uint64_t segment)
{
    *pin = (struct zn_segment_pin){.next = slot->pins, .segment = segment};
    slot->pins = pin;
}

void zn_compactor_unpin(struct zn_directory *dir, struct zn_log_slot *slot,
                        struct zn_segment_pin *pin)
{
    struct zn_segment_pin **link = &slot->pins;
    while (*link != pin)
        link = &(*link)->next;
    *link = pin->next;
    dir->compactor.is_due |= pin->was_tallied;
}

/* ---- when the disk is short of room ---- */

static uint64_t snapshot_cost(const struct zn_logstore *store)
{
    return zn_logstore_next_snapshot_bytes(store) + SNAPSHOT_OVERHEAD_BYTES;
}

static bool may_be_asked(const struct zn_logstore *store)
{
    return store && !store->space.is_asked && store->space.uncovered_bytes > 0;
}

/* A segment of a shared WAL is free only when all its logs are done with it, so they are asked
 * together. A request stands until the snapshot is taken. A log that cannot take one therefore no
 * longer counts here, and does not make the others take snapshots in its place. */
static void ask_for_snapshots(struct zn_directory *dir)
{
    uint64_t uncovered_bytes = 0, cost = 0;
    for (const struct zn_log_slot *slot = dir->slots; slot; slot = slot->next) {
        if (may_be_asked(zn_log_slot_running_store(slot))) {
            uncovered_bytes += slot->store->space.uncovered_bytes;
            cost += snapshot_cost(slot->store);
        }
    }
    if (uncovered_bytes <= dir->space.budget.garbage_bytes_max)
        return;
    double average = (double)uncovered_bytes / (double)cost;
    for (const struct zn_log_slot *slot = dir->slots; slot; slot = slot->next) {
        struct zn_logstore *store = zn_log_slot_running_store(slot);
        if (!may_be_asked(store))
            continue;
        double yield = (double)store->space.uncovered_bytes / (double)snapshot_cost(store);
        if (yield * SPARING_FACTOR < average)
            continue;
        store->space.is_asked = true;
        zn_jobs_notice(store, ZN_LOGSTORE_SNAPSHOT_WANTED, NULL);
    }
}

static uint64_t kept_bytes(const struct zn_log_slot *slot)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < slot->history.covered_n; i++)
        bytes += slot->history.runs[i].bytes;
    return bytes;
}

/* Records that a snapshot covers are kept for lagging followers, but only while the disk can afford
 * them. Otherwise each log gives up the older half, and those followers get a snapshot. */
static void trim_kept_records(struct zn_directory *dir)
{
    uint64_t bytes = 0;
    for (const struct zn_log_slot *slot = dir->slots; slot; slot = slot->next)
        bytes += zn_log_slot_running_store(slot) ? kept_bytes(slot) : 0;
    if (bytes <= dir->space.budget.room_bytes)
        return;
    for (const struct zn_log_slot *slot = dir->slots; slot; slot = slot->next) {
        if (!zn_log_slot_running_store(slot) || slot->history.covered_n == 0)
            continue;
        slot->store->snapshots.kept_bytes = kept_bytes(slot) / 2;
        zn_snapshot_files_compact_records(slot->store);
    }
}

static void start_waiting_snapshots(struct zn_directory *dir)
{
    for (const struct zn_log_slot *slot = dir->slots; slot; slot = slot->next)
        if (zn_log_slot_running_store(slot) && slot->store->space.is_take_waiting)
            zn_snapshot_files_create_if_reserved(slot->store);
}

/* ---- deleting ---- */

static void tally(struct zn_directory *dir)
{
    struct zn_compactor *compactor = &dir->compactor;
    compactor->is_due = false;
    compactor->tallied_segment = dir->wal.current.segment.number;
    compactor->snapshots_bytes = 0;
    zn_wal_begin_tally(&dir->wal);
    for (struct zn_log_slot *slot = dir->slots; slot; slot = slot->next) {
        zn_wal_tally_history(&dir->wal, &slot->history, zn_log_slot_runs(slot));
        for (struct zn_segment_pin *pin = slot->pins; pin; pin = pin->next) {
            zn_wal_tally_reader(&dir->wal, pin->segment);
            pin->was_tallied = true;
        }
        if (slot->store)
            compactor->snapshots_bytes += slot->store->snapshots.kept_bytes;
    }
}

static int delete_segments(struct zn_datadir *files, struct zn_wal_job *wal_job)
{
    struct zn_deletion_job *job = (struct zn_deletion_job *)wal_job;
    int rc = zn_compact_wal(files, &job->checkpoint, job->oldest_segment, &wal_job->fault);
    zn_datadir_measure(files);
    return rc;
}

static void segments_deleted(struct zn_directory *dir, struct zn_wal_job *job)
{
    struct zn_compactor *compactor = &dir->compactor;
    compactor->is_deleting = false;
    zn_space_changed(dir);
    zn_jobs_track_wal(dir, ZN_WORK_COMPACTION, job->rc, &job->fault);
    if (job->rc == 0) {
        zn_damaged_files_wal_compacted(dir, compactor->deletion.oldest_segment);
        return;
    }
    compactor->deletion.oldest_segment = 0;
    compactor->is_due = true;
}

static void compact_if_due(struct zn_directory *dir)
{
    struct zn_compactor *compactor = &dir->compactor;
    struct zn_deletion_job *job = &compactor->deletion;
    struct zn_wal *wal = &dir->wal;
    if (compactor->is_deleting || zn_directory_backs_off(dir, ZN_WORK_COMPACTION))
        return;
    if (!compactor->is_due && compactor->tallied_segment == wal->current.segment.number &&
        zn_wal_count_surplus(wal, compactor->snapshots_bytes) == 0)
        return;
    tally(dir);
    size_t closed_n = wal->closed_n;
    uint64_t oldest_segment = zn_wal_compact(wal, compactor->snapshots_bytes);
    const struct zn_checkpoint checkpoint = zn_wal_checkpoint(wal);
    zn_space_divide(dir);
    compactor->wal_first = zn_wal_plan_move(wal, dir->space.budget.garbage_bytes_max);
    trim_kept_records(dir);
    ask_for_snapshots(dir);
    start_waiting_snapshots(dir);
    /* The oldest also goes by recycling; that needs no job unless it was damaged. */
    bool has_dropped = wal->closed_n < closed_n || job->oldest_segment == 0 ||
                       (dir->damaged.segment != 0 && dir->damaged.segment < oldest_segment);
    if (!has_dropped && checkpoint.first == job->checkpoint.first)
        return;
    job->checkpoint = checkpoint;
    job->oldest_segment = oldest_segment;
    compactor->is_deleting = true;
    zn_jobs_submit_wal(dir, &job->job, delete_segments, segments_deleted);
}

/* ---- moving ---- */

static bool is_of_segment(const struct zn_fault *fault)
{
    struct zn_datafile file;
    return zn_datafile_parse(fault->file, ZN_IN_DATADIR, &file) && file.kind == ZN_DATAFILE_SEGMENT;
}

/* An operator may yet bring a subdirectory back. */
static bool is_hopeless(const struct zn_fault *fault, bool is_last_try)
{
    return fault->error == 0 && (is_last_try || is_of_segment(fault));
}

static int move_records(struct zn_logdir *files, struct zn_file_job *file_job)
{
    struct zn_move_job *job = (struct zn_move_job *)file_job;
    struct zn_fault *fault = &file_job->fault;
    int rc = file_job->rc != 0 ? file_job->rc : zn_move_run(files, &job->move, fault);
    if (!job->log_job.is_unopened)
        zn_logdir_measure(files);
    if (rc == 0 || job->wal_end == 0 || !is_hopeless(fault, job->is_last_try))
        return rc;
    ZN_SOMETIMES(true, "the records of a log that is not open cannot be moved");
    struct zn_fault failure;
    job->has_abandoned = zn_logdir_abandon_wal(files, job->wal_end, &failure) == 0;
    if (!job->has_abandoned)
        *fault = failure;
    return fault->code;
}

static void adopt_moved(struct zn_log_slot *slot, struct zn_move *move)
{
    struct zn_logstore *store = slot->store;
    if (!store || !store->has_log) {
        zn_history_moved(&slot->history, move->wal_first, &(struct zn_history){0}, 0);
        return;
    }
    if (move->moved.n > 0)
        store->moved_end = move->moved.runs[0].number + 1;
    zn_history_moved(&slot->history, move->wal_first, &move->moved, move->snapshot_index);
    if (!store->is_stopped)
        zn_snapshot_files_compact_records(store);
}

static void report_abandoned(struct zn_directory *dir, const struct zn_log_slot *slot,
                             struct zn_fault fault)
{
    size_t n = strlen(fault.what);
    snprintf(fault.what + n, sizeof fault.what - n, ", and %s is not running",
             zn_name_phrase("log", slot->name).text);
    zn_jobs_notice_of(dir, slot, ZN_LOGSTORE_ABANDONED, &fault);
}

static void records_moved(struct zn_directory *dir, struct zn_log_job *log_job)
{
    struct zn_compactor *compactor = &dir->compactor;
    struct zn_move_job *job = &compactor->move;
    struct zn_log_slot *slot = log_job->slot;
    const struct zn_fault fault = zn_fault_located(&log_job->job.fault, slot);
    int rc = log_job->job.rc;
    compactor->moving = NULL;
    zn_space_grown(dir, rc == 0 && job->move.moved.n > 0 ? job->move.moved.runs[0].bytes : 0);
    slot->failed_moves_n = rc != 0 && fault.error == 0 ? slot->failed_moves_n + 1 : 0;
    slot->failed_move_us = dir->now_us;
    zn_compactor_unpin(dir, slot, &job->pin);
    if (rc == 0)
        adopt_moved(slot, &job->move);
    zn_move_free(&job->move);

    bool is_damaged_segment =
        rc != 0 && (fault.error == 0 || fault.is_unreadable) && is_of_segment(&fault);
    if (is_damaged_segment)
        zn_damaged_files_judge_wal(dir, &fault);
    if (job->has_abandoned) {
        zn_history_drop_oldest(&slot->history, slot->history.n);
        report_abandoned(dir, slot, fault);
        dir->backoffs[ZN_WORK_MOVE] = (struct zn_backoff){0};
    } else if (is_damaged_segment) { /* that has been reported, and its repair needs no move */
        zn_backoff_begin(&dir->backoffs[ZN_WORK_MOVE], dir->now_us);
    } else {
        zn_jobs_track_wal(dir, ZN_WORK_MOVE, rc, &fault);
        if (rc != 0)
            zn_make_room(dir, &fault);
    }
}

static void start_move(struct zn_directory *dir, struct zn_log_slot *slot, uint64_t wal_first)
{
    struct zn_compactor *compactor = &dir->compactor;
    struct zn_move_job *job = &compactor->move;
    const struct zn_history *history = &slot->history;
    /* On a small disk in steps, each of which makes room for the next. */
    uint64_t bytes =
        dir->wal.free_bytes / 4 < ZN_MOVE_BYTES ? dir->wal.free_bytes / 4 : ZN_MOVE_BYTES;
    if (!zn_move_plan(&job->move, history, slot->storage_id, wal_first, bytes)) {
        zn_move_free(&job->move);
        zn_backoff_begin(&dir->backoffs[ZN_WORK_MOVE], dir->now_us);
        return;
    }
    /* The metadata may name a later one, but Raft does not know that one yet. */
    if (slot->store && slot->store->has_log)
        job->move.snapshot_index = slot->store->snapshots.latest_index;
    job->wal_end = zn_log_slot_runs(slot) ? 0 : history->runs[history->n - 1].number + 1;
    if (job->wal_end == 0 || dir->now_us > slot->failed_move_us + STREAK_GAP_US)
        slot->failed_moves_n = 0;
    job->is_last_try = slot->failed_moves_n + 1 >= ZN_ABANDON_TRIES;
    job->has_abandoned = false;
    ZN_SOMETIMES(!slot->store, "records of a log that is not open move out of the WAL");
    compactor->moving = slot;
    zn_compactor_pin(slot, &job->pin, job->move.runs.runs[0].number);
    zn_jobs_submit_for_log(dir, slot, &job->log_job, move_records, records_moved);
}

/* Its records before this segment have to leave. A log that runs repairs a damaged one from
 * memory. */
static uint64_t wal_first_for(const struct zn_directory *dir, const struct zn_log_slot *slot)
{
    uint64_t wal_first = dir->compactor.wal_first;
    uint64_t current = dir->wal.current.segment.number;
    if (!zn_log_slot_runs(slot) && wal_first <= dir->damaged.segment)
        wal_first = dir->damaged.segment < current ? dir->damaged.segment + 1 : current;
    return wal_first;
}

static void move_if_due(struct zn_directory *dir)
{
    struct zn_compactor *compactor = &dir->compactor;
    if ((compactor->wal_first == 0 && dir->damaged.segment == 0) || compactor->moving ||
        compactor->is_deleting || zn_directory_backs_off(dir, ZN_WORK_MOVE))
        return;
    /* The oldest records first, so that segments go while the others still move. */
    struct zn_log_slot *next = NULL;
    uint64_t oldest = UINT64_MAX;
    for (struct zn_log_slot *slot = dir->slots; slot; slot = slot->next) {
        struct zn_history *history = &slot->history;
        size_t moved_n = zn_history_count_before(history, 0);
        size_t n = zn_history_count_before(history, wal_first_for(dir, slot));
        if (n == moved_n || slot->is_deleting || (slot->store && slot->store->opener.is_busy))
            continue;
        if (n <= history->covered_n) {
            zn_history_drop_oldest(history, n); /* a lagging follower gets the snapshot instead */
            compactor->is_due = true;
        } else if (history->runs[moved_n].number < oldest) {
            oldest = history->runs[moved_n].number;
            next = slot;
        }
    }
    if (next)
        start_move(dir, next, wal_first_for(dir, next));
}

void zn_compactor_tick(struct zn_directory *dir)
{
    compact_if_due(dir);
    move_if_due(dir);
}
