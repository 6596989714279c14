/* SPDX-License-Identifier: MIT */
/*
 * The Raft groups of a node, as one module of its loop. They share the connections and the disk.
 *
 * A closed group stays here until the last one is closed, and with it the node: the loop, the
 * workers and the kernel may still use its memory.
 */
#ifndef ZN_RSM_GROUPS_H
#define ZN_RSM_GROUPS_H

#include <stdatomic.h>

#include "node/module.h"
#include "rsm/wal_ring.h"

struct zmqnet_raft;

struct zn_groups {
    struct zn_module module;
    struct zmqnet_raft *all[ZN_RAFT_LOGS_MAX];
    int n;
    atomic_int open_n;
    struct zn_wal_ring wal_ring;
    int next_writer; /* the group that writes first in the next batch */
};

/* Before the node runs: the group gets its turns from now on. Returns 0, ZMQNET_ESTATE (the node
 * runs, or has a log of this name), ZMQNET_EFULL, ZMQNET_ENOMEM. */
int zn_groups_add(struct zmqnet_raft *group);

#endif
