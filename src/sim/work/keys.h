/* SPDX-License-Identifier: MIT */
/*
 * Calls with idempotency keys, and the model of those keys. docs/reference/service-protocol.md has
 * the rules. Like rules.h, the model judges each execution by the keys before it. It also stores a
 * record for each key of the ordinary calls, which says what a repeat must get.
 */
#ifndef ZN_SIM_WORK_KEYS_H
#define ZN_SIM_WORK_KEYS_H

#include "sim/work/items.h"

constexpr uint64_t SIM_KEY_LIFETIME_US = 2 * ZN_SECOND;
constexpr uint64_t SIM_KEY_SWEEP_US = ZN_SECOND / 4;
constexpr uint64_t SIM_KEY_BYTES = 220; /* about the size of one key in the store */

/* An operator's requests. */
#define SIM_SHORTEN_KEYS "{\"admin\":\"shorten_keys\",\"lifetime_us\":1000000}"
#define SIM_RESTORE_KEYS "{\"admin\":\"shorten_keys\"}"

/* Returns the body of an ordinary call. */
struct sim_ticket sim_keys_draw_call(const struct sim_host_log *log);

/* The commands. `code` is what a call returns if it runs. */
int sim_keys_call(struct sim_execution *x, int code, const void **reply, size_t *reply_bytes);
int sim_keys_call_of_task(struct sim_execution *x);

/* These surround each execution. The second needs `actual`, and an execution that commits. */
void sim_keys_begin(const struct sim_execution *x);
void sim_keys_check(struct sim_execution *x);
/* Fails the run unless the core has exactly the keys that the records of the model name. */
void sim_keys_check_records(const struct sim_host_log *log, zmqnet_txn *txn);

#endif
