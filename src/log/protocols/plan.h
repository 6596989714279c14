/* SPDX-License-Identifier: MIT */
/*
 * The way from the present configuration to the one that the peers file wants, by single-server
 * changes (Raft dissertation, 4.1).
 *
 * A new member is a learner until it has caught up (4.2.1), and an old one leaves only when a new
 * one votes in its place. So while replicas are replaced, there is at most one voter too many.
 * The old one leaves first only if the new one cannot join beside it:
 *
 *   - A witness joins only if the voters that are up are a majority without it (raft/confchange.c).
 *     Two members and a dead witness are no such majority, but the two are once the dead witness
 *     has left.
 *   - The configuration is full.
 *
 * A pure function: the leader asks for the next step each time, and remembers nothing. So another
 * peers file takes a change back half-way, and the next leader goes on where the last one stopped.
 */
#ifndef ZN_LOG_PROTOCOLS_PLAN_H
#define ZN_LOG_PROTOCOLS_PLAN_H

#include "zmqnet.h"

/* A replica of the configuration, of the peers file, or of both. */
struct zn_plan_replica {
    enum zmqnet_role role;   /* in the configuration; NONE: it is not there */
    enum zmqnet_role wanted; /* by the file; NONE also if it is not there */
    bool is_up;              /* is connected, and counts if it votes */
    bool is_caught_up;       /* a learner that may be promoted */
    bool has_new_contact;    /* the file has another address or other keys for it */
    bool has_new_id;         /* has lost data, and starts over as a learner */
};

struct zn_plan_step {
    enum zmqnet_change what; /* BEGUN: it can be done now. Otherwise what it waits for */
    int slot;
    enum zmqnet_role role; /* that the replica gets; NONE: it leaves the configuration */
};

/* The leader is removed last, so that leadership changes only once. `may_replace_all`: no present
 * member has to stay. This is safe for a shard, whose new members cannot mistake it for a new log
 * (bootstrap.h). */
struct zn_plan_step zn_plan_next(const struct zn_plan_replica *replicas, int n, int leader,
                                 bool may_replace_all);

#endif
