/* SPDX-License-Identifier: MIT */
/*
 * The peers file in memory: derived fields, lookups, reference counting. It is immutable once
 * complete, so any thread may read it.
 */
#include "mesh/peers/peers.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/abi.h"
#include "base/le64.h"

/* ---- hashes, as docs/reference/wire.md has them ---- */

/* FNV-1a over the formatted text. Write a NUL with %c. */
__attribute__((format(printf, 2, 3))) static uint64_t hash_text(uint64_t h, const char *format, ...)
{
    char text[ZN_NAME_MAX + ZN_HOST_MAX + 16];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    assert(n < (int)sizeof text);
    for (int i = 0; i < n; i++)
        h = (h ^ (unsigned char)text[i]) * ZN_FNV_PRIME;
    return h;
}

static void keys_text(const struct zn_keys *keys, char text[ZMQNET_KEYS_MAX][ZMQNET_KEY_TEXT_MAX])
{
    for (size_t i = 0; i < ZMQNET_KEYS_MAX; i++) {
        text[i][0] = '\0';
        if (i < keys->n)
            zn_key_write(keys->bytes[i], text[i]);
    }
}

/* Hashes the keys of an owner, and ends its line. */
static uint64_t hash_keys(uint64_t h, const struct zn_keys *keys)
{
    char text[ZMQNET_KEYS_MAX][ZMQNET_KEY_TEXT_MAX];
    keys_text(keys, text);
    for (size_t i = 0; i < keys->n; i++)
        h = hash_text(h, "%c%s", 0, text[i]);
    return hash_text(h, "\n");
}

/* The machines of a managed cluster may know a replica by different addresses. */
static uint64_t hash_replica(uint64_t h, const struct zn_peers_replica *replica, bool is_managed)
{
    const struct zmqnet_replica *r = &replica->shown;
    h = hash_text(h, "%s", r->name);
    if (!is_managed)
        h = hash_text(h, "%c%s%c%u", 0, r->host, 0, (unsigned)r->port);
    if (r->role != ZMQNET_ROLE_MEMBER)
        h = hash_text(h, "%c%s", 0, zmqnet_role_name(r->role));
    if (r->lead != 0)
        h = hash_text(h, "%c%s", 0, r->lead > 0 ? "first" : "last");
    if (*replica->zone)
        h = hash_text(h, "%czone=%s", 0, replica->zone);
    return hash_keys(h, &replica->owner.keys);
}

static uint64_t hash_client(uint64_t h, const struct zn_owner *client)
{
    h = hash_text(h, "%s%c%s", client->name, 0, zmqnet_right_name(client->may));
    return hash_keys(h, &client->keys);
}

/* The indices of n owners by name, because the order in the file makes no difference. */
static void sort(const zmqnet_peers *peers, size_t first, size_t n, uint8_t *sorted)
{
    for (size_t i = 0; i < n; i++) {
        const char *name = zn_peers_at(peers, first + i)->name;
        size_t k = i;
        for (; k > 0; k--) {
            if (strcmp(zn_peers_at(peers, first + sorted[k - 1])->name, name) < 0)
                break;
            sorted[k] = sorted[k - 1];
        }
        sorted[k] = (uint8_t)i;
    }
}

static uint64_t hash_log(uint64_t h, const zmqnet_peers *peers, const struct zn_peers_log *log)
{
    h = hash_text(h, "log%c%s", 0, log->name);
    if (log->shards_n > 0)
        h = hash_text(h, "%cshards=%u%creplicas=%u", 0, log->shards_n, 0, log->replicas_n);
    for (size_t i = 0; i < peers->n; i++)
        if (zn_set_has(&log->members, peers->sorted[i]))
            h = hash_text(h, "%c%s", 0, peers->replicas[peers->sorted[i]].owner.name);
    return hash_text(h, "\n");
}

