/* SPDX-License-Identifier: MIT */
/* What all calls of the user have in common, in any thread. */
#include <stdlib.h>
#include <string.h>

#include "rsm/group.h"
#include "os/thread.h"

void zn_ordered_call_back(const struct zmqnet_raft *r) { zn_this_thread.log = r; }

bool zn_ordered_is_inside(const struct zmqnet_raft *r)
{
    return zn_this_thread.log == r && zn_node_may_block(r->node) == ZMQNET_EDEADLK;
}

int zn_ordered_may_block(const struct zmqnet_raft *r)
{
    return zn_this_thread.log == r ? ZMQNET_EDEADLK : zn_node_may_block(r->node);
}

int zn_ordered_call_begin(struct zmqnet_raft *r)
{
    if (atomic_load(&r->closed))
        return ZMQNET_ECLOSED;
    if (atomic_fetch_add(&r->calls_n, 1) < ZN_RAFT_APPENDS_MAX)
        return 0;
    zn_ordered_call_end(r);
    return ZMQNET_EFULL;
}

void zn_ordered_call_end(struct zmqnet_raft *r) { atomic_fetch_sub(&r->calls_n, 1); }

/* ---- results ---- */

/* The answer to an append stands behind the line "INDEX LEADER\n". After an error the reply is a text for people. */
void zn_applied_read(struct zmqnet_applied *a, const struct zmqnet_delivery *d, bool appends)
{
    const char *reply = d->reply;
    const char *line = appends && reply ? memchr(reply, '\n', d->reply_bytes) : NULL;
    if (line) {
        a->index = strtoull(reply, NULL, 10);
        reply = line + 1;
    }
    a->code = d->code;
    a->reply_bytes = d->reply_bytes - (size_t)(reply - (const char *)d->reply);
    a->reply = a->reply_bytes > 0 ? reply : NULL;
}

struct zmqnet_applied *zn_applied_copy(const struct zmqnet_applied *applied)
{
    struct zmqnet_applied *a = malloc(sizeof *a + applied->reply_bytes);
    if (!a)
        return NULL;
    *a = *applied;
    if (applied->reply_bytes > 0)
        a->reply = memcpy(a + 1, applied->reply, applied->reply_bytes);
    return a;
}

void zn_applied_wake(const struct zmqnet_applied *applied, void *waiter)
{
    struct zmqnet_applied *a = zn_applied_copy(applied);
    zn_waiter_end(waiter, a ? applied->status : ZMQNET_ENOMEM, a);
}

int zn_applied_wait(struct zn_waiter *w, struct zmqnet_applied **applied)
{
    zn_latch_wait(&w->latch); /* from here on, the log may be closed already */
    if (applied)
        *applied = w->result;
    else
        free(w->result);
    return w->rc;
}

void zn_applied_queue(const struct zmqnet_applied *applied, void *place)
{
    struct zmqnet_applied *a = zn_applied_copy(applied);
    zn_completion_post(place, ZMQNET_ITEM_APPLIED, a ? applied->status : ZMQNET_ENOMEM, a);
}
