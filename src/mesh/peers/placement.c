/* SPDX-License-Identifier: MIT */
#include "mesh/peers/placement.h"

#include <string.h>

#include "mesh/peers/peers.h"

/* ---- names ---- */

bool zn_shard_name_of_key(char name[ZN_NAME_MAX + 1], const zmqnet_peers *file, const char *log,
                          const void *key, size_t key_bytes)
{
    if (!log && file->logs_n == 1)
        log = file->logs[0].name;
    uint32_t count = zmqnet_peers_shards(file, log);
    if (count > 0)
        zn_shard_name_write(name, log, zmqnet_shard_of(key, key_bytes, count), count);
    return count > 0;
}

/* ---- the hash: FNV-1a, whose low bits the finalizer of SplitMix64 makes up for ---- */

static uint64_t add_bytes(uint64_t h, const void *data, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        h = (h ^ ((const uint8_t *)data)[i]) * ZN_FNV_PRIME;
    return h;
}

static uint64_t finalize(uint64_t h)
{
    h = (h ^ h >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    h = (h ^ h >> 27) * UINT64_C(0x94d049bb133111eb);
    return h ^ h >> 31;
}

uint32_t zmqnet_shard_of(const void *key, size_t key_bytes, uint32_t shards)
{
    return shards == 0 ? 0 : (uint32_t)(finalize(add_bytes(ZN_FNV_START, key, key_bytes)) % shards);
}

uint64_t zn_placement_score(const char *log, const char *replica)
{
    uint64_t h = add_bytes(ZN_FNV_START, log, strlen(log) + 1);
    return finalize(add_bytes(h, replica, strlen(replica)));
}

/* ---- placement ---- */

uint32_t zmqnet_peers_shards(const zmqnet_peers *peers, const char *log)
{
    const struct zn_peers_log *found = zn_peers_find_log(peers, log);
    return found ? found->shards_n : 0;
}

const char *zn_placement_log(const zmqnet_peers *file, size_t i)
{
    return i < file->logs_n ? file->logs[i].name : NULL;
}

/* A replica without a zone is alone in one. */
static int count_in_zone(const zmqnet_peers *file, const struct zn_placement *chosen, int replica)
{
    const char *zone = file->replicas[replica].zone;
    int n = 0;
    for (int i = 0; *zone && i < chosen->n; i++)
        n += strcmp(file->replicas[chosen->replicas[i]].zone, zone) == 0;
    return n;
}

/* Each time the highest score among those whose zone has the fewest so far. */
struct zn_placement zn_placement_of(const zmqnet_peers *file, const char *name)
{
    struct zn_placement chosen = {0};
    struct zn_shard_name shard;
    if (!zn_shard_name_parse(name, &shard) || zmqnet_peers_shards(file, shard.log) != shard.count)
        return chosen;
    const struct zn_peers_log *log = zn_peers_find_log(file, shard.log);
    struct zn_set left = log->members;
    uint64_t scores[ZN_REPLICAS_MAX];
    ZN_SET_EACH (i, &left)
        scores[i] = zn_placement_score(name, file->replicas[i].owner.name);
    while (chosen.n < (int)log->replicas_n && !zn_set_is_empty(&left)) {
        int best = -1;
        int best_n = 0;
        ZN_SET_EACH (i, &left) {
            int n = count_in_zone(file, &chosen, i);
            if (best < 0 || n < best_n || (n == best_n && scores[i] > scores[best])) {
                best = i;
                best_n = n;
            }
        }
        chosen.replicas[chosen.n++] = best;
        zn_set_remove(&left, best);
    }
    return chosen;
}

enum zmqnet_role zmqnet_peers_role(const zmqnet_peers *peers, const char *log, const char *name)
{
    int index = zmqnet_peers_find(peers, name);
    struct zn_shard_name shard;
    if (index < 0)
        return ZMQNET_ROLE_NONE;
    if (log && zn_shard_name_parse(log, &shard)) {
        const struct zn_placement placement = zn_placement_of(peers, log);
        for (int i = 0; i < placement.n; i++)
            if (placement.replicas[i] == index)
                return ZMQNET_ROLE_MEMBER;
        return ZMQNET_ROLE_NONE;
    }
    const struct zn_peers_log *listed = zn_peers_find_log(peers, log);
    if (!listed)
        return peers->replicas[index].shown.role;
    bool is_member = listed->shards_n == 0 && zn_set_has(&listed->members, index);
    return is_member ? ZMQNET_ROLE_MEMBER : ZMQNET_ROLE_NONE;
}

struct zn_bitmap zn_placement_shards_at(const zmqnet_peers *file, const char *log,
                                        const char *replica)
{
    struct zn_bitmap placed = {0};
    uint32_t count = zmqnet_peers_shards(file, log);
    for (uint32_t number = 0; number < count; number++) {
        char name[ZN_NAME_MAX + 1];
        zn_shard_name_write(name, log, number, count);
        zn_bitmap_put(&placed, (int)number,
                      zmqnet_peers_role(file, name, replica) == ZMQNET_ROLE_MEMBER);
    }
    return placed;
}
