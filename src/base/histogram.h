/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_HISTOGRAM_H
#define ZN_BASE_HISTOGRAM_H

#include <stdint.h>

/* Buckets per power of two. The relative error of a quantile is below 1/256, half the width of a
 * bucket; values below 256 are exact. */
#define ZN_HISTOGRAM_SUB_BUCKETS 128u

/* How often each value was recorded, in fixed memory (58 KiB). Any unit. All zero is empty. */
struct zn_histogram {
    uint64_t count, sum, max;
    uint64_t at[58 * ZN_HISTOGRAM_SUB_BUCKETS];
};

void zn_histogram_record(struct zn_histogram *h, uint64_t value);
/* The smallest value that is not exceeded by this many millionths of the records: 500000 is the
 * median; 1000000, the maximum, is exact. 0 if the histogram is empty. */
uint64_t zn_histogram_quantile(const struct zn_histogram *h, uint32_t millionths);

#endif
