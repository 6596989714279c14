/* SPDX-License-Identifier: MIT */
/* The encoding of key parts. sdk/python/tests/fuzz_codec.py checks their order. */
#include "unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "records/key_part.h"

/* Both buffers have their exact sizes, so that a sanitizer sees any access beyond them. */
static void assert_encodes(enum zn_key_kind kind, const char *data, size_t bytes,
                           bool is_descending, const char *hex)
{
    char found[64] = "";
    char *copy = bytes > 0 ? memcpy(malloc(bytes), data, bytes) : NULL;
    uint8_t *to = malloc(ZN_KEY_PART_SPACE(bytes));
    size_t n = zn_key_part_encode(&(struct zn_key_part){kind, copy, bytes, is_descending}, to);
    for (size_t i = 0; i < n; i++)
        snprintf(found + 2 * i, sizeof found - 2 * i, "%02x", to[i]);
    free(copy);
    free(to);
    assert_string_equal(found, hex);
}

static void assert_number(const char *text, const char *hex)
{
    assert_encodes(ZN_KEY_PART_NUMBER, text, strlen(text), false, hex);
}

TEST(every_spelling_of_a_number_has_the_same_bytes)
{
    const char *const spellings[] = {"120", "120.00", "1.2e2", "1.2E+2", "0.00120e5", "12000e-2"};
    for (size_t i = 0; i < sizeof spellings / sizeof *spellings; i++)
        assert_number(spellings[i], "068003313200");
    assert_number("-120", "047ffccecdff");
    assert_number("0.001", "067ffe3100");
    assert_number("0", "05");
    assert_number("-0.0E+99999999999999999999999", "05");
    assert_number("Infinity", "06ffff00");
    assert_number("-Infinity", "040000ff");
}

TEST(a_number_must_be_well_formed_and_in_range)
{
    assert_number("1e32765", "06fffe3100");
    assert_number("1e-32767", "0600023100");
    const char *const refused[] = {"1e32766", "1e-32768", "1e99999999999999999999999",
                                   "",        "-",        "NaN",
                                   "1e",      "1e+",      "1.2.3",
                                   "1x",      ".5",       "Infinit"};
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++)
        assert_number(refused[i], "");
    assert_encodes(ZN_KEY_PART_INSTANT, "x", 1, false, "");
    assert_encodes((enum zn_key_kind)4, "1", 1, false, "");
}

TEST(the_other_kinds_have_their_specified_bytes)
{
    assert_encodes(ZN_KEY_PART_NULL, NULL, 0, false, "01");
    assert_encodes(ZN_KEY_PART_TRUE, NULL, 0, true, "fc");
    assert_encodes(ZN_KEY_PART_STRING, NULL, 0, false, "0800");
    assert_encodes(ZN_KEY_PART_STRING, "ab", 2, true, "f79e9dff");
    assert_encodes(ZN_KEY_PART_BYTES, "\0\1\xff", 3, false, "0701010102ff00");
    assert_encodes(ZN_KEY_PART_INSTANT, "7", 1, false, "090680013700");
    assert_encodes(ZN_KEY_PART_LOCAL_TIME, "0", 1, false, "0a05");
}
