/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_LOG_PAST_H
#define ZN_BASE_LOG_PAST_H

/* What a managed cluster knows about a log for which this machine may have no data.
 * log/protocols/creation.h says what follows from it. */
enum zn_log_past {
    ZN_PAST_UNKNOWN, /* nothing, as under a peers file */
    ZN_PAST_ADDED,   /* the installation is running, and has never had this log */
    ZN_PAST_EXISTED, /* the installation has had this log */
};

#endif
