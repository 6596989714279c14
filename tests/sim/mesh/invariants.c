/* SPDX-License-Identifier: MIT */
/*
 * The promises of docs/guarantees.md, checked against the ghost's records of the truth. ghost.c finds
 * what is wrong with a single message.
 *
 *   - a call completes exactly once, and in time if the process runs; then nothing of the call is
 *     open
 *   - a handler runs at most once for an id in an incarnation, and in all incarnations unless the
 *     call is idempotent
 *   - a receipt has a delivery for each replica in order, and every outcome is true: "acked" and
 *     "refused" are the handler's results, and "never_sent" never ran and never will
 *   - an ack has its reply: one whose reply was dropped is "unknown", and counts for no quorum
 *   - an ack comes from the incarnation of the first sending, and all copies of a request agree
 *   - a request that is not idempotent leaves for a single incarnation, and a client's request for
 *     a single coordinator
 *   - the numbers of a receipt are those of the deliveries
 *   - nothing is lost in silence: every sent request is acked, refused, unknown or open, and the
 *     counts of acks agree
 *   - an answer in time counts; a message refused by the coordinator's handler is sent to no peer
 *   - no request in progress is refused as too old, unless a table is short of capacity
 *   - queues and flights keep their limits, and no step allocates
 *   - while the needed replicas are well, a call is quick, whatever the others do; a call fails at
 *     once if too many replicas are known to be down
 *   - a broadcast runs at every healthy replica, even after the quorum is reached
 *   - an ack long before the end is in the receipt
 *   - a peer that is only suspect causes no never_sent
 *   - no request is on the way to a process that shuts down gracefully, and a client that may ask
 *     any replica never fails because of such an end
 *
 * liveness.c checks the states of peers.
 *
 * The legacy program has no dedup, so "once in an incarnation" means "once, unless the call is
 * idempotent". The program answers a single message at a time, and no pings: so during a long
 * handler the program may be called silent, and never counts for a healthy majority.
 *
 * The first breach is kept and ends the run. Two processes under one name make "at a replica"
 * meaningless, so with impostors only the rules without a ghost apply.
 */
#include "sim.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "mesh/core/limits.h"

#define LATE_US 1000 /* at most a turn of the loop after the deadline */
#define CALM_AFTER_US (6 * ZN_SECOND)
#define LATE_FRAMES_US (500 * ZN_MS)
#define CALM_CONNECTION_US (100 * ZN_MS)
#define CALM_SERVED_MIN 1024
#define ACK_WAITS_US (1500 * ZN_MS)
#define ROOMY_CALLS_MIN 256

void sim_fail(struct sim *s, const char *format, ...)
{
    if (s->failed)
        return;
    s->failed = true;
    s->rule = format;
    va_list args;
    va_start(args, format);
    vsnprintf(s->failure, sizeof s->failure, format, args);
    va_end(args);
    sim_say(s, "BROKEN: %s", s->failure);
}

/* ---- healthy pairs ---- */

bool sim_is_whole(const struct sim *s)
{
    bool ruled = false;
    for (size_t i = 0; i < SIM_RULES_MAX; i++)
        ruled |= s->rules[i].left != 0;
    return !s->impostors && !ruled && !s->loss_ppm && !s->dup_ppm && !s->reorder && !s->replay_ppm;
}

/* Since then the connection had no fault, and both processes were running. */
static bool is_quiet(struct sim *s, int node, int peer, uint64_t since_us)
{
    return s->nodes[node].changed_us <= since_us && sim_is_quiet(s, node, peer, since_us);
}

/* ---- completions ---- */

static struct sim_call *call_of(struct sim *s, int node, uint64_t tag, const char *what)
{
    if (tag == 0 || tag > s->calls_n || s->calls[tag].node != node ||
        s->calls[tag].incarnation_n != s->nodes[node].incarnation_n || !s->calls[tag].begun) {
        sim_fail(s, "%s: %s for a call that it does not have", s->nodes[node].name, what);
        return NULL;
    }
    return &s->calls[tag];
}

