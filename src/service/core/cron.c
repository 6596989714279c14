/* SPDX-License-Identifier: MIT */
#include "service/core/cron.h"

#include "base/calendar.h"
#include "base/errors.h"
#include "service/core/limits.h"

enum field { MINUTE, HOUR, DAY, MONTH, WEEKDAY, FIELDS_N };

struct cron {
    uint64_t values[FIELDS_N]; /* bit i is set if the field contains the value i */
    bool needs_both_days;      /* DAY and WEEKDAY must both match, and not just one of them */
    bool is_fixed_time;        /* neither MINUTE nor HOUR begins with `*` */
};

static bool contains(const struct cron *cron, enum field field, unsigned value)
{
    return cron->values[field] >> value & 1;
}

/* ---- parsing ---- */

static const struct syntax {
    const char *noun;
    unsigned low, high;
    const char *names; /* of the values from `low` on, with three letters each */
    const char *advice;
} syntaxes[FIELDS_N] = {
    [MINUTE] = {"minute", 0, 59, "", ""},
    [HOUR] = {"hour", 0, 23, "", ""},
    [DAY] = {"day of the month", 1, 31, "", ""},
    [MONTH] = {"month", 1, 12, "janfebmaraprmayjunjulaugsepoctnovdec", " or from jan to dec"},
    [WEEKDAY] = {"day of the week", 0, 7, "sunmontuewedthufrisat", " or from sun to sat"},
};

static const struct {
    const char *name, *expression;
} shorthands[] = {
    {"@hourly", "0 * * * *"},   {"@daily", "0 0 * * *"},   {"@midnight", "0 0 * * *"},
    {"@weekly", "0 0 * * 0"},   {"@monthly", "0 0 1 * *"}, {"@yearly", "0 0 1 1 *"},
    {"@annually", "0 0 1 1 *"},
};

/* For the format "%.*s". A text of the programmer must leave room for the advice that follows. */
static constexpr size_t QUOTED_BYTES_MAX = 120;
#define QUOTED(slice) (int)((slice).n < QUOTED_BYTES_MAX ? (slice).n : QUOTED_BYTES_MAX), (slice).at

static bool is_space(char c) { return c == ' ' || (c >= '\t' && c <= '\r'); }

/* Returns an empty word at the end of the input. */
static struct zn_slice take_word(struct zn_slice *in)
{
    while (in->n > 0 && is_space(in->at[0]))
        *in = zn_slice_after(*in, 1);
    struct zn_slice word = {in->at, 0};
    while (word.n < in->n && !is_space(in->at[word.n]))
        word.n++;
    *in = zn_slice_after(*in, word.n);
    return word;
}

static bool take_char(struct zn_slice *in, char c)
{
    if (in->n == 0 || in->at[0] != c)
        return false;
    *in = zn_slice_after(*in, 1);
    return true;
}

/* A number stops growing once it is beyond every field, so it cannot overflow. */
static bool take_number(struct zn_slice *in, unsigned *number)
{
    size_t n = 0;
    for (*number = 0; n < in->n && in->at[n] >= '0' && in->at[n] <= '9'; n++)
        if (*number < 100)
            *number = 10 * *number + (unsigned)(in->at[n] - '0');
    *in = zn_slice_after(*in, n);
    return n > 0;
}

/* Ignores the case, but unlike strncasecmp(), also the locale. */
static bool begins_with_name(struct zn_slice in, const char *name)
{
    for (size_t i = 0; i < 3; i++)
        if (i == in.n || (in.at[i] != name[i] && in.at[i] != name[i] - 'a' + 'A'))
            return false;
    return true;
}

static bool take_value(struct zn_slice *in, const struct syntax *syntax, unsigned *value)
{
    *value = syntax->low;
    for (const char *name = syntax->names; *name; name += 3, ++*value) {
        if (begins_with_name(*in, name)) {
            *in = zn_slice_after(*in, 3);
            return true;
        }
    }
    return take_number(in, value) && *value >= syntax->low && *value <= syntax->high;
}

