/* SPDX-License-Identifier: MIT */
/*
 * The data directory manages the space of its disk, because no single log can know what the others
 * need. This file measures the disk, divides its space (budget.h), and lets only as many snapshots
 * be written at a time as fit. compaction.c frees space when the budget calls for that.
 */
#include <errno.h>
#include <stdio.h>

#include "base/limits.h"
#include "base/simulation.h"
#include "disk/driver/internal.h"
#include "disk/driver/limits.h"
#include "disk/files/limits.h"
#include "raft/limits.h"

static uint64_t larger(uint64_t a, uint64_t b) { return a > b ? a : b; }

static uint64_t smaller(uint64_t a, uint64_t b) { return a < b ? a : b; }

static double mib(uint64_t bytes) { return (double)bytes / (1 << 20); }

/* ---- measuring ---- */

static int measure(struct zn_datadir *files, struct zn_wal_job *wal_job)
{
    struct zn_measure_job *job = (struct zn_measure_job *)wal_job;
    return zn_wal_measure(files, &job->free_bytes, &job->wal_bytes, &wal_job->fault);
}

/* How much of the reserved space is already written is unknown. Whatever the measurement lacks is
 * therefore attributed to those snapshots, as far as their reservations can explain it. */
static void measured(struct zn_directory *dir, struct zn_wal_job *wal_job)
{
    struct zn_space *space = &dir->space;
    const struct zn_measure_job *job = &space->job;
    space->is_measuring = false;
    dir->compactor.is_due = true;
    space->is_exact = job->reserved_bytes == 0 && space->reserved_us < job->begun_us;
    if (wal_job->rc != 0) /* the other work on this disk reports its errors */
        return;
    dir->wal.free_bytes = job->free_bytes;
    uint64_t least_bytes = job->free_bytes + job->wal_bytes;
    uint64_t most_bytes = least_bytes + larger(job->reserved_bytes, space->reserved_bytes);
    space->available_bytes = smaller(larger(space->available_bytes, least_bytes), most_bytes);
}

static void measure_if_due(struct zn_directory *dir)
{
    struct zn_space *space = &dir->space;
    if (space->is_measuring || dir->now_us < space->next_measure_us)
        return;
    bool is_ample = space->budget.room_bytes >= ZN_RAFT_LOG_BYTES_MAX;
    space->next_measure_us = dir->now_us + (is_ample ? ZN_CHECKPOINT_US : ZN_RAFT_RETRY_US);
    space->is_measuring = true;
    space->job.begun_us = dir->now_us;
    space->job.reserved_bytes = space->reserved_bytes;
    zn_jobs_submit_wal(dir, &space->job.job, measure, measured);
}

/* A measurement may attribute the growth to another snapshot, so it is subtracted at once. */
void zn_space_grown(struct zn_directory *dir, uint64_t bytes)
{
    dir->space.available_bytes -= smaller(dir->space.available_bytes, bytes);
    zn_space_changed(dir);
}

void zn_space_changed(struct zn_directory *dir)
{
    dir->space.next_measure_us = 0;
    dir->compactor.is_due = true;
}

/* ---- snapshots that are being written ---- */

/* One snapshot may always be tried, so that its failure is reported. A `save` that hangs delays the
 * others only for a while. On a tight disk, a measurement comes between two snapshots, because
 * their reservations would otherwise hide for ever what else takes space. */
static bool fits_beside_others(const struct zn_directory *dir, uint64_t bytes)
{
    const struct zn_space *space = &dir->space;
    if (dir->now_us >= space->reserved_us + ZN_SNAPSHOT_SLOW_US)
        return true;
    if (space->reserved_bytes == 0)
        return space->is_exact || bytes <= space->budget.room_bytes;
    return space->reserved_bytes + bytes <= space->budget.snapshots_bytes_max;
}

static void reserve(struct zn_directory *dir, struct zn_reservation *reservation, uint64_t bytes)
{
    struct zn_space *space = &dir->space;
    space->reserved_bytes += bytes - smaller(reservation->bytes, bytes);
    space->reserved_us = dir->now_us;
    space->is_exact = false;
    dir->compactor.is_due = true;
    *reservation = (struct zn_reservation){larger(reservation->bytes, bytes), UINT64_MAX};
}

bool zn_space_reserve_own(struct zn_logstore *store)
{
    uint64_t bytes =
        zn_logstore_next_snapshot_bytes(store) + store->space.uncovered_bytes + ZN_BLOCK_BYTES;
    if (!store->slot || store->space.own.until_us == UINT64_MAX) /* the snapshot starts again */
        return true;
    if (!fits_beside_others(store->dir, bytes))
        return false;
    reserve(store->dir, &store->space.own, bytes);
    return true;
}

