/* SPDX-License-Identifier: MIT */
/* Each call to a sharded log writes and parses a name, so this file does without printf(). */
#include "base/shard_name.h"

#include <assert.h>
#include <string.h>

#define SEPARATOR "-of-"
#define DIGITS_MAX 4
static_assert(ZN_SHARDS_MAX <= 9999, "DIGITS_MAX");
static_assert(ZN_SHARDED_NAME_MAX + sizeof "." SEPARATOR - 1 + 2 * DIGITS_MAX <= ZN_NAME_MAX,
              "the name of every shard fits");

static char *put_number(char *at, uint32_t number)
{
    if (number >= 10)
        at = put_number(at, number / 10);
    *at = (char)('0' + number % 10);
    return at + 1;
}

void zn_shard_name_write(char name[ZN_NAME_MAX + 1], const char *log, uint32_t number,
                         uint32_t count)
{
    assert(strlen(log) <= ZN_SHARDED_NAME_MAX);
    assert(number <= ZN_SHARDS_MAX && count <= ZN_SHARDS_MAX);
    char *at = stpcpy(name, log);
    *at++ = '.';
    at = stpcpy(put_number(at, number), SEPARATOR);
    *put_number(at, count) = '\0';
}

/* Returns where the number ends; NULL if there is none. A leading zero is the whole number. */
static const char *get_number(const char *at, uint32_t *number)
{
    *number = 0;
    if (*at == '0')
        return at + 1;
    int n = 0;
    for (; n < DIGITS_MAX && '0' <= at[n] && at[n] <= '9'; n++)
        *number = *number * 10 + (uint32_t)(at[n] - '0');
    return n > 0 ? at + n : NULL;
}

bool zn_shard_name_parse(const char *name, struct zn_shard_name *shard)
{
    const char *dot = strrchr(name, '.');
    if (!dot || dot == name || dot - name > ZN_SHARDED_NAME_MAX)
        return false;
    uint32_t number, count;
    const char *at = get_number(dot + 1, &number);
    if (!at || strncmp(at, SEPARATOR, strlen(SEPARATOR)) != 0)
        return false;
    at = get_number(at + strlen(SEPARATOR), &count);
    if (!at || *at != '\0' || number >= count || count > ZN_SHARDS_MAX)
        return false;
    *shard = (struct zn_shard_name){.number = number, .count = count};
    memcpy(shard->log, name, (size_t)(dot - name));
    return true;
}
