/* SPDX-License-Identifier: MIT */
#include "log/calls/quotas.h"

#include <assert.h>

#include "base/limits.h"
#include "log/actor/runtime.h"
#include "log/calls/limits.h"

uint32_t zn_calls_scaled_bytes(const struct zn_calls *calls, struct zn_scaled_size size)
{
    return zn_scaled_bytes(calls->actor->runtime->scale, size);
}

/* Calls that wait for one stuck group must not keep their owner from the other groups. So each
 * group has a small share, which may be used beyond the node's limit. */
static bool is_within_share(const struct zn_calls *calls, uint64_t bytes, uint64_t bytes_max)
{
    unsigned groups_max = calls->actor->runtime->groups_max;
    return groups_max > 1 && bytes < bytes_max / 4 / groups_max;
}

/* One long call can be many times the share of a shard, so the shares need a common limit. */
static uint64_t with_shares(uint64_t bytes_max) { return bytes_max + bytes_max / 4; }

/* The shares take an owner to two thirds of their common limit at most. That is below the node's
 * limit, so every other owner still has a quota, in every group. */
bool zn_calls_has_quota(const struct zn_calls *calls, uint32_t bucket)
{
    const struct zn_quotas *quotas = &calls->shared->client_quotas;
    uint64_t bytes_max = zn_calls_scaled_bytes(calls, ZN_SIZE_CLIENT_CALLS);
    if (zn_quota_allows(quotas, bucket, bytes_max))
        return true;
    uint64_t held =
        bucket < ZN_REPLICAS_MAX ? 0 : quotas->held[bucket]; /* a replica may take all */
    return is_within_share(calls, calls->client_bytes, bytes_max) &&
           quotas->total + held / 2 < with_shares(bytes_max);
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

/* Each group limits its own number of calls. This limits the number for the node. */
static uint32_t cost_of(uint32_t body_bytes)
{
    return body_bytes > ZN_RAFT_CALL_BYTES_MIN ? body_bytes : ZN_RAFT_CALL_BYTES_MIN;
}

int zn_calls_admit(struct zn_calls *calls, uint32_t body_bytes, struct zn_charge charge)
{
    /* Clients have higher limits, so that the program's own calls cannot crowd them out. */
    bool is_of_client = charge.bytes > 0;
    unsigned calls_max = is_of_client ? ZN_RAFT_CALLS_MAX : ZN_RAFT_APPENDS_MAX;

    /* Count the call before checking is_closed: a thread that closes the group and then finds no
     * open call can be sure that none will be admitted. */
    unsigned before = atomic_fetch_add(&calls->calls_n, 1);
    if (atomic_load(&calls->is_closed)) { /* its node may be gone */
        atomic_fetch_sub(&calls->calls_n, 1);
        return ZMQNET_ECLOSED;
    }
    uint64_t bytes_max = zn_calls_scaled_bytes(calls, ZN_SIZE_APPENDS);
    if (is_of_client)
        bytes_max += zn_calls_scaled_bytes(calls, ZN_SIZE_CLIENT_CALLS);
    uint32_t cost = cost_of(body_bytes);
    uint64_t own_bytes = atomic_fetch_add(&calls->call_bytes, cost);
    uint64_t bytes = atomic_fetch_add(&calls->shared->call_bytes, cost) + cost;
    bool fits = bytes <= bytes_max;
    if (!fits && (body_bytes == 0 || is_within_share(calls, own_bytes, bytes_max)))
        fits = bytes <= with_shares(bytes_max);
    if (before < calls_max && fits)
        return 0;
    zn_calls_release(calls, body_bytes);
    return ZMQNET_EFULL;
}

void zn_calls_release(struct zn_calls *calls, uint32_t body_bytes)
{
    atomic_fetch_sub(&calls->shared->call_bytes, cost_of(body_bytes));
    atomic_fetch_sub(&calls->call_bytes, cost_of(body_bytes));
    unsigned before = atomic_fetch_sub(&calls->calls_n, 1);
    assert(before > 0);
}
