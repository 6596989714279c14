/* SPDX-License-Identifier: MIT */
#include "raft/entry.h"

#include <stdlib.h>
#include <string.h>

struct zn_raft_command *zn_raft_command_new(struct zmqnet_id id, uint64_t since, const void *body,
                                            uint32_t bytes)
{
    struct zn_raft_command *c = malloc(sizeof *c + bytes);
    if (!c)
        return NULL;
    atomic_init(&c->refs, 1);
    c->bytes = bytes;
    c->id = id;
    c->since = since;
    c->confirmed = (struct zn_range){0};
    if (body)
        memcpy(c->body, body, bytes);
    return c;
}

struct zn_raft_command *zn_raft_command_ref(struct zn_raft_command *c)
{
    if (c)
        atomic_fetch_add_explicit(&c->refs, 1, memory_order_relaxed);
    return c;
}

void zn_raft_command_drop(struct zn_raft_command **c)
{
    if (*c && atomic_fetch_sub_explicit(&(*c)->refs, 1, memory_order_acq_rel) == 1)
        free(*c);
    *c = NULL;
}
