/* SPDX-License-Identifier: MIT */
/*
 * Numbers as text. A number is *long* if it is an integer of more than 64 bits, or a decimal that a
 * double does not preserve. SQLite has no type for long numbers, so they are stored as text.
 */
#ifndef ZN_TOOLS_EXPORT_NUMBERS_H
#define ZN_TOOLS_EXPORT_NUMBERS_H

#include "tools/export/span.h"

/* A double preserves every decimal number with at most this many significant digits. */
#define ZN_DOUBLE_DIGITS 15
/* This many digits identify every double. */
#define ZN_DOUBLE_DIGITS_MAX 17
/* How SQL and JSON write infinity. */
#define ZN_INFINITY "9e999"

/* The argument is a JSON number. Leading and trailing zeros do not count. */
size_t zn_number_digits(struct zn_span number);
/* For a JSON number that is followed by a NUL, or by another character that ends it. */
bool zn_number_fits_double(struct zn_span number);
bool zn_number_fits_integer(struct zn_span number);
/* Returns false unless the JSON number is whole and fits into 64 bits, such as 5.0 or 5E+3. */
bool zn_number_to_integer(struct zn_span text, int64_t *integer);

/* Compares JSON numbers exactly, and returns -1, 0 or 1. Any other text, such as "NaN", sorts after
 * all numbers. */
int zn_number_compare(struct zn_span a, struct zn_span b);

#endif
