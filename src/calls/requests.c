/* SPDX-License-Identifier: MIT */
#include "calls/requests.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "os/thread.h"
#include "group/internal.h"
#include "log/logs.h"

/* ---- the limit of open calls ---- */

/* All shares together exceed the limit by a quarter at most. */
static bool is_within_share(const struct zmqnet_raft *group, uint64_t bytes, uint64_t bytes_max)
{
    unsigned sharers_n = group->groups->sharers_n;
    return sharers_n > 1 && bytes < bytes_max / 4 / sharers_n;
}

bool zn_requests_has_quota(const struct zmqnet_raft *group, uint32_t bucket)
{
    return zn_quota_allows(&group->groups->client_quotas, bucket, ZN_RAFT_CLIENT_BYTES_MAX) ||
           is_within_share(group, group->client_bytes, ZN_RAFT_CLIENT_BYTES_MAX);
}

void zn_requests_charge(struct zmqnet_raft *group, struct zn_charge charge)
{
    zn_quota_charge(&group->groups->client_quotas, charge.bucket, charge.bytes);
    group->client_bytes += charge.bytes;
}

void zn_requests_discharge(struct zmqnet_raft *group, struct zn_charge charge)
{
    if (!zn_group_is_draining(group))
        zn_quota_release(&group->groups->client_quotas, charge.bucket, charge.bytes);
    group->client_bytes -= charge.bytes;
}

int zn_requests_admit(struct zmqnet_raft *group, uint32_t body_bytes, struct zn_charge charge)
{
    /* Clients have higher limits, so that the program's own calls cannot crowd them out. */
    bool is_of_client = charge.bytes > 0;
    unsigned calls_max = is_of_client ? ZN_RAFT_CALLS_MAX : ZN_RAFT_APPENDS_MAX;
    uint64_t bytes_max = ZN_RAFT_APPEND_BYTES_MAX + (is_of_client ? ZN_RAFT_CLIENT_BYTES_MAX : 0);

    /* Count the call before checking is_closed: a thread that closes the group and then finds no
     * open call can be sure that none will be admitted. */
    unsigned before = atomic_fetch_add(&group->shared.calls_n, 1);
    if (atomic_load(&group->shared.is_closed)) { /* its node may be gone */
        atomic_fetch_sub(&group->shared.calls_n, 1);
        return ZMQNET_ECLOSED;
    }
    uint64_t own_bytes = atomic_fetch_add(&group->shared.call_bytes, body_bytes);
    uint64_t bytes = atomic_fetch_add(&group->groups->call_bytes, body_bytes) + body_bytes;
    bool fits =
        body_bytes == 0 || bytes <= bytes_max || is_within_share(group, own_bytes, bytes_max);
    if (before < calls_max && fits)
        return 0;
    zn_requests_release(group, body_bytes);
    return ZMQNET_EFULL;
}

void zn_requests_release(struct zmqnet_raft *group, uint32_t body_bytes)
{
    atomic_fetch_sub(&group->groups->call_bytes, body_bytes);
    atomic_fetch_sub(&group->shared.call_bytes, body_bytes);
    unsigned before = atomic_fetch_sub(&group->shared.calls_n, 1);
    assert(before > 0);
}

/* ---- threads ---- */

void zn_requests_enter_callback(struct zn_callback_frame *frame, const struct zmqnet_raft *group)
{
    *frame = (struct zn_callback_frame){group, zn_this_thread.log};
    zn_this_thread.log = frame;
}

void zn_requests_leave_callback(const struct zn_callback_frame *frame)
{
    zn_this_thread.log = frame->outer;
}

bool zn_requests_is_in_loop(const struct zmqnet_raft *group)
{
    return zn_group_is_in_applier(group) && zn_group_is_in_loop(group);
}

int zn_requests_may_block(const zmqnet_node *node, const char *log)
{
    for (const struct zn_callback_frame *frame = zn_this_thread.log; frame; frame = frame->outer)
        if (frame->group->node == node && (!log || strcmp(log, frame->group->options.name) == 0))
            return ZMQNET_EDEADLK;
    return zn_node_may_block(node);
}

/* ---- results ---- */

zmqnet_result zn_result_failure(struct zmqnet_retry_token retry_token, int status)
{
    assert(!zn_log_is_done(status));
    zmqnet_result result = {.status = status, .id = retry_token.id};
    if (status == ZMQNET_EUNKNOWN)
        result.retry_token = retry_token;
    return result;
}

zmqnet_result zn_result_of_response(struct zmqnet_retry_token retry_token,
                                    const struct zn_log_response *response)
{
    if (!zn_log_is_done(response->status)) {
        zmqnet_result failure = zn_result_failure(retry_token, response->status);
        failure.cause = response->is_expired ? ZMQNET_CAUSE_TOO_OLD : ZMQNET_CAUSE_NONE;
        return failure;
    }
    return (zmqnet_result){
        .status = response->status,
        .id = retry_token.id,
        .index = response->index,
        .code = response->code,
        .reply = response->reply,
        .reply_bytes = response->reply_bytes,
        .hash = response->hash,
    };
}

/* The copy and its reply share one allocation. */
zmqnet_result *zmqnet_result_copy(const zmqnet_result *result)
{
    zmqnet_result *copy = malloc(sizeof *copy + result->reply_bytes);
    if (!copy)
        return NULL;
    *copy = *result;
    if (result->reply_bytes > 0) {
        memcpy(copy + 1, result->reply, result->reply_bytes);
        copy->reply = copy + 1;
    }
    return copy;
}

void zmqnet_result_free(zmqnet_result **result)
{
    free(*result);
    *result = NULL;
}
