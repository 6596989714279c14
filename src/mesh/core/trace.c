/* SPDX-License-Identifier: MIT */
/*
 * The steps of one message, for `zmqnet trace`. Finished steps come from a ring buffer, unfinished
 * ones from the call table and the dedup table. So nothing is recorded when a step begins, and a
 * query scans the entire ring.
 */
#include "mesh/core/trace.h"

#include <assert.h>

#include "mesh/core/dedup.h"
#include "mesh/core/internal.h"
#include "mesh/wire/limits.h"

/* The index of a peer in the status report, which lists only members. */
static int status_index(const struct zn_mesh *m, int peer)
{
    int index = 0;
    for (int i = 0; i < peer; i++)
        if (zn_is_member(m, i))
            index++;
    return index;
}

/* Is our handler running for this id? */
static bool runs(const struct zn_mesh *m, struct zmqnet_id id)
{
    uint32_t slot = zn_index_find(&m->dedup.by_id, id.origin, id.seq);
    for (uint32_t p = 0; p < m->n && slot == ZN_NONE; p++)
        slot = zn_index_find(&m->dedup.by_id, id.origin ^ m->peers[p].own_mask, id.seq);
    return slot != ZN_NONE && m->dedup.at[slot].handler == ZN_HANDLER_RUNS;
}

/* Writes the unfinished steps, and returns their number. */
static size_t open_steps(struct zn_mesh *m, struct zmqnet_id id, struct zmqnet_step *out)
{
    const struct zn_call *c = zn_dedup_find_call(m, id);
    size_t n = 0;
    if (runs(m, id) || (c && c->state == ZN_CALL_SELF))
        out[n++] = (struct zmqnet_step){.kind = ZMQNET_STEP_RUNNING, .peer = -1};
    for (int p = 0; c && c->state >= ZN_CALL_OPEN && p < (int)m->n; p++) {
        const struct zn_sending *t = zn_call_sending(m, c, p);
        if (t->state == ZN_DELIVERY_IDLE || t->state == ZN_DELIVERY_SETTLED || !zn_is_member(m, p))
            continue;
        out[n++] = (struct zmqnet_step){
            .kind = t->sends > 0 ? ZMQNET_STEP_SENT : ZMQNET_STEP_WAITING,
            .peer = status_index(m, p),
            .took_us = (uint32_t)(m->now_us - t->sent_us),
        };
    }
    if (c && c->state <= ZN_CALL_OPEN)
        out[n++] = (struct zmqnet_step){
            .kind = ZMQNET_STEP_OPEN,
            .peer = -1,
            .took_us = (uint32_t)(m->now_us - c->clock.start_us),
        };
    return n;
}

/* Writes the finished steps, newest first, except those of replicas that were removed since. */
static size_t past_steps(const struct zn_mesh *m, struct zmqnet_id id, struct zmqnet_step *out,
                         size_t max)
{
    const struct zn_trace *t = &m->trace;
    size_t n = 0;
    for (uint64_t i = t->n; i > 0 && t->n - i < ZN_TRACE_MAX && n < max; i--) {
        const struct zn_step *s = &t->at[(i - 1) % ZN_TRACE_MAX];
        if (s->id.seq != id.seq || s->id.origin != id.origin ||
            (s->peer >= 0 && (!zn_is_member(m, s->peer) || s->at_us < m->peers[s->peer].joined_us)))
            continue;
        out[n++] = (struct zmqnet_step){
            .kind = s->kind,
            .peer = s->peer < 0 ? -1 : status_index(m, s->peer),
            .age_us = m->now_us - s->at_us,
            .took_us = s->took_us,
            .outcome = s->outcome,
            .cause = s->cause,
            .code = s->code,
        };
    }
    return n;
}

void zn_trace_report(struct zn_mesh *m, struct zmqnet_id id)
{
    const struct zn_trace *t = &m->trace;
    size_t open = open_steps(m, id, m->view.steps);
    assert(open <= ZN_STEPS_MAX);
    uint64_t since_us = t->n > ZN_TRACE_MAX ? t->at[t->n % ZN_TRACE_MAX].at_us : m->opened_us;
    m->view.status.steps = m->view.steps;
    m->view.status.steps_n = open + past_steps(m, id, m->view.steps + open, ZN_STEPS_MAX - open);
    m->view.status.steps_age_us = m->now_us - since_us;
}
