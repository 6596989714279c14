/* SPDX-License-Identifier: MIT */
/*
 * Carries out the actions of a mesh: messages, handlers, connections, notifications. The trace and the
 * ghost get each action.
 *
 * Every message goes through the codec: bytes travel, never pointers.
 */
#include "sim.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* ---- messages that leave ---- */

struct zn_blob *sim_pack(const struct zn_msg *msg)
{
    struct zn_blob *b;
    int rc = zn_blob_make(zn_wire_size_max(msg), &b);
    assert(rc == 0);
    b->bytes = zn_wire_write(msg, b->data);
    return b;
}

static struct sim_rule *rule_for(struct sim *s, int from, int to, enum zn_kind kind)
{
    for (size_t i = 0; i < SIM_RULES_MAX; i++) {
        struct sim_rule *r = &s->rules[i];
        if (r->left && r->from == from && r->to == to && r->kind == kind)
            return r;
    }
    return NULL;
}

/* Returns the result of sim_send(). */
static bool follow_rule(struct sim *s, struct sim_rule *r, const struct zn_action *a,
                        struct zn_blob *bytes, const char **fate)
{
    static const char *const fates[] = {
        [SIM_RULE_DROP] = "(dropped)", [SIM_RULE_DUP] = "(twice)", [SIM_RULE_HOLD] = "(held back)"};
    r->left--;
    s->lost_us[r->from][r->to] = s->now_us;
    *fate = fates[r->what];
    if (r->what == SIM_RULE_DROP)
        return true;
    bool left = sim_send(s, a->to, bytes, r->delay_us);
    return r->what == SIM_RULE_DUP ? sim_send(s, a->to, bytes, 0) : left;
}

/* The trace has just said that the handler acks, or is going to say that a client has the receipt
 * of a success. */
static bool is_said(struct sim *s, int node, const struct zn_msg *msg)
{
    if (msg->kind != ZN_REPLY || msg->code != 0 || !sim_has_ghost(s, msg->id))
        return false;
    if (msg->deliveries_n > 0)
        return true;
    return !msg->body && sim_ghost_of(s, msg->id)->at[s->nodes[node].self].acked_us == s->now_us;
}

bool sim_carry_send(struct sim *s, int node, struct zn_action *a)
{
    int to = sim_return_node(s, a->to), outsider = sim_return_outsider(a->to);
    const char *name = outsider >= 0 ? s->outsiders[outsider] : to >= 0 ? s->nodes[to].name : "?";
    const char *fate = "";
    struct zn_blob *bytes = sim_pack(&a->msg);
    struct sim_rule *rule = to >= 0 ? rule_for(s, node, to, a->msg.kind) : NULL;
    uint32_t incarnation_n = to >= 0 ? sim_end_other(s, sim_end_find(s, a->to))->incarnation_n : 0;
    bool left = rule ? follow_rule(s, rule, a, bytes, &fate) : sim_send(s, a->to, bytes, 0);
    if (!left || fate[0] || !is_said(s, node, &a->msg))
        sim_say_msg(s, s->nodes[node].name, name, &a->msg, left ? fate : "(lost)");
    if (to >= 0 &&
        (a->msg.kind == ZN_REQUEST || a->msg.kind == ZN_SUBMIT || a->msg.kind == ZN_STATUS)) {
        sim_ghost_left(s, node, to, incarnation_n, &a->msg);
        sim_network_keep(s, a->to, bytes);
    }
    zn_blob_drop(&bytes);
    return left;
}

/* ---- the model handler ---- */

static void answer_soon(struct sim_node *n, uint64_t token, int code, const char *text)
{
    struct sim_item *item = sim_inbox_append(&n->soon, ZN_EV_ANSWER);
    item->token = token;
    item->code = code;
    int rc = zn_blob_copy(text, strlen(text), &item->body);
    assert(rc == 0);
}

void sim_pend(struct sim_node *n, const struct zn_action *a)
{
    struct sim_pending *p = calloc(1, sizeof *p);
    assert(p);
    p->token = a->message.token;
    p->id = a->message.id;
    p->code = n->handler.code;
    memcpy(p->text, n->handler.text, sizeof p->text);
    p->next = n->pending;
    n->pending = p;
}

struct sim_pending *sim_pending_take(struct sim_node *n, uint64_t token)
{
    struct sim_pending **at = &n->pending;
    while (*at && (*at)->token != token)
        at = &(*at)->next;
    struct sim_pending *p = *at;
    if (p)
        *at = p->next;
    return p;
}

static void carry_deliver(struct sim *s, int node, const struct zn_action *a)
{
    struct sim_node *n = &s->nodes[node];
    const struct sim_handler *h = &n->handler;
    char id[128], does[SIM_TEXT_MAX], then[SIM_TEXT_MAX];
    bool posted = a->message.token == ZN_TOKEN_NONE;
    snprintf(does, sizeof does, "runs %s from", sim_id_text(s, a->message.id, id, sizeof id));
    snprintf(then, sizeof then, ", %s", posted ? "without an answer" : sim_handler_does[h->kind]);
    sim_share(s, n->name, does, a->message.from, then);
    sim_post_ran(s, node, &a->message);
    if (posted)
        return;
    sim_ghost_ran(s, node, a->message.id);
    if (h->kind == SIM_HANDLER_ACK || h->kind == SIM_HANDLER_REFUSE) {
        sim_ghost_answered(s, node, a->message.id, h->code);
        answer_soon(n, a->message.token, h->code, h->text);
        return;
    }
    sim_pend(n, a);
    if (h->kind == SIM_HANDLER_LATER)
        sim_at(s, s->now_us + h->delay_us,
               &(struct sim_due){.what = SIM_ANSWER,
                                 .node = node,
                                 .mark = n->incarnation_n,
                                 .token = a->message.token});
}

