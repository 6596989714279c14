/* SPDX-License-Identifier: MIT */
/*
 * A shard is a log named like "users.17-of-256". The name includes the number of shards, so a
 * client, replica, subdirectory or backup that assumes a different number can never match the shard
 * by mistake.
 */
#ifndef ZN_BASE_SHARD_NAME_H
#define ZN_BASE_SHARD_NAME_H

#include <stdint.h>

#include "base/limits.h"

struct zn_shard_name {
    char log[ZN_NAME_MAX + 1];
    uint32_t number, count; /* number < count <= ZN_SHARDS_MAX */
};

/* Writes the name of a shard. `log` must be at most ZN_SHARDED_NAME_MAX bytes long. */
void zn_shard_name_write(char name[ZN_NAME_MAX + 1], const char *log, uint32_t number,
                         uint32_t count);
/* Splits the name of a shard into its parts. Returns false if `name` is not the name of a shard. */
bool zn_shard_name_parse(const char *name, struct zn_shard_name *shard);

#endif
