/* SPDX-License-Identifier: MIT */
/*
 * Reads JSON in place. An export needs the exact text of each value, and integers of any length.
 * jansson provides neither, and allocates memory for every value.
 *
 * Check outside input with zn_span_is_json() first. The other functions assume valid JSON.
 */
#ifndef ZN_TOOLS_EXPORT_SPAN_H
#define ZN_TOOLS_EXPORT_SPAN_H

#include "tools/text/text.h"

/* Bytes that belong to someone else. All zero means that there is no such value. */
struct zn_span {
    const char *at;
    size_t n;
};

static inline struct zn_span zn_span_of(const char *text)
{
    return (struct zn_span){text, strlen(text)};
}

static inline bool zn_span_equals(struct zn_span a, struct zn_span b)
{
    return a.n == b.n && (a.n == 0 || memcmp(a.at, b.at, a.n) == 0);
}

static inline bool zn_span_is(struct zn_span span, const char *text)
{
    return zn_span_equals(span, zn_span_of(text));
}

static inline bool zn_span_starts(struct zn_span span, char first)
{
    return span.n > 0 && span.at[0] == first;
}

/* Returns the span without its first n bytes. */
static inline struct zn_span zn_span_after(struct zn_span span, size_t n)
{
    return (struct zn_span){span.at + n, span.n - n};
}

/* Returns a string, an array or an object without its quotes or brackets. */
static inline struct zn_span zn_span_inside(struct zn_span json)
{
    return (struct zn_span){json.at + 1, json.n - 2};
}

/* Whether the text is one JSON value in UTF-8, on one line, and without space around it. */
bool zn_span_is_json(struct zn_span text);
bool zn_span_is_number(struct zn_span text);

/* Takes the next value from the inside of an array. For an object, names and values alternate.
 * Returns false at the end. */
bool zn_span_take(struct zn_span *inside, struct zn_span *value);
/* Returns the value of the member whose name is written like this, without its quotes. Returns all
 * zero if there is no such member, or if `json` is no object. */
struct zn_span zn_span_find(struct zn_span json, struct zn_span name);
static inline struct zn_span zn_span_member(struct zn_span json, const char *name)
{
    return zn_span_find(json, zn_span_of(name));
}

/* Appends the text that the inside of a string stands for. Returns false if U+FFFD had to replace
 * half of a surrogate pair. */
bool zn_span_unescape(struct zn_span inside, struct zn_text *out);

#endif
