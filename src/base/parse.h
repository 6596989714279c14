/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_PARSE_H
#define ZN_BASE_PARSE_H

#include <stddef.h>
#include <stdint.h>

/* The whole text must match, without sign, spaces or overflow. Each function returns 0 and sets
 * *out, or returns ZMQNET_EINVAL and leaves *out unchanged. */

/* Parses a decimal number between `min` and `max`. */
int zn_parse_u64(const char *text, uint64_t min, uint64_t max, uint64_t *out);
/* Parses a duration such as "250us", "2s", "400ms", "1m30s", "1h" or "0" into microseconds. Units
 * must appear in the order d, h, m, s, ms, us. */
int zn_parse_duration_us(const char *text, uint64_t *out);
/* Parses a size such as "32", "64K", "1M" or "1G" into bytes. The suffixes are powers of 1024. */
int zn_parse_size(const char *text, uint64_t *out);
/* Parses a quorum, which is "all", "majority" or a number, into a value for the `quorum` of struct
 * zmqnet_call. */
int zn_parse_quorum(const char *text, int *out);

/* How many bytes from the start are whole, valid UTF-8 characters: n if all are. */
size_t zn_utf8_prefix(const void *bytes, size_t n);
/* True if the bytes are valid UTF-8 (no overlong forms, no surrogates, at most U+10FFFF). */
bool zn_utf8_valid(const void *bytes, size_t n);
/* Replace control characters, and bytes that are not UTF-8, by '?'. */
void zn_make_printable(char *text);

/* The length of the first character of n bytes of UTF-8 if it is a control character or a
 * bidirectional override, which a terminal would interpret; otherwise 0. */
size_t zn_utf8_control(const void *bytes, size_t n);

#endif
