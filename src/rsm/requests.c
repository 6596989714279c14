/* SPDX-License-Identifier: MIT */
#include "rsm/requests.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "os/thread.h"
#include "rsm/group.h"
#include "wire/log_protocol.h"

/* ---- the limit of open calls ---- */

int zn_requests_admit(struct zmqnet_raft *group)
{
    if (atomic_load(&group->shared.is_closed))
        return ZMQNET_ECLOSED;
    if (atomic_fetch_add(&group->shared.calls_n, 1) < ZN_RAFT_APPENDS_MAX)
        return 0;
    zn_requests_release(group);
    return ZMQNET_EFULL;
}

void zn_requests_release(struct zmqnet_raft *group)
{
    unsigned before = atomic_fetch_sub(&group->shared.calls_n, 1);
    assert(before > 0);
}

/* ---- threads ---- */

void zn_requests_enter_callback(const struct zmqnet_raft *group) { zn_this_thread.log = group; }

void zn_requests_leave_callback(void) { zn_this_thread.log = NULL; }

bool zn_requests_is_in_loop(const struct zmqnet_raft *group)
{
    return zn_this_thread.log == group && zn_node_may_block(group->node) == ZMQNET_EDEADLK;
}

int zn_requests_may_block(const struct zmqnet_raft *group)
{
    if (zn_this_thread.log == group)
        return ZMQNET_EDEADLK;
    return zn_node_may_block(group->node);
}

/* ---- results ---- */

void zn_applied_decode(struct zmqnet_applied *applied, const struct zmqnet_delivery *answer,
                       bool is_append)
{
    size_t head_bytes = 0;
    if (is_append)
        head_bytes = zn_log_reply_decode(answer->reply, answer->reply_bytes, &applied->index);
    applied->code = answer->code;
    applied->reply_bytes = answer->reply_bytes - head_bytes;
    applied->reply = applied->reply_bytes > 0 ? (const char *)answer->reply + head_bytes : NULL;
}

struct zmqnet_applied *zn_applied_copy(const struct zmqnet_applied *applied)
{
    struct zmqnet_applied *copy = malloc(sizeof *copy + applied->reply_bytes);
    if (!copy)
        return NULL;
    *copy = *applied;
    if (applied->reply_bytes > 0) {
        memcpy(copy + 1, applied->reply, applied->reply_bytes);
        copy->reply = copy + 1;
    }
    return copy;
}
