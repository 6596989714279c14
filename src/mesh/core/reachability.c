/* SPDX-License-Identifier: MIT */
/*
 * The connectivity matrix: each replica reports the states of its own links, its row, to every
 * peer, and keeps the peers' rows for `status`.
 *
 * Rows are piggybacked on HELLO, PING and PONG. A replica sends only its own row; for the rest, a
 * client queries several replicas. A row is in name order, so peers files may differ in order and
 * addresses. Rows from a file with other names are ignored.
 *
 * A row never changes a peer's state: at most we probe the replicas that it reports as down. It
 * expires when the next two are overdue. The names hash that comes with it shows which replicas the
 * peer knows (reconfigure.c).
 */
#include "mesh/core/reachability.h"

#include <assert.h>

#include "mesh/core/internal.h"
#include "mesh/core/limits.h"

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
