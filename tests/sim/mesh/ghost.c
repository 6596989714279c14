/* SPDX-License-Identifier: MIT */
/*
 * The ghost records, for each request id, which process sent the request where, which handlers ran,
 * and the answers. Each message and each run of a handler is checked at once: all copies of a
 * request agree, a request leaves for a single incarnation and a single coordinator, a handler runs
 * once, and an answer in time counts. invariants.c compares the receipts with these records.
 */
#include "sim.h"

#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "mesh/core/limits.h"

struct sim_ghost *sim_ghost_of(struct sim *s, struct zmqnet_id id)
{
    size_t bucket = (size_t)((id.origin ^ id.seq * 0x9e3779b97f4a7c15ull) % SIM_GHOST_BUCKETS);
    for (struct sim_ghost *g = s->ghosts[bucket]; g; g = g->next)
        if (g->id.origin == id.origin && g->id.seq == id.seq)
            return g;
    struct sim_ghost *g = calloc(1, sizeof *g);
    if (!g)
        abort();
    g->id = id;
    g->next = s->ghosts[bucket];
    s->ghosts[bucket] = g;
    return g;
}

void sim_ghost_free(struct sim *s)
{
    for (size_t b = 0; b < SIM_GHOST_BUCKETS; b++)
        for (struct sim_ghost *g; (g = s->ghosts[b]); free(g)) {
            s->ghosts[b] = g->next;
            for (struct sim_asker *k; (k = g->askers); free(k))
                g->askers = k->next;
        }
}

struct sim_asker *sim_asker_find(const struct sim *s, const struct sim_ghost *g, int node)
{
    for (struct sim_asker *k = g->askers; k; k = k->next)
        if (k->node == node && k->incarnation_n == s->nodes[node].incarnation_n)
            return k;
    return NULL;
}

static struct sim_asker *asker_of(struct sim *s, struct sim_ghost *g, int node)
{
    struct sim_asker *k = sim_asker_find(s, g, node);
    if (k)
        return k;
    k = calloc(1, sizeof *k);
    if (!k)
        abort();
    k->node = node;
    k->incarnation_n = s->nodes[node].incarnation_n;
    k->next = g->askers;
    g->askers = k;
    return k;
}

/* Messages of any content may come under these ids. */
static bool is_of_liar(const struct sim *s, uint64_t origin)
{
    for (size_t i = 0; s->liars != 0 && i < s->incarnations_n; i++)
        if (s->incarnations[i].incarnation == origin)
            return sim_is_liar(s, s->incarnations[i].node);
    return false;
}

bool sim_has_ghost(const struct sim *s, struct zmqnet_id id)
{
    return !s->impostors && id.origin != 0 && id.seq != 0 && /* posts.c sees to posted messages */
           !is_of_liar(s, id.origin);
}

/* FNV-1a */
static uint64_t hash(const void *data, size_t n)
{
    uint64_t h = 0xcbf29ce484222325u;
    for (size_t i = 0; i < n; i++)
        h = (h ^ ((const uint8_t *)data)[i]) * 0x100000001b3u;
    return h;
}

static uint64_t what_it_says(const struct zn_msg *msg)
{
    uint64_t says = hash(zn_blob_data(msg->body), zn_blob_bytes(msg->body));
    if (msg->kind == ZN_SUBMIT)
        says ^= (uint64_t)msg->quorum;
    return says | 1;
}

/* All SUBMITs of a request have the same target. Or the target is each time the coordinator itself:
 * the client then asks any replica, and after ECLOSED another. */
static bool target_agrees(const struct sim *s, struct sim_ghost *g, int coordinator,
                          const struct zn_msg *msg)
{
    uint64_t target = hash(msg->target, strlen(msg->target)) | 1;
    g->target_changed |= g->target && target != g->target;
    g->target_elsewhere |= strcmp(msg->target, s->nodes[coordinator].name) != 0;
    g->target = target;
    return !g->target_changed || !g->target_elsewhere;
}

/* All copies on the way agree. A copy refused by the connection does not count. */
static void check_copy(struct sim *s, struct sim_ghost *g, int peer, const struct zn_msg *msg)
{
    char text[128];
    uint64_t says = what_it_says(msg);
    int kind = msg->kind == ZN_SUBMIT; /* REQUESTs have fewer fields */
    bool known = g->says[0] || g->says[1];
    if ((g->says[kind] && says != g->says[kind]) || (known && msg->idempotent != g->idempotent) ||
        (msg->kind == ZN_SUBMIT && !target_agrees(s, g, peer, msg)))
        sim_fail(s, "a copy of %s does not say the same as the one before",
                 sim_id_text(s, msg->id, text, sizeof text));
    g->says[kind] = says;
    g->idempotent = msg->idempotent;
}

/* A client may ask any coordinator, but sends a request that is not idempotent to a single one. */
static void check_one_coordinator(struct sim *s, const struct sim_asker *k, int peer,
                                  const struct zn_msg *msg)
{
    char text[128];
    for (int p = 0; p < s->replicas_n && msg->kind == ZN_SUBMIT && !msg->idempotent; p++)
        if (p != peer && k->to_incarnation_n[p] != 0 && !sim_is_liar(s, p))
            sim_fail(s, "%s leaves for %s, but has left for %s before",
                     sim_id_text(s, msg->id, text, sizeof text), s->nodes[peer].name,
                     s->nodes[p].name);
}

