/* SPDX-License-Identifier: MIT */
/*
 * A client's choice of coordinator.
 *
 * The nearest replica need not be the best, since a broadcast completes only when the coordinator
 * has the answers of the others. So the client keeps a moving average of its latency through each
 * replica. One that has not been used for many calls is rated by its round trip alone, which is a
 * lower bound. If that looks promising, one call probes the real latency.
 *
 * A call with a preferred replica is different. That replica is the leader of a log, and any other
 * replica would only forward the call to it. The averages cannot show that, because they mix the
 * calls for all logs and shards. So the preferred replica gets the call as long as it is working.
 */
#include "mesh/core/coordinator.h"

#include <assert.h>

#include "base/limits.h"
#include "base/units.h"
#include "mesh/core/crashes.h"
#include "mesh/core/delivery.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"
#include "mesh/core/peer.h"
#include "mesh/wire/limits.h"

#define FORGET_CALLS 64 /* for each replica */

/* Penalties for replicas that are used only if there is no better one. Each exceeds any latency. */
#define ASKED_US (1ull << 38) /* its first answer is outstanding */
#define AVOID_US (1ull << 40) /* could not answer a moment ago */
#define SUSPECT_US (1ull << 42)
#define NEVER_US UINT64_MAX

/* Whether the other replicas would reject us too. A machine of a managed cluster may have been
 * removed or installed again, so only its verdict on our key speaks for the others. */
static bool speaks_for_all(const struct zn_mesh *m, const struct zn_peer *p)
{
    return zn_peer_rejects_us(p) && p->cause != ZMQNET_CAUSE_REMOVED &&
           (!m->peer_file->managed.is_on || p->cause == ZMQNET_CAUSE_OUR_KEY);
}

/* If all replicas are down, and waiting for them is useless, returns one that rejects us; otherwise
 * -1. It considers only the replica `only`, unless that is -1. `c` may be NULL. */
static int find_refusal(const struct zn_mesh *m, const struct zn_call *c, int only)
{
    int speaker = -1;
    int refusing = -1;
    bool do_all_refuse = true;
    for (int p = 0; p < (int)m->n; p++) {
        const struct zn_peer *peer = &m->peers[p];
        if (only >= 0 && p != only)
            continue;
        if (peer->state != ZMQNET_STATE_DOWN)
            return -1;
        if (!zn_is_member(m, p))
            continue;
        do_all_refuse &= zn_peer_rejects_us(peer);
        if (c && !zn_call_delivery(m, c, p)->name)
            continue;
        if (speaker < 0 && speaks_for_all(m, peer))
            speaker = p;
        if (refusing < 0)
            refusing = p;
    }
    return speaker < 0 && do_all_refuse ? refusing : speaker;
}

enum zmqnet_cause zn_mesh_rejection(const struct zn_mesh *m)
{
    const int refusing = zn_is_client(m) ? find_refusal(m, nullptr, m->via_only) : -1;
    return refusing >= 0 ? m->peers[refusing].cause : ZMQNET_CAUSE_NONE;
}

/* A batch counts once, or most batches would be probes. */
static uint64_t calls_made(const struct zn_mesh *m) { return m->calls.seq - m->calls.batched_n; }

static bool is_forgotten(const struct zn_mesh *m, const struct zn_route *w)
{
    return w->seq == 0 || calls_made(m) - w->seq >= FORGET_CALLS * m->n;
}

/* How long the call will take through this replica. A replica that was added after the beginning of
 * the call has no delivery. */
static uint64_t expected_us(struct zn_mesh *m, const struct zn_call *c, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    assert(c->spec.ask != ZN_ASK_STATUS);
    const struct zn_route *w = &p->routes[c->spec.ask];
    if (!zn_call_delivery(m, c, peer)->name || zn_call_sending(m, c, peer)->unfit)
        return NEVER_US;
    if (!zn_crashes_admit(m, c->exposure, peer))
        return NEVER_US;
    if (p->state != ZMQNET_STATE_UP)
        return p->state == ZMQNET_STATE_SUSPECT ? SUSPECT_US : NEVER_US;
    if (c->via >= 0 && !zn_delivery_fits_queue(m, c, peer)) /* the call would fail there */
        return NEVER_US;
    if (m->now_us < p->avoid_until_us)
        return AVOID_US;
    if (c->spec.target >= 0) /* the direct route is the shortest */
        return peer == c->spec.target ? 0 : ZN_SECOND;
    if (is_forgotten(m, w))
        return p->rtt_us;
    return w->took_us ? w->took_us : ASKED_US + p->rtt_us;
}

/* A replica that a call had to leave is in doubt until it answers again. Until then it competes
 * with the others, so that a replica which still hangs gets a single probe and not every call. */
static bool is_working(struct zn_mesh *m, const struct zn_call *c, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    bool is_in_doubt = p->answered_us + ZN_AVOID_US < p->avoid_until_us;
    return !is_in_doubt && expected_us(m, c, peer) < AVOID_US;
}

/* Returns -1 if no replica can take the call. `preferred` may be -1. */
static int find_soonest(struct zn_mesh *m, const struct zn_call *c, int preferred)
{
    uint64_t us[ZN_REPLICAS_MAX];
    uint64_t soonest_us = NEVER_US;
    for (uint32_t p = 0; p < m->n; p++) {
        us[p] = expected_us(m, c, (int)p);
        if (us[p] < soonest_us)
            soonest_us = us[p];
    }
    if (soonest_us == NEVER_US)
        return -1;

    /* Round-robin among those within 1/16 plus a millisecond of the best, unless the caller prefers
     * one of them. */
    uint64_t equal_us = soonest_us + soonest_us % ASKED_US / 16 + ZN_MS;
    if (preferred >= 0 && us[preferred] <= equal_us)
        return preferred;
    int candidates[ZN_REPLICAS_MAX];
    uint32_t candidates_n = 0;
    for (int p = 0; p < (int)m->n; p++)
        if (us[p] <= equal_us)
            candidates[candidates_n++] = p;
    assert(candidates_n > 0);
    return candidates[c->id.seq % candidates_n];
}

int zn_coordinator_choose(struct zn_mesh *m, const struct zn_call *c)
{
    int chosen = c->spec.preferred <= m->n ? (int)c->spec.preferred - 1 : -1;
    if (chosen < 0 || !is_working(m, c, chosen))
        chosen = find_soonest(m, c, chosen);
    if (chosen < 0)
        return find_refusal(m, c, -1);

    struct zn_route *w = &m->peers[chosen].routes[c->spec.ask];
    if (is_forgotten(m, w))
        w->took_us = 0;
    w->seq = calls_made(m);
    return chosen;
}

void zn_coordinator_answered(struct zn_mesh *m, const struct zn_call *c, int peer, int code)
{
    struct zn_route *w = &m->peers[peer].routes[c->spec.ask];
    bool failed = code != 0 && code != ZMQNET_EREFUSED;
    uint64_t us = failed ? c->spec.timeout_us : m->now_us - zn_call_sending(m, c, peer)->sent_us;
    if (c->spec.target < 0 && zn_blob_bytes(c->spec.body) <= ZN_LONG_BYTES)
        w->took_us = w->took_us ? w->took_us - w->took_us / 8 + us / 8 : us;
}
