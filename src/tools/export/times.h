/* SPDX-License-Identifier: MIT */
/*
 * Converts the times and durations that the packages write in ISO 8601. Times are microseconds
 * since 1970. This file does not use time_t, which ends in 2038 on some supported systems.
 */
#ifndef ZN_TOOLS_EXPORT_TIMES_H
#define ZN_TOOLS_EXPORT_TIMES_H

#include "tools/export/span.h"

/* The parsers return false if the text has another form. They subtract an offset from the time, and
 * treat a time without an offset as UTC. */

/* *is_exact becomes false if the time is outside of the years 0 to 9999, in which case *time_us is
 * the nearest time in those years. */
bool zn_time_parse(struct zn_span text, int64_t *time_us, bool *is_exact);
/* The result is within the first day of 1970. */
bool zn_time_parse_of_day(struct zn_span text, int64_t *time_us);
/* Appends the number of seconds as a decimal number, unless it returns false. */
bool zn_time_put_duration(struct zn_span text, struct zn_text *out);

/* Appends "2030-01-31", the separator, and the time of day. The year must be from 0 to 9999. */
void zn_time_put(int64_t time_us, char separator, struct zn_text *out);
/* Appends "12:00:00", and six decimal places unless all of them are 0. */
void zn_time_put_of_day(int64_t time_us, struct zn_text *out);

#endif
