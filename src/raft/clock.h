/* SPDX-License-Identifier: MIT */
/*
 * The majority clock (ours), from which a leader takes the time of entries.
 *
 * Replicas report their wall clocks. The majority's time is the highest time that a majority of the
 * voters has reached. So a minority cannot move it ahead, and cannot hold it back once the others
 * have reported.
 *
 * Between two reports of a peer, the local monotonic clock advances the last one, by at most
 * ZN_RAFT_CLOCK_ADVANCE_US. The limit is needed because a faulty clock source speeds up both the
 * wall clock and the monotonic clock of a machine. Without the limit, such a leader would also
 * speed up the report of a silent peer, and the two would form a majority. A healthy leader does
 * not notice the limit, because it hears from a majority in every election timeout (CheckQuorum).
 *
 * The time of a log never goes back, so a reading that is too early heals, and one that is too late
 * stays. Hence every doubt is resolved towards the past: an unknown clock shows 0, and the time
 * that a report was on its way is not made up for.
 *
 * Replicas are slots of the tracker, and sets are bit masks of slots. All zero: nothing is known.
 */
#ifndef ZN_RAFT_CLOCK_H
#define ZN_RAFT_CLOCK_H

#include <stdint.h>

#include "base/limits.h"

struct zn_raft_clock {
    uint64_t now_us;  /* monotonic, as of the last zn_raft_clock_advance() */
    uint64_t undated; /* set: have reported since */
    struct zn_raft_clock_report {
        uint64_t unix_us;  /* 0: none */
        uint64_t dated_us; /* monotonic, and not before its arrival */
    } reports[ZN_RAFT_PEERS_MAX];
};

/* Any value may come from a peer; 0 forgets the clock. A report begins to advance only with the
 * next zn_raft_clock_advance(): the cached time of an event may be from before a long pause. */
void zn_raft_clock_report(struct zn_raft_clock *clock, int slot, uint64_t unix_us);
/* The same for a report that arrived earlier: the peer's clock had reached unix_us at the monotonic
 * time dated_us. */
void zn_raft_clock_report_dated(struct zn_raft_clock *clock, int slot, uint64_t unix_us,
                                uint64_t dated_us);
/* now_us was read after all reports so far had arrived. */
void zn_raft_clock_advance(struct zn_raft_clock *clock, uint64_t now_us);
/* Forgets the reports that are older than ZN_RAFT_CLOCK_STALE_US. */
void zn_raft_clock_forget_stale(struct zn_raft_clock *clock);

/* The time that one clock is known to have reached; 0: unknown. */
uint64_t zn_raft_clock_read_us(const struct zn_raft_clock *clock, int slot);
/* The highest time that a majority of the voters has reached; 0: no majority has reported. */
uint64_t zn_raft_clock_majority_us(const struct zn_raft_clock *clock, uint64_t voters);
/* The least distance from this clock within which those of a majority lie; 0: unknown. Of two
 * voters that disagree, both are skewed: nobody can tell which is right. Reports are advanced
 * without a limit here, because a peer that is merely down must not look skewed. */
uint64_t zn_raft_clock_skew_us(const struct zn_raft_clock *clock, uint64_t voters, int slot);

#endif
