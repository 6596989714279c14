/* SPDX-License-Identifier: MIT */
/*
 * Serves a backup, which is the file of a full snapshot, chunk by chunk. A replica remembers
 * nothing of its clients but which snapshots they are reading (log/group/pins.h).
 */
#ifndef ZN_LOG_GROUP_BACKUP_H
#define ZN_LOG_GROUP_BACKUP_H

#include "mesh/wire/log_protocol.h"

struct zn_group;

/* Returns what a handler does. At offset 0, `index` is the least that the snapshot must cover, or
 * ZN_LEADERLESS_BACKUP_INDEX; until there is one, the answer is empty and the client asks again. At
 * later offsets, `index` is that of the snapshot. */
int zn_backup_serve_chunk(struct zn_group *group, uint64_t token,
                          const struct zn_log_request *request);
/* Answers with a struct zn_log_position. Returns as a handler. */
int zn_backup_serve_position(struct zn_group *group, uint64_t token);

#endif
