/* SPDX-License-Identifier: MIT */
/*
 * Reads of callers at this replica (ReadIndex, Raft dissertation, 6.4).
 *
 * A read gets a ticket of core. Core answers the ticket with an index, and the read runs when this replica has applied
 * that entry. Core answers all tickets of a moment with a single round of messages.
 */
#include <stdlib.h>

#include "rsm/group.h"
#include "os/clock.h"

void zn_reads_confirm(struct zmqnet_raft *r, uint64_t ticket, uint64_t index)
{
    for (struct zn_read *read = r->reads; read; read = read->next)
        if (read->ticket <= ticket && read->index == UINT64_MAX)
            read->index = index;
}

uint64_t zn_reads_next_us(const struct zmqnet_raft *r)
{
    uint64_t next_us = UINT64_MAX;
    for (const struct zn_read *read = r->reads; read; read = read->next)
        next_us = zn_earlier(next_us, read->deadline_us);
    return next_us;
}

struct zn_read *zn_reads_take(struct zmqnet_raft *r)
{
    struct zn_read *taken = NULL, **at = &r->reads;
    uint64_t applied = atomic_load(&r->applied);
    while (*at) {
        struct zn_read *read = *at;
        bool ready = read->index <= applied;
        if (!ready && !r->stopped && read->deadline_us > r->now_us) {
            at = &read->next;
            continue;
        }
        read->status = r->stopped ? ZMQNET_ECLOSED : ready ? 0 : ZMQNET_ENOQUORUM;
        zn_quota_release(&r->appends.clients, read->share, read->held);
        *at = read->next;
        read->next = taken;
        taken = read;
    }
    return taken;
}

/* ---- the user's calls ---- */

static void begin(struct zn_task *task)
{
    struct zn_read *read = (struct zn_read *)task;
    struct zmqnet_raft *r = read->raft;
    read->next = r->reads;
    r->reads = read;
    r->next_us = 0;
    if (r->core && !r->stopped)
        read->ticket = zn_raft_read_index(r->core, r->now_us);
}

int zn_read_begin(struct zmqnet_raft *r, uint32_t timeout_ms, void (*look)(int status, void *arg),
                  void *arg, uint32_t share, uint32_t held)
{
    if (timeout_ms == 0 || timeout_ms > ZMQNET_TIMEOUT_MAX_MS || !look)
        return ZMQNET_EINVAL;
    struct zn_read *read = malloc(sizeof *read);
    if (!read)
        return ZMQNET_ENOMEM;
    *read = (struct zn_read){.task.run = begin,
                             .raft = r,
                             .index = UINT64_MAX,
                             .deadline_us = zn_clock_us() + timeout_ms * ZN_MS,
                             .share = share,
                             .held = held,
                             .look = look,
                             .arg = arg};
    int rc = zn_ordered_call_begin(r);
    if (rc == 0 && (rc = zn_node_run(r->node, &read->task)) != 0)
        zn_ordered_call_end(r);
    if (rc != 0)
        free(read);
    else if (held > 0)
        zn_quota_charge(&r->appends.clients, share, held);
    return rc;
}

int zmqnet_raft_read_async(zmqnet_raft *r, uint32_t timeout_ms, void (*look)(int status, void *arg),
                           void *arg)
{
    return zn_read_begin(r, timeout_ms, look, arg, 0, 0);
}

struct look {
    struct zn_waiter waiter;
    void (*look)(void *arg);
    void *arg;
};

static void look_and_wake(int status, void *arg)
{
    struct look *l = arg;
    if (status == 0)
        l->look(l->arg);
    zn_waiter_end(&l->waiter, status, NULL);
}

int zmqnet_raft_read(zmqnet_raft *r, void (*look)(void *arg), void *arg, uint32_t timeout_ms)
{
    struct look l = {ZN_WAITER_INITIALIZER, look, arg};
    int rc = look ? zn_ordered_may_block(r) : ZMQNET_EINVAL;
    if (rc == 0)
        rc = zmqnet_raft_read_async(r, timeout_ms, look_and_wake, &l);
    if (rc != 0)
        return rc;
    zn_latch_wait(&l.waiter.latch);
    return l.waiter.rc;
}
