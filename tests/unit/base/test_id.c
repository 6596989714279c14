/* SPDX-License-Identifier: MIT */
/* The id of a message as text: one way to write it, and nothing else is read. */
#include "unit.h"

#include <string.h>

#include "base/id.h"

TEST(an_id_is_written_and_read)
{
    static const struct {
        struct zmqnet_id id;
        const char *text;
    } rows[] = {
        {{0x8f3c21d09ab4e671, 1}, "8f3c21d09ab4e671-1"},
        {{1, UINT64_MAX}, "0000000000000001-18446744073709551615"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char text[ZN_ID_TEXT_MAX];
        struct zmqnet_id id;
        zn_id_format(rows[i].id, text);
        assert_string_equal(text, rows[i].text);
        assert_true(zn_id_parse(text, strlen(text), &id));
        assert_int_equal(id.origin, rows[i].id.origin);
        assert_int_equal(id.seq, rows[i].id.seq);
    }
}

TEST(no_other_text_is_an_id)
{
    static const char *const bad[] = {
        "",
        "-",
        "8f3c21d09ab4e671",
        "8f3c21d09ab4e671-",
        "8f3c21d09ab4e671-01",
        "8f3c21d09ab4e671--1",
        "8f3c21d09ab4e671-1 ",
        " 8f3c21d09ab4e671-1",
        "8F3C21D09AB4E671-1",
        "0x3c21d09ab4e671-1",
        "8f3c21d09ab4e67-11",
        "0000000000000000-1",
        "8f3c21d09ab4e671-18446744073709551616",
        "8f3c21d09ab4e671-184467440737095516150",
    };
    struct zmqnet_id id;
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        if (zn_id_parse(bad[i], strlen(bad[i]), &id))
            fail_msg("\"%s\" was read as an id", bad[i]);
}

/* docs/reference/wire.md, section 4 */
TEST(origins_of_clients_match_the_wire_reference)
{
    assert_true(zn_id_proved(0x0123456789abcdef) == 0xdcd06162b3a25ba8);
    assert_true(zn_id_unproved(0x7f000001, 0x00c0ffee00c0ffee) == 0x1509137bdb511403);
    assert_true(zn_id_needs_proof(0xdcd06162b3a25ba8));
    assert_false(zn_id_needs_proof(0x1509137bdb511403));
}
