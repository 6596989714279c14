/* SPDX-License-Identifier: MIT */
#include "cluster/founding.h"

#include <assert.h>
#include <string.h>

#include "base/simulation.h"
#include "cluster/contact.h"
#include "config/placement.h"

/* Keeps the first member ids below later ones, which have the milliseconds since 1970 above 22
 * random bits. */
#define MEMBER_ID_BITS 56

static uint64_t founder_id(const struct zn_roster *roster, int slot)
{
    return zn_name_hash(roster->replicas[slot].name, 0);
}

static bool is_own_pledge(const struct zn_roster *roster, struct zn_pledge pledge)
{
    return pledge.attempt != 0 && pledge.founder == founder_id(roster, roster->self);
}

void zn_founding_start(struct zn_founding *founding, const struct zn_roster *roster, bool has_heard,
                       uint64_t seed)
{
    zn_rand_seed(&founding->rand, seed);
    founding->goal = founding->durable;
    if (!founding->goal.has_heard && is_own_pledge(roster, founding->goal.pledge))
        founding->goal.pledge = (struct zn_pledge){0};
    if (has_heard && !founding->goal.has_heard)
        founding->goal = (struct zn_founding_record){.has_heard = true};
}

/* ---- the founder: rules 1 and 3 ---- */

static bool is_listed_peer(const struct zn_roster *roster, int slot)
{
    return slot != roster->self && roster->replicas[slot].is_listed;
}

static bool is_founder(const struct zn_roster *roster)
{
    const struct zn_replica *self = zn_roster_self(roster);
    for (int slot = 0; slot < roster->n; slot++)
        if (is_listed_peer(roster, slot) && strcmp(roster->replicas[slot].name, self->name) < 0)
            return false;
    return self->is_listed;
}

static enum zn_obstacle_kind peer_obstacle(const struct zn_founding *founding,
                                           const struct zn_roster *roster, int slot)
{
    const struct zn_founding_peer *peer = &founding->peers[slot];
    if (!peer->has_reported || !roster->replicas[slot].is_up)
        return ZN_OBSTACLE_PEER_SILENT;
    if (peer->report.has_heard)
        return ZN_OBSTACLE_PEER_HAS_LOG;
    if (peer->report.file_hash != zmqnet_peers_hash(roster->file))
        return ZN_OBSTACLE_PEER_OTHER_MEMBERS;
    if (!zn_program_has_name(&peer->report.program, founding->program.name))
        return ZN_OBSTACLE_PEER_OTHER_PROGRAM;
    return peer->report.consents ? ZN_OBSTACLE_NONE : ZN_OBSTACLE_PEER_REFUSES;
}

static struct zn_obstacle find_peer_obstacle(const struct zn_founding *founding,
                                             const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (is_listed_peer(roster, slot) &&
            peer_obstacle(founding, roster, slot) != ZN_OBSTACLE_NONE)
            return (struct zn_obstacle){peer_obstacle(founding, roster, slot), slot};
    return (struct zn_obstacle){ZN_OBSTACLE_NONE, ZN_NO_SLOT};
}

static bool may_found(const struct zn_founding *founding, const struct zn_roster *roster)
{
    return founding->consents && is_founder(roster) &&
           find_peer_obstacle(founding, roster).kind == ZN_OBSTACLE_NONE;
}

/* Nothing is left of an earlier attempt, in memory or on disk. */
static bool is_free(const struct zn_founding *founding)
{
    return !founding->goal.has_heard && founding->goal.pledge.attempt == 0 &&
           founding->durable.pledge.attempt == 0 && !founding->has_shards;
}

static void begin_attempt(struct zn_founding *founding, const struct zn_roster *roster)
{
    founding->goal.pledge = (struct zn_pledge){
        .founder = founder_id(roster, roster->self),
        .attempt = zn_rand_u64(&founding->rand) | 1,
    };
    founding->attempt_file_hash = zmqnet_peers_hash(roster->file);
    founding->version = founding->program.version;
    for (int slot = 0; slot < roster->n; slot++) {
        struct zn_founding_peer *peer = &founding->peers[slot];
        peer->asked_storage_id = is_listed_peer(roster, slot) ? peer->report.storage_id : 0;
        if (is_listed_peer(roster, slot) && peer->report.program.version < founding->version)
            founding->version = peer->report.program.version;
    }
}

static void abort_attempt(struct zn_founding *founding)
{
    ZN_SOMETIMES(true, "the founding of a sharded log is aborted");
    founding->attempt_file_hash = 0;
    founding->goal.pledge = (struct zn_pledge){0};
}

void zn_founding_step(struct zn_founding *founding, const struct zn_roster *roster)
{
    if (is_free(founding) && may_found(founding, roster))
        begin_attempt(founding, roster);
    if (founding->attempt_file_hash == 0)
        return;
    uint64_t attempt = founding->goal.pledge.attempt;
    bool holds = may_found(founding, roster) &&
                 founding->attempt_file_hash == zmqnet_peers_hash(roster->file);
    bool have_all_pledged = founding->durable.pledge.attempt == attempt;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_founding_peer *peer = &founding->peers[slot];
        if (!is_listed_peer(roster, slot))
            continue;
        /* Abort if a peer has changed its data directory: the old and the new one would both hold
         * shards with the same member ids. */
        holds = holds && peer->report.storage_id == peer->asked_storage_id;
        have_all_pledged = have_all_pledged && peer->report.pledge.attempt == attempt;
    }
    if (!holds) {
        abort_attempt(founding);
    } else if (have_all_pledged) {
        founding->attempt_file_hash = 0;
        founding->goal.has_heard = true;
    }
}

/* ---- reports ---- */

