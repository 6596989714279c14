/* SPDX-License-Identifier: MIT */
#include "cluster/bootstrap.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/contact.h"

#define DISCOVER_INTERVAL_US (100 * ZN_MS)
#define CHECK_QUORUM_WAIT_US (2 * ZN_RAFT_ELECTION_US)

void zn_bootstrap_init(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                       const struct zn_bootstrap_identity *own, bool may_found)
{
    assert(own->storage_id != 0);
    bootstrap->own = *own;
    bootstrap->state = own->log_id != 0 ? ZN_BOOTSTRAP_DONE : ZN_BOOTSTRAP_DISCOVERING;
    bootstrap->replicas[roster->self] = (struct zn_discovered){
        .storage_id = may_found ? own->storage_id : 0,
        .backup_id = own->backup_id,
    };
}

/* ---- Discover ---- */

bool zn_bootstrap_is_discover_due(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                                  bool is_unlisted, uint64_t now_us)
{
    if (now_us < bootstrap->next_discover_us || zn_roster_self(roster)->wanted == ZMQNET_ROLE_NONE)
        return false;
    if (bootstrap->state == ZN_BOOTSTRAP_DONE) {
        bootstrap->next_discover_us = now_us + ZN_RAFT_ELECTION_US;
        return is_unlisted;
    }
    bootstrap->next_discover_us = now_us + DISCOVER_INTERVAL_US;
    if (bootstrap->first_discover_us == 0)
        bootstrap->first_discover_us = now_us;
    return true;
}

struct zn_discover_response zn_bootstrap_respond(const struct zn_bootstrap *bootstrap,
                                                 const struct zn_roster *roster,
                                                 const struct zn_raft_status *raft,
                                                 const struct zn_discover *request)
{
    struct zn_discover_response response = {
        .asker_id = request->member_id,
        .storage_id = bootstrap->replicas[roster->self].storage_id,
        .backup_id = bootstrap->own.backup_id,
        .admission = ZN_ADMISSION_NONE,
    };
    bool is_first_configuration = raft->configuration_index == bootstrap->own.backup_index + 1;
    if (is_first_configuration &&
        zn_raft_configuration_has(raft->configuration, request->member_id))
        response.admission = ZN_ADMISSION_AS_FOUNDER;
    else if (raft->leader_id != 0)
        response.admission = ZN_ADMISSION_BY_LEADER;
    return response;
}

/* ---- founding: rule 1 ---- */

/* The storage ids become member ids, and a faulty replica may have sent another one's. */
static bool is_storage_id_unique(const struct zn_bootstrap *bootstrap,
                                 const struct zn_roster *roster, int slot)
{
    for (int other = 0; other < roster->n; other++) {
        if (other == slot || roster->replicas[other].wanted == ZMQNET_ROLE_NONE)
            continue;
        if (bootstrap->replicas[other].storage_id == bootstrap->replicas[slot].storage_id)
            return false;
    }
    return true;
}

static bool may_found(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    const struct zn_replica *self = zn_roster_self(roster);
    if (self->wanted != ZMQNET_ROLE_MEMBER)
        return false;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        const struct zn_discovered *discovered = &bootstrap->replicas[slot];
        if (replica->wanted == ZMQNET_ROLE_NONE)
            continue;
        if (replica->wanted == ZMQNET_ROLE_MEMBER && strcmp(replica->name, self->name) < 0)
            return false;
        if (discovered->storage_id == 0 || discovered->log_id != 0)
            return false;
        if (discovered->backup_id != bootstrap->own.backup_id)
            return false;
        if (!is_storage_id_unique(bootstrap, roster, slot))
            return false;
    }
    return true;
}

enum zn_bootstrap_action zn_bootstrap_try_found(struct zn_bootstrap *bootstrap,
                                                const struct zn_roster *roster)
{
    if (bootstrap->state != ZN_BOOTSTRAP_DISCOVERING || !may_found(bootstrap, roster))
        return ZN_BOOTSTRAP_WAIT;
    bootstrap->state = ZN_BOOTSTRAP_PERSISTING;
    bootstrap->is_founder = true;
    return ZN_BOOTSTRAP_FOUND;
}

struct zn_raft_command *zn_bootstrap_first_configuration(const struct zn_bootstrap *bootstrap,
                                                         const struct zn_roster *roster)
{
    assert(bootstrap->state == ZN_BOOTSTRAP_PERSISTING);
    char(*contacts)[ZN_CONTACT_MAX] = calloc(ZN_RAFT_MEMBERS_MAX, sizeof *contacts);
    if (!contacts)
        return NULL;
    struct zn_raft_configuration conf = {0};
    for (int slot = 0; slot < roster->n && conf.n < ZN_RAFT_MEMBERS_MAX; slot++) {
        if (roster->replicas[slot].wanted == ZMQNET_ROLE_NONE)
            continue;
        char *contact = contacts[conf.n];
        int index = zn_roster_file_index(roster, slot);
        assert(bootstrap->replicas[slot].storage_id != 0);
        conf.members[conf.n++] = (struct zn_raft_member){
            .id = bootstrap->replicas[slot].storage_id,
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
    int voters_n = 0;
    int having_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        if (!zn_raft_is_voter(roster->replicas[slot].wanted))
            continue;
        voters_n++;
        having_n += bootstrap->replicas[slot].log_id == log_id;
    }
    return having_n > voters_n / 2;
}

static bool may_join(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                     const struct zn_discovered *responder, uint64_t now_us)
{
    if (responder->log_id == 0)
        return false;
    if (responder->admission == ZN_ADMISSION_AS_FOUNDER)
        return true;
    if (majority_has_log(bootstrap, roster, responder->log_id))
        return true;
    return responder->admission == ZN_ADMISSION_BY_LEADER &&
           now_us >= bootstrap->first_discover_us + CHECK_QUORUM_WAIT_US;
}

bool zn_bootstrap_any_has_log(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (bootstrap->replicas[slot].log_id != 0)
            return true;
    return false;
}

/* All others have responded, some have a log, and none can admit this replica. A log that is just
 * being founded looks the same for a moment. */
static bool is_majority_lost(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_discovered *discovered = &bootstrap->replicas[slot];
        if (slot == roster->self || roster->replicas[slot].wanted == ZMQNET_ROLE_NONE)
            continue;
        if (!discovered->has_responded || discovered->admission != ZN_ADMISSION_NONE)
            return false;
    }
    return zn_bootstrap_any_has_log(bootstrap, roster);
}

