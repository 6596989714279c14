/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_RAFT_LIMITS_H
#define ZN_RAFT_LIMITS_H

#include <stdint.h>

#include "base/units.h"

/* The tail of the log that is kept in memory. */
#define ZN_RAFT_LOG_ENTRIES_MAX 262144
#define ZN_RAFT_LOG_BYTES_MAX (256u << 20)
/* One AppendEntries. A single entry may be longer. */
#define ZN_RAFT_MESSAGE_ENTRIES_MAX 1024
#define ZN_RAFT_MESSAGE_BYTES_MAX (256u << 10)
/* Commands share blocks of memory, unless their body is longer. One of them can keep its whole
 * block allocated, so blocks are small. */
#define ZN_RAFT_BLOCK_BYTES_MAX 4096
#define ZN_RAFT_SHARED_BODY_BYTES_MAX 1024
/* Chunks of a leader's snapshot that wait for the disk: twice what a correct leader sends ahead. */
#define ZN_RAFT_UNWRITTEN_CHUNKS_MAX 64
/* An index in a file. No log gets so far, and sums of indexes do not overflow. */
#define ZN_RAFT_INDEX_MAX (UINT64_C(1) << 62)
/* The index of a backup or of a leader's snapshot, which has to leave the log room to grow. */
#define ZN_RAFT_START_INDEX_MAX (ZN_RAFT_INDEX_MAX / 2)
/* A term in a file. Unlike zn_raft_term_max() it is fixed: no clock makes a file corrupt. */
#define ZN_RAFT_TERM_MAX (UINT64_C(1) << 48)
/* A replica's own member id in a file. The next one is higher, and must not overflow. */
#define ZN_RAFT_MEMBER_ID_MAX (UINT64_MAX - (1u << 24))
/* The heartbeat interval. */
#define ZN_RAFT_HEARTBEAT_US (100 * ZN_MS)
/* The election timeout is this plus four round trips, randomised up to twice as much. */
#define ZN_RAFT_ELECTION_US ZN_SECOND
/* The leader's read lease. A new leader waits an election timeout before it commits, so one clock
 * may run four times as fast as another. */
#define ZN_RAFT_LEASE_US (ZN_RAFT_ELECTION_US / 4)
/* Candidates that succeed a leader are staggered by this plus two round trips. */
#define ZN_RAFT_STAGGER_US (50 * ZN_MS)
/* A peer's last report of its clock is advanced by at most this much. So a leader whose own clocks
 * run fast cannot move the time of the log further ahead than this. */
#define ZN_RAFT_CLOCK_ADVANCE_US ZN_RAFT_ELECTION_US
/* A candidate forgets the clocks that it has not heard of for this long. */
#define ZN_RAFT_CLOCK_STALE_US (10 * ZN_SECOND)
/* Replies that client sessions cache for retries. */
#define ZN_RAFT_ANSWERS_MAX 65536
/* An apply backlog up to this is not reported, and not told apart from none. */
#define ZN_BACKLOG_NOISE_US (100 * ZN_MS)
/* A member is far behind another if its apply backlog is more than so many times as long. */
#define ZN_BACKLOG_FACTOR 4

#endif
