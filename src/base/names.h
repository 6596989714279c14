/* SPDX-License-Identifier: MIT */
/* A list of names with commas between them, as a status has it. */
#ifndef ZN_BASE_NAMES_H
#define ZN_BASE_NAMES_H

#include <string.h>

#include "base/limits.h"

/* Leaves out a name that does not fit. The first one always does. */
static inline void zn_names_add(char list[ZN_NAME_LIST_MAX + 1], const char *name)
{
    size_t bytes = strlen(list);
    if (bytes + 1 + strlen(name) > ZN_NAME_LIST_MAX)
        return;
    if (bytes > 0)
        list[bytes++] = ',';
    memcpy(list + bytes, name, strlen(name) + 1);
}

#endif
