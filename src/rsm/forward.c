/* SPDX-License-Identifier: MIT */
/*
 * A replica that keeps no log passes appends and questions, those of its clients and its own, on to the members, one after the
 * other, until one can answer.
 *
 * A line in front has the id of the message. So the log applies an entry once, however many members have had it.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "rsm/group.h"
#include "os/clock.h"

#define ID_MAX 48               /* "= ORIGIN SEQ\n" */
#define TRY_MS 1000             /* before a member that is silent is left */
#define PASS_US (8 * ZN_SECOND) /* then the caller has to try again */

struct passed {
    struct zmqnet_raft *raft;
    struct zmqnet_message message; /* without its body */
    zn_passed done;
    uint64_t end_us;
    int next;         /* place of the next member to ask */
    bool may_be_done; /* a member has had it, and did not answer */
    size_t bytes;
    char body[];
};

bool zn_ordered_passes(const struct zmqnet_raft *r)
{
    enum zmqnet_role role = r->peers[r->self].wanted;
    return role == ZMQNET_ROLE_NONE || role == ZMQNET_ROLE_WITNESS;
}

static void on_answer(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg);

/* Asks the next member that is up. False: there is none, or no time. */
static bool ask_next(struct passed *p)
{
    struct zmqnet_raft *r = p->raft;
    const struct zmqnet_call call = {
        .idempotent = true, .channel = r->options.clients, .timeout_ms = TRY_MS, .attempts = 1};
    while (p->next < r->n && zn_clock_us() < p->end_us) {
        const struct zn_ordered_peer *peer = &r->peers[p->next++];
        if (peer->wanted == ZMQNET_ROLE_MEMBER && peer->is_up)
            return zmqnet_request_async(r->node, peer->name, p->body, p->bytes, &call, on_answer,
                                        p) == 0;
    }
    return false;
}

static void on_answer(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    struct passed *p = arg;
    const struct zmqnet_delivery *d = receipt->deliveries_n == 1 ? &receipt->deliveries[0] : NULL;
    int code = ZMQNET_RAFT_UNKNOWN;
    (void)node;
    if (d && d->cause != ZMQNET_CAUSE_REPLY_DROPPED && /* an empty reply would be wrong */
        (d->outcome == ZMQNET_OUTCOME_ACKED || d->outcome == ZMQNET_OUTCOME_REFUSED))
        code = d->code;
    else if (d && d->outcome == ZMQNET_OUTCOME_NEVER_SENT)
        code = ZMQNET_RAFT_NO_LEADER;
    if (code == ZMQNET_RAFT_NO_LEADER || code == ZMQNET_RAFT_UNKNOWN) {
        p->may_be_done |= code == ZMQNET_RAFT_UNKNOWN || d->cause == ZMQNET_CAUSE_EARLIER;
        if (ask_next(p))
            return;
        code = p->may_be_done ? ZMQNET_RAFT_UNKNOWN : ZMQNET_RAFT_NO_LEADER;
        d = NULL;
    }
    p->done(p->raft, &p->message, code, d);
    free(p);
}

bool zn_pass_on(struct zmqnet_raft *r, const struct zmqnet_message *m, const char *head,
                zn_passed done)
{
    size_t head_max = ID_MAX + strlen(head);
    struct passed *p = malloc(sizeof *p + head_max + m->body_bytes);
    if (!p)
        return false;
    *p = (struct passed){.raft = r, .message = *m, .done = done, .end_us = zn_clock_us() + PASS_US};
    p->bytes = (size_t)snprintf(p->body, head_max, "= %" PRIx64 " %" PRIu64 "\n%s", m->id.origin,
                                m->id.seq, head);
    if (m->body_bytes > 0)
        memcpy(p->body + p->bytes, m->body, m->body_bytes);
    p->bytes += m->body_bytes;
    if (ask_next(p))
        return true;
    free(p);
    return false;
}

bool zn_pass_read(const struct zmqnet_message *m, struct zmqnet_message *of_client)
{
    char head[ID_MAX + 1] = "";
    if (m->sender != ZMQNET_SENDER_REPLICA || m->body_bytes == 0)
        return false;
    memcpy(head, m->body, m->body_bytes < ID_MAX ? m->body_bytes : ID_MAX);
    const char *end = strchr(head, '\n');
    *of_client = *m;
    if (!end ||
        sscanf(head, "= %" SCNx64 " %" SCNu64, &of_client->id.origin, &of_client->id.seq) != 2)
        return false;
    size_t n = (size_t)(end + 1 - head);
    of_client->body = (const char *)m->body + n;
    of_client->body_bytes -= n;
    return true;
}
