/* SPDX-License-Identifier: MIT */
/*
 * The processes of a simulation: start, stop and end; and the common time.
 */
#include "sim.h"

#include "base/id.h"
#include "base/units.h"
#include "mesh/wire/limits.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* In every random schedule. */
#define ENDED_CALLS_MIN 20
#define SUCCEEDED_CALLS_MIN 5

#define MESSAGE_MAX (1u << 20)
#define SETTLE_US (10 * ZN_SECOND)

const char *const sim_replica_names[SIM_REPLICAS_MAX] = {
    "alpha", "bravo", "charlie", "delta", "echo", "foxtrot", "golf", "hotel", "india", "r10",
    "r11",   "r12",   "r13",     "r14",   "r15",  "r16",     "r17",  "r18",   "r19",   "r20",
    "r21",   "r22",   "r23",     "r24",   "r25",  "r26",     "r27",  "r28",   "r29",   "r30",
    "r31",   "r32",   "r33",     "r34",   "r35",  "r36",     "r37",  "r38",   "r39",   "r40",
    "r41",   "r42",   "r43",     "r44",   "r45",  "r46",     "r47",  "r48",   "r49",   "r50",
    "r51",   "r52",   "r53",     "r54",   "r55",  "r56",     "r57",  "r58",   "r59",   "r60",
};

void sim_at(struct sim *s, uint64_t at_us, const struct sim_due *due)
{
    struct sim_due *copy = malloc(sizeof *copy);
    assert(copy);
    *copy = *due;
    play_queue_put(&s->queue, at_us < s->now_us ? s->now_us : at_us, copy);
}

int sim_find(const struct sim *s, const char *name)
{
    for (int i = 0; i < s->nodes_n; i++)
        if (strcmp(s->nodes[i].name, name) == 0)
            return i;
    return -1;
}

uint64_t sim_clock(const struct sim *s, int node)
{
    const struct sim_node *n = &s->nodes[node];
    if (n->midway == SIM_MIDWAY_IN && !n->stopped)
        return n->midway_us;
    return (n->frozen ? n->frozen_us : s->now_us) - n->lost_us;
}

bool sim_has_mesh(const struct sim *s, int node) { return s->nodes[node].mesh != NULL; }

/* ---- processes ---- */

static struct sim_node *add_node(struct sim *s, const char *name, int self)
{
    assert(s->nodes_n < SIM_NODES_MAX);
    struct sim_node *n = &s->nodes[s->nodes_n++];
    snprintf(n->name, sizeof n->name, "%s", name);
    n->self = self;
    n->via = -1;
    n->tables = s->options.tables;
    n->file = zn_peers_ref(s->peers);
    sim_inbox_init(&n->inbox);
    sim_inbox_init(&n->soon);
    for (int p = 0; p < s->replicas_n; p++)
        n->where[p] = p;
    return n;
}

int sim_add_client(struct sim *s, const char *name, int via)
{
    struct sim_node *n = add_node(s, name, -1);
    n->via = via;
    return s->nodes_n - 1;
}

int sim_add_impostor(struct sim *s, const char *name, int self)
{
    s->impostors = true;
    add_node(s, name, self);
    return s->nodes_n - 1;
}

static int index_of(const struct sim_node *n, int replica)
{
    return replica < 0 ? -1 : zmqnet_peers_find(n->file, sim_replica_names[replica]);
}

static struct zn_mesh_config config_of(struct sim *s, const struct sim_node *n)
{
    const struct sim_tables *t = &n->tables;
    return (struct zn_mesh_config){
        .peers = n->file,
        .self = index_of(n, n->self),
        .via = index_of(n, n->via),
        .incarnation = n->incarnation,
        .secrets = {n->secret},
        .seed = n->incarnation + 1,
        .message_max = s->options.message_max,
        .calls_max = t->calls,
        .served_max = t->served,
        .origins_max = t->origins,
        .queue_messages_max = t->queue,
        .inflight_messages_max = t->inflight,
        .call_bytes_max = t->call_bytes,
        .served_bytes_max = t->served_bytes,
        .queue_bytes_max = t->queue_bytes,
    };
}

static void open_mesh(struct sim *s, struct sim_node *n)
{
    struct zn_mesh_config config = config_of(s, n);
    int rc = zn_mesh_open(&config, sim_clock(s, (int)(n - s->nodes)), &n->mesh);
    assert(rc == 0);
    n->out.at = calloc(zn_mesh_actions_max(n->mesh), sizeof *n->out.at);
    assert(n->out.at);
    sim_learn_slots(s, (int)(n - s->nodes));
}

