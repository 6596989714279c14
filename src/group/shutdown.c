/* SPDX-License-Identifier: MIT */
#include "group/shutdown.h"

#include "os/clock.h"
#include "group/internal.h"
#include "log/logs.h"
#include "log/shards.h"

/* Of the half second that the caller may block, some is left for its thread to wake. */
#define TRANSFER_TIMEOUT_US (490 * ZN_MS)
#define COMMIT_US (100 * ZN_MS) /* to hear that the last entries are committed */
#define COMPARE_US ZN_SECOND
/* Time for the applier's run and for the last WAL record, even if none is left for a snapshot. */
#define LAST_RECORD_US (250 * ZN_MS)

struct zn_shutdown_waiter {
    struct zn_task task; /* first */
    struct zmqnet_raft *group;
    struct zn_shutdown_waiter *next;
    enum { FOR_TRANSFER, FOR_STOP } purpose;
    uint64_t deadline_us; /* FOR_TRANSFER */
    struct zn_latch latch;
};

/* ---- the phases ---- */

static uint64_t time_left_us(const struct zmqnet_raft *group)
{
    return group->shutdown.limit_us - zn_earlier(group->now_us, group->shutdown.limit_us);
}

static void enter(struct zmqnet_raft *group, enum zn_shutdown_phase phase, uint64_t longest_us)
{
    assert(phase > group->shutdown.phase);
    group->shutdown.phase = phase;
    group->shutdown.phase_end_us = group->now_us + longest_us;
}

static void do_without_snapshot(struct zmqnet_raft *group, const char *cause)
{
    if (group->shutdown.wants_snapshot)
        zn_logging_no_snapshot(group, zn_store_snapshot_index(group->store) + 1, cause);
    group->shutdown.wants_snapshot = false;
}

bool zn_shutdown_begin(struct zmqnet_raft *group)
{
    struct zn_shutdown *shutdown = &group->shutdown;
    zn_quiescence_resume(group);
    if (!zn_group_is_running(group) || !zn_group_keeps_state(group) || !zn_group_is_driven(group))
        shutdown->phase = ZN_SHUTDOWN_DONE;
    if (shutdown->phase != ZN_SHUTDOWN_NONE)
        return shutdown->phase == ZN_SHUTDOWN_DONE;

    uint64_t allowed_us = zn_node_stop_snapshot_us(group->node);
    const struct zn_raft_status raft = zn_group_raft_status(group);
    group->now_us = zn_node_now_us(group->node);
    shutdown->limit_us = group->now_us + group->groups->stop_left_us;
    shutdown->wants_snapshot = allowed_us > 0;
    shutdown->catch_up_index = raft.leader_id != 0 ? raft.last_index : raft.commit_index;
    enter(group, ZN_SHUTDOWN_COMMITTING, zn_earlier(COMMIT_US, time_left_us(group) / 8));
    zn_schedule_turn(group);
    zn_node_wake(group->node);
    return false;
}

static void await_commit(struct zmqnet_raft *group, bool is_overdue)
{
    struct zn_shutdown *shutdown = &group->shutdown;
    uint64_t commit_index = zn_raft_commit_index(group->raft);
    if (commit_index < shutdown->catch_up_index && !is_overdue)
        return;
    if (commit_index < shutdown->catch_up_index)
        shutdown->catch_up_index = commit_index;
    enter(group, ZN_SHUTDOWN_CATCHING_UP, time_left_us(group) / 2);
}

static void catch_up(struct zmqnet_raft *group, bool is_overdue)
{
    const struct zn_shutdown *shutdown = &group->shutdown;
    bool is_impaired = zn_group_state_error(group) != 0 || zn_group_stuck_us(group) != 0;
    if (zn_group_applied_index(group) < shutdown->catch_up_index && !is_impaired && !is_overdue)
        return;
    uint64_t left_us = shutdown->wants_snapshot ? time_left_us(group) : 0;
    enter(group, ZN_SHUTDOWN_FREEZING, left_us + LAST_RECORD_US);
}

static bool has_unsaved_results(const struct zmqnet_raft *group)
{
    const struct zn_checksum_chain *chain = &group->divergence.chain;
    uint64_t index = zn_store_snapshot_index(group->store);
    if (chain->last_index <= index)
        return false;
    return group->snapshot_policy.wanted_index > index || !zn_chain_covers(chain, index) ||
           zn_chain_sum_at(chain, index) != chain->sum;
}

static void freeze(struct zmqnet_raft *group, bool is_overdue)
{
    const struct zn_applier *applier = &group->applier;
    bool is_applying = applier->is_running && applier->run.kind == ZN_RUN_CALLBACKS;
    if (is_applying && zn_group_stuck_us(group) == 0 && !is_overdue)
        return;
    if (is_applying)
        do_without_snapshot(group, "a callback does not return");
    else if (zn_divergence_is_replaying(&group->divergence))
        do_without_snapshot(group, "its replay has not ended");
    else if (applier->stopped_index != 0)
        do_without_snapshot(group, "it cannot apply an entry");
    uint64_t applied_index = zn_group_applied_index(group);
    if (group->shutdown.wants_snapshot && applied_index < group->shutdown.catch_up_index)
        zn_logging_no_snapshot(group, applied_index + 1,
                               "it has not applied all committed entries");
    if (!has_unsaved_results(group))
        group->shutdown.wants_snapshot = false;
    /* A member that does not answer must leave time for the snapshots of all logs. */
    enter(group, ZN_SHUTDOWN_COMPARING, zn_earlier(COMPARE_US, time_left_us(group) / 8));
}

