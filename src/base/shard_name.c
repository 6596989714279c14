/* SPDX-License-Identifier: MIT */
#include "base/shard_name.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void zn_shard_name_write(char name[ZN_NAME_MAX + 1], const char *log, uint32_t number,
                         uint32_t count)
{
    int n = snprintf(name, ZN_NAME_MAX + 1, "%s.%u-of-%u", log, number, count);
    assert(n <= ZN_NAME_MAX);
}

/* It is one if we would have written it just so. */
bool zn_shard_name_parse(const char *name, struct zn_shard_name *shard)
{
    const char *dot = strrchr(name, '.');
    if (!dot || dot == name || dot - name > ZN_SHARDED_NAME_MAX)
        return false;
    char *rest;
    unsigned long number = strtoul(dot + 1, &rest, 10);
    unsigned long count = strncmp(rest, "-of-", 4) == 0 ? strtoul(rest + 4, NULL, 10) : 0;
    if (number >= count || count > ZN_SHARDS_MAX)
        return false;
    *shard = (struct zn_shard_name){.number = (uint32_t)number, .count = (uint32_t)count};
    memcpy(shard->log, name, (size_t)(dot - name));
    char written[ZN_NAME_MAX + 1];
    zn_shard_name_write(written, shard->log, shard->number, shard->count);
    return strcmp(name, written) == 0;
}
