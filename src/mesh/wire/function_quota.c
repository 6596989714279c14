/* SPDX-License-Identifier: MIT */
#include "mesh/wire/function_quota.h"

#include <assert.h>

#include "mesh/wire/limits.h"
#include "mesh/wire/status_fields.h"

static enum zn_function_rank rank_of(const struct zmqnet_function_status *function)
{
    if (zn_function_needs_person(function))
        return ZN_FUNCTION_NEEDS_PERSON;
    if (function->overdue > 0)
        return ZN_FUNCTION_OVERDUE;
    if (function->failing > 0)
        return ZN_FUNCTION_FAILING;
    if (function->waiting > 0)
        return ZN_FUNCTION_WAITING;
    if (function->pending > 0 || function->running > 0)
        return ZN_FUNCTION_HAS_WORK;
    return function->calls > 0 ? ZN_FUNCTION_HAS_RUN : ZN_FUNCTION_IDLE;
}

void zn_function_quota_share(const struct zmqnet_raft_status *logs, size_t n,
                             struct zn_function_quota *quotas)
{
    struct zn_function_quota wanted[ZN_RAFT_LOGS_MAX] = {0};
    assert(n <= ZN_RAFT_LOGS_MAX);
    for (size_t i = 0; i < n; i++) {
        quotas[i] = (struct zn_function_quota){0};
        for (size_t k = 0; k < logs[i].functions_n; k++)
            wanted[i].left[rank_of(&logs[i].functions[k])]++;
    }
    size_t room = ZN_STATUS_FUNCTIONS_MAX;
    for (int rank = 0; rank < ZN_FUNCTION_RANKS; rank++) {
        size_t room_before;
        do { /* each round grants one row to every log that wants another */
            room_before = room;
            for (size_t i = 0; i < n && room > 0; i++) {
                if (quotas[i].left[rank] == wanted[i].left[rank])
                    continue;
                quotas[i].left[rank]++;
                room--;
            }
        } while (room < room_before);
    }
}

bool zn_function_quota_take(struct zn_function_quota *quota,
                            const struct zmqnet_function_status *function)
{
    uint32_t *left = &quota->left[rank_of(function)];
    if (*left == 0)
        return false;
    --*left;
    return true;
}
