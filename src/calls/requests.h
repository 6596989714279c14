/* SPDX-License-Identifier: MIT */
/* What appends and reads have in common. Any thread may call these functions. */
#ifndef ZN_CALLS_REQUESTS_H
#define ZN_CALLS_REQUESTS_H

#include "raft/entry.h"
#include "wire/log_protocol.h"
#include "zmqnet_raft.h"

/* The owner of an open call, and how much of the owner's quota it holds (base/quota.h). */
struct zn_charge {
    uint32_t bucket;
    uint32_t bytes;
    struct zn_caller caller;
};

/* For the calls of this replica's own program. */
#define ZN_NO_CHARGE ((struct zn_charge){0})

/* The limits in bytes hold for all groups of a node together. But each group is guaranteed a small
 * share, so that a stuck group cannot lock the others out. */

/* In the loop: whether the quota of this owner admits another call. */
bool zn_requests_has_quota(const struct zmqnet_raft *group, uint32_t bucket);
/* In the loop: add a call's bytes to its owner's quota, and take them off again. */
void zn_requests_charge(struct zmqnet_raft *group, struct zn_charge charge);
void zn_requests_discharge(struct zmqnet_raft *group, struct zn_charge charge);

/* Counts an open call, until zn_requests_release(). Returns 0, ZMQNET_ECLOSED, ZMQNET_EFULL. */
int zn_requests_admit(struct zmqnet_raft *group, uint32_t body_bytes, struct zn_charge charge);
void zn_requests_release(struct zmqnet_raft *group, uint32_t body_bytes);

/* Where the completion of a call may run. */
enum zn_completion_kind {
    ZN_COMPLETION_CALLBACK, /* the program's callback: only in a run of the applier */
    /* The library's own callback, which never blocks, and touches the state only on success. So a
     * failure need not wait for the program: the loop completes the call, even while a callback
     * hangs. */
    ZN_COMPLETION_DIRECT,
};

/* On the stack of a thread that runs the program's callbacks. They nest if a callback drives
 * another node. */
struct zn_callback_frame {
    const struct zmqnet_raft *group;
    const struct zn_callback_frame *outer;
};
void zn_requests_enter_callback(struct zn_callback_frame *frame, const struct zmqnet_raft *group);
void zn_requests_leave_callback(const struct zn_callback_frame *frame);
/* Whether this is a callback of the group in the loop, which may use what belongs to the loop. */
bool zn_requests_is_in_loop(const struct zmqnet_raft *group);
/* May this thread wait for a log of the node? `log` is its name, or NULL for any. Returns 0,
 * ZMQNET_EDEADLK (in a callback), ZMQNET_ESTATE (no other thread drives the node). */
int zn_requests_may_block(const zmqnet_node *node, const char *log);

static inline struct zmqnet_retry_token zn_retry_token_of(const struct zn_raft_command *command)
{
    return (struct zmqnet_retry_token){command->id, command->since};
}

/* The result of a call that has failed without a reply. */
zmqnet_result zn_result_failure(struct zmqnet_retry_token retry_token, int status);
/* The result of a call that another replica has served. */
zmqnet_result zn_result_of_response(struct zmqnet_retry_token retry_token,
                                    const struct zn_log_response *response);

#endif