void sim_start(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    if (n->alive)
        return;
    s->faults++;
    n->alive = true;
    n->turn_due = false;
    n->incarnation_n++;
    n->incarnation = zn_rand_u64(&s->rand) | 1;
    n->secret = n->self < 0 ? n->incarnation : 0;
    if (n->self < 0)
        n->incarnation = zn_id_proved(n->secret);
    n->started_us = n->resumed_us = n->changed_us = s->now_us;
    n->timer_us = UINT64_MAX;
    n->lost_us = n->open_until_us = n->asked_n = n->begun_n = 0;
    memset(n->left_n, 0, sizeof n->left_n);
    memset(n->acked_n, 0, sizeof n->acked_n);
    memset(n->refused_n, 0, sizeof n->refused_n);
    sim_incarnation_add(s, n->incarnation, node, n->incarnation_n);
    if (!n->next_legacy)
        open_mesh(s, n);
    s->legacies |= n->next_legacy;
    sim_turn_soon(s, node);
}

void sim_kill(struct sim *s, int node)
{
    s->faults++;
    if (s->nodes[node].alive)
        sim_die(s, node);
}

void sim_end(struct sim *s, int node, uint64_t grace_us)
{
    struct sim_node *n = &s->nodes[node];
    s->faults++;
    if (!n->alive || n->ending)
        return;
    if (!n->mesh) {
        sim_die(s, node);
        return;
    }
    n->ending = true;
    n->ending_us = s->now_us;
    n->exit_us = s->now_us + grace_us;
    sim_inbox_add(s, node, ZN_EV_DRAIN);
    sim_at(s, n->exit_us,
           &(struct sim_due){.what = SIM_EXIT, .node = node, .mark = n->incarnation_n});
}

void sim_stop(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    s->faults++;
    if (n->alive && !n->stopped) {
        n->before_us = n->changed_us;
        n->asleep_us = s->now_us;
    }
    n->changed_us = s->now_us;
    n->stopped = n->alive;
    if (n->midway != SIM_MIDWAY_IN)
        n->midway = SIM_MIDWAY_NOT;
}

void sim_pause(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    if (n->stopped)
        return;
    sim_stop(s, node);
    n->frozen = n->stopped;
    n->frozen_us = s->now_us;
}

void sim_slow(struct sim *s, int node, uint64_t gap_us)
{
    struct sim_node *n = &s->nodes[node];
    if (n->gap_us == gap_us)
        return;
    s->faults++;
    n->gap_us = gap_us;
    n->before_us = n->changed_us = n->resumed_us = s->now_us;
    n->turn_due = false; /* the new turn has another time */
    sim_turn_soon(s, node);
}

void sim_continue(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    s->faults++;
    if (!n->stopped) {
        n->midway = SIM_MIDWAY_NOT;
        return;
    }
    if (n->frozen)
        n->lost_us += s->now_us - n->frozen_us;
    n->timer_us = UINT64_MAX; /* the armed timer had another time */
    n->stopped = n->frozen = n->turn_due = false;
    n->resumed_us = n->changed_us = n->woke_us = s->now_us;
    sim_turn_soon(s, node);
    sim_network_continued(s, node);
}

uint64_t sim_ask(struct sim *s, int node, struct zn_call_spec spec, const char *body, size_t n)
{
    struct sim_item *item;
    if (!sim_has_mesh(s, node))
        return 0;
    spec.tag = ++s->calls_n;
    s->calls = play_grow(s->calls, (size_t)s->calls_n, sizeof *s->calls);
    if (spec.timeout_us > s->timeout_max_us)
        s->timeout_max_us = spec.timeout_us;
    struct sim_call *c = &s->calls[spec.tag];
    *c = (struct sim_call){
        .spec = spec, .node = node, .incarnation_n = s->nodes[node].incarnation_n};
    c->large = n > ZN_LONG_BYTES;
    item = sim_inbox_add(s, node, ZN_EV_CALL);
    item->call = spec;
    int rc = zn_blob_copy(body, n, &item->call.body);
    assert(rc == 0);
    return spec.tag;
}

/* ---- time ---- */

/* A slow process has the turn later, and does not look at the timer before. */
static void timer_is_due(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    if (n->gap_us && s->now_us < n->turn_us + n->gap_us)
        sim_turn_soon(s, node);
    else
        sim_turn(s, node);
}

static void due_now(struct sim *s, const struct sim_due *due)
{
    struct sim_node *n = &s->nodes[due->node];
    bool runs = n->alive && !n->stopped;
    switch (due->what) {
    case SIM_TURN:
        if (runs && due->mark == n->incarnation_n && n->turn_due)
            sim_turn(s, due->node);
        return;
    case SIM_TIMER:
        if (runs && due->mark == n->timer_mark)
            timer_is_due(s, due->node);
        return;
    case SIM_SOON: sim_ghost_soon(s, due->token); return;
    case SIM_POSTED: sim_post_soon(s, due->token); return;
    case SIM_DEADLINE: sim_ghost_deadline(s, due->token); return;
    case SIM_EXIT:
        if (n->alive && due->mark == n->incarnation_n)
            sim_turn_soon(s, due->node);
        return;
    case SIM_ANSWER: sim_handler_due(s, due); return;
    default: sim_network_due(s, due);
    }
}

