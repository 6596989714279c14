/* SPDX-License-Identifier: MIT */
#include "tools/export/sums.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "tools/export/limits.h"
#include "tools/export/numbers.h"

#define UNITS ZN_SUM_DIGITS_MAX /* the index of the place of 10^0 */
#define PLACES_N (2 * ZN_SUM_DIGITS_MAX)
#define CARRY_DIGITS 20
#define TEXT_BYTES (PLACES_N + CARRY_DIGITS + sizeof "-.")

/* SQLite zeroes it. A window function also removes values, so every field is a count. */
struct sum {
    int64_t values_n;
    int64_t reals_n;         /* values that are not integers */
    int64_t longs_n;         /* long numbers */
    int64_t infinities_n[2]; /* positive and negative ones */
    /* The sum of the digits at each place, without carries. A negative number subtracts its
     * digits. */
    int64_t places[PLACES_N];
    int fraction_digits, whole_digits; /* how many places have been used on each side */
};

/* ---- adding ---- */

/* `number` is a JSON number that ends with a NUL. Returns false if it has too many digits. */
static bool add_digits(struct sum *sum, const char *number, int sign)
{
    if (*number == '-') {
        sign = -sign;
        number++;
    }
    const char *end = number + strcspn(number, "eE");
    long exponent = *end != '\0' ? strtol(end + 1, NULL, 10) : 0;
    size_t whole_n = strcspn(number, ".eE");
    if (exponent < -PLACES_N || exponent > PLACES_N || end - number > PLACES_N)
        return false;

    int power = (int)whole_n + (int)exponent; /* of the place before the next digit */
    if (power > ZN_SUM_DIGITS_MAX)
        return false;
    if (power > sum->whole_digits)
        sum->whole_digits = power;
    for (const char *digit = number; digit < end; digit++) {
        if (*digit == '.')
            continue;
        if (--power < -ZN_SUM_DIGITS_MAX)
            return false;
        sum->places[UNITS + power] += sign * (*digit - '0');
    }
    if (-power > sum->fraction_digits)
        sum->fraction_digits = -power;
    return true;
}

static void refuse(sqlite3_context *context, const char *value, const char *why)
{
    char message[200];
    snprintf(message, sizeof message, "a sum cannot include '%.40s', because %s", value, why);
    sqlite3_result_error(context, message, -1);
}

/* `sign` is 1 to add the value, and -1 to remove it. */
static void change(sqlite3_context *context, sqlite3_value *value, int sign)
{
    int type = sqlite3_value_type(value);
    if (type == SQLITE_NULL)
        return;
    struct sum *sum = sqlite3_aggregate_context(context, sizeof *sum);
    if (!sum) {
        sqlite3_result_error_nomem(context);
        return;
    }
    sum->values_n += sign;

    char digits[32];
    struct zn_span number;
    if (type == SQLITE_FLOAT) {
        double real = sqlite3_value_double(value);
        if (isinf(real)) {
            sum->infinities_n[real < 0] += sign;
            return;
        }
        bool is_safe_integer = fabs(real) < 0x1p53 && real == (double)(int64_t)real;
        snprintf(digits, sizeof digits, "%.*g", ZN_DOUBLE_DIGITS + is_safe_integer, real);
        number = zn_span_of(digits);
    } else {
        number.at = (const char *)sqlite3_value_text(value);
        number.n = (size_t)sqlite3_value_bytes(value);
    }
    if (type == SQLITE_BLOB) {
        sqlite3_result_error(context, "a sum cannot include a blob. hex() shows its bytes", -1);
        return;
    }
    if (!number.at || !zn_span_is_number(number)) {
        refuse(context, number.at ? number.at : "", "it is not a number");
        return;
    }
    if (type == SQLITE_TEXT && isinf(strtod(number.at, NULL)) && zn_number_fits_double(number)) {
        sum->infinities_n[*number.at == '-'] += sign;
        return;
    }
    if (type == SQLITE_TEXT && !zn_number_fits_integer(number) &&
        !(strpbrk(number.at, ".eE") && zn_number_fits_double(number)))
        sum->longs_n += sign;
    if (type == SQLITE_FLOAT || strpbrk(number.at, ".eE"))
        sum->reals_n += sign;
    if (!add_digits(sum, number.at, sign))
        refuse(context, number.at, "it has too many digits");
}

