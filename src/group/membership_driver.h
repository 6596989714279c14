/* SPDX-License-Identifier: MIT */
/*
 * Membership: keeps the roster in step with the peers file, the configuration and the connections,
 * and at the leader runs cluster/membership.h.
 *
 * The node stays connected to every member, whatever its own peers file says.
 */
#ifndef ZN_GROUP_MEMBERSHIP_DRIVER_H
#define ZN_GROUP_MEMBERSHIP_DRIVER_H

#include "cluster/contact.h"

struct zmqnet_raft;
struct zn_groups;

struct zn_membership_driver {
    char absent[ZN_NAME_LIST_MAX + 1]; /* the last status points into these three */
    char outdated[ZN_NAME_LIST_MAX + 1];
    struct zmqnet_raft_member members[ZN_RAFT_MEMBERS_MAX];
    struct zn_membership_peer {
        bool has_new_connection; /* since the last tick */
        uint64_t remind_us;      /* when it is told again that it is removed; 0: never */
    } peers[ZN_REPLICAS_MAX];
};

void zn_membership_driver_close(struct zmqnet_raft *group);

/* Returns 0, or ZMQNET_ECONFIG if the log cannot follow this peers file. */
int zn_membership_driver_check_file(const struct zmqnet_raft *group, const zmqnet_peers *file,
                                    struct zmqnet_diag *diag);
/* The node has a new peers file, or new indices for the replicas. */
void zn_membership_driver_file_changed(struct zmqnet_raft *group);
void zn_membership_driver_peer_changed(struct zmqnet_raft *group, int slot,
                                       enum zmqnet_state state);
/* Updates the roster if Raft has a new configuration, or a new id for this replica. */
void zn_membership_driver_follow_raft(struct zmqnet_raft *group);

static inline bool
zn_membership_driver_has_new_connection(const struct zn_membership_driver *driver, int slot)
{
    return driver->peers[slot].has_new_connection;
}

/* Tells the node which peers the groups need connections to, besides those of its peers file. */
void zn_membership_driver_pin(struct zn_groups *groups);
/* Adds a connected replica to the roster, even though the peers file does not list it. Returns its
 * slot, or ZN_NO_SLOT. */
int zn_membership_driver_add_unlisted(struct zmqnet_raft *group, const char *name);
/* Lets a shard accept this unlisted replica, and no other, as its leader, until this replica is a
 * member in a committed configuration (shards.h). */
void zn_membership_driver_accept_leader(struct zmqnet_raft *group, const char *name);
/* In each turn, for each replica: handles a new connection, and reminds a removed replica to reload
 * its peers file. */
void zn_membership_driver_tick(struct zmqnet_raft *group, int slot);
/* A replica that is to keep the state has to run the log's program. Checks that at the start, and
 * returns 0 or ZMQNET_ECONFIG. */
int zn_membership_driver_check_program(const struct zmqnet_raft *group, struct zmqnet_diag *diag);
/* Repeats the check before entries are applied, and stops the group if it fails. */
void zn_membership_driver_stop_other_program(struct zmqnet_raft *group);
/* In each turn: restarts Raft if a replica that had stopped keeping the log has a new role. */
void zn_membership_driver_follow_role(struct zmqnet_raft *group);
/* In each turn: moves the configuration towards the peers file. A leader may propose a
 * configuration, or transfer leadership. */
void zn_membership_driver_reconcile(struct zmqnet_raft *group);
/* At the leader: as zn_membership_is_at_rest(). */
bool zn_membership_driver_is_at_rest(const struct zmqnet_raft *group);

/* Adds the members' roles and progress, and a pending change, to the log's status. */
void zn_membership_driver_status(struct zmqnet_raft *group, struct zmqnet_raft_status *log,
                                 const struct zmqnet_peer_status *peers, size_t peers_n);

#endif
