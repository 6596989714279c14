/* SPDX-License-Identifier: MIT */
/*
 * Counts the work of a cluster without faults, in plans with the setting `checks_costs`. On a real
 * machine these counts depend on timing, but here they are exact.
 *
 *   1  A busy log: each append of a client goes to the leader, and most turns are routine.
 *   2  Shards under a light load: their heartbeats share the messages of the mesh.
 *   3  Changes of leader: a follower proposes a command once in each term. It repeats a proposal
 *      only after a refusal, and a refusal because of an old term does not count.
 *   4  A fast and idle link: no message takes a noticeable part of TCP's `ack_delay_ms`.
 *
 * The hook that counts turns has one more check, which runs in every plan: after a routine turn, a
 * shard must know that its log is in conflict with an unrelated log.
 */
#include "sim/whitebox/cost_hooks.h"

#include <inttypes.h>

#include "base/simulation.h"
#include "base/units.h"
#include "log/actor/actor.h"
#include "log/calls/proposals.h"
#include "log/group/driver.h"
#include "log/group/internal.h"
#include "mesh/wire/limits.h"
#include "sim/kernel/memory.h"
#include "sim/verdict.h"
#include "sim/whitebox/wrap.h"
#include "sim/world.h"

#define MEASURED_US (5 * ZN_SECOND)

#define MESSAGES_PER_POST_MIN 3
#define TURNS_PER_FULL_TURN_MIN 5

enum { BUSY_LOG = 1, QUIET_SHARDS, LEADER_CHANGES, IDLE_LINK }; /* the values of `checks_costs` */

/* ---- a steady load ---- */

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
    bool is_busy = sim_world.plan->checks_costs == BUSY_LOG;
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

/* In the clause's aftermath, leadership moves to the preferred members, and the clients notice. */
static bool is_counting(void)
{
    uint64_t mode = sim_world.plan->checks_costs;
    if ((mode != BUSY_LOG && mode != QUIET_SHARDS) || costs.are_checked ||
        sim_is_excused(SIM_CLAUSE_COSTS, nullptr, sim_now_us()))
        return false;
    if (sim_now_us() > MEASURED_US &&
        !sim_is_excused(SIM_CLAUSE_COSTS, nullptr, sim_now_us() - MEASURED_US))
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

SIM_WRAP(zn_protocol_header_encode);
uint8_t *__wrap_zn_protocol_header_encode(uint8_t *at, const struct zn_protocol_header *header)
{
    costs.messages_n += is_counting() && header->type != ZN_PROTOCOL_MSG_BUNDLE;
    return __real_zn_protocol_header_encode(at, header);
}

SIM_WRAP(zn_node_post);
uint8_t *__wrap_zn_node_post(zmqnet_node *node, int peer, size_t n)
{
    costs.posts_n += is_counting();
    return __real_zn_node_post(node, peer, n);
}

/* The log has already reported its conflict, so the shard must not accept another call. */
static void check_routine_turn(const struct zn_group *group)
{
    const struct zn_group_owner *owner = &group->owner;
    if (owner->is_in_conflict && owner->is_in_conflict(group->actor.handle) &&
        !group->bootstrap.is_in_conflict)
        SIM_FAIL(READINESS, NULL, "a shard accepts calls, although its log reports a conflict");
}

SIM_WRAP(zn_driver_turn);
enum zn_turn_kind __wrap_zn_driver_turn(struct zn_group *group)
{
    enum zn_turn_kind kind = __real_zn_driver_turn(group);
    if (kind == ZN_TURN_ROUTINE)
        check_routine_turn(group);
    if (is_counting()) {
        costs.turns_n++;
        costs.full_turns_n += kind == ZN_TURN_FULL;
    }
    return kind;
}

/* ---- changes of leader ---- */

/* A leader drops most duplicates of a proposal, so counting its entries would rarely show them. */
static struct proposed {
    struct proposed *next;
    struct zmqnet_id id;
    uint64_t term;      /* of the latest try */
    unsigned repeats_n; /* tries in the same term as the previous try */
    unsigned refusals_n;
} * all_proposed;

static struct proposed *find_or_add(struct zmqnet_id id)
{
    for (struct proposed *known = all_proposed; known; known = known->next)
        if (known->id.origin == id.origin && known->id.seq == id.seq)
            return known;
    struct proposed *added = sim_alloc(sizeof *added);
    *added = (struct proposed){.next = all_proposed, .id = id};
    all_proposed = added;
    return added;
}

static void count_try(const struct zn_propose *propose)
{
    struct proposed *command = find_or_add(propose->id);
    command->repeats_n += propose->term == command->term;
    command->term = propose->term;
    if (command->repeats_n > command->refusals_n)
        SIM_FAIL(AMPLIFICATION, sim_this_host(),
                 "proposes command %" PRIu64 " again in term %" PRIu64 " without a reason",
                 propose->id.seq, propose->term);
}

void sim_costs_sent(const struct zn_protocol_message *m)
{
    if (sim_world.plan->checks_costs != LEADER_CHANGES)
        return;
    if (m->type == ZN_PROTOCOL_MSG_PROPOSE)
        count_try(&m->propose);
    else if (m->type == ZN_PROTOCOL_MSG_PROPOSE_REFUSED &&
             m->propose_refused.cause != ZN_REFUSAL_OLD_TERM)
        find_or_add(m->propose_refused.id)->refusals_n++;
}

/* ---- an idle link ---- */

void sim_costs_arrived(size_t bytes, uint64_t sent_us)
{
    if (sim_world.plan->checks_costs != IDLE_LINK)
        return;
    ZN_SOMETIMES(bytes > ZN_LONG_BYTES, "the transit time of a long message is checked");
    uint64_t took_ms = (sim_now_us() - sent_us) / ZN_MS;
    if (took_ms >= sim_world.plan->ack_delay_ms / 4)
        SIM_FAIL(DELIVERY, sim_this_host(),
                 "a message of %zu bytes took %" PRIu64 " ms on an idle link", bytes, took_ms);
}
