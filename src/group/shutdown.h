/* SPDX-License-Identifier: MIT */
/*
 * A clean stop, and the threads of the program that wait for it.
 *
 * It ends with a snapshot, so that the next program starts from the state, and not from its
 * history. But a snapshot also makes a divergence final, so checksums are compared first. Nothing
 * else depends on it: after a kill, or at the time limit, the next start checks its replay.
 */
#ifndef ZN_GROUP_SHUTDOWN_H
#define ZN_GROUP_SHUTDOWN_H

#include <stdbool.h>
#include <stdint.h>

struct zmqnet_raft;

/* The phases follow each other in this order. Raft runs throughout. */
enum zn_shutdown_phase {
    ZN_SHUTDOWN_NONE,
    ZN_SHUTDOWN_COMMITTING,
    ZN_SHUTDOWN_CATCHING_UP, /* applies committed entries, so that a new program need not */
    ZN_SHUTDOWN_FREEZING,    /* the applier ends its run */
    ZN_SHUTDOWN_COMPARING,
    ZN_SHUTDOWN_RECORDING, /* the last checksums, and any alarm */
    ZN_SHUTDOWN_SAVING,
    ZN_SHUTDOWN_DONE,
};

struct zn_shutdown {
    enum zn_shutdown_phase phase;
    uint64_t phase_end_us; /* the phase times out then */
    uint64_t limit_us;     /* when the time for a snapshot is up */
    uint64_t catch_up_index;
    bool wants_snapshot;
    bool has_requested;                 /* the snapshot, or the last `sync` */
    bool is_closing;                    /* the group ends before its node */
    struct zn_shutdown_waiter *waiters; /* each on the stack of its thread */
    bool is_over;                       /* the group gets no more turns */
};

/* Any thread but the loop's. Both block, and do nothing if the loop does not run. */
/* Leadership transfer (Raft dissertation, 3.10); waits half a second at most. */
void zn_shutdown_transfer_leadership(struct zmqnet_raft *group);
/* Stops the group cleanly, and waits until its calls and jobs have ended. The loop then detaches
 * it, unless the loop itself ends first. */
void zn_shutdown_stop(struct zmqnet_raft *group);

/* Begins a clean stop, unless that has begun. Returns whether it is done. */
bool zn_shutdown_begin(struct zmqnet_raft *group);
/* In each turn, before the timers: moves a clean stop through its phases. */
void zn_shutdown_advance(struct zmqnet_raft *group);

/* Whether all of the group's calls, callbacks and jobs have ended. */
bool zn_shutdown_is_idle(const struct zmqnet_raft *group);
/* Wakes the threads whose wait is over. */
void zn_shutdown_turn(struct zmqnet_raft *group);
/* When a phase or the first transfer is overdue; or UINT64_MAX. */
uint64_t zn_shutdown_next_us(const struct zn_shutdown *shutdown);
/* Wakes all waiting threads, when the group gets no more turns. */
void zn_shutdown_release_all(struct zn_shutdown *shutdown);

#endif
