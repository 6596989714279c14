/* SPDX-License-Identifier: MIT */
/*
 * The state of each peer, as shown to users.
 *
 * A peer is down when no connection can be made, when pings have no answer, or after BYE. After the
 * loss of a connection alone a peer is "connecting": the next dial decides within a moment. A peer
 * that has announced its shutdown is "closing" until the connection is closed.
 */
#include "mesh/core/peer.h"

#include <assert.h>
#include <string.h>

#include "base/id.h"
#include "base/simulation.h"
#include "mesh/core/actions.h"
#include "mesh/core/crashes.h"
#include "mesh/core/delivery.h"
#include "mesh/core/internal.h"

#define TO(state) (1u << ZMQNET_STATE_##state)
static const struct {
    unsigned transitions;
    enum zn_notification_id notification;
} states[] = {
    [ZMQNET_STATE_CONNECTING] = {TO(UP) | TO(CLOSING) | TO(DOWN), ZN_NOTIFICATION_PEER_CONNECTING},
    [ZMQNET_STATE_UP] = {TO(SUSPECT) | TO(CLOSING) | TO(CONNECTING) | TO(DOWN),
                         ZN_NOTIFICATION_PEER_UP},
    [ZMQNET_STATE_SUSPECT] = {TO(UP) | TO(CLOSING) | TO(CONNECTING) | TO(DOWN),
                              ZN_NOTIFICATION_PEER_SUSPECT},
    [ZMQNET_STATE_CLOSING] = {TO(UP) | TO(CONNECTING) | TO(DOWN), ZN_NOTIFICATION_PEER_CLOSING},
    [ZMQNET_STATE_DOWN] = {TO(UP) | TO(CLOSING), ZN_NOTIFICATION_PEER_DOWN},
    [ZMQNET_STATE_SELF] = {0},
};

/* Depends only on the name: a removed replica may return in another slot and retry a request. */
static uint64_t own_mask(uint64_t secret, const char *name)
{
    struct zn_rand rand;
    for (; *name; name++) {
        zn_rand_seed(&rand, secret ^ (uint8_t)*name);
        secret = zn_rand_u64(&rand);
    }
    return secret;
}

void zn_peer_open(struct zn_mesh *m, int peer, const char *name)
{
    struct zn_peer *p = &m->peers[peer];
    zn_timer_clear(&m->heap, &p->timer); /* of the replica that had the slot before */
    assert(!p->name && p->queue.n == 0 && p->inflight_n == 0);
    *p = (struct zn_peer){
        .name = name,
        .state = peer == m->self ? ZMQNET_STATE_SELF : ZMQNET_STATE_CONNECTING,
        .cause = peer == m->self ? ZMQNET_CAUSE_NONE : ZMQNET_CAUSE_CONNECTING,
        .since_us = m->now_us,
        .joined_us = m->now_us,
        .own_mask = own_mask(m->dedup.secret, name),
        /* The random part gives the next replica in this slot a different secret. */
        .link.secret = (m->limits.secrets[peer] ^ zn_rand_u64(&m->rand)) | 1,
        .sendings = p->sendings,
        .deliveries = p->deliveries,
        .queue = p->queue,
        .timer = p->timer,
    };
}

void zn_peer_set_state(struct zn_mesh *m, int peer, enum zmqnet_state to, enum zmqnet_cause cause)
{
    struct zn_peer *p = &m->peers[peer];
    p->cause = cause;
    p->is_stopping |= to == ZMQNET_STATE_CLOSING || cause == ZMQNET_CAUSE_LEFT;
    p->is_cut |= to == ZMQNET_STATE_CONNECTING && !p->is_stopping;
    if (p->state == to)
        return;
    assert(states[p->state].transitions & (1u << to));
    p->state = to;
    p->since_us = m->now_us;
    struct zn_notification *notification =
        zn_actions_notify_peer(m, states[to].notification, peer, cause);
    notification->state = to;
}

void zn_peer_change(struct zn_mesh *m, int peer, enum zmqnet_state to, enum zmqnet_cause cause)
{
    zn_peer_set_state(m, peer, to, cause);
    zn_delivery_peer_changed(m, peer);
}

void zn_peer_up(struct zn_mesh *m, int peer, uint64_t incarnation, bool closing)
{
    struct zn_peer *p = &m->peers[peer];
    assert(incarnation != 0);
    bool restarted = p->incarnation != 0 && p->incarnation != incarnation && !p->link.legacy;
    if (restarted)
        zn_actions_notify_peer(m, ZN_NOTIFICATION_PEER_RESTARTED, peer, ZMQNET_CAUSE_RESTARTED);
    if (restarted && !p->is_stopping)
        zn_crashes_note(m, p->incarnation);
    p->is_stopping = p->is_cut = false;
    zn_crashes_review_calls(m);
    if (p->incarnation != incarnation)
        p->claims_client = zn_id_needs_proof(incarnation) ||
                           zn_index_find(&m->origins.by_number, incarnation, 0) != ZN_NONE;
    p->incarnation = incarnation;
    p->left = false;
    memset(p->routes, 0, sizeof p->routes); /* the network path may have changed */
    zn_peer_change(m, peer, ZMQNET_STATE_UP, restarted ? ZMQNET_CAUSE_RESTARTED : p->path);
    if (closing)
        zn_peer_change(m, peer, ZMQNET_STATE_CLOSING, ZMQNET_CAUSE_CLOSING);
}

void zn_peer_mtu_ok(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    p->path = ZMQNET_CAUSE_NONE;
    ZN_SOMETIMES(p->cause == ZMQNET_CAUSE_LARGE_LOST, "a probe refutes an MTU black hole");
    if (p->cause != ZMQNET_CAUSE_LARGE_LOST)
        return;
    p->cause = ZMQNET_CAUSE_NONE;
    zn_actions_notify_peer(m, ZN_NOTIFICATION_PEER_MTU_OK, peer, ZMQNET_CAUSE_NONE);
}
