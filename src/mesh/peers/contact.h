/* SPDX-License-Identifier: MIT */
/* How to reach one replica, independent of any peers file. A replicated log stores its members in
 * this form. */
#ifndef ZN_MESH_PEERS_CONTACT_H
#define ZN_MESH_PEERS_CONTACT_H

#include "base/limits.h"
#include "mesh/peers/peers.h"

struct zn_contact {
    char name[ZN_NAME_MAX + 1];
    char host[ZN_HOST_MAX + 1];
    uint16_t port;
    struct zn_keys keys;
};

struct zn_contact zn_contact_from_peers(const zmqnet_peers *peers, int index);

/* Returns whether the contact would be valid as an entry of a peers file. */
bool zn_contact_is_valid(const struct zn_contact *contact);
bool zn_contact_equal(const struct zn_contact *a, const struct zn_contact *b);

/* Builds a list of these replicas, for zn_peers_place(). The contacts must be valid and have
 * distinct names. Returns NULL if out of memory. */
const zmqnet_peers *zn_contacts_to_peers(const struct zn_contact *contacts, size_t n);

#endif
