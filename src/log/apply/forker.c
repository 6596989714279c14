/* SPDX-License-Identifier: MIT */
#include "log/apply/forker.h"

#include <assert.h>
#include <stdlib.h>

#include "base/units.h"
#include "disk/driver/limits.h"
#include "log/apply/limits.h"
#include "log/calls/limits.h"
#include "log/protocols/limits.h"

#define JOIN_US (2 * ZN_APPLIER_SLICE_US) /* a run that is under way ends within its slice */
#define POLL_US (5 * ZN_MS)               /* for the progress of a child */

/* A child, and what the forker has seen of it. */
struct zn_forked {
    struct zn_forked *next;
    struct zn_child *child;
    uint32_t tasks_n;
    uint32_t done_n;      /* the first so many tasks have ended, and their actors were told */
    uint64_t progress_us; /* when done_n last grew */
    uint32_t checked_n;   /* done_n at the last check of step 5 */
    uint64_t checked_us;
    int slots[ZN_FORK_SHARDS_MAX]; /* of each task's actor */
};

static int slot_of(const struct zn_actor *actor) { return (int)actor->timer.tag; }

/* The slot may have another actor by now, or none. A needless turn does no harm. */
static void wake_slot(struct zn_forker *forker, int slot)
{
    zn_bitmap_put(&forker->schedule->due, slot, true);
}

static void wake_loop(void *node) { zn_node_wake(node); }

void zn_forker_open(struct zn_forker *forker, zmqnet_node *node, struct zn_schedule *schedule,
                    struct zn_pool *pool)
{
    *forker = (struct zn_forker){.schedule = schedule, .node = node, .wait_end_us = UINT64_MAX};
    zn_worker_open_in(&forker->worker, pool, wake_loop, node);
}

/* ---- the children ---- */

/* A child that is stuck does not count, or a few of them would stop all snapshots for good. A clean
 * stop has little time, and so loses patience sooner. Further children cost it no memory, because
 * the states no longer change. */
static bool has_room_for_child(const struct zn_forker *forker, uint64_t now_us)
{
    uint64_t stuck_us = now_us < forker->hurry_end_us ? ZN_CALLBACK_STUCK_US : ZN_SNAPSHOT_SLOW_US;
    unsigned n = 0;
    for (const struct zn_forked *forked = forker->children; forked; forked = forked->next)
        n += now_us < forked->progress_us + stuck_us;
    return n < ZN_SHARD_SNAPSHOTS_MAX;
}

static void tell_progress(struct zn_forker *forker, struct zn_forked *forked, uint64_t now_us)
{
    while (forked->done_n < forked->tasks_n) {
        enum zn_child_task_state state = zn_child_status(forked->child, forked->done_n).state;
        if (state == ZN_TASK_WAITING || state == ZN_TASK_RUNNING)
            return;
        wake_slot(forker, forked->slots[forked->done_n++]);
        forked->progress_us = now_us;
    }
}

/* Step 5. A child that has finished nothing since the last check keeps only its current task. Any
 * other child keeps what it can finish by the next check, and at least half, so that two children
 * then work in parallel. */
static void relieve(struct zn_forker *forker, struct zn_forked *forked, uint64_t now_us)
{
    uint32_t finished_n = forked->done_n - forked->checked_n;
    uint32_t half_n = finished_n > 0 ? (forked->tasks_n - forked->done_n) / 2 : 0;
    uint32_t kept_end = forked->done_n + 1 + (half_n > finished_n ? half_n : finished_n);
    forked->checked_n = forked->done_n;
    forked->checked_us = now_us;
    if (!has_room_for_child(forker, now_us))
        return;
    while (forked->tasks_n > kept_end) {
        zn_child_withdraw(forked->child, forked->tasks_n - 1);
        if (zn_child_status(forked->child, forked->tasks_n - 1).state != ZN_TASK_WITHDRAWN)
            return; /* the child has got there meanwhile */
        wake_slot(forker, forked->slots[--forked->tasks_n]);
    }
}

/* Returns when they have to be polled again. The exit of a child wakes the loop by itself. */
static uint64_t poll_children(struct zn_forker *forker, uint64_t now_us)
{
    uint64_t next_us = UINT64_MAX;
    for (struct zn_forked **link = &forker->children; *link;) {
        struct zn_forked *forked = *link;
        bool has_exited = zn_child_has_exited(forked->child);
        tell_progress(forker, forked, now_us);
        if (has_exited) {
            *link = forked->next;
            zn_child_drop(&forked->child);
            free(forked);
            continue;
        }
        if (now_us >= forked->checked_us + ZN_FORK_PATIENCE_US)
            relieve(forker, forked, now_us);
        bool has_waiting_tasks = forked->done_n + 1 < forked->tasks_n;
        next_us = zn_earlier(next_us, now_us + (has_waiting_tasks ? POLL_US : ZN_FORK_PATIENCE_US));
        link = &forked->next;
    }
    return next_us;
}

/* ---- forking ---- */

