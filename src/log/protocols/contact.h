/* SPDX-License-Identifier: MIT */
/*
 * A member's contact (its name, address and keys) is stored as the context of that member in the
 * Raft configuration. So every replica can connect to every member, whatever its own peers file
 * says.
 *
 *     | length (1) | name | length (1) | host | port (2, little-endian) | keys (32 each) |
 */
#ifndef ZN_LOG_PROTOCOLS_CONTACT_H
#define ZN_LOG_PROTOCOLS_CONTACT_H

#include "base/limits.h"
#include "mesh/peers/contact.h"
#include "raft/configuration.h"

#define ZN_CONTACT_BYTES_MAX                                                                       \
    (1 + ZN_NAME_MAX + 1 + ZN_HOST_MAX + 2 + ZMQNET_KEYS_MAX * ZN_KEY_BYTES)

/* Encodes the contact of the replica with this index in the file. Returns the length. */
uint32_t zn_contact_encode(const zmqnet_peers *file, int index, uint8_t out[ZN_CONTACT_BYTES_MAX]);

/* Encodes a contact. Returns the length. */
uint32_t zn_contact_write(const struct zn_contact *contact, uint8_t out[ZN_CONTACT_BYTES_MAX]);

/* Decodes the member's context. If the context is missing or malformed, returns an all-zero
 * contact, whose name is empty. */
struct zn_contact zn_contact_of_member(const struct zn_raft_member *member);

/* Returns whether the member has the contact of the replica with this index in the file. */
bool zn_contact_matches(const struct zn_raft_member *member, const zmqnet_peers *file, int index);

/* Returns the position of the named member in the configuration, or -1 if there is no such
 * member. */
int zn_contact_find(const struct zn_raft_configuration *conf, const char *name);

/* A list of replicas, in which no name and no address occurs twice. */
struct zn_contacts {
    size_t n;
    struct zn_contact at[ZN_REPLICAS_MAX];
};

/* Adds a contact, unless its name is empty, or `all` is full or already has its name or address. */
void zn_contact_add(struct zn_contacts *all, const struct zn_contact *contact);
/* Sorts by name. */
void zn_contact_sort(struct zn_contacts *all);
/* Adds each member of a configuration to `all`, unless `all` already contains its name or address.
 * A new member may have taken the address of a dead one, so the newest members are added first. */
void zn_contact_merge(struct zn_contacts *all, const struct zn_raft_command *encoded);

#endif
