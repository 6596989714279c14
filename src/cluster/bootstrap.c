/* SPDX-License-Identifier: MIT */
#include "cluster/bootstrap.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/simulation.h"
#include "cluster/contact.h"

#define DISCOVER_INTERVAL_US (100 * ZN_MS)
#define CHECK_QUORUM_WAIT_US (2 * ZN_RAFT_ELECTION_US)

void zn_bootstrap_init(struct zn_bootstrap *bootstrap, const struct zn_bootstrap_identity *own,
                       struct zn_bootstrap_options options)
{
    assert(own->storage_id != 0);
    assert(own->backup_id != 0 || !options.restores);
    bootstrap->own = *own;
    bootstrap->options = options;
    bootstrap->durable_pledge = own->pledge;
    zn_rand_seed(&bootstrap->rand, options.seed);
    bootstrap->state = own->log_id != 0 ? ZN_BOOTSTRAP_DONE : ZN_BOOTSTRAP_DISCOVERING;
}

static bool is_to_keep_log(const struct zn_roster *roster, int slot)
{
    return roster->replicas[slot].wanted != ZMQNET_ROLE_NONE;
}

static bool is_to_keep_state(const struct zn_roster *roster, int slot)
{
    return is_to_keep_log(roster, slot) && roster->replicas[slot].wanted != ZMQNET_ROLE_WITNESS;
}

/* Whether a log may be founded with this replica: rule 5. */
static bool consents(const struct zn_bootstrap *bootstrap)
{
    if (bootstrap->options.only_joins)
        return false;
    return bootstrap->options.restores || !bootstrap->own.knows_of_log;
}

/* ---- agreement and pledges: rules 7 and 8 ---- */

void zn_bootstrap_follow_file(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                              uint64_t now_us)
{
    uint64_t hash = 0; /* a sum, since the order of a file means nothing */
    for (int slot = 0; slot < roster->n; slot++)
        if (is_to_keep_log(roster, slot))
            hash += zn_name_hash(roster->replicas[slot].name, roster->replicas[slot].wanted);
    if (hash == bootstrap->members_hash)
        return;
    bootstrap->members_hash = hash;
    bootstrap->attempt = 0;
    for (int slot = 0; slot < roster->n; slot++)
        bootstrap->replicas[slot].has_responded = false;
    if (bootstrap->first_discover_us != 0)
        bootstrap->first_discover_us = now_us;
    bootstrap->news_us = now_us;
}

static uint64_t founder_id(const struct zn_roster *roster, int slot)
{
    return zn_name_hash(roster->replicas[slot].name, 0);
}

/* Also true while a pledge, or its release, is not durable yet. */
static bool is_pledged(const struct zn_bootstrap *bootstrap)
{
    return bootstrap->state != ZN_BOOTSTRAP_DONE &&
           (bootstrap->own.pledge.attempt != 0 || bootstrap->durable_pledge.attempt != 0);
}

void zn_bootstrap_recorded(struct zn_bootstrap *bootstrap, struct zn_pledge pledge)
{
    bootstrap->durable_pledge = pledge;
    bootstrap->next_discover_us = 0;
}

static enum zn_agreement agreement_with(const struct zn_bootstrap *bootstrap,
                                        const struct zn_roster *roster, int asker,
                                        uint64_t members_hash)
{
    /* Our peers file dropped us from the log after we pledged, but that attempt may still
     * succeed. */
    if (is_pledged(bootstrap) && !is_to_keep_log(roster, roster->self))
        return ZN_AGREEMENT_RIVAL;
    if (members_hash == bootstrap->members_hash)
        return ZN_AGREEMENT_SAME;
    bool is_rival = is_to_keep_log(roster, roster->self) && !is_to_keep_log(roster, asker);
    return is_rival ? ZN_AGREEMENT_RIVAL : ZN_AGREEMENT_OTHER;
}

/* Checks the durable pledge, not the one in memory: a failed write of the log id may still have
 * reached the disk, and only the next write of the manifest undoes it. */
