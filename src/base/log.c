/* SPDX-License-Identifier: MIT */
/*
 * Makes log records for the user's callback. No state; any thread allowed by the callback. Control
 * characters are replaced, because a record may cite text of a peer: each record is a single line.
 */
#include "base/log.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/parse.h"

#define TEXT_BYTES_MAX 512

void zn_log_write(const struct zn_log *log, enum zmqnet_level level, const char *id,
                  const char *format, ...)
{
    while (log && (!log->write || level < log->level))
        log = log->next;
    if (!log)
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
    for (; log; log = log->next)
        if (log->write && level >= log->level)
            log->write(level, id, text, log->arg);
}

const char *zn_level_name(enum zmqnet_level level)
{
    static const char *const names[] = {"debug", "info", "warn", "error"};
    return names[level];
}
