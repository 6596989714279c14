/* SPDX-License-Identifier: MIT */
/* The client side of the requests of the tools. zmqnet_service.h declares most of it. */
#ifndef ZN_SERVICE_OPERATOR_H
#define ZN_SERVICE_OPERATOR_H

#include "zmqnet_service.h"

const char *zn_operator_state_name(enum zmqnet_work_state state);
/* Finds the state with this name, such as "failing". */
bool zn_operator_parse_state(const char *name, enum zmqnet_work_state *state);

/* `counts` has only the numbers of stored items, and is valid until the callback returns.
 * `is_missing` means that the leader's release lacks the function. */
typedef void zn_operator_on_row(const struct zmqnet_function_status *counts, bool is_missing,
                                void *arg);

/* Counts the stored items of each function. Unlike the counts in a status, these are linearizable.
 * Returns the same codes as zmqnet_service_list_work(). */
int zn_operator_backlog(const struct zmqnet_operator *op, zn_operator_on_row *on_row, void *arg,
                        struct zmqnet_diag *diag);

#endif