static bool has_aborted(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                        struct zn_pledge pledge)
{
    return pledge.founder == founder_id(roster, roster->self) &&
           pledge.attempt != bootstrap->durable_pledge.attempt;
}

static void receive_pledge(struct zn_bootstrap *bootstrap, const struct zn_roster *roster, int from,
                           const struct zn_discover *request)
{
    struct zn_discovered *sender = &bootstrap->replicas[from];
    if (request->member_id == sender->storage_id)
        sender->attempt = request->pledge.attempt;
    bool is_asked = request->pledge.attempt != 0 &&
                    request->pledge.founder == founder_id(roster, from) &&
                    request->members_hash == bootstrap->members_hash;
    if (!is_asked || !consents(bootstrap) || !is_to_keep_log(roster, roster->self))
        return;
    ZN_SOMETIMES(bootstrap->own.pledge.attempt != 0 &&
                     bootstrap->own.pledge.founder != request->pledge.founder,
                 "two founders ask for one pledge");
    if (bootstrap->own.pledge.attempt == 0)
        bootstrap->own.pledge = request->pledge;
}

/* ---- a renamed sole member: rule 9 ---- */

static struct zn_obstacle find_rename_obstacle(const struct zn_bootstrap *bootstrap,
                                               const struct zn_roster *roster)
{
    struct zn_obstacle found = {ZN_OBSTACLE_NONE, ZN_NO_SLOT};
    for (int slot = 0; roster->has_former_name && slot < roster->n; slot++) {
        if (slot == roster->self || !is_to_keep_log(roster, slot))
            continue;
        if (bootstrap->replicas[slot].has_wrong_log)
            return (struct zn_obstacle){ZN_OBSTACLE_RENAME_OTHER_LOG, slot};
        if (!bootstrap->replicas[slot].has_responded && found.kind == ZN_OBSTACLE_NONE)
            found = (struct zn_obstacle){ZN_OBSTACLE_RENAME_SILENT, slot};
    }
    return found;
}

bool zn_bootstrap_is_held(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    return find_rename_obstacle(bootstrap, roster).kind != ZN_OBSTACLE_NONE;
}

/* ---- Discover ---- */

bool zn_bootstrap_is_discover_due(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                                  bool is_unlisted, uint64_t now_us)
{
    if (now_us < bootstrap->next_discover_us)
        return false;
    if (!is_to_keep_log(roster, roster->self) && !is_pledged(bootstrap))
        return false;
    if (bootstrap->first_discover_us == 0) {
        bootstrap->first_discover_us = now_us;
        bootstrap->news_us = now_us;
    }
    if (bootstrap->state == ZN_BOOTSTRAP_DONE) {
        bootstrap->next_discover_us = now_us + ZN_RAFT_ELECTION_US;
        return is_unlisted || zn_bootstrap_is_held(bootstrap, roster);
    }
    bootstrap->next_discover_us = now_us + DISCOVER_INTERVAL_US;
    return true;
}

struct zn_discover_response zn_bootstrap_respond(struct zn_bootstrap *bootstrap,
                                                 const struct zn_roster *roster, int from,
                                                 const struct zn_raft_status *raft, bool is_removed,
                                                 const struct zn_discover *request)
{
    struct zn_discover_response response = {
        .asker_id = request->member_id,
        .storage_id = consents(bootstrap) ? bootstrap->own.storage_id : 0,
        .backup_id = bootstrap->own.backup_id,
        .backup_index = bootstrap->own.backup_index,
        .join = ZN_JOIN_NONE,
        .is_removed = is_removed,
        .members_hash = request->members_hash,
        .agreement = agreement_with(bootstrap, roster, from, request->members_hash),
        .program = bootstrap->options.program,
    };
    if (bootstrap->state == ZN_BOOTSTRAP_DISCOVERING)
        receive_pledge(bootstrap, roster, from, request);
    if (has_aborted(bootstrap, roster, request->pledge))
        response.aborted_attempt = request->pledge.attempt;
    bool is_first_configuration = raft->configuration_index == bootstrap->own.backup_index + 1;
    if (is_first_configuration &&
        zn_raft_configuration_has(raft->configuration, request->member_id))
        response.join = ZN_JOIN_AS_FOUNDER;
    else if (raft->leader_id != 0)
        response.join = ZN_JOIN_BY_LEADER;
    return response;
}