static int replica_of(const struct sim *s, const char *name)
{
    for (int i = 0; i < s->replicas_n; i++)
        if (strcmp(s->nodes[i].name, name) == 0)
            return i;
    return -1;
}

static bool delivery_is_true(const struct sim_truth *t, const struct zmqnet_delivery *r)
{
    switch (r->outcome) {
    case ZMQNET_OUTCOME_SELF:
    case ZMQNET_OUTCOME_ACKED: return t->acked;
    case ZMQNET_OUTCOME_REFUSED: return t->refused && t->code == r->code;
    case ZMQNET_OUTCOME_UNKNOWN: return true;
    case ZMQNET_OUTCOME_NEVER_SENT: return t->runs == 0;
    }
    return false;
}

static void check_delivery(struct sim *s, uint64_t tag, struct zmqnet_id id,
                           const struct zmqnet_delivery *r)
{
    int replica = replica_of(s, r->name);
    char text[128];
    if (replica < 0) {
        sim_fail(s, "call %" PRIu64 ": a delivery for %s", tag, r->name);
        return;
    }
    if (!sim_has_ghost(s, id) || sim_is_liar(s, replica))
        return;
    struct sim_ghost *g = sim_ghost_of(s, id);
    struct sim_truth *t = &g->at[replica];
    /* For an append, this is "will never be applied". */
    bool did_nothing =
        g->target && r->code == ZMQNET_CODE_TRY_ANOTHER && r->cause != ZMQNET_CAUSE_EARLIER;
    t->never |= did_nothing && !g->target_elsewhere;
    if (!delivery_is_true(t, r) || (did_nothing && (t->acked || t->maybe_done)))
        sim_fail(
            s, "call %" PRIu64 " %s: the delivery of %s says %s, but it ran %" PRIu32 " times%s%s",
            tag, sim_id_text(s, id, text, sizeof text), r->name, zmqnet_outcome_name(r->outcome),
            t->runs, t->acked ? ", acked" : "", t->refused ? ", refused" : "");
    bool is_ack = r->outcome == ZMQNET_OUTCOME_SELF || r->outcome == ZMQNET_OUTCOME_ACKED;
    if (is_ack && r->cause == ZMQNET_CAUSE_REPLY_DROPPED)
        sim_fail(s, "call %" PRIu64 ": the ack of %s counts without its reply", tag, r->name);
    if (r->outcome == ZMQNET_OUTCOME_NEVER_SENT)
        t->never = true;
}

static bool is_lagged(const struct sim *s, int from, int to)
{
    uint64_t since_us = s->lagged_us[from][to];
    return s->lag_us[from][to] || (since_us && s->now_us - since_us < CALM_AFTER_US);
}

/* A call of the process itself, without a table so small that the answer may have been
 * forgotten. */
static void check_acks(struct sim *s, int node, const struct zn_action *a)
{
    const struct sim_node *n = &s->nodes[node];
    char text[128];
    for (size_t i = 0; i < a->done.deliveries_n; i++) {
        const struct zmqnet_delivery *r = &a->done.deliveries[i];
        int peer = replica_of(s, r->name);
        if (peer < 0 || peer == node || sim_is_liar(s, peer) ||
            r->outcome != ZMQNET_OUTCOME_UNKNOWN || r->cause == ZMQNET_CAUSE_REMOVED ||
            r->cause == ZMQNET_CAUSE_REPLY_DROPPED || !sim_has_ghost(s, a->done.id))
            continue;
        const struct sim_truth *t = &sim_ghost_of(s, a->done.id)->at[peer];
        uint64_t up_us = n->up_us[peer];
        uint64_t since_us = t->acked_us > up_us ? t->acked_us : up_us;
        if (t->acked && t->acked_incarnation_n == s->nodes[peer].incarnation_n &&
            s->now_us - since_us > ACK_WAITS_US && is_quiet(s, node, peer, since_us))
            sim_fail(s, "%s %s: %s acked it %" PRIu64 "us ago, but the delivery says %s (%s)",
                     n->name, sim_id_text(s, a->done.id, text, sizeof text), r->name,
                     s->now_us - t->acked_us, zmqnet_outcome_name(r->outcome),
                     zmqnet_cause_text(r->cause));
    }
}

