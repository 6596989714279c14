/* SPDX-License-Identifier: MIT */
/*
 * Strict parsing of numbers, durations and sizes, and the UTF-8 check. No state; any thread; the
 * locale does not matter.
 *
 * strtoull() accepts spaces, signs, and anything behind the number, which turns a typing error into
 * a setting. So the whole text must match here.
 */
#include "base/parse.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "zmqnet.h"

/* Reads digits and moves *text behind them. False: no digit, or a number above 64 bits. */
static bool parse_digits(const char **text, uint64_t *out)
{
    char *end;
    if (**text < '0' || **text > '9')
        return false;
    errno = 0;
    *out = strtoull(*text, &end, 10);
    *text = end;
    return errno == 0;
}

int zn_parse_u64(const char *text, uint64_t min, uint64_t max, uint64_t *out)
{
    uint64_t n;
    if (!parse_digits(&text, &n) || *text != '\0' || n < min || n > max)
        return ZMQNET_EINVAL;
    *out = n;
    return 0;
}

int zn_parse_duration_us(const char *text, uint64_t *out)
{
    static const struct {
        const char *name;
        uint64_t us;
    } units[] = {{"d", 86400000000}, {"h", 3600000000}, {"m", 60000000},
                 {"s", 1000000},     {"ms", 1000},      {"us", 1}};
    const size_t units_n = sizeof units / sizeof *units;
    uint64_t sum = 0;
    uint64_t n;
    size_t unit = 0; /* the next number has this one, or a shorter one */
    if (strcmp(text, "0") == 0) {
        *out = 0;
        return 0;
    }
    do {
        if (!parse_digits(&text, &n))
            return ZMQNET_EINVAL;
        size_t letters = strcspn(text, "0123456789");
        while (unit < units_n && (strlen(units[unit].name) != letters ||
                                  strncmp(text, units[unit].name, letters) != 0))
            unit++;
        if (unit == units_n)
            return ZMQNET_EINVAL;
        if (__builtin_mul_overflow(n, units[unit].us, &n) || __builtin_add_overflow(sum, n, &sum))
            return ZMQNET_EINVAL;
        unit++;
        text += letters;
    } while (*text != '\0');
    *out = sum;
    return 0;
}

int zn_parse_size(const char *text, uint64_t *out)
{
    static const char units[] = "KMG";
    uint64_t n;
    unsigned shift = 0;
    if (!parse_digits(&text, &n))
        return ZMQNET_EINVAL;
    const char *unit = *text != '\0' ? strchr(units, *text) : NULL;
    if (unit) {
        shift = 10 * (unsigned)(unit - units + 1);
        text++;
    }
    if (*text != '\0' || n > UINT64_MAX >> shift)
        return ZMQNET_EINVAL;
    *out = n << shift;
    return 0;
}

int zn_parse_quorum(const char *text, int *out)
{
    uint64_t n;
    if (strcmp(text, "all") == 0)
        *out = ZMQNET_QUORUM_ALL;
    else if (strcmp(text, "majority") == 0)
        *out = ZMQNET_QUORUM_MAJORITY;
    else if (zn_parse_u64(text, 1, INT_MAX, &n) == 0)
        *out = (int)n;
    else
        return ZMQNET_EINVAL;
    return 0;
}

/* The length of the UTF-8 sequence that begins with this byte; 0 if none does (RFC 3629). */
static size_t sequence_length(uint8_t first)
{
    if (first < 0x80)
        return 1;
    if (first < 0xc0)
        return 0;
    if (first < 0xe0)
        return 2;
    if (first < 0xf0)
        return 3;
    if (first < 0xf8)
        return 4;
    return 0;
}

/* Decodes the first character of n > 0 bytes. Returns its length, or 0 if it is invalid. */
static size_t decode(const uint8_t *bytes, size_t n, uint32_t *character)
{
    /* The smallest character of each length: below it, the encoding is overlong. */
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    assert(n > 0);
    uint8_t first = bytes[0];
    size_t length = sequence_length(first);
    if (length == 0 || length > n)
        return 0;
    uint32_t c = length == 1 ? first : first & 0x7fu >> length;
    for (size_t i = 1; i < length; i++) {
        if ((bytes[i] & 0xc0) != 0x80)
            return 0;
        c = c << 6 | (bytes[i] & 0x3f);
    }
    *character = c;
    bool is_surrogate = c >= 0xd800 && c <= 0xdfff;
    if (c < least[length] || c > 0x10ffff || is_surrogate)
        return 0;
    return length;
}

size_t zn_utf8_prefix(const void *bytes, size_t n)
{
    size_t i = 0;
    size_t length = 1;
    for (uint32_t c; i < n && length > 0; i += length)
        length = decode((const uint8_t *)bytes + i, n - i, &c);
    return i;
}

bool zn_utf8_valid(const void *bytes, size_t n) { return zn_utf8_prefix(bytes, n) == n; }

void zn_make_printable(char *text)
{
    size_t n = strlen(text);
    for (size_t i = zn_utf8_prefix(text, n); i < n; i += zn_utf8_prefix(text + i, n - i))
        text[i] = '?';
    for (; n > 0; text++, n--)
        memset(text, '?', zn_utf8_control(text, n));
}

size_t zn_utf8_control(const void *bytes, size_t n)
{
    static const struct {
        uint32_t first, last;
    } controls[] = {{0, 0x1f},        {0x7f, 0x9f},     {0x61c, 0x61c},
                    {0x200e, 0x200f}, {0x2028, 0x202e}, {0x2066, 0x2069}};
    uint32_t c;
    size_t length = n > 0 ? decode(bytes, n, &c) : 0;
    for (size_t i = 0; length > 0 && i < sizeof controls / sizeof controls[0]; i++)
        if (c >= controls[i].first && c <= controls[i].last)
            return length;
    return 0;
}
