/* SPDX-License-Identifier: MIT */
/* How a result reaches its caller. Any thread may call these functions. */
#ifndef ZN_SERVICE_RESULT_H
#define ZN_SERVICE_RESULT_H

#include "os/latch.h"
#include "zmqnet_raft.h"

/* Answers a client's message with `head`, a string, and `rest`. If that fails, the client hears
 * that the outcome is unknown. */
void zn_result_answer(zmqnet_node *node, uint64_t token, int code, const char *head,
                      const void *rest, size_t rest_bytes);

/* Completion callbacks: for a struct zn_waiter, and for a struct zn_completion of zmqnet_take(). */
void zn_result_wake(const struct zmqnet_applied *applied, void *waiter);
void zn_result_post(const struct zmqnet_applied *applied, void *completion);

/* Waits for zn_result_wake(). Returns the status, or ZMQNET_ENOMEM. `applied` may be NULL. */
int zn_result_wait(struct zn_waiter *waiter, struct zmqnet_applied **applied);

#endif
