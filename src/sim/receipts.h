/* SPDX-License-Identifier: MIT */
/* Checks requests and broadcasts against docs/guarantees.md, "Messages". */
#ifndef ZN_SIM_RECEIPTS_H
#define ZN_SIM_RECEIPTS_H

#include "sim/world.h"

struct sim_message {
    uint64_t id;
    bool idempotent, by_majority;
    /* The process that last handled the message at each replica, or NULL. */
    const struct sim_process *handled_by[SIM_REPLICAS_MAX];
    uint64_t handled_us[SIM_REPLICAS_MAX];
    bool never_sent[SIM_REPLICAS_MAX];
};

void sim_receipts_handled(const struct sim_host *at, struct sim_message *message);
void sim_receipts_check(const struct sim_host *caller, struct sim_message *message,
                        const zmqnet_receipt *receipt);
/* Records that the library did not accept the call, so the message must never run. */
void sim_receipts_never_sent(const struct sim_host *caller, struct sim_message *message);

#endif
