/* SPDX-License-Identifier: MIT */
/*
 * Retries and expiry of calls.
 *
 * The deadline is fixed when a call begins, and is extended only for a long body: each chunk of the
 * request or reply restarts the timeout. A replica that transfers chunks as slowly as it can must
 * not hold the call forever, so the total time is limited too. At the deadline every open delivery
 * is settled, as never sent or as unknown.
 */
#include "mesh/core/deadline.h"

#include "base/units.h"
#include "mesh/core/call_table.h"
#include "mesh/core/dedup.h"
#include "mesh/core/delivery.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"
#include "mesh/core/link.h"
#include "mesh/core/quorum.h"

/* No request may last longer than ZMQNET_TIMEOUT_MAX_MS: the dedup tables forget callers soon
 * after. */
static uint64_t deadline_max_us(const struct zn_call *c)
{
    uint64_t us = c->spec.timeout_us * ZN_TIMEOUTS_MAX;
    uint64_t max_us = ZMQNET_TIMEOUT_MAX_MS * ZN_MS;
    return c->clock.start_us + (us < max_us ? us : max_us);
}

static void call_expire(struct zn_mesh *m, struct zn_call *c, enum zmqnet_cause cause)
{
    if (zn_is_client(m) && c->via < 0) {
        c->pending = 0; /* there was no coordinator, so there is no delivery to settle */
        zn_call_changed(m, c);
    } else {
        zn_delivery_give_up_all(m, c, cause);
    }
}

void zn_deadline_tick(struct zn_mesh *m, struct zn_call *c)
{
    struct zn_call_clock *k = &c->clock;
    if (c->state == ZN_CALL_FREE || c->pending == 0)
        return;
    if (m->now_us >= k->deadline_us) {
        call_expire(m, c, ZMQNET_CAUSE_NO_ANSWER);
        return;
    }
    if (m->now_us >= k->backoff_until_us) {
        k->backoff_until_us = UINT64_MAX;
        zn_delivery_retry_all(m, c, true);
    }
    if (m->now_us >= k->linger_us)
        zn_quorum_complete(m, c, ZMQNET_ENOQUORUM, NULL);
    if (m->now_us >= k->retry_us) {
        if (zn_exposure_count(&c->exposure) > 0) /* it may be waiting in isolation.c */
            zn_call_changed(m, c);
        k->attempt++;
        zn_call_table_plan_retry(c);
        if (!zn_quorum_try_another(m, c, 0))
            zn_delivery_retry_all(m, c, false);
    }
    zn_call_table_arm(m, c);
}

bool zn_mesh_waits(struct zn_mesh *m, struct zmqnet_id id, zn_connection link)
{
    const struct zn_call *c = zn_dedup_find_call(m, id);
    int peer = zn_link_find(m, link);
    return c && peer >= 0 && zn_call_sending(m, c, peer)->state == ZN_DELIVERY_SENT;
}

/* A call that we coordinate keeps its deadline, since its client will not wait longer. */
void zn_deadline_extend(struct zn_mesh *m, struct zmqnet_id id, zn_connection link)
{
    struct zn_call *c = zn_dedup_find_call(m, id);
    if (!c || c->owner != 0 || c->spec.has_fixed_deadline || !zn_mesh_waits(m, id, link))
        return;
    uint64_t at_us = m->now_us + c->spec.timeout_us;
    uint64_t max_us = deadline_max_us(c);
    c->clock.deadline_us = at_us < max_us ? at_us : max_us;
}

void zn_deadline_expire_all(struct zn_mesh *m)
{
    for (uint32_t i = 0; i < m->calls.fresh; i++) {
        struct zn_call *c = &m->calls.at[i];
        if (c->state != ZN_CALL_FREE && c->pending > 0)
            call_expire(m, c, ZMQNET_CAUSE_INTERRUPTED);
    }
}

void zn_deadline_expire_revoked(struct zn_mesh *m, const struct zn_revoked *revoked)
{
    for (uint32_t i = 0; i < m->calls.fresh; i++) {
        struct zn_call *c = &m->calls.at[i];
        if (c->state == ZN_CALL_FREE || c->pending == 0 || c->served == ZN_NONE)
            continue;
        if (zn_revoked_has(revoked, c->key, c->needed))
            call_expire(m, c, ZMQNET_CAUSE_NO_RIGHT);
    }
}