static void fork_joined(void *arg)
{
    struct zn_forker *forker = arg;
    forker->new_child->child = zn_capture_by_fork(forker->joined, forker->joined_n);
}

static void start_forking(struct zn_forker *forker)
{
    forker->state = ZN_FORKER_FORKING;
    zn_worker_submit(&forker->worker, &forker->job, fork_joined, forker);
}

static void end_forking(struct zn_forker *forker, uint64_t now_us)
{
    struct zn_forked *forked = forker->new_child;
    forker->new_child = NULL;
    for (uint32_t i = 0; i < forker->joined_n; i++) {
        struct zn_capture *capture = forker->joined[i];
        int slot = slot_of(capture->machine->actor);
        if (capture->child)
            forked->slots[forked->tasks_n++] = slot;
        capture->has_forked = true;
        wake_slot(forker, slot);
    }
    forker->joined_n = 0;
    forker->state = ZN_FORKER_CLOSED;
    forker->wait_end_us = UINT64_MAX;
    if (!forked->child) {
        free(forked);
        return;
    }
    (void)!zn_node_watch(forker->node, zn_child_fd(forked->child)); /* it is polled, too */
    forked->progress_us = now_us;
    forked->checked_us = now_us;
    forked->next = forker->children;
    forker->children = forked;
}

/* ---- gathering ---- */

void zn_forker_set_due(struct zn_forker *forker, const struct zn_actor *actor, bool is_due)
{
    zn_bitmap_put(&forker->due, slot_of(actor), is_due);
}

void zn_forker_set_blocked(struct zn_forker *forker, const struct zn_actor *actor, bool is_blocked)
{
    zn_bitmap_put(&forker->blocked, slot_of(actor), is_blocked);
}

void zn_forker_hurry(struct zn_forker *forker, uint64_t until_us)
{
    if (forker->hurry_end_us < until_us)
        forker->hurry_end_us = until_us;
}

bool zn_forker_is_open(const struct zn_forker *forker)
{
    return forker->state == ZN_FORKER_OPEN && forker->joined_n < ZN_FORK_SHARDS_MAX;
}

void zn_forker_join(struct zn_forker *forker, struct zn_capture *capture)
{
    const struct zn_actor *actor = capture->machine->actor;
    assert(zn_forker_is_open(forker) && !capture->has_forked);
    if (forker->joined_n == 0)
        forker->wait_end_us = actor->now_us + JOIN_US;
    forker->joined[forker->joined_n++] = capture;
    zn_forker_set_due(forker, actor, false);
}

/* Step 2. */
static void open_if_due(struct zn_forker *forker, uint64_t now_us)
{
    if (forker->wait_end_us == UINT64_MAX)
        forker->wait_end_us = now_us + ZN_FORK_PATIENCE_US;
    struct zn_bitmap others =
        zn_bitmap_minus(&forker->schedule->gates[ZN_GATE_FORK].inside, &forker->due);
    others = zn_bitmap_minus(&others, &forker->blocked);
    if (!zn_bitmap_is_empty(&others) && now_us < forker->wait_end_us)
        return;
    if (!forker->new_child)
        forker->new_child = calloc(1, sizeof *forker->new_child);
    if (!forker->new_child || !has_room_for_child(forker, now_us)) {
        forker->wait_end_us = now_us + JOIN_US;
        return;
    }
    forker->state = ZN_FORKER_OPEN;
    forker->wait_end_us = UINT64_MAX;
    zn_bitmap_add_all(&forker->schedule->due, &forker->due);
}

uint64_t zn_forker_turn(struct zn_forker *forker, uint64_t now_us)
{
    if (zn_worker_take(&forker->worker))
        end_forking(forker, now_us);
    uint64_t next_us = poll_children(forker, now_us);
    bool is_any_due = !zn_bitmap_is_empty(&forker->due);
    if (forker->state == ZN_FORKER_FORKING)
        return next_us;
    if (forker->joined_n > 0 && (!is_any_due || now_us >= forker->wait_end_us)) {
        start_forking(forker);
        return next_us;
    }
    if (!is_any_due) {
        forker->state = ZN_FORKER_CLOSED;
        forker->wait_end_us = UINT64_MAX;
    } else if (forker->state == ZN_FORKER_CLOSED) {
        open_if_due(forker, now_us);
    }
    return zn_earlier(next_us, forker->wait_end_us);
}

/* ---- the end ---- */

void zn_forker_end(struct zn_forker *forker)
{
    if (forker->state == ZN_FORKER_OPEN && forker->joined_n > 0)
        start_forking(forker);
    zn_worker_join(&forker->worker);
    if (zn_worker_take(&forker->worker))
        end_forking(forker, 0);
    forker->state = ZN_FORKER_CLOSED;
}

void zn_forker_close(struct zn_forker *forker)
{
    assert(forker->joined_n == 0);
    zn_worker_join(&forker->worker);
    zn_worker_close(&forker->worker);
    free(forker->new_child);
    while (forker->children) {
        struct zn_forked *forked = forker->children;
        forker->children = forked->next;
        zn_child_drop(&forked->child);
        free(forked);
    }
}
