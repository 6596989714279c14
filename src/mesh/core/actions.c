/* SPDX-License-Identifier: MIT */
/*
 * Actions, messages, notifications and counters.
 */
#include "mesh/core/actions.h"

#include <assert.h>

#include "base/units.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"
#include "mesh/core/peer.h"

struct zn_action *zn_actions_send(struct zn_mesh *m, zn_return_address to, enum zn_type type,
                                  enum zn_kind kind)
{
    struct zn_action *a = zn_actions_emit(m, ZN_ACT_SEND);
    bool known = kind == ZN_REQUEST || kind == ZN_REPLY; /* the connection identifies the sender */
    a->to = to;
    a->msg = (struct zn_msg){
        .type = type, .kind = kind, .sender = known ? "" : m->self_name, .target = ""};
    zn_count(m, ZN_COUNT_messages_out);
    return a;
}

struct zn_action *zn_actions_deliver(struct zn_mesh *m, uint64_t token, const char *from,
                                     enum zmqnet_sender sender, struct zmqnet_id id,
                                     uint32_t channel, struct zn_blob *body)
{
    struct zn_action *a = zn_actions_emit(m, ZN_ACT_DELIVER);
    a->message =
        (struct zmqnet_message){from, sender, id, zn_blob_data(body), zn_blob_bytes(body), token};
    a->channel = channel;
    /* Raft's heartbeats would make an idle replica look busy. */
    bool is_between_logs = channel == ZMQNET_CHANNEL_MAX && token == ZN_TOKEN_NONE;
    if (!is_between_logs)
        zn_count(m, ZN_COUNT_delivered);
    return a;
}

/* ---- notifications ---- */

/* The caller fills in the rest. */
static struct zn_notification *notification(struct zn_mesh *m, enum zn_notification_id id, int peer)
{
    struct zn_action *a = zn_actions_emit(m, ZN_ACT_NOTIFY);
    const char *name = peer >= 0 ? m->peers[peer].name : NULL;
    a->notification = (struct zn_notification){
        .id = id, .peer = peer, .name = name ? name : "", .address = m->address};
    return &a->notification;
}

bool zn_rate_limit_allow(const struct zn_mesh *m, struct zn_rate_limit *s, uint32_t max)
{
    if (s->n == 0 || m->now_us - s->since_us >= ZN_SECOND)
        *s = (struct zn_rate_limit){.since_us = m->now_us};
    assert(s->n <= max);
    if (s->n == max)
        return false;
    s->n++;
    return true;
}

void zn_count_bad(struct zn_mesh *m, enum zn_counter c, int peer)
{
    m->counts.at[c]++;
    if (!zn_rate_limit_allow(m, &m->counts.notifications[c], 1))
        return;
    struct zn_notification *n = notification(m, ZN_NOTIFICATION_BAD_INPUT, peer);
    n->counter = c;
    n->count = m->counts.at[c] - m->counts.noted[c];
    m->counts.noted[c] = m->counts.at[c];
}

/* It is normal that a peer refuses connections before it starts, and sends BYE when it stops. */
static bool is_expected(const struct zn_mesh *m, enum zn_notification_id id, int peer,
                        enum zmqnet_cause cause)
{
    if (id == ZN_NOTIFICATION_PEER_DOWN)
        return cause == ZMQNET_CAUSE_LEFT || cause == ZMQNET_CAUSE_REMOVED ||
               (cause == ZMQNET_CAUSE_REFUSED && m->peers[peer].incarnation == 0);
    /* On an open link, one side has just reloaded its file, and the other may follow. */
    if (id == ZN_NOTIFICATION_CONFIG_DIFFERS)
        return m->peers[peer].link.state == ZN_LINK_OPEN;
    return id == ZN_NOTIFICATION_PEER_RESTARTED && m->peers[peer].left;
}

struct zn_notification *zn_actions_notify_peer(struct zn_mesh *m, enum zn_notification_id id,
                                               int peer, enum zmqnet_cause cause)
{
    struct zn_notification *n = notification(m, id, peer);
    n->cause = cause;
    n->expected = is_expected(m, id, peer, cause);
    if (id == ZN_NOTIFICATION_PEER_UP) {
        n->count = m->peers[peer].failed;
        m->peers[peer].failed = 0;
    }
    return n;
}

/* While a peer is away its failures are only counted, and reported when it is up again. */
void zn_actions_notify_failed(struct zn_mesh *m, const struct zn_call *c, int peer)
{
    const struct zmqnet_delivery *r = zn_call_delivery(m, c, peer);
    if (r->outcome == ZMQNET_OUTCOME_REFUSED) /* the application's business */
        return;
    if (!zn_peer_is_up(&m->peers[peer]) && r->cause != ZMQNET_CAUSE_REMOVED) {
        m->peers[peer].failed++;
        return;
    }
    if (!zn_rate_limit_allow(m, &m->failed_notified, ZN_FAILED_NOTIFICATIONS)) {
        m->failed_suppressed++;
        return;
    }
    struct zn_notification *n = notification(m, ZN_NOTIFICATION_DELIVERY_FAILED, peer);
    n->name = r->name; /* the peer may be removed */
    n->cause = r->cause;
    n->expected = r->outcome != ZMQNET_OUTCOME_UNKNOWN;
    n->message = c->id;
    n->outcome = r->outcome;
    n->count = m->failed_suppressed;
    m->failed_suppressed = 0;
}

void zn_actions_notify_hello(struct zn_mesh *m, enum zn_notification_id id, int peer,
                             enum zmqnet_cause cause)
{
    struct zn_last_notification *last = peer < 0 ? &m->unknown_notified : &m->peers[peer].notified;
    bool again = cause != ZMQNET_CAUSE_NONE && last->cause == cause;
    uint64_t interval_us = again ? 60 * ZN_SECOND : ZN_SECOND;
    if (last->at_us != 0 && m->now_us - last->at_us < interval_us)
        return;
    *last = (struct zn_last_notification){m->now_us, cause};
    zn_actions_notify_peer(m, id, peer, cause);
}
