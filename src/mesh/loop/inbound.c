/* SPDX-License-Identifier: MIT */
/*
 * The sink of the transport, in the loop: messages become events of the mesh.
 *
 * The mesh counts malformed messages under the name of the error. The sender gets an answer,
 * because a client would otherwise wait for ever.
 */
#include "base/remedy.h"
#include "mesh/loop/node.h"
#include "mesh/peers/json.h"
#include "mesh/transport/limits.h"

static void report_progress(zmqnet_node *node, struct zmqnet_id id, zn_connection c)
{
    const struct zn_event event = {.type = ZN_EV_BODY_PROGRESS, .id = id, .connection = c};
    zn_node_step(node, &event);
}

static bool awaited(void *arg, zn_connection c, struct zmqnet_id id, bool moved)
{
    zmqnet_node *node = arg;
    if (moved)
        report_progress(node, id, c);
    return zn_mesh_waits(node->mesh, id, c);
}

/* ---- messages ---- */

/* Adds a chunk to its message. Returns whether the event is ready for the mesh. A reply that does
 * not fit is delivered without its body. */
static bool reassemble(zmqnet_node *node, struct zn_event *event)
{
    struct zn_msg *msg = event->msg;
    int rc = zn_transport_reassemble(node->transport, zn_return_connection(event->from), msg,
                                     node->message_max);
    if (rc == 1)
        report_progress(node, msg->id, zn_return_connection(event->from));
    if (rc < 0)
        zn_blob_drop(&msg->body);
    if (rc < 0 && msg->kind != ZN_REPLY) {
        event->type = ZN_EV_BAD;
        event->code = rc;
        if (rc == ZMQNET_ETOOBIG)
            event->counter = ZN_COUNT_oversize;
        else if (rc == ZMQNET_EPROTO)
            event->counter = ZN_COUNT_bad_protobuf;
        else
            event->counter = ZN_COUNT_over_limit;
    }
    return rc != 1;
}

/* To the mesh, the reply to a long poll is only a sign of life. */
static void dispatch(zmqnet_node *node, const struct zn_event *event)
{
    zn_connection from = zn_return_connection(event->from);
    if (event->type == ZN_EV_MSG && event->principal.proof == ZN_PROOF_LOCAL &&
        zn_relay_from_client(node, event->from, event->msg))
        return;
    if (event->type == ZN_EV_BAD)
        zn_long_polls_lose_message(node, from);
    if (event->type == ZN_EV_MSG && zn_long_polls_receive(node, from, event->msg))
        zn_node_step(node, &(struct zn_event){.type = ZN_EV_PROGRESS, .connection = from});
    else
        zn_node_step(node, event);
}

static void pass_to_manager(zmqnet_node *node, const struct zn_event *event,
                            const struct zn_blob *body)
{
    if (!node->manager)
        return;
    const struct zn_manager_message message = {
        .from = event->from,
        .proof = event->principal.proof,
        .remote = zn_transport_remote(node->transport, zn_return_connection(event->from)),
        .body = zn_blob_bytes(body) <= ZN_CLUSTER_REQUEST_MAX ? body : NULL,
    };
    node->manager->message(node->manager->arg, &message);
}

/* Creating is the only operation of zmqnet_cluster.h that a replica of a peers file serves. Returns
 * whether the message was that request. */
static bool serve_creation(zmqnet_node *node, const struct zn_event *event)
{
    const struct zn_blob *body = event->msg->body;
    if (event->principal.proof != ZN_PROOF_LOCAL || !node->module || !body ||
        body->bytes > ZN_CLUSTER_REQUEST_MAX)
        return false;
    json_t *request = json_loadb((const char *)body->data, body->bytes, 0, NULL);
    const char *op = json_string_value(json_object_get(request, "op"));
    bool is_creation = op && strcmp(op, "create") == 0;
    json_decref(request);
    if (!is_creation)
        return false;
    struct zmqnet_diag diag = {0};
    bool is_pending = false;
    int rc = node->module->create(node->module->arg, &is_pending, &diag);
    json_t *answer =
        json_pack("{si ss sb}", "code", rc, "text", diag.text, "is_pending", is_pending);
    if (rc == ZMQNET_ESTATE) /* the replica may be about to join its log */
        zn_json_put(&answer, "again", json_string("blocked"));
    char *text = zn_json_to_text(answer);
    if (text)
        zn_node_answer_manager(node, event->from, text, true);
    else
        zn_transport_drop(node->transport, zn_return_connection(event->from));
    free(text);
    return true;
}

/* A replica may connect from any address, and the mesh dials back before it believes the HELLO. A
 * replica on a plain ZeroMQ socket may send a REQUEST first, and the mesh then asks for a HELLO. */
