/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_PARSE_H
#define ZN_BASE_PARSE_H

#include <stddef.h>
#include <stdint.h>

/* Copies `text` without the white space around it, and without a byte order mark. Returns false if
 * the copy was cut off. */
[[nodiscard]] bool zn_parse_text(const char *text, char *out, size_t capacity);

/* In the next functions, the whole text must match, without a sign, surrounding white space or an
 * overflow. Words and units may have any letter case. Each function returns 0 and sets *out, or
 * returns ZMQNET_EINVAL and leaves *out unchanged. */

/* Parses yes or no. */
int zn_parse_flag(const char *text, bool *out);
#define ZN_FLAG_WORDS "1, yes, true or on, or else 0, no, false or off"
/* Parses a decimal number between `min` and `max`. */
int zn_parse_u64(const char *text, uint64_t min, uint64_t max, uint64_t *out);
/* Parses a duration such as "250us", "1.5s", "1min", "1h 30m", "2 days" or "0" into microseconds.
 * Longer units must come first. */
int zn_parse_duration_us(const char *text, uint64_t *out);
/* Parses a size such as "32", "64K", "1MB" or "1.5 GiB" into bytes. Units are powers of 1024. */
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
