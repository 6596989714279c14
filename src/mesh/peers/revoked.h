/* SPDX-License-Identifier: MIT */
/*
 * The keys that reloads have revoked, as in struct zn_caller.
 *
 * Calls of such a key still come from replicas that have yet to reload. A key that is merely not in
 * the peers file is another matter: it may be a new one, of which they have heard first.
 */
#ifndef ZN_MESH_PEERS_REVOKED_H
#define ZN_MESH_PEERS_REVOKED_H

#include "mesh/peers/limits.h"
#include "mesh/peers/peers.h"

struct zn_revoked {
    uint64_t keys[ZN_REVOKED_KEYS_MAX]; /* the oldest first, which gives way */
    size_t n;
};

/* Adds the keys that could send by the last file and cannot now, and forgets those that can. */
void zn_revoked_update(struct zn_revoked *revoked, const zmqnet_peers *last,
                       const zmqnet_peers *now);
bool zn_revoked_has(const struct zn_revoked *revoked, uint64_t key);

#endif
