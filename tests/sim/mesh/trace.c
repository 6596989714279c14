/* SPDX-License-Identifier: MIT */
/*
 * The text of a run: a line for each event, with the virtual time since the cluster was settled.
 * What several processes do at the same time is one line. A message is shown when sent, with a mark
 * if the message will not arrive.
 *
 * Incarnations are random numbers, so the trace shows NAME.N, the Nth incarnation of the process,
 * and a request id as NAME.N-SEQ. There are too many pings and HELLOs, so they are left out unless
 * asked for, and so is the answer of a handler that acks without a text.
 */
#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "mesh/core/internal.h"
#include "sim.h"

const char *const sim_kind_names[ZN_KINDS] = {
    [ZN_LEGACY] = "LEGACY", [ZN_HELLO] = "HELLO",         [ZN_PING] = "PING",
    [ZN_PONG] = "PONG",     [ZN_REQUEST] = "REQUEST",     [ZN_SUBMIT] = "SUBMIT",
    [ZN_REPLY] = "REPLY",   [ZN_STATUS] = "STATUS",       [ZN_BYE] = "BYE",
    [ZN_PART] = "PART",     [ZN_LONG_POLL] = "LONG_POLL", [ZN_CLUSTER] = "CLUSTER",
};

const char *const sim_handler_does[] = {
    [SIM_HANDLER_ACK] = "acks",
    [SIM_HANDLER_REFUSE] = "refuses",
    [SIM_HANDLER_LATER] = "answers later",
    [SIM_HANDLER_NEVER] = "never answers",
};

#define TEXT_SHOWN 40

/* ---- names ---- */

int sim_kind_find(const char *name)
{
    for (int k = 0; k < ZN_KINDS; k++)
        if (strcmp(sim_kind_names[k], name) == 0)
            return k;
    return -1;
}

void sim_incarnation_add(struct sim *s, uint64_t incarnation, int node, uint32_t n)
{
    assert(s->incarnations_n < SIM_INCARNATIONS_MAX);
    s->incarnations[s->incarnations_n].incarnation = incarnation;
    s->incarnations[s->incarnations_n].node = node;
    s->incarnations[s->incarnations_n].n = n;
    s->incarnations_n++;
}

const char *sim_incarnation_text(const struct sim *s, uint64_t incarnation, char *out, size_t n)
{
    for (size_t i = 0; i < s->incarnations_n; i++)
        if (s->incarnations[i].incarnation == incarnation) {
            snprintf(out, n, "%s.%" PRIu32, s->nodes[s->incarnations[i].node].name,
                     s->incarnations[i].n);
            return out;
        }
    if (s->legacies) /* has no incarnation: the mesh invents a number for each connection */
        snprintf(out, n, "legacy");
    else
        snprintf(out, n, "%" PRIx64, incarnation);
    return out;
}

uint64_t sim_incarnation_of(const struct sim *s, int node, uint32_t n)
{
    for (size_t i = 0; i < s->incarnations_n; i++)
        if (s->incarnations[i].node == node && s->incarnations[i].n == n)
            return s->incarnations[i].incarnation;
    return 0;
}

const char *sim_id_text(const struct sim *s, struct zmqnet_id id, char *out, size_t n)
{
    char incarnation[96];
    if (id.origin == 0)
        snprintf(out, n, "none");
    else
        snprintf(out, n, "%s-%" PRIu64,
                 sim_incarnation_text(s, id.origin, incarnation, sizeof incarnation), id.seq);
    return out;
}

/* ---- lines ---- */

static void say_time_at(const struct sim *s, uint64_t now_us)
{
    uint64_t us = now_us - s->start_us;
    fprintf(s->out, "%6" PRIu64 ".%03" PRIu64 "ms ", us / 1000, us % 1000);
}

void sim_say_shared(struct sim *s)
{
    struct sim_shared *l = &s->shared;
    if (l->who[0]) {
        say_time_at(s, l->us);
        fprintf(s->out, "%s %s %s%s\n", l->who, l->does, l->whom, l->what);
    }
    l->who[0] = '\0';
}

