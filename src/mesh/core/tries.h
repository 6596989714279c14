/* SPDX-License-Identifier: MIT */
/*
 * What a caller can conclude from the tries of one call, and which replica it should try next.
 *
 * A call may be sent several times, to one replica or to several. It "was never applied" only if
 * every try was refused. Otherwise it "may have been applied", and any failure must be reported as
 * ZMQNET_EUNKNOWN, because the caller would otherwise repeat the call under a new id.
 *
 * This module is pure. Its users decide when to send, because their timers have nothing in common.
 */
#ifndef ZN_MESH_CORE_TRIES_H
#define ZN_MESH_CORE_TRIES_H

#include <stdint.h>

#include "base/set.h"
#include "zmqnet.h"

/* All zero: nothing has been sent. */
struct zn_tries {
    uint32_t unrefused_n; /* tries that were sent, and that no replica has refused yet */
    bool is_in_doubt;     /* a try may have been applied, and no refusal can change that */
    bool was_full;        /* the call was refused because a replica was full */
};

static inline void zn_tries_sent(struct zn_tries *tries) { tries->unrefused_n++; }

/* A replica has said that it did not apply `n` tries. It may be faulty, or refer to tries from
 * before the caller's count started, so `n` may be too high. */
static inline void zn_tries_refused(struct zn_tries *tries, uint64_t n)
{
    tries->unrefused_n -= n < tries->unrefused_n ? (uint32_t)n : tries->unrefused_n;
}

/* Records that a try has failed with `status`, without producing a result for the call. */
static inline void zn_tries_failed(struct zn_tries *tries, int status)
{
    zn_tries_refused(tries, 1);
    tries->is_in_doubt |= status == ZMQNET_EUNKNOWN;
}

static inline bool zn_tries_may_be_applied(const struct zn_tries *tries)
{
    return tries->is_in_doubt || tries->unrefused_n > 0;
}

/* Returns the status for a call that fails: ZMQNET_EUNKNOWN if it may have been applied, and
 * otherwise `cause`. */
static inline int zn_tries_failure(const struct zn_tries *tries, int cause)
{
    return zn_tries_may_be_applied(tries) ? ZMQNET_EUNKNOWN : cause;
}

/* Returns the error for a call that no replica accepted before its timeout. */
static inline int zn_tries_timeout_cause(const struct zn_tries *tries)
{
    return tries->was_full ? ZMQNET_EFULL : ZMQNET_ENOLEADER;
}

/* Returns the first candidate that has not been asked, starting at the index `first` and wrapping
 * around; or -1 if all candidates have been asked. */
static inline int zn_tries_next_replica(struct zn_set candidates, struct zn_set asked, int first)
{
    const struct zn_set left = zn_set_minus(candidates, asked);
    int next = zn_set_next(&left, first);
    return next >= 0 ? next : zn_set_next(&left, 0);
}

#endif
