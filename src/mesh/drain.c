/* SPDX-License-Identifier: MIT */
/*
 * The announcement that this replica ends.
 *
 * A drain begins with a PING with `closing` to every peer, and to every client that has said in
 * HELLO that the client answers PINGs. From then on they send no new requests here. Messages of a
 * connection arrive in order, so after the PONG no new request is on the way: a replica that waits for
 * the PONGs loses none. A later connection reads `closing` in our HELLO. If our HELLO is on the way when
 * the drain begins, the PING follows the answer.
 *
 * All others, such as clients with a socket of libzmq, hear of the end when a request is refused.
 */
#include "mesh/internal.h"

/* A single step tells the clients of our end, and has room for so many actions. The others hear of it when we refuse their next
 * request. */
void zn_drain_add_client(struct zn_mesh *m, zn_connection connection)
{
    zn_connection *at = &m->drain.at[zn_conn_slot(connection)];
    if (m->phase >= ZN_PHASE_DRAINING || m->drain.n == 2 * m->limits.calls_max)
        return;
    m->drain.n += *at == 0;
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