static void join(char *names, const char *name)
{
    size_t n = strlen(names);
    snprintf(names + n, SIM_TEXT_MAX - n, ", %s", name);
}

void sim_share(struct sim *s, const char *who, const char *does, const char *whom, const char *what)
{
    struct sim_shared *l = &s->shared;
    bool same =
        l->who[0] && l->us == s->now_us && strcmp(l->does, does) == 0 && strcmp(l->what, what) == 0;
    if (!s->out)
        return;
    if (same && strcmp(l->whom, whom) == 0) {
        join(l->who, who);
    } else if (same && strcmp(l->who, who) == 0) {
        join(l->whom, whom);
    } else {
        sim_say_shared(s);
        l->us = s->now_us;
        snprintf(l->who, sizeof l->who, "%s", who);
        snprintf(l->does, sizeof l->does, "%s", does);
        snprintf(l->whom, sizeof l->whom, "%s", whom);
        snprintf(l->what, sizeof l->what, "%s", what);
    }
}

static void say_time(struct sim *s)
{
    sim_say_shared(s);
    say_time_at(s, s->now_us);
}

void sim_say(struct sim *s, const char *format, ...)
{
    if (!s->out)
        return;
    va_list args;
    va_start(args, format);
    say_time(s);
    vfprintf(s->out, format, args);
    va_end(args);
    fputc('\n', s->out);
}

static void say_bytes(FILE *out, const char *head, const uint8_t *bytes, size_t n)
{
    if (!n)
        return;
    fprintf(out, "%s\"", head);
    for (size_t i = 0; i < n && i < TEXT_SHOWN; i++) {
        uint8_t c = bytes[i];
        fputc(c >= ' ' && c < 127 ? c : '.', out);
    }
    fputs(n > TEXT_SHOWN ? "...\"" : "\"", out);
    if (n > TEXT_SHOWN)
        fprintf(out, " (%zu bytes)", n);
}

static void say_blob(FILE *out, const char *head, const struct zn_blob *b)
{
    say_bytes(out, head, zn_blob_data(b), zn_blob_bytes(b));
}

/* ---- messages ---- */

static void say_incarnation(const struct sim *s, const struct zn_msg *msg)
{
    char text[96];
    if (msg->to_incarnation != 0)
        fprintf(s->out, " for=%s", sim_incarnation_text(s, msg->to_incarnation, text, sizeof text));
}

static void say_quorum(FILE *out, int32_t quorum)
{
    if (quorum == ZMQNET_QUORUM_ALL)
        fputs(" quorum=all", out);
    else if (quorum == ZMQNET_QUORUM_MAJORITY)
        fputs(" quorum=majority", out);
    else
        fprintf(out, " quorum=%" PRId32, quorum);
}

static void say_request(const struct sim *s, const struct zn_msg *msg)
{
    say_incarnation(s, msg);
    if (msg->kind == ZN_SUBMIT) {
        if (msg->target[0])
            fprintf(s->out, " target=%s", msg->target);
        else
            say_quorum(s->out, msg->quorum);
    }
    fprintf(s->out, " budget=%" PRIu32 "ms", msg->budget_ms);
    if (msg->low_watermark)
        fprintf(s->out, " low watermark=%" PRIu64, msg->low_watermark);
    if (msg->idempotent)
        fputs(" idempotent", s->out);
    if (msg->rerun)
        fprintf(s->out, " rerun=%" PRIu32, msg->rerun);
    say_blob(s->out, " ", msg->body);
}

static void say_code(FILE *out, int32_t code)
{
    if (code < 0)
        fprintf(out, " %s", zmqnet_error_name(code));
    else if (code > 0)
        fprintf(out, " refused=%" PRId32, code);
    else
        fputs(" ok", out);
}

static void say_reply(const struct sim *s, const struct zn_msg *msg)
{
    say_code(s->out, msg->code);
    say_incarnation(s, msg);
    if (msg->deliveries_n)
        fprintf(s->out, " have=%" PRIu32 "/%" PRIu32, msg->have, msg->need);
    for (size_t i = 0; i < msg->deliveries_n; i++)
        if (msg->deliveries[i].name)
            fprintf(s->out, " %s=%s", msg->deliveries[i].name,
                    zmqnet_outcome_name(msg->deliveries[i].outcome));
    if (msg->status)
        fprintf(s->out, " view of %s", msg->status->name);
    say_blob(s->out, " ", msg->body);
}

