/* SPDX-License-Identifier: MIT */
/*
 * Plans the single-server changes (Raft dissertation, 4.1) that lead from the current configuration
 * to the configuration that the peers file wants.
 *
 * A new member is a learner until it has caught up (4.2.1), and an old member leaves only when a
 * new member votes in its place. So while replicas are being replaced, there is at most one voter
 * too many. The old member leaves first only if the new member cannot join beside it:
 *
 *   - A witness joins only if the voters that are up are a majority without it (raft/confchange.c).
 *     With a dead witness in the configuration, two members are no such majority. They are one once
 *     the dead witness has left.
 *   - The configuration is full.
 *
 * The planner is a pure function: the leader asks for the next step each time, and remembers
 * nothing. So another peers file can undo a half-finished change, and the next leader continues
 * where the last leader stopped.
 */
#ifndef ZN_LOG_PROTOCOLS_PLAN_H
#define ZN_LOG_PROTOCOLS_PLAN_H

#include "zmqnet.h"

/* A replica of the configuration, of the peers file, or of both. */
struct zn_plan_replica {
    enum zmqnet_role role;   /* the role in the configuration; NONE if it is not in it */
    enum zmqnet_role wanted; /* the role in the peers file; NONE if the file does not list it */
    /* The replica is connected, so it counts towards a majority if it votes. */
    bool is_up;
    bool is_caught_up;    /* a learner that may be promoted */
    bool has_new_contact; /* the file has another address or other keys for it */
    bool has_new_id;      /* the replica has lost data, and starts over as a learner */
};

struct zn_plan_step {
    enum zmqnet_change what; /* BEGUN if the step can be taken now; otherwise what it waits for */
    int slot;
    enum zmqnet_role role; /* the replica's new role; NONE if it leaves the configuration */
};

/* Returns the next step. The leader is removed last, so that leadership changes only once. If
 * `may_replace_all` is set, no current member needs to stay. That is safe for a shard, because the
 * new members of a shard cannot mistake it for a new log (bootstrap.h). */
struct zn_plan_step zn_plan_next(const struct zn_plan_replica *replicas, int n, int leader,
                                 bool may_replace_all);

#endif
