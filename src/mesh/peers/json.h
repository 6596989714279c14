/* SPDX-License-Identifier: MIT */
/*
 * Reads and writes the members of JSON objects that programs exchange, as opposed to those that
 * people edit. A reader returns false if the member is missing or invalid. A writer returns NULL or
 * false if memory is short.
 */
#ifndef ZN_MESH_PEERS_JSON_H
#define ZN_MESH_PEERS_JSON_H

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/key.h"
#include "base/names.h"

/* `text` has room for `size` bytes. */
static inline bool zn_json_get_text(const json_t *object, const char *member, char *text,
                                    size_t size)
{
    const char *value = json_string_value(json_object_get(object, member));
    if (!value || strlen(value) >= size)
        return false;
    stpcpy(text, value);
    return true;
}

/* The name may be "". */
static inline bool zn_json_get_name(const json_t *object, const char *member,
                                    char name[ZN_NAME_MAX + 1])
{
    return zn_json_get_text(object, member, name, ZN_NAME_MAX + 1) && zn_name_is_valid(name);
}

static inline bool zn_json_get_number(const json_t *object, const char *member, uint64_t max,
                                      uint64_t *number)
{
    const json_t *value = json_object_get(object, member);
    *number = (uint64_t)json_integer_value(value);
    return json_is_integer(value) && json_integer_value(value) >= 0 && *number <= max;
}

/* A missing member is false. */
static inline bool zn_json_is_set(const json_t *object, const char *member)
{
    return json_is_true(json_object_get(object, member));
}

static inline bool zn_json_read_key(const json_t *value, uint8_t key[ZN_KEY_BYTES])
{
    return json_is_string(value) &&
           zn_key_read(json_string_value(value), json_string_length(value), key);
}

static inline json_t *zn_json_key(const uint8_t key[ZN_KEY_BYTES])
{
    char text[ZMQNET_KEY_TEXT_MAX];
    zn_key_write(key, text);
    return json_string(text);
}

/* A random id is written as 16 hex digits, because many parsers round large numbers. */
static inline bool zn_json_read_id(const json_t *value, uint64_t *id)
{
    const char *text = json_string_value(value);
    if (!text || strlen(text) != 16 || strspn(text, "0123456789abcdef") != 16)
        return false;
    *id = strtoull(text, NULL, 16);
    return true;
}

static inline json_t *zn_json_id(uint64_t id)
{
    char text[17];
    snprintf(text, sizeof text, "%016llx", (unsigned long long)id);
    return json_string(text);
}

/* Both functions take over `value`, which may be NULL. After a failure they free the container and
 * set it to NULL, so that only the final result needs a check. */
static inline void zn_json_append(json_t **array, json_t *value)
{
    if (json_array_append_new(*array, value) == 0)
        return;
    json_decref(*array);
    *array = NULL;
}

static inline void zn_json_put(json_t **object, const char *member, json_t *value)
{
    if (json_object_set_new(*object, member, value) == 0)
        return;
    json_decref(*object);
    *object = NULL;
}

/* Takes over `value`, which may be NULL. The caller frees the text. */
static inline char *zn_json_to_text(json_t *value)
{
    /* json_dumps() ignores a failure to grow its buffer while it writes the name of a member. */
    size_t bytes = value ? json_dumpb(value, NULL, 0, JSON_COMPACT) : 0;
    char *text = bytes > 0 ? calloc(1, bytes + 1) : NULL;
    if (text && json_dumpb(value, text, bytes, JSON_COMPACT) != bytes) {
        free(text);
        text = NULL;
    }
    json_decref(value);
    return text;
}

#endif
