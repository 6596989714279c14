/* SPDX-License-Identifier: MIT */
/* A replica's verdict on whether its state has diverged. log/protocols/divergence.h reaches the
 * verdict, and the log's metadata stores it. */
#ifndef ZN_DISK_FILES_ALARM_H
#define ZN_DISK_FILES_ALARM_H

#include <stdint.h>

#include "base/limits.h"
#include "raft/checksums.h"

/* Another member and this replica have computed different checksums for the entries
 * first_index..last_index. Bisection narrows the range down to one entry. All zero means that there
 * is no mismatch. */
struct zn_mismatch {
    uint64_t member_id;
    uint64_t first_index, last_index;
    uint64_t own_sum, their_sum; /* the checksums of only the entries in the range */
    uint64_t codes_only;         /* 1: the two sides ran different versions of the program */
};

/* A special member_id: the mismatch is with the checksums that this replica recorded before it
 * restarted. */
#define ZN_OWN_RECORD UINT64_MAX

static inline bool zn_mismatch_is_valid(const struct zn_mismatch *c)
{
    return c->member_id != 0 && 0 < c->first_index && c->first_index <= c->last_index &&
           c->codes_only <= 1 &&
           zn_checksum_difference(c->own_sum, c->their_sum, c->codes_only) != 0;
}

struct zn_alarm {
    /* The first entry whose result at this replica is in doubt; 0: none. */
    uint64_t index;
    /* A majority contradicts this replica. One mismatch represents that majority. There is no
     * mismatch if the majority has other entries, and not just other results. */
    bool is_diverged;
    /* Unless `is_diverged` is set, these are the mismatches with all members that contradict this
     * replica. A majority has confirmed this replica's side of each mismatch before `index`, or of
     * all mismatches if `index` is 0. */
    uint32_t mismatches_n;
    struct zn_mismatch mismatches[ZN_RAFT_MEMBERS_MAX];
    struct zn_mismatch replay; /* a mismatch with ZN_OWN_RECORD, or all zero */
    /* Differences in the entries up to this index are ignored, because they were accepted or the
     * state was replaced. */
    uint64_t cleared_index;
};

/* Returns the index of the entry to report to the operator, or 0 if there is no alarm. */
static inline uint64_t zn_alarm_index(const struct zn_alarm *alarm)
{
    return alarm->replay.member_id != 0 ? alarm->replay.first_index : alarm->index;
}

#endif
