/* SPDX-License-Identifier: MIT */
#include "rsm/shutdown.h"

#include "os/clock.h"
#include "rsm/group.h"

/* Of the half second that the caller may block, some is left for its thread to wake. */
#define TRANSFER_TIMEOUT_US (490 * ZN_MS)

struct zn_shutdown_waiter {
    struct zn_task task; /* first */
    struct zmqnet_raft *group;
    struct zn_shutdown_waiter *next;
    enum { FOR_TRANSFER, FOR_STOP } purpose;
    uint64_t deadline_us; /* FOR_TRANSFER */
    struct zn_latch latch;
};

/* ---- in the loop ---- */

static void start(struct zn_task *task)
{
    struct zn_shutdown_waiter *waiter = (struct zn_shutdown_waiter *)task;
    struct zmqnet_raft *group = waiter->group;
    if (group->shutdown.is_over) {
        zn_latch_open(&waiter->latch);
        return;
    }
    if (waiter->purpose == FOR_STOP)
        zn_group_stop(group);
    else if (!zn_group_is_running(group) ||
             zn_raft_transfer_leadership(group->raft, group->now_us, 0) != 0)
        waiter->deadline_us = 0;
    waiter->next = group->shutdown.waiters;
    group->shutdown.waiters = waiter;
    group->next_turn_us = 0;
}

/* All jobs end in the loop, so that the thread which closes the group shares nothing with it. */
static bool is_idle(const struct zmqnet_raft *group)
{
    bool has_callbacks = atomic_load(&group->shared.calls_n) > 0 || group->applier.is_running ||
                         group->events.n > 0 || group->reads.open.head ||
                         zn_leadership_is_due(group);
    if (atomic_load(&group->shared.held_queries_n) > 0)
        return false;
    return !has_callbacks && group->wal_writer.state != ZN_WRITER_WRITING &&
           zn_worker_is_idle(&group->snapshot_take.worker) &&
           zn_worker_is_idle(&group->file_worker);
}

static bool is_over(const struct zmqnet_raft *group, const struct zn_shutdown_waiter *waiter)
{
    if (waiter->purpose == FOR_STOP)
        return is_idle(group);
    if (zn_group_is_stopped(group) || group->now_us >= waiter->deadline_us)
        return true;
    int leader = zn_group_find_leader(group);
    return leader != ZN_NO_SLOT && leader != group->roster.self;
}

/* The waiter is gone when this returns. */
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

/* The loop would wait for itself; another callback would drive the node beside the program. */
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
