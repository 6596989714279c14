/* SPDX-License-Identifier: MIT */
#include "base/quota.h"

#define SCAN_INTERVAL 32 /* calls between two scans of all buckets */

uint32_t zn_quota_victim(struct zn_quotas *q, uint32_t bucket)
{
    assert(bucket < ZN_QUOTA_BUCKETS);
    if (2 * q->held[bucket] >= q->total)
        return bucket;
    bool scan_is_due = q->lookups % SCAN_INTERVAL == 0;
    q->lookups++;
    if (scan_is_due || q->held[q->largest] == 0)
        for (uint32_t i = 0; i < ZN_QUOTA_BUCKETS; i++)
            if (q->held[i] > q->held[q->largest])
                q->largest = i;
    return q->held[q->largest] > q->held[bucket] ? q->largest : bucket;
}
