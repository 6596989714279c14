/* SPDX-License-Identifier: MIT */
#include "log/protocols/roster.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/names.h"
#include "log/protocols/contact.h"

uint64_t zn_name_hash(const char *name, uint64_t seed)
{
    return XXH3_64bits_withSeed(name, strlen(name), seed);
}

void zn_roster_close(struct zn_roster *roster)
{
    zn_raft_command_drop(&roster->configuration);
    zmqnet_peers_free(&roster->file);
}

/* ---- lookups ---- */

int zn_roster_find_name(const struct zn_roster *roster, const char *name)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (strcmp(roster->replicas[slot].name, name) == 0)
            return slot;
    return ZN_NO_SLOT;
}

int zn_roster_find_id(const struct zn_roster *roster, uint64_t member_id)
{
    if (member_id == 0)
        return ZN_NO_SLOT;
    for (int slot = 0; slot < roster->n; slot++)
        if (roster->replicas[slot].member_id == member_id)
            return slot;
    return ZN_NO_SLOT;
}

int zn_roster_find_node_index(const struct zn_roster *roster, int node_index)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (roster->replicas[slot].node_index == node_index)
            return slot;
    return ZN_NO_SLOT;
}

int zn_roster_file_index(const struct zn_roster *roster, int slot)
{
    assert(0 <= slot && slot < roster->n);
    return zmqnet_peers_find(roster->file, roster->replicas[slot].name);
}

int zn_roster_voters_n(const struct zn_roster *roster)
{
    int n = 0;
    for (int slot = 0; slot < roster->n; slot++)
        n += zn_raft_is_voter(roster->replicas[slot].member.role);
    return n;
}

bool zn_roster_is_wanted_majority(const struct zn_roster *roster, const struct zn_set *slots)
{
    int voters_n = 0;
    int included_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        if (!zn_raft_is_voter(roster->replicas[slot].wanted))
            continue;
        voters_n++;
        included_n += zn_set_has(slots, slot);
    }
    return included_n > voters_n / 2;
}

int zn_roster_position(const struct zn_roster *roster, const struct zn_raft_configuration *conf,
                       int slot)
{
    if (zn_raft_is_sole_member(conf, zn_roster_self(roster)->member_id))
        return slot == roster->self ? 0 : -1;
    return zn_contact_find(conf, roster->replicas[slot].name);
}

static bool is_in_configuration(const struct zn_replica *replica)
{
    return replica->member.id != 0 && replica->member.id == replica->member_id;
}

static bool has_other_member(const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && roster->replicas[slot].member.id != 0)
            return true;
    return false;
}

bool zn_roster_needs_unlisted(const struct zn_roster *roster)
{
    const struct zn_replica *self = zn_roster_self(roster);
    if (self->member.id != 0) /* a sole member's former name does not count */
        return is_in_configuration(self) && has_other_member(roster);
    return self->wanted != ZMQNET_ROLE_NONE; /* a joining replica has a leader's configuration */
}

void zn_roster_list_absent(const struct zn_roster *roster, char names[ZN_NAME_LIST_MAX + 1])
{
    names[0] = '\0';
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (slot == roster->self || replica->is_up || !zn_raft_is_voter(replica->member.role))
            continue;
        if (!replica->is_listed)
            zn_names_add(names, replica->name);
    }
}

/* ---- a new peers file or configuration ---- */

int zn_roster_slots_needed(const struct zn_roster *roster, const zmqnet_peers *file,
                           const struct zn_raft_command *configuration)
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(configuration, &conf);
    int n = roster->n + 1; /* for this replica, if no file lists it */
    for (size_t i = 0; file && i < zmqnet_peers_count(file); i++)
        n += zn_roster_find_name(roster, zmqnet_peers_get(file, i)->name) == ZN_NO_SLOT;
    for (int i = 0; i < conf.n; i++)
        n += zn_roster_find_name(roster, zn_contact_of_member(&conf.members[i]).name) == ZN_NO_SLOT;
    return n < ZN_REPLICAS_MAX ? n : ZN_REPLICAS_MAX;
}

static int allocate_slot(struct zn_roster *roster, const struct zn_raft_configuration *conf)
{
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (slot == roster->self || replica->is_pinned || replica->is_accepted_leader)
            continue;
        if (zn_contact_find(conf, replica->name) < 0 && zn_roster_file_index(roster, slot) < 0)
            return slot;
    }
    if (roster->n == roster->slots_max)
        return ZN_NO_SLOT;
    return roster->n++;
}

static void add_name(struct zn_roster *roster, const struct zn_raft_configuration *conf,
                     const char *name, bool is_new[ZN_REPLICAS_MAX])
{
    if (zn_roster_find_name(roster, name) != ZN_NO_SLOT)
        return;
    int slot = allocate_slot(roster, conf);
    if (slot == ZN_NO_SLOT)
        return; /* the roster is full, and the mesh could not connect to another replica either */
    struct zn_replica *replica = &roster->replicas[slot];
    *replica = (struct zn_replica){.node_index = -1};
    snprintf(replica->name, sizeof replica->name, "%s", name);
    is_new[slot] = true;
}

static void refresh(struct zn_roster *roster, bool is_new[ZN_REPLICAS_MAX])
{
    assert(roster->file);
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(roster->configuration, &conf);
    memset(is_new, 0, ZN_REPLICAS_MAX * sizeof *is_new);

    for (size_t i = 0; i < zmqnet_peers_count(roster->file); i++)
        add_name(roster, &conf, zmqnet_peers_get(roster->file, i)->name, is_new);
    for (int i = 0; i < conf.n; i++) {
        const struct zn_contact contact = zn_contact_of_member(&conf.members[i]);
        add_name(roster, &conf, contact.name, is_new);
    }

    for (int slot = 0; slot < roster->n; slot++) {
        struct zn_replica *replica = &roster->replicas[slot];
        int position = zn_roster_position(roster, &conf, slot);
        replica->is_listed = zn_roster_file_index(roster, slot) >= 0;
        replica->wanted = zmqnet_peers_role(roster->file, roster->log_name, replica->name);
        replica->member = position < 0 ? (struct zn_raft_member){0} : conf.members[position];
        if (slot == roster->self)
            roster->has_former_name = position >= 0 && zn_contact_find(&conf, replica->name) < 0;
    }
}

