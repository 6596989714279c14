/* SPDX-License-Identifier: MIT */
#include "mesh/core/isolation.h"

#include "base/simulation.h"
#include "mesh/core/coordinator.h"
#include "mesh/core/crashes.h"
#include "mesh/core/delivery.h"
#include "mesh/core/internal.h"

static uint64_t key_of(const struct zn_call *c)
{
    return c->spec.repeat_key != 0 ? c->spec.repeat_key : c->id.seq;
}

void zn_isolation_begin(struct zn_mesh *m, struct zn_call *c)
{
    if (c->spec.is_suspect)
        c->exposure = zn_crashes_last(m);
    else if (c->spec.repeat_key != 0)
        c->exposure = zn_crashes_recall(m, c->spec.repeat_key);
}

void zn_isolation_end(struct zn_mesh *m, struct zn_call *c)
{
    bool is_settled = c->status == 0 || (c->suspicion == ZN_SUSPICION_STOPPED && c->spec.is_query);
    zn_crashes_remember(m, key_of(c), is_settled ? (struct zn_exposure){} : c->exposure);
    if (m->isolation.call == c) {
        m->isolation.call = nullptr;
        m->isolation.has_turn_ended = true;
    }
}

/* Each attempt examines a waiting call again, so the wait needs no timer of its own. */
static bool has_time_to_wait(const struct zn_call *c)
{
    return c->clock.retry_us <= c->clock.start_us + c->spec.timeout_us / 2;
}

static void stop(struct zn_mesh *m, struct zn_call *c)
{
    c->suspicion = ZN_SUSPICION_STOPPED;
    c->tries.is_in_doubt = true;
    if (c->via < 0)
        c->pending = 0;
    else
        zn_delivery_settle(m, c, c->via, ZMQNET_OUTCOME_UNKNOWN, ZMQNET_CAUSE_CRASHED);
}

/* The next dial tells within a moment whether the coordinator has crashed. If the call moved on at
 * once, it would be in the next process before it becomes a suspect. */
static bool awaits_dial(struct zn_mesh *m, struct zn_call *c)
{
    const struct zn_peer *p = &m->peers[c->via];
    return p->is_cut && p->state == ZMQNET_STATE_CONNECTING &&
           zn_exposure_find(&c->exposure, p->incarnation) && has_time_to_wait(c);
}

static void withdraw(struct zn_mesh *m, struct zn_call *c)
{
    c->suspicion = ZN_SUSPICION_SENT;
    if (c->via >= 0) {
        const struct zn_sending *t = zn_call_sending(m, c, c->via);
        bool is_alive = zn_peer_answers(&m->peers[c->via]);
        if (t->state == ZN_DELIVERY_SENT && !t->not_run && is_alive)
            return; /* another process has it already */
        if (t->state != ZN_DELIVERY_IDLE)
            zn_delivery_fail_over(m, c, c->via, ZMQNET_OUTCOME_UNKNOWN);
    }
    c->suspicion = ZN_SUSPICION_WAITING;
}

/* Returns false if no replica may get the call now. */
static bool find_coordinator(struct zn_mesh *m, struct zn_call *c)
{
    int next = c->via;
    if (zn_delivery_is_unpinned(m, c)) {
        for (int p = 0; p < (int)m->n; p++) /* the refusals are from before the crash */
            zn_call_sending(m, c, p)->unfit = zn_call_sending(m, c, p)->unfit_permanently;
        next = zn_coordinator_choose(m, c);
    }
    if (next < 0)
        return false;
    if (c->via < 0)
        c->via = next;
    else
        zn_delivery_fail_over(m, c, next, zn_call_sending(m, c, c->via)->left);
    return true;
}

static bool take_turn(struct zn_mesh *m, struct zn_call *c)
{
    struct zn_isolation *isolation = &m->isolation;
    if (isolation->crashes_n != m->crashes.n) {
        isolation->crashes_n = m->crashes.n;
        isolation->turns_n = 0;
    }
    bool is_isolated = isolation->turns_n < ZN_ISOLATED_CALLS_MAX && has_time_to_wait(c);
    if ((is_isolated && isolation->call) || !find_coordinator(m, c))
        return false;
    if (is_isolated) {
        isolation->call = c;
        isolation->turns_n++;
    }
    if (zn_exposure_count(&c->exposure) == zn_crashes_count(m, &c->exposure))
        c->earlier_crashes_n = m->crashes.n;
    c->suspicion = ZN_SUSPICION_SENT;
    return true;
}

bool zn_isolation_holds_back(struct zn_mesh *m, struct zn_call *c)
{
    uint32_t crashes_n = zn_crashes_count(m, &c->exposure);
    if (crashes_n >= ZN_CRASHES_MAX || (crashes_n > 0 && c->spec.batch_n > 0)) {
        ZN_SOMETIMES(crashes_n >= ZN_CRASHES_MAX, "a client stops a call after two crashes");
        stop(m, c);
        return true;
    }
    if (crashes_n > 0 && c->suspicion == ZN_SUSPICION_NONE)
        withdraw(m, c);
    if (c->suspicion == ZN_SUSPICION_WAITING)
        return !take_turn(m, c);
    return c->via >= 0 && awaits_dial(m, c);
}
