/* SPDX-License-Identifier: MIT */
/* A group's part of the buffers that all groups of a node share (base/scale.h). */
#ifndef ZN_LOG_GROUP_MEMORY_H
#define ZN_LOG_GROUP_MEMORY_H

#include <stdint.h>

struct zn_group;

/* Before each turn, and not earlier, because the scale is final only when all logs are open. */
void zn_group_limit_sessions(struct zn_group *group);
/* At the end of each turn: evicts entries, and sets the limits for the next turn. */
void zn_group_share_memory(struct zn_group *group);
/* How much to read from the WAL at a time, for a replay or for one follower. */
uint64_t zn_group_read_bytes_max(const struct zn_group *group);

#endif
