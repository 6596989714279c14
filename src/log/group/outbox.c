/* SPDX-License-Identifier: MIT */
#include "log/group/outbox.h"

#include "log/actor/replicas.h"
#include "log/actor/runtime.h"
#include "log/group/internal.h"
#include "raft/codec.h"

/* ---- backpressure ---- */

static void set_link(struct zn_group *group, int to, enum zn_outbox_link_state state,
                     uint64_t connection)
{
    group->outbox.links[to] = (struct zn_outbox_link){.state = state, .connection = connection};
    if (state == ZN_OUTBOX_BACKLOG) {
        group->outbox.had_backlog[to] = true;
        zn_bitmap_put(&group->actor.runtime->schedule.backlogged, (int)group->actor.timer.tag,
                      true);
    }
    zn_raft_set_backpressure(group->raft, group->actor.now_us, group->roster.replicas[to].member_id,
                             state != ZN_OUTBOX_IDLE);
}

void zn_outbox_pause_for_disk(struct zn_group *group, int to)
{
    set_link(group, to, ZN_OUTBOX_READING, 0);
}

void zn_outbox_resume(struct zn_group *group, int to) { set_link(group, to, ZN_OUTBOX_IDLE, 0); }

bool zn_group_poll_backlogs(struct zn_group *group)
{
    bool has_backlog = false;
    for (int slot = 0; slot < group->roster.n && zn_group_is_running(group); slot++) {
        const struct zn_outbox_link *link = &group->outbox.links[slot];
        if (link->state != ZN_OUTBOX_BACKLOG)
            continue;
        if (zn_node_has_backlog(group->actor.node, link->connection)) {
            has_backlog = true;
            continue;
        }
        zn_schedule_turn(&group->actor);
        zn_outbox_resume(group, slot);
        zn_schedule_signal(&group->actor);
    }
    return has_backlog;
}

bool zn_outbox_has_backlog(const struct zn_group *group, int slot)
{
    return group->outbox.links[slot].state == ZN_OUTBOX_BACKLOG;
}

bool zn_outbox_take_had_backlog(struct zn_group *group, int slot)
{
    bool had_backlog = group->outbox.had_backlog[slot];
    group->outbox.had_backlog[slot] = zn_outbox_has_backlog(group, slot);
    return had_backlog;
}

/* ---- sending ---- */

bool zn_outbox_send(struct zn_group *group, int to, const struct zn_protocol_message *m)
{
    return zn_replicas_send(&group->actor, to, zn_group_id(group), m);
}

void zn_outbox_send_raft(struct zn_group *group, const struct zn_raft_message *m, const void *chunk)
{
    int to = zn_roster_find_id(&group->roster, m->to);
    if (to == ZN_NO_SLOT || ZN_BUGGIFY(LOST_MESSAGE))
        return;
    uint8_t *body = zn_replicas_begin_message(&group->actor, to, zn_group_id(group),
                                              ZN_PROTOCOL_MSG_RAFT, zn_raft_message_bytes(m));
    if (!body)
        return;
    zn_raft_message_encode(body, m, chunk);
    uint64_t connection = zn_replicas_end_message(&group->actor);
    if (group->outbox.links[to].state != ZN_OUTBOX_READING &&
        zn_node_has_backlog(group->actor.node, connection))
        set_link(group, to, ZN_OUTBOX_BACKLOG, connection);
}