void sim_ghost_left(struct sim *s, int node, int peer, uint32_t incarnation_n,
                    const struct zn_msg *msg)
{
    char text[128];
    if (!sim_has_ghost(s, msg->id))
        return;
    struct sim_ghost *g = sim_ghost_of(s, msg->id);
    struct sim_asker *k = asker_of(s, g, node);
    if (msg->kind != ZN_STATUS)
        check_copy(s, g, peer, msg);
    check_one_coordinator(s, k, peer, msg);
    g->coordinators |= msg->kind == ZN_SUBMIT ? 1ull << peer : 0;
    int self = s->nodes[node].self;
    if (self >= 0 && g->at[self].refused && !g->at[self].acked)
        sim_fail(s, "%s leaves for %s, but its coordinator has refused it",
                 sim_id_text(s, msg->id, text, sizeof text), s->nodes[peer].name);
    if (k->to_incarnation_n[peer] == 0) {
        if (k->until_us == 0) /* the last millisecond may be shorter */
            k->until_us = sim_clock(s, node) + (msg->budget_ms - 1) * ZN_MS;
        k->to_incarnation_n[peer] = incarnation_n;
        s->nodes[node].left_n[peer]++;
        k->repeated &= ~(1ull << peer);
        return;
    }
    k->repeated |= 1ull << peer;
    if (k->to_incarnation_n[peer] != incarnation_n && !msg->idempotent && msg->kind != ZN_STATUS &&
        !sim_has_liar(s, node, peer)) {
        sim_fail(s, "%s leaves for a second incarnation of %s",
                 sim_id_text(s, msg->id, text, sizeof text), s->nodes[peer].name);
    }
}

bool sim_ghost_heard(struct sim *s, int node, int peer, const struct zn_msg *msg)
{
    struct sim_node *n = &s->nodes[node];
    bool answers = msg->code >= 0 || (n->self < 0 && msg->deliveries_n > 0);
    if (!sim_has_ghost(s, msg->id) || msg->kind != ZN_REPLY || !answers)
        return false;
    struct sim_asker *k = sim_asker_find(s, sim_ghost_of(s, msg->id), node);
    if (!k)
        return false;
    bool acks = msg->code == 0 || n->self < 0; /* a client waits only for a receipt */
    bool first = !((k->acked | k->refused) >> peer & 1);
    /* A client takes a single answer, and may have left this replica for another one. */
    bool counts = n->self >= 0 ||
                  (k->acked == 0 &&
                   (msg->deliveries_n != 1 || msg->deliveries[0].code < ZMQNET_CODE_MAYBE_DONE));
    (acks ? n->acked_n : n->refused_n)[peer] += first;
    *(acks ? &k->acked : &k->refused) |= 1ull << peer;
    return first && counts && !sim_has_liar(s, node, peer) && sim_clock(s, node) < k->until_us;
}

/* The flight has never been full. */
static bool forgets_nothing(const struct sim_node *n)
{
    return !n->tables.served_bytes && n->asked_n < sim_limit(n->tables.served, ZN_SERVED_MAX);
}

/* Excused: a full table has given up the call, or a second copy for an earlier incarnation was
 * refused before. */
void sim_ghost_late(struct sim *s, int node, int peer, const struct zn_msg *msg)
{
    const struct sim_node *n = &s->nodes[node], *p = &s->nodes[peer];
    char text[128];
    if (s->kept_n == 0 && n->begun_n < sim_limit(n->tables.calls, ZN_CALLS_MAX) && !n->ending &&
        forgets_nothing(p))
        sim_fail(s, "%s: the answer of %s comes in time, but %s counts it late",
                 sim_id_text(s, msg->id, text, sizeof text), p->name, n->name);
}

void sim_ghost_asked(struct sim *s, int node, const struct zn_msg *msg)
{
    struct sim_node *n = &s->nodes[node];
    uint64_t ms = msg->budget_ms ? msg->budget_ms : ZMQNET_TIMEOUT_MS;
    uint64_t until_us = sim_clock(s, node) + ms * ZN_MS;
    n->asked_n += msg->kind == ZN_REQUEST || msg->kind == ZN_SUBMIT || msg->kind == ZN_LEGACY;
    n->begun_n += msg->kind == ZN_SUBMIT || msg->kind == ZN_LEGACY;
    if ((msg->kind == ZN_SUBMIT || msg->kind == ZN_LEGACY) && n->open_until_us < until_us)
        n->open_until_us = until_us;
}

/* The request counts as never sent to this incarnation of the peer, which must not have run the
 * request. A peer that ends never will; if the peers files differ, another coordinator may ask the
 * peer. */