/* Adds the values of one member of a list to *values. */
static int parse_term(struct zn_slice term, enum field field, uint64_t *values,
                      struct zmqnet_diag *why)
{
    const struct syntax *syntax = &syntaxes[field];
    struct zn_slice in = term;
    unsigned first = syntax->low, last = syntax->high, step = 1;
    bool is_range = true, is_valid = true;
    if (!take_char(&in, '*')) {
        is_valid = take_value(&in, syntax, &first);
        last = first;
        is_range = take_char(&in, '-');
        if (is_range)
            is_valid &= take_value(&in, syntax, &last);
    }
    bool has_step = take_char(&in, '/');
    if (has_step)
        is_valid &= take_number(&in, &step);

    if (!is_valid || in.n > 0)
        return zn_error_set(why, ZMQNET_EINVAL,
                            "the %s cannot be \"%.*s\". Use *, values from %u to %u%s, ranges and "
                            "steps",
                            syntax->noun, QUOTED(term), syntax->low, syntax->high, syntax->advice);
    if (step == 0)
        return zn_error_set(why, ZMQNET_EINVAL, "the %s has a step of 0. Use a step of at least 1",
                            syntax->noun);
    if (has_step && !is_range)
        return zn_error_set(why, ZMQNET_EINVAL,
                            "the %s \"%.*s\" has a step, but no range. Write \"%u-%u/%u\"",
                            syntax->noun, QUOTED(term), first, syntax->high, step);
    if (first > last)
        return zn_error_set(why, ZMQNET_EINVAL,
                            "the %s \"%.*s\" is a range that runs backwards. %s", syntax->noun,
                            QUOTED(term),
                            field == WEEKDAY && last == 0 ? "End it with 7 for Sunday"
                                                          : "Write a list of two ranges");
    for (unsigned value = first; value <= last; value += step)
        *values |= UINT64_C(1) << (field == WEEKDAY ? value % 7 : value);
    return 0;
}

static int parse_list(struct zn_slice list, enum field field, uint64_t *values,
                      struct zmqnet_diag *why)
{
    for (;;) {
        size_t rest_n = list.n;
        const struct zn_slice term = zn_slice_take_until(&list, ',');
        int rc = parse_term(term, field, values, why);
        if (rc != 0 || term.n == rest_n)
            return rc;
    }
}

static struct zn_slice without_shorthand(struct zn_slice expression)
{
    struct zn_slice in = expression;
    const struct zn_slice word = take_word(&in);
    if (take_word(&in).n > 0)
        return expression;
    for (size_t i = 0; i < sizeof shorthands / sizeof *shorthands; i++)
        if (zn_slice_is(word, shorthands[i].name))
            return zn_slice_of(shorthands[i].expression);
    return expression;
}

static int parse(struct cron *cron, struct zn_slice expression, struct zmqnet_diag *why)
{
    *cron = (struct cron){};
    struct zn_slice in = without_shorthand(expression), fields[FIELDS_N];
    for (enum field field = MINUTE; field < FIELDS_N; field++)
        fields[field] = take_word(&in);
    if (fields[WEEKDAY].n == 0 || take_word(&in).n > 0)
        return zn_error_set(why, ZMQNET_EINVAL,
                            "it needs five fields, as in \"0 3 * * *\": the minute, the hour, the "
                            "day of the month, the month and the day of the week. Or use @hourly, "
                            "@daily, @weekly, @monthly or @yearly, in lower case");
    for (enum field field = MINUTE; field < FIELDS_N; field++) {
        int rc = parse_list(fields[field], field, &cron->values[field], why);
        if (rc != 0)
            return rc;
    }
    /* As in cron, only the first character counts, and not the values that a field contains. */
    cron->needs_both_days = fields[DAY].at[0] == '*' || fields[WEEKDAY].at[0] == '*';
    cron->is_fixed_time = fields[MINUTE].at[0] != '*' && fields[HOUR].at[0] != '*';
    return 0;
}