/* ---- founding: rule 1 ---- */

static uint64_t storage_id_of(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                              int slot)
{
    return slot == roster->self ? bootstrap->own.storage_id : bootstrap->replicas[slot].storage_id;
}

/* The storage ids become member ids, and a faulty replica may have sent another one's. */
static bool is_storage_id_unique(const struct zn_bootstrap *bootstrap,
                                 const struct zn_roster *roster, int slot)
{
    for (int other = 0; other < roster->n; other++) {
        if (other == slot || !is_to_keep_log(roster, other))
            continue;
        if (storage_id_of(bootstrap, roster, other) == storage_id_of(bootstrap, roster, slot))
            return false;
    }
    return true;
}

static bool is_first_member(const struct zn_roster *roster)
{
    const struct zn_replica *self = zn_roster_self(roster);
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (replica->wanted == ZMQNET_ROLE_MEMBER && strcmp(replica->name, self->name) < 0)
            return false;
    }
    return self->wanted == ZMQNET_ROLE_MEMBER;
}

/* What keeps a log from being founded with this peer, or beside it. */
static enum zn_obstacle_kind peer_obstacle(const struct zn_bootstrap *bootstrap,
                                           const struct zn_roster *roster, int slot)
{
    const struct zn_discovered *peer = &bootstrap->replicas[slot];
    assert(slot != roster->self);
    if (!is_to_keep_log(roster, slot)) {
        if (!roster->replicas[slot].is_up)
            return ZN_OBSTACLE_NONE;
        if (peer->log_id != 0)
            return ZN_OBSTACLE_PEER_HAS_LOG;
        bool is_rival = peer->has_responded && peer->agreement == ZN_AGREEMENT_RIVAL;
        return is_rival ? ZN_OBSTACLE_PEER_OTHER_MEMBERS : ZN_OBSTACLE_NONE;
    }
    if (!peer->has_responded)
        return ZN_OBSTACLE_PEER_SILENT;
    if (peer->log_id != 0)
        return ZN_OBSTACLE_PEER_HAS_LOG;
    if (peer->agreement != ZN_AGREEMENT_SAME)
        return ZN_OBSTACLE_PEER_OTHER_MEMBERS;
    if (peer->backup_id != bootstrap->own.backup_id)
        return ZN_OBSTACLE_PEER_OTHER_BACKUP;
    bool both_keep_state = is_to_keep_state(roster, slot) && is_to_keep_state(roster, roster->self);
    if (both_keep_state && !zn_program_has_name(&peer->program, bootstrap->options.program.name))
        return ZN_OBSTACLE_PEER_OTHER_PROGRAM;
    return peer->storage_id == 0 ? ZN_OBSTACLE_PEER_REFUSES : ZN_OBSTACLE_NONE;
}

static bool may_found(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                      uint64_t now_us)
{
    if (!consents(bootstrap) || bootstrap->is_vetoed || !is_first_member(roster))
        return false;
    bool has_waited = bootstrap->first_discover_us != 0 &&
                      now_us >= bootstrap->first_discover_us + ZN_RAFT_ELECTION_US;
    for (int slot = 0; slot < roster->n; slot++) {
        if (slot == roster->self)
            continue;
        if (peer_obstacle(bootstrap, roster, slot) != ZN_OBSTACLE_NONE)
            return false;
        if (!bootstrap->replicas[slot].has_responded && !has_waited)
            return false;
        if (!is_to_keep_log(roster, slot))
            continue;
        /* Abort if a participant is down, so that the others do not stay pledged during its
         * outage. */
        if (!roster->replicas[slot].is_up || !is_storage_id_unique(bootstrap, roster, slot))
            return false;
    }
    return true;
}

