/* SPDX-License-Identifier: MIT */
#include "log/host/groups.h"

#include <assert.h>
#include <stdlib.h>

#include "log/host/internal.h"
#include "log/host/shards/shards.h"
#include "os/thread.h"

void zn_log_status_get(zmqnet_raft *handle, struct zmqnet_raft_status *status)
{
    zn_board_get_status(handle->board, status);
    status->held_queries = atomic_load(&handle->calls->held_queries_n);
    const struct zn_records_quota *quota = &handle->log->records_quota;
    status->records = atomic_load(&quota->n);
    status->records_bytes = atomic_load(&quota->bytes);
    status->records_bytes_max = quota->bytes_max;
    if (handle->log->backups)
        zn_backup_schedule_describe(handle->log->backups, status);
    if (!handle->group)
        return;
    const struct zn_applied applied = zn_group_applied(handle->group);
    status->applied_index = applied.index;
    status->version = applied.version;
}

/* ---- leadership ---- */

bool zn_groups_transfer_leadership(zmqnet_raft *handle)
{
    if (handle->group)
        return zn_group_transfer_leadership(handle->group);
    const struct zn_log *log = handle->log;
    bool has_begun = false;
    ZN_BITMAP_EACH (number, &log->shards->map.own.of[ZN_SHARDS_LED])
        has_begun |= zn_group_transfer_leadership(log->groups[number]->group);
    return has_begun;
}

bool zn_groups_have_transferred(const zmqnet_raft *handle)
{
    if (!handle->group)
        return zn_bitmap_is_empty(&handle->log->shards->map.own.of[ZN_SHARDS_LED]);
    int leader = zn_group_summarize(handle->group).leader;
    return leader != ZN_NO_SLOT && leader != handle->actor->roster->self;
}

/* ---- the end ---- */

void zn_groups_close(struct zn_log *log)
{
    log->is_closing = true;
    ZN_BITMAP_EACH (number, &log->hosted)
        zn_group_close(log->groups[number]->group);
}

bool zn_groups_try_detach(struct zn_log *log)
{
    struct zn_group *group = log->handle.group;
    if (log->shards && zn_shards_has_ended(log->shards))
        zn_logstore_leave(log->shards->store);
    else if (group && zn_group_phase_of(group) == ZN_GROUP_ENDED)
        zn_group_detach(group);
    else
        return false;
    zn_schedule_end_turn(log->handle.actor, UINT64_MAX, false);
    log->handle.actor->is_detached = true;
    return true;
}

void zn_groups_release(struct zn_log *log)
{
    zn_mutex_lock(&log->release_lock);
    if (!log->is_released && log->backups)
        zn_backup_schedule_stop(log->backups);
    if (!log->is_released && log->shards)
        zn_shards_release(log->shards);
    if (!log->is_released && log->handle.group)
        zn_group_release(log->handle.group);
    log->is_released = true;
    zn_mutex_unlock(&log->release_lock);
}

void zn_groups_free(struct zn_log *log)
{
    assert(log->is_released);
    if (log->shards)
        zn_shards_free(log->shards);
    if (log->handle.group)
        zn_group_free(log->handle.group);
    if (log->backups)
        zn_backup_schedule_free(log->backups);
    zn_events_close(&log->events);
    pthread_mutex_destroy(&log->problem_lock);
    pthread_mutex_destroy(&log->release_lock);
    free(log->option_strings);
    zn_seat_leave(&zn_this_thread.log_seat, log);
}