/* ---- readings ----
 *
 * A reading is what the clocks of a zone show: an instant plus the zone's offset at that instant.
 * Instants and readings are in seconds since 1970. */

static constexpr int64_t MINUTE_S = 60;
static constexpr int64_t HOUR_S = 60 * MINUTE_S;
static constexpr int64_t DAY_S = 24 * HOUR_S;
/* The rarest date is 29 February on a given day of the week. It recurs within 40 years. */
static constexpr int64_t HORIZON_S = 41 * 365 * DAY_S;

struct date {
    int64_t midnight_s;
    unsigned year, month, day, weekday;
};

static void add_day(struct date *date)
{
    date->midnight_s += DAY_S;
    date->weekday = (date->weekday + 1) % 7;
    if (++date->day > zn_days_in_month(date->year, date->month)) {
        date->year += date->month == 12;
        date->month = date->month % 12 + 1;
        date->day = 1;
    }
}

static struct date date_of(int64_t reading_s)
{
    /* West of Greenwich, the instant 0 is a reading of 1969. That year began on a Wednesday. */
    constexpr int64_t origin_s = -365 * DAY_S;
    const unsigned days_n = (unsigned)((reading_s - origin_s) / DAY_S);
    struct date date = {
        .midnight_s = origin_s + days_n * DAY_S,
        .year = 1969,
        .month = 1,
        .day = 1 + days_n,
        .weekday = (3 + days_n) % 7,
    };
    for (; date.day > zn_days_in_year(date.year); date.year++)
        date.day -= zn_days_in_year(date.year);
    for (; date.day > zn_days_in_month(date.year, date.month); date.month++)
        date.day -= zn_days_in_month(date.year, date.month);
    return date;
}

static bool matches_date(const struct cron *cron, const struct date *date)
{
    bool has_day = contains(cron, DAY, date->day);
    bool has_weekday = contains(cron, WEEKDAY, date->weekday);
    return contains(cron, MONTH, date->month) &&
           (cron->needs_both_days ? has_day && has_weekday : has_day || has_weekday);
}

/* Finds the first reading from `from_s` on that matches. Searches up to the day of `until_s`. */
static bool find_reading(const struct cron *cron, int64_t from_s, int64_t until_s,
                         int64_t *reading_s)
{
    for (struct date date = date_of(from_s); date.midnight_s <= until_s; add_day(&date)) {
        if (!matches_date(cron, &date))
            continue;
        for (unsigned hour = 0; hour < 24; hour++) {
            const int64_t hour_s = date.midnight_s + hour * HOUR_S;
            if (hour_s + HOUR_S <= from_s || !contains(cron, HOUR, hour))
                continue;
            for (unsigned minute = 0; minute < 60; minute++) {
                *reading_s = hour_s + minute * MINUTE_S;
                if (*reading_s >= from_s && contains(cron, MINUTE, minute))
                    return true;
            }
        }
    }
    return false;
}

/* ---- changes of the clocks ---- */

/* cron(8) takes a larger shift for a correction of the clock, and makes no exception for fixed
 * times. Its manual leaves a shift of exactly 3 hours open, which the daemon treats as small only
 * if it goes backwards. */
static constexpr int64_t SMALL_SHIFT_S = 3 * HOUR_S;

static bool is_small_shift(int64_t shift_s)
{
    return shift_s >= -SMALL_SHIFT_S && shift_s < SMALL_SHIFT_S;
}

/* An instant, and the zone's offset at that instant. */
struct moment {
    int64_t time_s;
    int32_t offset_s;
};

static bool look_up(const struct zn_cron_zone *zone, int64_t time_s, struct moment *moment)
{
    moment->time_s = time_s;
    return zone->offset_at(time_s, &moment->offset_s, zone->arg);
}

/* Advances to the first instant that has another offset, but at most to `until_s`. Returns false if
 * the zone has failed. */
