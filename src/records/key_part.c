/* SPDX-License-Identifier: MIT */
#include "records/key_part.h"

#include <string.h>

enum {
    NEGATIVE = ZN_KEY_PART_NUMBER - 1,
    ZERO = ZN_KEY_PART_NUMBER,
    POSITIVE = ZN_KEY_PART_NUMBER + 1
};

#define EXPONENT_BIAS 0x8000
#define EXPONENT_INFINITE (EXPONENT_BIAS - 1)
#define EXPONENT_SATURATED (INT64_MAX / 20) /* above the length of any text, and cannot overflow */

static void invert(uint8_t *bytes, size_t n)
{
    for (size_t i = 0; i < n; i++)
        bytes[i] ^= 0xff;
}

/* The bytes 0 and 1 are escaped, because 0 ends the part. */
static size_t encode_bytes(const struct zn_key_part *part, uint8_t *to)
{
    size_t n = 0;
    for (size_t i = 0; i < part->bytes; i++) {
        uint8_t byte = (uint8_t)part->data[i];
        if (byte <= 1)
            to[n++] = 1;
        to[n++] = byte <= 1 ? (uint8_t)(byte + 1) : byte;
    }
    to[n++] = 0;
    return n;
}

static bool is_digit(char character) { return character >= '0' && character <= '9'; }

/* Reads what follows the digits of a number, which is either nothing or an exponent. */
static bool parse_exponent(const char *at, const char *end, int64_t *exponent)
{
    *exponent = 0;
    if (at == end)
        return true;
    if ((*at != 'e' && *at != 'E') || ++at == end)
        return false;
    bool is_negative = *at == '-';
    if ((is_negative || *at == '+') && ++at == end)
        return false;
    for (; at < end && is_digit(*at); at++)
        if (*exponent < EXPONENT_SATURATED)
            *exponent = *exponent * 10 + (*at - '0');
    if (is_negative)
        *exponent = -*exponent;
    return at == end;
}

/* Writes the digits, without leading and trailing zeros, for which the unsigned number is 0.DIGITS
 * times 10 to the power of *exponent. Zero has no digits. */
static bool normalize(const char *at, const char *end, uint8_t *digits, size_t *digits_n,
                      int64_t *exponent)
{
    int64_t shift = 0;
    bool is_fraction = false;
    size_t n = 0;
    if (at == end || !is_digit(*at))
        return false;
    for (; at < end && (is_digit(*at) || (*at == '.' && !is_fraction)); at++) {
        if (*at == '.') {
            is_fraction = true;
        } else if (*at != '0' || n > 0) {
            digits[n++] = (uint8_t)*at;
            shift += !is_fraction;
        } else {
            shift -= is_fraction;
        }
    }
    while (n > 0 && digits[n - 1] == '0')
        n--;
    *digits_n = n;
    if (!parse_exponent(at, end, exponent))
        return false;
    *exponent += shift;
    return n == 0 || (*exponent > -EXPONENT_INFINITE && *exponent < EXPONENT_INFINITE);
}

/* The sign, two bytes of exponent, the digits, and 0. */
static size_t encode_number(const struct zn_key_part *part, uint8_t *to)
{
    static const char infinity[] = "Infinity";
    if (part->bytes == 0)
        return 0;
    bool is_negative = part->data[0] == '-';
    const char *at = part->data + is_negative, *end = part->data + part->bytes;
    int64_t exponent = EXPONENT_INFINITE;
    size_t digits_n = 0;
    if (end - at != sizeof infinity - 1 || memcmp(at, infinity, sizeof infinity - 1) != 0) {
        if (!normalize(at, end, to + 3, &digits_n, &exponent))
            return 0;
        if (digits_n == 0) {
            to[0] = ZERO;
            return 1;
        }
    }
    to[0] = is_negative ? NEGATIVE : POSITIVE;
    to[1] = (uint8_t)((exponent + EXPONENT_BIAS) >> 8);
    to[2] = (uint8_t)(exponent + EXPONENT_BIAS);
    to[3 + digits_n] = 0;
    if (is_negative)
        invert(to + 1, digits_n + 3);
    return digits_n + 4;
}

static size_t encode_ascending(const struct zn_key_part *part, uint8_t *to)
{
    size_t n;
    to[0] = (uint8_t)part->kind;
    switch (part->kind) {
    case ZN_KEY_PART_NULL:
    case ZN_KEY_PART_FALSE:
    case ZN_KEY_PART_TRUE: return 1;
    case ZN_KEY_PART_NUMBER: return encode_number(part, to);
    case ZN_KEY_PART_BYTES:
    case ZN_KEY_PART_STRING: return 1 + encode_bytes(part, to + 1);
    case ZN_KEY_PART_INSTANT:
    case ZN_KEY_PART_LOCAL_TIME: n = encode_number(part, to + 1); return n > 0 ? 1 + n : 0;
    }
    return 0;
}

size_t zn_key_part_encode(const struct zn_key_part *part, uint8_t *to)
{
    size_t n = encode_ascending(part, to);
    if (part->is_descending)
        invert(to, n);
    return n;
}
