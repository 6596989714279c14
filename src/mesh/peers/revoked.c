/* SPDX-License-Identifier: MIT */
#include "mesh/peers/revoked.h"

#include <string.h>

#include "base/le64.h"

static bool may_send(const zmqnet_peers *file, uint64_t key)
{
    for (size_t i = 0; i < file->n + file->clients_n; i++) {
        const struct zn_owner *owner = zn_peers_at(file, i);
        for (size_t k = 0; k < owner->keys.n; k++)
            if (zn_le64_get(owner->keys.bytes[k]) == key)
                return i < file->n || owner->may >= ZMQNET_RIGHT_SEND;
    }
    return file->security == ZMQNET_SECURITY_NONE;
}

static void forget(struct zn_revoked *revoked, size_t i)
{
    revoked->n--;
    memmove(&revoked->keys[i], &revoked->keys[i + 1], (revoked->n - i) * sizeof *revoked->keys);
}

void zn_revoked_update(struct zn_revoked *revoked, const zmqnet_peers *last,
                       const zmqnet_peers *now)
{
    for (size_t i = revoked->n; i-- > 0;)
        if (may_send(now, revoked->keys[i]))
            forget(revoked, i);
    for (size_t i = 0; i < last->n + last->clients_n; i++) {
        const struct zn_keys *keys = &zn_peers_at(last, i)->keys;
        for (size_t k = 0; k < keys->n; k++) {
            uint64_t key = zn_le64_get(keys->bytes[k]);
            if (key == 0 || may_send(now, key) || !may_send(last, key))
                continue;
            if (revoked->n == ZN_REVOKED_KEYS_MAX)
                forget(revoked, 0);
            revoked->keys[revoked->n++] = key;
        }
    }
}

bool zn_revoked_has(const struct zn_revoked *revoked, uint64_t key)
{
    for (size_t i = 0; i < revoked->n; i++)
        if (revoked->keys[i] == key)
            return true;
    return false;
}