void zn_roster_set_file(struct zn_roster *roster, zmqnet_peers *file, bool is_new[ZN_REPLICAS_MAX])
{
    zmqnet_peers_free(&roster->file);
    roster->file = file;
    refresh(roster, is_new);
}

/* Whether a replica that announces a member id is believed, although that id belongs to another
 * name. A replica that joins passes through old configurations, and the leader may have been
 * renamed. */
static bool trusts_announcements(const struct zn_roster *roster)
{
    return !is_in_configuration(zn_roster_self(roster));
}

/* Takes the id from any other replica that has it. */
static void assign_id(struct zn_roster *roster, int slot, uint64_t member_id)
{
    int holder = zn_roster_find_id(roster, member_id);
    if (holder != ZN_NO_SLOT)
        roster->replicas[holder].member_id = 0;
    roster->replicas[slot].member_id = member_id;
}

void zn_roster_set_configuration(struct zn_roster *roster, struct zn_raft_command *configuration,
                                 bool is_new[ZN_REPLICAS_MAX])
{
    zn_raft_command_drop(&roster->configuration);
    roster->configuration = configuration;
    roster->program = zn_raft_configuration_program(configuration);
    refresh(roster, is_new);
    for (int slot = 0; slot < roster->n; slot++) {
        struct zn_replica *replica = &roster->replicas[slot];
        /* A replica's later ids are higher, and its own announcement may be the newer one. */
        if (slot == roster->self || replica->member_id >= replica->member.id)
            continue;
        int holder = zn_roster_find_id(roster, replica->member.id);
        if (holder == ZN_NO_SLOT || (holder != roster->self && !trusts_announcements(roster)))
            assign_id(roster, slot, replica->member.id);
    }
}

int zn_roster_add_unlisted(struct zn_roster *roster, const char *name, bool is_new[ZN_REPLICAS_MAX])
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(roster->configuration, &conf);
    add_name(roster, &conf, name, is_new);
    return zn_roster_find_name(roster, name);
}

void zn_roster_set_self(struct zn_roster *roster, const char *name, bool is_new[ZN_REPLICAS_MAX])
{
    roster->self = zn_roster_add_unlisted(roster, name, is_new);
    assert(roster->self != ZN_NO_SLOT); /* the node found a slot, so the roster has one */
}

/* ---- what a replica says of itself ---- */

void zn_roster_set_own_id(struct zn_roster *roster, uint64_t member_id)
{
    assign_id(roster, roster->self, member_id);
}

/* Whether `slot` may take over the member id of `owner`: only if `owner` has the id from the
 * configuration, and the peers file lists `slot`. */
static bool may_take_id(const struct zn_roster *roster, int slot, int owner)
{
    return trusts_announcements(roster) && roster->replicas[slot].is_listed &&
           is_in_configuration(&roster->replicas[owner]);
}

bool zn_roster_announce(struct zn_roster *roster, int slot, uint64_t member_id, uint64_t now_us)
{
    assert(0 <= slot && slot < roster->n);
    assert(slot != roster->self);
    if (member_id == 0)
        return false;
    int owner = zn_roster_find_id(roster, member_id);
    if (owner == slot)
        return true;
    if (owner != ZN_NO_SLOT && !may_take_id(roster, slot, owner))
        return false;
    assign_id(roster, slot, member_id);
    roster->replicas[slot].announced_us = now_us;
    return true;
}

bool zn_roster_is_copied(const struct zn_roster *roster, uint64_t member_id)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (zn_raft_is_voter(roster->replicas[slot].member.role) != (slot == roster->self))
            return false;
    return member_id == zn_roster_self(roster)->member_id;
}

bool zn_roster_may_send(const struct zn_roster *roster, int slot,
                        enum zn_protocol_message_type type)
{
    const struct zn_replica *sender = &roster->replicas[slot];
    if (sender->is_listed)
        return true;
    if (sender->is_accepted_leader && type == ZN_PROTOCOL_MSG_DISCOVER_RESPONSE)
        return true;
    if (!sender->is_accepted_leader &&
        (sender->member.id == 0 || !zn_roster_needs_unlisted(roster)))
        return false; /* it is connected for another log */
    switch (type) {
    case ZN_PROTOCOL_MSG_RAFT:
    case ZN_PROTOCOL_MSG_DISCOVER: /* with its new member id */
    case ZN_PROTOCOL_MSG_PROGRESS:
    case ZN_PROTOCOL_MSG_HEALTH_REPORT:
    case ZN_PROTOCOL_MSG_ROOM:
    case ZN_PROTOCOL_MSG_QUORUM:
    case ZN_PROTOCOL_MSG_QUORUM_RESPONSE: return true;
    default: return false;
    }
}

bool zn_roster_accept_incarnation(struct zn_roster *roster, int slot, uint64_t incarnation)
{
    assert(0 <= slot && slot < roster->n);
    struct zn_replica *replica = &roster->replicas[slot];
    if (incarnation == replica->former_incarnation)
        return false;
    if (incarnation != replica->incarnation) {
        replica->former_incarnation = replica->incarnation;
        replica->incarnation = incarnation;
        replica->announced = (struct zn_program){0};
    }
    return true;
}
