/* SPDX-License-Identifier: MIT */
/*
 * Runs bootstrap.h, join.h and identity.h of src/log/protocols for one group. This module exchanges
 * the reports of those protocols in Discover messages, and writes the bootstrap record to the disk.
 */
#ifndef ZN_LOG_GROUP_BOOTSTRAP_DRIVER_H
#define ZN_LOG_GROUP_BOOTSTRAP_DRIVER_H

#include "disk/driver/logstore.h"
#include "log/group/group.h"
#include "log/protocols/message.h"

/* Initializes the driver. Call it after zn_startup_open(). */
void zn_bootstrap_driver_init(struct zn_group *group);

/* Stores an origin on which the group's owner has agreed with the other replicas. The write ends
 * with the completion ZN_LOGSTORE_LOG_BEGUN. The call can be repeated after a failure. */
void zn_bootstrap_driver_begin_with(struct zn_group *group, const struct zn_group_origin *agreed);

/* Sends Discover to one replica. */
void zn_bootstrap_driver_send(struct zn_group *group, int to);
void zn_bootstrap_driver_tick(struct zn_group *group);
/* These handle the end of a write. zn_bootstrap_driver_recorded() handles
 * ZN_LOGSTORE_BOOTSTRAP_SAVED, for the bootstrap record. zn_bootstrap_driver_persisted() handles
 * ZN_LOGSTORE_LOG_BEGUN, and starts Raft if the new log has been stored. */
void zn_bootstrap_driver_recorded(struct zn_group *group,
                                  const struct zn_logstore_completion *saved);
void zn_bootstrap_driver_persisted(struct zn_group *group,
                                   const struct zn_logstore_completion *begun);
/* Announces a change of this replica's member id to all replicas. Raft takes a new id when it finds
 * its data directory stale, and the leader must learn of it. */
void zn_bootstrap_driver_check_member_id(struct zn_group *group);

/* Returns whether the group may handle a message with this header. If the sender belongs to another
 * group, or if this copy of the log has yielded, the group handles only Discover and
 * DiscoverResponse. */
bool zn_bootstrap_driver_admits(struct zn_group *group, int from,
                                const struct zn_protocol_header *header);
/* These handle Discover and its response. `group_id` comes from the message header. */
void zn_bootstrap_driver_receive(struct zn_group *group, int from, uint64_t group_id,
                                 const struct zn_discover *request);
void zn_bootstrap_driver_receive_response(struct zn_group *group, int from, uint64_t group_id,
                                          const struct zn_discover_response *response);

#endif
