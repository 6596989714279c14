/* SPDX-License-Identifier: MIT */
/* The limits of a health report. */
#ifndef ZN_LOG_ADMIN_LIMITS_H
#define ZN_LOG_ADMIN_LIMITS_H

/* The most problems in a report. */
#define ZN_HEALTH_PROBLEMS_MAX 256
/* How long a problem that usually ends by itself may last before it needs a person. An election
 * takes a few seconds, and so does the restart of a process. */
#define ZN_HEALTH_PATIENCE_S 30
/* A record store that has reached this share of its limit is a problem. */
#define ZN_RECORDS_WARNING_PERCENT 80

#endif
