/* SPDX-License-Identifier: MIT */
#include "records/quota.h"

static uint64_t larger(uint64_t a, uint64_t b) { return a > b ? a : b; }

static uint64_t claim_of(const struct zn_quota_share *share)
{
    return larger(share->bytes, share->executed_bytes);
}

/* The difference wraps around if the part has shrunk, and the total is still right. */
static void replace_part(atomic_ullong *total, uint64_t before, uint64_t after)
{
    if (after != before)
        atomic_fetch_add_explicit(total, after - before, memory_order_relaxed);
}

void zn_quota_set_applied(struct zn_quota_share *share, uint64_t n, uint64_t bytes)
{
    struct zn_records_quota *quota = share->quota;
    replace_part(&quota->n, share->n, n);
    replace_part(&quota->bytes, share->bytes, bytes);
    replace_part(&quota->claimed_bytes, claim_of(share), larger(bytes, share->executed_bytes));
    share->n = n;
    share->bytes = bytes;
}

void zn_quota_set_executed(struct zn_quota_share *share, uint64_t bytes)
{
    replace_part(&share->quota->claimed_bytes, claim_of(share), larger(share->bytes, bytes));
    share->executed_bytes = bytes;
}

bool zn_quota_try_growth(struct zn_quota_share *share, uint64_t bytes)
{
    struct zn_records_quota *quota = share->quota;
    unsigned long long total = atomic_load(&quota->claimed_bytes);
    uint64_t other_bytes;
    do {
        other_bytes = total - claim_of(share);
        if (other_bytes + bytes > quota->bytes_max)
            return false;
    } while (!atomic_compare_exchange_weak(&quota->claimed_bytes, &total,
                                           other_bytes + larger(share->bytes, bytes)));
    share->executed_bytes = bytes;
    return true;
}

uint64_t zn_quota_other_bytes(const struct zn_quota_share *share)
{
    return atomic_load(&share->quota->claimed_bytes) - claim_of(share);
}
