/* SPDX-License-Identifier: MIT */
/*
 * Decides when a node is idle, and when to trim the heap after a burst.
 *
 * Under load, buffers and free pages are worth keeping. The heap is shared with the embedding
 * program, so it is trimmed only after a burst of the node's own load. The first trim happens in
 * the first idle period. Further trims follow with exponential back-off, because some memory is
 * freed only when a timeout expires.
 */
#ifndef ZN_MESH_LOOP_BURST_H
#define ZN_MESH_LOOP_BURST_H

#include <stdint.h>

/* The state of burst detection. It starts zeroed. */
struct zn_burst {
    uint64_t period_end_us;
    /* Bytes received, sent and written in this period; the node adds to this count. */
    uint64_t period_bytes;
    /* The load of the periods that were not idle. Once the sum reaches ZN_BURST_BYTES, it counts as
     * a burst. */
    uint64_t bytes;
    uint64_t idle_n;    /* idle periods since the last burst */
    uint64_t trim_at_n; /* the value of idle_n at which to trim next; 0: no trim is planned */
};

/* Ends the current measuring period if its time is up. Returns true if a period has just ended in
 * which the node was idle. Must be called in each turn of the loop. */
bool zn_burst_tick(struct zn_burst *burst, uint64_t now_us);
/* Returns whether to trim the heap now. Call it once after each idle period, with the number of
 * bytes that the node has just freed from its caches. */
bool zn_burst_should_trim(struct zn_burst *burst, uint64_t freed_bytes);
/* Returns when zn_burst_tick() is next due, or UINT64_MAX if no wake-up is needed. */
uint64_t zn_burst_next_us(const struct zn_burst *burst);

#endif
