/* SPDX-License-Identifier: MIT */
/*
 * POST /send: a message to the mesh, or an entry for the replicated log.
 *
 * The response is the receipt. A client that accepts application/x-ndjson also gets each delivery
 * as soon as it has an outcome.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/limits.h"
#include "base/parse.h"
#include "mesh/wire/limits.h"
#include "os/clock.h"
#include "tools/http/exchange.h"
#include "tools/text/receipt.h"

struct query {
    const char *to;
    bool ordered, has_quorum;
    struct zmqnet_call call;
    struct zn_problem problem; /* exit 0: none */
};

static enum MHD_Result read_argument(void *arg, enum MHD_ValueKind kind, const char *key,
                                     const char *value)
{
    struct query *q = arg;
    (void)kind;
    if (value == NULL)
        value = "";
    if (strcmp(key, "to") == 0)
        q->to = value;
    else if (strcmp(key, "ordered") == 0 && strcmp(value, "1") == 0)
        q->ordered = true;
    else if (strcmp(key, "quorum") == 0 && zn_parse_quorum(value, &q->call.quorum) == 0)
        q->has_quorum = true;
    else
        zn_problem_set(&q->problem, ZN_PROBLEM_USAGE,
                       "use to=NAME, ordered=1, or quorum=all, majority or a number",
                       "%s=%s is not a valid parameter", key, value);
    return q->problem.exit == 0 ? MHD_YES : MHD_NO;
}

/* ---- messages ---- */

/* A call in flight. The node's loop produces its results; the connection's thread consumes them. */
struct pending_call {
    struct zn_http_stream stream;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct zn_text lines;     /* not read yet */
    bool ended;               /* with the receipt */
    int status;               /* of the receipt */
    char to[ZN_NAME_MAX + 1]; /* "" for a broadcast */
};

