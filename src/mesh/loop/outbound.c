/* SPDX-License-Identifier: MIT */
/*
 * Executes the actions of the mesh, in the loop: messages for connections, handlers, completions,
 * notifications.
 *
 * A message is encoded directly into the buffer of its connection, and a message to several peers
 * once for all.
 *
 * The mesh gets the handler's answer after the last action of the step.
 */
#include "mesh/core/limits.h"
#include "mesh/loop/limits.h"
#include "mesh/loop/node.h"
#include "mesh/wire/limits.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* ---- texts for people; the mesh has only codes ---- */

static void legacy_text(const struct zn_msg *msg, char *text, size_t max)
{
    size_t of = 0;
    for (size_t i = 0; i < msg->deliveries_n; i++)
        of += msg->deliveries[i].name != NULL;
    size_t n = (size_t)snprintf(text, max, "%s: %u/%zu acked", msg->sender, msg->have, of);
    for (size_t i = 0; i < msg->deliveries_n && n < max; i++) {
        const struct zmqnet_delivery *r = &msg->deliveries[i];
        if (!r->name || r->outcome == ZMQNET_OUTCOME_SELF || r->outcome == ZMQNET_OUTCOME_ACKED)
            continue;
        n += (size_t)snprintf(
            text + n, max - n, "; %s %s%s%s", r->name, zmqnet_outcome_name(r->outcome),
            r->cause != ZMQNET_CAUSE_NONE ? ": " : "", zmqnet_cause_text(r->cause));
    }
}

/* Adds a text to an answer without a body, if the other side may show the answer to a person. */
static void text_fill(const char *name, struct zn_msg *msg, struct zn_blob *blob, char *text,
                      size_t max)
{
    text[0] = '\0';
    if (msg->body)
        return;
    if (msg->kind == ZN_HELLO)
        snprintf(text, max, "%s: %s", name, zmqnet_cause_text((enum zmqnet_cause)msg->code));
    else if (msg->code < 0 && msg->deliveries_n == 0)
        snprintf(text, max, "%s: %s", name, zmqnet_error_text(msg->code));
    else if (msg->kind == ZN_LEGACY && msg->deliveries_n > 0)
        legacy_text(msg, text, max);
    else if (msg->kind == ZN_LEGACY)
        snprintf(text, max, "%s", msg->code == 0 ? "ACK" : "REFUSED");
    if (text[0] == '\0')
        return;
    blob->data = (uint8_t *)text;
    blob->bytes = strlen(text);
    msg->body = blob;
}

/* ---- messages ---- */

void zn_node_refuse(zmqnet_node *node, zn_return_address to, struct zmqnet_id id, int code,
                    const char *text)
{
    struct zn_blob body = {.refs = 1, .data = (uint8_t *)(uintptr_t)text, .bytes = strlen(text)};
    const struct zn_msg refusal = {.type = ZN_ERROR,
                                   .kind = ZN_REPLY,
                                   .sender = "",
                                   .target = "",
                                   .id = id,
                                   .code = code,
                                   .body = body.bytes ? &body : NULL};
    (void)!zn_transport_send(node->transport, to, &refusal);
}

void zn_node_answer_manager(zmqnet_node *node, zn_return_address to, const char *text, bool closes)
{
    struct zn_blob body = {.refs = 1, .data = (uint8_t *)(uintptr_t)text, .bytes = strlen(text)};
    (void)!zn_transport_send(node->transport, to,
                             &(struct zn_msg){.kind = ZN_CLUSTER, .body = &body});
    if (closes)
        zn_transport_drop(node->transport, zn_return_connection(to));
}

/* Sends the message of the first action to the connections of all n actions. */
static void send_to_all(zmqnet_node *node, const struct zn_action *first, size_t n)
{
    const struct zn_msg *msg = &first->msg;
    uint8_t bytes[ZN_MESSAGE_HEAD_MAX + ZN_LONG_BYTES];
    uint8_t *out;
    bool is_short = zn_blob_bytes(msg->body) <= ZN_LONG_BYTES;
    assert(!is_short || zn_wire_size_max(msg) <= sizeof bytes);
    size_t bytes_n = is_short ? zn_wire_write(msg, bytes) : 0;
    for (const struct zn_action *a = first; a < first + n; a++) {
        if (!is_short) {
            (void)!zn_transport_send(node->transport, a->to, msg);
        } else if (zn_transport_reserve(node->transport, a->to, bytes_n, &out)) {
            memcpy(out, bytes, bytes_n);
            zn_transport_commit(node->transport, bytes_n);
        }
    }
}

static bool is_admitted(const zmqnet_node *node, zn_return_address to)
{
    return zn_transport_admission(node->transport, zn_return_connection(to)) ==
           ZN_ADMISSION_GRANTED;
}

/* The mesh sends nothing but refusals to a connection that is not admitted. They lose all that
 * describes this replica, such as its name, its hashes and the states of its links. */
static void send_one(zmqnet_node *node, struct zn_action *a)
{
    struct zn_blob text_blob = {.refs = 1};
    char text[ZN_BODY_OVERHEAD / 2];
    const char *name = node->name;
    if (a->msg.type == ZN_ERROR && !is_admitted(node, a->to)) {
        name = "the replica";
        a->msg = (struct zn_msg){.type = ZN_ERROR,
                                 .kind = a->msg.kind,
                                 .id = a->msg.kind == ZN_REPLY ? a->msg.id : (struct zmqnet_id){},
                                 .code = a->msg.code};
    }
    if (a->msg.type == ZN_ERROR || a->msg.kind == ZN_LEGACY)
        text_fill(name, &a->msg, &text_blob, text, sizeof text);
    if (a->msg.kind == ZN_LEGACY) /* the program knows three fields only */
        a->msg = (struct zn_msg){.type = a->msg.type, .sender = a->msg.sender, .body = a->msg.body};
    if (a->msg.status)
        a->msg.status = zn_node_status(node, a->msg.status);
    if (!zn_transport_send(node->transport, a->to, &a->msg) && a->msg.kind == ZN_REPLY)
        zn_mesh_answer_lost(node->mesh);
}

