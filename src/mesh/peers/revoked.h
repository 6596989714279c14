/* SPDX-License-Identifier: MIT */
/*
 * The keys that reloads have removed, or whose right they have lowered.
 *
 * Replicas that have not reloaded yet still forward calls made with a revoked key. It is not enough
 * to refuse every call that our peers file does not allow, because the key or its right may be new,
 * and the other replicas may have reloaded first.
 */
#ifndef ZN_MESH_PEERS_REVOKED_H
#define ZN_MESH_PEERS_REVOKED_H

#include "mesh/peers/limits.h"
#include "mesh/peers/peers.h"

struct zn_revoked_key {
    uint64_t key;          /* abbreviated as in struct zn_caller */
    enum zmqnet_right had; /* the key is forgotten when it gets this right back */
    enum zmqnet_right may; /* its present right, which is lower */
};

struct zn_revoked {
    /* Oldest first; the oldest key is dropped when the array is full. */
    struct zn_revoked_key keys[ZN_REVOKED_KEYS_MAX];
    size_t n;
};

/* Adds the keys that have a lower right in the file `now` than in the file `last`. Removes the keys
 * to which `now` returns their former right. */
void zn_revoked_update(struct zn_revoked *revoked, const zmqnet_peers *last,
                       const zmqnet_peers *now);
/* Returns whether a reload has left the key with less than the right `needed`. */
bool zn_revoked_has(const struct zn_revoked *revoked, uint64_t key, enum zmqnet_right needed);

#endif
