/* SPDX-License-Identifier: MIT */
/* A group's part of the buffers that all groups of a node share (base/scale.h). */
#ifndef ZN_LOG_GROUP_MEMORY_H
#define ZN_LOG_GROUP_MEMORY_H

#include <stdint.h>

struct zn_group;

/* Limits the size of the replies that the client sessions keep. Only the first call has an effect.
 * It is called before each turn rather than at startup, because the memory scale is final only when
 * all logs are open. */
void zn_group_limit_sessions(struct zn_group *group);
/* At the end of each turn: evicts entries, and sets the limits for the next turn. */
void zn_group_share_memory(struct zn_group *group);
/* Returns how many bytes to read from the WAL at a time, for a replay or for one follower. */
uint64_t zn_group_read_bytes_max(const struct zn_group *group);

#endif
