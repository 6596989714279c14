/* SPDX-License-Identifier: MIT */
/*
 * Status reports. A report is written into the mesh itself and is valid until the next step:
 * nothing is allocated, and an answer to STATUS can point to it.
 */
#include "mesh/core/status.h"

#include <string.h>

#include "base/names.h"
#include "mesh/core/internal.h"
#include "mesh/core/reachability.h"

static const struct {
    const char *name, *text;
} counters[ZN_COUNTERS_N] = {
#define ZN_COUNTER_ENTRY(name, unit, help) [ZN_COUNT_##name] = {#name, help},
    ZN_COUNTERS(ZN_COUNTER_ENTRY)
#undef ZN_COUNTER_ENTRY
};

const char *zn_counter_name(enum zn_counter counter) { return counters[counter].name; }

const char *zmqnet_counter_text(const char *name)
{
    for (enum zn_counter c = 0; c < ZN_COUNTERS_N; c++)
        if (strcmp(counters[c].name, name) == 0)
            return counters[c].text;
    return "";
}

static struct zmqnet_peer_status peer_view(const struct zn_mesh *m, int peer, uint64_t now_us)
{
    const struct zn_peer *p = &m->peers[peer];
    return (struct zmqnet_peer_status){
        .name = p->name,
        .endpoint = m->peer_file->replicas[peer].endpoint,
        .state = p->state,
        .since_us = now_us - p->since_us,
        .cause = p->cause,
        .rtt_us = p->rtt_us,
        .queue_messages = p->queue.n,
        .queue_bytes = p->queue.bytes,
        .inflight = p->inflight_n,
        .sent = p->counts.sent,
        .acked = p->counts.outcomes[ZMQNET_OUTCOME_ACKED],
        .refused = p->counts.outcomes[ZMQNET_OUTCOME_REFUSED],
        .unknown = p->counts.outcomes[ZMQNET_OUTCOME_UNKNOWN],
        .never_sent = p->counts.outcomes[ZMQNET_OUTCOME_NEVER_SENT],
        .retries = p->counts.retries,
        .late = p->counts.late,
        .config_differs = p->peers_hash != 0 && p->peers_hash != m->peer_file->hash,
        .without_key = p->without_key,
    };
}

void zn_mesh_answer_lost(struct zn_mesh *m) { zn_count(m, ZN_COUNT_answers_lost); }

uint32_t zn_mesh_rtt_us(const struct zn_mesh *m, int peer) { return m->peers[peer].rtt_us; }

/* This is not a step, so it must not advance the clock of the mesh. */
const zmqnet_status *zn_mesh_status(struct zn_mesh *m, uint64_t now_us)
{
    if (now_us < m->now_us)
        now_us = m->now_us;
    size_t peers_n = 0;
    m->view.unlisted[0] = '\0';
    for (int p = 0; p < (int)m->n; p++) {
        if (zn_is_member(m, p))
            m->view.peers[peers_n++] = peer_view(m, p, now_us);
        else if (zn_is_unlisted(m, p) && p != m->self)
            zn_names_add(m->view.unlisted, m->peers[p].name);
    }
    for (enum zn_counter c = 0; c < ZN_COUNTERS_N; c++)
        m->view.counters[c] = (struct zmqnet_counter){zn_counter_name(c), m->counts.at[c]};
    m->view.status = (zmqnet_status){
        .name = m->self_name,
        .incarnation = m->incarnation,
        .uptime_us = now_us - m->opened_us,
        .peers_hash = m->peer_file->hash,
        .keys_hash = m->peer_file->keys_hash,
        .unlisted = m->view.unlisted,
        .cluster_problem = "",
        .peers_n = peers_n,
        .peers = m->view.peers,
        .counters_n = ZN_COUNTERS_N,
        .counters = m->view.counters,
        .heard_n = zn_reachability_view(m, now_us),
        .heard = m->view.heard,
    };
    return &m->view.status;
}

size_t zn_mesh_open_count(const struct zn_mesh *m)
{
    size_t open = (size_t)m->calls.open.total;
    for (uint32_t i = 0; i < m->dedup.fresh; i++) {
        const struct zn_dedup_entry *s = &m->dedup.at[i];
        if (s->used && ((s->handler == ZN_HANDLER_RUNS && s->request_return) || s->answers))
            open++;
    }
    if (m->phase != ZN_PHASE_DRAINING)
        return open;
    /* Clients and peers that have not confirmed our shutdown, and unsent requests. */
    open += m->drain.n;
    for (const struct zn_peer *p = m->peers; p < m->peers + m->n; p++) {
        if (p->link.drain_ping_seq != 0)
            open++;
        if (p->state != ZMQNET_STATE_DOWN)
            open += p->queue.n;
    }
    return open;
}