static void hash_all(zmqnet_peers *peers)
{
    uint8_t clients[ZN_KEYED_CLIENTS_MAX];
    uint64_t hash = ZN_FNV_START;
    uint64_t keys_hash = ZN_FNV_START;
    peers->names_hash = ZN_FNV_START;
    sort(peers, 0, peers->n, peers->sorted);
    sort(peers, peers->n, peers->clients_n, clients);
    for (size_t i = 0; i < peers->n; i++) {
        const struct zn_peers_replica *replica = &peers->replicas[peers->sorted[i]];
        hash = hash_replica(hash, replica, peers->managed.is_on);
        keys_hash =
            hash_keys(hash_text(keys_hash, "%s", replica->shown.name), &replica->owner.keys);
        peers->names_hash = hash_text(peers->names_hash, "%s%s\n", replica->shown.name,
                                      replica->is_joining ? " joining" : "");
    }
    for (size_t i = 0; i < peers->clients_n; i++) {
        const struct zn_owner *client = &peers->clients[clients[i]];
        hash = hash_client(hash, client);
        keys_hash = hash_client(keys_hash, client);
    }
    if (*peers->mesh) {
        hash = hash_text(hash, "mesh%c%s\n", 0, peers->mesh);
        peers->mesh_hash = hash_text(ZN_FNV_START, "%s", peers->mesh);
    }
    if (peers->security == ZMQNET_SECURITY_MOVING) {
        hash = hash_text(hash, "moving\n");
        keys_hash = hash_text(keys_hash, "moving\n");
    }
    for (size_t i = 0; i < peers->logs_n; i++)
        hash = hash_log(hash, peers, &peers->logs[i]);
    const struct zn_lineage *lineage = &peers->managed.lineage;
    if (lineage->epochs_n > 0)
        hash = hash_text(hash, "cluster%c%016llx%c%llu\n", 0,
                         (unsigned long long)lineage->epochs[lineage->epochs_n - 1], 0,
                         (unsigned long long)lineage->version);
    peers->hash = hash;
    peers->keys_hash = peers->security == ZMQNET_SECURITY_NONE ? 0 : keys_hash;
}

/* ---- construction ---- */

static void point_to_texts(struct zn_peers_replica *r)
{
    r->shown.name = r->owner.name;
    r->shown.host = r->host;
    r->shown.endpoint = r->endpoint;
    r->shown.zone = r->zone;
}

static int compare_logs(const void *a, const void *b)
{
    const struct zn_peers_log *first = a;
    const struct zn_peers_log *second = b;
    return strcmp(first->name, second->name);
}

void zn_peers_complete(zmqnet_peers *peers)
{
    assert(peers->n >= 1 && peers->n <= ZN_REPLICAS_MAX);
    atomic_init(&peers->refs, 1);
    peers->members_n = peers->n;
    for (struct zn_peers_replica *r = peers->replicas; r < peers->replicas + peers->n; r++) {
        snprintf(r->endpoint, sizeof r->endpoint,
                 strchr(r->host, ':') ? "tcp://[%s]:%u" : "tcp://%s:%u", r->host,
                 (unsigned)r->shown.port);
        point_to_texts(r);
        peers->joining_n += r->is_joining;
    }
    qsort(peers->logs, peers->logs_n, sizeof *peers->logs, compare_logs);
    hash_all(peers);
}

static void place(zmqnet_peers *placed, size_t to, const struct zn_peers_replica *replica)
{
    assert(to < ZN_REPLICAS_MAX);
    if (placed->n <= to)
        placed->n = to + 1;
    placed->replicas[to] = *replica;
    point_to_texts(&placed->replicas[to]);
}

const zmqnet_peers *zn_peers_place(const zmqnet_peers *file, const zmqnet_peers *unlisted,
                                   const uint8_t *slots)
{
    zmqnet_peers *placed = malloc(sizeof *placed);
    if (!placed)
        return NULL;
    /* Skips the reference count, which other threads may be changing. */
    memcpy(&placed->refs + 1, &file->refs + 1, sizeof *placed - sizeof placed->refs);
    atomic_init(&placed->refs, 1);
    memset(placed->replicas, 0, sizeof placed->replicas);
    placed->text = NULL;
    placed->text_bytes = 0;
    placed->n = 0;
    for (size_t i = 0; i < file->n; i++) {
        placed->sorted[i] = slots[file->sorted[i]];
        place(placed, slots[i], &file->replicas[i]);
    }
    for (size_t i = 0; unlisted && i < unlisted->n; i++) {
        uint8_t to = slots[file->n + i];
        if (placed->replicas[to].shown.name)
            continue;
        zn_set_add(&placed->unlisted, to);
        place(placed, to, &unlisted->replicas[i]);
    }
    return placed;
}

/* ---- replicas ---- */

uint64_t zmqnet_peers_hash(const zmqnet_peers *peers) { return peers->hash; }

uint64_t zmqnet_peers_keys_hash(const zmqnet_peers *peers) { return peers->keys_hash; }

size_t zmqnet_peers_count(const zmqnet_peers *peers) { return peers->n; }

const struct zmqnet_replica *zmqnet_peers_get(const zmqnet_peers *peers, size_t i)
{
    return i < peers->n ? &peers->replicas[i].shown : NULL;
}

int zmqnet_peers_find(const zmqnet_peers *peers, const char *name)
{
    for (size_t i = 0; name && i < peers->n; i++)
        if (strcmp(peers->replicas[i].owner.name, name) == 0)
            return (int)i;
    return -1;
}

const struct zn_peers_log *zn_peers_find_log(const zmqnet_peers *peers, const char *name)
{
    for (size_t i = 0; name && i < peers->logs_n; i++)
        if (strcmp(peers->logs[i].name, name) == 0)
            return &peers->logs[i];
    return NULL;
}

