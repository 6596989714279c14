/* SPDX-License-Identifier: MIT */
/* Runs the bootstrap protocol of cluster/bootstrap.h: its messages, its disk write, its events. */
#ifndef ZN_GROUP_BOOTSTRAP_DRIVER_H
#define ZN_GROUP_BOOTSTRAP_DRIVER_H

#include "cluster/message.h"
#include "store/store.h"

struct zn_group;

/* After zn_startup_open(). */
void zn_bootstrap_driver_init(struct zn_group *group);

/* Begins a log that the owner has agreed on with the others, without the bootstrap protocol. */
void zn_bootstrap_driver_begin_with(struct zn_group *group, uint64_t log_id,
                                    struct zn_raft_command *first_configuration);

/* Sends Discover to one replica. */
void zn_bootstrap_driver_send(struct zn_group *group, int to);
void zn_bootstrap_driver_tick(struct zn_group *group);
/* For ZN_STORE_BOOTSTRAP_SAVED and ZN_STORE_LOG_BEGUN. */
void zn_bootstrap_driver_recorded(struct zn_group *group, const struct zn_store_completion *saved);
void zn_bootstrap_driver_persisted(struct zn_group *group, const struct zn_store_completion *begun);
/* Announces a change of this replica's member id to all replicas. Raft takes a new id when it finds
 * its data directory stale, and the leader has to learn of it. */
void zn_bootstrap_driver_check_member_id(struct zn_group *group);

/* Checks that a received message belongs to this log. If not, the caller drops it. */
bool zn_bootstrap_driver_is_same_log(struct zn_group *group, int from,
                                     const struct zn_cluster_header *header);
void zn_bootstrap_driver_receive(struct zn_group *group, int from,
                                 const struct zn_discover *request);
void zn_bootstrap_driver_receive_response(struct zn_group *group, int from, uint64_t log_id,
                                          const struct zn_discover_response *response);

#endif
