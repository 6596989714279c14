/* SPDX-License-Identifier: MIT */
/* What the calls of zmqnet_raft.h share: their arguments, and how a result reaches its caller. Any
 * thread may call these functions. */
#ifndef ZN_LOG_API_RESULT_H
#define ZN_LOG_API_RESULT_H

#include "os/latch.h"
#include "zmqnet_raft.h"

/* Sets *own to the caller's options, which may be NULL, with the defaults filled in. Returns 0,
 * ZMQNET_EINVAL or ZMQNET_ETOOBIG. */
int zn_call_check(const void *body, size_t body_bytes, const struct zmqnet_raft_call *call,
                  struct zmqnet_raft_call *own);

/* A completion callback, for a struct zn_completion of zmqnet_take(). */
void zn_result_post(const zmqnet_result *result, void *completion);

/* Before a blocking call. The waiter gets a result without a reply at once, so that an accepted
 * call always has one. Returns 0 or ZMQNET_ENOMEM. */
int zn_result_prepare(struct zn_waiter *waiter);
/* The completion callback for that. */
void zn_result_wake(const zmqnet_result *result, void *waiter);
/* Waits for it, unless the call has failed to start with `rc`. Returns rc or the status. `call` is
 * that of an append, or NULL; `result` may be NULL. */
int zn_result_wait(struct zn_waiter *waiter, int rc, const struct zmqnet_raft_call *call,
                   zmqnet_result **result);

#endif
