/* SPDX-License-Identifier: MIT */
#include "rsm/forward.h"

#include <stdlib.h>
#include <string.h>

#include "os/clock.h"
#include "rsm/group.h"
#include "wire/log_protocol.h"

#define FORWARD_TIMEOUT_US (8 * ZN_SECOND) /* then the caller has to retry */

struct forward {
    struct zmqnet_raft *group;
    struct zmqnet_message original; /* without its body */
    zn_forwarded_fn *done;
    uint64_t deadline_us;
    int next_slot;
    bool may_be_applied; /* a member has had it, and could not say what became of it */
    size_t bytes;
    char request[];
};

static void on_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg);

/* Returns false if there is no further member that is up, or no time. */
static bool ask_next_member(struct forward *forward)
{
    struct zmqnet_raft *group = forward->group;
    const struct zmqnet_call call = {
        .idempotent = true,
        .channel = group->options.clients,
        .timeout_ms = ZN_FORWARD_ATTEMPT_MS,
        .attempts = 1,
    };
    while (forward->next_slot < group->roster.n && zn_clock_us() < forward->deadline_us) {
        const struct zn_replica *replica = &group->roster.replicas[forward->next_slot];
        forward->next_slot++;
        if (replica->wanted == ZMQNET_ROLE_MEMBER && replica->is_up)
            return zmqnet_request_async(group->node, replica->name, forward->request,
                                        forward->bytes, &call, on_receipt, forward) == 0;
    }
    return false;
}

static int code_of(const struct zmqnet_delivery *delivery)
{
    if (!delivery)
        return ZMQNET_RAFT_UNKNOWN;
    if (delivery->outcome == ZMQNET_OUTCOME_NEVER_SENT)
        return ZMQNET_RAFT_NO_LEADER;
    bool has_answered =
        delivery->outcome == ZMQNET_OUTCOME_ACKED || delivery->outcome == ZMQNET_OUTCOME_REFUSED;
    /* Without its reply, the answer would pass for an empty one. */
    if (!has_answered || delivery->cause == ZMQNET_CAUSE_REPLY_DROPPED)
        return ZMQNET_RAFT_UNKNOWN;
    return delivery->code;
}

static void on_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    (void)node;
    struct forward *forward = arg;
    const struct zmqnet_delivery *answer = receipt->deliveries_n == 1 ? receipt->deliveries : NULL;
    int code = code_of(answer);
    if (code == ZMQNET_RAFT_NO_LEADER || code == ZMQNET_RAFT_UNKNOWN) {
        if (code == ZMQNET_RAFT_UNKNOWN || answer->cause == ZMQNET_CAUSE_EARLIER)
            forward->may_be_applied = true;
        if (ask_next_member(forward))
            return;
        code = forward->may_be_applied ? ZMQNET_RAFT_UNKNOWN : ZMQNET_RAFT_NO_LEADER;
        answer = NULL;
    }
    forward->done(forward->group, &forward->original, code, answer);
    free(forward);
}

static void add_bytes(struct forward *forward, const void *data, size_t bytes)
{
    if (bytes > 0)
        memcpy(forward->request + forward->bytes, data, bytes);
    forward->bytes += bytes;
}

bool zn_forward(struct zmqnet_raft *group, const struct zmqnet_message *m, const char *head,
                zn_forwarded_fn *done)
{
    if (!zn_roster_self(&group->roster)->is_listed)
        return false; /* the members would refuse it */
    size_t head_bytes = strlen(head);
    struct forward *forward =
        malloc(sizeof *forward + ZN_LOG_FORWARDED_MAX + head_bytes + m->body_bytes);
    if (!forward)
        return false;
    *forward = (struct forward){
        .group = group,
        .original = *m,
        .done = done,
        .deadline_us = zn_clock_us() + FORWARD_TIMEOUT_US,
    };
    forward->bytes = zn_log_forwarded_encode(m->id, forward->request);
    add_bytes(forward, head, head_bytes);
    add_bytes(forward, m->body, m->body_bytes);
    if (ask_next_member(forward))
        return true;
    free(forward);
    return false;
}

bool zn_forward_unwrap(const struct zmqnet_message *m, struct zmqnet_message *original)
{
    if (m->sender != ZMQNET_SENDER_REPLICA)
        return false;
    struct zmqnet_id id;
    size_t head_bytes = zn_log_forwarded_decode(m->body, m->body_bytes, &id);
    if (head_bytes == 0)
        return false;
    *original = *m;
    original->id = id;
    original->body = (const char *)m->body + head_bytes;
    original->body_bytes -= head_bytes;
    return true;
}