/* The deliveries at other replicas, in the receipt of the coordinator itself. */
static void check_own_deliveries(struct sim *s, int node, const struct zn_action *a)
{
    char text[128];
    if (!sim_has_ghost(s, a->done.id))
        return;
    struct sim_ghost *g = sim_ghost_of(s, a->done.id);
    const struct sim_asker *k = sim_asker_find(s, g, node);
    for (size_t i = 0; i < a->done.deliveries_n; i++) {
        const struct zmqnet_delivery *r = &a->done.deliveries[i];
        int peer = replica_of(s, r->name);
        if (peer < 0 || peer == node || s->nodes[peer].next_legacy || sim_is_liar(s, peer))
            continue;
        uint32_t incarnation_n = k ? k->to_incarnation_n[peer] : 0,
                 acked_incarnation_n = g->at[peer].acked_incarnation_n;
        const char *wrong = NULL;
        if (r->outcome == ZMQNET_OUTCOME_NEVER_SENT && incarnation_n != 0 &&
            r->cause != ZMQNET_CAUSE_REJECTED &&
            r->cause != ZMQNET_CAUSE_CLOSING) /* by the replica itself */
            wrong = "it has left for it";
        if (r->outcome == ZMQNET_OUTCOME_ACKED &&
            (g->idempotent ? acked_incarnation_n < incarnation_n
                           : acked_incarnation_n != incarnation_n))
            wrong = "another incarnation of it did";
        if (wrong)
            sim_fail(s, "%s says of %s: %s, but %s", sim_id_text(s, a->done.id, text, sizeof text),
                     r->name, zmqnet_outcome_name(r->outcome), wrong);
    }
}

static bool is_roomy(const struct sim_node *n)
{
    return (n->tables.served == 0 || n->tables.served >= CALM_SERVED_MIN) &&
           (n->tables.calls == 0 || n->tables.calls >= ROOMY_CALLS_MIN);
}

/* A malicious replica may have said that the request did not run, before the client asked another
 * one. */
static bool is_misled(struct sim *s, int node, int peer, struct zmqnet_id id)
{
    const struct sim_asker *k = s->nodes[node].self < 0 && sim_has_ghost(s, id)
                                    ? sim_asker_find(s, sim_ghost_of(s, id), node)
                                    : NULL;
    for (int p = 0; p < s->replicas_n && k; p++)
        if (k->to_incarnation_n[p] != 0 && sim_is_liar(s, p))
            return true;
    return sim_has_liar(s, node, peer);
}

void sim_ghost_progress(struct sim *s, int node, const struct zn_action *a)
{
    struct sim_call *c = call_of(s, node, a->tag, "progress");
    if (!c)
        return;
    int replica = replica_of(s, a->progress.delivery->name);
    sim_say(s, "%s progress call=%" PRIu64 " %s %s", s->nodes[node].name, a->tag,
            a->progress.delivery->name, zmqnet_outcome_name(a->progress.delivery->outcome));
    if (!is_misled(s, node, a->peer, a->progress.id))
        check_delivery(s, a->tag, a->progress.id, a->progress.delivery);
    if (replica < 0)
        return;
    if (c->progressed >> replica & 1)
        sim_fail(s, "call %" PRIu64 ": progress for %s twice", a->tag, a->progress.delivery->name);
    c->progressed |= 1ull << replica;
    c->progress[replica] = a->progress.delivery->outcome;
}

static uint32_t need_of(uint32_t n, int32_t quorum)
{
    if (quorum == ZMQNET_QUORUM_ALL)
        return n;
    return quorum < 0 ? n / 2 + 1 : (uint32_t)quorum;
}

static uint32_t members_n(const struct sim *s, int node)
{
    return (uint32_t)__builtin_popcountll(sim_members(s, node));
}

