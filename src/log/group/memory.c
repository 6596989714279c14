/* SPDX-License-Identifier: MIT */
#include "log/group/memory.h"

#include "log/actor/runtime.h"
#include "log/group/internal.h"
#include "log/group/limits.h"

#define READS_PER_SHARE 4

static uint64_t share_of(const struct zn_runtime *runtime, struct zn_scaled_size size)
{
    if (ZN_BUGGIFY(EARLY_EVICTION))
        return READS_PER_SHARE;
    return zn_scaled_bytes(runtime->scale, size) / runtime->groups_max;
}

void zn_group_limit_sessions(struct zn_group *group)
{
    if (group->memory.are_sessions_limited)
        return;
    group->memory.are_sessions_limited = true;
    uint64_t bytes = group->limits.answer_bytes_max >> group->actor.runtime->log_scale.halvings_n;
    zn_sessions_limit_replies(group->applier.machine.sessions, bytes);
}

/* Each group keeps its share of applied entries. Entries that wait for `apply` or for the disk may
 * take more while the node has room. */
static void share_entries(struct zn_group *group)
{
    struct zn_runtime *runtime = group->actor.runtime;
    runtime->entry_bytes -= group->memory.entry_bytes;
    group->memory.entry_bytes = 0;
    if (!zn_group_is_running(group))
        return;
    uint64_t share_bytes = share_of(runtime, ZN_SIZE_ENTRIES);
    if (zn_raft_memory_bytes(group->raft) > share_bytes)
        (void)zn_raft_shrink(group->raft, share_bytes);
    group->memory.entry_bytes = zn_raft_memory_bytes(group->raft);
    runtime->entry_bytes += group->memory.entry_bytes;
    bool is_full = runtime->entry_bytes >= 2 * share_bytes * runtime->groups_max;
    zn_raft_limit_backlog(group->raft, is_full ? share_bytes : 0);
}

/* A group may use what the others leave, and always its share, so that a stuck group cannot lock
 * the others out. */
static void share_admission(struct zn_group *group)
{
    struct zn_runtime *runtime = group->actor.runtime;
    struct zn_admission_queue *queue = &group->admission_driver.queue;
    uint64_t others_bytes = runtime->waiting_bytes - group->memory.waiting_bytes;
    group->memory.waiting_bytes = zn_group_is_running(group) ? queue->waiting.bytes : 0;
    runtime->waiting_bytes = others_bytes + group->memory.waiting_bytes;

    uint64_t all_bytes = zn_scaled_bytes(runtime->scale, ZN_SIZE_ADMISSION);
    uint64_t share_bytes = share_of(runtime, ZN_SIZE_ADMISSION);
    bool has_more = others_bytes + share_bytes < all_bytes;
    queue->waiting_bytes_max = has_more ? all_bytes - others_bytes : share_bytes;
}

void zn_group_share_memory(struct zn_group *group)
{
    share_entries(group);
    share_admission(group);
}

uint64_t zn_group_read_bytes_max(const struct zn_group *group)
{
    return share_of(group->actor.runtime, ZN_SIZE_ENTRIES) / READS_PER_SHARE;
}
