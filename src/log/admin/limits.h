/* SPDX-License-Identifier: MIT */
/* The limits of a health report. */
#ifndef ZN_LOG_ADMIN_LIMITS_H
#define ZN_LOG_ADMIN_LIMITS_H

/* The most problems in a report. */
#define ZN_HEALTH_PROBLEMS_MAX 256
/* A record store that has reached this share of its limit is a problem. */
#define ZN_RECORDS_WARNING_PERCENT 80

#endif
