/* SPDX-License-Identifier: MIT */
#include "tools/export/span.h"

#include <ctype.h>

#include "base/parse.h"
#include "tools/export/limits.h"

#define ESCAPES "\"\\/bfnrt"
#define ESCAPED "\"\\/\b\f\n\r\t"

static bool is_space(char c) { return c <= ' ' && (c == ' ' || c == '\t' || c == '\r'); }
static bool is_digit(char c) { return '0' <= c && c <= '9'; }

/* Returns the code unit of an escape such as \u00e9 at the start of the text, or -1. */
static long code_unit(struct zn_span text)
{
    long unit = 0;
    if (text.n < 6 || text.at[0] != '\\' || text.at[1] != 'u')
        return -1;
    for (size_t i = 2; i < 6; i++) {
        int c = tolower((unsigned char)text.at[i]);
        if (!isxdigit(c))
            return -1;
        unit = 16 * unit + (c <= '9' ? c - '0' : c - 'a' + 10);
    }
    return unit;
}

/* ---- validating (RFC 8259). Each function advances `in` past what it accepts ---- */

static bool accept_char(struct zn_span *in, char c)
{
    if (!zn_span_starts(*in, c))
        return false;
    *in = zn_span_after(*in, 1);
    return true;
}

static bool accept_word(struct zn_span *in, const char *word)
{
    size_t n = strlen(word);
    if (in->n < n || memcmp(in->at, word, n) != 0)
        return false;
    *in = zn_span_after(*in, n);
    return true;
}

static inline void skip_space(struct zn_span *in)
{
    while (in->n > 0 && is_space(in->at[0]))
        *in = zn_span_after(*in, 1);
}

static bool accept_digits(struct zn_span *in)
{
    size_t n = 0;
    while (n < in->n && is_digit(in->at[n]))
        n++;
    *in = zn_span_after(*in, n);
    return n > 0;
}

static bool accept_number(struct zn_span *in)
{
    accept_char(in, '-');
    if (!accept_char(in, '0') && !accept_digits(in))
        return false;
    if (accept_char(in, '.') && !accept_digits(in))
        return false;
    if (!accept_char(in, 'e') && !accept_char(in, 'E'))
        return true;
    if (!accept_char(in, '+'))
        accept_char(in, '-');
    return accept_digits(in);
}

/* Returns how many bytes at the start are ASCII characters that need no escape in a string. */
static size_t count_plain(struct zn_span text)
{
    static const bool is_plain[UINT8_MAX + 1] = {
        [' ' ... '!'] = true, ['#' ... '['] = true, [']' ... 0x7f] = true};
    size_t n = 0;
    while (n < text.n && is_plain[(unsigned char)text.at[n]])
        n++;
    return n;
}

static bool accept_string(struct zn_span *in)
{
    bool is_ascii = true;
    if (!accept_char(in, '"'))
        return false;
    const struct zn_span text = *in;
    for (size_t i = count_plain(text); i < text.n; i += count_plain(zn_span_after(text, i))) {
        unsigned char c = (unsigned char)text.at[i++];
        if (c == '"') {
            *in = zn_span_after(text, i);
            return is_ascii || zn_utf8_valid(text.at, i);
        }
        if (c < ' ')
            return false;
        is_ascii &= c == '\\';
        if (c != '\\')
            continue;
        bool is_short = i < text.n && memchr(ESCAPES, text.at[i], strlen(ESCAPES));
        if (!is_short && code_unit(zn_span_after(text, i - 1)) < 0)
            return false;
        i++;
    }
    return false;
}

static bool accept_value(struct zn_span *in, int depth);

static bool accept_items(struct zn_span *in, char close, int depth)
{
    skip_space(in);
    if (accept_char(in, close))
        return true;
    do {
        skip_space(in);
        if (close == '}') {
            if (!accept_string(in))
                return false;
            skip_space(in);
            if (!accept_char(in, ':'))
                return false;
            skip_space(in);
        }
        if (!accept_value(in, depth))
            return false;
        skip_space(in);
    } while (accept_char(in, ','));
    return accept_char(in, close);
}

static bool accept_value(struct zn_span *in, int depth)
{
    if (in->n == 0 || depth > ZN_EXPORT_DEPTH_MAX)
        return false;
    switch (in->at[0]) {
    case '{': return accept_char(in, '{') && accept_items(in, '}', depth + 1);
    case '[': return accept_char(in, '[') && accept_items(in, ']', depth + 1);
    case '"': return accept_string(in);
    case 't': return accept_word(in, "true");
    case 'f': return accept_word(in, "false");
    case 'n': return accept_word(in, "null");
    default: return accept_number(in);
    }
}

