/* SPDX-License-Identifier: MIT */
/*
 * The Raft groups of a node, as one module of its loop. They share the connections and the disk.
 *
 * A closed group is detached: it gets no more turns, and has no threads or files. Its memory stays
 * until the node is closed, since answers to its forwarded requests may still come.
 */
#ifndef ZN_RSM_GROUPS_H
#define ZN_RSM_GROUPS_H

#include "node/module.h"
#include "rsm/forward.h"
#include "store/store.h"

struct zmqnet_raft;

struct zn_groups {
    struct zn_module module;
    struct zmqnet_raft *all[ZN_RAFT_LOGS_MAX];
    int n;
    struct zn_stores stores;
    struct zn_forwarder forwarder;
    uint64_t stop_left_us; /* of the time for snapshots at a clean stop, for all groups */
};

/* NULL: the node has never had a log. */
struct zn_groups *zn_groups_of(zmqnet_node *node);
/* The open group with this name; NULL: there is none. In the loop, or before it runs. */
struct zmqnet_raft *zn_groups_find(const struct zn_groups *groups, const char *name);

/* When the loop has let go of the group, or has ended: joins its threads, and closes its files. */
void zn_groups_release(struct zmqnet_raft *group);
/* After that. */
void zn_groups_free_group(struct zmqnet_raft *group);

/* Before the node runs: the group gets its turns from now on. The first one opens the channel of
 * clients, whose handlers get the struct zn_groups. Returns 0, ZMQNET_ESTATE (the node runs, or has
 * a log of this name, or that channel), ZMQNET_EFULL, ZMQNET_ENOMEM. */
int zn_groups_add(struct zmqnet_raft *group, zmqnet_handler on_request,
                  zn_long_poll_handler *on_long_poll);

#endif
