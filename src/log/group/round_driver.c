/* SPDX-License-Identifier: MIT */
#include "log/group/round_driver.h"

#include <assert.h>

#include "log/group/admission_driver.h"
#include "log/group/internal.h"
#include "log/group/limits.h"
#include "log/group/room.h"
#include "log/protocols/limits.h"

static uint64_t larger(uint64_t a, uint64_t b) { return a > b ? a : b; }

/* ---- the beginning ---- */

/* Nothing is executed while a round commits. So where commits are slow, as between regions, a
 * longer round keeps the leader at work for two thirds of the time. */
static uint64_t slice_us(const struct zn_round_driver *driver)
{
    return zn_earlier(larger(2 * driver->commit_us, ZN_APPLIER_SLICE_US), ZN_ROUND_SLICE_MAX_US);
}

static void time_commit(struct zn_group *group)
{
    struct zn_round_driver *driver = &group->round_driver;
    if (driver->executed_us == 0 ||
        zn_group_applied_index(group) < driver->round.last_index + driver->appended_n)
        return;
    driver->commit_us = group->actor.now_us - driver->executed_us;
    driver->executed_us = 0;
}

struct zn_round *zn_round_driver_begin(struct zn_group *group)
{
    struct zn_round_driver *driver = &group->round_driver;
    const struct zn_admission_queue *queue = &group->admission_driver.queue;
    if (driver->state != ZN_ROUND_IDLE)
        return NULL;
    time_commit(group);
    if (!zn_admission_has_waiting(queue))
        driver->wasted_us = 0; /* the backlog is gone */
    if (!zn_admission_has_waiting(queue) || !zn_group_is_running(group) ||
        !zn_raft_takes_proposals(group->raft))
        return NULL;
    const struct zn_raft_status raft = zn_group_raft_status(group);
    if (queue->term != raft.term)
        return NULL; /* admission control has yet to follow the election */
    if (zn_group_applied_index(group) != raft.last_index)
        return NULL; /* rule 2 */
    /* A request can still be refused now, but not once it has been executed. */
    if (!zn_room_admit(group, zn_room_of_majority(group), zn_admission_head(queue)->command->bytes))
        return NULL;

    struct zn_round *round = &driver->round;
    round->slice_us = slice_us(driver);
    zn_admission_driver_fill_round(group);
    if (round->requests_n == 0)
        return NULL;
    round->term = raft.term;
    round->last_index = raft.last_index;
    round->clock_us = zn_raft_time_us(group->raft);
    round->time_us = larger(round->clock_us, atomic_load(&group->applier.machine.time_us));
    driver->state = ZN_ROUND_EXECUTING;
    zn_raft_set_unfinished_work(group->raft, true);
    driver->is_cut = false;
    driver->appended_n = 0;
    return round;
}

/* ---- the end ---- */

static void end_round(struct zn_group *group)
{
    struct zn_round_driver *driver = &group->round_driver;
    if (group->raft)
        zn_raft_set_unfinished_work(group->raft, false);
    zn_round_clear(&driver->round);
    driver->state = ZN_ROUND_IDLE;
}

void zn_round_driver_executed(struct zn_group *group, const struct zn_applier_run *run)
{
    struct zn_round_driver *driver = &group->round_driver;
    assert(driver->state == ZN_ROUND_EXECUTING);
    driver->wasted_us = driver->is_cut && run->executed_n == 0 ? run->waited_us : 0;
    zn_admission_driver_cut_round(group);
    driver->state = ZN_ROUND_APPENDING;
    driver->progress_us = group->actor.now_us;
    if (run->executed_n > 0) {
        driver->executed_us = group->actor.now_us;
        zn_admission_time_execute(&group->admission_driver.queue, run->executed_n, run->apply_us);
    }
    if (run->rc == 0)
        return;
    end_round(group);
    zn_events_out_of_memory(&group->actor);
}

