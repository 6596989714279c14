/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_CLUSTER_LIMITS_H
#define ZN_CLUSTER_LIMITS_H

#include "base/units.h"

/* The most requests that wait for the cluster's thread. Joiners may take a quarter of them. */
#define ZN_CLUSTER_QUEUE_MAX 64
/* The most addresses in one call of zmqnet_cluster_meet(). */
#define ZN_MEET_ADDRESSES_MAX 16
/* The most addresses that wait to be tried. */
#define ZN_CANDIDATES_MAX 64

#define ZN_SYNC_US (3 * ZN_SECOND)   /* how long a machine waits for the answer of a peer */
#define ZN_FIRST_SYNC_US ZN_SECOND   /* the same at startup, before the machine serves */
#define ZN_COMMIT_US (3 * ZN_SECOND) /* how long an edit waits for the system log */
#define ZN_REPEAT_US (50 * ZN_MS)    /* between two repetitions of a request or a second step */
/* For how long a caller repeats a request that is blocked by a machine that is down. That machine
 * may only be restarting. */
#define ZN_BLOCKED_US (3 * ZN_SECOND)
/* For how long a recovery waits until the others have dropped their links to an earlier process of
 * this machine, and for how long a machine remembers where it has seen a second process. */
#define ZN_CLASH_US (15 * ZN_SECOND)

#endif
