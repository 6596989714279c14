/* SPDX-License-Identifier: MIT */
/* Appends and reads of a replica's own program. */
#include <stdlib.h>

#include "os/clock.h"
#include "rsm/group.h"
#include "service/result.h"

static bool is_valid_timeout(uint32_t timeout_ms)
{
    return 0 < timeout_ms && timeout_ms <= ZMQNET_TIMEOUT_MAX_MS;
}

/* ---- appends ---- */

int zmqnet_raft_append_again(zmqnet_raft *raft, const struct zmqnet_applied *unknown,
                             const void *body, size_t body_bytes, uint32_t timeout_ms,
                             zn_applied_fn *done, void *arg)
{
    if (!is_valid_timeout(timeout_ms) || (body_bytes > 0 && !body))
        return ZMQNET_EINVAL;
    if (unknown && unknown->id.origin != raft->proposals.origin)
        return ZMQNET_EINVAL;
    if (body_bytes > ZMQNET_ENTRY_MAX)
        return ZMQNET_ETOOBIG;
    const struct zmqnet_id id = unknown ? unknown->id : (struct zmqnet_id){0};
    uint64_t since = unknown ? unknown->index : 0; /* see zn_applied_failure() */

    struct zn_completion *completion = NULL;
    struct zn_proposal *proposal = malloc(sizeof *proposal);
    struct zn_raft_command *command = zn_raft_command_new(id, since, body, (uint32_t)body_bytes);
    int rc = proposal && command ? 0 : ZMQNET_ENOMEM;
    if (rc == 0 && !done)
        rc = zn_node_reserve_completion(raft->node, arg, &completion);
    if (rc == 0) {
        *proposal = (struct zn_proposal){
            .group = raft,
            .command = command,
            .deadline_us = zn_clock_us() + timeout_ms * ZN_MS,
            .leader_deadline_us = UINT64_MAX,
            .done = done ? done : zn_result_post,
            .arg = done ? arg : completion,
        };
        rc = zn_proposal_start_own(proposal);
    }
    if (rc != 0) {
        free(completion);
        zn_raft_command_drop(&command);
        free(proposal);
    }
    return rc;
}

int zmqnet_raft_append_async(zmqnet_raft *raft, const void *body, size_t body_bytes,
                             uint32_t timeout_ms, zn_applied_fn *done, void *arg)
{
    return zmqnet_raft_append_again(raft, NULL, body, body_bytes, timeout_ms, done, arg);
}

int zmqnet_raft_append(zmqnet_raft *raft, const void *body, size_t body_bytes, uint32_t timeout_ms,
                       struct zmqnet_applied **applied)
{
    if (applied)
        *applied = NULL;
    struct zn_waiter waiter = ZN_WAITER_INITIALIZER;
    int rc = zn_requests_may_block(raft);
    if (rc == 0)
        rc = zmqnet_raft_append_async(raft, body, body_bytes, timeout_ms, zn_result_wake, &waiter);
    if (rc != 0)
        return rc;
    return zn_result_wait(&waiter, applied);
}

/* ---- reads ---- */

int zmqnet_raft_read_async(zmqnet_raft *raft, uint32_t timeout_ms, zn_read_fn *look, void *arg)
{
    if (!is_valid_timeout(timeout_ms) || !look)
        return ZMQNET_EINVAL;
    return zn_reads_start(raft, timeout_ms, look, arg, ZN_NO_CHARGE);
}

struct blocking_read {
    struct zn_waiter waiter;
    void (*callback)(void *arg);
    void *arg;
};

static void call_and_wake(int status, void *arg)
{
    struct blocking_read *read = arg;
    if (status == 0)
        read->callback(read->arg);
    zn_waiter_end(&read->waiter, status, NULL);
}

int zmqnet_raft_read(zmqnet_raft *raft, void (*look)(void *arg), void *arg, uint32_t timeout_ms)
{
    if (!look)
        return ZMQNET_EINVAL;
    struct blocking_read read = {.waiter = ZN_WAITER_INITIALIZER, .callback = look, .arg = arg};
    int rc = zn_requests_may_block(raft);
    if (rc == 0)
        rc = zmqnet_raft_read_async(raft, timeout_ms, call_and_wake, &read);
    if (rc != 0)
        return rc;
    zn_latch_wait(&read.waiter.latch);
    return read.waiter.rc;
}
