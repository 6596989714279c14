/* SPDX-License-Identifier: MIT */
/*
 * An event reaches only the program at its own replica, and only once. So the status of a log keeps
 * the event that says why the log cannot run, for the health report of every machine.
 */
#ifndef ZN_LOG_HOST_BLOCKER_H
#define ZN_LOG_HOST_BLOCKER_H

#include "log/actor/events.h"

struct zn_log;

struct zn_blocker {
    char text[ZN_EVENT_TEXT_MAX]; /* "": there is none */
    bool is_fatal;
    uint64_t reported_us;
};

/* In the loop. Queues an event of the log's own actor, and updates the log's blocker. */
void zn_blocker_report(struct zn_log *log, const struct zn_raft_event *event);
/* In the loop. Adds the blocker to the status of the log, and sets the durations. */
void zn_blocker_describe(const struct zn_log *log, uint64_t now_us,
                         struct zmqnet_raft_status *status);

#endif
