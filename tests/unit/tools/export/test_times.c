/* SPDX-License-Identifier: MIT */
/* The calendar of an export, against a count of days. */
#include "unit.h"

#include <stdio.h>

#include "tools/export/times.h"

#define DAY_US INT64_C(86400000000)

static int days_in(int year, int month)
{
    bool is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    return (int[]){31, 28 + is_leap, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31}[month - 1];
}

static void assert_converts(const char *text, const char *expected, bool is_exact)
{
    struct zn_text out = {0};
    int64_t time_us;
    bool was_exact;
    assert_true(zn_time_parse(zn_span_of(text), &time_us, &was_exact));
    zn_time_put(time_us, 'T', &out);
    assert_string_equal(zn_text_string(&out), expected);
    assert_int_equal(was_exact, is_exact);
    zn_text_free(&out);
}

TEST(both_ends_of_every_month_are_parsed_and_written)
{
    int64_t start_us = -719528 * DAY_US; /* of the year 0 */
    for (int months = 0; months < 12 * 10000; months++) {
        int year = months / 12, month = months % 12 + 1;
        char text[64];
        int64_t time_us;
        snprintf(text, sizeof text, "%04d-%02d-01T00:00:00", year, month);
        assert_converts(text, text, true);
        assert_true(zn_time_parse(zn_span_of(text), &time_us, &(bool){false}));
        assert_int_equal(time_us, start_us);
        assert_true(year != 1970 || month != 1 || time_us == 0);
        snprintf(text, sizeof text, "%04d-%02d-%dT23:59:59.999999", year, month,
                 days_in(year, month));
        assert_converts(text, text, true);
        start_us += days_in(year, month) * DAY_US;
    }
}

TEST(a_time_outside_of_the_calendar_becomes_its_nearest_end)
{
    assert_converts("0001-01-01T00:00:00+01:00", "0000-12-31T23:00:00", true);
    assert_converts("9999-12-31T23:00:00-01:00", "9999-12-31T23:59:59.999999", false);
    assert_converts("+275760-09-13T00:00:00.000Z", "9999-12-31T23:59:59.999999", false);
    assert_converts("-000001-12-31T00:00:00.000Z", "0000-01-01T00:00:00", false);
}