static bool advance(const struct zn_cron_zone *zone, struct moment *moment, int64_t until_s)
{
    struct moment before = *moment;
    while (moment->offset_s == before.offset_s) {
        if (moment->time_s >= until_s)
            return true;
        before = *moment;
        int64_t next_s = before.time_s + DAY_S;
        if (!look_up(zone, next_s < until_s ? next_s : until_s, moment))
            return false;
    }
    while (moment->time_s - before.time_s > 1) {
        struct moment middle;
        if (!look_up(zone, before.time_s + (moment->time_s - before.time_s) / 2, &middle))
            return false;
        if (middle.offset_s == before.offset_s)
            before = middle;
        else
            *moment = middle;
    }
    return true;
}

static uint64_t time_us_of(int64_t time_s)
{
    uint64_t time_us = (uint64_t)time_s * ZN_SECOND;
    return time_us < ZN_WORK_TIME_MAX_US ? time_us : ZN_WORK_TIME_MAX_US;
}

/* Each round finds the run that would follow if the offset stayed as it is. If the clocks change
 * before that run, the next round starts at the change. */
static uint64_t next_us(const struct cron *cron, const struct zn_cron_zone *zone, uint64_t after_us)
{
    if (after_us >= ZN_WORK_TIME_MAX_US)
        return ZN_WORK_TIME_MAX_US;
    const int64_t from_s = (int64_t)(after_us / ZN_SECOND) + 1;
    /* The search starts earlier, because the clocks may be repeating readings right now. */
    struct moment moment;
    if (!look_up(zone, from_s - SMALL_SHIFT_S - 1, &moment))
        return 0;
    int64_t earliest_s = from_s + moment.offset_s, reading_s;
    while (find_reading(cron, earliest_s, from_s + HORIZON_S, &reading_s)) {
        const int64_t old_offset_s = moment.offset_s;
        if (!advance(zone, &moment, reading_s - old_offset_s))
            return 0;
        if (moment.offset_s == old_offset_s)
            return time_us_of(moment.time_s);

        const int64_t change_s = moment.time_s;
        const bool is_past = change_s < from_s;
        earliest_s = (is_past ? from_s : change_s) + moment.offset_s;
        if (!cron->is_fixed_time || !is_small_shift(moment.offset_s - old_offset_s))
            continue;
        if (!is_past && reading_s < earliest_s)
            return time_us_of(change_s); /* the reading was skipped */
        if (earliest_s < change_s + old_offset_s)
            earliest_s = change_s + old_offset_s; /* the readings before it are repeated */
    }
    return ZN_WORK_TIME_MAX_US;
}

/* ---- for the packages ---- */

int zn_cron_check(struct zn_slice expression, struct zn_slice zone_name,
                  const struct zn_cron_zone *zone, uint64_t now_us, struct zmqnet_diag *diag)
{
    struct cron cron;
    struct zmqnet_diag why;
    if (parse(&cron, expression, &why) != 0)
        return zn_error_set(diag, ZMQNET_EINVAL, "\"%.*s\" is not a cron expression: %s",
                            QUOTED(expression), why.text);
    uint64_t first_us = zone ? next_us(&cron, zone, now_us) : 0;
    if (first_us == 0)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "\"%.*s\" is not a time zone. Use a name from the IANA database, such "
                            "as \"Europe/Berlin\"",
                            QUOTED(zone_name));
    if (first_us == ZN_WORK_TIME_MAX_US)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the cron expression \"%.*s\" never matches in %.*s. Check that "
                            "its month has that day, and that the clocks do not skip its time",
                            QUOTED(expression), QUOTED(zone_name));
    return 0;
}

uint64_t zn_cron_next_us(struct zn_slice expression, const struct zn_cron_zone *zone,
                         uint64_t after_us)
{
    struct cron cron;
    struct zmqnet_diag why;
    return parse(&cron, expression, &why) == 0 ? next_us(&cron, zone, after_us) : 0;
}