/* Begins or aborts our own attempt, unless we are pledged to another founder. */
static void update_attempt(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                           uint64_t now_us)
{
    struct zn_pledge *pledge = &bootstrap->own.pledge;
    uint64_t self = founder_id(roster, roster->self);
    if (pledge->attempt != 0 && pledge->founder != self)
        return;
    if (!may_found(bootstrap, roster, now_us)) {
        bootstrap->attempt = 0;
        *pledge = (struct zn_pledge){0};
    } else if (bootstrap->attempt == 0) {
        bootstrap->attempt = zn_rand_u64(&bootstrap->rand) | 1;
        *pledge = (struct zn_pledge){.founder = self, .attempt = bootstrap->attempt};
    }
}

static bool have_all_pledged(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && is_to_keep_log(roster, slot) &&
            bootstrap->replicas[slot].attempt != bootstrap->attempt)
            return false;
    return bootstrap->durable_pledge.attempt == bootstrap->attempt;
}

void zn_bootstrap_found(struct zn_bootstrap *bootstrap)
{
    assert(bootstrap->state == ZN_BOOTSTRAP_DISCOVERING);
    bootstrap->state = ZN_BOOTSTRAP_PERSISTING;
    bootstrap->is_founder = true;
}

enum zn_bootstrap_action zn_bootstrap_try_found(struct zn_bootstrap *bootstrap,
                                                const struct zn_roster *roster, uint64_t now_us)
{
    if (bootstrap->state != ZN_BOOTSTRAP_DISCOVERING)
        return ZN_BOOTSTRAP_WAIT;
    update_attempt(bootstrap, roster, now_us);
    if (bootstrap->attempt == 0 || !have_all_pledged(bootstrap, roster))
        return ZN_BOOTSTRAP_WAIT;
    zn_bootstrap_found(bootstrap);
    return ZN_BOOTSTRAP_FOUND;
}

/* Rule 2 of upgrade.h. */
static struct zn_program first_program(const struct zn_bootstrap *bootstrap,
                                       const struct zn_roster *roster)
{
    if (bootstrap->own.backup_program.version != 0)
        return bootstrap->own.backup_program;
    struct zn_program program = bootstrap->options.program;
    for (int slot = 0; slot < roster->n; slot++) {
        uint32_t version = bootstrap->replicas[slot].program.version;
        bool is_other_member =
            slot != roster->self && roster->replicas[slot].wanted == ZMQNET_ROLE_MEMBER;
        if (is_other_member && version != 0 && version < program.version)
            program.version = version;
    }
    return program;
}

struct zn_raft_command *zn_bootstrap_first_configuration(const struct zn_bootstrap *bootstrap,
                                                         const struct zn_roster *roster)
{
    assert(bootstrap->state == ZN_BOOTSTRAP_PERSISTING);
    uint8_t(*contacts)[ZN_CONTACT_BYTES_MAX] = calloc(ZN_RAFT_MEMBERS_MAX, sizeof *contacts);
    if (!contacts)
        return NULL;
    struct zn_raft_configuration conf = {.program = first_program(bootstrap, roster)};
    for (int slot = 0; slot < roster->n && conf.n < ZN_RAFT_MEMBERS_MAX; slot++) {
        if (roster->replicas[slot].wanted == ZMQNET_ROLE_NONE)
            continue;
        uint8_t *contact = contacts[conf.n];
        int index = zn_roster_file_index(roster, slot);
        uint64_t storage_id = storage_id_of(bootstrap, roster, slot);
        assert(storage_id != 0);
        conf.members[conf.n++] = (struct zn_raft_member){
            .id = storage_id,
            .role = roster->replicas[slot].wanted,
            .context_bytes = zn_contact_encode(roster->file, index, contact),
            .context = contact,
        };
    }
    struct zn_raft_command *encoded = zn_raft_configuration_encode(&conf);
    free(contacts);
    return encoded;
}