/* Checks the durable pledge too, since a failed write of the commit may still have reached the
 * disk. A founder that knows of the log but not of its founding has lost its record, and so cannot
 * say that the attempt was aborted. */
static bool has_aborted(const struct zn_founding *founding, const struct zn_roster *roster,
                        struct zn_pledge pledge)
{
    const struct zn_founding_record *goal = &founding->goal;
    return is_own_pledge(roster, pledge) && pledge.attempt != goal->pledge.attempt &&
           pledge.attempt != founding->durable.pledge.attempt &&
           !(goal->has_heard && goal->pledge.attempt == 0);
}

struct zn_founding_report zn_founding_report_for(const struct zn_founding *founding,
                                                 const struct zn_roster *roster, int to)
{
    const struct zn_founding_peer *peer = &founding->peers[to];
    struct zn_founding_report report = {
        .file_hash = zmqnet_peers_hash(roster->file),
        .storage_id = founding->storage_id,
        .consents = founding->consents && !founding->goal.has_heard,
        .has_run = founding->goal.has_run,
        .has_heard = founding->durable.has_heard,
        .pledge = founding->durable.pledge,
        .program = founding->program,
    };
    if (founding->attempt_file_hash == report.file_hash) {
        report.asked_attempt = founding->goal.pledge.attempt;
        report.asked_storage_id = peer->asked_storage_id;
        report.asked_version = founding->version;
    }
    if (!peer->report.has_heard && has_aborted(founding, roster, peer->report.pledge))
        report.aborted_attempt = peer->report.pledge.attempt;
    return report;
}

static void hear_of_log(struct zn_founding *founding, uint64_t founded_attempt)
{
    struct zn_founding_record *goal = &founding->goal;
    if (founding->attempt_file_hash != 0)
        abort_attempt(founding);
    if (goal->pledge.attempt != 0 && (goal->has_heard || founded_attempt == 0))
        return;
    ZN_SOMETIMES(goal->pledge.attempt != 0 && goal->pledge.attempt != founded_attempt,
                 "a replica has prepared shards for another founding");
    goal->has_heard = true;
    goal->pledge = (struct zn_pledge){.attempt = founded_attempt};
}

void zn_founding_receive(struct zn_founding *founding, const struct zn_roster *roster, int from,
                         const struct zn_founding_report *report)
{
    struct zn_founding_record *goal = &founding->goal;
    founding->peers[from].has_reported = true;
    founding->peers[from].report = *report;
    if (report->has_heard)
        hear_of_log(founding, report->pledge.attempt);
    if (goal->has_heard)
        return;
    if (goal->pledge.founder == founder_id(roster, from) &&
        goal->pledge.attempt == report->aborted_attempt)
        goal->pledge = (struct zn_pledge){0};

    bool is_asked = report->asked_attempt != 0 && report->asked_version != 0 &&
                    report->asked_storage_id == founding->storage_id &&
                    report->file_hash == zmqnet_peers_hash(roster->file) &&
                    zn_program_has_name(&report->program, founding->program.name);
    if (is_asked && is_listed_peer(roster, from) && founding->consents && is_free(founding)) {
        goal->pledge = (struct zn_pledge){founder_id(roster, from), report->asked_attempt};
        founding->version = report->asked_version;
    }
}

struct zn_obstacle zn_founding_obstacle(const struct zn_founding *founding,
                                        const struct zn_roster *roster)
{
    struct zn_obstacle found = {ZN_OBSTACLE_NONE, ZN_NO_SLOT};
    if (founding->goal.has_heard)
        return found;
    if (founding->goal.pledge.attempt == 0 && !founding->consents)
        return (struct zn_obstacle){ZN_OBSTACLE_ONLY_JOINS, ZN_NO_SLOT};
    if (founding->goal.pledge.attempt == 0)
        return find_peer_obstacle(founding, roster);
    found.kind = ZN_OBSTACLE_PLEDGED;
    for (int slot = 0; slot < roster->n; slot++)
        if (founder_id(roster, slot) == founding->goal.pledge.founder)
            found.slot = slot;
    if (found.slot == roster->self || (found.slot >= 0 && roster->replicas[found.slot].is_up))
        found.kind = ZN_OBSTACLE_NONE;
    return found;
}

/* ---- what is prepared ---- */

uint64_t zn_founding_log_id(uint64_t attempt, const char *shard)
{
    return zn_name_hash(shard, attempt) | 1;
}

uint64_t zn_founding_member_id(uint64_t attempt, const char *shard, const char *replica)
{
    return zn_name_hash(replica, zn_founding_log_id(attempt, shard)) >> (64 - MEMBER_ID_BITS) | 1;
}

struct zn_raft_command *zn_founding_configuration(const struct zn_founding *founding,
                                                  const zmqnet_peers *file, const char *shard)
{
    uint8_t contacts[ZN_SHARD_REPLICAS_MAX][ZN_CONTACT_BYTES_MAX];
    const struct zn_placement placement = zn_placement_of(file, shard);
    struct zn_raft_configuration conf = {.n = placement.n, .program = founding->program};
    assert(placement.n > 0);
    conf.program.version = founding->version;
    for (int i = 0; i < placement.n; i++) {
        const char *name = zmqnet_peers_get(file, (size_t)placement.replicas[i])->name;
        conf.members[i] = (struct zn_raft_member){
            .id = zn_founding_member_id(founding->goal.pledge.attempt, shard, name),
            .role = ZMQNET_ROLE_MEMBER,
            .context_bytes = zn_contact_encode(file, placement.replicas[i], contacts[i]),
            .context = contacts[i],
        };
    }
    return zn_raft_configuration_encode(&conf);
}