static bool advance(struct sim *s, uint64_t until_us)
{
    if (s->failed || s->queue.n == 0 || s->queue.at[0].at_us > until_us)
        return false;
    assert(s->queue.at[0].at_us >= s->now_us);
    s->now_us = s->queue.at[0].at_us;
    struct sim_due *due = play_queue_take(&s->queue);
    due_now(s, due);
    free(due);
    return true;
}

void sim_run(struct sim *s, uint64_t until_us)
{
    while (advance(s, until_us)) {
    }
    if (s->now_us < until_us)
        s->now_us = until_us;
}

bool sim_idle(const struct sim *s)
{
    for (uint64_t t = 1; t <= s->calls_n; t++)
        if (!s->calls[t].done_n && !s->calls[t].forgotten)
            return false;
    return true;
}

bool sim_run_idle(struct sim *s, uint64_t until_us)
{
    while (!sim_idle(s))
        if (!advance(s, until_us))
            return false;
    return true;
}

static bool settled(struct sim *s)
{
    for (int i = 0; i < s->nodes_n; i++) {
        if (!sim_has_mesh(s, i))
            continue;
        const zmqnet_status *view = sim_look(s, i);
        for (size_t p = 0; p < view->peers_n; p++)
            if (view->peers[p].state == ZMQNET_STATE_CONNECTING)
                return false;
    }
    return true;
}

/* Without a trace: the beginning of a mesh has a transcript of its own. */
void sim_settle(struct sim *s)
{
    FILE *out = s->out;
    s->out = NULL;
    uint64_t until_us = s->now_us + SETTLE_US;
    do {
        if (!advance(s, until_us))
            break;
    } while (!settled(s));
    s->out = out;
    s->start_us = s->now_us;
}

/* ---- the whole ---- */

static struct sim *new_sim(FILE *trace)
{
    struct sim *s = calloc(1, sizeof *s);
    assert(s);
    s->out = trace;
    return s;
}

static void free_sim(struct sim *s)
{
    sim_close(s);
    free(s);
}

static const char *failure(const struct sim *s) { return s->failed ? s->failure : NULL; }

void sim_open(struct sim *s, const struct sim_options *options, FILE *out)
{
    memset(s, 0, sizeof *s);
    s->options = *options;
    s->out = out;
    s->replicas_n = options->replicas_n;
    s->now_us = ZN_SECOND;
    s->delay_min_us = s->delay_max_us = 500;
    if (!s->options.message_max)
        s->options.message_max = MESSAGE_MAX;
    zn_rand_seed(&s->rand, options->seed);
    s->peers = sim_file_make(s, 0, SIM_PORT);
    s->peers_other = sim_file_make(s, 0, SIM_PORT + 1000);
    int rc = zn_decoder_new(s->options.message_max, &s->decoder);
    assert(rc == 0);
    rc = zn_decoder_new(s->options.message_max, &s->checker);
    assert(rc == 0);
    for (int i = 0; i < s->replicas_n; i++) {
        struct sim_node *n = add_node(s, sim_replica_names[i], i);
        if (options->other_file >> i & 1) {
            zn_peers_drop(&n->file);
            n->file = zn_peers_ref(s->peers_other);
        }
        n->next_legacy = options->legacy >> i & 1;
    }
    for (int i = 0; i < s->replicas_n; i++)
        if (!(options->down >> i & 1))
            sim_start(s, i);
}

void sim_close(struct sim *s)
{
    s->out = NULL;
    for (int i = 0; i < s->nodes_n; i++)
        if (s->nodes[i].alive)
            sim_die(s, i);
    for (int i = 0; i < s->nodes_n; i++)
        zn_peers_drop(&s->nodes[i].file);
    while (s->queue.n > 0) {
        struct sim_due *due = play_queue_take(&s->queue);
        if (due->frame)
            sim_frame_free(due->frame);
        free(due);
    }
    free(s->queue.at);
    sim_ghost_free(s);
    free(s->calls);
    free(s->posts);
    for (size_t i = 0; i < SIM_KEPT_MAX; i++)
        zn_blob_drop(&s->kept[i].bytes);
    free(s->decoder);
    free(s->checker);
    zn_peers_drop(&s->peers);
    zn_peers_drop(&s->peers_other);
}

static const char *lack_of_progress(const struct sim *s)
{
    uint64_t ended_n = 0, succeeded_n = 0;
    for (uint64_t tag = 1; tag <= s->calls_n; tag++) {
        ended_n += s->calls[tag].done_n > 0;
        succeeded_n += s->calls[tag].done_n > 0 && s->calls[tag].status == 0;
    }
    if (ended_n < ENDED_CALLS_MIN)
        return "too little progress: hardly any calls have ended";
    if (succeeded_n < SUCCEEDED_CALLS_MIN)
        return "too little progress: hardly any calls have succeeded";
    return NULL;
}

const struct play_simulator sim_simulator = {
    .open = new_sim,
    .close = free_sim,
    .obey = sim_obey,
    .failure = failure,
    .lack_of_progress = lack_of_progress,
    .schedule = sim_schedule,
    .has_hours = true,
};
