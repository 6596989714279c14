/* SPDX-License-Identifier: MIT */
#include "sim/thief.h"

#include <assert.h>

#include "base/units.h"
#include "log/protocols/message.h"
#include "log/protocols/roster.h"
#include "mesh/loop/module.h"
#include "sim/deployment.h"
#include "sim/kernel/memory.h"
#include "sim/program.h"

#define ROUNDS 2
#define ROUND_MS 700

struct sim_loot sim_thief_steal(const struct sim_host *owner)
{
    return (struct sim_loot){owner, owner->listing.keys[0], sim_deploy_load_peers()};
}

static void ignore_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    (void)node;
    (void)receipt;
    (void)arg;
}

static void ignore_result(const zmqnet_result *result, void *arg)
{
    (void)result;
    (void)arg;
}

/* What a follower would send to its leader. It names a client as the caller, so that only the
 * sender is left to refuse, and not the revoked key. */
struct proposal {
    struct zn_task task; /* first */
    struct zn_latch done;
    zmqnet_node *node;
    struct zn_protocol_message message;
};

static void propose_to_all(struct zn_task *task)
{
    struct proposal *proposal = (struct proposal *)task;
    const struct zn_protocol_header header = {
        .name_hash = sim_is_sharded() ? zn_name_hash(sim_log_name(0), 0) : 0,
        .type = ZN_PROTOCOL_MSG_PROPOSE};
    size_t bytes = ZN_PROTOCOL_HEADER_BYTES + zn_protocol_message_bytes(&proposal->message);
    SIM_EACH_REPLICA (host) {
        uint8_t *at = zn_node_post(proposal->node, zn_node_find(proposal->node, host->name), bytes);
        if (!at)
            continue;
        zn_protocol_message_encode(zn_protocol_header_encode(at, &header), &proposal->message);
        zn_node_post_end(proposal->node);
    }
    zn_latch_open(&proposal->done);
}

static void propose(zmqnet_node *node, const struct sim_body *body, const void *data)
{
    struct proposal proposal = {
        .task.run = propose_to_all,
        .done = ZN_LATCH_INITIALIZER,
        .node = node,
        .message.type = ZN_PROTOCOL_MSG_PROPOSE,
        .message.propose.term = UINT64_MAX,
        .message.propose.id = {.origin = body->id + 1, .seq = 1},
        .message.propose.since = 1,
        .message.propose.budget_us = ZN_SECOND,
        .message.propose.caller = {.owner = 1},
        .message.propose.body = data,
        .message.propose.body_bytes = (uint32_t)body->bytes,
    };
    int rc = zn_node_run_and_wait(node, &proposal.task, &proposal.done);
    assert(rc == 0);
}

/* replica NULL: as a client. */
static void attack_as(const struct sim_loot *loot, const char *replica)
{
    const struct sim_path key = sim_path_of_key("stolen");
    const struct zmqnet_options options = {
        .name = replica, .key = loot->key != 0 ? key.text : nullptr, .listen = "0.0.0.0"};
    const struct zmqnet_call call = {.timeout_ms = ROUND_MS, .quorum = 1};
    const struct zmqnet_raft_call append = {.timeout_ms = ROUND_MS};
    zmqnet_node *node;
    int rc = zmqnet_open(&node, loot->peers, &options, NULL);
    assert(rc == 0);
    rc = zmqnet_start(node);
    assert(rc == 0);
    for (int round = 0; round < ROUNDS; round++) {
        struct sim_body *body = sim_body_new(0);
        void *data = sim_body_encode(body);
        body->stolen_from = loot->owner;
        body->is_from_stranger = !loot->owner;
        rc = zmqnet_broadcast_async(node, data, body->bytes, &call, ignore_receipt, NULL);
        assert(rc == 0);
        rc = zmqnet_raft_submit_async(node, sim_log_name(0), data, body->bytes, &append,
                                      ignore_result, NULL);
        assert(rc == 0);
        if (replica)
            propose(node, body, data);
        sim_free(data);
        sim_sleep(ROUND_MS * ZN_MS);
    }
    zmqnet_close(&node);
}

void sim_thief_attack(struct sim_loot *loot)
{
    if (loot->key != 0) {
        sim_note(SIM_STORY, "THIEF", "tries the revoked key of %s", loot->owner->name);
        sim_deploy_key(sim_world.console, "stolen", loot->key);
        if (loot->owner->is_replica)
            attack_as(loot, loot->owner->name);
        attack_as(loot, NULL);
    }
    zmqnet_peers_free(&loot->peers);
}

static bool is_stranger_done;

static void *stranger_main(void *)
{
    while (!is_stranger_done) {
        struct sim_loot loot = {.peers = sim_deploy_load_peers()};
        size_t victim = sim_random_below(zmqnet_peers_count(loot.peers));
        attack_as(&loot, nullptr);
        attack_as(&loot, zmqnet_peers_get(loot.peers, victim)->name);
        zmqnet_peers_free(&loot.peers);
    }
    return nullptr;
}

uintptr_t sim_thief_start_stranger(void) { return sim_thread_start(stranger_main, nullptr); }

void sim_thief_stop_stranger(uintptr_t thread)
{
    is_stranger_done = true;
    sim_thread_join(thread);
}