/* The owner of the secret, among the running processes. */
static const char *secret_owner(const struct sim *s, uint64_t secret)
{
    for (int i = 0; i < s->replicas_n; i++)
        for (int p = 0; p < s->replicas_n && sim_has_mesh(s, i); p++)
            if (s->nodes[i].mesh->peers[p].link.secret == secret)
                return s->nodes[i].name;
    return "?";
}

static void say_hello(const struct sim *s, const struct zn_msg *msg)
{
    char incarnation[96];
    fprintf(s->out, " %s", msg->sender[0] ? msg->sender : "(client)");
    if (msg->incarnation)
        fprintf(s->out, " incarnation=%s",
                sim_incarnation_text(s, msg->incarnation, incarnation, sizeof incarnation));
    if (msg->target[0])
        fprintf(s->out, " to=%s", msg->target);
    if (msg->kind == ZN_HELLO && msg->sender[0])
        fprintf(s->out, " number=%" PRIu64, msg->id.seq);
    if (msg->secret_heard)
        fprintf(s->out, " repeats=%s", secret_owner(s, msg->secret_heard));
    if (msg->code)
        fprintf(s->out, " (%s)", zmqnet_cause_text((enum zmqnet_cause)msg->code));
}

static bool hidden(const struct sim *s, const struct zn_msg *msg)
{
    if (!s->out)
        return true;
    if (msg->kind == ZN_PING || msg->kind == ZN_PONG)
        return !s->show_pings;
    return msg->kind == ZN_HELLO && !s->show_hellos && msg->code == 0;
}

void sim_say_msg(struct sim *s, const char *from, const char *to, const struct zn_msg *msg,
                 const char *fate)
{
    char id[128], *text = NULL;
    size_t bytes;
    if (hidden(s, msg))
        return;
    FILE *trace = s->out;
    s->out = open_memstream(&text, &bytes);
    assert(s->out);
    fprintf(s->out, " %s", sim_kind_names[msg->kind]);
    if (msg->id.origin)
        fprintf(s->out, " id=%s", sim_id_text(s, msg->id, id, sizeof id));
    switch (msg->kind) {
    case ZN_REQUEST:
    case ZN_SUBMIT: say_request(s, msg); break;
    case ZN_REPLY: say_reply(s, msg); break;
    case ZN_HELLO:
    case ZN_BYE:
    case ZN_PING:
    case ZN_PONG: say_hello(s, msg); break;
    default: say_blob(s->out, " ", msg->body);
    }
    fprintf(s->out, "%s%s", fate[0] ? "  " : "", fate);
    fclose(s->out);
    s->out = trace;
    sim_share(s, from, "->", to, text);
    free(text);
}

/* ---- completions ---- */

static void say_ms(FILE *out, uint64_t us)
{
    fprintf(out, "%" PRIu64 ".%03" PRIu64 "ms", us / 1000, us % 1000);
}

/* The counts of a receipt include the deliveries that succeeded. */
static void say_delivery(struct sim *s, const struct zmqnet_delivery *r)
{
    bool succeeded = r->outcome == ZMQNET_OUTCOME_ACKED || r->outcome == ZMQNET_OUTCOME_SELF;
    if (succeeded && !r->cause && !r->reply)
        return;
    fprintf(s->out, "%13s%-8s %s", "", r->name, zmqnet_outcome_name(r->outcome));
    if (r->outcome == ZMQNET_OUTCOME_ACKED || r->outcome == ZMQNET_OUTCOME_REFUSED) {
        fputc(' ', s->out);
        say_ms(s->out, r->rtt_us);
    }
    if (r->code)
        fprintf(s->out, " code=%" PRId32, r->code);
    if (r->cause)
        fprintf(s->out, " (%s)", zmqnet_cause_text(r->cause));
    say_bytes(s->out, " ", r->reply, r->reply_bytes);
    fputc('\n', s->out);
}

