/* SPDX-License-Identifier: MIT */
#include "sim/thief.h"

#include <assert.h>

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

static void ignore_result(const struct zmqnet_applied *result, void *arg)
{
    (void)result;
    (void)arg;
}

/* replica NULL: as a client. */
static void attack_as(const struct sim_loot *loot, const char *replica)
{
    const struct sim_path key = sim_path_of_key("stolen");
    const struct zmqnet_options options = {.name = replica, .key = key.text, .listen = "0.0.0.0"};
    const struct zmqnet_call call = {.timeout_ms = ROUND_MS, .quorum = 1};
    zmqnet_node *node;
    int rc = zmqnet_open(&node, loot->peers, &options, NULL);
    assert(rc == 0);
    rc = zmqnet_start(node);
    assert(rc == 0);
    for (int round = 0; round < ROUNDS; round++) {
        struct sim_body *body = sim_body_new(0);
        void *data = sim_body_encode(body);
        body->stolen_from = loot->owner;
        rc = zmqnet_broadcast_async(node, data, body->bytes, &call, ignore_receipt, NULL);
        assert(rc == 0);
        rc = zmqnet_raft_submit_async(node, sim_log_channel(0), NULL, data, body->bytes, ROUND_MS,
                                      ignore_result, NULL);
        assert(rc == 0);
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
