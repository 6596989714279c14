/* SPDX-License-Identifier: MIT */
/* The I/O of InstallSnapshot (Raft dissertation, figure 5.3); raft/snapshot.c has its rules. */
#ifndef ZN_LOG_GROUP_SNAPSHOT_TRANSFER_H
#define ZN_LOG_GROUP_SNAPSHOT_TRANSFER_H

#include "disk/driver/logstore.h"
#include "raft/raft.h"

struct zn_group;

/* At the leader: reads the chunk that the message names, and sends the message with that chunk. */
void zn_snapshot_transfer_send_chunk(struct zn_group *group, const struct zn_raft_message *m);

/* At the follower, before Raft gets the message. If the disk has no room for the snapshot, turns
 * the message into a heartbeat. The leader then sends the chunk again after a timeout. */
void zn_snapshot_transfer_drop_chunk_unless_room(struct zn_group *group,
                                                 struct zn_raft_install_snapshot *m);
/* At the follower: writes a chunk. A failed write is noticed only when the snapshot is
 * installed. */
void zn_snapshot_transfer_store_chunk(struct zn_group *group,
                                      const struct zn_raft_install_snapshot *m, const void *chunk);
void zn_snapshot_transfer_chunk_written(struct zn_group *group, size_t bytes);
/* Carries out ZN_RAFT_ACT_INSTALL_SNAPSHOT. The installation waits only for the disk. The applier
 * loads the snapshot later, when it can. */
void zn_snapshot_transfer_install(struct zn_group *group, const struct zn_raft_snapshot *snapshot);
void zn_snapshot_transfer_installed(struct zn_group *group,
                                    const struct zn_logstore_completion *installed);
void zn_snapshot_transfer_tick(struct zn_group *group);

#endif