/* Rule 7. */
static bool may_go_on(const struct zn_group *group, const struct zn_raft_status *raft)
{
    const struct zn_round_driver *driver = &group->round_driver;
    if (raft->leader_id == 0 || raft->leader_id != raft->member_id)
        return false;
    return raft->term == driver->round.term &&
           raft->last_index == driver->round.last_index + driver->appended_n;
}

/* A large transaction must not flood the followers, nor become one huge WAL record. */
static bool has_room(const struct zn_group *group, const struct zn_raft_command *entry)
{
    const struct zn_round_driver *driver = &group->round_driver;
    uint64_t last_index = driver->round.last_index + driver->appended_n;
    bool is_staged = entry->id.seq == 0;
    if (is_staged && last_index - zn_raft_commit_index(group->raft) >= ZN_STAGED_IN_FLIGHT_MAX)
        return false;
    /* The entries of a migration can be as large as the store, so they must not pile up
     * unapplied. */
    if (driver->round.publication &&
        last_index - zn_group_applied_index(group) >= 2 * ZN_STAGED_IN_FLIGHT_MAX)
        return false;
    return group->actor.now_us >= zn_throttle_next_us(&group->admission_driver.throttle);
}

/* Rule 9. Returns false if the round has ended. */
static bool continue_publication(struct zn_group *group)
{
    struct zn_round_driver *driver = &group->round_driver;
    struct zn_round *round = &driver->round;
    if (!round->publication)
        return true;
    bool is_stalled = group->actor.now_us > driver->progress_us + ZN_PUBLICATION_STALL_US;
    if (!is_stalled && (driver->appended_n < round->entries_n ||
                        zn_round_continue(round, group->applier.machine.records.entry_bytes_max)))
        return true;
    zn_raft_step_down(group->raft, group->actor.now_us);
    end_round(group);
    return false;
}

void zn_round_driver_append(struct zn_group *group)
{
    struct zn_round_driver *driver = &group->round_driver;
    struct zn_round *round = &driver->round;
    if (driver->state != ZN_ROUND_APPENDING)
        return;
    const struct zn_raft_status raft = zn_group_raft_status(group);
    if (!may_go_on(group, &raft)) {
        ZN_SOMETIMES(driver->appended_n == 0, "a round is dropped after its execution");
        ZN_SOMETIMES(driver->appended_n > 0, "only a part of a round is appended");
        end_round(group);
        return;
    }
    uint64_t room_bytes = zn_room_of_majority(group);
    for (; driver->appended_n < round->entries_n || round->publication; driver->appended_n++) {
        if (!continue_publication(group))
            return;
        struct zn_raft_command **entry = &round->entries[driver->appended_n];
        bool is_reset = round->resets_time && driver->appended_n + 1 == round->entries_n;
        uint64_t time_us = is_reset ? round->clock_us : round->time_us;
        /* Raft has no room until more is committed, or is transferring leadership. */
        if (!has_room(group, *entry) || !zn_room_admit(group, room_bytes, (*entry)->bytes) ||
            zn_raft_propose_at(group->raft, *entry, time_us) != 0)
            return;
        zn_throttle_appended(&group->admission_driver.throttle, group->actor.now_us);
        zn_raft_command_drop(entry);
        driver->progress_us = group->actor.now_us;
    }
    end_round(group);
}

uint64_t zn_round_driver_next_us(const struct zn_group *group)
{
    if (group->round_driver.state != ZN_ROUND_APPENDING)
        return UINT64_MAX;
    uint64_t throttle_us = zn_throttle_next_us(&group->admission_driver.throttle);
    return throttle_us > group->actor.now_us ? throttle_us : UINT64_MAX;
}

/* ---- memory ---- */

void zn_round_driver_shrink(struct zn_group *group)
{
    if (group->round_driver.state == ZN_ROUND_IDLE)
        zn_round_shrink(&group->round_driver.round);
}

void zn_round_driver_close(struct zn_group *group)
{
    end_round(group);
    zn_round_shrink(&group->round_driver.round);
}
