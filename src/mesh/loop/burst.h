/* SPDX-License-Identifier: MIT */
/*
 * Says when a node is idle, and when to trim the heap after a burst.
 *
 * Under load, buffers and free pages are worth keeping. And the heap is the program's too, so it is
 * trimmed only after a burst of ours: in the first idle period, and then with exponential back-off,
 * for what is freed only at a timeout.
 */
#ifndef ZN_MESH_LOOP_BURST_H
#define ZN_MESH_LOOP_BURST_H

#include <stdbool.h>
#include <stdint.h>

/* All zero at first. */
struct zn_burst {
    uint64_t period_end_us;
    uint64_t period_bytes; /* received, sent and written in this period; the node adds to it */
    uint64_t bytes;        /* of busy periods, until they make a burst */
    uint64_t idle_n;       /* idle periods since the last burst */
    uint64_t trim_at_n;    /* the idle_n of the next trim; 0: none */
};

/* In each turn. Returns whether an idle period has just ended. */
bool zn_burst_tick(struct zn_burst *burst, uint64_t now_us);
/* Once after each idle period, when the node has freed so much of its caches. */
bool zn_burst_should_trim(struct zn_burst *burst, uint64_t freed_bytes);
/* UINT64_MAX: nothing is worth a wake-up. */
uint64_t zn_burst_next_us(const struct zn_burst *burst);

#endif