void zmqnet_peers_free(zmqnet_peers **peers)
{
    const zmqnet_peers *constant = *peers;
    *peers = NULL;
    zn_peers_drop(&constant);
}

/* ---- owners of keys ---- */

const struct zn_owner *zn_peers_at(const zmqnet_peers *peers, size_t i)
{
    if (i < peers->n)
        return &peers->replicas[i].owner;
    return i - peers->n < peers->clients_n ? &peers->clients[i - peers->n] : NULL;
}

bool zn_keys_have(const struct zn_keys *keys, const uint8_t key[ZN_KEY_BYTES])
{
    for (size_t i = 0; i < keys->n; i++)
        if (memcmp(keys->bytes[i], key, ZN_KEY_BYTES) == 0)
            return true;
    return false;
}

/* The index for zn_peers_at(), or -1. An unlisted member loses a key that the file gives to another
 * name, as when a member is renamed. */
static int find_key(const zmqnet_peers *peers, const uint8_t key[ZN_KEY_BYTES])
{
    int unlisted = -1;
    for (size_t i = 0; i < peers->n + peers->clients_n; i++) {
        if (!zn_keys_have(&zn_peers_at(peers, i)->keys, key))
            continue;
        if (i >= peers->n || !zn_set_has(&peers->unlisted, (int)i))
            return (int)i;
        unlisted = (int)i;
    }
    return unlisted;
}

static bool find_guest(const struct zn_managed *managed, const uint8_t key[ZN_KEY_BYTES],
                       struct zn_principal *owner)
{
    enum zn_guest_kind kind = managed->retires_strangers ? ZN_GUEST_RETIRED : ZN_GUEST_REVOKED;
    for (const struct zn_guest *g = managed->guests; g < managed->guests + managed->guests_n; g++)
        if (memcmp(g->key, key, ZN_KEY_BYTES) == 0)
            kind = g->kind;
    if (kind == ZN_GUEST_REVOKED)
        return false;
    bool is_retired = kind == ZN_GUEST_RETIRED;
    *owner = (struct zn_principal){.proof = is_retired ? ZN_PROOF_RETIRED : ZN_PROOF_INVITED,
                                   .key = zn_le64_get(key),
                                   .owner = zn_le64_get(key) & ~ZN_OWNER_LOCAL};
    return true;
}

bool zn_peers_owner(const zmqnet_peers *peers, const uint8_t key[ZN_KEY_BYTES],
                    struct zn_principal *owner)
{
    if (!key) {
        bool open = peers->security == ZMQNET_SECURITY_NONE;
        *owner = (struct zn_principal){.proof = open ? ZN_PROOF_NONE : ZN_PROOF_MISSING};
        return peers->security != ZMQNET_SECURITY_REQUIRED;
    }
    int found = find_key(peers, key);
    if (found < 0)
        return find_guest(&peers->managed, key, owner);
    const struct zn_owner *o = zn_peers_at(peers, (size_t)found);
    bool is_replica = (size_t)found < peers->n;
    /* All keys of an owner are the same owner, at every replica. */
    *owner = (struct zn_principal){.proof = is_replica ? ZN_PROOF_REPLICA : ZN_PROOF_CLIENT,
                                   .index = is_replica ? found : found - (int)peers->n,
                                   .may = o->may,
                                   .key = zn_le64_get(key),
                                   .owner = zn_le64_get(o->keys.bytes[0]) & ~ZN_OWNER_LOCAL};
    return true;
}

const char *zmqnet_peers_mesh(const zmqnet_peers *peers) { return peers->mesh; }

enum zmqnet_security zmqnet_peers_security(const zmqnet_peers *peers) { return peers->security; }

bool zmqnet_peers_owner(const zmqnet_peers *peers, size_t i, struct zmqnet_key_owner *out,
                        size_t size)
{
    const struct zn_owner *owner = zn_peers_at(peers, i);
    if (!owner)
        return false;
    struct zmqnet_key_owner own = {.name = owner->name, .may = owner->may};
    keys_text(&owner->keys, own.keys);
    zn_abi_copy_out(out, size, &own, sizeof own);
    return true;
}

/* Only the count changes, and the memory comes from calloc(), so these casts are allowed. */
const zmqnet_peers *zn_peers_ref(const zmqnet_peers *peers)
{
    zmqnet_peers *counted = (zmqnet_peers *)peers;
    unsigned before = atomic_fetch_add_explicit(&counted->refs, 1, memory_order_relaxed);
    assert(before > 0);
    return peers;
}

void zn_peers_drop(const zmqnet_peers **peers)
{
    zmqnet_peers *counted = (zmqnet_peers *)*peers;
    *peers = NULL;
    if (!counted)
        return;
    unsigned before = atomic_fetch_sub_explicit(&counted->refs, 1, memory_order_acq_rel);
    assert(before > 0);
    if (before == 1)
        free(counted);
}
