/* SPDX-License-Identifier: MIT */
#include "calls/quotas.h"

#include <assert.h>

#include "runtime/runtime.h"

/* All shares together exceed the limit by a quarter at most. */
static bool is_within_share(const struct zn_calls *calls, uint64_t bytes, uint64_t bytes_max)
{
    unsigned groups_max = calls->actor->runtime->groups_max;
    return groups_max > 1 && bytes < bytes_max / 4 / groups_max;
}

bool zn_calls_has_quota(const struct zn_calls *calls, uint32_t bucket)
{
    return zn_quota_allows(&calls->shared->client_quotas, bucket, ZN_RAFT_CLIENT_BYTES_MAX) ||
           is_within_share(calls, calls->client_bytes, ZN_RAFT_CLIENT_BYTES_MAX);
}

void zn_calls_charge(struct zn_calls *calls, struct zn_charge charge)
{
    zn_quota_charge(&calls->shared->client_quotas, charge.bucket, charge.bytes);
    calls->client_bytes += charge.bytes;
}

void zn_calls_discharge(struct zn_calls *calls, struct zn_charge charge)
{
    if (!zn_actor_is_in_worker(calls->actor))
        zn_quota_release(&calls->shared->client_quotas, charge.bucket, charge.bytes);
    calls->client_bytes -= charge.bytes;
}

int zn_calls_admit(struct zn_calls *calls, uint32_t body_bytes, struct zn_charge charge)
{
    /* Clients have higher limits, so that the program's own calls cannot crowd them out. */
    bool is_of_client = charge.bytes > 0;
    unsigned calls_max = is_of_client ? ZN_RAFT_CALLS_MAX : ZN_RAFT_APPENDS_MAX;
    uint64_t bytes_max = ZN_RAFT_APPEND_BYTES_MAX + (is_of_client ? ZN_RAFT_CLIENT_BYTES_MAX : 0);

    /* Count the call before checking is_closed: a thread that closes the group and then finds no
     * open call can be sure that none will be admitted. */
    unsigned before = atomic_fetch_add(&calls->calls_n, 1);
    if (atomic_load(&calls->is_closed)) { /* its node may be gone */
        atomic_fetch_sub(&calls->calls_n, 1);
        return ZMQNET_ECLOSED;
    }
    uint64_t own_bytes = atomic_fetch_add(&calls->call_bytes, body_bytes);
    uint64_t bytes = atomic_fetch_add(&calls->shared->call_bytes, body_bytes) + body_bytes;
    bool fits =
        body_bytes == 0 || bytes <= bytes_max || is_within_share(calls, own_bytes, bytes_max);
    if (before < calls_max && fits)
        return 0;
    zn_calls_release(calls, body_bytes);
    return ZMQNET_EFULL;
}

void zn_calls_release(struct zn_calls *calls, uint32_t body_bytes)
{
    atomic_fetch_sub(&calls->shared->call_bytes, body_bytes);
    atomic_fetch_sub(&calls->call_bytes, body_bytes);
    unsigned before = atomic_fetch_sub(&calls->calls_n, 1);
    assert(before > 0);
}