static void compare(struct zmqnet_raft *group, bool is_overdue)
{
    struct zn_divergence *divergence = &group->divergence;
    if (group->shutdown.wants_snapshot && !is_overdue &&
        zn_divergence_is_comparing(divergence, &group->roster)) {
        zn_divergence_hurry(divergence);
        return;
    }
    bool differs = zn_divergence_is_suspect(divergence, &group->roster);
    ZN_SOMETIMES(differs && divergence->saved.index == 0, "a clean stop finds a difference");
    if (differs)
        do_without_snapshot(group, "its results differ from a member's, or from its record");
    zn_divergence_conclude(divergence, &group->roster);
    enter(group, ZN_SHUTDOWN_RECORDING, LAST_RECORD_US);
}

static void record(struct zmqnet_raft *group, bool is_overdue)
{
    bool is_durable = !group->wal_writer.has_checksums;
    if (zn_wal_writer_has_unrecorded(group)) {
        zn_raft_force_record(group->raft);
        is_durable = false;
    }
    if (is_overdue || (is_durable && !zn_divergence_must_save(&group->divergence)))
        enter(group, ZN_SHUTDOWN_SAVING, time_left_us(group));
}

/* A snapshot that is under way ends first, and may be all that is needed. A state on disk is only
 * synced. */
static void save(struct zmqnet_raft *group, bool is_overdue)
{
    struct zn_shutdown *shutdown = &group->shutdown;
    struct zn_applier *applier = &group->applier;
    bool is_free = group->options.sync ? applier->last_sync != ZN_LAST_SYNC_DUE
                                       : group->snapshot_take.state == ZN_TAKE_IDLE;
    if (!has_unsaved_results(group) || applier->last_sync == ZN_LAST_SYNC_DONE)
        shutdown->wants_snapshot = false;
    ZN_SOMETIMES(shutdown->wants_snapshot && is_overdue, "a clean stop reaches its time limit");
    if (is_overdue)
        do_without_snapshot(group, "the time limit has passed");
    if (is_free && shutdown->has_requested)
        do_without_snapshot(group, "it has failed");

    if (!shutdown->wants_snapshot) {
        group->groups->stop_left_us = zn_earlier(group->groups->stop_left_us, time_left_us(group));
        enter(group, ZN_SHUTDOWN_DONE, 0);
    } else if (is_free && group->options.sync) {
        shutdown->has_requested = true;
        applier->last_sync = ZN_LAST_SYNC_DUE;
    } else if (is_free && zn_schedule_enter(group, ZN_GATE_SNAPSHOT)) {
        shutdown->has_requested = true;
        zn_snapshot_take_request(group, zn_group_applied_index(group));
        group->snapshot_take.cause = ZN_SNAPSHOT_CAUSE_STOP;
    }
}

void zn_shutdown_advance(struct zmqnet_raft *group)
{
    struct zn_shutdown *shutdown = &group->shutdown;
    enum zn_shutdown_phase before = ZN_SHUTDOWN_NONE;
    while (shutdown->phase != before && zn_group_is_running(group)) {
        bool is_overdue = group->now_us >= shutdown->phase_end_us;
        before = shutdown->phase;
        switch (before) {
        case ZN_SHUTDOWN_COMMITTING: await_commit(group, is_overdue); break;
        case ZN_SHUTDOWN_CATCHING_UP: catch_up(group, is_overdue); break;
        case ZN_SHUTDOWN_FREEZING: freeze(group, is_overdue); break;
        case ZN_SHUTDOWN_COMPARING: compare(group, is_overdue); break;
        case ZN_SHUTDOWN_RECORDING: record(group, is_overdue); break;
        case ZN_SHUTDOWN_SAVING: save(group, is_overdue); break;
        case ZN_SHUTDOWN_NONE:
        case ZN_SHUTDOWN_DONE: break;
        }
    }
    if (shutdown->is_closing && shutdown->phase == ZN_SHUTDOWN_DONE)
        zn_group_stop(group);
}

/* ---- waiters, in the loop ---- */

/* Transfers the leadership of the group, or of its shards. Returns whether a transfer has begun. */
static bool transfer_leadership(struct zmqnet_raft *group)
{
    bool has_begun = false;
    if (group->shards)
        ZN_BITMAP_EACH (number, &group->shards->map.own.of[ZN_SHARDS_LED])
            has_begun |= transfer_leadership(group->shards->at[number]);
    if (!zn_group_is_running(group))
        return has_begun;
    zn_schedule_turn(group);
    zn_quiescence_touch(group);
    return zn_raft_transfer_leadership(group->raft, group->now_us, 0) == 0;
}

