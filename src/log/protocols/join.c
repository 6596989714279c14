/* SPDX-License-Identifier: MIT */
#include "log/protocols/join.h"

#include <assert.h>
#include <stdlib.h>

#include "base/limits.h"
#include "base/simulation.h"
#include "log/protocols/contact.h"
#include "log/protocols/identity.h"
#include "mesh/peers/limits.h"
#include "mesh/peers/placement.h"
#include "raft/limits.h"

#define CHECK_QUORUM_US (2 * ZN_RAFT_ELECTION_US)
/* Keeps the first member ids of a shard below later ones, which have the milliseconds since 1970
 * above 22 random bits. */
#define MEMBER_ID_BITS 56

/* The id of the log that the peer offers to others; 0: none. */
static uint64_t joinable_log_of(const struct zn_bootstrap *bootstrap,
                                const struct zn_roster *roster, int slot)
{
    const struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
    if (!peer->has_reported || peer->report.standing.is_held)
        return 0;
    return zn_bootstrap_log_of(bootstrap, roster, slot);
}

/* ---- a Raft group ---- */

struct zn_raft_command *zn_join_initial_configuration(const struct zn_bootstrap *bootstrap,
                                                      const struct zn_roster *roster,
                                                      const struct zn_program *backup_program)
{
    assert(zn_bootstrap_is_decided(bootstrap));
    uint8_t(*contacts)[ZN_CONTACT_BYTES_MAX] = calloc(ZN_RAFT_MEMBERS_MAX, sizeof *contacts);
    if (!contacts)
        return NULL;
    struct zn_raft_configuration conf = {.program = bootstrap->options.program};
    conf.program.version = bootstrap->version;
    if (backup_program->version != 0)
        conf.program = *backup_program;
    for (int slot = 0; slot < roster->n && conf.n < ZN_RAFT_MEMBERS_MAX; slot++) {
        if (!zn_bootstrap_is_participant(bootstrap, roster, slot))
            continue;
        uint8_t *contact = contacts[conf.n];
        int index = zn_roster_file_index(roster, slot);
        conf.members[conf.n++] = (struct zn_raft_member){
            .id = slot == roster->self ? bootstrap->options.storage_id
                                       : bootstrap->peers[slot].asked_storage_id,
            .role = roster->replicas[slot].wanted,
            .context_bytes = zn_contact_encode(roster->file, index, contact),
            .context = contact,
        };
    }
    struct zn_raft_command *encoded = zn_raft_configuration_encode(&conf);
    free(contacts);
    return encoded;
}

enum zn_join zn_join_offer(const struct zn_raft_status *raft, uint64_t backup_index,
                           uint64_t member_id)
{
    bool is_initial = raft->configuration_index == backup_index + 1;
    if (is_initial && zn_raft_configuration_has(raft->configuration, member_id))
        return ZN_JOIN_AS_INITIAL_MEMBER;
    return raft->leader_id != 0 ? ZN_JOIN_BY_LEADER : ZN_JOIN_NONE;
}

static bool has_majority_same_log(const struct zn_bootstrap *bootstrap,
                                  const struct zn_roster *roster,
                                  const struct zn_identity *identity)
{
    struct zn_set holders = {0};
    for (int slot = 0; slot < roster->n; slot++)
        if (joinable_log_of(bootstrap, roster, slot) == identity->log_id &&
            bootstrap->peers[slot].report.identity.generation == identity->generation)
            zn_set_add(&holders, slot);
    return zn_roster_is_wanted_majority(roster, &holders);
}

bool zn_join_group(struct zn_bootstrap *bootstrap, const struct zn_roster *roster, int from,
                   enum zn_join offer, uint64_t now_us)
{
    const struct zn_bootstrap_report *report = &bootstrap->peers[from].report;
    if (zn_bootstrap_is_decided(bootstrap) || joinable_log_of(bootstrap, roster, from) == 0 ||
        zn_bootstrap_stops_restore(bootstrap, roster, from))
        return false;
    bool is_participant = zn_bootstrap_is_participant(bootstrap, roster, roster->self);
    if (offer != ZN_JOIN_AS_INITIAL_MEMBER && is_participant &&
        !zn_identity_may_join(bootstrap, roster, from, now_us))
        return false;
    if (offer != ZN_JOIN_NONE)
        bootstrap->news_us = now_us; /* a replica that can join is not blocked */

