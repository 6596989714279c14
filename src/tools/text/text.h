/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_TEXT_TEXT_H
#define ZN_TOOLS_TEXT_TEXT_H

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/id.h"

/* A growing byte buffer; all zero is empty. When memory runs out `failed` is set, and later calls
 * add nothing. So only the code that writes the text has to check. */
struct zn_text {
    char *bytes;
    size_t n, max;
    bool failed;
};

#define ZN_HASH_TEXT_MAX 9
#define ZN_DURATION_MAX 32

void zn_text_free(struct zn_text *t);
/* Returns the text as a string, or "" if `failed` is set. */
static inline const char *zn_text_string(const struct zn_text *t)
{
    return t->failed || t->n == 0 ? "" : t->bytes;
}
/* Append raw bytes. Except for zn_text_control(), all functions below escape their input, to
 * prevent terminal escape injection. */
void zn_text_bytes(struct zn_text *t, const void *bytes, size_t n);
/* Append a terminal escape sequence. */
static inline void zn_text_control(struct zn_text *t, const char *sequence)
{
    zn_text_bytes(t, sequence, strlen(sequence));
}
/* Append bytes on one line, without terminal controls: "\n" "\r" "\t" and "\xNN" replace control
 * characters, and, if the bytes are not UTF-8, "\xNN" replaces all bytes above 0x7e. */
void zn_text_escaped(struct zn_text *t, const void *bytes, size_t n);
/* Append the bytes as a string of JSON. If they are not UTF-8, U+FFFD replaces each byte above
 * 0x7f. */
void zn_text_quoted(struct zn_text *t, const void *bytes, size_t n);
/* Appends trusted text, which may have several lines. Control characters other than line breaks and
 * tabs are escaped. */
void zn_text_add(struct zn_text *t, const char *s);
/* Like zn_text_add(), with a printf format. Line breaks and tabs in the arguments are escaped too,
 * so that an argument cannot add a line or a column. */
void zn_text_printf(struct zn_text *t, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void zn_text_vprintf(struct zn_text *t, const char *format, va_list args);
/* Turn the lines from the byte `from` on into a table: tabs separate its columns, which stand two
 * spaces apart. The last cell of a line does not widen its column. */
#define ZN_COLUMNS_MAX 16
void zn_text_columns(struct zn_text *t, size_t from);

/* The following macros return temporary strings, for use as arguments. Their buffer is a compound
 * literal, which lives until the end of the enclosing block. The body of an `if` is a block even
 * without braces. */

/* Formats a duration, such as "1.9 ms", "12.3 s", "4 m 10 s" or "3 h 20 m". */
#define ZN_DURATION(us) zn_duration(us, (char[ZN_DURATION_MAX]){0})
const char *zn_duration(uint64_t us, char out[ZN_DURATION_MAX]);
/* Formats a message id, such as "8f3c21d09ab4e671-1". */
#define ZN_ID(id) zn_id_format(id, (char[ZN_ID_TEXT_MAX]){0})
/* Formats the first digits of the hash of a peers file, such as "609d819a". */
#define ZN_HASH(peers_hash) zn_hash_format(peers_hash, (char[ZN_HASH_TEXT_MAX]){0})
const char *zn_hash_format(uint64_t peers_hash, char out[ZN_HASH_TEXT_MAX]);
/* The plural suffix: "1 peer", "2 peers". */
static inline const char *zn_text_s(uint64_t n) { return n == 1 ? "" : "s"; }

#endif
