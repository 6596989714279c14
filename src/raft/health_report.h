/* SPDX-License-Identifier: MIT */
/* A report on how well a member could lead. log/protocols/health.h measures it, and Raft prefers
 * healthier members as leaders. */
#ifndef ZN_RAFT_HEALTH_REPORT_H
#define ZN_RAFT_HEALTH_REPORT_H

#include <stdint.h>

#include "raft/limits.h"

/* A zeroed report means that the member is perfectly healthy. */
struct zn_health_report {
    bool is_impaired;    /* leadership is never transferred to an impaired member */
    uint64_t backlog_us; /* the estimated time to apply all committed entries */
    /* How much the member wants to lead. It differs from 0 only in an upgrade or a dispute. */
    int32_t preference;
};

/* Whether the report differs from that of a healthy member, so that the member must send it. */
static inline bool zn_health_report_is_unfit(struct zn_health_report report)
{
    return report.is_impaired || report.backlog_us > ZN_BACKLOG_NOISE_US || report.preference != 0;
}

/* Whether `a` is less fit to lead than `than`. A backlog counts only if the other backlog is far
 * shorter. Otherwise leadership would circulate endlessly when all members are slow. */
static inline bool zn_health_report_is_worse(struct zn_health_report a,
                                             struct zn_health_report than)
{
    if (a.is_impaired || than.is_impaired)
        return !than.is_impaired;
    if (a.preference != than.preference)
        return a.preference < than.preference;
    uint64_t far_shorter_us = a.backlog_us / ZN_BACKLOG_FACTOR;
    return far_shorter_us > ZN_BACKLOG_NOISE_US && far_shorter_us > than.backlog_us;
}

#endif
