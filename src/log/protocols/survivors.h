/* SPDX-License-Identifier: MIT */
/*
 * Which survivor of a log that has lost its majority has the most data: the one whose log is the
 * most up-to-date, by the term of the last entry and then its index (Raft dissertation, 3.6.1).
 * That log has every committed entry that any of the others has. The longest log need not: a
 * deposed leader's ends with entries that were never committed.
 */
#ifndef ZN_LOG_PROTOCOLS_SURVIVORS_H
#define ZN_LOG_PROTOCOLS_SURVIVORS_H

#include "mesh/wire/log_protocol.h"

#define ZN_SURVIVORS_NONE (-1)
#define ZN_SURVIVORS_TIE (-2) /* two different logs have equally many survivors */

/* Chooses among the undiverged states of the log that most survivors have. Returns an index into
 * `positions`, ZN_SURVIVORS_NONE or ZN_SURVIVORS_TIE. */
int zn_survivors_choose(const struct zn_log_position *positions, int n);

/* Whether a is more up-to-date than b. Both are of the same log. */
bool zn_survivors_is_ahead(const struct zn_log_position *a, const struct zn_log_position *b);

#endif
