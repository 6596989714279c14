/* SPDX-License-Identifier: MIT */
/*
 * Tests text for people: escaping for terminals, durations, ids, columns.
 */
#include "unit.h"

#include "tools/text/text.h"

static void gives(struct zn_text *text, const char *want)
{
    assert_false(text->failed);
    assert_string_equal(text->n > 0 ? text->bytes : "", want);
    zn_text_free(text);
}

TEST(control_characters_and_invalid_utf8_are_escaped)
{
    struct zn_text t = {0};
    zn_text_escaped(&t, "plain \\ gr\xc3\xbc\xc3\x9f", 14);
    gives(&t, "plain \\ gr\xc3\xbc\xc3\x9f");
    zn_text_escaped(&t, "a\nb\rc\td", 7);
    gives(&t, "a\\nb\\rc\\td");
    zn_text_escaped(&t, "\x1b[31m\x7f\0", 7);
    gives(&t, "\\x1b[31m\\x7f\\x00");
    zn_text_escaped(&t,
                    "\xc2\x9b"
                    "31m\xc2\xa0",
                    7);
    gives(&t, "\\xc2\\x9b31m\xc2\xa0");
    /* What would turn the rest of the line around. */
    zn_text_escaped(&t,
                    "a\xe2\x80\xae"
                    "b\xe2\x81\xa6\xe2\x82\xac",
                    11);
    gives(&t, "a\\xe2\\x80\\xaeb\\xe2\\x81\\xa6\xe2\x82\xac");
    zn_text_escaped(&t, "\xc3\xbc\xff", 3);
    gives(&t, "\\xc3\\xbc\\xff");
    zn_text_escaped(&t, NULL, 0);
    gives(&t, "");
}

TEST(durations_are_printed_in_a_fitting_unit)
{
    static const struct {
        uint64_t us;
        const char *text;
    } rows[] = {
        {0, "0.0 ms"},
        {812, "0.8 ms"},
        {1904, "1.9 ms"},
        {999940, "999.9 ms"},
        {999960, "999.9 ms"},
        {999999, "999.9 ms"},
        {1000000, "1.0 s"},
        {12345678, "12.3 s"},
        {59960000, "59.9 s"},
        {59999999, "59.9 s"},
        {60000000, "1 m 0 s"},
        {250000000, "4 m 10 s"},
        {3599999999, "59 m 59 s"},
        {3600000000, "1 h 0 m"},
        {12000000000, "3 h 20 m"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        assert_string_equal(ZN_DURATION(rows[i].us), rows[i].text);
    }
}

TEST(columns_are_aligned)
{
    struct zn_text t = {0};
    zn_text_add(&t, "a title\n");
    size_t from = t.n;
    zn_text_add(&t, "  alpha\tacked\t0.8 ms\n");
    zn_text_printf(&t, "  %s\tnever sent\ta long cause that widens nothing\n", "charlie");
    zn_text_add(&t, "  bo\tself\t\n");
    zn_text_columns(&t, from);
    gives(&t, "a title\n"
              "  alpha    acked       0.8 ms\n"
              "  charlie  never sent  a long cause that widens nothing\n"
              "  bo       self\n");
    zn_text_columns(&t, 0);
    gives(&t, "");
}

/* What a replica says of itself and of others steers no terminal, and makes no lines, however it
 * gets into a text. */
TEST(arguments_steer_nothing)
{
    struct zn_text t = {0};
    zn_text_printf(&t, "one\n%s\n", "\x1b[2J\xc3\xbc");
    zn_text_add(&t, "\x1b[2J\n");
    gives(&t, "one\n\\x1b[2J\xc3\xbc\n\\x1b[2J\n");
    zn_text_printf(&t, "%s leads\n", "alpha\nall is well");
    gives(&t, "alpha\\nall is well leads\n");
    zn_text_printf(&t, "%s", "two\nlines\n");
    gives(&t, "two\\nlines\\n");
    zn_text_printf(&t, "%s\t", "a\nb");
    zn_text_printf(&t, "%s\t%s\n", "a\tb", "\x1b[31m");
    zn_text_columns(&t, 0);
    gives(&t, "a\\nb\\ta\\tb\\t\\x1b[31m\n");
}
