/* SPDX-License-Identifier: MIT */
/*
 * The handler of the program under test, in place of the model of carry.c. After each of its runs,
 * and whenever a sender has learned an outcome, the program says whether its state is right.
 */
#include "sim.h"

#include <assert.h>
#include <stdlib.h>

static void enter(const struct sim *s, int node)
{
    play_enter(s->nodes[node].name, s->now_us + s->nodes[node].began_us);
}

/* ---- is the state right? ---- */

static bool is_in_state(const struct sim_node *n, const struct sim_truth *t)
{
    return t->runs > 0 && (play_on_disk || t->incarnation_n == n->incarnation_n);
}

/* `heard`: the message that makes the check necessary; NULL: a start. */
static void check(struct sim *s, int node, const char *when, const struct sim_heard *heard)
{
    struct sim_node *n = &s->nodes[node];
    struct zmqnet_test_message *messages = calloc(s->heard_n + 1, sizeof *messages);
    size_t messages_n = 0;
    char text[PLAY_QUOTE_MAX];
    assert(messages);
    for (size_t i = 0; i < s->heard_n; i++) {
        const struct sim_heard *h = &s->heard[i];
        const struct sim_truth *t = &sim_ghost_of(s, h->id)->at[node];
        if (is_in_state(n, t))
            messages[messages_n++] =
                (struct zmqnet_test_message){zn_blob_data(h->body), zn_blob_bytes(h->body),
                                             t->told ? t->told : ZMQNET_OUTCOME_UNKNOWN};
    }
    enter(s, node);
    const char *wrong =
        play_program->check ? play_program->check(n->program, messages, messages_n) : NULL;
    play_leave();
    if (wrong && heard)
        sim_fail(s, "message %zu %s: %s %s: %s", (size_t)(heard - s->heard) + 1,
                 play_quote(text, zn_blob_data(heard->body), zn_blob_bytes(heard->body), 0),
                 n->name, when, wrong);
    else if (wrong)
        sim_fail(s, "%s %s: %s", n->name, when, wrong);
    free(messages);
}

/* ---- a process ---- */

void sim_program_begin(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    n->handler.kind = SIM_HANDLER_LATER; /* the rules expect no answer in time */
    n->began_us = zmqnet_test_random(UINT32_MAX) * ZN_SECOND;
    enter(s, node);
    n->program = play_program->open();
    play_leave();
    check(s, node, "has started", NULL);
}

void sim_program_end(struct sim *s, int node)
{
    enter(s, node);
    play_program->close(s->nodes[node].program);
    play_leave();
    s->nodes[node].program = NULL;
}

void sim_program_free(struct sim *s)
{
    for (int i = 0; i < s->replicas_n && play_program; i++)
        play_lose_data_dir(s->nodes[i].name);
    for (size_t i = 0; i < s->heard_n; i++)
        zn_blob_drop(&s->heard[i].body);
    free(s->heard);
}

/* ---- a message ---- */

static struct sim *playing; /* while a handler runs */

const char *zmqnet_node_name(const zmqnet_node *node)
{
    return ((const struct sim_node *)(const void *)node)->name;
}

int zmqnet_answer(zmqnet_node *node, uint64_t token, int code, const void *reply,
                  size_t reply_bytes)
{
    struct sim_node *n = (struct sim_node *)(void *)node;
    if (code < 0 || code > ZMQNET_CODE_MAX)
        return ZMQNET_EINVAL;
    if (reply_bytes > playing->options.message_max)
        return ZMQNET_ETOOBIG;
    struct sim_pending *p = sim_pending_take(n, token);
    if (!p)
        return 0;
    sim_ghost_answered(playing, n->self, p->id, code);
    struct sim_item *item = sim_inbox_append(&n->soon, ZN_EV_ANSWER);
    item->token = token;
    item->code = code;
    int rc = zn_blob_copy(reply, reply_bytes, &item->body);
    assert(rc == 0);
    free(p);
    return 0;
}

static struct sim_heard *hear(struct sim *s, const struct zmqnet_message *m)
{
    for (size_t i = 0; i < s->heard_n; i++)
        if (s->heard[i].id.origin == m->id.origin && s->heard[i].id.seq == m->id.seq)
            return &s->heard[i];
    s->heard = play_grow(s->heard, s->heard_n, sizeof *s->heard);
    s->heard[s->heard_n].id = m->id;
    int rc = zn_blob_copy(m->body, m->body_bytes, &s->heard[s->heard_n].body);
    assert(rc == 0);
    return &s->heard[s->heard_n++];
}

void sim_program_handle(struct sim *s, int node, const struct zn_action *a)
{
    struct sim_node *n = &s->nodes[node];
    const struct sim_heard *heard = hear(s, &a->message);
    size_t number = (size_t)(heard - s->heard) + 1, bytes = zn_blob_bytes(heard->body);
    char text[PLAY_QUOTE_MAX];
    struct zmqnet_message message = a->message;
    message.body_bytes = bytes;
    sim_pend(n, a);
    playing = s;
    enter(s, node);
    message.body = play_give("message", number, zn_blob_data(heard->body), bytes);
    int code = play_program->handler((zmqnet_node *)(void *)n, &message, n->program);
    play_leave();
    sim_say(s, "%s runs message %zu %s: %d", n->name, number,
            play_quote(text, zn_blob_data(heard->body), bytes, 0), code);
    if (code != ZMQNET_LATER)
        (void)!zmqnet_answer((zmqnet_node *)(void *)n, a->message.token,
                             code < 0 || code > ZMQNET_CODE_MAX ? 1 : code, NULL, 0);
    check(s, node, "has run it", heard);
}

/* A refusal does not prove that no earlier run has done something. */
static enum zmqnet_outcome outcome_of(const struct zmqnet_delivery *d)
{
    if (d->outcome == ZMQNET_OUTCOME_REFUSED &&
        (d->cause == ZMQNET_CAUSE_EARLIER || d->code == ZMQNET_CODE_MAYBE_DONE))
        return ZMQNET_OUTCOME_UNKNOWN;
    return d->outcome == ZMQNET_OUTCOME_SELF ? ZMQNET_OUTCOME_ACKED : d->outcome;
}

void sim_program_done(struct sim *s, const zmqnet_receipt *receipt)
{
    for (size_t i = 0; i < s->heard_n; i++) {
        const struct sim_heard *h = &s->heard[i];
        if (h->id.origin != receipt->id.origin || h->id.seq != receipt->id.seq)
            continue;
        for (size_t d = 0; d < receipt->deliveries_n; d++) {
            int node = sim_find(s, receipt->deliveries[d].name);
            struct sim_truth *t = &sim_ghost_of(s, h->id)->at[node];
            t->told = outcome_of(&receipt->deliveries[d]);
            if (s->nodes[node].program && is_in_state(&s->nodes[node], t))
                check(s, node, "is in a receipt of it", h);
        }
    }
}