static void send_action(zmqnet_node *node, struct zn_action *a)
{
    const struct zn_action *end = node->out.at + node->out.n;
    size_t n = 1;
    if (a->same) /* was sent together with the action before */
        return;
    if (atomic_load_explicit(&node->is_abandoned, memory_order_relaxed))
        return;
    while (a + n < end && a[n].same)
        n++;
    if (n > 1)
        send_to_all(node, a, n);
    else
        send_one(node, a);
}

/* ---- the handler ---- */

/* The sender would take an ack as a sign that its request ran. */
static int refuse_unhandled(zmqnet_node *node, uint64_t token)
{
    const char *why = node->has_logs
                          ? "this replica has no message handler. To call its replicated log, "
                            "use `zmqnet send --ordered`, or ordered=1 over HTTP"
                          : "this replica has no message handler. Its program must set one, even "
                            "if it only sends broadcasts";
    struct zn_command c = {.type = ZN_CMD_ANSWER, .token = token, .code = 1};
    bool may_explain = token != ZN_TOKEN_NONE && strlen(why) <= node->message_max;
    if (may_explain && zn_blob_copy(why, strlen(why), &c.body) == 0 &&
        zn_commands_push(&node->commands, &c, true) == 0)
        return ZMQNET_LATER;
    zn_blob_drop(&c.body);
    return c.code;
}

static int handle(zmqnet_node *node, const struct zn_action *a)
{
    if (node->is_suspended && a->channel != ZMQNET_CHANNEL_LOG)
        return ZMQNET_CODE_TRY_ANOTHER;
    if (a->channel == 0) {
        if (!node->options.handler)
            return refuse_unhandled(node, a->message.token);
        return node->options.handler(node, &a->message, node->options.handler_arg);
    }
    for (size_t i = 0; i < node->channels_n; i++) {
        const struct zmqnet_channel_options *options = &node->channels[i].options;
        if (node->channels[i].number == a->channel)
            return options->handler(node, &a->message, options->arg);
    }
    return ZMQNET_CODE_MAX;
}

/* The handler runs at most once in a step. Its answer is the next event. */
static void deliver(zmqnet_node *node, const struct zn_action *a, struct zn_event *answer)
{
    const struct zmqnet_message *m = &a->message;
    if (node->module && m->token == ZN_TOKEN_NONE && a->channel == ZMQNET_CHANNEL_MAX) {
        node->module->message(node->module->arg, a->peer, m->id.origin, m->body, m->body_bytes);
        return;
    }
    int code = handle(node, a);
    if (code == ZMQNET_LATER || m->token == ZN_TOKEN_NONE)
        return;
    if (code < 0 || code > ZMQNET_CODE_MAX)
        code = 1;
    assert(!answer->type);
    *answer = (struct zn_event){.type = ZN_EV_ANSWER, .token = m->token, .code = code};
}

/* Later in this turn, outside of a step: the peers file may change. */
static void reload(zmqnet_node *node, const struct zn_action *a)
{
    const struct zn_command c = {.type = ZN_CMD_RELOAD,
                                 .token = a->to,
                                 .request_id = a->reload.id,
                                 .force = a->reload.force};
    int rc = zn_commands_push(&node->commands, &c, true);
    if (rc != 0)
        zn_node_refuse(node, a->to, a->reload.id, rc, "");
}

static void execute(zmqnet_node *node, struct zn_action *a, struct zn_event *answer)
{
    struct zn_pending *pending = (struct zn_pending *)(uintptr_t)a->tag;
    switch (a->type) {
    case ZN_ACT_SEND: send_action(node, a); return;
    case ZN_ACT_DIAL: zn_transport_dial(node->transport, a->peer, a->at_once); return;
    case ZN_ACT_UNDIAL: zn_transport_undial(node->transport, a->peer); return;
    case ZN_ACT_DROP: zn_transport_drop(node->transport, a->connection); return;
    case ZN_ACT_PROVE:
        zn_transport_prove(node->transport, a->peer, a->connection, a->peer < 0 ? a->origin : 0);
        return;
    case ZN_ACT_DELIVER: deliver(node, a, answer); return;
    case ZN_ACT_PROGRESS:
        if (pending->progress)
            pending->progress(node, a->progress.id, a->progress.delivery, pending->progress_arg);
        return;
    case ZN_ACT_DONE: zn_node_done(node, pending, a); return;
    case ZN_ACT_RELOAD: reload(node, a); return;
    case ZN_ACT_LONG_POLL: zn_long_polls_serve(node, a); return;
    case ZN_ACT_NOTIFY: zn_node_notify(node, &a->notification); return;
    }
}

void zn_node_step(zmqnet_node *node, const struct zn_event *event)
{
    zn_mesh_step(node->mesh, node->now_us, event, &node->out);
    if (node->out.n > 0)
        zn_node_execute_actions(node);
    node->flush_due = true;
}

void zn_node_execute_actions(zmqnet_node *node)
{
    struct zn_event answer;
    answer.type = 0;
    for (size_t i = 0; i < node->out.n; i++)
        execute(node, &node->out.at[i], &answer);
    if (answer.type) /* leads to no action that delivers, so the recursion ends */
        zn_node_step(node, &answer);
}