bool zn_span_is_json(struct zn_span text) { return accept_value(&text, 0) && text.n == 0; }

bool zn_span_is_number(struct zn_span text)
{
    return text.n > 0 && accept_number(&text) && text.n == 0;
}

/* ---- reading valid JSON ---- */

static bool is_separator(char c) { return c == ',' || c == ':' || is_space(c); }

/* Returns the length of the string at the start of the text, with its quotes. */
static size_t measure_string(struct zn_span text)
{
    const char *quote = text.at;
    for (bool is_escaped = true; is_escaped;) {
        quote = memchr(quote + 1, '"', (size_t)(text.at + text.n - quote - 1));
        is_escaped = false;
        for (const char *before = quote - 1; *before == '\\'; before--)
            is_escaped = !is_escaped;
    }
    return (size_t)(quote - text.at) + 1;
}

static size_t measure_value(struct zn_span text)
{
    if (text.at[0] == '"')
        return measure_string(text);
    size_t n = 0;
    for (int depth = 0; n < text.n && (depth > 0 || !is_separator(text.at[n]));) {
        char c = text.at[n];
        n += c == '"' ? measure_string(zn_span_after(text, n)) : 1;
        if (c >= '[')
            depth += (c == '{' || c == '[') - (c == '}' || c == ']');
    }
    return n;
}

bool zn_span_take(struct zn_span *inside, struct zn_span *value)
{
    struct zn_span rest = *inside;
    while (rest.n > 0 && is_separator(rest.at[0]))
        rest = zn_span_after(rest, 1);
    if (rest.n == 0)
        return false;
    size_t n = measure_value(rest);
    *value = (struct zn_span){rest.at, n};
    *inside = zn_span_after(rest, n);
    return true;
}

struct zn_span zn_span_find(struct zn_span json, struct zn_span name)
{
    struct zn_span rest = zn_span_starts(json, '{') ? zn_span_inside(json) : (struct zn_span){0};
    struct zn_span other, value;
    while (zn_span_take(&rest, &other) && zn_span_take(&rest, &value))
        if (zn_span_equals(zn_span_inside(other), name))
            return value;
    return (struct zn_span){0};
}

static void put_utf8(long code_point, struct zn_text *out)
{
    static const unsigned char marks[] = {0, 0xc0, 0xe0, 0xf0};
    unsigned char bytes[4];
    int last = (code_point >= 0x80) + (code_point >= 0x800) + (code_point >= 0x10000);
    for (int i = last; i > 0; i--) {
        bytes[i] = (unsigned char)(0x80 | (code_point & 0x3f));
        code_point >>= 6;
    }
    bytes[0] = (unsigned char)(marks[last] | code_point);
    zn_text_bytes(out, bytes, (size_t)last + 1);
}

/* Takes one escape with \u, or both halves of a surrogate pair. Returns -1 for a single half. */
static long take_code_point(struct zn_span *in)
{
    long high = code_unit(*in);
    *in = zn_span_after(*in, 6);
    if (high < 0xd800 || high > 0xdfff)
        return high;
    long low = code_unit(*in);
    if (high > 0xdbff || low < 0xdc00 || low > 0xdfff)
        return -1;
    *in = zn_span_after(*in, 6);
    return 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00);
}

bool zn_span_unescape(struct zn_span inside, struct zn_text *out)
{
    bool is_exact = true;
    for (const char *escape; (escape = memchr(inside.at, '\\', inside.n));) {
        size_t plain_bytes = (size_t)(escape - inside.at);
        zn_text_bytes(out, inside.at, plain_bytes);
        inside = zn_span_after(inside, plain_bytes);
        if (escape[1] == 'u') {
            long code_point = take_code_point(&inside);
            is_exact &= code_point >= 0;
            put_utf8(code_point >= 0 ? code_point : 0xfffd, out);
        } else {
            zn_text_bytes(out, &ESCAPED[strcspn(ESCAPES, (char[]){escape[1], '\0'})], 1);
            inside = zn_span_after(inside, 2);
        }
    }
    zn_text_bytes(out, inside.at, inside.n);
    return is_exact;
}
