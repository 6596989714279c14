/* SPDX-License-Identifier: MIT */
#include "sim/kernel/event.h"

#include <assert.h>

#include "base/rand.h"

#define EVENTS_MAX 65536

static struct zn_heap events;
static struct zn_rand generator;
static uint64_t now_us;

void sim_events_open(uint64_t seed)
{
    int rc = zn_heap_init(&events, EVENTS_MAX);
    assert(rc == 0);
    zn_rand_seed(&generator, seed);
}

void sim_events_step(void)
{
    assert(zn_heap_next_us(&events) >= now_us);
    now_us = zn_heap_next_us(&events);
    struct sim_event *event = (struct sim_event *)zn_heap_pop_due(&events, now_us);
    assert(event);
    event->fire(event->arg);
}

uint64_t sim_now_us(void) { return now_us; }

void sim_event_init(struct sim_event *event, void (*fire)(void *arg), void *arg)
{
    *event = (struct sim_event){.fire = fire, .arg = arg};
    zn_timer_init(&event->timer, 0);
}

void sim_event_set(struct sim_event *event, uint64_t at_us)
{
    if (at_us == SIM_NEVER)
        zn_timer_clear(&events, &event->timer);
    else
        zn_timer_set(&events, &event->timer, sim_max(at_us, now_us));
}

bool sim_event_is_set(const struct sim_event *event) { return zn_timer_is_set(&event->timer); }

uint64_t sim_random_u64(void) { return zn_rand_u64(&generator); }

/* By multiplication (Lemire 2019): the bias is too small to matter, and a division is not. */
uint32_t sim_random_below(size_t n)
{
    assert(n > 0 && n == (uint32_t)n);
    return (uint32_t)((sim_random_u64() >> 32) * n >> 32);
}

bool sim_one_in(uint32_t n) { return sim_random_below(n) == 0; }

uint64_t sim_latency_us(uint64_t typical_us)
{
    uint32_t spread_percent = sim_one_in(100) ? 950 : 100;
    return 1 + typical_us * (50 + sim_random_below(spread_percent)) / 100;
}
