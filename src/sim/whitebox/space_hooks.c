/* SPDX-License-Identifier: MIT */
/*
 * The library only estimates the size of the next snapshot, but the simulator knows the state. So
 * a budget that promises too much fails at once, and not only in the rare run that fills the disk.
 */
#include <inttypes.h>

#include "base/limits.h"
#include "disk/driver/internal.h"
#include "log/group/internal.h"
#include "log/host/log.h"
#include "raft/internal.h"
#include "sim/verdict.h"
#include "sim/whitebox/wrap.h"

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
