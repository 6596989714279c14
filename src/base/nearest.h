/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_NEAREST_H
#define ZN_BASE_NEAREST_H

#include <stddef.h>

/* Finds the best suggestion for a misspelled word. Returns true, and updates *distance, if `word`
 * may be a misspelling of `name` and is nearer to it than *distance. Start with *distance =
 * SIZE_MAX and try each name: the last name for which the result is true is the nearest. */
bool zn_word_nearer(const char *word, const char *name, size_t *distance);

/* Returns whether `word` differs from `name`, but is so close that it is almost certainly a mistake
 * for it. Letter case and the separators "_-. " are ignored, and one typo is allowed. A swap of two
 * adjacent characters is a typo in any name. An added, missing or wrong character is a typo only in
 * a name of at least 5 characters, because "id" is not a mistake for "pid". Pass both words without
 * a prefix that all names share. */
[[nodiscard]] bool zn_word_is_near_miss(const char *word, const char *name);

#endif
