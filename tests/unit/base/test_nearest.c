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
