/* SPDX-License-Identifier: MIT */
/* A JSON writer. Scripts may rely on the order of the fields, which is that of the code. */
#include "tools/text/json.h"

#include <assert.h>
#include <math.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "base/parse.h"

static void base64(struct zn_text *out, const unsigned char *bytes, size_t n)
{
    char chunk[4097]; /* encodes a multiple of 3 bytes, so only the last chunk is padded */
    zn_text_add(out, "\"");
    for (size_t left = n; left > 0;) {
        size_t chunk_bytes = left < 3072 ? left : 3072;
        zn_text_add(out, sodium_bin2base64(chunk, sizeof chunk, bytes + n - left, chunk_bytes,
                                           sodium_base64_VARIANT_ORIGINAL));
        left -= chunk_bytes;
    }
    zn_text_add(out, "\"");
}

/* Inserts a comma between two values. */
static void separate(struct zn_text *out, char next)
{
    if (out->n > 0 && strchr("{[:, \n", out->bytes[out->n - 1]) == NULL && next != '}' &&
        next != ']')
        zn_text_bytes(out, ",", 1);
}

/* Writes the value of a conversion, and returns what follows it. */
static const char *add_value(struct zn_text *out, const char *conversion, va_list *args)
{
    size_t n = strcspn(conversion, "sduxfg") + 1;
    char type = conversion[n - 1];
    char format[16];
    char number[64] = "null";
    assert(type != '\0');
    assert(n < sizeof format);
    snprintf(format, sizeof format, "%.*s", (int)n, conversion);
    if (type == 's') {
        const char *value = va_arg(*args, const char *);
        zn_text_quoted(out, value, strlen(value));
        return conversion + n;
    }
    if (type == 'f' || type == 'g') {
        double value = va_arg(*args, double);
        if (isfinite(value))
            snprintf(number, sizeof number, format, value);
    } else if (strstr(format, "hh") != NULL) {
        snprintf(number, sizeof number, va_arg(*args, int) ? "true" : "false");
    } else if (strchr(format, 'j') != NULL) {
        snprintf(number, sizeof number, format, va_arg(*args, uintmax_t));
    } else if (strchr(format, 'z') != NULL) {
        snprintf(number, sizeof number, format, va_arg(*args, size_t));
    } else {
        snprintf(number, sizeof number, format, va_arg(*args, int));
    }
    zn_text_add(out, number);
    return conversion + n;
}

void zn_json_add(struct zn_text *out, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    separate(out, *format);
    while (*format != '\0') {
        size_t plain = strcspn(format, "'%");
        zn_text_bytes(out, format, plain);
        format += plain;
        if (*format == '%') {
            format = add_value(out, format, &args);
        } else if (*format == '\'') {
            zn_text_bytes(out, "\"", 1);
            format++;
        }
    }
    va_end(args);
}

void zn_json_body(struct zn_text *out, const char *key, const void *bytes, size_t n)
{
    bool utf8 = zn_utf8_valid(bytes, n);
    separate(out, '"');
    zn_text_printf(out, "\"%s%s\":", key, utf8 ? "" : "_base64");
    if (utf8)
        zn_text_quoted(out, bytes, n);
    else
        base64(out, bytes, n);
}
