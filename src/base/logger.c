/* SPDX-License-Identifier: MIT */
/*
 * Makes log lines for the user's callback. No state; any thread allowed by the callback. Control
 * characters are replaced, so that text quoted from a peer cannot forge another log line.
 */
#include "base/logger.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/parse.h"

#define TEXT_BYTES_MAX 512

void zn_logger_write(const struct zn_logger *logger, enum zmqnet_level level, const char *id,
                     const char *format, ...)
{
    while (logger && (!logger->write || level < logger->level))
        logger = logger->next;
    if (!logger)
        return;
    char text[TEXT_BYTES_MAX];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (n < 0)
        text[0] = '\0';
    if (n >= (int)sizeof text)
        memcpy(text + sizeof text - sizeof "...", "...", sizeof "...");
    zn_make_printable(text);
    for (; logger; logger = logger->next)
        if (logger->write && level >= logger->level)
            logger->write(level, id, text, logger->arg);
}

const char *zn_level_name(enum zmqnet_level level)
{
    static const char *const names[] = {"debug", "info", "warn", "error"};
    return names[level];
}