static void check_broadcast(struct sim *s, const struct sim_call *c, const struct zn_action *a)
{
    const zmqnet_receipt *d = &a->done;
    uint32_t have = 0;
    uint64_t named = 0;
    for (size_t k = 0; k < d->deliveries_n; k++) {
        const struct zmqnet_delivery *r = &d->deliveries[k];
        int i = replica_of(s, r->name);
        named |= 1ull << i;
        if (r->outcome == ZMQNET_OUTCOME_SELF && i != a->peer)
            sim_fail(s, "call %" PRIu64 ": %s is `self` but not the coordinator", a->tag, r->name);
        if ((c->progressed >> i & 1) && c->progress[i] != r->outcome)
            sim_fail(s, "call %" PRIu64 ": progress and receipt differ for %s", a->tag, r->name);
        have += r->outcome == ZMQNET_OUTCOME_SELF || r->outcome == ZMQNET_OUTCOME_ACKED;
    }
    bool known =
        s->nodes[c->node].self == c->node; /* a client's call follows the file of its coordinator */
    if (known ? named != c->members : d->deliveries_n == 0)
        sim_fail(s, "call %" PRIu64 ": the receipt has other replicas than the peers file had",
                 a->tag);
    if (d->of != d->deliveries_n || (size_t)__builtin_popcountll(named) != d->deliveries_n)
        sim_fail(s, "call %" PRIu64 ": %zu deliveries of %" PRIu32, a->tag, d->deliveries_n, d->of);
    if (d->have != have)
        sim_fail(s, "call %" PRIu64 ": have=%" PRIu32 ", deliveries say %" PRIu32, a->tag, d->have,
                 have);
    /* While peers files change, a majority may be more replicas. */
    if (d->need < need_of(d->of, c->spec.quorum) || d->need > d->of ||
        (d->need > need_of(d->of, c->spec.quorum) && c->spec.quorum != ZMQNET_QUORUM_MAJORITY))
        sim_fail(s, "call %" PRIu64 ": need=%" PRIu32, a->tag, d->need);
    if ((d->status == 0) != (have >= d->need))
        sim_fail(s, "call %" PRIu64 ": %s with %" PRIu32 " of %" PRIu32, a->tag,
                 zmqnet_error_name(d->status), have, d->need);
}

/* A client without a fixed coordinator goes to another replica, unless an earlier incarnation may
 * have the request. */
static void check_not_turned_away(struct sim *s, int node, const struct sim_call *c,
                                  const struct zn_action *a)
{
    if (s->nodes[node].self < 0 && s->nodes[node].via < 0 && c->spec.target < 0 && a->peer >= 0 &&
        !c->spec.idempotent && a->done.cause == ZMQNET_CAUSE_CLOSING)
        sim_fail(s, "call %" PRIu64 ": %s ends, and the client asks no other replica", a->tag,
                 s->nodes[a->peer].name);
}

static int status_of(enum zmqnet_outcome outcome)
{
    switch (outcome) {
    case ZMQNET_OUTCOME_SELF:
    case ZMQNET_OUTCOME_ACKED: return 0;
    case ZMQNET_OUTCOME_REFUSED: return ZMQNET_EREFUSED;
    case ZMQNET_OUTCOME_UNKNOWN: return ZMQNET_EUNKNOWN;
    case ZMQNET_OUTCOME_NEVER_SENT: return ZMQNET_ENEVERSENT;
    }
    return ZMQNET_EINVAL;
}

static void check_request(struct sim *s, const struct sim_call *c, const struct zn_action *a)
{
    const zmqnet_receipt *d = &a->done;
    int target = c->spec.target >= 0 ? c->spec.target : a->peer;
    bool had_no_room = d->status == ZMQNET_EFULL && d->cause == ZMQNET_CAUSE_QUEUE_FULL;
    int status = had_no_room ? ZMQNET_ENEVERSENT : d->status; /* of which it is one kind */
    for (int i = 0; i < s->replicas_n && sim_has_ghost(s, d->id); i++)
        if (status == ZMQNET_ENEVERSENT && sim_ghost_of(s, d->id)->at[i].runs > 0 &&
            !sim_is_liar(s, i))
            sim_fail(s, "call %" PRIu64 ": never sent, but %s ran it", a->tag, s->nodes[i].name);
    if (target < 0 && d->deliveries_n == 0 && d->status == ZMQNET_ENEVERSENT)
        return;
    if (d->deliveries_n != 1 || target < 0 ||
        strcmp(d->deliveries[0].name, s->nodes[target].name) != 0)
        sim_fail(s, "call %" PRIu64 ": a request has one delivery, that of whom it asked", a->tag);
    else if (status != status_of(d->deliveries[0].outcome))
        sim_fail(s, "call %" PRIu64 ": %s, but the delivery says %s", a->tag,
                 zmqnet_error_name(d->status), zmqnet_outcome_name(d->deliveries[0].outcome));
}

