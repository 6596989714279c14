/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_LOG_H
#define ZN_BASE_LOG_H

#include "zmqnet.h"

/* A receiver of log records. All zero: nobody. */
struct zn_log {
    zmqnet_log write;
    void *arg;
    enum zmqnet_level level;   /* the lowest one for this receiver */
    const struct zn_log *next; /* another receiver; NULL: none */
};

/* Make one record: text is "key=value ...", at most 511 bytes, truncated with "..." if longer. */
void zn_log_write(const struct zn_log *log, enum zmqnet_level level, const char *id,
                  const char *format, ...) __attribute__((format(printf, 4, 5)));

/* "debug", "info", "warn" or "error" */
const char *zn_level_name(enum zmqnet_level level);

#endif