static void add_delivery(zmqnet_node *node, struct zmqnet_id id,
                         const struct zmqnet_delivery *delivery, void *arg)
{
    struct pending_call *s = arg;
    (void)node;
    (void)id;
    pthread_mutex_lock(&s->lock);
    zn_delivery_json(delivery, &s->lines);
    zn_text_add(&s->lines, "\n");
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

static void add_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    struct pending_call *s = arg;
    struct zn_problem problem;
    zmqnet_peers *peers = zmqnet_node_peers(node);
    zn_receipt_problem(receipt, zmqnet_node_name(node), peers, &problem);
    zmqnet_peers_free(&peers);
    if (receipt->status == ZMQNET_ENOPEER && s->to[0] != '\0') /* the receipt lacks the name */
        zn_problem_set(&problem, problem.kind, "nothing was delivered. Choose another replica",
                       "%s is not in the peers file of %s", s->to, zmqnet_node_name(node));
    pthread_mutex_lock(&s->lock);
    zn_receipt_json(receipt, zmqnet_node_name(node), &problem, &s->lines);
    s->status = receipt->status;
    s->ended = true;
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

static void next_lines(void *stream, struct zn_text *chunk)
{
    struct pending_call *s = stream;
    pthread_mutex_lock(&s->lock);
    while (s->lines.n == 0 && !s->ended)
        pthread_cond_wait(&s->changed, &s->lock);
    *chunk = s->lines;
    s->lines = (struct zn_text){0};
    pthread_mutex_unlock(&s->lock);
}

/* Waits until the node's loop has finished with the call. */
static void close_call(void *stream)
{
    struct pending_call *s = stream;
    pthread_mutex_lock(&s->lock);
    while (!s->ended)
        pthread_cond_wait(&s->changed, &s->lock);
    pthread_mutex_unlock(&s->lock);
    pthread_mutex_destroy(&s->lock);
    pthread_cond_destroy(&s->changed);
    zn_text_free(&s->lines);
    free(s);
}

/* `streaming`: the response has a line for each delivery before the receipt. */
static enum MHD_Result send_message(struct zn_http_exchange *x, struct query *q, bool streaming)
{
    struct zmqnet_http *h = x->http;
    struct pending_call *s = calloc(1, sizeof *s);
    struct zn_text receipt;
    int rc = ZMQNET_ECLOSED;
    if (s == NULL)
        return MHD_NO;
    *s = (struct pending_call){.stream = {.next = next_lines, .close = close_call},
                               .lock = PTHREAD_MUTEX_INITIALIZER,
                               .changed = PTHREAD_COND_INITIALIZER};
    snprintf(s->to, sizeof s->to, "%s", q->to != nullptr ? q->to : "");
    q->call.progress = streaming ? add_delivery : NULL;
    q->call.progress_arg = s;
    /* A peer that trickles its answer could extend the default, and hold this connection. */
    if (x->body.n <= ZN_LONG_BYTES)
        q->call.timeout_ms = ZMQNET_TIMEOUT_MS;
    zn_http_lock_node(h);
    if (h->node != NULL && q->to != NULL)
        rc = zmqnet_request_async(h->node, q->to, x->body.bytes, x->body.n, &q->call, add_receipt,
                                  s);
    else if (h->node != NULL)
        rc = zmqnet_broadcast_async(h->node, x->body.bytes, x->body.n, &q->call, add_receipt, s);
    zn_http_unlock_node(h);
    if (rc != 0) {
        if (rc == ZMQNET_ETOOBIG)
            zn_problem_set(&q->problem, zn_problem_kind_of(rc), "split it into smaller messages",
                           "the message is %zu bytes, which exceeds the option `message_max` of %s",
                           x->body.n, h->name);
        else
            zn_problem_set(&q->problem, zn_problem_kind_of(rc), "", "%s", zmqnet_error_text(rc));
        zn_problem_object(&q->problem, &s->lines);
        s->status = rc;
        s->ended = true;
    }
    if (streaming) {
        x->slot->deadline_us = UINT64_MAX;
        return zn_http_stream_open(&s->stream, x->connection, "application/x-ndjson");
    }
    next_lines(s, &receipt);
    enum MHD_Result queued =
        zn_http_respond(x, zn_http_status_of(s->status), "application/json", &receipt);
    close_call(s);
    return queued;
}

/* ---- the replicated log ---- */

static enum MHD_Result append(struct zn_http_exchange *x)
{
    struct zmqnet_http *h = x->http;
    zmqnet_result *applied = NULL;
    struct zmqnet_raft_status log = {.leader = ""};
    struct zn_problem problem;
    struct zn_text text = {0};
    uint64_t begun_us = zn_clock_us();
    int rc = h->raft != NULL ? ZMQNET_ECLOSED : ZMQNET_ENOLOG;
    zn_http_lock_node(h);
    if (h->node != NULL && h->raft != NULL) {
        rc = zmqnet_raft_append(h->raft, x->body.bytes, x->body.n, NULL, &applied);
        zmqnet_raft_status_get(h->raft, &log, sizeof log);
    }
    struct zn_appended result = {
        .via = h->name,
        .leader = log.leader,
        .elapsed_us = zn_clock_us() - begun_us,
        .is_reply_lost = rc == ZMQNET_EREPLY,
    };
    if (applied != NULL) {
        result.id = applied->id;
        result.index = applied->index;
        result.code = applied->code;
        result.reply = applied->reply;
        result.reply_bytes = applied->reply_bytes;
    }
    if (result.is_reply_lost)
        rc = 0; /* the entry has taken effect */
    unsigned status = rc == ZMQNET_ENOLOG ? MHD_HTTP_BAD_REQUEST : zn_http_status_of(rc);
    if (zn_error_is_abort(rc)) {
        status = zn_http_status_of(ZMQNET_EREFUSED);
        zn_abort_problem(h->name, applied->reply, applied->reply_bytes, &problem);
    } else if (rc == ZMQNET_ETOOBIG) {
        zn_problem_too_large(&problem, x->body.n, false, ZMQNET_ENTRY_MAX);
    } else if (h->raft == NULL) {
        zn_problem_set(&problem, ZN_PROBLEM_CONFIG,
                       "`zmqnet serve` needs --data, and a program in C must pass its log to "
                       "zmqnet_http_open()",
                       "%s keeps no replicated log for HTTP requests", h->name);
    } else if (rc != 0) {
        zn_append_problem(h->name, rc, &problem);
    } else if (applied->code != 0) {
        rc = ZMQNET_EREFUSED;
        status = zn_http_status_of(rc);
        zn_refusal_problem(&result, &problem);
    }
    if (applied != NULL)
        zn_append_json(&result, rc != 0 ? &problem : NULL, &text);
    else
        zn_problem_object(&problem, &text);
    zn_http_unlock_node(h);
    zmqnet_result_free(&applied);
    return zn_http_respond(x, status, "application/json", &text);
}

enum MHD_Result zn_http_handle_send(struct zn_http_exchange *x)
{
    struct query q = {.to = NULL};
    struct zn_text text = {0};
    const char *accept = zn_http_header(x, "Accept");
    MHD_get_connection_values(x->connection, MHD_GET_ARGUMENT_KIND, read_argument, &q);
    if (q.problem.exit == 0 && q.ordered && (q.to != NULL || q.has_quorum))
        zn_problem_set(&q.problem, ZN_PROBLEM_USAGE, "use only one of these parameters",
                       "`ordered` cannot be combined with `to` or `quorum`");
    zmqnet_peers *peers = zn_http_peers(x->http);
    if (q.problem.exit == 0 && peers != NULL && q.call.quorum > (int)zmqnet_peers_count(peers))
        zn_problem_set(&q.problem, ZN_PROBLEM_USAGE, "use all, majority or a smaller number",
                       "quorum is %d, but the number of replicas is only %zu", q.call.quorum,
                       zmqnet_peers_count(peers));
    zmqnet_peers_free(&peers);
    if (q.problem.exit != 0) {
        zn_problem_object(&q.problem, &text);
        return zn_http_respond(x, MHD_HTTP_BAD_REQUEST, "application/json", &text);
    }
    if (q.ordered)
        return append(x);
    return send_message(x, &q, accept != NULL && strcmp(accept, "application/x-ndjson") == 0);
}
