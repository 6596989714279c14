/* SPDX-License-Identifier: MIT */
/*
 * The way from the present members of a log to those of the peers file, one change at a time.
 *
 * A pure function: the leader asks for the next step each time, and remembers nothing. So another peers file takes a change
 * back half-way, and the next leader goes on where the last one stopped.
 */
#ifndef ZN_ORDERED_PLAN_H
#define ZN_ORDERED_PLAN_H

#include "zmqnet.h"

/* A replica of the log, of the peers file, or of both. */
struct zn_plan_replica {
    enum zmqnet_role now, wanted; /* NONE: not in the log; not in the file, or `none` there */
    bool up;                      /* is connected, and counts if it votes */
    bool caught_up;               /* of a learner */
    bool moved;                   /* the log has another address or other keys than the file */
    bool renewed; /* has forgotten its promises, and begins as a learner with a new number */
};

struct zn_plan_step {
    enum zmqnet_change what; /* BEGUN: it can be done now */
    int replica;
    enum zmqnet_role
        role; /* that it gets, with its present number and address; NONE: it leaves the log */
};

/* leader: leaves last, so that another one has to lead only once. */
struct zn_plan_step zn_plan_next(const struct zn_plan_replica *replicas, int n, int leader);

#endif
