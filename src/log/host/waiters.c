/* SPDX-License-Identifier: MIT */
#include "log/host/waiters.h"

#include "base/units.h"
#include "log/host/groups.h"
#include "log/host/internal.h"
#include "raft/limits.h"

/* Of the half second that the caller may block, some is left for its thread to wake. */
#define TRANSFER_TIMEOUT_US (490 * ZN_MS)

struct zn_log_waiter {
    struct zn_task task; /* first */
    zmqnet_raft *handle;
    struct zn_log_waiter *next;
    /* A transfer first waits FOR_PERMISSION from the log's extension, if there is one. */
    enum { FOR_PERMISSION, FOR_TRANSFER, FOR_CLOSE } purpose;
    uint64_t deadline_us; /* UINT64_MAX, except for FOR_TRANSFER */
    struct zn_latch latch;
};

/* ---- in the loop ---- */

static void try_transfer(struct zn_log_waiter *waiter)
{
    zmqnet_raft *handle = waiter->handle;
    if (!zn_handle_is_stopped(handle) && !zn_actor_may_hand_over(handle->actor))
        return;
    waiter->purpose = FOR_TRANSFER;
    waiter->deadline_us = handle->actor->now_us + TRANSFER_TIMEOUT_US;
    if (!zn_groups_transfer_leadership(handle))
        waiter->deadline_us = 0;
}

static void start(struct zn_task *task)
{
    struct zn_log_waiter *waiter = (struct zn_log_waiter *)task;
    zmqnet_raft *handle = waiter->handle;
    if (handle->is_over) {
        zn_latch_open(&waiter->latch);
        return;
    }
    zn_schedule_turn(handle->actor);
    if (waiter->purpose == FOR_CLOSE)
        zn_groups_close(handle->log);
    else
        try_transfer(waiter);
    waiter->next = handle->waiters;
    handle->waiters = waiter;
}

/* Wakes the waiter's thread. The waiter is on that thread's stack, so it is invalid afterwards. */
static void release(struct zn_log_waiter **link)
{
    struct zn_log_waiter *waiter = *link;
    *link = waiter->next;
    zn_latch_open(&waiter->latch);
}

void zn_waiters_release_all(zmqnet_raft *handle)
{
    handle->is_over = true;
    while (handle->waiters)
        release(&handle->waiters);
}

/* A waiter depends on things that do not schedule the actor, such as another thread giving up a
 * call. So the actor gets a turn whenever the loop has one. */
static void keep_turning(zmqnet_raft *handle)
{
    uint64_t next_us = handle->actor->now_us + ZN_RAFT_HEARTBEAT_US;
    if (!zn_handle_is_stopped(handle))
        for (const struct zn_log_waiter *waiter = handle->waiters; waiter; waiter = waiter->next)
            next_us = zn_earlier(next_us, waiter->deadline_us);
    zn_schedule_poll(handle->actor, next_us);
}

static bool is_transfer_over(const struct zn_log_waiter *waiter)
{
    const zmqnet_raft *handle = waiter->handle;
    return zn_handle_is_stopped(handle) || handle->actor->now_us >= waiter->deadline_us ||
           zn_groups_have_transferred(handle);
}

void zn_waiters_turn(zmqnet_raft *handle)
{
    if (!handle->waiters)
        return;
    keep_turning(handle);
    for (struct zn_log_waiter **link = &handle->waiters; *link;) {
        if ((*link)->purpose == FOR_CLOSE && zn_groups_try_detach(handle->log)) {
            zn_waiters_release_all(handle);
            return;
        }
        if ((*link)->purpose == FOR_PERMISSION)
            try_transfer(*link);
        if ((*link)->purpose == FOR_TRANSFER && is_transfer_over(*link))
            release(link);
        else
            link = &(*link)->next;
    }
}

/* ---- in the waiting thread ---- */

static void wait_for(zmqnet_raft *handle, struct zn_log_waiter *waiter)
{
    waiter->task = (struct zn_task){.run = start, .is_cleanup = waiter->purpose == FOR_CLOSE};
    waiter->handle = handle;
    if (zn_node_runs(handle->actor->node))
        (void)zn_node_run_and_wait(handle->actor->node, &waiter->task, &waiter->latch);
}

/* The loop must not wait for itself. If the node has no thread, waiting drives it, which a callback
 * must not do concurrently with the program. */
static bool may_wait(const zmqnet_node *node)
{
    if (zn_node_has_thread(node))
        return zn_node_may_block(node) == 0;
    return zn_actor_may_block(node, NULL) != ZMQNET_EDEADLK;
}

void zmqnet_raft_transfer_leadership(zmqnet_raft *handle)
{
    if (!may_wait(handle->actor->node))
        return;
    struct zn_log_waiter waiter = {
        .purpose = FOR_PERMISSION, .deadline_us = UINT64_MAX, .latch = ZN_LATCH_INITIALIZER};
    wait_for(handle, &waiter);
}

void zn_waiters_close(zmqnet_raft *handle)
{
    struct zn_log_waiter waiter = {
        .purpose = FOR_CLOSE, .deadline_us = UINT64_MAX, .latch = ZN_LATCH_INITIALIZER};
    atomic_store(&handle->calls->is_closed, true);
    wait_for(handle, &waiter);
}
