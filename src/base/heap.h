/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_HEAP_H
#define ZN_BASE_HEAP_H

#include <stdint.h>

#define ZN_HEAP_OUT UINT32_MAX

/* A timer, embedded in another struct. zn_timer_init() makes a valid timer. */
struct zn_timer {
    uint64_t at_us;
    uint32_t pos; /* the position in the heap; ZN_HEAP_OUT: the timer is not set */
    uint32_t tag; /* chosen by the timer's owner, to identify the timer when it fires */
};

/* A binary heap of timers, earliest first. The order of equal times is not promised, but is the
 * same for the same sequence of calls. The capacity is fixed at init. */
struct zn_heap {
    struct zn_timer **slots;
    uint32_t n, max;
};

/* Returns 0 or ZMQNET_ENOMEM. */
int zn_heap_init(struct zn_heap *h, uint32_t max);
void zn_heap_free(struct zn_heap *h);

void zn_timer_init(struct zn_timer *t, uint32_t tag);
/* Sets or reschedules a timer. The heap must have capacity for it. */
void zn_timer_set(struct zn_heap *h, struct zn_timer *t, uint64_t at_us);
void zn_timer_clear(struct zn_heap *h, struct zn_timer *t);
static inline bool zn_timer_is_set(const struct zn_timer *t) { return t->pos != ZN_HEAP_OUT; }
/* Returns the time of the earliest timer, or UINT64_MAX if the heap is empty. */
uint64_t zn_heap_next_us(const struct zn_heap *h);
/* Take the earliest timer off the heap; NULL if no timer is due at now_us. */
struct zn_timer *zn_heap_pop_due(struct zn_heap *h, uint64_t now_us);

#endif
