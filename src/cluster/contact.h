/* SPDX-License-Identifier: MIT */
/*
 * A member's contact: its name, address and keys, as the context of its entry in the configuration.
 * So every replica can connect to every member, whatever its own peers file says.
 *
 * A contact is the JSON text of one replica of a peers file.
 */
#ifndef ZN_CLUSTER_CONTACT_H
#define ZN_CLUSTER_CONTACT_H

#include "raft/configuration.h"

/* Holds a name, an address and two keys. */
#define ZN_CONTACT_MAX 512

/* The contact of the replica with this index in the file. Returns its length. */
uint32_t zn_contact_encode(const zmqnet_peers *file, int index, char contact[ZN_CONTACT_MAX]);

/* The contact of a member; truncated if it is longer than any that a correct leader makes. */
void zn_contact_of_member(const struct zn_raft_member *member, char contact[ZN_CONTACT_MAX]);

/* Whether the member has the contact of the replica with this index in the file. */
bool zn_contact_matches(const struct zn_raft_member *member, const zmqnet_peers *file, int index);

/* The position of the member with this name in the configuration; -1: there is none. */
int zn_contact_find(const struct zn_raft_configuration *conf, const char *name);

/* Adds the members of a configuration to `all`, unless that has their name or address. A new member
 * may have taken the address of a dead one, so the newest go first. */
void zn_contact_merge(struct zn_raft_configuration *all, const struct zn_raft_command *encoded);

#endif