static void start(struct zn_task *task)
{
    struct zn_shutdown_waiter *waiter = (struct zn_shutdown_waiter *)task;
    struct zmqnet_raft *group = waiter->group;
    if (group->shutdown.is_over) {
        zn_latch_open(&waiter->latch);
        return;
    }
    if (waiter->purpose == FOR_STOP) {
        group->shutdown.is_closing = true;
        (void)zn_shutdown_begin(group);
    } else if (!transfer_leadership(group)) {
        waiter->deadline_us = 0;
    }
    waiter->next = group->shutdown.waiters;
    group->shutdown.waiters = waiter;
    zn_schedule_turn(group);
}

/* All jobs end in the loop, so that the thread which closes the group shares nothing with it. */
bool zn_shutdown_is_idle(const struct zmqnet_raft *group)
{
    bool has_callbacks = atomic_load(&group->shared.calls_n) > 0 || group->applier.is_running ||
                         group->events.n > 0 || group->reads.open.head ||
                         zn_leadership_is_due(group);
    if (atomic_load(&group->shared.held_queries_n) > 0)
        return false;
    if (group->shards && !zn_bitmap_is_empty(&group->shards->hosted))
        return false;
    return !has_callbacks && zn_worker_is_idle(&group->snapshot_take.worker) &&
           zn_store_is_idle(group->store);
}

static bool is_over(const struct zmqnet_raft *group, const struct zn_shutdown_waiter *waiter)
{
    if (waiter->purpose == FOR_STOP)
        return zn_group_is_stopped(group) && zn_shutdown_is_idle(group);
    if (zn_group_is_stopped(group) || group->now_us >= waiter->deadline_us)
        return true;
    if (group->shards)
        return zn_bitmap_is_empty(&group->shards->map.own.of[ZN_SHARDS_LED]);
    int leader = zn_group_find_leader(group);
    return leader != ZN_NO_SLOT && leader != group->roster.self;
}

/* Wakes the waiter's thread. The waiter is on that thread's stack, so it is invalid afterwards. */
static void release(struct zn_shutdown_waiter **link)
{
    struct zn_shutdown_waiter *waiter = *link;
    *link = waiter->next;
    zn_latch_open(&waiter->latch);
}

void zn_shutdown_turn(struct zmqnet_raft *group)
{
    struct zn_shutdown_waiter **link = &group->shutdown.waiters;
    while (*link) {
        if (!is_over(group, *link)) {
            link = &(*link)->next;
        } else if ((*link)->purpose == FOR_STOP) {
            zn_store_leave(group->store);
            zn_schedule_end_turn(group, UINT64_MAX, false);
            group->is_detached = true;
            zn_shutdown_release_all(&group->shutdown);
            return;
        } else {
            release(link);
        }
    }
}

uint64_t zn_shutdown_next_us(const struct zn_shutdown *shutdown)
{
    uint64_t next_us = UINT64_MAX;
    if (ZN_SHUTDOWN_NONE < shutdown->phase && shutdown->phase < ZN_SHUTDOWN_DONE)
        next_us = shutdown->phase_end_us;
    for (const struct zn_shutdown_waiter *w = shutdown->waiters; w; w = w->next)
        if (w->purpose == FOR_TRANSFER)
            next_us = zn_earlier(next_us, w->deadline_us);
    return next_us;
}

void zn_shutdown_release_all(struct zn_shutdown *shutdown)
{
    shutdown->is_over = true;
    while (shutdown->waiters)
        release(&shutdown->waiters);
}

/* ---- in the waiting thread ---- */

static void wait_for(struct zmqnet_raft *group, struct zn_shutdown_waiter *waiter)
{
    waiter->task = (struct zn_task){.run = start, .is_cleanup = waiter->purpose == FOR_STOP};
    waiter->group = group;
    if (zn_node_runs(group->node))
        (void)zn_node_run_and_wait(group->node, &waiter->task, &waiter->latch);
}

/* The loop must not wait for itself. If the node has no thread, waiting drives it, which a callback
 * must not do concurrently with the program. */
static bool may_wait(const zmqnet_node *node)
{
    if (zn_node_has_thread(node))
        return zn_node_may_block(node) == 0;
    return zn_requests_may_block(node, NULL) != ZMQNET_EDEADLK;
}

void zn_shutdown_transfer_leadership(struct zmqnet_raft *group)
{
    if (!may_wait(group->node))
        return;
    struct zn_shutdown_waiter waiter = {
        .purpose = FOR_TRANSFER,
        .deadline_us = zn_clock_us() + TRANSFER_TIMEOUT_US,
        .latch = ZN_LATCH_INITIALIZER,
    };
    wait_for(group, &waiter);
}

void zn_shutdown_stop(struct zmqnet_raft *group)
{
    struct zn_shutdown_waiter waiter = {.purpose = FOR_STOP, .latch = ZN_LATCH_INITIALIZER};
    atomic_store(&group->shared.is_closed, true);
    wait_for(group, &waiter);
}