/* The first snapshot of a log in a shared directory must not take the room of the other logs. A
 * first snapshot that is no larger than the log's own records may use the reserve, because the
 * snapshot frees those records. */
static bool fits_at_all(const struct zn_logstore *store, uint64_t bytes)
{
    const struct zn_directory *dir = store->dir;
    bool is_first = store->snapshots.latest_index == 0 && dir->wal.logs_n > 1;
    if (is_first && bytes > store->space.uncovered_bytes)
        return bytes <= dir->space.budget.room_bytes;
    /* The snapshot compacts the log, so it may use the reserve even if the slack is gone. Otherwise
     * a follower with a full WAL could never catch up. */
    const struct zn_wal_usage wal = zn_wal_usage(&dir->wal);
    bool fits_in_reserve = bytes <= dir->space.budget.reserve_bytes &&
                           wal.used_bytes + wal.segment_bytes + bytes <= dir->space.available_bytes;
    return fits_in_reserve || bytes <= dir->space.budget.snapshots_bytes_max + wal.recyclable_bytes;
}

bool zn_logstore_reserve_incoming(struct zn_logstore *store, uint64_t index, uint64_t bytes)
{
    struct zn_directory *dir = store->dir;
    struct zn_reservation *incoming = &store->space.incoming;
    if (incoming->bytes < bytes) {
        if (!fits_at_all(store, bytes)) {
            ZN_SOMETIMES(true, "a snapshot from the leader does not fit");
            struct zn_fault fault;
            zn_fault_io(&fault, ZN_INCOMING_NAME, ENOSPC);
            snprintf(fault.what, sizeof fault.what,
                     "the disk has no room for the leader's snapshot of %.1f MiB", mib(bytes));
            zn_jobs_failed(store, ZN_WORK_INSTALL, &fault);
            return false;
        }
        if (!fits_beside_others(dir, bytes))
            return false;
        reserve(dir, incoming, bytes);
    }
    store->snapshots.incoming_index = larger(store->snapshots.incoming_index, index);
    incoming->until_us =
        dir->now_us + ZN_SNAPSHOT_SLOW_US; /* the leader may give up the transfer */
    return true;
}

void zn_space_release(struct zn_logstore *store, struct zn_reservation *reservation)
{
    reservation->until_us = 0;
    if (store->slot)
        zn_space_changed(store->dir);
}

/* The space is free again only when compaction has deleted the snapshot that was replaced. */
static uint64_t still_reserved(struct zn_logstore *store, struct zn_reservation *reservation)
{
    if (store->dir->now_us >= reservation->until_us && store->snapshots.compactions_n == 0)
        reservation->bytes = 0;
    return reservation->bytes;
}

/* ---- dividing the space ---- */

void zn_space_divide(struct zn_directory *dir)
{
    struct zn_space *space = &dir->space;
    struct zn_disk_facts facts = {
        .available_bytes = space->available_bytes,
        .wal = zn_wal_usage(&dir->wal),
        .wanted_bytes = dir->now_us < space->wanted_until_us ? space->wanted_bytes : 0,
    };
    bool had_reservations = space->reserved_bytes > 0;
    space->reserved_bytes = 0;
    for (const struct zn_log_slot *slot = dir->slots; slot; slot = slot->next) {
        struct zn_logstore *store = zn_log_slot_running_store(slot);
        if (!store)
            continue;
        store->space.uncovered_bytes =
            zn_history_bytes_after(&slot->history, store->snapshots.latest_index);
        facts.uncovered_bytes += store->space.uncovered_bytes;
        facts.all_snapshots_bytes += store->snapshots.latest_bytes;
        facts.largest_snapshot_bytes =
            larger(facts.largest_snapshot_bytes, zn_logstore_next_snapshot_bytes(store));
        space->reserved_bytes += still_reserved(store, &store->space.own) +
                                 still_reserved(store, &store->space.incoming);
    }
    if (had_reservations && space->reserved_bytes == 0)
        space->next_measure_us = 0;
    /* A snapshot that is being written may yet make the room. */
    facts.may_spend_reserve = dir->now_us < space->needed_until_us && space->reserved_bytes == 0;
    uint64_t former_room_bytes = space->budget.room_bytes;
    space->budget = zn_disk_budget(&facts);
    space->largest_snapshot_bytes = facts.largest_snapshot_bytes;
    space->divided_segment = dir->wal.current.segment.number;
    /* A full WAL need not wait for the end of its back-off when compaction has made room. */
    if (dir->wal.is_full && space->budget.room_bytes > former_room_bytes)
        dir->backoffs[ZN_WORK_PREALLOCATION].until_us = 0;
    dir->wal.used_bytes_max = space->budget.wal_bytes_max;
    dir->wal.snapshots_reserve_bytes =
        larger(space->budget.reserve_bytes, space->reserved_bytes) + facts.wal.segment_bytes;
}