void sim_handler_due(struct sim *s, const struct sim_due *due)
{
    struct sim_node *n = &s->nodes[due->node];
    if (n->alive && !n->mesh) {
        sim_legacy_due(s, due);
        return;
    }
    struct sim_pending *p =
        n->alive && n->incarnation_n == due->mark ? sim_pending_take(n, due->token) : NULL;
    if (!p)
        return;
    char id[128];
    sim_say(s, "%s handler answers %s", n->name, sim_id_text(s, p->id, id, sizeof id));
    sim_ghost_answered(s, due->node, p->id, p->code);
    struct sim_item *item = sim_inbox_add(s, due->node, ZN_EV_ANSWER);
    item->token = p->token;
    item->code = p->code;
    int rc = zn_blob_copy(p->text, strlen(p->text), &item->body);
    assert(rc == 0);
    free(p);
}

/* ---- actions ---- */

static void share_notification(struct sim *s, const char *name, const char *id, const char *peer,
                               enum zmqnet_cause cause)
{
    char does[SIM_TEXT_MAX], why[SIM_TEXT_MAX] = "";
    snprintf(does, sizeof does, "logs %s", id);
    if (cause)
        snprintf(why, sizeof why, " (%s)", zmqnet_cause_text(cause));
    sim_share(s, name, does, peer, why);
}

static void carry_notification(struct sim *s, int node, const struct zn_notification *notification)
{
    static const char *const ids[ZN_NOTIFICATIONS_N] = {
#define NOTIFICATION_ID(name, id, level) [ZN_NOTIFICATION_##name] = id,
        ZN_NOTIFICATIONS(NOTIFICATION_ID)
#undef NOTIFICATION_ID
    };
    static const char *const counters[ZN_COUNTERS_N] = {
#define COUNTER_NAME(name, unit, help) [ZN_COUNT_##name] = #name,
        ZN_COUNTERS(COUNTER_NAME)
#undef COUNTER_NAME
    };
    const char *peer = notification->peer >= 0 ? s->nodes[notification->peer].name : "-";
    sim_ghost_notification(s, node, notification);
    if (notification->id == ZN_NOTIFICATION_NAME_CLASH && !s->impostors && !s->liars &&
        s->outsiders_n == 0)
        sim_fail(s, "%s is told of a second replica of its name, and there is none",
                 s->nodes[node].name);
    if (notification->id == ZN_NOTIFICATION_BAD_INPUT)
        sim_say(s, "%s logs %s %s %s count=%" PRIu64, s->nodes[node].name, ids[notification->id],
                peer, counters[notification->counter], notification->count);
    else if (notification->id != ZN_NOTIFICATION_PEER_UP ||
             notification->cause != ZMQNET_CAUSE_RESTARTED) /* said before */
        share_notification(s, s->nodes[node].name, ids[notification->id], peer,
                           notification->cause);
}

static void carry_prove(struct sim *s, int node, const struct zn_action *a)
{
    struct sim_node *n = &s->nodes[node];
    if (a->peer < 0) {
        sim_end_find(s, a->connection)->origin = a->origin;
        return;
    }
    n->proved[a->peer] = a->connection;
    n->up_us[a->peer] = s->now_us;
    if (n->dials[a->peer].good_us == 0)
        n->dials[a->peer].good_us = s->now_us;
}

void sim_carry_out(struct sim *s, int node)
{
    const struct zn_actions *out = &s->nodes[node].out;
    for (size_t i = 0; i < out->n; i++) {
        struct zn_action *a = &out->at[i];
        if (a->type == ZN_ACT_NOTIFY)
            a->notification.peer = sim_replica(s, node, a->notification.peer);
        else if (a->peer >= 0)
            a->peer = sim_replica(s, node, a->peer);
        switch (a->type) {
        case ZN_ACT_SEND:
            if (a->same)
                a->msg = a[-1].msg;
            sim_carry_send(s, node, a);
            break;
        case ZN_ACT_DIAL: sim_dial(s, node, a->peer, a->at_once); break;
        case ZN_ACT_UNDIAL: sim_undial(s, node, a->peer); break;
        case ZN_ACT_DROP: sim_drop(s, a->connection); break;
        case ZN_ACT_PROVE: carry_prove(s, node, a); break;
        case ZN_ACT_DELIVER: carry_deliver(s, node, a); break;
        case ZN_ACT_PROGRESS: sim_ghost_progress(s, node, a); break;
        case ZN_ACT_DONE:
            sim_order_deliveries(s, &a->done);
            sim_say_done(s, node, a);
            sim_ghost_done(s, node, a);
            break;
        case ZN_ACT_LONG_POLL: break; /* of a liar */
        case ZN_ACT_RELOAD: sim_fail(s, "a reload without a key"); break;
        case ZN_ACT_NOTIFY:
            if (a->notification.id !=
                ZN_NOTIFICATION_DELIVERY_FAILED) /* the receipt says the same */
                carry_notification(s, node, &a->notification);
            break;
        default: sim_fail(s, "%s emitted action %d", s->nodes[node].name, (int)a->type);
        }
    }
}
