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
 * The time of a log never goes back, so a reading that is too early is corrected later, but a
 * reading that is too late is permanent. So in case of doubt we choose the earlier time: an unknown
 * clock reads 0, and we do not compensate for the network delay of a report.
 *
 * Replicas are slots of the tracker, and sets are bit masks of slots. All zero: nothing is known.
 */
#ifndef ZN_RAFT_CLOCK_H
#define ZN_RAFT_CLOCK_H

#include <stdint.h>

#include "base/limits.h"

struct zn_raft_clock {
    uint64_t now_us;  /* monotonic, as of the last zn_raft_clock_advance() */
    uint64_t undated; /* the set of replicas that have reported since that advance */
    struct zn_raft_clock_report {
        uint64_t unix_us;  /* the reported wall-clock time; 0: there is no report */
        uint64_t dated_us; /* the monotonic time of the report, never before its arrival */
    } reports[ZN_RAFT_PEERS_MAX];
};

/* Records a peer's wall-clock time. Any value is accepted, and 0 forgets the peer's clock. The
 * report starts to advance only with the next zn_raft_clock_advance(), because the cached time of
 * an event may be from before a long pause. */
void zn_raft_clock_report(struct zn_raft_clock *clock, int slot, uint64_t unix_us);
/* Like zn_raft_clock_report(), for a report that arrived earlier: the peer's clock had reached
 * unix_us at the monotonic time dated_us. */
void zn_raft_clock_report_dated(struct zn_raft_clock *clock, int slot, uint64_t unix_us,
                                uint64_t dated_us);
/* Advances the clock to now_us, which must have been read after all recorded reports arrived. */
void zn_raft_clock_advance(struct zn_raft_clock *clock, uint64_t now_us);
/* Forgets the reports that are older than ZN_RAFT_CLOCK_STALE_US. */
void zn_raft_clock_forget_stale(struct zn_raft_clock *clock);

/* Returns the time that the clock of one replica is known to have reached, or 0 if unknown. */
uint64_t zn_raft_clock_read_us(const struct zn_raft_clock *clock, int slot);
/* Returns the highest time that a majority of the voters has reached, or 0 if no majority has
 * reported. */
uint64_t zn_raft_clock_majority_us(const struct zn_raft_clock *clock, uint64_t voters);
/* Returns the skew of one replica's clock, or 0 if unknown. The skew is the smallest distance from
 * that clock that includes the clocks of a majority. If there are two voters and they disagree,
 * both are skewed, because nobody can tell which is right. Reports are advanced without a limit
 * here, because a peer that is merely down must not look skewed. */
uint64_t zn_raft_clock_skew_us(const struct zn_raft_clock *clock, uint64_t voters, int slot);

#endif
