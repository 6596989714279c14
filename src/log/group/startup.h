/* SPDX-License-Identifier: MIT */
/*
 * Startup: builds a Raft instance from the data directory. The log store replays the snapshot's
 * header and the WAL into the instance. Bad files are handled as follows.
 *
 *   corrupt      The file is quarantined at once, and the replica takes a new member id. If no
 *                other member can send the lost data, the log does not open and nothing changes.
 *   unreadable   The file may be valid. The group gets no Raft instance, and retries each second.
 *                It quarantines the file only if a leader has a majority without this replica.
 *   quarantined  The file is deleted when the replica is a caught-up member again. If the disk is
 *                full, or the replica is to keep no log, the file is also deleted when a leader
 *                reports that a majority of full members stores all committed entries.
 */
#ifndef ZN_LOG_GROUP_STARTUP_H
#define ZN_LOG_GROUP_STARTUP_H

#include "disk/driver/logstore.h"
#include "log/protocols/message.h"

struct zn_group;

/* Opens the data directory. Blocks. The group gets no Raft instance if the directory belongs to no
 * log yet, or contains an unreadable file. `others` is passed to zn_logstore_lock(). */
int zn_startup_open(struct zn_group *group, const struct zn_logstores *others,
                    struct zmqnet_diag *diag);
/* Replaces zn_startup_open() for a group that is added while the loop runs. The parameters are
 * those of zn_logstore_create(). */
void zn_startup_create(struct zn_group *group, const struct zn_logstore *neighbour,
                       uint64_t storage_id);
/* Warns that options.restore has no effect. */
void zn_startup_report_leftover_restore(struct zn_group *group);
/* Frees the Raft instance and the initial configuration that the startup may still hold. Call it
 * after zn_logstore_drain(). */
void zn_startup_close(struct zn_group *group);

/* A recovery has succeeded: gives its Raft instance to the group. */
void zn_startup_start_raft(struct zn_group *group, const struct zn_recovered *found);
/* Handles ZN_LOGSTORE_RECOVERED, which ends a recovery of the group's files while the loop runs.
 * Starts Raft if the recovery has succeeded, and otherwise stops the group. */
void zn_startup_resume(struct zn_group *group, const struct zn_logstore_completion *recovered);

/* Asks the leader whether the log can continue without this replica's files. */
void zn_startup_ask_for_quorum(struct zn_group *group);
void zn_startup_tick(struct zn_group *group);
void zn_startup_receive(struct zn_group *group, int from, const struct zn_quorum_request *request);
void zn_startup_receive_response(struct zn_group *group, const struct zn_quorum_response *response);

#endif
