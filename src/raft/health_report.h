/* SPDX-License-Identifier: MIT */
/* How well a member could lead: log/protocols/health.h measures it, and Raft prefers the healthier
 * one. */
#ifndef ZN_RAFT_HEALTH_REPORT_H
#define ZN_RAFT_HEALTH_REPORT_H

#include <stdbool.h>
#include <stdint.h>

#include "raft/limits.h"

/* All zero: perfectly healthy. */
struct zn_health_report {
    bool is_impaired;    /* no leadership is transferred to it */
    uint64_t backlog_us; /* how long it needs to apply what is committed; an estimate */
};

/* A backlog counts only against a far shorter one. All may be slow, and then leadership must not go
 * round in circles. */
static inline bool zn_health_report_is_worse(struct zn_health_report a,
                                             struct zn_health_report than)
{
    if (a.is_impaired || than.is_impaired)
        return !than.is_impaired;
    uint64_t far_shorter_us = a.backlog_us / ZN_BACKLOG_FACTOR;
    return far_shorter_us > ZN_BACKLOG_NOISE_US && far_shorter_us > than.backlog_us;
}

#endif
