/* SPDX-License-Identifier: MIT */
#include "log/host/blocker.h"

#include <stdio.h>

#include "base/parse.h"
#include "base/units.h"
#include "log/host/internal.h"

void zn_blocker_report(struct zn_log *log, const struct zn_raft_event *event)
{
    struct zn_blocker *blocker = &log->blocker;
    zn_events_push(&log->events, event);
    if (blocker->is_fatal)
        return;
    if (event->kind == ZMQNET_RAFT_EVENT_BOOTSTRAPPED || event->kind == ZMQNET_RAFT_EVENT_JOINING)
        blocker->text[0] = '\0';
    if (!event->is_fatal && event->kind != ZMQNET_RAFT_EVENT_WAITING)
        return;
    if (!event->is_fatal && zn_log_bootstrap_of(log)->is_not_set_up)
        return; /* the status has `awaits_set_up` for that */
    snprintf(blocker->text, sizeof blocker->text, "%s", event->text + event->prefix_bytes);
    zn_make_printable(blocker->text); /* a path need not be UTF-8, but a status must be */
    blocker->is_fatal = event->is_fatal;
    /* A fatal event never gets out of date, and may come before the log has its actor. */
    if (!event->is_fatal)
        blocker->reported_us = log->handle.actor->now_us;
}

void zn_blocker_describe(const struct zn_log *log, uint64_t now_us,
                         struct zmqnet_raft_status *status)
{
    const struct zn_blocker *blocker = &log->blocker;
    uint64_t since_us = log->handle.board->unready_since_us;
    /* An event from before the replica was last ready is out of date. */
    if (blocker->is_fatal || (since_us != 0 && since_us <= blocker->reported_us))
        status->blocker = blocker->text;
    if (status->blocker[0] != '\0' && !status->yielded) {
        struct zn_condition condition = zn_condition_of(status);
        zn_condition_add(&condition,
                         blocker->is_fatal ? ZN_CONDITION_HALTED : ZN_CONDITION_BLOCKED);
        zn_condition_put(status, condition);
    }
    const uint64_t condition_us = log->handle.board->condition_since_us;
    if (status->condition != 0 && condition_us != 0 && condition_us < now_us)
        status->condition_s = (uint32_t)((now_us - condition_us) / ZN_SECOND);
    if (since_us == 0 && log->shards)
        since_us = log->shards->summary.unavailable_since_us;
    if (since_us != 0 && since_us < now_us)
        status->waiting_s = (uint32_t)((now_us - since_us) / ZN_SECOND);
}
