/* SPDX-License-Identifier: MIT */
#include "log/host/shards/heartbeats.h"

#include "base/simulation.h"
#include "log/actor/replicas.h"
#include "log/group/limits.h"
#include "log/host/internal.h"
#include "os/clock.h"

static void resume_all(struct zn_shards *shards, struct zn_bitmap numbers)
{
    ZN_BITMAP_EACH (number, &numbers)
        zn_group_resume(shards->log->groups[number]->group);
}

static void resume_if_silent(struct zn_shards *shards, const struct zn_cover *cover, int slot)
{
    uint64_t rtt_us = zn_node_rtt_us(shards->actor.node, shards->roster.replicas[slot].node_index);
    uint64_t since_us = cover->heard_us > cover->since_us ? cover->heard_us : cover->since_us;
    if (shards->actor.now_us < since_us + ZN_RESUME_US + 2 * rtt_us ||
        zn_bitmap_is_empty(&cover->groups))
        return;
    ZN_SOMETIMES(true, "shards resume because a peer is silent");
    resume_all(shards, cover->groups);
}

static void send_heartbeat(struct zn_shards *shards, int to, const struct zn_bitmap *covered)
{
    const struct zn_protocol_message m = {
        .type = ZN_PROTOCOL_MSG_HEARTBEAT,
        .heartbeat = {zn_clock_read_us(CLOCK_REALTIME), *covered},
    };
    zn_replicas_send(&shards->actor, to, 0, &m);
}

void zn_heartbeats_tick(struct zn_shards *shards)
{
    for (int slot = 0; slot < shards->roster.n; slot++) {
        const struct zn_peer_heartbeats *heartbeats = &shards->heartbeats.peers[slot];
        resume_if_silent(shards, &heartbeats->leading, slot);
        resume_if_silent(shards, &heartbeats->following, slot);
        if (!zn_bitmap_is_empty(&heartbeats->leading.groups))
            send_heartbeat(shards, slot, &heartbeats->leading.groups);
    }
}

/* Notes that the peer was heard. Its wall clock is dated back to the start of the turn: the process
 * may have paused since, and the peer's clock would then seem ahead. */
static void hear(struct zn_cover *cover, const struct zn_shards *shards, uint64_t unix_us)
{
    cover->heard_us = shards->actor.now_us;
    uint64_t late_us = zn_clock_us() - shards->actor.now_us;
    cover->unix_us = unix_us > late_us && unix_us < UINT64_MAX / 2 ? unix_us - late_us : 0;
}

void zn_heartbeats_receive(struct zn_shards *shards, int from, const struct zn_heartbeat *heartbeat)
{
    struct zn_cover *cover = &shards->heartbeats.peers[from].following;
    const struct zn_bitmap dropped = zn_bitmap_minus(&cover->groups, &heartbeat->shards);
    ZN_SOMETIMES(!zn_bitmap_is_empty(&dropped), "a heartbeat no longer covers a shard");
    resume_all(shards, dropped);
    hear(cover, shards, heartbeat->unix_us);
    const struct zn_bitmap refused = zn_bitmap_minus(&heartbeat->shards, &cover->groups);
    const struct zn_protocol_message m = {
        .type = ZN_PROTOCOL_MSG_HEARTBEAT_RESPONSE,
        .heartbeat_response = {zn_clock_read_us(CLOCK_REALTIME), refused},
    };
    zn_replicas_send(&shards->actor, from, 0, &m);
}

/* Of a difference modulo 2^64. */
static uint64_t magnitude(uint64_t difference) { return zn_earlier(difference, -difference); }

/* A leader compares the clocks only in its turns. Without this rule, the status of an idle log
 * would show neither that a clock has gone wrong, nor that it has been corrected. The offset must
 * change by half, or a clock that keeps drifting would resume the shards every few seconds. */
static void resume_if_clock_has_moved(struct zn_shards *shards, struct zn_peer_heartbeats *peer)
{
    if (peer->leading.unix_us == 0)
        return;
    int64_t offset_us = (int64_t)(peer->leading.unix_us - zn_clock_read_us(CLOCK_REALTIME));
    uint64_t moved_us = (uint64_t)offset_us - (uint64_t)peer->clock_offset_us;
    if (magnitude(moved_us) <= ZN_RAFT_CLOCK_SKEW_US / 2 ||
        magnitude(moved_us) <= magnitude((uint64_t)peer->clock_offset_us) / 2)
        return;
    peer->clock_offset_us = offset_us;
    resume_all(shards, peer->leading.groups);
}

void zn_heartbeats_receive_response(struct zn_shards *shards, int from,
                                    const struct zn_heartbeat_response *response)
{
    struct zn_cover *cover = &shards->heartbeats.peers[from].leading;
    const struct zn_bitmap confirmed = zn_bitmap_minus(&cover->groups, &response->refused);
    resume_all(shards, zn_bitmap_minus(&cover->groups, &confirmed));
    hear(cover, shards, response->unix_us);
    resume_if_clock_has_moved(shards, &shards->heartbeats.peers[from]);
}