    /* The vote is no longer needed: a log exists, so this replica consents to no other. */
    if (!is_participant && offer == ZN_JOIN_BY_LEADER)
        bootstrap->wanted.vote = (struct zn_prepare_vote){0};
    bool has_lasting_leader = offer == ZN_JOIN_BY_LEADER && bootstrap->asking_since_us != 0 &&
                              now_us >= bootstrap->asking_since_us + CHECK_QUORUM_US;
    bool is_alive =
        has_lasting_leader || has_majority_same_log(bootstrap, roster, &report->identity);
    if (offer != ZN_JOIN_AS_INITIAL_MEMBER && !(is_participant && is_alive))
        return false;
    ZN_SOMETIMES(bootstrap->options.backup_id != report->backup_id,
                 "a replica joins a restored log without the backup");
    zn_bootstrap_adopt(bootstrap, report->identity, report->backup_id);
    return true;
}

/* ---- a sharded log ---- */

/* Returns the peer whose identity this replica should adopt, or ZN_NO_SLOT. */
static int choose_log(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                      uint64_t now_us)
{
    int chosen = ZN_NO_SLOT;
    for (int slot = 0; slot < roster->n; slot++) {
        uint64_t log_id = joinable_log_of(bootstrap, roster, slot);
        if (log_id == 0 || !zn_bootstrap_is_participant(bootstrap, roster, slot))
            continue;
        if (log_id == bootstrap->wanted.vote.attempt)
            return slot;
        if (chosen == ZN_NO_SLOT && zn_identity_may_join(bootstrap, roster, slot, now_us))
            chosen = slot;
    }
    return chosen;
}

void zn_join_sharded_log(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                         uint64_t now_us)
{
    struct zn_bootstrap_record *wanted = &bootstrap->wanted;
    int chosen =
        zn_bootstrap_is_decided(bootstrap) ? ZN_NO_SLOT : choose_log(bootstrap, roster, now_us);
    if (chosen != ZN_NO_SLOT) {
        const struct zn_bootstrap_report *report = &bootstrap->peers[chosen].report;
        ZN_SOMETIMES(wanted->vote.attempt != 0 && wanted->vote.attempt != report->identity.log_id,
                     "a replica has prepared shards for another bootstrap");
        zn_bootstrap_adopt(bootstrap, report->identity, report->backup_id);
    }
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_bootstrap_report *report = &bootstrap->peers[slot].report;
        if (!bootstrap->peers[slot].has_reported)
            continue;
        /* Even hearsay counts, because this peer may be the last that knows of the log. A peer with
         * a backup may know of nothing but that backup. */
        if (report->log_exists && report->backup_id == 0)
            zn_bootstrap_note_log(bootstrap);
        if (!zn_bootstrap_is_decided(bootstrap) ||
            report->identity.log_id != wanted->identity.log_id)
            continue;
        wanted->has_run |= report->has_run;
        if (wanted->backup_id == 0) /* this replica may have lost its record */
            wanted->backup_id = report->backup_id;
    }
}

uint64_t zn_join_shard_group_id(uint64_t attempt, const char *shard)
{
    return zn_name_hash(shard, attempt) | 1;
}

uint64_t zn_join_shard_member_id(uint64_t attempt, const char *shard, const char *replica)
{
    uint64_t hash = zn_name_hash(replica, zn_join_shard_group_id(attempt, shard));
    return hash >> (64 - MEMBER_ID_BITS) | 1;
}

struct zn_raft_command *zn_join_shard_configuration(const struct zn_bootstrap *bootstrap,
                                                    const zmqnet_peers *file, const char *shard)
{
    uint8_t contacts[ZN_SHARD_REPLICAS_MAX][ZN_CONTACT_BYTES_MAX];
    const struct zn_placement placement = zn_placement_of(file, shard);
    struct zn_raft_configuration conf = {.n = placement.n, .program = bootstrap->options.program};
    assert(placement.n > 0);
    conf.program.version = bootstrap->version;
    for (int i = 0; i < placement.n; i++) {
        const char *name = zmqnet_peers_get(file, (size_t)placement.replicas[i])->name;
        conf.members[i] = (struct zn_raft_member){
            .id = zn_join_shard_member_id(bootstrap->wanted.vote.attempt, shard, name),
            .role = ZMQNET_ROLE_MEMBER,
            .context_bytes = zn_contact_encode(file, placement.replicas[i], contacts[i]),
            .context = contacts[i],
        };
    }
    return zn_raft_configuration_encode(&conf);
}
