/* SPDX-License-Identifier: MIT */
/*
 * Runs log/protocols/bootstrap.h, log/protocols/join.h and log/protocols/identity.h for one group. It exchanges their
 * reports in Discover messages, and writes their record.
 */
#ifndef ZN_LOG_GROUP_BOOTSTRAP_DRIVER_H
#define ZN_LOG_GROUP_BOOTSTRAP_DRIVER_H

#include "disk/driver/logstore.h"
#include "log/group/group.h"
#include "log/protocols/message.h"

/* After zn_startup_open(). */
void zn_bootstrap_driver_init(struct zn_group *group);

/* Stores an origin on which the owner has agreed with the other replicas. Ends in
 * ZN_LOGSTORE_LOG_BEGUN, and can be repeated after a failure. */
void zn_bootstrap_driver_begin_with(struct zn_group *group, const struct zn_group_origin *agreed);

/* Sends Discover to one replica. */
void zn_bootstrap_driver_send(struct zn_group *group, int to);
void zn_bootstrap_driver_tick(struct zn_group *group);
/* For ZN_LOGSTORE_BOOTSTRAP_SAVED and ZN_LOGSTORE_LOG_BEGUN. */
void zn_bootstrap_driver_recorded(struct zn_group *group,
                                  const struct zn_logstore_completion *saved);
void zn_bootstrap_driver_persisted(struct zn_group *group,
                                   const struct zn_logstore_completion *begun);
/* Announces a change of this replica's member id to all replicas. Raft takes a new id when it finds
 * its data directory stale, and the leader must learn of it. */
void zn_bootstrap_driver_check_member_id(struct zn_group *group);

/* Whether the group may handle a message with this header. It handles only Discover and its
 * response if the sender belongs to another group, or if this copy has yielded. */
bool zn_bootstrap_driver_admits(struct zn_group *group, int from,
                                const struct zn_protocol_header *header);
/* `group_id` is from the header. */
void zn_bootstrap_driver_receive(struct zn_group *group, int from, uint64_t group_id,
                                 const struct zn_discover *request);
void zn_bootstrap_driver_receive_response(struct zn_group *group, int from, uint64_t group_id,
                                          const struct zn_discover_response *response);

#endif
