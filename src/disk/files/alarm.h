/* SPDX-License-Identifier: MIT */
/* A replica's verdict on its state: log/protocols/divergence.h makes it, and the manifest keeps it. */
#ifndef ZN_DISK_FILES_ALARM_H
#define ZN_DISK_FILES_ALARM_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"
#include "raft/checksums.h"

/* A member has applied the entries first_index..last_index with another checksum than this replica.
 * Bisection narrows that down to one entry. All zero: there is no mismatch. */
struct zn_mismatch {
    uint64_t member_id;
    uint64_t first_index, last_index;
    uint64_t own_sum, their_sum; /* of these entries alone */
    uint64_t codes_only;         /* 1: two versions of the program have applied them */
};

/* As member_id: the other side is what this replica has recorded itself, before its restart. */
#define ZN_OWN_RECORD UINT64_MAX

static inline bool zn_mismatch_is_valid(const struct zn_mismatch *c)
{
    return c->member_id != 0 && 0 < c->first_index && c->first_index <= c->last_index &&
           c->codes_only <= 1 &&
           zn_checksum_difference(c->own_sum, c->their_sum, c->codes_only) != 0;
}

struct zn_alarm {
    /* The first entry that is known to differ from that of another replica; 0: none. */
    uint64_t index;
    bool is_diverged; /* a majority contradicts this replica; one mismatch represents it */
    /* Otherwise all these members do, and nobody knows who is right. */
    uint32_t mismatches_n;
    struct zn_mismatch mismatches[ZN_RAFT_MEMBERS_MAX];
    struct zn_mismatch replay; /* with ZN_OWN_RECORD; or all zero */
    /* How the entries up to here were applied is void: it was accepted, or the state replaced. */
    uint64_t cleared_index;
};

/* The entry to name to the operator; 0: there is no alarm. */
static inline uint64_t zn_alarm_index(const struct zn_alarm *alarm)
{
    return alarm->replay.member_id != 0 ? alarm->replay.first_index : alarm->index;
}

#endif
