/* SPDX-License-Identifier: MIT */
/*
 * The latest generation of each shard (log/protocols/identity.h).
 *
 * An old copy of a restored shard may never talk to a new copy, because the peers file may place
 * the shard on old machines only. So every replica remembers the highest generation that it has
 * heard of, and passes it on in its ShardReport. A report contains the whole table only if the
 * receiver has reported a different hash of the table. The table is stored with the bootstrap
 * record, because an old copy may return while all new copies are down.
 */
#ifndef ZN_LOG_HOST_SHARDS_GENERATIONS_H
#define ZN_LOG_HOST_SHARDS_GENERATIONS_H

#include "base/buffer.h"
#include "mesh/peers/bitmap.h"

struct zn_shards;

/* Notes that a copy of this generation exists. An older copy at this replica then yields. */
void zn_generations_raise(struct zn_shards *shards, int number, uint64_t generation);

/* Writes the table as one little-endian word for each shard. */
struct zn_reader zn_generations_encode(const struct zn_shards *shards, uint8_t *data);
/* Takes over the higher generations from a peer's table, which may be empty. */
void zn_generations_merge(struct zn_shards *shards, struct zn_reader table);
/* Returns the shards for which the peer's table is out of date. */
struct zn_bitmap zn_generations_find_outdated(const struct zn_shards *shards,
                                              struct zn_reader table);

#endif
