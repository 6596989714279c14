/* SPDX-License-Identifier: MIT */
#include "tools/text/text.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/parse.h"

void zn_text_free(struct zn_text *t)
{
    free(t->bytes);
    *t = (struct zn_text){0};
}

/* Ensures capacity for n more bytes and a NUL. */
static bool reserve(struct zn_text *t, size_t n)
{
    if (t->failed)
        return false;
    assert(t->n <= t->max);
    if (n < t->max - t->n)
        return true;
    size_t max = (t->n + n + 1) * 3 / 2 + 64;
    char *bytes = max > n ? realloc(t->bytes, max) : NULL;
    if (bytes == NULL) {
        t->failed = true;
        return false;
    }
    t->bytes = bytes;
    t->max = max;
    return true;
}

void zn_text_bytes(struct zn_text *t, const void *bytes, size_t n)
{
    if (!reserve(t, n))
        return;
    if (n > 0)
        memcpy(t->bytes + t->n, bytes, n);
    t->n += n;
    t->bytes[t->n] = '\0';
}

/* Avoids printf: every byte of a large body may need this. */
static void add_hex(struct zn_text *t, unsigned char byte)
{
    static const char digits[] = "0123456789abcdef";
    const char hex[4] = {'\\', 'x', digits[byte >> 4], digits[byte & 15]};
    zn_text_bytes(t, hex, sizeof hex);
}

/* Decodes a UTF-8 sequence of 1..3 bytes; U+FFFD for an invalid byte. */
static unsigned code_point(const unsigned char *b, size_t bytes)
{
    switch (bytes) {
    case 1: return b[0];
    case 2: return (b[0] & 0x1fu) << 6 | (b[1] & 0x3fu);
    case 3: return (b[0] & 0x0fu) << 12 | (b[1] & 0x3fu) << 6 | (b[2] & 0x3fu);
    default: return 0xfffd;
    }
}

/* Terminal control characters are escaped in JSON too, since people read it. */
static void escape(struct zn_text *t, const void *bytes, size_t n, bool json)
{
    const unsigned char *b = bytes;
    bool utf8 = zn_utf8_valid(bytes, n);
    size_t plain = 0; /* start of the current run without escapes */
    for (size_t i = 0; i < n; i++) {
        size_t control = 0; /* length of the control character at b[i], if it is one */
        if (b[i] < 0x20 || b[i] >= 0x7f)
            control = zn_utf8_control(b + i, utf8 ? n - i : 1);
        bool quoted = json && (b[i] == '"' || b[i] == '\\');
        if (control == 0 && !quoted && (utf8 || b[i] < 0x80))
            continue;
        zn_text_bytes(t, b + plain, i - plain);
        if (b[i] == '\n')
            zn_text_bytes(t, "\\n", 2);
        else if (b[i] == '\r')
            zn_text_bytes(t, "\\r", 2);
        else if (b[i] == '\t')
            zn_text_bytes(t, "\\t", 2);
        else if (quoted)
            zn_text_bytes(t, (char[]){'\\', (char)b[i]}, 2);
        else if (json)
            zn_text_printf(t, "\\u%04x", code_point(b + i, control));
        else
            add_hex(t, b[i]);
        for (; control > 1; control--) {
            i++;
            if (!json)
                add_hex(t, b[i]);
        }
        plain = i + 1;
    }
    if (n > plain)
        zn_text_bytes(t, b + plain, n - plain);
}

void zn_text_escaped(struct zn_text *t, const void *bytes, size_t n) { escape(t, bytes, n, false); }

void zn_text_quoted(struct zn_text *t, const void *bytes, size_t n)
{
    zn_text_bytes(t, "\"", 1);
    escape(t, bytes, n, true);
    zn_text_bytes(t, "\"", 1);
}

