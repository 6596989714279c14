/* SPDX-License-Identifier: MIT */
/*
 * Finds the name meant by a misspelt word. No state; any thread.
 */
#include "base/nearest.h"

#include <assert.h>
#include <ctype.h>
#include <string.h>
#include <strings.h>

#define WORD_MAX 24 /* longer than every name; longer words are not compared */

static size_t smallest(size_t a, size_t b, size_t c)
{
    size_t ab = a < b ? a : b;
    return ab < c ? ab : c;
}

/* The Levenshtein distance, ignoring case. */
static size_t edit_distance(const char *a, const char *b)
{
    size_t n = strlen(b);
    size_t row[WORD_MAX + 1];
    assert(n <= WORD_MAX);
    for (size_t k = 0; k <= n; k++)
        row[k] = k;
    for (size_t i = 0; a[i] != '\0'; i++) {
        size_t diagonal = row[0];
        row[0] = i + 1;
        for (size_t k = 1; k <= n; k++) {
            bool differs = tolower((unsigned char)a[i]) != tolower((unsigned char)b[k - 1]);
            size_t change = diagonal + differs;
            diagonal = row[k];
            row[k] = smallest(change, row[k] + 1, row[k - 1] + 1);
        }
    }
    return row[n];
}

bool zn_word_nearer(const char *word, const char *name, size_t *distance)
{
    size_t n = strlen(word);
    if (n == 0 || n > WORD_MAX || strlen(name) > WORD_MAX)
        return false;
    /* The beginning of a name is as near as one typo. */
    size_t d = strncasecmp(word, name, n) == 0 ? 1 : edit_distance(word, name);
    /* Two other letters are half of a short name: "sned" is "send", but "role" is not "zone". */
    size_t typos_max = strlen(name) > 4 || strspn(word, name) == n ? 2 : 1;
    if (d >= *distance || d > typos_max || d >= strlen(name))
        return false;
    *distance = d;
    return true;
}

/* Copies the word in lower case and without separators. Returns false if the copy does not fit. */
static bool fold(const char *word, char *out, size_t capacity)
{
    size_t n = 0;
    for (; *word != '\0'; word++) {
        if (strchr("_-. ", *word))
            continue;
        if (n + 1 == capacity)
            return false;
        /* Not tolower(), which does not map 'I' to 'i' in a Turkish locale. */
        out[n++] = *word >= 'A' && *word <= 'Z' ? (char)(*word - 'A' + 'a') : *word;
    }
    out[n] = '\0';
    return true;
}

bool zn_word_is_near_miss(const char *word, const char *name)
{
    constexpr size_t long_name_min = 5;
    char typed[64];
    char meant[64];
    if (strcmp(word, name) == 0 || !fold(word, typed, sizeof typed) ||
        !fold(name, meant, sizeof meant))
        return false;
    const char *t = typed;
    const char *m = meant;
    while (*t != '\0' && *t == *m) {
        t++;
        m++;
    }
    if (*t == *m)
        return true;
    bool is_swapped = *t && *m && t[0] == m[1] && t[1] == m[0] && strcmp(t + 2, m + 2) == 0;
    bool is_added = *t && strcmp(t + 1, m) == 0;
    bool is_missing = *m && strcmp(t, m + 1) == 0;
    bool is_wrong = *t && *m && strcmp(t + 1, m + 1) == 0;
    return is_swapped || (strlen(meant) >= long_name_min && (is_added || is_missing || is_wrong));
}
