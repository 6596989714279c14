/* SPDX-License-Identifier: MIT */
/* cron.h against an oracle that wakes every minute, as the daemon does. The oracle never parses:
 * the test draws the values of a field together with its text. Its calendar is that of libc. */
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/rand.h"
#include "service/core/cron.h"
#include "service/core/limits.h"
#include "unit.h"

static constexpr int64_t HOUR_S = 3600;
static constexpr int64_t DAY_S = 24 * HOUR_S;

/* ---- a zone that leaves its usual offset for a while ---- */

struct zone {
    int32_t offset_s, shift_s;
    int64_t from_s, until_s;
    int failing_call; /* counted from 1; 0: none */
};

static int32_t offset_of(const struct zone *zone, int64_t time_s)
{
    return zone->offset_s + (time_s >= zone->from_s && time_s < zone->until_s ? zone->shift_s : 0);
}

static bool offset_at(int64_t time_s, int32_t *offset_s, void *arg)
{
    struct zone *zone = arg;
    *offset_s = offset_of(zone, time_s);
    if (zone->failing_call == 0)
        return true;
    return --zone->failing_call > 0;
}

static uint64_t us_of(int64_t time_s) { return (uint64_t)time_s * ZN_SECOND; }

static uint64_t next_us(const char *expression, struct zone zone, uint64_t after_us)
{
    return zn_cron_next_us(zn_slice_of(expression), &(struct zn_cron_zone){offset_at, &zone},
                           after_us);
}

static int64_t midnight_s(int year, int month, int day)
{
    return timegm(&(struct tm){.tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day});
}

static struct tm tm_of(int64_t time_s)
{
    struct tm tm;
    assert_non_null(gmtime_r(&(time_t){time_s}, &tm));
    return tm;
}

/* ---- the oracle ---- */

enum { MINUTE, HOUR, DAY, MONTH, WEEKDAY, FIELDS_N };

struct job {
    char text[256];
    bool has[FIELDS_N][60];
    bool has_star[FIELDS_N]; /* at the start of the field */
};

static bool matches(const struct job *job, int64_t clock_min)
{
    const struct tm tm = tm_of(60 * clock_min);
    int days_n = job->has[DAY][tm.tm_mday] +
                 (job->has[WEEKDAY][tm.tm_wday] || (tm.tm_wday == 0 && job->has[WEEKDAY][7]));
    return job->has[MINUTE][tm.tm_min] && job->has[HOUR][tm.tm_hour] &&
           job->has[MONTH][tm.tm_mon + 1] &&
           days_n > (job->has_star[DAY] || job->has_star[WEEKDAY] ? 1 : 0);
}

/* The daemon wakes, and reads the clock. Fixed times have been handled up to *handled_min. */
static bool runs_now(const struct job *job, int64_t clock_min, int64_t *handled_min)
{
    if (clock_min - *handled_min > 180 || clock_min - *handled_min <= -180)
        *handled_min = clock_min - 1;
    bool was_due = false;
    while (*handled_min < clock_min)
        was_due |= matches(job, ++*handled_min);
    return job->has_star[MINUTE] || job->has_star[HOUR] ? matches(job, clock_min) : was_due;
}

/* ---- random jobs ---- */

static struct zn_rand generator;

static int draw(int low, int high)
{
    return low + (int)zn_rand_below(&generator, (uint64_t)(high - low) + 1);
}

#define WRITE(job, ...)                                                                            \
    snprintf((job)->text + strlen((job)->text), sizeof(job)->text - strlen((job)->text),           \
             __VA_ARGS__)

static void write_value(struct job *job, int field, int value)
{
    char name[8];
    const struct tm tm = {.tm_mon = value - 1, .tm_wday = value};
    if (field == MONTH && draw(0, 1))
        strftime(name, sizeof name, "%b", &tm);
    else if (field == WEEKDAY && value < 7 && draw(0, 1))
        strftime(name, sizeof name, "%a", &tm);
    else
        snprintf(name, sizeof name, "%0*d", draw(1, 2), value);
    WRITE(job, "%s", name);
}

enum term { STAR, RANGE, VALUE };

static enum term draw_term(void)
{
    if (draw(0, 3) == 0)
        return STAR;
    return draw(0, 1) ? VALUE : RANGE;
}

