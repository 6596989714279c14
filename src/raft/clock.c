/* SPDX-License-Identifier: MIT */
#include "raft/clock.h"

#include <assert.h>

#include "raft/limits.h"

/* In the year 2255. Sums do not overflow, and a double holds any time up to here. */
#define UNIX_US_MAX ((UINT64_C(1) << 53) - 1)

void zn_raft_clock_report_dated(struct zn_raft_clock *clock, int slot, uint64_t unix_us,
                                uint64_t dated_us)
{
    assert(0 <= slot && slot < ZN_RAFT_PEERS_MAX);
    clock->reports[slot] = (struct zn_raft_clock_report){
        .unix_us = unix_us < UNIX_US_MAX ? unix_us : UNIX_US_MAX,
        .dated_us = dated_us,
    };
    clock->undated &= ~(UINT64_C(1) << slot);
}

void zn_raft_clock_report(struct zn_raft_clock *clock, int slot, uint64_t unix_us)
{
    zn_raft_clock_report_dated(clock, slot, unix_us, clock->now_us);
    clock->undated |= UINT64_C(1) << slot;
}

void zn_raft_clock_advance(struct zn_raft_clock *clock, uint64_t now_us)
{
    assert(now_us >= clock->now_us);
    clock->now_us = now_us;
    for (; clock->undated != 0; clock->undated &= clock->undated - 1)
        clock->reports[__builtin_ctzll(clock->undated)].dated_us = now_us;
}

/* A report may be dated after the last zn_raft_clock_advance(). */
static uint64_t age_us(const struct zn_raft_clock *clock, int slot)
{
    uint64_t dated_us = clock->reports[slot].dated_us;
    return clock->now_us > dated_us ? clock->now_us - dated_us : 0;
}

void zn_raft_clock_forget_stale(struct zn_raft_clock *clock)
{
    for (int slot = 0; slot < ZN_RAFT_PEERS_MAX; slot++)
        if (age_us(clock, slot) > ZN_RAFT_CLOCK_STALE_US)
            clock->reports[slot].unix_us = 0;
}

/* The last report, advanced by its age but by no more than the limit; 0: there is no report. */
static uint64_t extrapolate_us(const struct zn_raft_clock *clock, int slot, uint64_t limit_us)
{
    uint64_t unix_us = clock->reports[slot].unix_us;
    uint64_t advance_us = age_us(clock, slot);
    if (advance_us > limit_us)
        advance_us = limit_us;
    return unix_us == 0 ? 0 : unix_us + advance_us;
}

uint64_t zn_raft_clock_read_us(const struct zn_raft_clock *clock, int slot)
{
    return extrapolate_us(clock, slot, ZN_RAFT_CLOCK_ADVANCE_US);
}

/* Into n values that ascend. */
static void insert_sorted(uint64_t *values, int n, uint64_t value)
{
    for (; n > 0 && values[n - 1] > value; n--)
        values[n] = values[n - 1];
    values[n] = value;
}

uint64_t zn_raft_clock_majority_us(const struct zn_raft_clock *clock, uint64_t voters)
{
    uint64_t times_us[ZN_RAFT_PEERS_MAX];
    int n = 0;
    for (uint64_t rest = voters; rest != 0; rest &= rest - 1)
        insert_sorted(times_us, n++, zn_raft_clock_read_us(clock, __builtin_ctzll(rest)));
    int majority_n = n / 2 + 1;
    return n < majority_n ? 0 : times_us[n - majority_n];
}

uint64_t zn_raft_clock_skew_us(const struct zn_raft_clock *clock, uint64_t voters, int slot)
{
    uint64_t own_us = extrapolate_us(clock, slot, UINT64_MAX);
    if (own_us == 0)
        return 0;
    uint64_t distances_us[ZN_RAFT_PEERS_MAX];
    int n = 0;
    for (uint64_t rest = voters; rest != 0; rest &= rest - 1) {
        uint64_t other_us = extrapolate_us(clock, __builtin_ctzll(rest), UINT64_MAX);
        uint64_t distance_us = other_us > own_us ? other_us - own_us : own_us - other_us;
        if (other_us != 0)
            insert_sorted(distances_us, n++, distance_us);
    }
    int majority_n = __builtin_popcountll(voters) / 2 + 1;
    return n < majority_n ? 0 : distances_us[majority_n - 1];
}