/* ---- joining: rules 2 and 3 ---- */

static bool majority_has_log(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                             uint64_t log_id)
{
    struct zn_set having = {0};
    for (int slot = 0; slot < roster->n; slot++)
        if (bootstrap->replicas[slot].log_id == log_id)
            zn_set_add(&having, slot);
    return zn_roster_is_wanted_majority(roster, &having);
}

static bool may_join(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                     const struct zn_discovered *responder, uint64_t now_us)
{
    if (responder->log_id == 0)
        return false;
    if (responder->join == ZN_JOIN_AS_FOUNDER)
        return true;
    if (majority_has_log(bootstrap, roster, responder->log_id))
        return true;
    return responder->join == ZN_JOIN_BY_LEADER &&
           now_us >= bootstrap->first_discover_us + CHECK_QUORUM_WAIT_US;
}

bool zn_bootstrap_any_has_log(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (bootstrap->replicas[slot].log_id != 0)
            return true;
    return false;
}

/* Returns whether the response says anything new. */
static bool record(struct zn_discovered *discovered, uint64_t log_id,
                   const struct zn_discover_response *response)
{
    bool is_news = !discovered->has_responded || discovered->log_id != log_id ||
                   discovered->storage_id != response->storage_id ||
                   discovered->backup_id != response->backup_id ||
                   discovered->join != response->join ||
                   discovered->agreement != response->agreement;
    if (discovered->storage_id != response->storage_id)
        discovered->attempt = 0;
    discovered->has_responded = true;
    discovered->storage_id = response->storage_id;
    discovered->log_id = log_id;
    discovered->backup_id = response->backup_id;
    discovered->join = response->join;
    discovered->agreement = response->agreement;
    discovered->program = response->program;
    return is_news;
}

enum zn_bootstrap_action
zn_bootstrap_receive(struct zn_bootstrap *bootstrap, const struct zn_roster *roster, int from,
                     uint64_t log_id, const struct zn_discover_response *response, uint64_t now_us)
{
    assert(0 <= from && from < roster->n && from != roster->self);
    struct zn_bootstrap_identity *own = &bootstrap->own;
    if (roster->has_former_name && response->asker_id == zn_roster_self(roster)->member_id)
        bootstrap->replicas[from].has_responded = true; /* a wrong log id never gets here */
    if (bootstrap->state != ZN_BOOTSTRAP_DISCOVERING)
        return ZN_BOOTSTRAP_WAIT;
    if (response->asker_id != own->storage_id || response->members_hash != bootstrap->members_hash)
        return ZN_BOOTSTRAP_WAIT; /* stale: meant for an earlier data directory or peers file */
    if (own->pledge.founder == founder_id(roster, from) &&
        own->pledge.attempt == response->aborted_attempt) {
        ZN_SOMETIMES(true, "a founder releases a replica from its pledge");
        own->pledge = (struct zn_pledge){0};
    }
    /* Our file gives us no role. Join only if the first configuration has us, since the log may
     * then need our vote. */
    if (!is_to_keep_log(roster, roster->self) && response->join != ZN_JOIN_AS_FOUNDER) {
        if (response->join == ZN_JOIN_BY_LEADER)
            own->pledge = (struct zn_pledge){0}; /* from now on, rule 5 prevents founding */
        return ZN_BOOTSTRAP_WAIT;
    }

    bool restores = bootstrap->options.restores;
    if (restores && response->is_removed && !is_to_keep_log(roster, from))
        log_id = 0; /* rule 6 */
    struct zn_discovered *responder = &bootstrap->replicas[from];
    if (record(responder, log_id, response))
        bootstrap->news_us = now_us;

    if (log_id == 0)
        return zn_bootstrap_try_found(bootstrap, roster, now_us);
    if (restores && response->backup_id != own->backup_id)
        return ZN_BOOTSTRAP_STOP_LOG_EXISTS;
    if (!may_join(bootstrap, roster, responder, now_us))
        return ZN_BOOTSTRAP_WAIT;
    bootstrap->state = ZN_BOOTSTRAP_PERSISTING;
    bootstrap->is_founder = responder->join == ZN_JOIN_AS_FOUNDER;
    ZN_SOMETIMES(own->backup_id != response->backup_id,
                 "a replica joins a restored log without the backup");
    own->backup_id = response->backup_id;
    own->backup_index = response->backup_index;
    return ZN_BOOTSTRAP_JOIN;
}

