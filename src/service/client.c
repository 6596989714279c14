/* SPDX-License-Identifier: MIT */
/* The other side of clients.c: a client of the mesh appends, and asks about the state. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "rsm/group.h"

#define HEAD_MAX 72
#define ATTEMPT_MS 1000 /* before a replica that is silent is left */

typedef void (*applied_done)(const struct zmqnet_applied *applied, void *arg);

/* "Not appended" is not certain if another replica had the message before, and may have passed the message to a leader. */
static int status_of(const zmqnet_receipt *r, bool appends)
{
    int code = r->status == ZMQNET_EREFUSED && r->deliveries_n == 1 ? r->deliveries[0].code : 0;
    if (code == ZMQNET_RAFT_NO_LEADER)
        return appends && r->deliveries[0].cause == ZMQNET_CAUSE_EARLIER ? ZMQNET_EUNKNOWN
                                                                         : ZMQNET_ENOQUORUM;
    if (code == ZMQNET_RAFT_UNKNOWN)
        return ZMQNET_EUNKNOWN;
    return code > 0 && code != ZMQNET_CODE_MAX ? 0 : r->status; /* apply has refused the entry */
}

int zmqnet_raft_result(const zmqnet_receipt *receipt) { return status_of(receipt, true); }

/* ---- requests ---- */

struct request {
    applied_done done;
    void *arg;
    bool appends;
    struct zmqnet_id again; /* of the first try; {0}: this is the first */
};

static void answered(zmqnet_node *client, const zmqnet_receipt *r, void *arg)
{
    struct request q = *(struct request *)arg;
    const struct zmqnet_delivery *d = r->deliveries;
    struct zmqnet_applied a = {.status = status_of(r, q.appends), .id = r->id};
    (void)client;
    free(arg);
    if (q.again.origin != 0) {
        a.id = q.again;
        if (a.status == ZMQNET_ENOQUORUM || a.status == ZMQNET_ENEVERSENT)
            a.status = ZMQNET_EUNKNOWN; /* the first try may still be applied */
    }
    /* An empty reply would be wrong. */
    if (a.status == 0 && !q.appends && d->cause == ZMQNET_CAUSE_REPLY_DROPPED)
        a.status = ZMQNET_EFULL;
    if (a.status == 0)
        zn_applied_read(&a, d, q.appends);
    q.done(&a, q.arg);
}

static int send_request(zmqnet_node *client, unsigned channel, struct request *q, const void *body,
                        size_t body_bytes, uint32_t timeout_ms)
{
    struct zmqnet_call call = {.idempotent = true,
                               .channel = channel,
                               .timeout_ms = timeout_ms,
                               .attempts = timeout_ms / ATTEMPT_MS};
    if (call.attempts < ZMQNET_ATTEMPTS)
        call.attempts = ZMQNET_ATTEMPTS;
    if (call.attempts > ZMQNET_ATTEMPTS_MAX)
        call.attempts = ZMQNET_ATTEMPTS_MAX;
    char *message = malloc(HEAD_MAX + body_bytes);
    if (!message)
        return ZMQNET_ENOMEM;
    /* The replica gives up first, and can say why. One that asks itself waits for a leader. */
    const char *self = zmqnet_node_name(client);
    uint32_t limit_ms = timeout_ms - timeout_ms / 8;
    size_t n = (size_t)snprintf(message, HEAD_MAX, "%c %" PRIu32 " %" PRIu32,
                                q->appends ? '0' : '?', limit_ms, *self ? limit_ms : 0);
    if (q->again.origin != 0)
        n += (size_t)snprintf(message + n, HEAD_MAX - n, " %" PRIu64, q->again.seq);
    message[n++] = '\n';
    if (body_bytes > 0)
        memcpy(message + n, body, body_bytes);
    int rc = zmqnet_request_async(client, *self ? self : NULL, message, n + body_bytes, &call,
                                  answered, q);
    free(message);
    return rc;
}

static int begin(zmqnet_node *client, unsigned channel, struct request q, const void *body,
                 size_t body_bytes, uint32_t timeout_ms)
{
    struct zn_completion *place = NULL;
    if (timeout_ms == 0 || timeout_ms > ZMQNET_TIMEOUT_MAX_MS || (body_bytes > 0 && !body) ||
        (q.again.origin != 0 && q.again.origin != zn_node_origin(client)))
        return ZMQNET_EINVAL;
    if (body_bytes > ZMQNET_ENTRY_MAX)
        return ZMQNET_ETOOBIG;
    struct request *open = malloc(sizeof *open);
    int rc = open ? 0 : ZMQNET_ENOMEM;
    if (rc == 0 && !q.done) {
        rc = zn_node_reserve_completion(client, q.arg, &place);
        q.done = zn_applied_queue;
        q.arg = place;
    }
    if (rc == 0) {
        *open = q;
        rc = send_request(client, channel, open, body, body_bytes, timeout_ms);
    }
    if (rc != 0) {
        free(place);
        free(open);
    }
    return rc;
}

int zmqnet_raft_submit_async(zmqnet_node *client, unsigned channel,
                             const struct zmqnet_applied *again, const void *body,
                             size_t body_bytes, uint32_t timeout_ms, applied_done done, void *arg)
{
    const struct request q = {done, arg, true, again ? again->id : (struct zmqnet_id){0, 0}};
    return begin(client, channel, q, body, body_bytes, timeout_ms);
}

int zmqnet_raft_ask_async(zmqnet_node *client, unsigned channel, const void *question,
                          size_t question_bytes, uint32_t timeout_ms, applied_done done, void *arg)
{
    const struct request q = {.done = done, .arg = arg};
    return begin(client, channel, q, question, question_bytes, timeout_ms);
}

/* ---- waiting ---- */

static int ask(zmqnet_node *client, unsigned channel, bool appends, const void *body,
               size_t body_bytes, uint32_t timeout_ms, struct zmqnet_applied **applied)
{
    struct zn_waiter w = ZN_WAITER_INITIALIZER;
    if (applied)
        *applied = NULL;
    int rc = zn_node_may_block(client);
    if (rc == 0)
        rc = begin(client, channel,
                   (struct request){.done = zn_applied_wake, .arg = &w, .appends = appends}, body,
                   body_bytes, timeout_ms);
    return rc == 0 ? zn_applied_wait(&w, applied) : rc;
}

int zmqnet_raft_submit(zmqnet_node *client, unsigned channel, const void *body, size_t body_bytes,
                       uint32_t timeout_ms, struct zmqnet_applied **applied)
{
    return ask(client, channel, true, body, body_bytes, timeout_ms, applied);
}

int zmqnet_raft_ask(zmqnet_node *client, unsigned channel, const void *question,
                    size_t question_bytes, uint32_t timeout_ms, struct zmqnet_applied **applied)
{
    return ask(client, channel, false, question, question_bytes, timeout_ms, applied);
}
