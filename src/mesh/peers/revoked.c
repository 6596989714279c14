/* SPDX-License-Identifier: MIT */
#include "mesh/peers/revoked.h"

#include <string.h>

#include "base/le64.h"

static enum zmqnet_right right_of(const zmqnet_peers *file, uint64_t key)
{
    for (size_t i = 0; i < file->n + file->clients_n; i++) {
        const struct zn_owner *owner = zn_peers_at(file, i);
        for (size_t k = 0; k < owner->keys.n; k++)
            if (zn_le64_get(owner->keys.bytes[k]) == key)
                return i < file->n ? ZMQNET_RIGHT_OPERATE : owner->may;
    }
    return file->security == ZMQNET_SECURITY_NONE ? ZMQNET_RIGHT_OPERATE : ZMQNET_RIGHT_NONE;
}

static const struct zn_revoked_key *find(const struct zn_revoked *revoked, uint64_t key)
{
    for (size_t i = 0; i < revoked->n; i++)
        if (revoked->keys[i].key == key)
            return &revoked->keys[i];
    return NULL;
}

static void forget(struct zn_revoked *revoked, size_t i)
{
    revoked->n--;
    memmove(&revoked->keys[i], &revoked->keys[i + 1], (revoked->n - i) * sizeof *revoked->keys);
}

void zn_revoked_update(struct zn_revoked *revoked, const zmqnet_peers *last,
                       const zmqnet_peers *now)
{
    for (size_t i = revoked->n; i-- > 0;) {
        struct zn_revoked_key *entry = &revoked->keys[i];
        entry->may = right_of(now, entry->key);
        if (entry->may >= entry->had)
            forget(revoked, i);
    }
    for (size_t i = 0; i < last->n + last->clients_n; i++) {
        const struct zn_keys *keys = &zn_peers_at(last, i)->keys;
        for (size_t k = 0; k < keys->n; k++) {
            uint64_t key = zn_le64_get(keys->bytes[k]);
            const struct zn_revoked_key entry = {key, right_of(last, key), right_of(now, key)};
            /* Nothing is forwarded or held for a key that may only see the status. */
            bool has_lost = entry.may < entry.had && entry.had >= ZMQNET_RIGHT_READ;
            if (key == 0 || !has_lost || find(revoked, key))
                continue;
            if (revoked->n == ZN_REVOKED_KEYS_MAX)
                forget(revoked, 0);
            revoked->keys[revoked->n++] = entry;
        }
    }
}

bool zn_revoked_has(const struct zn_revoked *revoked, uint64_t key, enum zmqnet_right needed)
{
    const struct zn_revoked_key *entry = find(revoked, key);
    return entry && entry->may < needed;
}
