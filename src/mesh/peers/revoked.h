/* SPDX-License-Identifier: MIT */
/*
 * The keys that reloads have revoked, abbreviated as in struct zn_caller.
 *
 * Replicas that have not reloaded yet still forward calls made with a revoked key. It is not enough
 * to refuse every key that is missing from our peers file, because such a key may be new, and the
 * other replicas may have reloaded first.
 */
#ifndef ZN_MESH_PEERS_REVOKED_H
#define ZN_MESH_PEERS_REVOKED_H

#include "mesh/peers/limits.h"
#include "mesh/peers/peers.h"

struct zn_revoked {
    /* Oldest first; the oldest key is dropped when the array is full. */
    uint64_t keys[ZN_REVOKED_KEYS_MAX];
    size_t n;
};

/* Adds the keys that were allowed to send by the file `last`, but are not by the file `now`.
 * Removes the keys that `now` allows to send. */
void zn_revoked_update(struct zn_revoked *revoked, const zmqnet_peers *last,
                       const zmqnet_peers *now);
bool zn_revoked_has(const struct zn_revoked *revoked, uint64_t key);

#endif