uint64_t sim_calm_us(const struct sim *s) { return 8 * s->delay_max_us + 2 * ZN_MS; }

/* The end of the turn after a deadline, by the clock of the process. Many calls that end at once
 * may need a second turn. */
static uint64_t late_from_us(const struct sim *s, int node, uint64_t deadline_us)
{
    const struct sim_node *n = &s->nodes[node];
    uint64_t resumed_us = n->resumed_us - n->lost_us;
    return (deadline_us < resumed_us ? resumed_us : deadline_us) + 2 * n->gap_us + LATE_US;
}

static void check_time(struct sim *s, int node, const struct sim_call *c, uint64_t tag)
{
    uint64_t late_us = late_from_us(s, node, c->deadline_us), clock_us = sim_clock(s, node);
    if (clock_us > late_us)
        sim_fail(s, "call %" PRIu64 " completed %" PRIu64 "us after its deadline", tag,
                 clock_us - c->deadline_us);
    if (c->soon_us && c->faults == s->faults && (s->now_us > c->soon_us || (c->calm && c->status)))
        sim_fail(s, "call %" PRIu64 ": %s, but it took %" PRIu64 "us and ended %s", tag,
                 c->calm ? "those that it needs are well" : "its quorum was impossible",
                 s->now_us - c->begun_us, zmqnet_error_name(c->status));
}

/* Refused before the beginning: there are no deliveries. */
static bool is_turned_away(const zmqnet_receipt *d)
{
    return d->deliveries_n == 0 && d->id.origin == 0 &&
           (d->status == ZMQNET_EFULL || d->status == ZMQNET_ECLOSED ||
            d->status == ZMQNET_EINVAL); /* the quorum is larger than the peers file */
}

void sim_ghost_done(struct sim *s, int node, const struct zn_action *a)
{
    struct sim_call *c = call_of(s, node, a->tag, "completion");
    if (!c)
        return;
    c->status = a->done.status;
    c->id = a->done.id;
    if (++c->done_n > 1)
        sim_fail(s, "call %" PRIu64 " completed %" PRIu32 " times", a->tag, c->done_n);
    check_time(s, node, c, a->tag);
    if (a->done.attempts > c->spec.attempts)
        sim_fail(s, "call %" PRIu64 " made %" PRIu32 " attempts", a->tag, a->done.attempts);
    if (is_turned_away(&a->done) || c->spec.ask == ZN_ASK_STATUS ||
        is_misled(s, node, a->peer, a->done.id))
        return;
    check_not_turned_away(s, node, c, a);
    if (c->spec.ask == ZN_ASK_ALL)
        check_broadcast(s, c, a);
    else
        check_request(s, c, a);
    for (size_t i = 0; i < a->done.deliveries_n; i++) {
        check_delivery(s, a->tag, a->done.id, &a->done.deliveries[i]);
        if (a->done.deliveries[i].cause == ZMQNET_CAUSE_QUEUE_FULL)
            c->well = 0;
    }
    if (s->nodes[node].self == node)
        check_own_deliveries(s, node, a);
    if (s->nodes[node].self == node && is_roomy(&s->nodes[node]))
        check_acks(s, node, a);
}

/* ---- a healthy majority ---- */

static uint64_t inflight_max(const struct sim_node *n)
{
    return n->tables.inflight ? n->tables.inflight : ZN_INFLIGHT_MESSAGES_MAX;
}

