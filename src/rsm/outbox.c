/* SPDX-License-Identifier: MIT */
/* Messages to other replicas. They are written into the buffer of the connection. */
#include <string.h>

#include "rsm/group.h"

/* Room for n bytes behind the head of a message; NULL: the message is lost. Then zn_node_post_end(). */
static uint8_t *post(struct zmqnet_raft *r, int to, enum zn_ordered_message type, size_t n)
{
    uint8_t *at = zn_node_post(r->node, r->peers[to].number, ZN_ORDERED_HEAD_BYTES + n);
    if (!at)
        return NULL;
    zn_put_all(&at, &r->name_hash, 1);
    *at++ = (uint8_t)type;
    zn_put_all(&at, &r->log_id, 1);
    return at;
}

void zn_ordered_send(struct zmqnet_raft *r, int to, enum zn_ordered_message type,
                     const uint64_t *numbers, size_t n)
{
    uint8_t *at = post(r, to, type, 8 * n);
    if (!at)
        return;
    zn_put_all(&at, numbers, n);
    zn_node_post_end(r->node);
}

void zn_ordered_send_core(struct zmqnet_raft *r, const struct zn_raft_message *m, const void *part)
{
    int to = zn_ordered_find(r, m->to);
    uint8_t *at = to < 0 ? NULL : post(r, to, ZN_ORDERED_CORE, zn_raft_message_bytes(m));
    if (!at)
        return;
    zn_raft_message_encode(at, m, part);
    uint64_t line = zn_node_post_end(r->node);
    if (r->peers[to].line != ZN_LINE_READS && zn_node_has_backlog(r->node, line))
        zn_ordered_set_line(r, to, line);
}

void zn_ordered_set_line(struct zmqnet_raft *r, int to, uint64_t line)
{
    r->peers[to].line = line;
    zn_raft_set_backpressure(r->core, r->now_us, r->peers[to].member, line != 0);
}

void zn_ordered_look_at_lines(struct zmqnet_raft *r)
{
    for (int i = 0; i < r->n && !r->stopped; i++) {
        uint64_t line = r->peers[i].line;
        if (line == 0 || line == ZN_LINE_READS || zn_node_has_backlog(r->node, line))
            continue;
        zn_ordered_set_line(r, i, 0);
        r->next_us = 0;
        zn_node_wake(r->node);
    }
}

void zn_ordered_offer(struct zmqnet_raft *r, int leader, const struct zn_raft_command *c)
{
    uint8_t *at = post(r, leader, ZN_ORDERED_APPEND, 3 * 8 + c->bytes);
    if (!at)
        return;
    zn_put_all(&at, (uint64_t[]){c->id.origin, c->id.seq, c->since}, 3);
    memcpy(at, c->body, c->bytes);
    zn_node_post_end(r->node);
}
