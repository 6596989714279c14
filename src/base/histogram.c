/* SPDX-License-Identifier: MIT */
/* A log-linear histogram: the highest eight bits of a value choose the bucket. */
#include "base/histogram.h"

#define SUB_BUCKETS ZN_HISTOGRAM_SUB_BUCKETS

void zn_histogram_record(struct zn_histogram *h, uint64_t value)
{
    unsigned lost_bits = value < 2 * SUB_BUCKETS ? 0 : 56u - (unsigned)__builtin_clzll(value);
    h->at[lost_bits * SUB_BUCKETS + (value >> lost_bits)]++;
    h->count++;
    h->sum += value;
    if (value > h->max)
        h->max = value;
}

uint64_t zn_histogram_quantile(const struct zn_histogram *h, uint32_t millionths)
{
    uint64_t rank = (h->count * millionths + 999999) / 1000000;
    uint64_t seen = h->at[0];
    uint64_t bucket = 0;
    if (rank >= h->count)
        return h->max;
    while (seen < rank || seen == 0)
        seen += h->at[++bucket];
    uint64_t lost_bits = bucket < 2 * SUB_BUCKETS ? 0 : bucket / SUB_BUCKETS - 1;
    uint64_t middle = ((bucket - lost_bits * SUB_BUCKETS) << lost_bits) + (1ull << lost_bits) / 2;
    return middle < h->max ? middle : h->max;
}
