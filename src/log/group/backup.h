/* SPDX-License-Identifier: MIT */
/*
 * Serves a backup, which is the file of a full snapshot, chunk by chunk. The only thing that a
 * replica remembers about its clients is which snapshots they are reading (log/group/pins.h).
 */
#ifndef ZN_LOG_GROUP_BACKUP_H
#define ZN_LOG_GROUP_BACKUP_H

#include "mesh/wire/log_protocol.h"

struct zn_group;

/* Serves a request for one chunk, and returns the value that the message handler must return. At
 * offset 0, `index` is the lowest log index that the snapshot must cover, or
 * ZN_LEADERLESS_BACKUP_INDEX. Until such a snapshot exists, the response is empty and the client
 * asks again. At later offsets, `index` identifies the snapshot that is being read. */
int zn_backup_serve_chunk(struct zn_group *group, uint64_t token,
                          const struct zn_log_request *request);
/* Responds with a struct zn_log_position. Returns the value that the message handler must
 * return. */
int zn_backup_serve_position(struct zn_group *group, uint64_t token);

#endif
