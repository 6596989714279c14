/* SPDX-License-Identifier: MIT */
#include "base/quota.h"

#define LOOKS_MAX 32 /* without a search through all shares */

uint32_t zn_quota_victim(struct zn_quotas *s, uint32_t share)
{
    if (2 * s->held[share] >= s->total)
        return share;
    if (s->looks++ % LOOKS_MAX == 0 || s->held[s->largest] == 0)
        for (uint32_t i = 0; i < ZN_QUOTA_BUCKETS; i++)
            if (s->held[i] > s->held[s->largest])
                s->largest = i;
    return s->held[s->largest] > s->held[share] ? s->largest : share;
}
