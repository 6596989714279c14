/* SPDX-License-Identifier: MIT */
#include "sim/neighbours.h"

#include <assert.h>
#include <inttypes.h>

#include "node/node.h" /* to send what the library would not */
#include "sim/deployment.h"
#include "sim/kernel/memory.h"
#include "sim/program.h"
#include "sim/verdict.h"
#include "wire/log_protocol.h"

#define PLAIN_MS 700 /* for a plain client to connect, and for each of its appends */

/* via NULL: any replica. */
static zmqnet_node *client_open(const char *owner, const struct sim_host *via)
{
    const struct sim_path key = sim_path_of_key(owner);
    const struct zmqnet_options options = {
        .via = via ? via->name : NULL,
        .key = sim_world.plan->keys ? key.text : NULL,
    };
    zmqnet_peers *peers = sim_deploy_load_peers();
    zmqnet_node *node;
    int rc = zmqnet_open(&node, peers, &options, NULL);
    assert(rc == 0);
    rc = zmqnet_start(node);
    assert(rc == 0);
    zmqnet_peers_free(&peers);
    return node;
}

/* ---- clients without ids ---- */

/* The library gives each call an id, so this one bypasses the mesh. Nobody reads its receipt. */
struct plain_submit {
    struct zn_task task; /* first */
    struct zn_latch done;
    zmqnet_node *node;
    struct zn_msg message;
};

static void send_plain(struct zn_task *task)
{
    struct plain_submit *submit = (struct plain_submit *)task;
    zmqnet_node *node = submit->node;
    zn_connection to = zn_mesh_post_to(node->mesh, zn_node_find(node, node->via_name));
    if (to != 0)
        (void)!zn_transport_send(node->transport, to, &submit->message);
    zn_latch_open(&submit->done);
}

/* Each on a connection of its own. */
static const struct sim_body *append_plain(const struct sim_host *via, uint64_t seq)
{
    zmqnet_node *node = client_open("operator", via);
    sim_sleep(PLAIN_MS * ZN_MS);
    struct sim_body *body = sim_body_new(0);
    void *data = sim_body_encode(body);
    const struct zn_log_request request = {
        .operation = ZN_LOG_APPEND,
        .has_name = true,
        .timeout_ms = PLAIN_MS,
        .since = 1,
        .id.seq = seq,
        .body = data,
        .body_bytes = body->bytes,
    };
    struct zn_blob blob = {.refs = 1, .data = sim_alloc(zn_log_request_bytes_max(&request))};
    blob.bytes = zn_log_request_encode(&request, blob.data);
    struct plain_submit submit = {
        .task.run = send_plain,
        .done = ZN_LATCH_INITIALIZER,
        .node = node,
        .message.type = ZN_SINGLE,
        .message.kind = ZN_SUBMIT,
        .message.sender = "",
        .message.target = sim_host_of_target(SIM_TARGET_ALL)->name,
        .message.channel = ZMQNET_CHANNEL_LOG,
        .message.body = &blob,
    };
    int rc = zn_node_run_and_wait(node, &submit.task, &submit.done);
    assert(rc == 0);
    sim_sleep(PLAIN_MS * ZN_MS);
    zmqnet_close(&node);
    sim_free(blob.data);
    sim_free(data);
    return body;
}

void sim_neighbours_claim_id(const struct sim_host *via)
{
    struct zmqnet_id next = append_plain(via, 0)->entry_id;
    if (next.origin == 0)
        return;    /* a fault was in the way */
    next.seq += 2; /* one is lent to the claim itself */
    const struct sim_body *claim = append_plain(via, next.seq);
    const struct sim_body *honest = append_plain(via, 0);
    ZN_SOMETIMES(honest->entry_id.seq == next.seq,
                 "a client is lent an id that another has claimed");
    if (claim->entry_id.origin == next.origin && claim->entry_id.seq == next.seq)
        SIM_FAIL(SESSION, via, "call %" PRIu64 " has taken the id of call %" PRIu64, claim->id,
                 honest->id);
}
