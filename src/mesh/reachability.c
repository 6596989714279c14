/* SPDX-License-Identifier: MIT */
/*
 * The connections of the whole mesh: each replica tells the states of its own connections, its row,
 * to every peer, and keeps the rows of the peers for `status`.
 *
 * Rows travel in HELLO, PING and PONG, which leave anyway. A replica tells only its own row; for
 * the rest, a client asks several replicas. A row has the order of the replicas' names, so the
 * peers files may differ in order and addresses. Rows from a peers file with other names are
 * ignored.
 *
 * A row changes the state of no peer: at most we ping the replicas that it calls down (zn_link_probe_suspects). A row is forgotten
 * when the next two are overdue. The hash of the names beside a row says which replicas the peer knows (reconfigure.c).
 */
#include "mesh/internal.h"

#include <assert.h>

void zn_reachability_attach(struct zn_mesh *m, struct zn_msg *msg)
{
    if (zn_is_client(m))
        return;
    for (uint32_t i = 0; i < m->members_n; i++) {
        const struct zn_peer *p = &m->peers[m->peer_file->sorted[i]];
        m->connections[i] = (struct zmqnet_connection){(uint8_t)p->state, (uint8_t)p->cause};
    }
    msg->connections = m->connections;
    msg->connections_n = m->members_n;
    msg->names_hash = m->peer_file->names_hash;
    msg->peers_hash = m->peer_file->hash;
}

void zn_reachability_record(struct zn_mesh *m, int peer, const struct zn_msg *msg)
{
    struct zn_reachability *h = &m->heard[peer];
    assert(peer != m->self);
    if (msg->names_hash != 0)
        m->peers[peer].names_hash = msg->names_hash;
    if (msg->connections_n != m->members_n || msg->names_hash != m->peer_file->names_hash)
        return;
    h->at_us = m->now_us > 0 ? m->now_us : 1;
    for (uint32_t i = 0; i < m->members_n; i++)
        h->connections[m->peer_file->sorted[i]] = msg->connections[i];
}

size_t zn_reachability_view(struct zn_mesh *m, uint64_t now_us)
{
    uint64_t keep_us = 2 * zn_idle_us(m->n) + ZN_REACH_US;
    size_t n = 0;
    for (int p = 0; p < (int)m->n; p++) {
        const struct zn_reachability *h = &m->heard[p];
        uint64_t age_us = now_us - h->at_us;
        if (!zn_is_member(m, p) || h->at_us == 0 || age_us > keep_us)
            continue;
        struct zmqnet_connection *connections = m->view.connections[n];
        m->view.heard[n++] = (struct zmqnet_heard){m->peers[p].name, age_us, connections};
        for (uint32_t i = 0; i < m->n; i++)
            if (zn_is_member(m, (int)i))
                *connections++ = h->connections[i];
    }
    return n;
}