void sim_say_done(struct sim *s, int node, const struct zn_action *a)
{
    const zmqnet_receipt *d = &a->done;
    const struct sim_call *c = &s->calls[a->tag];
    char id[128];
    if (!s->out)
        return;
    say_time(s);
    fprintf(s->out, "%s done call=%" PRIu64 " %s", s->nodes[node].name, a->tag,
            zmqnet_error_name(d->status));
    fprintf(s->out, " %" PRIu32 " of %" PRIu32 ", need %" PRIu32 ", in ", d->have, d->of, d->need);
    say_ms(s->out, sim_clock(s, node) - (c->deadline_us - c->stretch_us - c->spec.timeout_us));
    fprintf(s->out, " attempts=%" PRIu32 " id=%s", d->attempts,
            sim_id_text(s, d->id, id, sizeof id));
    if (a->peer >= 0 && a->peer != s->nodes[node].self)
        fprintf(s->out, " via=%s", s->nodes[a->peer].name);
    if (d->cause)
        fprintf(s->out, " (%s)", zmqnet_cause_text(d->cause));
    fputc('\n', s->out);
    for (size_t i = 0; i < d->deliveries_n; i++)
        say_delivery(s, &d->deliveries[i]);
    if (a->status_view)
        sim_say_status(s, a->status_view);
}

/* ---- status reports ---- */

void sim_say_status(struct sim *s, const zmqnet_status *status)
{
    if (!s->out)
        return;
    for (size_t i = 0; i < status->peers_n; i++) {
        const struct zmqnet_peer_status *p = &status->peers[i];
        if (!*p->name || p->state == ZMQNET_STATE_SELF)
            continue;
        fprintf(s->out, "%13s%-8s %-10s sent=%" PRIu64 " acked=%" PRIu64 " refused=%" PRIu64, "",
                p->name, zmqnet_state_name(p->state), p->sent, p->acked, p->refused);
        fprintf(s->out, " unknown=%" PRIu64 " never_sent=%" PRIu64, p->unknown, p->never_sent);
        fprintf(s->out, " retries=%" PRIu64 " late=%" PRIu64 " queue=%" PRIu64, p->retries, p->late,
                p->queue_messages);
        fprintf(s->out, " inflight=%" PRIu64 "%s", p->inflight,
                p->config_differs ? " config_differs" : "");
        if (p->cause)
            fprintf(s->out, " (%s)", zmqnet_cause_text(p->cause));
        fputc('\n', s->out);
    }
}

void sim_say_heard(struct sim *s, const zmqnet_status *status)
{
    if (!s->out)
        return;
    for (size_t i = 0; i < status->heard_n; i++) {
        const struct zmqnet_heard *heard = &status->heard[i];
        fprintf(s->out, "%13s%-8s said", "", heard->name);
        for (size_t p = 0; p < status->peers_n; p++) {
            const struct zmqnet_connection *connection = &heard->connections[p];
            if (!*status->peers[p].name)
                continue;
            fprintf(s->out, " %s=%s", status->peers[p].name, zmqnet_state_name(connection->state));
            if (connection->cause)
                fprintf(s->out, " (%s)", zmqnet_cause_text(connection->cause));
        }
        fputs(", ", s->out);
        say_ms(s->out, heard->age_us);
        fputs(" ago\n", s->out);
    }
}

/* Traffic is left out unless all is wanted: the numbers change with every ping. */
void sim_say_counters(struct sim *s, const zmqnet_status *status, bool all)
{
    static const char *const traffic[] = {"messages_in", "messages_out"};
    if (!s->out)
        return;
    for (size_t i = 0; i < status->counters_n; i++) {
        const struct zmqnet_counter *c = &status->counters[i];
        bool shown = c->value != 0;
        for (size_t t = 0; t < sizeof traffic / sizeof *traffic; t++)
            if (!all && strcmp(c->name, traffic[t]) == 0)
                shown = false;
        if (shown)
            fprintf(s->out, "%13s%s=%" PRIu64 "\n", "", c->name, c->value);
    }
}
