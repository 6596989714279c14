/* SPDX-License-Identifier: MIT */
/* The rule of log/protocols/creation.h, for every combination of its inputs. */
#include "unit.h"

#include "log/protocols/creation.h"

/* A row for each past. Its groups are: on loopback, reachable, and the same two with `restore`. The
 * letters of a group are for: nothing else, another log, backups, and both. */
static const char *const without_request[] = {
    [ZN_PAST_UNKNOWN] = "WWOO PWOO WWWW OOOO",
    [ZN_PAST_ADDED] = "WWOO WWOO WWWW OOOO",
    [ZN_PAST_EXISTED] = "OOOO OOOO OOOO OOOO",
};

static const char letters[] = {
    [ZN_STANCE_WILLING] = 'W',
    [ZN_STANCE_PASSIVE] = 'P',
    [ZN_STANCE_OBJECTS] = 'O',
    [ZN_STANCE_REQUESTED] = 'R',
};

TEST(each_combination_of_facts_has_its_stance)
{
    for (int past = ZN_PAST_UNKNOWN; past <= ZN_PAST_EXISTED; past++) {
        for (unsigned bits = 0; bits < 16; bits++) {
            struct zn_creation_facts facts = {
                .has_other_log = (bits & 1U) != 0,
                .has_backups = (bits & 2U) != 0,
                .is_reachable = (bits & 4U) != 0,
                .restores = (bits & 8U) != 0,
                .past = (enum zn_log_past)past,
            };
            assert_int_equal(letters[zn_creation_stance(&facts)],
                             without_request[past][bits + (bits / 4)]);
            facts.is_requested = true;
            assert_int_equal(zn_creation_stance(&facts), ZN_STANCE_REQUESTED);
        }
    }
}
