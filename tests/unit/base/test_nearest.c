/* SPDX-License-Identifier: MIT */
/*
 * Holds which misspelt words are near a name, and that the nearest of several pairs wins.
 */
#include "base/nearest.h"
#include "unit.h"

#define THIRTY "abcdefghijklmnopqrstuvwxyzabcd"

TEST(near_words_have_their_edit_distance)
{
    static const struct {
        const char *word, *name;
        size_t distance; /* SIZE_MAX: not near */
    } rows[] = {
        {"cddress", "address", 1},  {"adress", "address", 1}, {"addresses", "address", 2},
        {"sned", "send", 2},        {"stat", "status", 1},    {"port", "port", 1},
        {"xx", "up", SIZE_MAX},     {"", "up", SIZE_MAX},     {"pigeon", "address", SIZE_MAX},
        {THIRTY, "up", SIZE_MAX},   {"up", THIRTY, SIZE_MAX}, {"LOGS", "log", 1},
        {"role", "zone", SIZE_MAX},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        size_t distance = SIZE_MAX;
        bool near = zn_word_nearer(rows[i].word, rows[i].name, &distance);
        assert_int_equal(near, rows[i].distance != SIZE_MAX);
        assert_int_equal(distance, rows[i].distance);
    }
}

TEST(nearest_wins)
{
    size_t distance = SIZE_MAX;
    assert_true(zn_word_nearer("addresses", "address", &distance));
    assert_true(zn_word_nearer("cddress", "address", &distance));
    assert_false(zn_word_nearer("adress", "address", &distance));
    assert_false(zn_word_nearer("addresses", "address", &distance));
}

TEST(a_near_miss_differs_in_case_separators_or_one_typo)
{
    static const struct {
        const char *word, *name;
        bool is_near_miss;
    } rows[] = {
        {"Key", "key", true},
        {"kye", "key", true},
        {"ip_addr", "ipaddr", true},
        {" name", "name", true},
        {"HTTP-TOKEN", "HTTP_TOKEN", true},
        {"numReplicas", "num_replicas", true},
        {"adress", "address", true},
        {"Addres", "address", true},
        {"addresss", "address", true},
        {"sekurity", "security", true},
        {"secuirty", "security", true},
        {"HTTP_WRITE_TOKEN_OF_THE_REPLIKA", "HTTP_WRITE_TOKEN_OF_THE_REPLICA", true},
        {"key", "key", false},
        {"id", "pid", false},
        {"zones", "zone", false},
        {"host", "port", false},
        {"adres", "address", false},
        {"addr", "address", false},
        {"", "key", false},
        {THIRTY THIRTY THIRTY, "key", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (zn_word_is_near_miss(rows[i].word, rows[i].name) != rows[i].is_near_miss)
            fail_msg("\"%s\" and \"%s\"", rows[i].word, rows[i].name);
}
