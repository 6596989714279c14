/* SPDX-License-Identifier: MIT */
/* The I/O of InstallSnapshot (Raft dissertation, figure 5.3); raft/snapshot.c has its rules. */
#ifndef ZN_RSM_SNAPSHOT_TRANSFER_H
#define ZN_RSM_SNAPSHOT_TRANSFER_H

#include "raft/raft.h"
#include "rsm/worker.h"

struct zmqnet_raft;

/* At the follower. */
struct zn_snapshot_transfer {
    struct zn_job job; /* verifies what was received, and gives it its name */
    struct zn_raft_snapshot snapshot;
    struct zn_raft_command *configuration; /* of that, from the job */
    uint64_t retry_us;        /* when Raft hears that the job has failed; UINT64_MAX: it has not */
    uint64_t unwritten_bytes; /* of chunks that wait for the file worker */
    uint32_t unwritten_n;     /* such chunks */
};

/* At the leader: reads the chunk that the message names, then sends both. */
void zn_snapshot_transfer_send_chunk(struct zmqnet_raft *group, const struct zn_raft_message *m);

/* At the follower. A chunk that cannot be stored shows when the snapshot is installed. */
void zn_snapshot_transfer_store_chunk(struct zmqnet_raft *group,
                                      const struct zn_raft_install_snapshot *m, const void *chunk);
/* For ZN_RAFT_ACT_INSTALL_SNAPSHOT. It waits for the disk only: the applier loads when it can. */
void zn_snapshot_transfer_install(struct zmqnet_raft *group,
                                  const struct zn_raft_snapshot *snapshot);
void zn_snapshot_transfer_tick(struct zmqnet_raft *group);

#endif