/* Prefers the values around `near`, so that the job is due when the clocks change. */
static void draw_field(struct job *job, int field, int near)
{
    static const int lows[] = {0, 0, 1, 1, 0}, highs[] = {59, 23, 31, 12, 7};
    const int low = lows[field], high = highs[field], n = high - low + 1;
    for (int i = 0, terms_n = draw(1, 3); i < terms_n; i++) {
        const enum term kind = draw_term();
        int first = kind == STAR ? low : low + (near - low + n + draw(-1, 1)) % n;
        int last = kind == STAR ? high : first;
        int step = kind != VALUE && draw(0, 1) ? draw(1, n + 1) : 1;
        WRITE(job, "%s%s", i == 0 ? " " : ",", kind == STAR ? "*" : "");
        if (kind != STAR)
            write_value(job, field, first);
        if (kind == RANGE) {
            last = draw(first, high);
            WRITE(job, "-");
            write_value(job, field, last);
        }
        if (step > 1)
            WRITE(job, "/%d", step);
        job->has_star[field] |= i == 0 && kind == STAR;
        for (int value = first; value <= last; value++)
            job->has[field][value] |= (value - first) % step == 0;
    }
}

static struct job draw_job(int64_t near_s)
{
    const struct tm tm = tm_of(near_s);
    const int near[] = {tm.tm_min, tm.tm_hour, tm.tm_mday, tm.tm_mon + 1, tm.tm_wday};
    struct job job = {};
    for (int field = 0; field < FIELDS_N; field++)
        draw_field(&job, field, near[field]);
    return job;
}

static struct zone draw_zone(void)
{
    static const int shifts_min[] = {20, 30, 60, 60, 120, 179, 180, 181, 23 * 60, 24 * 60};
    struct zone zone = {.offset_s = 900 * draw(-48, 56)};
    zone.shift_s = 60 * shifts_min[draw(0, 9)] * (draw(0, 1) ? 1 : -1);
    int64_t day_s = midnight_s(draw(1971, 2110), draw(1, 12), draw(0, 1) ? 1 : draw(1, 31));
    zone.from_s =
        day_s - zone.offset_s + (draw(0, 2) == 0 ? 0 : 1800 * draw(0, 47) + 60 * draw(0, 1));
    zone.until_s = zone.from_s + DAY_S + HOUR_S / 2 * draw(0, 12);
    return zone;
}

/* Between two runs, any instant must lead to the second run. */
static void check_gap(uint64_t seed, const struct job *job, struct zone zone, int64_t from_s,
                      int64_t run_s, bool may_be_later)
{
    const uint64_t from_us = us_of(from_s), run_us = us_of(run_s);
    const uint64_t afters_us[] = {from_us, from_us + zn_rand_below(&generator, run_us - from_us),
                                  run_us - 1, us_of(zone.from_s), us_of(zone.from_s) - 1};
    for (size_t i = 0; i < sizeof afters_us / sizeof *afters_us; i++) {
        if (afters_us[i] < from_us || afters_us[i] >= run_us)
            continue;
        uint64_t found_us = next_us(job->text, zone, afters_us[i]);
        if (found_us != run_us && !(may_be_later && found_us > run_us))
            fail_msg("seed %" PRIu64 ": \"%s\" after %" PRIu64 " gives %" PRIu64 ", not %" PRIu64,
                     seed, job->text, afters_us[i], found_us, run_us);
    }
}

TEST(random_jobs_run_when_the_daemon_would_run_them)
{
    int at_change_n = 0;
    for (uint64_t seed = 1; seed <= 1500; seed++) {
        zn_rand_seed(&generator, seed);
        const struct zone zone = draw_zone();
        const struct job job =
            draw_job(zone.from_s + zone.offset_s + (int64_t)zone.shift_s / 2 * draw(0, 2));
        const int64_t start_s = zone.from_s - 5 * HOUR_S, end_s = zone.until_s + 5 * HOUR_S;
        int64_t handled_min = (start_s + zone.offset_s) / 60, previous_s = start_s;
        for (int64_t time_s = start_s + 60; time_s < end_s; time_s += 60) {
            if (!runs_now(&job, (time_s + offset_of(&zone, time_s)) / 60, &handled_min))
                continue;
            check_gap(seed, &job, zone, previous_s, time_s, false);
            previous_s = time_s;
            at_change_n += time_s == zone.from_s;
        }
        check_gap(seed, &job, zone, previous_s, end_s, true);
    }
    assert_true(at_change_n > 100);
}

/* ---- single cases ---- */

static const struct zone utc;

/* Returns "" if the expression is accepted. */
static const char *refusal_of(const char *expression, struct zone zone)
{
    static struct zmqnet_diag diag;
    int rc = zn_cron_check(zn_slice_of(expression), zn_slice_of("UTC"),
                           &(struct zn_cron_zone){offset_at, &zone}, 0, &diag);
    return rc == 0 ? "" : diag.text;
}