void zn_text_add(struct zn_text *t, const char *s)
{
    while (*s != '\0') {
        size_t n = strcspn(s, "\t\n");
        zn_text_escaped(t, s, n);
        s += n;
        if (*s != '\0') {
            zn_text_bytes(t, s, 1);
            s++;
        }
    }
}

static size_t count_breaks(const char *s)
{
    size_t n = 0;
    for (; *s != '\0'; s++)
        n += *s == '\t' || *s == '\n';
    return n;
}

/* If an argument contains a tab or newline, those of the format cannot be told from it. Then all
 * are escaped, except a newline that ends the format. */
void zn_text_vprintf(struct zn_text *t, const char *format, va_list args)
{
    char *formatted;
    int n = vasprintf(&formatted, format, args);
    if (n < 0) {
        t->failed = true;
        return;
    }
    if (count_breaks(formatted) == count_breaks(format)) {
        zn_text_add(t, formatted);
    } else {
        size_t last = format[strlen(format) - 1] == '\n';
        zn_text_escaped(t, formatted, (size_t)n - last);
        zn_text_bytes(t, "\n", last);
    }
    free(formatted);
}

void zn_text_printf(struct zn_text *t, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    zn_text_vprintf(t, format, args);
    va_end(args);
}

/* "1.9 ms": rounded to a tenth of the unit, but never up to `limit` units, where the next larger
 * unit begins. */
static void tenths(uint64_t us, uint64_t unit_us, uint64_t limit, const char *unit,
                   char out[ZN_DURATION_MAX])
{
    uint64_t n = (us * 10 + unit_us / 2) / unit_us;
    if (n >= limit * 10)
        n = limit * 10 - 1;
    snprintf(out, ZN_DURATION_MAX, "%ju.%ju %s", n / 10, n % 10, unit);
}

const char *zn_duration(uint64_t us, char out[ZN_DURATION_MAX])
{
    uint64_t s = us / 1000000;
    if (us < 1000000)
        tenths(us, 1000, 1000, "ms", out);
    else if (s < 60)
        tenths(us, 1000000, 60, "s", out);
    else if (s < 3600)
        snprintf(out, ZN_DURATION_MAX, "%ju m %ju s", s / 60, s % 60);
    else
        snprintf(out, ZN_DURATION_MAX, "%ju h %ju m", s / 3600, s / 60 % 60);
    return out;
}

const char *zn_hash_format(uint64_t peers_hash, char out[ZN_HASH_TEXT_MAX])
{
    snprintf(out, ZN_HASH_TEXT_MAX, "%08x", (unsigned)(peers_hash >> 32));
    return out;
}

static void measure_columns(const char *cell, size_t widths[ZN_COLUMNS_MAX])
{
    size_t column = 0;
    while (*cell != '\0') {
        size_t n = strcspn(cell, "\t\n");
        assert(column < ZN_COLUMNS_MAX);
        if (cell[n] == '\t') {
            if (n > widths[column])
                widths[column] = n;
            column++;
        } else {
            column = 0;
        }
        cell += n;
        if (*cell != '\0')
            cell++;
    }
}

void zn_text_columns(struct zn_text *t, size_t from)
{
    if (t->failed)
        return;
    assert(from <= t->n);
    const char *cell = zn_text_string(t) + from;
    size_t widths[ZN_COLUMNS_MAX] = {0};
    measure_columns(cell, widths);

    struct zn_text out = {0};
    size_t column = 0;
    while (*cell != '\0') {
        size_t n = strcspn(cell, "\t\n");
        zn_text_bytes(&out, cell, n);
        if (cell[n] == '\t') {
            if (cell[n + 1] != '\n')
                zn_text_printf(&out, "%*s", (int)(widths[column] - n) + 2, "");
            column++;
        } else {
            zn_text_bytes(&out, "\n", 1);
            column = 0;
        }
        cell += n;
        if (*cell != '\0')
            cell++;
    }
    t->n = from;
    t->failed |= out.failed;
    zn_text_bytes(t, out.bytes, out.n);
    zn_text_free(&out);
}
