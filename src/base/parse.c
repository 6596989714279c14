/* SPDX-License-Identifier: MIT */
/*
 * Parses numbers, durations, sizes and flags, and checks UTF-8. No state; any thread; the locale
 * does not matter.
 *
 * strtoull() accepts signs, and anything behind the number, which turns a typing error into a
 * setting. So the whole text must match here.
 */
#include "base/parse.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdckdint.h>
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

#define WHITE_SPACE " \t\r\n\v\f"

bool zn_parse_text(const char *text, char *out, size_t capacity)
{
    if (strncmp(text, "\xef\xbb\xbf", 3) == 0)
        text += 3;
    text += strspn(text, WHITE_SPACE);
    size_t n = strlen(text);
    while (n > 0 && strchr(WHITE_SPACE, text[n - 1]))
        n--;
    const bool fits = n < capacity;
    n = fits ? n : capacity - 1;
    memcpy(out, text, n);
    out[n] = '\0';
    return fits;
}

/* Whether the n bytes of `word` are one of `words`, in any letter case. `words` are in lower case,
 * and are separated by single spaces. strncasecmp() would depend on the locale. */
static bool is_one_of(const char *word, size_t n, const char *words)
{
    for (;; words += strcspn(words, " ") + 1) {
        size_t i = 0;
        while (i < n && words[i] != ' ' &&
               words[i] == (word[i] >= 'A' && word[i] <= 'Z' ? word[i] - 'A' + 'a' : word[i]))
            i++;
        if (i == n && (words[i] == ' ' || words[i] == '\0'))
            return true;
        if (!strchr(words, ' '))
            return false;
    }
}

int zn_parse_flag(const char *text, bool *out)
{
    const bool is_yes = is_one_of(text, strlen(text), "1 yes y true on");
    if (!is_yes && !is_one_of(text, strlen(text), "0 no n false off"))
        return ZMQNET_EINVAL;
    *out = is_yes;
    return 0;
}

struct unit {
    const char *names; /* for is_one_of() */
    uint64_t value;
};

/* Reads a number with an optional fraction, and then one of the units from *unit on. Moves *text
 * behind them, and *unit behind the unit that was used. The result is rounded down. */
static bool parse_quantity(const char **text, const struct unit **unit, uint64_t *out)
{
    uint64_t whole = 0;
    if (**text != '.' && !parse_digits(text, &whole))
        return false;
    const char *fraction = *text + (**text == '.');
    size_t digits_n = strspn(fraction, "0123456789");
    if (**text == '.' && digits_n == 0)
        return false;
    const char *name = fraction + digits_n + strspn(fraction + digits_n, " ");
    const size_t name_bytes = strcspn(name, "0123456789. ");
    while ((*unit)->names && !is_one_of(name, name_bytes, (*unit)->names))
        (*unit)++;
    if (!(*unit)->names)
        return false;
    const uint64_t value = (*unit)++->value;
    /* Long multiplication from the last digit on, which is exact for any number of digits. */
    uint64_t part = 0;
    while (digits_n-- > 0)
        part = (part + (uint64_t)(fraction[digits_n] - '0') * value) / 10;
    *text = name + name_bytes;
    return !ckd_mul(out, whole, value) && !ckd_add(out, *out, part);
}

int zn_parse_duration_us(const char *text, uint64_t *out)
{
    static const struct unit units[] = {
        {"w week weeks", 604'800'000'000},
        {"d day days", 86'400'000'000},
        {"h hr hrs hour hours", 3'600'000'000},
        {"m min mins minute minutes", 60'000'000},
        {"s sec secs second seconds", 1'000'000},
        {"ms msec millisecond milliseconds", 1000},
        {"us usec \u00b5s \u03bcs microsecond microseconds", 1},
        {},
    };
    const struct unit *unit = units;
    uint64_t sum = 0;
    const char *m = strchr(text, 'M');
    if (m && (m[1] == '\0' || strchr("0123456789 ", m[1]))) /* to systemd, "1M" is a month */
        return ZMQNET_EINVAL;
    for (bool has_more = strcmp(text, "0") != 0; has_more;) {
        uint64_t n;
        if (!parse_quantity(&text, &unit, &n) || ckd_add(&sum, sum, n))
            return ZMQNET_EINVAL;
        has_more = *text != '\0';
        text += strspn(text, " ");
    }
    *out = sum;
    return 0;
}

int zn_parse_size(const char *text, uint64_t *out)
{
    static const struct unit units[] = {
        {"t tb ti tib", 1ull << 40}, {"g gb gi gib", 1 << 30}, {"m mb mi mib", 1 << 20},
        {"k kb ki kib", 1 << 10},    {"b byte bytes", 1},      {},
    };
    const struct unit *unit = units;
    uint64_t n;
    if (zn_parse_u64(text, 0, UINT64_MAX, out) == 0)
        return 0;
    if (!parse_quantity(&text, &unit, &n) || *text != '\0')
        return ZMQNET_EINVAL;
    *out = n;
    return 0;
}

int zn_parse_quorum(const char *text, int *out)
{
    uint64_t n;
    if (is_one_of(text, strlen(text), "all"))
        *out = ZMQNET_QUORUM_ALL;
    else if (is_one_of(text, strlen(text), "majority"))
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