TEST(the_rarest_date_is_found_across_a_century_without_a_leap_day)
{
    uint64_t sunday_us = next_us("0 0 29 2 */7", utc, us_of(midnight_s(2061, 1, 1)));
    assert_int_equal(sunday_us, us_of(midnight_s(2088, 2, 29)));
    assert_int_equal(next_us("0 0 29 2 */7", utc, sunday_us), us_of(midnight_s(2128, 2, 29)));
}

TEST(the_search_reaches_both_ends_of_time)
{
    assert_int_equal(next_us("0 23 31 dec *", (struct zone){.offset_s = -5 * HOUR_S}, 0),
                     us_of(4 * HOUR_S));
    assert_int_equal(next_us("@yearly", utc, ZN_WORK_TIME_MAX_US - 1), ZN_WORK_TIME_MAX_US);
    assert_int_equal(next_us("@yearly", utc, UINT64_MAX), ZN_WORK_TIME_MAX_US);
}

TEST(each_spelling_has_its_next_run)
{
    const int64_t noon_s = midnight_s(2030, 1, 15) + 12 * HOUR_S; /* a Tuesday */
    const struct {
        const char *expression;
        int64_t run_s;
    } cases[] = {
        {"@hourly", noon_s + HOUR_S},
        {" @daily\n", midnight_s(2030, 1, 16)},
        {"@midnight", midnight_s(2030, 1, 16)},
        {"@weekly", midnight_s(2030, 1, 20)},
        {"@monthly", midnight_s(2030, 2, 1)},
        {"@yearly", midnight_s(2031, 1, 1)},
        {"@annually", midnight_s(2031, 1, 1)},
        {"\t0  000\t* MAR mon ", midnight_s(2030, 3, 4)},
        {"*/4294967297 * * * *", noon_s + HOUR_S},
        {"0 0 30 2 fri", midnight_s(2030, 2, 1)},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_string_equal(refusal_of(cases[i].expression, utc), "");
        assert_int_equal(next_us(cases[i].expression, utc, us_of(noon_s)), us_of(cases[i].run_s));
    }
}

TEST(everything_else_is_refused_with_its_reason)
{
    static const char *const cases[][2] = {
        {"", "five fields"},
        {"* * * *", "five fields"},
        {"* * * * * *", "five fields"},
        {"@reboot", "five fields"},
        {"@DAILY", "five fields"},
        {"@daily 1", "five fields"},
        {"60 * * * *", "minute cannot be \"60\""},
        {"4294967296 * * * *", "minute cannot be"},
        {"* 24 * * *", "hour cannot be"},
        {"* * 0 * *", "day of the month cannot be"},
        {"* * 1-32 * *", "day of the month cannot be"},
        {"* * * 0 *", "month cannot be"},
        {"* * * 13 *", "month cannot be"},
        {"* * * mon *", "month cannot be"},
        {"* * * * 8", "day of the week cannot be"},
        {"* * * * monday", "cannot be \"monday\""},
        {"* * * * mo", "cannot be \"mo\""},
        {"* * L * *", "cannot be \"L\""},
        {"* * 15W * *", "cannot be \"15W\""},
        {"* * ? * *", "cannot be \"?\""},
        {"* * * * 1#2", "cannot be \"1#2\""},
        {"1, * * * *", "cannot be \"\""},
        {",1 * * * *", "cannot be \"\""},
        {"-1 * * * *", "cannot be"},
        {"1- * * * *", "cannot be"},
        {"1-2-3 * * * *", "cannot be"},
        {"*-5 * * * *", "cannot be"},
        {"/5 * * * *", "cannot be"},
        {"*/ * * * *", "cannot be"},
        {"*/2/2 * * * *", "cannot be"},
        {"*/0 * * * *", "step of 0"},
        {"5/10 * * * *", "Write \"5-59/10\""},
        {"* 22-2 * * *", "two ranges"},
        {"* * * * fri-sun", "7 for Sunday"},
        {"* * 30,31 feb *", "never matches"},
        {"* * 31 4,6 */2", "never matches"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        if (!strstr(refusal_of(cases[i][0], utc), cases[i][1]))
            fail_msg("\"%s\" gives \"%s\"", cases[i][0], refusal_of(cases[i][0], utc));
    assert_int_equal(next_us("* * * *", utc, 0), 0);
}

TEST(a_failure_of_the_zone_gives_no_time)
{
    struct zone zone = {.shift_s = HOUR_S, .from_s = 3 * DAY_S, .until_s = 100 * DAY_S};
    zone.failing_call = 1;
    while (next_us("@monthly", zone, 0) == 0)
        zone.failing_call++;
    assert_true(zone.failing_call > 31);
    assert_int_equal(next_us("@monthly", zone, 0), us_of(31 * DAY_S - HOUR_S));
}
