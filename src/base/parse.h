/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_PARSE_H
#define ZN_BASE_PARSE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The whole text must match, without sign, spaces or overflow. Each function returns 0 and sets
 * *out, or returns ZMQNET_EINVAL and leaves *out. */

/* Decimal digits, min..max. */
int zn_parse_u64(const char *text, uint64_t min, uint64_t max, uint64_t *out);
/* "250us" "2s" "400ms" "1m30s" "1h": numbers with units in the order h m s ms us; also "0". The
 * result is in microseconds. */
int zn_parse_duration_us(const char *text, uint64_t *out);
/* "32" "64K" "1M" "1G", powers of 1024. Result in bytes. */
int zn_parse_size(const char *text, uint64_t *out);
/* "all", "majority" or a number, as in struct zmqnet_call. */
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
