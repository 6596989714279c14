/* SPDX-License-Identifier: MIT */
/*
 * The Raft groups of a node, as one module of its loop. They share the connections and the disk.
 *
 * A closed group is detached: it gets no more turns, and has no threads or files. Its memory stays
 * until the node is closed, since answers to its forwarded requests may still come.
 */
#ifndef ZN_LOG_LOGS_H
#define ZN_LOG_LOGS_H

#include "node/module.h"
#include "calls/forward.h"
#include "runtime/schedule.h"
#include "calls/watches.h"
#include "store/store.h"

struct zmqnet_raft;

struct zn_groups {
    struct zn_module module;
    struct zmqnet_raft *logs[ZN_RAFT_LOGS_MAX]; /* that the program has opened */
    int n;
    struct zn_schedule schedule;
    struct zn_stores stores;
    struct zn_forwarder forwarder;
    struct zn_pollers pollers;
    struct zn_pool callback_pool, file_pool; /* for the workers of shards */
    bool must_pin;                           /* zn_membership_driver_pin() is due */
    uint64_t stop_left_us; /* of the time for snapshots at a clean stop, for all groups */

    /* These limits hold for the node (requests.h). */
    unsigned sharers_n;             /* groups that may share them; constant while the node runs */
    uint64_t entry_bytes;           /* of entries in memory, as of each group's last turn */
    atomic_ullong call_bytes;       /* the bodies of open appends */
    struct zn_quotas client_quotas; /* bytes of open appends and queries, by owner */
    struct zn_quotas backup_quotas; /* chunks that are being read, by owner */
    struct zn_quotas held_quotas;   /* bytes of blocking queries, by owner */
};

/* NULL: the node has never had a log. */
struct zn_groups *zn_groups_of(zmqnet_node *node);
/* The open log or shard with this name; NULL: there is none. In the loop, or before it runs. */
struct zmqnet_raft *zn_groups_find(const struct zn_groups *groups, const char *name);

/* When the loop has let go of the group, or has ended: joins its threads, and closes its files. */
void zn_groups_release(struct zmqnet_raft *group);

/* Before the node runs: the group gets its turns from now on. The first one opens the channel of
 * clients, whose handlers get the struct zn_groups. Returns 0, ZMQNET_ESTATE (the node runs, or has
 * a log of this name, or that channel), ZMQNET_EFULL, ZMQNET_ENOMEM. */
int zn_groups_add(struct zmqnet_raft *group, zmqnet_handler on_request,
                  zn_long_poll_handler *on_long_poll);

#endif
