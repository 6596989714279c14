/* SPDX-License-Identifier: MIT */
#include "sim/receipts.h"

#include <inttypes.h>

#include "base/units.h"
#include "sim/verdict.h"

void sim_receipts_handled(const struct sim_host *at, struct sim_message *message)
{
    const struct sim_process *before = message->handled_by[at->number];
    if (message->never_sent[at->number])
        SIM_FAIL(NEVER, at, "handles call %" PRIu64 " after \"never sent\"", message->id);
    if (before == at->now.process || (before && !message->idempotent))
        SIM_FAIL(AT_MOST_ONCE, at, "handles call %" PRIu64 " again, as it did at %.6f", message->id,
                 (double)message->handled_us[at->number] / ZN_SECOND);
    message->handled_us[at->number] = sim_now_us();
    message->handled_by[at->number] = at->now.process;
}

static void never_sent_to(const struct sim_host *caller, struct sim_message *message,
                          const struct sim_host *replica)
{
    if (message->handled_by[replica->number])
        SIM_FAIL(NEVER, caller, "call %" PRIu64 " ends as \"never sent\", but %s has handled it",
                 message->id, replica->name);
    message->never_sent[replica->number] = true;
}

void sim_receipts_never_sent(const struct sim_host *caller, struct sim_message *message)
{
    SIM_EACH_REPLICA (replica)
        never_sent_to(caller, message, replica);
}

void sim_receipts_check(const struct sim_host *caller, struct sim_message *message,
                        const zmqnet_receipt *receipt)
{
    uint32_t acks = 0;
    for (size_t i = 0; i < receipt->deliveries_n; i++) {
        const struct zmqnet_delivery *delivery = &receipt->deliveries[i];
        const struct sim_host *replica = sim_host_named(delivery->name);
        bool acked =
            delivery->outcome == ZMQNET_OUTCOME_ACKED || delivery->outcome == ZMQNET_OUTCOME_SELF;
        if (delivery->outcome == ZMQNET_OUTCOME_NEVER_SENT)
            never_sent_to(caller, message, replica);
        if (acked && !message->handled_by[replica->number])
            SIM_FAIL(INTEGRITY, caller, "call %" PRIu64 " is acked by %s, which has not handled it",
                     message->id, replica->name);
        acks += acked;
    }
    size_t need = message->by_majority ? receipt->deliveries_n / 2 + 1 : receipt->deliveries_n;
    if (receipt->status == 0 && (acks == 0 || acks < need))
        SIM_FAIL(INTEGRITY, caller, "call %" PRIu64 " succeeds with %u of %zu acks", message->id,
                 acks, need);
    if (receipt->status == ZMQNET_ENEVERSENT)
        sim_receipts_never_sent(caller, message);
}
