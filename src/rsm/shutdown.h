/* SPDX-License-Identifier: MIT */
/* Threads of the program that wait while a group shuts down. */
#ifndef ZN_RSM_SHUTDOWN_H
#define ZN_RSM_SHUTDOWN_H

#include <stdbool.h>
#include <stdint.h>

struct zmqnet_raft;

struct zn_shutdown {
    struct zn_shutdown_waiter *waiters; /* each on the stack of its thread */
    bool is_over;                       /* the group gets no more turns */
};

/* Any thread but the loop's. Both block, and do nothing if the loop does not run. */
/* Leadership transfer (Raft dissertation, 3.10); waits half a second at most. */
void zn_shutdown_transfer_leadership(struct zmqnet_raft *group);
/* Stops the group, and waits until its calls and jobs have ended. The loop then detaches it, unless
 * the loop itself ends first. */
void zn_shutdown_stop(struct zmqnet_raft *group);

/* Wakes the threads whose wait is over. */
void zn_shutdown_turn(struct zmqnet_raft *group);
/* When the first transfer is overdue; or UINT64_MAX. */
uint64_t zn_shutdown_next_us(const struct zn_shutdown *shutdown);
/* When the loop ends. */
void zn_shutdown_release_all(struct zn_shutdown *shutdown);

#endif