void zn_bootstrap_persisted(struct zn_bootstrap *bootstrap, uint64_t log_id)
{
    assert(bootstrap->state == ZN_BOOTSTRAP_PERSISTING);
    assert(bootstrap->own.log_id == 0);
    ZN_SOMETIMES(log_id == 0, "founding or joining fails at the disk");
    bootstrap->own.log_id = log_id;
    bootstrap->state = log_id != 0 ? ZN_BOOTSTRAP_DONE : ZN_BOOTSTRAP_DISCOVERING;
}

/* ---- for the operator ---- */

static struct zn_obstacle find_peer_with(const struct zn_bootstrap *bootstrap,
                                         const struct zn_roster *roster, enum zn_obstacle_kind kind)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && peer_obstacle(bootstrap, roster, slot) == kind)
            return (struct zn_obstacle){kind, slot};
    return (struct zn_obstacle){ZN_OBSTACLE_NONE, ZN_NO_SLOT};
}

static bool is_admitted(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (roster->replicas[slot].is_up && bootstrap->replicas[slot].join != ZN_JOIN_NONE)
            return true;
    return false;
}

static struct zn_obstacle find_absent_founder(const struct zn_bootstrap *bootstrap,
                                              const struct zn_roster *roster)
{
    struct zn_obstacle found = {ZN_OBSTACLE_PLEDGED, ZN_NO_SLOT};
    for (int slot = 0; slot < roster->n; slot++)
        if (founder_id(roster, slot) == bootstrap->own.pledge.founder &&
            roster->replicas[slot].is_listed)
            found.slot = slot;
    bool is_there = found.slot == roster->self ||
                    (found.slot != ZN_NO_SLOT && roster->replicas[found.slot].is_up);
    if (bootstrap->own.pledge.attempt == 0 || is_there)
        return (struct zn_obstacle){ZN_OBSTACLE_NONE, ZN_NO_SLOT};
    return found;
}

static bool has_other_log_than(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                               int than)
{
    for (int slot = 0; slot < roster->n; slot++) {
        uint64_t log_id = bootstrap->replicas[slot].log_id;
        if (is_to_keep_log(roster, slot) && log_id != 0 &&
            log_id != bootstrap->replicas[than].log_id)
            return true;
    }
    return false;
}

/* A silent peer may have the log. Until it has responded, nothing is said that would make the
 * operator give that log up. */