/* Returns whether the response says anything new. */
static bool record(struct zn_discovered *discovered, uint64_t log_id,
                   const struct zn_discover_response *response)
{
    bool is_news = !discovered->has_responded || discovered->log_id != log_id ||
                   discovered->backup_id != response->backup_id ||
                   discovered->admission != response->admission;
    discovered->has_responded = true;
    discovered->storage_id = response->storage_id;
    discovered->log_id = log_id;
    discovered->backup_id = response->backup_id;
    discovered->admission = response->admission;
    return is_news;
}

enum zn_bootstrap_action
zn_bootstrap_receive(struct zn_bootstrap *bootstrap, const struct zn_roster *roster, int from,
                     uint64_t log_id, const struct zn_discover_response *response, uint64_t now_us)
{
    assert(0 <= from && from < roster->n && from != roster->self);
    const struct zn_bootstrap_identity *own = &bootstrap->own;
    if (bootstrap->state != ZN_BOOTSTRAP_DISCOVERING ||
        zn_roster_self(roster)->wanted == ZMQNET_ROLE_NONE)
        return ZN_BOOTSTRAP_WAIT;
    if (response->asker_id != own->storage_id)
        return ZN_BOOTSTRAP_WAIT; /* for an earlier data directory */

    struct zn_discovered *responder = &bootstrap->replicas[from];
    bool is_news = record(responder, log_id, response);
    if (is_news)
        bootstrap->lost_majority_us = now_us + CHECK_QUORUM_WAIT_US;

    bool has_other_backup = responder->backup_id != own->backup_id;
    if (log_id != 0 && own->backup_id != 0 && has_other_backup)
        return ZN_BOOTSTRAP_STOP_LOG_EXISTS;
    if (may_join(bootstrap, roster, responder, now_us)) {
        bootstrap->state = ZN_BOOTSTRAP_PERSISTING;
        bootstrap->is_founder = responder->admission == ZN_ADMISSION_AS_FOUNDER;
        return ZN_BOOTSTRAP_JOIN;
    }
    if (log_id == 0 && zn_bootstrap_try_found(bootstrap, roster) == ZN_BOOTSTRAP_FOUND)
        return ZN_BOOTSTRAP_FOUND;
    if (log_id == 0 && is_news && has_other_backup)
        return ZN_BOOTSTRAP_REPORT_BACKUP_MISMATCH;
    if (now_us >= bootstrap->lost_majority_us) {
        bootstrap->lost_majority_us = UINT64_MAX;
        if (is_majority_lost(bootstrap, roster))
            return ZN_BOOTSTRAP_REPORT_LOST_MAJORITY;
    }
    return ZN_BOOTSTRAP_WAIT;
}

void zn_bootstrap_persisted(struct zn_bootstrap *bootstrap, uint64_t log_id)
{
    assert(bootstrap->state == ZN_BOOTSTRAP_PERSISTING);
    assert(bootstrap->own.log_id == 0);
    bootstrap->own.log_id = log_id;
    bootstrap->state = log_id != 0 ? ZN_BOOTSTRAP_DONE : ZN_BOOTSTRAP_DISCOVERING;
}

/* ---- another log ---- */

enum zn_log_id_verdict zn_bootstrap_check_log_id(struct zn_bootstrap *bootstrap,
                                                 const struct zn_roster *roster, int from,
                                                 uint64_t log_id)
{
    assert(0 <= from && from < roster->n && from != roster->self);
    struct zn_discovered *sender = &bootstrap->replicas[from];
    uint64_t own_id = bootstrap->own.log_id;
    bool was_wrong = sender->has_wrong_log;
    sender->has_wrong_log = log_id != 0 && own_id != 0 && log_id != own_id;
    if (!sender->has_wrong_log)
        return ZN_LOG_ID_OURS;

    int wrong_n = 0;
    for (int slot = 0; slot < roster->n; slot++)
        wrong_n += bootstrap->replicas[slot].has_wrong_log;
    if (wrong_n > roster->n / 2)
        return ZN_LOG_ID_OUTVOTED;
    return was_wrong ? ZN_LOG_ID_WRONG : ZN_LOG_ID_NEWLY_WRONG;
}
