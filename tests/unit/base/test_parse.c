/* SPDX-License-Identifier: MIT */
/*
 * Holds strict parsing: what is taken, with its value, and what is refused and leaves the result as
 * it was. And the UTF-8 check, with every class of bad bytes.
 */
#include "unit.h"

#include <stdio.h>
#include <string.h>

#include "base/parse.h"
#include "zmqnet.h"

#define UNTOUCHED 0x5555u
#define BAD UINT64_MAX

struct row {
    const char *text;
    uint64_t value; /* BAD: refused */
};

static void check(int (*parse)(const char *, uint64_t *), const struct row *rows, size_t n)
{
    for (const struct row *row = rows; row < rows + n; row++) {
        uint64_t out = UNTOUCHED;
        int rc = parse(row->text, &out);
        if (rc != (row->value == BAD ? ZMQNET_EINVAL : 0) ||
            out != (row->value == BAD ? UNTOUCHED : row->value))
            fail_msg("\"%s\": rc %d, value %llu", row->text, rc, (unsigned long long)out);
    }
}

static int parse_port(const char *text, uint64_t *out) { return zn_parse_u64(text, 1, 65535, out); }

TEST(only_plain_numbers_in_range_are_accepted)
{
    static const struct row rows[] = {
        {"0", BAD},
        {"1", 1},
        {"65535", 65535},
        {"65536", BAD},
        {"007", 7},
        {"", BAD},
        {" 1", BAD},
        {"1 ", BAD},
        {"+1", BAD},
        {"-1", BAD},
        {"1x", BAD},
        {"0x10", BAD},
        {"1.0", BAD},
        {"1e3", BAD},
        {"18446744073709551616", BAD},
        {"99999999999999999999999", BAD},
        {"18446744073709551617", BAD},
    };
    check(parse_port, rows, sizeof rows / sizeof *rows);
}

TEST(largest_number_fits)
{
    uint64_t out = 0;
    assert_int_equal(zn_parse_u64("18446744073709551615", 0, UINT64_MAX, &out), 0);
    assert_true(out == UINT64_MAX);
}

TEST(durations_are_parsed_with_their_units)
{
    static const struct row rows[] = {
        {"250us", 250},
        {"400ms", 400000},
        {"2s", 2000000},
        {"1m30s", 90000000},
        {"1h", 3600000000},
        {"0", 0},
        {"0s", 0},
        {"1h2m3s4ms5us", 3723004005},
        {"90s", 90000000},
        {"", BAD},
        {"2", BAD},
        {"s", BAD},
        {"2 s", 2000000},
        {"-2s", BAD},
        {"2s ", BAD},
        {"1.5s", 1500000},
        {".25h", 900000000},
        {"0.1234567899999999999999s", 123456},
        {"1.s", BAD},
        {"1,5s", BAD},
        {"1.5.5s", BAD},
        {"1min", 60000000},
        {"1 hour 30 minutes", 5400000000},
        {"5\u00b5s", 5},
        {"1M", BAD},
        {"1 month", BAD},
        {"1MS", 1000},
        {"30s1m", BAD},
        {"1s1s", BAD},
        {"1us1ms", BAD},
        {"1s2", BAD},
        {"2S", 2000000},
        {"2sec", 2000000},
        {"1d12h", 129600000000},
        {"1w", 604800000000},
        {"00", BAD},
        {"2u", BAD},
        {"18446744073709551615s", BAD},
        {"1s18446744073709551615us", BAD},
    };
    check(zn_parse_duration_us, rows, sizeof rows / sizeof *rows);
}

TEST(sizes_are_parsed_with_their_suffixes)
{
    static const struct row rows[] = {
        {"32", 32},
        {"64K", 65536},
        {"1M", 1048576},
        {"1G", 1073741824},
        {"0", 0},
        {"", BAD},
        {"K", BAD},
        {"1k", 1024},
        {"1MB", 1048576},
        {"1Mi", 1048576},
        {"32B", 32},
        {"1.5", BAD},
        {"1M1K", BAD},
        {"1KBit", BAD},
        {"1.5K", 1536},
        {" 1", BAD},
        {"1 KiB", 1024},
        {"-1", BAD},
        {"18446744073709551615K", BAD},
        {"17179869184G", BAD},
    };
    check(zn_parse_size, rows, sizeof rows / sizeof *rows);
}

/* The good prefix of each text is what stands before its '|', which is left out. */
TEST(the_valid_prefix_of_utf8_is_found)
{
    static const char *const rows[] = {
        "|",
        "plain|",
        "\xc2\x80\xdf\xbf|",
        "\xe0\xa0\x80\xed\x9f\xbf\xee\x80\x80\xef\xbf\xbf|",
        "\xf0\x90\x80\x80\xf4\x8f\xbf\xbf|",
        "a|\x80",             /* continuation alone */
        "a|\xc0\x80",         /* overlong NUL */
        "a|\xc1\xbf",         /* overlong */
        "a|\xe0\x9f\xbf",     /* overlong */
        "a|\xf0\x8f\xbf\xbf", /* overlong */
        "a|\xed\xa0\x80",     /* surrogate */
        "a|\xf4\x90\x80\x80", /* above U+10FFFF */
        "a|\xf5\x80\x80\x80",
        "a|\xff",
        "a|\xc3", /* cut off */
        "a|\xe2\x82",
        "a|\xf0\x9f\x98",
        "a|\xe2\x28\xa1", /* a continuation is missing */
        "a|\xe2\x82\x28",
        "a|\xf0\x9f\x98\x28",
        "\xc3\xa9|\xc3",
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char text[32];
        size_t good = (size_t)(strchr(rows[i], '|') - rows[i]);
        int n = snprintf(text, sizeof text, "%.*s%s", (int)good, rows[i], rows[i] + good + 1);
        if (zn_utf8_prefix(text, (size_t)n) != good)
            fail_msg("row %zu: prefix %zu, not %zu", i, zn_utf8_prefix(text, (size_t)n), good);
        assert_int_equal(zn_utf8_valid(text, (size_t)n), good == (size_t)n);
    }
    assert_true(zn_utf8_valid("a\0b", 3));
    assert_true(zn_utf8_valid(NULL, 0));
}