static bool peer_is_well(struct sim *s, int node, int peer, const struct zmqnet_peer_status *view)
{
    const struct sim_node *n = &s->nodes[node], *p = &s->nodes[peer];
    return !sim_has_liar(s, node, peer) && p->mesh && !p->stopped && !p->ending &&
           p->handler.kind == SIM_HANDLER_ACK && !p->gap_us && !is_lagged(s, node, peer) &&
           !is_lagged(s, peer, node) && !s->cut[node][peer] && !s->cut[peer][node] &&
           sim_is_connected(s, node, peer) && s->now_us - n->up_us[peer] > CALM_CONNECTION_US &&
           view->state == ZMQNET_STATE_UP && view->queue_messages == 0 &&
           2 * view->inflight < inflight_max(n);
}

/* The healthy replicas with a good connection to this process. */
static uint64_t peers_well(struct sim *s, int node)
{
    const zmqnet_status *view = sim_look(s, node);
    uint64_t well = 0;
    for (int p = 0; p < s->replicas_n; p++)
        if (p != node && peer_is_well(s, node, p, &view->peers[p]))
            well |= 1ull << p;
    return well;
}

void sim_not_calm(struct sim *s, bool was_whole)
{
    uint64_t from_us = s->now_us + (was_whole ? LATE_FRAMES_US : CALM_AFTER_US);
    if (s->calm_from_us < from_us)
        s->calm_from_us = from_us;
}

/* Only a new fault may slow this call down. */
bool sim_calm(struct sim *s, int node, const struct zn_call_spec *spec)
{
    const struct sim_node *n = &s->nodes[node];
    if (n->self != node || sim_is_liar(s, node) || n->ending || n->gap_us || !is_roomy(n) ||
        n->handler.kind != SIM_HANDLER_ACK || s->now_us < s->calm_from_us || !sim_is_whole(s) ||
        spec->timeout_us <= sim_calm_us(s))
        return false;
    /* After a stop a process has yet to learn which connections are new. */
    if (n->resumed_us != 0 && s->now_us - n->resumed_us <= CALM_CONNECTION_US)
        return false;
    uint64_t well = peers_well(s, node) | 1ull << node;
    if (spec->ask == ZN_ASK_ONE)
        return well >> spec->target & 1;
    return (uint32_t)__builtin_popcountll(well) >= sim_quorum_need(s, node, spec->quorum);
}

/* ---- after the quorum ---- */

/* Too many of the needed replicas are down: the call must fail at once. */
static bool is_hopeless(struct sim *s, const struct sim_call *c)
{
    const struct sim_node *n = &s->nodes[c->node];
    uint32_t left = 0;
    if (n->self != c->node || c->spec.ask != ZN_ASK_ALL || n->handler.kind != SIM_HANDLER_ACK ||
        sim_is_liar(s, c->node))
        return false;
    const zmqnet_status *view = sim_look(s, c->node);
    for (int p = 0; p < s->replicas_n; p++)
        left += *view->peers[p].name && view->peers[p].state != ZMQNET_STATE_DOWN;
    return left < need_of(members_n(s, c->node), c->spec.quorum);
}

/* To the farthest replica, as the process has measured it. */
static uint64_t round_trip_us(struct sim *s, int node)
{
    const zmqnet_status *view = sim_look(s, node);
    uint64_t us = 0;
    for (int p = 0; p < s->replicas_n; p++)
        us = view->peers[p].rtt_us > us ? view->peers[p].rtt_us : us;
    return us;
}

/* Checked at this time, since a later fault is an excuse. */
static void expect_soon(struct sim *s, struct sim_call *c, uint64_t tag)
{
    if (!c->calm && !c->hopeless)
        return;
    uint64_t us = c->calm ? sim_calm_us(s)
                          : ZN_STRAGGLER_WAIT_US + round_trip_us(s, c->node) +
                                s->nodes[c->node].gap_us + LATE_US;
    c->soon_us = s->now_us + us;
    sim_at(s, c->soon_us + 1, &(struct sim_due){.what = SIM_SOON, .token = tag});
}

void sim_ghost_soon(struct sim *s, uint64_t tag)
{
    const struct sim_call *c = &s->calls[tag];
    if (!c->done_n && !c->forgotten && c->faults == s->faults)
        sim_fail(s, "call %" PRIu64 ": %s, but it is still open after %" PRIu64 "us", tag,
                 c->calm ? "those that it needs are well" : "its quorum was impossible",
                 s->now_us - c->begun_us);
}

