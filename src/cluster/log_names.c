/* SPDX-License-Identifier: MIT */
#include "cluster/log_names.h"

#include <stdio.h>
#include <string.h>

bool zn_log_names_has(const struct zn_log_names *names, const char *name)
{
    for (size_t i = 0; i < names->n; i++)
        if (strcmp(names->at[i], name) == 0)
            return true;
    return false;
}

void zn_log_names_add(struct zn_log_names *names, const char *name)
{
    if (names->n < ZN_RAFT_LOGS_MAX && !zn_log_names_has(names, name))
        snprintf(names->at[names->n++], sizeof *names->at, "%s", name);
}

void zn_log_names_erase(struct zn_log_names *names, const char *name)
{
    for (size_t i = 0; i < names->n; i++)
        if (strcmp(names->at[i], name) == 0)
            memmove(names->at[i], names->at[--names->n], sizeof *names->at);
}
