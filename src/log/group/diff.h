/* SPDX-License-Identifier: MIT */
/* Provides log entries, together with this replica's replies to them, for `zmqnet diff`. */
#ifndef ZN_LOG_GROUP_DIFF_H
#define ZN_LOG_GROUP_DIFF_H

#include "log/calls/calls.h"

struct zn_group;

/* Keeps a copy of the entry at `index`, if memory allows. */
void zn_diff_keep(struct zn_group *group, uint64_t index);

/* Answers the client's message, later, with the first applied entry from `index` on. Returns false
 * if it cannot, for example because the owner's quota of pending calls is used up. */
bool zn_diff_answer(struct zn_group *group, uint64_t token, uint64_t index,
                    struct zn_charge charge);

#endif
