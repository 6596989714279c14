/* SPDX-License-Identifier: MIT */
/*
 * Virtual time and random numbers, which are all that a run depends on.
 *
 * Time stands still while code runs, and jumps to the next event when no code can run. Every random
 * choice comes from one seeded generator. Draw only one number in each statement, because C leaves
 * the order of operands open, and a seed should give the same run with every compiler.
 */
#ifndef ZN_SIM_KERNEL_EVENT_H
#define ZN_SIM_KERNEL_EVENT_H

#include <stddef.h>
#include <stdint.h>

#include "base/heap.h"

#define SIM_NEVER UINT64_MAX
#define SIM_COUNT(array) (sizeof(array) / sizeof(array)[0])

struct sim_event {
    struct zn_timer timer; /* must be the first member */
    void (*fire)(void *arg);
    void *arg;
};

void sim_events_open(uint64_t seed);
/* Advances time to the earliest event, and fires that event. An event must be pending. */
void sim_events_step(void);
/* Returns the virtual time since the start of the run. No simulated machine sees this clock. */
uint64_t sim_now_us(void);

void sim_event_init(struct sim_event *event, void (*fire)(void *arg), void *arg);
/* Sets or moves the event; SIM_NEVER cancels it. A time in the past means now. */
void sim_event_set(struct sim_event *event, uint64_t at_us);
bool sim_event_is_set(const struct sim_event *event);

uint64_t sim_random_u64(void);
/* Returns a uniformly distributed number in [0, n). */
uint32_t sim_random_below(size_t n);
bool sim_one_in(uint32_t n);
/* Returns a random latency. It is usually between 0.5 and 1.5 times `typical_us`, and occasionally
 * up to ten times `typical_us`. */
uint64_t sim_latency_us(uint64_t typical_us);

static inline uint64_t sim_min(uint64_t a, uint64_t b) { return a < b ? a : b; }
static inline uint64_t sim_max(uint64_t a, uint64_t b) { return a > b ? a : b; }

#endif
