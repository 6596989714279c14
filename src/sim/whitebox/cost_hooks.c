/* SPDX-License-Identifier: MIT */
/*
 * Counts the work of a cluster without faults, in plans with the setting `checks_costs`. On a real
 * machine these counts depend on timing, but here they are exact.
 *
 *   1  A busy log: each append of a client goes to the leader, and most turns are routine.
 *   2  Shards under a light load: their heartbeats share the messages of the mesh.
 */
#include <inttypes.h>

#include "base/simulation.h"
#include "calls/proposals.h"
#include "group/driver.h"
#include "runtime/actor.h"
#include "sim/verdict.h"
#include "sim/whitebox/wrap.h"
#include "sim/world.h"

/* Leadership has moved to the preferred members by then, and the clients have noticed. */
#define SETTLED_US (15 * ZN_SECOND)
#define MEASURED_US (5 * ZN_SECOND)

#define MESSAGES_PER_POST_MIN 3
#define TURNS_PER_FULL_TURN_MIN 5

static struct {
    uint64_t appends_n, forwarded_n; /* of clients */
    uint64_t messages_n, posts_n;    /* between groups; and between nodes */
    uint64_t turns_n, full_turns_n;
    bool are_checked;
} costs;

static void check(void)
{
    costs.are_checked = true;
    ZN_SOMETIMES(costs.appends_n > 0, "the costs of a steady load are checked");
    bool is_busy = sim_world.plan->checks_costs == 1;
    if (is_busy && costs.forwarded_n > 0)
        SIM_FAIL(AMPLIFICATION, NULL, "%" PRIu64 " of %" PRIu64 " appends have gone to a follower",
                 costs.forwarded_n, costs.appends_n);
    if (!is_busy && costs.messages_n < MESSAGES_PER_POST_MIN * costs.posts_n)
        SIM_FAIL(AMPLIFICATION, NULL, "%" PRIu64 " messages of shards took %" PRIu64 " of the mesh",
                 costs.messages_n, costs.posts_n);
    if (is_busy && costs.turns_n < TURNS_PER_FULL_TURN_MIN * costs.full_turns_n)
        SIM_FAIL(AMPLIFICATION, NULL, "%" PRIu64 " of %" PRIu64 " turns have done housekeeping",
                 costs.full_turns_n, costs.turns_n);
}

static bool is_counting(void)
{
    uint64_t start_us = sim_world.disturbed_us + SETTLED_US;
    if (!sim_world.plan->checks_costs || costs.are_checked || sim_now_us() < start_us)
        return false;
    if (sim_now_us() >= start_us + MEASURED_US)
        check();
    return !costs.are_checked;
}

static bool is_of_client(struct zmqnet_id id)
{
    SIM_EACH_HOST (host)
        if (!host->is_replica && host->now.node && zn_node_origin(host->now.node) == id.origin)
            return true;
    return false;
}

SIM_WRAP(zn_proposal_start_client);
int __wrap_zn_proposal_start_client(struct zn_proposal *proposal)
{
    const struct zn_calls *calls = proposal->calls;
    if (is_counting() && is_of_client(proposal->command->id)) {
        costs.appends_n++;
        costs.forwarded_n += calls->proposals.leader != calls->actor->roster->self;
    }
    return __real_zn_proposal_start_client(proposal);
}

SIM_WRAP(zn_cluster_header_encode);
uint8_t *__wrap_zn_cluster_header_encode(uint8_t *at, const struct zn_cluster_header *header)
{
    costs.messages_n += is_counting() && header->type != ZN_CLUSTER_MSG_BUNDLE;
    return __real_zn_cluster_header_encode(at, header);
}

SIM_WRAP(zn_node_post);
uint8_t *__wrap_zn_node_post(zmqnet_node *node, int peer, size_t n)
{
    costs.posts_n += is_counting();
    return __real_zn_node_post(node, peer, n);
}

SIM_WRAP(zn_driver_turn);
enum zn_turn_kind __wrap_zn_driver_turn(struct zn_group *group)
{
    enum zn_turn_kind kind = __real_zn_driver_turn(group);
    if (is_counting()) {
        costs.turns_n++;
        costs.full_turns_n += kind == ZN_TURN_FULL;
    }
    return kind;
}
