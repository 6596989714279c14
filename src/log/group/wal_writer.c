/* SPDX-License-Identifier: MIT */
#include "log/group/wal_writer.h"

#include <assert.h>

#include "base/units.h"
#include "disk/files/limits.h"
#include "log/actor/runtime.h"
#include "log/group/internal.h"
#include "log/group/limits.h"

/* How long checksums wait for a WAL record to carry them, before they get one of their own. With a
 * heartbeat interval and the write, the total stays below a second. */
#define CHECKSUMS_WAIT_US (700 * ZN_MS)

bool zn_wal_writer_has_unrecorded(const struct zn_group *group)
{
    const struct zn_divergence *divergence = &group->divergence;
    return zn_replay_check_has_unrecorded(&divergence->replay, &divergence->chain) &&
           !zn_group_has_unproven_replay(group);
}

static void append(struct zn_group *group, struct zn_raft_record *record)
{
    struct zn_divergence *divergence = &group->divergence;
    uint8_t words[8 * ZN_RECORD_CHECKSUMS_MAX];
    /* A record that leaves out entries may end before the checksums. */
    if (zn_wal_writer_has_unrecorded(group) && divergence->chain.last_index <= record->commit_index)
        record->checksums = zn_replay_check_record(&divergence->replay, &divergence->chain, words);
    group->wal_writer.has_checksums = record->checksums.n > 0;
    group->wal_writer.checksums_due_us = 0;
    if (zn_logstore_append(group->store, record) != 0)
        zn_events_out_of_memory(&group->actor);
}

static void record_checksums_if_idle(struct zn_group *group)
{
    struct zn_wal_writer *writer = &group->wal_writer;
    if (!zn_group_is_running(group) || !zn_wal_writer_has_unrecorded(group))
        return;
    if (writer->checksums_due_us == 0)
        writer->checksums_due_us = group->actor.now_us + CHECKSUMS_WAIT_US;
    if (group->actor.now_us >= writer->checksums_due_us)
        zn_raft_force_record(group->raft);
}

/* A routine turn asks only if there is a record, because the store would otherwise visit hundreds
 * of groups for nothing. */
void zn_wal_writer_end_turn(struct zn_group *group, bool is_routine)
{
    record_checksums_if_idle(group);
    if (!is_routine || zn_raft_has_record(group->raft))
        zn_logstore_ask_to_append(group->store);
}

/* The next record overwrites the only evidence that a state on disk contains lost entries (rule 9
 * of divergence.h), so the alarm must be durable first. */
static bool awaits_alarm(const struct zn_divergence *divergence)
{
    return divergence->alarm.is_diverged && divergence->alarm.mismatches_n == 0 &&
           !divergence->saved.is_diverged;
}

void zn_group_gather_record(struct zn_group *group)
{
    assert(zn_actor_is_in_loop(&group->actor));
    if (awaits_alarm(&group->divergence))
        return;
    struct zn_raft_record record;
    uint64_t bytes_max =
        ZN_BUGGIFY(SMALLEST_BATCH) ? 0 : zn_logstore_record_bytes_max(group->store);
    bytes_max =
        zn_earlier(bytes_max, zn_scaled_bytes(group->actor.runtime->scale, ZN_SIZE_WAL_RECORD));
    if (zn_group_is_running(group) && zn_raft_next_record(group->raft, bytes_max, &record))
        append(group, &record);
}

void zn_wal_writer_appended(struct zn_group *group, const struct zn_appended *appended)
{
    group->wal_writer.has_checksums = false;
    zn_board_record_sync(group->timings, appended->took_us);
    zn_admission_time_write(&group->admission_driver.queue, appended->batch_bytes,
                            appended->took_us);
    /* A single block is mostly padding. */
    if (appended->batch_bytes > ZN_BLOCK_BYTES)
        zn_node_add_load(group->actor.node, appended->bytes);
    if (!zn_group_is_stopped(group))
        zn_raft_persisted(group->raft, group->actor.now_us);
}
