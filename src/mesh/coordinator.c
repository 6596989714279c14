/* SPDX-License-Identifier: MIT */
/*
 * Through which replica a client's call goes.
 *
 * The nearest replica need not be the best: a broadcast ends when the coordinator has the answers of the others. So the
 * client remembers how long its calls take through each replica. One that has not been asked for many calls is
 * judged by its round trip alone, which no call can beat. If that is promising, one call finds out about the rest.
 */
#include "mesh/internal.h"

#define FORGET_CALLS 64 /* for each replica */

/* Added to the time of a replica that is asked only if no better one is there. Each is longer than any call. */
#define ASKED_US (1ull << 38) /* its first answer is on the way */
#define AVOID_US (1ull << 40) /* could not answer a moment ago */
#define SUSPECT_US (1ull << 42)
#define NEVER_US UINT64_MAX

/* No replica is reached, and this one refuses us; -1: another may still answer. */
static int find_refusal(struct zn_mesh *m, const struct zn_call *c)
{
    int refusing = -1;
    for (int p = 0; p < (int)m->n; p++) {
        if (m->peers[p].state != ZMQNET_STATE_DOWN)
            return -1;
        if (refusing < 0 && zn_peer_rejects_us(&m->peers[p]) && zn_call_delivery(m, c, p)->name)
            refusing = p;
    }
    return refusing;
}

static bool is_forgotten(const struct zn_mesh *m, const struct zn_route *w)
{
    return w->seq == 0 || m->calls.seq - w->seq >= FORGET_CALLS * m->n;
}

/* How long the call will take through this replica. A replica that was added after the beginning of the call has no
 * delivery. */
static uint64_t expected_us(struct zn_mesh *m, const struct zn_call *c, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    const struct zn_route *w = &p->routes[c->spec.ask];
    if (!zn_call_delivery(m, c, peer)->name || zn_call_sending(m, c, peer)->unfit)
        return NEVER_US;
    if (p->state != ZMQNET_STATE_UP)
        return p->state == ZMQNET_STATE_SUSPECT ? SUSPECT_US : NEVER_US;
    if (c->via >= 0 && !zn_delivery_fits_queue(m, c, peer)) /* the call would end there */
        return NEVER_US;
    if (m->now_us < p->avoid_until_us)
        return AVOID_US;
    if (c->spec.target >= 0) /* no way is shorter than the direct one */
        return peer == c->spec.target ? 0 : ZN_SECOND;
    if (is_forgotten(m, w))
        return p->rtt_us;
    return w->took_us ? w->took_us : ASKED_US + p->rtt_us;
}

int zn_coordinator_choose(struct zn_mesh *m, const struct zn_call *c)
{
    uint64_t us[ZN_REPLICAS_MAX], soonest_us = NEVER_US;
    uint64_t equal_n = 0;
    int chosen = -1;
    for (uint32_t p = 0; p < m->n; p++) {
        us[p] = expected_us(m, c, (int)p);
        soonest_us = us[p] < soonest_us ? us[p] : soonest_us;
    }
    if (soonest_us == NEVER_US)
        return find_refusal(m, c);
    uint64_t equal_us = soonest_us + soonest_us % ASKED_US / 16 + ZN_MS;
    for (uint32_t p = 0; p < m->n; p++)
        equal_n += us[p] <= equal_us;
    for (uint64_t turn = c->id.seq % equal_n + 1; turn > 0; turn -= us[chosen] <= equal_us)
        chosen++;
    struct zn_route *w = &m->peers[chosen].routes[c->spec.ask];
    if (is_forgotten(m, w))
        w->took_us = 0;
    w->seq = m->calls.seq;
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
