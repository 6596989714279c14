/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_NEAREST_H
#define ZN_BASE_NEAREST_H

#include <stddef.h>

/* Finds the best suggestion for a misspelled word. Returns true, and updates *distance, if `word`
 * may be a misspelling of `name` and is nearer to it than *distance. Start with *distance =
 * SIZE_MAX and try each name: the last name for which the result is true is the nearest. */
bool zn_word_nearer(const char *word, const char *name, size_t *distance);

#endif
