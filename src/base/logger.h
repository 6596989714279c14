/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_LOGGER_H
#define ZN_BASE_LOGGER_H

#include "zmqnet.h"

/* A receiver of log lines. If it is all zero, lines are discarded. */
struct zn_logger {
    zmqnet_logger write;
    void *arg;
    enum zmqnet_level level;      /* the lowest level that this receiver wants */
    const struct zn_logger *next; /* another receiver; NULL: none */
};

/* Make one log line: text is "key=value ...", at most 511 bytes, truncated with "..." if longer. */
void zn_logger_write(const struct zn_logger *logger, enum zmqnet_level level, const char *id,
                     const char *format, ...) __attribute__((format(printf, 4, 5)));

/* Returns the name of a log level: "debug", "info", "warn" or "error". */
const char *zn_level_name(enum zmqnet_level level);

#endif
