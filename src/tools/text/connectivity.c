/* SPDX-License-Identifier: MIT */
/*
 * The connectivity matrix of the mesh, built from the status of some replicas. Pure; one thread.
 *
 * Replicas gossip the states of their links. So a replica that did not answer still has a row if an
 * answering replica reaches it; the most recent report wins.
 */
#include "tools/text/connectivity.h"

#include <assert.h>
#include <limits.h>
#include <string.h>

#include "tools/text/status.h"

#define STEPS_MAX 20000 /* bounds the search for the maximum clique */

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
    assert(m->n <= ZN_REPLICAS_MAX);
    for (int i = 0; i < m->n; i++)
        m->names[i] = zmqnet_peers_get(peers, (size_t)i)->name;
}

static void begin_row(struct zn_connectivity *m, int row, uint64_t age_us)
{
    zn_set_add(&m->known, row);
    m->age_us[row] = age_us;
    for (int i = 0; i < m->n; i++)
        m->cells[row][i] = (struct zn_link_report){
            .cause = ZMQNET_CAUSE_UNLISTED, .endpoint = "", .absent = i != row};
}

void zn_connectivity_add(struct zn_connectivity *m, int at, const zmqnet_status *s)
{
    int columns[ZN_REPLICAS_MAX];
    assert(at >= 0 && at < m->n);
    begin_row(m, at, 0);
    zn_set_add(&m->answered, at);
    m->has_log |= s->logs_n > 0;
    for (size_t i = 0; i < s->peers_n; i++) {
        const struct zmqnet_peer_status *p = &s->peers[i];
        columns[i] = zmqnet_peers_find(m->peers, p->name);
        if (columns[i] >= 0)
            m->cells[at][columns[i]] = (struct zn_link_report){
                .state = p->state,
                .cause = p->cause,
                .endpoint = p->endpoint,
                .differs = p->config_differs,
            };
    }
    for (size_t k = 0; k < s->heard_n; k++) {
        const struct zmqnet_heard *heard = &s->heard[k];
        int row = zmqnet_peers_find(m->peers, heard->name);
        if (row < 0 || zn_set_has(&m->answered, row) || zn_set_has(&m->silent, row))
            continue;
        bool has_newer = zn_set_has(&m->known, row) && m->age_us[row] <= heard->age_us;
        if (has_newer || !zn_status_is_up(m->cells[at][row].state))
            continue;
        begin_row(m, row, heard->age_us);
        for (size_t i = 0; i < s->peers_n; i++)
            if (columns[i] >= 0)
                m->cells[row][columns[i]] = (struct zn_link_report){
                    .state = heard->connections[i].state,
                    .cause = heard->connections[i].cause,
                    .endpoint = "",
                };
    }
}

/* ---- analysis ---- */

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

/* Maximum clique within `set`, by branch and bound. Branches on the replica with the fewest links:
 * either it stays and its non-neighbours go, or it goes. */
static void find_clique(struct zn_connectivity *m, struct zn_set set, unsigned *steps)
{
    int worst = 0;
    int most_missing = 0;
    if (zn_set_count(&set) <= zn_set_count(&m->connected))
        return;
    *steps += 1;
    if (*steps > STEPS_MAX)
        return;
    ZN_SET_EACH (i, &set) {
        const struct zn_set missing = zn_set_minus(set, m->mutual[i]);
        if (zn_set_count(&missing) > most_missing) {
            worst = i;
            most_missing = zn_set_count(&missing);
        }
    }
    if (most_missing == 0) {
        m->connected = set;
        return;
    }
    find_clique(m, zn_set_and(set, m->mutual[worst]), steps);
    zn_set_remove(&set, worst);
    find_clique(m, set, steps);
}

/* Chooses the link to fix first: a broken link of the replica that is closest to joining the
 * clique. */
static void choose_fix(struct zn_connectivity *m)
{
    int fewest = INT_MAX;
    for (int i = 0; i < m->n; i++) {
        const struct zn_set missing = zn_set_minus(m->connected, m->mutual[i]);
        if (zn_set_has(&m->connected, i) || zn_set_count(&missing) >= fewest)
            continue;
        ZN_SET_EACH (k, &missing) {
            bool inbound_down = zn_connectivity_is_down(m, k, i);
            bool outbound_down = zn_connectivity_is_down(m, i, k);
            if (!inbound_down && !outbound_down)
                continue;
            fewest = zn_set_count(&missing);
            m->fix_from = inbound_down ? k : i;
            m->fix_to = inbound_down ? i : k;
            break;
        }
    }
}

static bool reaches(const struct zn_connectivity *m, int from, int to)
{
    return zn_set_has(&m->known, from) && (from == to || zn_status_is_up(m->cells[from][to].state));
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
    find_clique(m, m->known, &steps);
    m->exact = steps <= STEPS_MAX;
    choose_fix(m);
}
