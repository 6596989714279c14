/* SPDX-License-Identifier: MIT */
/*
 * Membership: keeps the roster in step with the peers file, the configuration and the connections,
 * and at the leader runs log/protocols/membership.h.
 *
 * The node stays connected to every member, whatever its own peers file says.
 */
#ifndef ZN_LOG_GROUP_MEMBERSHIP_DRIVER_H
#define ZN_LOG_GROUP_MEMBERSHIP_DRIVER_H

#include "zmqnet.h"

struct zn_group;

void zn_membership_driver_close(struct zn_group *group);

/* Updates the roster from the node's peers file. Call it when the node has a new peers file, or new
 * indexes for the replicas. */
void zn_membership_driver_file_changed(struct zn_group *group);
/* Updates the roster if Raft has a new configuration, or a new id for this replica. */
void zn_membership_driver_follow_raft(struct zn_group *group);

/* Housekeeping, for each replica: handles a new connection, and reminds a removed replica to reload
 * its peers file. */
void zn_membership_driver_tick(struct zn_group *group, int slot);
/* Checks at startup that a replica which is to keep the state runs the log's program. Returns 0 or
 * ZMQNET_ECONFIG. */
int zn_membership_driver_check_program(const struct zn_group *group, struct zmqnet_diag *diag);
/* Repeats zn_membership_driver_check_program() before entries are applied, and stops the group if
 * the check fails. */
void zn_membership_driver_stop_other_program(struct zn_group *group);
/* Housekeeping: restarts Raft if a replica that had stopped keeping the log has a new role. */
void zn_membership_driver_follow_role(struct zn_group *group);
/* Housekeeping: moves the configuration towards the peers file. A leader may propose a
 * configuration, or transfer leadership. */
void zn_membership_driver_reconcile(struct zn_group *group);
/* At the leader: returns the result of zn_membership_is_at_rest() for this group. */
bool zn_membership_driver_is_at_rest(const struct zn_group *group);

#endif
