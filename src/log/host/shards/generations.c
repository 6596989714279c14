/* SPDX-License-Identifier: MIT */
#include "log/host/shards/generations.h"

#include "base/le64.h"
#include "base/limits.h"
#include "log/host/internal.h"

/* The hash of the table is the sum of these values, so one entry can change in constant time. */
static uint64_t hash_entry(int number, uint64_t generation)
{
    struct zn_rand mixer;
    zn_rand_seed(&mixer, generation * ZN_SHARDS_MAX + (uint64_t)number);
    return generation == 0 ? 0 : zn_rand_u64(&mixer);
}

void zn_generations_raise(struct zn_shards *shards, int number, uint64_t generation)
{
    struct zn_generations *generations = &shards->generations;
    if (generation <= generations->highest[number])
        return;
    generations->hash +=
        hash_entry(number, generation) - hash_entry(number, generations->highest[number]);
    generations->highest[number] = generation;
    shards->map.has_changed = true;
    const struct zn_shard *shard = zn_shards_at(shards, number);
    if (shard)
        zn_group_owner_changed(shard->handle.group);
}

struct zn_reader zn_generations_encode(const struct zn_shards *shards, uint8_t *data)
{
    for (size_t number = 0; number < shards->log->groups_n; number++)
        zn_le64_put(data + 8 * number, shards->generations.highest[number]);
    return (struct zn_reader){data, data + 8 * (size_t)shards->log->groups_n};
}

void zn_generations_merge(struct zn_shards *shards, struct zn_reader table)
{
    for (int number = 0; zn_reader_left(&table) > 0; number++, table.at += 8)
        zn_generations_raise(shards, number, zn_le64_get(table.at));
}

struct zn_bitmap zn_generations_find_outdated(const struct zn_shards *shards,
                                              struct zn_reader table)
{
    struct zn_bitmap outdated = {0};
    for (int number = 0; zn_reader_left(&table) > 0; number++, table.at += 8)
        zn_bitmap_put(&outdated, number,
                      zn_le64_get(table.at) < shards->generations.highest[number]);
    return outdated;
}
