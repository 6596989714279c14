/* SPDX-License-Identifier: MIT */
#include "log/actor/replicas.h"

#include <assert.h>
#include <stdio.h>

#include "base/units.h"
#include "log/actor/events.h"
#include "log/actor/runtime.h"

#define REMIND_US (10 * ZN_SECOND)

/* ---- the roster ---- */

void zn_replicas_pin_later(struct zn_actor *actor)
{
    if (actor->runtime)
        actor->runtime->must_pin = true;
}

void zn_replicas_roster_changed(struct zn_actor *actor, const bool is_new[ZN_REPLICAS_MAX])
{
    for (int slot = 0; slot < actor->roster->n; slot++) {
        struct zn_replica *replica = &actor->roster->replicas[slot];
        replica->node_index = zn_node_find(actor->node, replica->name);
        if (!is_new[slot])
            continue;
        /* Another actor may have connected it already, and then no event will say so. */
        replica->is_up = zn_node_is_up(actor->node, replica->node_index);
        actor->peers[slot] = (struct zn_actor_peer){.has_new_connection = replica->is_up};
    }
    zn_replicas_pin_later(actor);
}

bool zn_replicas_set_file(struct zn_actor *actor, zmqnet_peers *file, bool is_new[ZN_REPLICAS_MAX])
{
    struct zn_roster *roster = actor->roster;
    bool is_reload = roster->file && roster->file != file;
    zn_roster_set_file(roster, file, is_new);
    zn_roster_set_self(roster, zmqnet_node_name(actor->node), is_new);
    struct zn_program *announced = &roster->replicas[roster->self].announced;
    *announced = zn_actor_program(actor);
    announced->version = actor->options->announced_version;
    return is_reload;
}

void zn_replicas_peer_changed(struct zn_actor *actor, int slot, enum zmqnet_state state)
{
    struct zn_replica *replica = &actor->roster->replicas[slot];
    replica->is_up = state == ZMQNET_STATE_UP || state == ZMQNET_STATE_SUSPECT;
    replica->is_closing = state == ZMQNET_STATE_CLOSING;
    if (state != ZMQNET_STATE_SUSPECT)
        replica->announced = (struct zn_program){0};
    /* Nothing is sent before the tick, because the mesh's handshake must leave first. */
    if (state == ZMQNET_STATE_UP)
        actor->peers[slot].has_new_connection = true;
}

/* ---- messages ---- */

uint8_t *zn_replicas_begin_message(struct zn_actor *actor, int to, uint64_t group_id,
                                   enum zn_protocol_message_type type, size_t body_bytes)
{
    assert(zn_actor_is_in_loop(actor));
    assert(0 <= to && to < actor->roster->n);
    int peer = actor->roster->replicas[to].node_index;
    struct zn_runtime *runtime = actor->runtime;
    size_t bytes = ZN_PROTOCOL_HEADER_BYTES + body_bytes;
    uint8_t *at = NULL;
    if (runtime->groups_max > 1)
        at = zn_bundles_add(&runtime->bundles, actor->node, peer, bytes);
    runtime->bundled_to = at ? runtime->bundles.to[peer].connection : 0;
    if (!at)
        at = zn_node_post(actor->node, peer, bytes);
    if (!at)
        return NULL;
    const struct zn_protocol_header header = {
        .name_hash = actor->name_hash,
        .type = type,
        .group_id = group_id,
    };
    return zn_protocol_header_encode(at, &header);
}

uint64_t zn_replicas_end_message(struct zn_actor *actor)
{
    uint64_t connection = actor->runtime->bundled_to;
    return connection != 0 ? connection : zn_node_post_end(actor->node);
}

bool zn_replicas_send(struct zn_actor *actor, int to, uint64_t group_id,
                      const struct zn_protocol_message *m)
{
    uint8_t *body =
        zn_replicas_begin_message(actor, to, group_id, m->type, zn_protocol_message_bytes(m));
    if (!body)
        return false;
    zn_protocol_message_encode(body, m);
    zn_replicas_end_message(actor);
    return true;
}

/* A type that this version does not know is no fault: a later one may have it. */
void zn_replicas_report_malformed(struct zn_actor *actor, int from,
                                  enum zn_protocol_message_type type)
{
    if (type > ZN_PROTOCOL_MSG_LAST || actor->now_us < actor->next_malformed_us)
        return;
    actor->next_malformed_us = actor->now_us + ZN_SECOND;
    const char *name = actor->roster->replicas[from].name;
    zn_events_report(
        actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BAD_MESSAGE,
        "refused a malformed message of type %d from %s. Install this version of zmqnet "
        "there. If %s already runs this version, someone else is using its key, and "
        "you must replace the key",
        (int)type, name, name);
}

void zn_replicas_remind_if_removed(struct zn_actor *actor, int slot, uint64_t group_id,
                                   bool is_needed)
{
    const struct zn_replica *replica = &actor->roster->replicas[slot];
    actor->peers[slot].remind_us = 0;
    if (slot == actor->roster->self || !is_needed || replica->is_listed)
        return;
    if (zn_node_config_matches(actor->node, replica->node_index))
        return;
    const struct zn_protocol_message m = {.type = ZN_PROTOCOL_MSG_REMOVED};
    zn_replicas_send(actor, slot, group_id, &m);
    actor->peers[slot].remind_us = actor->now_us + REMIND_US;
}