void zn_space_open(struct zn_directory *dir)
{
    const struct zn_wal_usage wal = zn_wal_usage(&dir->wal);
    dir->space.available_bytes = dir->wal.free_bytes + wal.used_bytes + wal.recyclable_bytes;
    zn_space_divide(dir);
}

/* The segment is already counted, but the reserve grows with each record. */
void zn_space_appended(struct zn_directory *dir, uint64_t bytes)
{
    struct zn_space *space = &dir->space;
    space->budget.room_bytes -= smaller(space->budget.room_bytes, bytes);
    if (space->divided_segment != dir->wal.current.segment.number)
        zn_space_divide(dir); /* at once, so that no acknowledgement has an outdated room */
    if (space->budget.room_bytes < dir->wal.current.segment.capacity)
        dir->compactor.is_due = true;
}

/* ---- what the logs and the operator are told ---- */

uint64_t zn_logstore_room_bytes(const struct zn_logstore *store)
{
    return store->slot ? store->dir->space.budget.room_bytes : 0;
}

uint64_t zn_logstore_needed_bytes(const struct zn_logstore *store)
{
    return store->slot ? store->dir->space.budget.needed_bytes : 0;
}

bool zn_logstore_is_short_of_space(const struct zn_logstore *store)
{
    return store->slot && store->dir->backoffs[ZN_WORK_RESERVE].is_failing;
}

static bool is_out_of_room(const struct zn_directory *dir)
{
    return dir->space.short_since_us != 0 &&
           dir->now_us >= dir->space.short_since_us + ZN_SHORTAGE_US;
}

bool zn_logstore_is_out_of_room(const struct zn_logstore *store)
{
    return store->slot && is_out_of_room(store->dir);
}

/* A log that is larger than all others also raises the reserve. */
static uint64_t cost_of_logs(const struct zn_space *space, uint64_t bytes, uint64_t largest_bytes)
{
    return bytes + largest_bytes - smaller(largest_bytes, space->largest_snapshot_bytes);
}

bool zn_logstore_has_room_for(const struct zn_logstore *store, uint64_t bytes,
                              uint64_t largest_bytes)
{
    const struct zn_space *space = &store->dir->space;
    return cost_of_logs(space, bytes, largest_bytes) <= space->budget.new_logs_bytes;
}

void zn_logstore_want_room(struct zn_logstore *store, uint64_t bytes)
{
    struct zn_directory *dir = store->dir;
    dir->space.wanted_bytes = cost_of_logs(&dir->space, bytes, bytes);
    dir->space.wanted_until_us = dir->now_us + ZN_RAFT_RETRY_US;
}

void zn_logstore_spend_reserve(struct zn_logstore *store)
{
    store->dir->space.needed_until_us = store->dir->now_us + 2 * ZN_RAFT_RETRY_US;
}

struct zn_room_ledger *zn_logstore_room_ledger(const struct zn_logstore *store)
{
    return &store->dir->space.ledger;
}

/* The report of a shortage ends only with twice the room at which it begins, so that it is not
 * repeated after each entry. */
static void report_shortage(struct zn_directory *dir)
{
    struct zn_space *space = &dir->space;
    bool is_reported = dir->backoffs[ZN_WORK_RESERVE].is_failing;
    if (space->budget.room_bytes >= ZN_RAFT_ENTRY_BYTES_MAX)
        space->short_since_us = 0;
    else if (space->short_since_us == 0)
        space->short_since_us = dir->now_us;

    if (space->budget.room_bytes >= 2 * (uint64_t)ZN_RAFT_ENTRY_BYTES_MAX) {
        zn_jobs_track_wal(dir, ZN_WORK_RESERVE, 0, NULL);
    } else if (!is_reported && is_out_of_room(dir)) {
        struct zn_fault fault;
        zn_fault_io(&fault, "", ENOSPC);
        snprintf(fault.what, sizeof fault.what,
                 "the disk is nearly full, because its last %.1f MiB are reserved for compaction "
                 "and membership changes",
                 mib(dir->wal.free_bytes));
        zn_jobs_track_wal(dir, ZN_WORK_RESERVE, fault.code, &fault);
    }
}

void zn_space_tick(struct zn_directory *dir)
{
    measure_if_due(dir);
    report_shortage(dir);
}