void sim_ghost_begins(struct sim *s, struct sim_call *c)
{
    struct sim_node *n = &s->nodes[c->node];
    uint64_t tag = (uint64_t)(c - s->calls);
    c->members = sim_members(s, c->node);
    c->calm = !c->large && sim_calm(s, c->node, &c->spec);
    c->hopeless = !c->calm && is_hopeless(s, c);
    n->begun_n++;
    expect_soon(s, c, tag);
    c->deadline_us = sim_clock(s, c->node) + c->spec.timeout_us;
    if (n->open_until_us < c->deadline_us)
        n->open_until_us = c->deadline_us;
    c->well = n->self == c->node && is_roomy(n) ? peers_well(s, c->node) : 0;
    sim_at(s, s->now_us + c->spec.timeout_us + n->gap_us + LATE_US + 1,
           &(struct sim_due){.what = SIM_DEADLINE, .node = c->node, .token = tag});
}

/* All replicas that were well until the deadline have run the request, needed or not. Large bodies
 * may take longer than that. */
static void check_stragglers(struct sim *s, uint64_t tag)
{
    const struct sim_call *c = &s->calls[tag];
    struct sim_node *n = &s->nodes[c->node];
    char text[128];
    uint64_t since_us = c->begun_us - SIM_QUIET_US;
    const struct sim_ghost *g;
    if (!c->well || c->large || c->spec.ask != ZN_ASK_ALL || c->begun_us < SIM_QUIET_US ||
        !sim_has_ghost(s, c->id) || n->ending || c->status == ZMQNET_EREFUSED ||
        c->spec.timeout_us <= sim_calm_us(s))
        return;
    g = sim_ghost_of(s, c->id);
    uint64_t bounced_us =
        g->at[c->node].acked_us + n->gap_us; /* the coordinator's own handler comes first */
    if (!g->at[c->node].acked || bounced_us + sim_calm_us(s) > c->begun_us + c->spec.timeout_us)
        return;
    for (int p = 0; p < s->replicas_n; p++)
        if ((c->well >> p & 1) && is_quiet(s, c->node, p, since_us) && is_roomy(&s->nodes[p]) &&
            g->at[p].runs == 0)
            sim_fail(s, "call %" PRIu64 " %s never came to %s, which was well", tag,
                     sim_id_text(s, c->id, text, sizeof text), s->nodes[p].name);
}

void sim_ghost_deadline(struct sim *s, uint64_t tag)
{
    const struct sim_call *c = &s->calls[tag];
    const struct sim_node *n = &s->nodes[c->node];
    if (c->forgotten)
        return;
    if (c->done_n) {
        check_stragglers(s, tag);
        return;
    }
    uint64_t clock_us = sim_clock(s, c->node), late_us = late_from_us(s, c->node, c->deadline_us);
    uint64_t backoff_until_us = clock_us <= late_us ? late_us - clock_us + 1 : ZN_SECOND;
    if (n->stopped || clock_us <= late_us)
        sim_at(s, s->now_us + backoff_until_us,
               &(struct sim_due){.what = SIM_DEADLINE, .node = c->node, .token = tag});
    else
        sim_fail(s, "call %" PRIu64 " is still open %" PRIu64 "us after its deadline", tag,
                 clock_us - c->deadline_us);
}

/* ---- after each turn, and at the end ---- */

