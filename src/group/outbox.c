/* SPDX-License-Identifier: MIT */
#include "group/outbox.h"

#include <assert.h>

#include "raft/codec.h"
#include "group/internal.h"
#include "log/logs.h"

/* ---- backpressure ---- */

static void set_link(struct zmqnet_raft *group, int to, enum zn_outbox_link_state state,
                     uint64_t connection)
{
    group->outbox.links[to] = (struct zn_outbox_link){.state = state, .connection = connection};
    if (state == ZN_OUTBOX_BACKLOG) {
        group->outbox.had_backlog[to] = true;
        zn_bitmap_put(&group->groups->schedule.backlogged, (int)group->timer.tag, true);
    }
    zn_raft_set_backpressure(group->raft, group->now_us, group->roster.replicas[to].member_id,
                             state != ZN_OUTBOX_IDLE);
}

void zn_outbox_pause_for_disk(struct zmqnet_raft *group, int to)
{
    set_link(group, to, ZN_OUTBOX_READING, 0);
}

void zn_outbox_resume(struct zmqnet_raft *group, int to) { set_link(group, to, ZN_OUTBOX_IDLE, 0); }

bool zn_outbox_poll_backlogs(struct zmqnet_raft *group)
{
    bool has_backlog = false;
    for (int slot = 0; slot < group->roster.n && zn_group_is_running(group); slot++) {
        const struct zn_outbox_link *link = &group->outbox.links[slot];
        if (link->state != ZN_OUTBOX_BACKLOG)
            continue;
        if (zn_node_has_backlog(group->node, link->connection)) {
            has_backlog = true;
            continue;
        }
        zn_schedule_turn(group);
        zn_outbox_resume(group, slot);
        zn_schedule_signal(group);
    }
    return has_backlog;
}

/* ---- sending ---- */

/* Writes the header, and returns where the body goes; zn_node_post_end() has to follow. NULL: the
 * message is lost. */
static uint8_t *begin_message(struct zmqnet_raft *group, int to, enum zn_cluster_message_type type,
                              size_t body_bytes)
{
    assert(zn_group_is_in_loop(group));
    assert(0 <= to && to < group->roster.n);
    int peer = group->roster.replicas[to].node_index;
    uint8_t *at = zn_node_post(group->node, peer, ZN_CLUSTER_HEADER_BYTES + body_bytes);
    if (!at)
        return NULL;
    const struct zn_cluster_header header = {
        .name_hash = group->name_hash,
        .type = type,
        .log_id = group->bootstrap.own.log_id,
    };
    return zn_cluster_header_encode(at, &header);
}

bool zn_outbox_send(struct zmqnet_raft *group, int to, const struct zn_cluster_message *m)
{
    uint8_t *body = begin_message(group, to, m->type, zn_cluster_message_bytes(m));
    if (!body)
        return false;
    zn_cluster_message_encode(body, m);
    zn_node_post_end(group->node);
    return true;
}

void zn_outbox_send_raft(struct zmqnet_raft *group, const struct zn_raft_message *m,
                         const void *chunk)
{
    int to = zn_roster_find_id(&group->roster, m->to);
    if (to == ZN_NO_SLOT || ZN_BUGGIFY(LOST_MESSAGE))
        return;
    uint8_t *body = begin_message(group, to, ZN_CLUSTER_MSG_RAFT, zn_raft_message_bytes(m));
    if (!body)
        return;
    zn_raft_message_encode(body, m, chunk);
    uint64_t connection = zn_node_post_end(group->node);
    if (group->outbox.links[to].state != ZN_OUTBOX_READING &&
        zn_node_has_backlog(group->node, connection))
        set_link(group, to, ZN_OUTBOX_BACKLOG, connection);
}
