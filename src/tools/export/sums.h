/* SPDX-License-Identifier: MIT */
/*
 * Sums that are right for decimals. SQLite adds doubles in binary, so 0.1 + 0.2 is not 0.3, and the
 * error grows with the number of rows. But a double preserves the first 15 digits of the decimal
 * number that it came from. These functions recover those digits, and add them without rounding.
 *
 *   sum()          replaces SQLite's function, and returns an integer or the nearest double
 *   decimal_sum()  returns all digits as text, like the function of that name in the sqlite3 shell
 *
 * Both also accept numbers as text, and then use all of their digits. sum() does not round the sum
 * of long numbers (numbers.h). It returns that sum as text, or fails.
 */
#ifndef ZN_TOOLS_EXPORT_SUMS_H
#define ZN_TOOLS_EXPORT_SUMS_H

#include <sqlite3.h>

/* `may_be_text` is read while a query runs. Returns SQLite's result code. */
int zn_sums_register(sqlite3 *sqlite, bool *may_be_text);

#endif
