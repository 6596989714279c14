/* SPDX-License-Identifier: MIT */
#include "mesh/loop/burst.h"

#include "mesh/core/limits.h"
#include "mesh/loop/limits.h"

#define BACKOFF_FACTOR 5
#define LAST_TRIM_AT_N 125

static_assert(ZN_ORIGIN_KEEP_US < LAST_TRIM_AT_N * ZN_IDLE_PERIOD_US, "the longest timeout");

bool zn_burst_tick(struct zn_burst *burst, uint64_t now_us)
{
    if (now_us < burst->period_end_us)
        return false;
    bool was_idle = burst->period_bytes < ZN_IDLE_BYTES;
    if (!was_idle)
        burst->bytes += burst->period_bytes;
    burst->period_bytes = 0;
    burst->period_end_us = now_us + ZN_IDLE_PERIOD_US;
    return was_idle;
}

bool zn_burst_should_trim(struct zn_burst *burst, uint64_t freed_bytes)
{
    /* What a trickle frees, it soon uses again. More may come from the replay at a start. */
    if (freed_bytes >= ZN_IDLE_BYTES)
        burst->bytes += freed_bytes;
    if (burst->bytes >= ZN_BURST_BYTES) {
        burst->bytes = 0;
        burst->idle_n = 0;
        burst->trim_at_n = 1;
    }
    burst->idle_n++;
    if (burst->idle_n != burst->trim_at_n)
        return false;
    burst->trim_at_n = burst->idle_n < LAST_TRIM_AT_N ? burst->idle_n * BACKOFF_FACTOR : 0;
    return true;
}

uint64_t zn_burst_next_us(const struct zn_burst *burst)
{
    bool may_trim = burst->trim_at_n != 0 || burst->bytes + burst->period_bytes >= ZN_BURST_BYTES;
    return may_trim ? burst->period_end_us : UINT64_MAX;
}
