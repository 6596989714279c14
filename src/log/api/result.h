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

/* A completion callback that posts the result to a struct zn_completion, for zmqnet_take(). */
void zn_result_post(const zmqnet_result *result, void *completion);

/* Prepares the waiter for a blocking call. It allocates a result without a reply in advance, so
 * that an accepted call always has a result. Returns 0 or ZMQNET_ENOMEM. */
int zn_result_prepare(struct zn_waiter *waiter);
/* The completion callback of a blocking call. It wakes the waiter. */
void zn_result_wake(const zmqnet_result *result, void *waiter);
/* Waits for the result of a blocking call, unless `rc` says that the call has failed to start.
 * Returns `rc` in that case, and otherwise the call's status. `call` is the options of an append,
 * or NULL. `result` may be NULL. */
int zn_result_wait(struct zn_waiter *waiter, int rc, const struct zmqnet_raft_call *call,
                   zmqnet_result **result);

#endif
