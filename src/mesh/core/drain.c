/* SPDX-License-Identifier: MIT */
/*
 * Graceful shutdown.
 *
 * A drain begins with a PING with `closing` to every peer, and to every client whose HELLO said
 * that it answers PINGs. From then on they send us no new requests. A connection delivers in order,
 * so no new request follows the PONG: a replica that waits for the PONGs loses none. A later
 * connection sees `closing` in our HELLO. If our HELLO is in flight when the drain begins, the PING
 * follows its answer.
 *
 * All others, such as libzmq clients, learn of the shutdown when a request is refused.
 */
#include "mesh/core/drain.h"

#include <assert.h>

#include "mesh/core/actions.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"
#include "mesh/core/link.h"
#include "mesh/core/peer.h"

/* A single step notifies all clients, so its action limit bounds their number. The others learn of
 * the shutdown when we refuse their next request. */
void zn_drain_add_client(struct zn_mesh *m, zn_connection connection)
{
    zn_connection *at = &m->drain.at[zn_conn_slot(connection)];
    if (m->phase >= ZN_PHASE_DRAINING || m->drain.n == 2 * m->limits.calls_max)
        return;
    if (*at == 0)
        m->drain.n++;
    *at = connection;
}

void zn_drain_remove_client(struct zn_mesh *m, zn_connection connection)
{
    if (m->drain.n == 0 || m->drain.at[zn_conn_slot(connection)] != connection)
        return;
    m->drain.at[zn_conn_slot(connection)] = 0;
    m->drain.n--;
}

void zn_drain_begin(struct zn_mesh *m)
{
    assert(!zn_is_client(m));
    assert(m->phase >= ZN_PHASE_DRAINING);
    zn_peer_set_state(m, m->self, ZMQNET_STATE_SELF, ZMQNET_CAUSE_CLOSING);
    for (int p = 0; p < (int)m->n; p++)
        zn_link_announce_drain(m, p);
    for (uint32_t i = 0; m->drain.n > 0 && i < 1u << ZN_SLOT_BITS; i++) {
        if (m->drain.at[i] == 0)
            continue;
        struct zn_msg *msg = &zn_actions_send(m, m->drain.at[i], ZN_BOUNCE, ZN_PING)->msg;
        msg->incarnation = m->incarnation;
        msg->closing = true;
    }
    zn_timer_set(&m->heap, &m->drain.timer, m->now_us + ZN_SHUTDOWN_ACK_US);
}

void zn_drain_tick(struct zn_mesh *m)
{
    m->drain.n = 0;
    for (uint32_t p = 0; p < m->n; p++)
        m->peers[p].link.drain_ping_seq = 0;
}
