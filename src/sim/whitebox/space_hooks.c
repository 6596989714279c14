/* SPDX-License-Identifier: MIT */
/*
 * The library only estimates the size of the next snapshot, but the simulator knows the state. So
 * a budget that promises too much fails at once, and not only in the rare run that fills the disk.
 *
 * The hooks check three more rules:
 *
 *   1  A replica does not log a short wait for compaction as a full disk.
 *   2  A replica logs a WAL that stays full.
 *   3  A replica deletes a partly received snapshot that it no longer needs.
 */
#include <inttypes.h>
#include <stddef.h>

#include "base/limits.h"
#include "disk/driver/internal.h"
#include "disk/files/snapshots.h"
#include "log/group/internal.h"
#include "log/host/log.h"
#include "os/clock.h"
#include "raft/internal.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/fs.h"
#include "sim/verdict.h"
#include "sim/whitebox/wrap.h"

#define COMPACTION_GRACE_US (2 * ZN_SECOND) /* rule 1 */
#define SILENCE_US_MAX (5 * ZN_SECOND)      /* rule 2 */

/* Returns a lower bound of the next snapshot's size. It is 0 while the state is ahead of the WAL,
 * because the budget hears of an entry only when the entry is written. */
static uint64_t snapshot_bytes_min(const struct sim_host_log *at)
{
    const struct zn_raft *raft = at->raft ? at->raft->group->raft : NULL;
    if (!raft || sim_world.plan->state_on_disk ||
        raft->last_applied + raft->applying > raft->log.persisted)
        return 0;
    return at->state.grown_bytes;
}

/* If leaders use all the room, a snapshot and one further entry must still fit. */
static void check_room(const struct zn_directory *dir, const struct sim_host_log *at)
{
    const struct zn_space *space = &dir->space;
    uint64_t snapshot_bytes = snapshot_bytes_min(at);
    uint64_t needed_bytes =
        zn_wal_usage(&dir->wal).used_bytes + snapshot_bytes + ZN_RAFT_ENTRY_BYTES_MAX;
    if (space->budget.room_bytes + needed_bytes > space->available_bytes)
        SIM_FAIL(RESOURCES, at->host,
                 "log %u: %" PRIu64 " KiB of room leave no space for a snapshot of %" PRIu64 " KiB",
                 at->number, space->budget.room_bytes >> 10, snapshot_bytes >> 10);
}

SIM_WRAP(zn_space_divide);
void __wrap_zn_space_divide(struct zn_directory *dir)
{
    const struct sim_host *host = sim_this_host();
    __real_zn_space_divide(dir);
    if (!host->machine->hardware.disk_fills || dir->space.budget.room_bytes == 0)
        return;
    for (const struct zn_log_slot *slot = dir->slots; slot; slot = slot->next)
        if (zn_log_slot_running_store(slot))
            check_room(dir, &host->logs[sim_log_named(slot->name)]);
}

/* Rule 2. The end of the back-off shows when the preallocation last failed. */
static void check_that_full_wal_is_logged(const struct zn_directory *dir)
{
    const struct zn_backoff *backoff = &dir->backoffs[ZN_WORK_PREALLOCATION];
    bool has_lasted = backoff->until_us > dir->appender.full_since_us + SILENCE_US_MAX;
    if (dir->wal.is_full && has_lasted && !backoff->is_failing)
        SIM_FAIL(RESOURCES, sim_this_host(), "has a WAL that stays full, and logs no error");
}

/* Also notes when the WAL starts to wait at the reserve, for rule 1. */
SIM_WRAP(zn_wal_plan_segment);
bool __wrap_zn_wal_plan_segment(struct zn_wal *wal, size_t batch_bytes,
                                struct zn_preallocation *plan)
{
    const struct zn_directory *dir = (void *)((char *)wal - offsetof(struct zn_directory, wal));
    check_that_full_wal_is_logged(dir);
    bool is_due = __real_zn_wal_plan_segment(wal, batch_bytes, plan);
    if (!is_due || wal->is_full)
        return is_due;
    for (const struct zn_log_slot *slot = dir->slots; slot; slot = slot->next)
        if (zn_log_slot_running_store(slot))
            sim_this_host()->logs[sim_log_named(slot->name)].now.wal_blocked_us =
                plan->exceeds_limit ? zn_clock_us() : 0;
    return true;
}

/* Rule 1. A follower that catches up may write faster than it compacts. Its WAL then waits at the
 * reserve for a moment, and nobody needs to free any space. */
SIM_WRAP(zn_jobs_track_wal);
void __wrap_zn_jobs_track_wal(struct zn_directory *dir, enum zn_logstore_work work, int rc,
                              const struct zn_fault *fault)
{
    __real_zn_jobs_track_wal(dir, work, rc, fault);
    if (work != ZN_WORK_PREALLOCATION || rc == 0 || !dir->appender.preallocation.plan.exceeds_limit)
        return;
    const struct sim_host *host = sim_this_host();
    for (const struct zn_log_slot *slot = dir->slots; slot; slot = slot->next) {
        if (!zn_log_slot_running_store(slot))
            continue;
        uint64_t blocked_us = host->logs[sim_log_named(slot->name)].now.wal_blocked_us;
        if (blocked_us != 0 && zn_clock_us() < blocked_us + COMPACTION_GRACE_US)
            SIM_FAIL(FALSE_ALARM, host, "reports a full disk before compaction has had its time");
    }
}

/* Returns the index of the partly received snapshot, or UINT64_MAX if there is none. */
static uint64_t incoming_index(const struct zn_logdir *log)
{
    const struct sim_inode *file = sim_directory_find(sim_fs_inode(log->fd), ZN_INCOMING_NAME);
    uint8_t data[ZN_SNAPSHOT_HEADER_BYTES];
    struct zn_snapshot_header header;
    struct zn_fault fault;
    if (!file || sim_file_read(file, data, sizeof data, 0) < sizeof data ||
        zn_snapshot_header_decode(data, sizeof data, &header, ZN_INCOMING_NAME, &fault) != 0)
        return UINT64_MAX;
    return header.of.index;
}

/* Rule 3. An injected error may prevent the deletion. The next start then deletes the file. */
SIM_WRAP(zn_snapshot_publish);
int __wrap_zn_snapshot_publish(struct zn_logdir *log, enum zn_snapshot_purpose purpose, int error,
                               struct zn_raft_snapshot *snapshot, struct zn_fault *fault)
{
    int rc = __real_zn_snapshot_publish(log, purpose, error, snapshot, fault);
    if (rc == 0 && !sim_is_excused(SIM_CLAUSE_INCOMING, sim_this_host(), sim_now_us()) &&
        incoming_index(log) <= snapshot->index)
        SIM_FAIL(RESOURCES, sim_this_host(), "keeps a partly received snapshot that is obsolete");
    return rc;
}