static struct zn_obstacle find_obstacle(const struct zn_bootstrap *bootstrap,
                                        const struct zn_roster *roster)
{
    const struct zn_obstacle none = {ZN_OBSTACLE_NONE, ZN_NO_SLOT};
    bool restores = bootstrap->options.restores;
    if (is_admitted(bootstrap, roster))
        return none;
    struct zn_obstacle found = find_absent_founder(bootstrap, roster);
    if (found.kind != ZN_OBSTACLE_NONE)
        return found;
    found = find_peer_with(bootstrap, roster, ZN_OBSTACLE_PEER_OTHER_MEMBERS);
    if (found.kind != ZN_OBSTACLE_NONE && consents(bootstrap))
        return found;
    found = find_peer_with(bootstrap, roster, ZN_OBSTACLE_PEER_SILENT);
    if (found.kind != ZN_OBSTACLE_NONE)
        return restores ? found : none;

    found = find_peer_with(bootstrap, roster, ZN_OBSTACLE_PEER_HAS_LOG);
    if (found.kind != ZN_OBSTACLE_NONE && !restores &&
        has_other_log_than(bootstrap, roster, found.slot))
        return (struct zn_obstacle){ZN_OBSTACLE_SEVERAL_LOGS, ZN_NO_SLOT};
    if (found.kind != ZN_OBSTACLE_NONE)
        return restores ? found : (struct zn_obstacle){ZN_OBSTACLE_LOST_MAJORITY, ZN_NO_SLOT};
    if (bootstrap->options.only_joins)
        return (struct zn_obstacle){ZN_OBSTACLE_ONLY_JOINS, ZN_NO_SLOT};
    if (!consents(bootstrap))
        return (struct zn_obstacle){ZN_OBSTACLE_KNOWS_OF_LOG, ZN_NO_SLOT};

    found = find_peer_with(bootstrap, roster, ZN_OBSTACLE_PEER_OTHER_BACKUP);
    if (found.kind != ZN_OBSTACLE_NONE)
        return found;
    found = find_peer_with(bootstrap, roster, ZN_OBSTACLE_PEER_OTHER_PROGRAM);
    if (found.kind != ZN_OBSTACLE_NONE)
        return found;
    return find_peer_with(bootstrap, roster, ZN_OBSTACLE_PEER_REFUSES);
}

struct zn_obstacle zn_bootstrap_take_obstacle(struct zn_bootstrap *bootstrap,
                                              const struct zn_roster *roster, uint64_t now_us)
{
    const struct zn_obstacle none = {ZN_OBSTACLE_NONE, ZN_NO_SLOT};
    const struct zn_obstacle found = bootstrap->state == ZN_BOOTSTRAP_DISCOVERING
                                         ? find_obstacle(bootstrap, roster)
                                         : find_rename_obstacle(bootstrap, roster);
    /* A normal bootstrap briefly looks like an obstacle, so wait until the responses settle. */
    if (bootstrap->state == ZN_BOOTSTRAP_PERSISTING ||
        now_us < bootstrap->news_us + CHECK_QUORUM_WAIT_US)
        return none;
    if (found.kind == bootstrap->reported.kind && found.slot == bootstrap->reported.slot)
        return none;
    ZN_SOMETIMES(found.kind == ZN_OBSTACLE_KNOWS_OF_LOG, "a replica refuses to found a second log");
    bootstrap->reported = found;
    return found;
}

/* ---- another log ---- */

static bool is_outvoted(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    int keeping_n = 0;
    int wrong_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        if (!is_to_keep_log(roster, slot))
            continue;
        keeping_n++;
        wrong_n += bootstrap->replicas[slot].has_wrong_log;
    }
    return wrong_n > keeping_n / 2;
}

enum zn_log_id_verdict zn_bootstrap_check_log_id(struct zn_bootstrap *bootstrap,
                                                 const struct zn_roster *roster, int from,
                                                 uint64_t log_id, bool is_removed)
{
    assert(0 <= from && from < roster->n && from != roster->self);
    if (log_id != 0)
        bootstrap->own.knows_of_log = true;
    struct zn_discovered *sender = &bootstrap->replicas[from];
    uint64_t own_id = bootstrap->own.log_id;
    bool was_wrong = sender->has_wrong_log;
    sender->has_wrong_log = log_id != 0 && own_id != 0 && log_id != own_id;
    if (!sender->has_wrong_log)
        return ZN_LOG_ID_OURS;
    if (roster->has_former_name && is_to_keep_log(roster, from))
        return ZN_LOG_ID_WRONG; /* reported as an obstacle instead (rule 9) */

    bool is_former_member = is_removed && !is_to_keep_log(roster, roster->self);
    if (!is_former_member && is_outvoted(bootstrap, roster))
        return ZN_LOG_ID_OUTVOTED;
    return was_wrong ? ZN_LOG_ID_WRONG : ZN_LOG_ID_NEWLY_WRONG;
}
