/* SPDX-License-Identifier: MIT */
/* A set of the names of logs. */
#ifndef ZN_CLUSTER_LOG_NAMES_H
#define ZN_CLUSTER_LOG_NAMES_H

#include <stddef.h>

#include "base/limits.h"

struct zn_log_names {
    size_t n;
    char at[ZN_RAFT_LOGS_MAX][ZN_NAME_MAX + 1];
};

bool zn_log_names_has(const struct zn_log_names *names, const char *name);
/* Does nothing if the name is present, or the list is full. */
void zn_log_names_add(struct zn_log_names *names, const char *name);
/* Does nothing if the name is missing. Changes the order. */
void zn_log_names_erase(struct zn_log_names *names, const char *name);

#endif