void sim_ghost_undone(struct sim *s, int node, int peer, const struct zn_msg *msg)
{
    char text[128];
    if (!sim_has_ghost(s, msg->id) || sim_has_liar(s, node, peer))
        return;
    struct sim_ghost *g = sim_ghost_of(s, msg->id);
    struct sim_asker *k = asker_of(s, g, node);
    struct sim_truth *t = &g->at[peer];
    if (msg->code == ZMQNET_ECLOSED)
        t->turned_away_n = k->to_incarnation_n[peer];
    if (t->runs_in_incarnation > 0 && t->incarnation_n == k->to_incarnation_n[peer])
        sim_fail(s, "%s ran %s, and then said that it had not", s->nodes[peer].name,
                 sim_id_text(s, msg->id, text, sizeof text));
    k->to_incarnation_n[peer] = 0;
    s->nodes[node].left_n[peer]--;
}

/* Is this the first copy of a request to this incarnation of a process? A process reads nothing
 * more from a connection that the process has closed, because the peer was silent. */
static bool is_unheard(struct sim *s, const struct sim_frame *f)
{
    struct zn_msg msg;
    const struct sim_end *e = sim_end_find(s, f->connection);
    if (!e || e->closed || e->incarnation_n != s->nodes[f->to].incarnation_n || !f->bytes ||
        zn_wire_read(s->checker, f->bytes->data, f->bytes->bytes, &msg) != ZN_REFUSED_NOT)
        return false;
    bool asks = msg.kind == ZN_REQUEST || (msg.kind == ZN_SUBMIT && msg.target[0] == '\0');
    const struct sim_ghost *g = asks && sim_has_ghost(s, msg.id) ? sim_ghost_of(s, msg.id) : NULL;
    const struct sim_asker *k = g ? sim_asker_find(s, g, f->from) : NULL;
    bool unheard = k && !(k->repeated >> f->to & 1) && g->at[f->to].runs == 0;
    zn_blob_drop(&msg.body);
    return unheard;
}

/* A process shuts down when all others know, unless one of them does not answer for too long. */
void sim_ghost_ended(struct sim *s, int node)
{
    const struct sim_node *n = &s->nodes[node];
    if (!sim_is_whole(s) || s->now_us >= n->exit_us ||
        s->now_us >= n->ending_us + ZN_SHUTDOWN_ACK_US)
        return;
    for (size_t i = 0; i < s->queue.n; i++) {
        const struct sim_frame *f = ((const struct sim_due *)s->queue.at[i].event)->frame;
        if (f && f->to == node && !sim_has_liar(s, node, f->from) && is_unheard(s, f))
            sim_fail(s, "%s ends while a request of %s is on the way", n->name,
                     s->nodes[f->from].name);
    }
}

/* A low watermark covers only finished ids. */
void sim_ghost_too_old(struct sim *s, int node, int peer, const struct zn_msg *msg)
{
    const struct sim_node *p = &s->nodes[peer];
    char text[128];
    if (sim_has_ghost(s, msg->id) && forgets_nothing(p) && !sim_has_liar(s, node, peer))
        sim_fail(s, "%s is under way at %s, but %s calls it too old",
                 sim_id_text(s, msg->id, text, sizeof text), s->nodes[node].name, p->name);
}

void sim_ghost_ran(struct sim *s, int node, struct zmqnet_id id)
{
    if (!sim_has_ghost(s, id) || sim_is_liar(s, node))
        return;
    const struct sim_node *n = &s->nodes[node];
    struct sim_ghost *g = sim_ghost_of(s, id);
    struct sim_truth *t = &g->at[n->self];
    char text[128];
    sim_id_text(s, id, text, sizeof text);
    if (t->incarnation_n != n->incarnation_n)
        t->runs_in_incarnation = 0;
    t->incarnation_n = n->incarnation_n;
    t->runs++;
    t->runs_in_incarnation++;
    bool may_duplicate = g->idempotent || (g->coordinators & s->liars) != 0;
    if (t->runs_in_incarnation > 1 && (n->mesh || !may_duplicate))
        sim_fail(s, "%s ran %s twice in one incarnation", n->name, text);
    else if (t->runs > 1 && !may_duplicate)
        sim_fail(s, "%s ran %s in two incarnations", n->name, text);
    else if (t->turned_away_n == n->incarnation_n)
        sim_fail(s, "%s ran %s after it had turned it away", n->name, text);
    else if (t->never)
        sim_fail(s, "%s ran %s, of which a receipt had said that nothing was done", n->name, text);
}

void sim_ghost_answered(struct sim *s, int node, struct zmqnet_id id, int code)
{
    if (!sim_has_ghost(s, id))
        return;
    struct sim_truth *t = &sim_ghost_of(s, id)->at[s->nodes[node].self];
    if (code == ZMQNET_CODE_TRY_ANOTHER || code == ZMQNET_CODE_MAYBE_DONE)
        t->runs_in_incarnation = 0; /* a retry runs again */
    if (code == 0 && !t->acked)
        t->acked_us = s->now_us;
    if (code == 0)
        t->acked_incarnation_n = s->nodes[node].incarnation_n;
    t->maybe_done |= code == ZMQNET_CODE_MAYBE_DONE;
    t->acked |= code == 0;
    t->refused |= code != 0;
    if (code != 0)
        t->code = code;
}