static void add(sqlite3_context *context, int n, sqlite3_value **values)
{
    (void)n;
    change(context, values[0], 1);
}

static void subtract(sqlite3_context *context, int n, sqlite3_value **values)
{
    (void)n;
    change(context, values[0], -1);
}

/* ---- the result ---- */

/* Writes the digits of `sign` times the sum, so that they end at `end`. Returns their start, or
 * NULL if that number is negative. */
static char *write_digits(const struct sum *sum, int sign, char *end)
{
    char *start = end;
    int64_t carry = 0;
    for (int power = -sum->fraction_digits; power < sum->whole_digits || power <= 0 || carry > 0;
         power++) {
        if (power == 0 && start != end)
            *--start = '.';
        carry += power < sum->whole_digits ? sign * sum->places[UNITS + power] : 0;
        int64_t digit = (carry % 10 + 10) % 10;
        *--start = (char)('0' + digit);
        carry = (carry - digit) / 10;
    }
    if (carry < 0)
        return NULL;
    while (start[0] == '0' && start[1] != '.' && start[1] != '\0')
        start++;
    return start;
}

static const char *write_sum(const struct sum *sum, char text[TEXT_BYTES])
{
    if (sum->infinities_n[0] > 0)
        return sum->infinities_n[1] > 0 ? "NaN" : "Infinity";
    if (sum->infinities_n[1] > 0)
        return "-Infinity";
    char *end = text + TEXT_BYTES - 1;
    *end = '\0';
    char *start = write_digits(sum, 1, end);
    if (start)
        return start;
    start = write_digits(sum, -1, end);
    *--start = '-';
    return start;
}

static void return_text(sqlite3_context *context)
{
    const struct sum *sum = sqlite3_aggregate_context(context, 0);
    char text[TEXT_BYTES];
    if (sum && sum->values_n > 0)
        sqlite3_result_text(context, write_sum(sum, text), -1, SQLITE_TRANSIENT);
}

static void return_number(sqlite3_context *context)
{
    const struct sum *sum = sqlite3_aggregate_context(context, 0);
    char text[TEXT_BYTES];
    if (!sum || sum->values_n == 0)
        return;
    const struct zn_span number = zn_span_of(write_sum(sum, text));
    const bool *may_be_text = sqlite3_user_data(context);
    bool is_finite = sum->infinities_n[0] == 0 && sum->infinities_n[1] == 0;
    if (!is_finite || (sum->reals_n > 0 && (sum->longs_n == 0 || zn_number_fits_double(number))))
        sqlite3_result_double(context, strtod(number.at, NULL));
    else if (sum->reals_n == 0 && zn_number_fits_integer(number))
        sqlite3_result_int64(context, strtoll(number.at, NULL, 10));
    else if (sum->longs_n == 0)
        sqlite3_result_error(context, "a sum needs more than 64 bits. Use decimal_sum()", -1);
    else if (*may_be_text)
        sqlite3_result_text(context, number.at, -1, SQLITE_TRANSIENT);
    else
        sqlite3_result_error(context,
                             "a sum has more than 15 digits, so it would be compared as text. "
                             "Compare or sort total(), which rounds, instead of sum()",
                             -1);
}

int zn_sums_register(sqlite3 *sqlite, bool *may_be_text)
{
    const int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC;
    int rc = sqlite3_create_window_function(sqlite, "sum", 1, flags, may_be_text, add,
                                            return_number, return_number, subtract, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_create_window_function(sqlite, "decimal_sum", 1, flags, NULL, add, return_text,
                                            return_text, subtract, NULL);
    return rc;
}
