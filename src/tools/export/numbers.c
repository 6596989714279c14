/* SPDX-License-Identifier: MIT */
#include "tools/export/numbers.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>

/* Above the exponents of Python's Decimal, and low enough that no sum overflows. */
static constexpr int64_t EXPONENT_MAX = INT64_MAX / 4;

/* The value is sign * 0.DIGITS * 10^exponent. */
struct number {
    int sign;              /* -1, 0 or 1 */
    struct zn_span digits; /* starts and ends with 1 to 9, and may contain a point */
    int64_t exponent;
};

static int order_of(int64_t a, int64_t b) { return (a > b) - (a < b); }

/* `text` is empty, or starts with the "e" of a number. */
static int64_t parse_exponent(struct zn_span text)
{
    int64_t exponent = 0;
    for (size_t i = 1; i < text.n; i++)
        if (text.at[i] >= '0')
            exponent =
                exponent < EXPONENT_MAX / 10 ? 10 * exponent + text.at[i] - '0' : EXPONENT_MAX;
    return text.n > 1 && text.at[1] == '-' ? -exponent : exponent;
}

static struct number parse(struct zn_span text)
{
    size_t end = 0;
    while (end < text.n && text.at[end] != 'e' && text.at[end] != 'E')
        end++;
    const char *point = memchr(text.at, '.', end) ?: text.at + end;
    struct zn_span digits = {text.at, end};
    while (digits.n > 0 && digits.at[0] < '1')
        digits = zn_span_after(digits, 1);
    while (digits.n > 0 && digits.at[digits.n - 1] < '1')
        digits.n--;
    if (digits.n == 0)
        return (struct number){.digits = digits};
    int64_t exponent = parse_exponent(zn_span_after(text, end));
    exponent += point - digits.at + (point < digits.at);
    return (struct number){zn_span_starts(text, '-') ? -1 : 1, digits, exponent};
}

size_t zn_number_digits(struct zn_span number)
{
    const struct zn_span digits = parse(number).digits;
    return digits.n - (memchr(digits.at, '.', digits.n) != nullptr);
}

static bool is_infinity(struct zn_span text)
{
    return zn_span_is(zn_span_after(text, zn_span_starts(text, '-')), ZN_INFINITY);
}

bool zn_number_fits_double(struct zn_span number)
{
    size_t digits_n = zn_number_digits(number);
    return digits_n == 0 || is_infinity(number) ||
           (digits_n <= ZN_DOUBLE_DIGITS && isnormal(strtod(number.at, nullptr)));
}

bool zn_number_fits_integer(struct zn_span number)
{
    char *end;
    errno = 0;
    (void)strtoll(number.at, &end, 10);
    return errno == 0 && end == number.at + number.n;
}

bool zn_number_to_integer(struct zn_span text, int64_t *integer)
{
    struct number number = parse(text);
    *integer = 0;
    for (int64_t i = 0; i < number.exponent; i++) {
        int digit = 0;
        if (number.digits.n > 0) {
            number.digits = zn_span_after(number.digits, zn_span_starts(number.digits, '.'));
            digit = number.digits.at[0] - '0';
            number.digits = zn_span_after(number.digits, 1);
        }
        if (__builtin_mul_overflow(*integer, 10, integer) ||
            __builtin_add_overflow(*integer, number.sign * digit, integer))
            return false;
    }
    return number.digits.n == 0;
}

static int compare_digits(struct zn_span a, struct zn_span b)
{
    for (; a.n > 0 && b.n > 0; a = zn_span_after(a, 1), b = zn_span_after(b, 1)) {
        a = zn_span_after(a, zn_span_starts(a, '.'));
        b = zn_span_after(b, zn_span_starts(b, '.'));
        if (a.at[0] != b.at[0])
            return order_of(a.at[0], b.at[0]);
    }
    return order_of(a.n > 0, b.n > 0);
}

/* Returns false if the text is no number. SQLite converts an infinite REAL to "Inf". */
static bool parse_any(struct zn_span text, struct number *number)
{
    bool is_negative = zn_span_starts(text, '-');
    if (is_infinity(text) || zn_span_is(zn_span_after(text, is_negative), "Inf"))
        *number = (struct number){is_negative ? -1 : 1, zn_span_of("1"), INT64_MAX};
    else if (zn_span_is_number(text))
        *number = parse(text);
    else
        return false;
    return true;
}

int zn_number_compare(struct zn_span a, struct zn_span b)
{
    struct number x = {}, y = {};
    bool is_x_number = parse_any(a, &x);
    bool is_y_number = parse_any(b, &y);
    if (is_x_number != is_y_number)
        return is_x_number ? -1 : 1;
    if (!is_x_number) {
        size_t n = a.n < b.n ? a.n : b.n;
        int order = n > 0 ? order_of(memcmp(a.at, b.at, n), 0) : 0;
        return order ?: order_of((int64_t)a.n, (int64_t)b.n);
    }
    if (x.sign != y.sign)
        return order_of(x.sign, y.sign);
    return x.sign * (order_of(x.exponent, y.exponent) ?: compare_digits(x.digits, y.digits));
}
