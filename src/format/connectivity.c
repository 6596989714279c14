/* SPDX-License-Identifier: MIT */
/*
 * Which replica reaches which, from the answers of some replicas. Pure; one thread.
 *
 * Replicas tell each other of their connections. A replica without an answer of its own still has a
 * row if an answering replica reaches the silent replica; the youngest such row counts.
 */
#include "format/connectivity.h"

#include <limits.h>
#include <string.h>

#define STEPS_MAX 20000 /* of the search for the largest connected set */

/* Whether requests to a peer in this state are answered. */
static bool state_reaches(enum zmqnet_state state)
{
    return state == ZMQNET_STATE_UP || state == ZMQNET_STATE_SELF;
}

size_t zn_status_reached(const zmqnet_status *status)
{
    size_t n = 0;
    for (size_t i = 0; i < status->peers_n; i++)
        n += state_reaches(status->peers[i].state);
    return n;
}

const struct zmqnet_raft_status *zn_status_unready(const zmqnet_status *status)
{
    for (size_t i = 0; i < status->logs_n; i++)
        if (!status->logs[i].ready)
            return &status->logs[i];
    return NULL;
}

struct zn_set zn_connectivity_all(const struct zn_connectivity *m)
{
    struct zn_set all = {0};
    for (int i = 0; i < m->n; i++)
        zn_set_add(&all, i);
    return all;
}

/* ---- answers ---- */

void zn_connectivity_init(struct zn_connectivity *m, const zmqnet_peers *peers)
{
    memset(m, 0, sizeof *m);
    m->peers = peers;
    m->n = (int)zmqnet_peers_count(peers);
    for (int i = 0; i < m->n; i++)
        m->names[i] = zmqnet_peers_get(peers, (size_t)i)->name;
}

static void begin_row(struct zn_connectivity *m, int row, uint64_t age_us)
{
    zn_set_add(&m->known, row);
    m->age_us[row] = age_us;
    for (int i = 0; i < m->n; i++)
        m->cells[row][i] = (struct zn_link_report){0, ZMQNET_CAUSE_STRANGER, "", i != row, false};
}

void zn_connectivity_add(struct zn_connectivity *m, int at, const zmqnet_status *s)
{
    int columns[ZN_REPLICAS_MAX];
    begin_row(m, at, 0);
    zn_set_add(&m->answered, at);
    m->has_log |= s->logs_n > 0;
    for (size_t i = 0; i < s->peers_n; i++) {
        const struct zmqnet_peer_status *p = &s->peers[i];
        columns[i] = zmqnet_peers_find(m->peers, p->name);
        if (columns[i] >= 0)
            m->cells[at][columns[i]] =
                (struct zn_link_report){p->state, p->cause, p->endpoint, false, p->config_differs};
    }
    for (size_t k = 0; k < s->heard_n; k++) {
        const struct zmqnet_heard *heard = &s->heard[k];
        int row = zmqnet_peers_find(m->peers, heard->name);
        if (row < 0 || zn_set_has(&m->answered, row) || zn_set_has(&m->silent, row) ||
            !state_reaches(m->cells[at][row].state) ||
            (zn_set_has(&m->known, row) && heard->age_us >= m->age_us[row]))
            continue;
        begin_row(m, row, heard->age_us);
        for (size_t i = 0; i < s->peers_n; i++)
            if (columns[i] >= 0)
                m->cells[row][columns[i]] = (struct zn_link_report){
                    heard->connections[i].state, heard->connections[i].cause, "", false, false};
    }
}

/* ---- conclusions ---- */

bool zn_connectivity_is_down(const struct zn_connectivity *m, int from, int to)
{
    const struct zn_link_report *cell = &m->cells[from][to];
    return zn_set_has(&m->known, from) && (cell->state == ZMQNET_STATE_DOWN ||
                                           cell->state == ZMQNET_STATE_CONNECTING || cell->absent);
}

bool zn_connectivity_is_full(const struct zn_connectivity *m)
{
    return zn_set_count(&m->answered) == m->n && zn_set_count(&m->connected) == m->n;
}

/* Finds the largest connected subset of `set`. The replica with the fewest connections either
 * stays, and all replicas without a connection to this replica go; or the replica itself goes. */
static void search(struct zn_connectivity *m, struct zn_set set, unsigned *steps)
{
    int worst = 0, most = 0;
    if (zn_set_count(&set) <= zn_set_count(&m->connected) || ++*steps > STEPS_MAX)
        return;
    ZN_SET_EACH (i, &set) {
        const struct zn_set lacks = zn_set_minus(set, m->mutual[i]);
        if (zn_set_count(&lacks) > most) {
            worst = i;
            most = zn_set_count(&lacks);
        }
    }
    if (most == 0) {
        m->connected = set;
        return;
    }
    search(m, zn_set_and(set, m->mutual[worst]), steps);
    zn_set_remove(&set, worst);
    search(m, set, steps);
}

/* Takes the replica with the fewest missing connections to the connected set, and the first of
 * these connections that is known to be cut. */
static void find_mend(struct zn_connectivity *m)
{
    int fewest = INT_MAX;
    for (int i = 0; i < m->n; i++) {
        const struct zn_set lacks = zn_set_minus(m->connected, m->mutual[i]);
        if (zn_set_has(&m->connected, i) || zn_set_count(&lacks) >= fewest)
            continue;
        ZN_SET_EACH (k, &lacks) {
            bool there = zn_connectivity_is_down(m, k, i), back = zn_connectivity_is_down(m, i, k);
            if (!there && !back)
                continue;
            fewest = zn_set_count(&lacks);
            m->fix_from = there ? k : i;
            m->fix_to = there ? i : k;
            break;
        }
    }
}

static bool reaches(const struct zn_connectivity *m, int from, int to)
{
    return zn_set_has(&m->known, from) && (from == to || state_reaches(m->cells[from][to].state));
}

void zn_connectivity_analyze(struct zn_connectivity *m)
{
    unsigned steps = 0;
    if (!zn_set_is_empty(&m->known))
        m->lost = zn_set_minus(zn_connectivity_all(m), m->known);
    ZN_SET_EACH (i, &m->known) {
        int reached = 0;
        for (int k = 0; k < m->n; k++) {
            reached += reaches(m, i, k);
            if (reaches(m, i, k) && reaches(m, k, i))
                zn_set_add(&m->mutual[i], k);
            if (!zn_connectivity_is_down(m, i, k))
                zn_set_remove(&m->lost, k);
        }
        if (reached * 2 > m->n)
            zn_set_add(&m->majority, i);
    }
    search(m, m->known, &steps);
    m->exact = steps <= STEPS_MAX;
    find_mend(m);
}
