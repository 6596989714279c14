/* SPDX-License-Identifier: MIT */
#include "log/calls/calls.h"

#include "log/calls/proposals.h"
#include "log/calls/reads.h"
#include "log/calls/watches.h"
#include "os/entropy.h"

int zn_shared_calls_open(struct zn_shared_calls *shared)
{
    return zn_fair_queue_open(&shared->forwarder.calls, zn_rand_incarnation());
}

void zn_shared_calls_close(struct zn_shared_calls *shared)
{
    zn_pollers_close(&shared->pollers);
    zn_fair_queue_close(&shared->forwarder.calls);
}

int zn_calls_open(struct zn_calls *calls, struct zn_actor *actor,
                  const struct zn_calls_options *options)
{
    calls->actor = actor;
    calls->options = *options;
    int rc = zn_proposals_open(&calls->proposals);
    return rc != 0 ? rc : zn_fair_queue_open(&calls->reads, zn_rand_incarnation());
}

void zn_calls_close(struct zn_calls *calls)
{
    zn_watches_close(calls);
    zn_proposals_close(&calls->proposals);
    zn_fair_queue_close(&calls->reads);
}

void zn_calls_confirm_reads(struct zn_calls *calls, uint64_t read_id, uint64_t read_index)
{
    zn_reads_confirm(calls, read_id, read_index);
    zn_watches_confirm(calls, read_id, read_index);
}

void zn_calls_drop_revoked(struct zn_calls *calls)
{
    zn_proposals_drop_revoked(calls);
    zn_reads_drop_revoked(calls);
    zn_watches_prune(calls);
}