static void check_peer_view(struct sim *s, int node, const struct zmqnet_peer_status *p)
{
    const struct sim_node *n = &s->nodes[node];
    uint64_t settled = p->acked + p->refused + p->unknown;
    uint64_t inflight = inflight_max(n);
    uint64_t queue = sim_limit(n->tables.queue, ZN_QUEUE_MESSAGES_MAX);
    /* A call that needs the peer waits beyond the limit, but leaves room in the table of calls. */
    uint64_t calls = sim_limit(n->tables.calls, ZN_CALLS_MAX);
    uint64_t call_bytes = n->tables.call_bytes ? n->tables.call_bytes : ZN_CALL_BYTES_MAX;
    uint64_t queue_bytes = n->tables.queue_bytes;
    if (queue < calls - calls / 4)
        queue = calls - calls / 4;
    if (queue_bytes < call_bytes - call_bytes / 4)
        queue_bytes = call_bytes - call_bytes / 4;
    /* Resends wait in the queue too, beyond the limit, but never more than the flight held. A
     * delivery refused at every sending is sent and yet never_sent. */
    if (p->inflight > inflight || p->queue_messages > queue + inflight)
        sim_fail(s, "%s: %" PRIu64 " queued and %" PRIu64 " in flight for %s", n->name,
                 p->queue_messages, p->inflight, p->name);
    if (n->tables.queue_bytes && p->queue_messages <= queue &&
        p->queue_bytes > queue_bytes + inflight * s->options.message_max)
        sim_fail(s, "%s: %" PRIu64 " bytes queued for %s", n->name, p->queue_bytes, p->name);
    if (p->sent < settled || p->sent < settled + p->inflight ||
        p->sent > settled + p->never_sent + p->inflight + p->queue_messages)
        sim_fail(s,
                 "%s: of %" PRIu64 " deliveries sent to %s %" PRIu64 " are settled, %" PRIu64
                 " in flight, %" PRIu64 " queued, %" PRIu64 " never sent",
                 n->name, p->sent, p->name, settled, p->inflight, p->queue_messages, p->never_sent);
}

/* Compares the counters of a process with the messages of the simulation. */
static void check_account(struct sim *s, int node, int peer, const struct zmqnet_peer_status *p)
{
    const struct sim_node *n = &s->nodes[node];
    if (s->impostors || sim_has_liar(s, node, peer))
        return;
    if (p->sent != n->left_n[peer])
        sim_fail(s,
                 "%s says that %" PRIu64 " deliveries were sent to %s, but %" PRIu64 " have left",
                 n->name, p->sent, p->name, n->left_n[peer]);
    if (!s->legacies && (p->acked > n->acked_n[peer] || p->refused > n->refused_n[peer]))
        sim_fail(s,
                 "%s counts %" PRIu64 " deliveries acked and %" PRIu64
                 " refused by %s, but got %" PRIu64 " and %" PRIu64,
                 n->name, p->acked, p->refused, p->name, n->acked_n[peer], n->refused_n[peer]);
    bool over = sim_clock(s, node) > late_from_us(s, node, n->open_until_us);
    if (over && p->queue_messages + p->inflight > 0)
        sim_fail(s, "%s still holds deliveries for %s, though all that it does is over", n->name,
                 p->name);
}

void sim_check_node(struct sim *s, int node)
{
    const zmqnet_status *view = sim_look(s, node);
    for (size_t p = 0; p < view->peers_n; p++) {
        if (!*view->peers[p].name)
            continue;
        check_peer_view(s, node, &view->peers[p]);
        check_account(s, node, (int)p, &view->peers[p]);
    }
    sim_check_views(s, node, view);
}

/* All calls had time to end: nothing may be open. */
void sim_check_end(struct sim *s)
{
    for (uint64_t t = 1; t <= s->calls_n && !s->failed; t++) {
        const struct sim_call *c = &s->calls[t];
        if (c->begun && !c->forgotten && c->done_n != 1)
            sim_fail(s, "call %" PRIu64 " completed %" PRIu32 " times", t, c->done_n);
    }
    for (int i = 0; i < s->nodes_n && !s->failed; i++) {
        const struct sim_node *n = &s->nodes[i];
        if (!n->mesh)
            continue;
        size_t unanswered = 0;
        for (const struct sim_pending *p = n->pending; p; p = p->next)
            unanswered++;
        if (zn_mesh_open_count(n->mesh) > unanswered)
            sim_fail(s, "%s still has %zu things open", n->name, zn_mesh_open_count(n->mesh));
        const zmqnet_status *view = sim_look(s, i);
        for (size_t p = 0; p < view->peers_n && !s->failed; p++)
            if (view->peers[p].queue_messages || view->peers[p].inflight)
                sim_fail(s, "%s still holds deliveries for %s", n->name, view->peers[p].name);
    }
}
