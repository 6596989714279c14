/* SPDX-License-Identifier: MIT */
/* The invariants between the modules of a group, and between those modules and Raft. */
#ifndef ZN_LOG_GROUP_INVARIANTS_H
#define ZN_LOG_GROUP_INVARIANTS_H

struct zn_group;

/* Asserts the invariants at the end of each turn, in all builds. It takes constant time, and reads
 * nothing that a job may own. */
void zn_invariants_assert(const struct zn_group *group);

#endif