static bool may_be_from_replica(const struct zn_msg *msg)
{
    return (msg->kind == ZN_HELLO && msg->sender[0] != '\0') || msg->kind == ZN_REQUEST ||
           msg->kind == ZN_REPLY;
}

/* A HELLO is refused with OUR_KEY, on which every release ends its calls with a security error. */
static void refuse_stranger(zmqnet_node *node, zn_return_address from, const struct zn_msg *msg)
{
    static const char text[] = ZN_STRANGER_TEXT;
    struct zn_blob body = {.refs = 1, .data = (uint8_t *)(uintptr_t)text, .bytes = sizeof text - 1};
    struct zn_msg refusal = {.type = ZN_ERROR, .kind = msg->kind, .body = &body};
    if (msg->kind == ZN_HELLO) {
        refusal.code = ZMQNET_CAUSE_OUR_KEY;
    } else if (msg->kind != ZN_LEGACY) {
        refusal.kind = ZN_REPLY;
        refusal.id = msg->id;
        refusal.code = ZMQNET_ESECURITY;
    }
    if (msg->kind != ZN_BYE)
        (void)!zn_transport_send(node->transport, from, &refusal);
    zn_transport_report_stranger(node->transport, zn_return_connection(from));
}

/* Returns whether the bytes are a valid message of a replica or a client. */
static bool message(void *arg, zn_return_address from, const uint8_t *bytes, size_t n)
{
    zmqnet_node *node = arg;
    struct zn_msg msg;
    if (node->relays.n > 0 && zn_relay_from_peer(node, zn_return_connection(from), bytes, n))
        return true;
    struct zn_event event = {
        .type = ZN_EV_MSG,
        .from = from,
        .msg = &msg,
        .principal = zn_transport_principal(node->transport, zn_return_connection(from))};
    if (event.principal.proof == ZN_PROOF_RETIRED) { /* nothing that it sends is parsed */
        pass_to_manager(node, &event, NULL);
        return false;
    }
    enum zn_refusal error = zn_wire_read(node->decoder, bytes, n, &msg);
    enum zn_admission admission =
        zn_transport_admission(node->transport, zn_return_connection(from));
    if (admission != ZN_ADMISSION_GRANTED && error == ZN_REFUSED_NOT &&
        !may_be_from_replica(&msg)) {
        if (admission == ZN_ADMISSION_PENDING)
            zn_transport_defer(node->transport, from, bytes, n);
        else
            refuse_stranger(node, from, &msg);
        zn_blob_drop(&msg.body);
        return false;
    }
    bool is_guest = event.principal.proof >= ZN_PROOF_INVITED;
    if (node->follow.is_on && error == ZN_REFUSED_NOT)
        zn_follow_receive(node, from, &msg);
    if (is_guest || (msg.kind == ZN_CLUSTER && (node->manager || node->follow.is_on))) {
        /* Memory may have been short. A refusal would keep the sender from trying again. */
        if (error == ZN_REFUSED_over_limit)
            zn_transport_drop(node->transport, zn_return_connection(from));
        else
            pass_to_manager(node, &event, msg.kind == ZN_CLUSTER ? msg.body : NULL);
        zn_blob_drop(&msg.body);
        return !is_guest;
    }
    if (error == ZN_REFUSED_NOT && msg.kind == ZN_CLUSTER && serve_creation(node, &event)) {
        zn_blob_drop(&msg.body);
        return true;
    }
    if (error != ZN_REFUSED_NOT) {
        event = (struct zn_event){
            .type = ZN_EV_BAD,
            .from = from,
            .counter = zn_counter_of(error),
            .code = error == ZN_REFUSED_oversize ? ZMQNET_ETOOBIG : ZMQNET_EPROTO,
        };
    }
    if ((msg.kind != ZN_PART && msg.body_bytes == 0) || reassemble(node, &event))
        dispatch(node, &event);
    zn_blob_drop(&msg.body);
    return error == ZN_REFUSED_NOT;
}

static void event(void *arg, const struct zn_event *event)
{
    const struct zn_manager *manager = ((const zmqnet_node *)arg)->manager;
    /* A joiner takes up its new key only after the cluster has listed that key. */
    if (event->type == ZN_EV_COUNT && event->counter == ZN_COUNT_wrong_key && manager &&
        manager->awaits_key(manager->arg))
        return;
    if (!zn_relay_event(arg, event))
        zn_node_step(arg, event);
}

struct zn_transport_sink zn_node_sink(zmqnet_node *node)
{
    return (struct zn_transport_sink){node, event, awaited, message};
}
