/* SPDX-License-Identifier: MIT */
#include "tools/export/times.h"

#include <assert.h>

#define SECOND_US INT64_C(1000000)
#define DAY_S 86400
#define DAY_US (DAY_S * SECOND_US)
#define YEARS_N 10000

/* ---- the Gregorian calendar, in days since the start of the year 0 ---- */

static int64_t first_day_of_year(int64_t year)
{
    return 365 * year + (year + 3) / 4 - (year + 99) / 100 + (year + 399) / 400;
}

/* `month` is from 1 to 12. */
static int64_t first_day_of_month(int64_t year, int64_t month)
{
    static const int days_before[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334};
    bool is_leap = first_day_of_year(year + 1) - first_day_of_year(year) == 366;
    return first_day_of_year(year) + days_before[month - 1] + (is_leap && month > 2);
}

static int64_t start_of_day_us(int64_t day) { return (day - first_day_of_year(1970)) * DAY_US; }

static int64_t time_of_day_us(int64_t time_us) { return (time_us % DAY_US + DAY_US) % DAY_US; }

/* ---- parsing. Each function advances `in` past what it takes ---- */

static bool take(struct zn_span *in, char c)
{
    if (!zn_span_starts(*in, c))
        return false;
    *in = zn_span_after(*in, 1);
    return true;
}

/* Takes at most `digits_max` digits, and returns how many. */
static int take_digits(struct zn_span *in, int digits_max, int64_t *number)
{
    int n = 0;
    for (*number = 0; n < digits_max && in->n > 0 && '0' <= *in->at && *in->at <= '9'; n++) {
        *number = 10 * *number + (*in->at - '0');
        *in = zn_span_after(*in, 1);
    }
    return n;
}

static bool take_pair(struct zn_span *in, int64_t *number)
{
    return take_digits(in, 2, number) == 2;
}

static int64_t take_fraction_us(struct zn_span *in)
{
    int64_t us = 0;
    for (int n = take(in, '.') ? take_digits(in, 6, &us) : 6; n < 6; n++)
        us *= 10;
    return us;
}

/* HH:MM[:SS[.ffffff]], which is the form of both a time of day and an offset. */
static bool take_clock(struct zn_span *in, int64_t *us)
{
    int64_t hours, minutes, seconds = 0;
    if (!take_pair(in, &hours) || !take(in, ':') || !take_pair(in, &minutes) ||
        (take(in, ':') && !take_pair(in, &seconds)))
        return false;
    *us = ((hours * 60 + minutes) * 60 + seconds) * SECOND_US + take_fraction_us(in);
    return true;
}

/* The result is outside of the day if the offset moves it there. */
static bool parse_clock_and_offset(struct zn_span in, int64_t *us)
{
    int64_t offset_us = 0;
    if (!take_clock(&in, us))
        return false;
    bool is_west = take(&in, '-');
    if (!is_west && !take(&in, '+'))
        take(&in, 'Z');
    else if (!take_clock(&in, &offset_us))
        return false;
    *us += is_west ? offset_us : -offset_us;
    return in.n == 0;
}

bool zn_time_parse(struct zn_span text, int64_t *time_us, bool *is_exact)
{
    const int64_t min_us = start_of_day_us(0);
    const int64_t max_us = start_of_day_us(first_day_of_year(YEARS_N)) - 1;
    /* JavaScript writes the other years with a sign and six digits. */
    bool is_negative = take(&text, '-');
    int year_digits = is_negative || take(&text, '+') ? 6 : 4;
    int64_t year, month, day, clock_us;
    if (take_digits(&text, year_digits, &year) != year_digits || !take(&text, '-') ||
        !take_pair(&text, &month) || !take(&text, '-') || !take_pair(&text, &day) ||
        !take(&text, 'T') || !parse_clock_and_offset(text, &clock_us) || month < 1 || month > 12)
        return false;

    int64_t us = is_negative ? INT64_MIN : INT64_MAX;
    if (!is_negative && year <= YEARS_N)
        us = start_of_day_us(first_day_of_month(year, month) + day - 1) + clock_us;
    *time_us = us < min_us ? min_us : us;
    if (us > max_us)
        *time_us = max_us;
    *is_exact = *time_us == us;
    return true;
}

bool zn_time_parse_of_day(struct zn_span text, int64_t *time_us)
{
    if (!parse_clock_and_offset(text, time_us))
        return false;
    *time_us = time_of_day_us(*time_us);
    return true;
}

/* ---- writing ---- */

/* Writes the last n digits of the number. Avoids printf, because every row may contain times. */
static inline void write_digits(char *to, int64_t number, int n)
{
    for (uint32_t rest = (uint32_t)number; n > 0; rest /= 10)
        to[--n] = (char)('0' + rest % 10);
}

void zn_time_put_of_day(int64_t time_us, struct zn_text *out)
{
    char text[] = "HH:MM:SS.ffffff";
    int64_t us = time_of_day_us(time_us);
    int64_t seconds = us / SECOND_US;
    write_digits(text, seconds / 3600, 2);
    write_digits(text + 3, seconds / 60 % 60, 2);
    write_digits(text + 6, seconds % 60, 2);
    write_digits(text + 9, us % SECOND_US, 6);
    zn_text_bytes(out, text, us % SECOND_US != 0 ? sizeof text - 1 : strlen("HH:MM:SS"));
}

void zn_time_put(int64_t time_us, char separator, struct zn_text *out)
{
    int64_t day = (time_us - start_of_day_us(0)) / DAY_US;
    assert(0 <= day && day < first_day_of_year(YEARS_N));
    int64_t year = (day + 2) * 400 / first_day_of_year(400); /* is never too low */
    while (first_day_of_year(year) > day)
        year--;
    int64_t month = (day - first_day_of_year(year)) / 31 + 1; /* is too low by at most 1 */
    if (month < 12 && first_day_of_month(year, month + 1) <= day)
        month++;

    char text[] = "YYYY-MM-DD ";
    write_digits(text, year, 4);
    write_digits(text + 5, month, 2);
    write_digits(text + 8, day - first_day_of_month(year, month) + 1, 2);
    text[10] = separator;
    zn_text_bytes(out, text, sizeof text - 1);
    zn_time_put_of_day(time_us, out);
}

/* Such as "-P1Y2DT3H4M5.6S". For pydantic, a year has 365 days. */
bool zn_time_put_duration(struct zn_span text, struct zn_text *out)
{
    static const struct {
        char mark, letter; /* the mark precedes the hours, the minutes and the seconds */
        int64_t seconds;
    } units[] = {
        {0, 'Y', 365 * DAY_S}, {0, 'D', DAY_S}, {'T', 'H', 3600}, {0, 'M', 60}, {0, 'S', 1}};
    bool is_negative = take(&text, '-');
    int64_t seconds = 0;
    int64_t fraction_us = 0;
    if (!take(&text, 'P'))
        return false;
    for (size_t i = 0; i < sizeof units / sizeof *units; i++) {
        if (units[i].mark && !take(&text, units[i].mark))
            break;
        struct zn_span rest = text;
        int64_t count;
        bool has_count = take_digits(&rest, 10, &count) > 0;
        int64_t us = units[i].seconds == 1 ? take_fraction_us(&rest) : 0;
        if (!has_count || !take(&rest, units[i].letter))
            continue;
        seconds += count * units[i].seconds;
        fraction_us = us;
        text = rest;
    }
    if (text.n > 0)
        return false;
    zn_text_printf(out, "%s%jd.%06jd", is_negative ? "-" : "", (intmax_t)seconds,
                   (intmax_t)fraction_us);
    return true;
}
