/* SPDX-License-Identifier: MIT */
/*
 * Chooses the survivor with the most data, for a log that has lost its majority. That is the
 * survivor whose log is the most up-to-date, by the term of the last entry and then its index (Raft
 * dissertation, 3.6.1). That log contains every committed entry that any other survivor has. The
 * longest log need not, because a deposed leader's log may end with entries that were never
 * committed.
 */
#ifndef ZN_LOG_PROTOCOLS_SURVIVORS_H
#define ZN_LOG_PROTOCOLS_SURVIVORS_H

#include "mesh/wire/log_protocol.h"

#define ZN_SURVIVORS_NONE (-1)
#define ZN_SURVIVORS_TIE (-2) /* two different logs have equally many survivors */

/* Chooses among the undiverged states of the log that most survivors have. Returns an index into
 * `positions`, ZN_SURVIVORS_NONE or ZN_SURVIVORS_TIE. */
int zn_survivors_choose(const struct zn_log_position *positions, int n);

/* Returns whether `a` is more up-to-date than `b`. Both must be positions in the same log. */
bool zn_survivors_is_ahead(const struct zn_log_position *a, const struct zn_log_position *b);

#endif
