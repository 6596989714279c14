/* SPDX-License-Identifier: MIT */
/*
 * Startup: from the data directory to a Raft instance, into which the store replays the snapshot's
 * header and the WAL. What becomes of a file that is
 *
 *   corrupt      It is quarantined at once, and the replica takes a new member id. Without another
 *                member to send the rest, the log does not open and nothing changes.
 *   unreadable   It may be valid. The group has no Raft instance, and tries again each second. It
 *                quarantines the file only if a leader has a majority without this replica.
 *   quarantined  It is deleted when the replica is a caught-up member again. If the disk is full,
 *                or the replica is to keep no log, also when a leader says that a majority of full
 *                members has all that is committed.
 */
#ifndef ZN_LOG_GROUP_STARTUP_H
#define ZN_LOG_GROUP_STARTUP_H

#include "disk/driver/logstore.h"
#include "log/protocols/message.h"

struct zn_group;

/* Opens the data directory, and blocks. The group gets no Raft instance if that belongs to no log
 * yet, or has an unreadable file. `others`: as for zn_logstore_lock(). */
int zn_startup_open(struct zn_group *group, const struct zn_logstores *others,
                    struct zmqnet_diag *diag);
/* Replaces zn_startup_open() for a group that is added while the loop runs. The parameters are
 * those of zn_logstore_create(). */
void zn_startup_create(struct zn_group *group, const struct zn_logstore *neighbour,
                       uint64_t storage_id);
/* Warns that options.restore has no effect. */
void zn_startup_report_leftover_restore(struct zn_group *group);
/* After zn_logstore_drain(). */
void zn_startup_close(struct zn_group *group);

/* A recovery has succeeded: gives its Raft instance to the group. */
void zn_startup_start_raft(struct zn_group *group, const struct zn_recovered *found);
/* For ZN_LOGSTORE_RECOVERED. */
void zn_startup_resume(struct zn_group *group, const struct zn_logstore_completion *recovered);

/* Asks whether the log can do without this replica's files. */
void zn_startup_ask_for_quorum(struct zn_group *group);
void zn_startup_tick(struct zn_group *group);
void zn_startup_receive(struct zn_group *group, int from, const struct zn_quorum_request *request);
void zn_startup_receive_response(struct zn_group *group, const struct zn_quorum_response *response);

#endif
