/* SPDX-License-Identifier: MIT */
/* Names of logs and programs, and the comma-separated lists of names that appear in a status. */
#ifndef ZN_BASE_NAMES_H
#define ZN_BASE_NAMES_H

#include <stdio.h>
#include <string.h>

#include "base/limits.h"

/* Returns whether a name may contain this character. Every message contains a name, so we avoid
 * strspn(), which builds a table in each call. */
static inline bool zn_name_allows(char c)
{
    bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
    return is_letter || (c >= '0' && c <= '9') || c == '.' || c == '_' || c == '-';
}

/* The hidden log that stores the document of a managed cluster. No program may use this name. */
#define ZN_SYSTEM_LOG ".cluster"

static inline bool zn_name_is_system_log(const char *name)
{
    return strcmp(name, ZN_SYSTEM_LOG) == 0;
}

/* Returns whether the name is valid. The empty name is valid. */
static inline bool zn_name_is_valid(const char *name)
{
    for (size_t n = 0; name[n] != '\0'; n++)
        if (n == ZN_NAME_MAX || !zn_name_allows(name[n]))
            return false;
    return true;
}

/* Copies a name from untrusted bytes. If they are not a valid name, sets `name` to "" and returns
 * false. */
static inline bool zn_name_copy(char name[ZN_NAME_MAX + 1], const void *from, size_t bytes)
{
    memset(name, 0, ZN_NAME_MAX + 1);
    if (0 < bytes && bytes <= ZN_NAME_MAX)
        memcpy(name, from, bytes);
    if (strlen(name) == bytes && zn_name_is_valid(name))
        return true;
    name[0] = '\0';
    return false;
}

/* Appends a name to the list, unless it does not fit. The first name always fits. */
static inline void zn_names_add(char list[ZN_NAME_LIST_MAX + 1], const char *name)
{
    size_t bytes = strlen(list);
    if (bytes + 1 + strlen(name) > ZN_NAME_LIST_MAX)
        return;
    if (bytes > 0)
        list[bytes++] = ',';
    memcpy(list + bytes, name, strlen(name) + 1);
}

/* Takes the first name of a list, and returns the rest of the list. */
static inline const char *zn_names_take(const char *list, char name[ZN_NAME_MAX + 1])
{
    size_t bytes = strcspn(list, ",");
    snprintf(name, ZN_NAME_MAX + 1, "%.*s", (int)bytes, list);
    return list + bytes + (list[bytes] == ',');
}

static inline size_t zn_names_count(const char *list)
{
    size_t n = list[0] != '\0';
    for (; *list != '\0'; list++)
        n += *list == ',';
    return n;
}

/* Adds the names of `others` that are not in the list yet. */
static inline void zn_names_merge(char list[ZN_NAME_LIST_MAX + 1], const char *others)
{
    while (*others) {
        char name[ZN_NAME_MAX + 1], listed[ZN_NAME_MAX + 1] = "";
        others = zn_names_take(others, name);
        for (const char *rest = list; *rest && strcmp(listed, name) != 0;)
            rest = zn_names_take(rest, listed);
        if (strcmp(listed, name) != 0)
            zn_names_add(list, name);
    }
}

/* Names an object in an error message, for example `the log "jobs"`, or `the unnamed log` if the
 * name is empty. */
struct zn_name_phrase {
    char text[ZN_NAME_MAX + 32];
};

static inline struct zn_name_phrase zn_name_phrase(const char *noun, const char *name)
{
    struct zn_name_phrase phrase;
    if (*name)
        snprintf(phrase.text, sizeof phrase.text, "the %s \"%s\"", noun, name);
    else
        snprintf(phrase.text, sizeof phrase.text, "the unnamed %s", noun);
    return phrase;
}

#endif
