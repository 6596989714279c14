/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_RAFT_LIMITS_H
#define ZN_RAFT_LIMITS_H

#include <stdint.h>

#include "base/units.h"

/* The maximum number and total size of the entries that are kept in memory. */
#define ZN_RAFT_LOG_ENTRIES_MAX 262144
#define ZN_RAFT_LOG_BYTES_MAX (256u << 20)
/* The no-ops of new leaders may exceed ZN_RAFT_LOG_ENTRIES_MAX, up to this number of entries. That
 * is enough for six months in which a leader is elected every second and none commits. */
#define ZN_RAFT_LOG_CELLS_MAX (1u << 24)
/* The maximum number and total size of the entries in one AppendEntries. A single entry may exceed
 * the size. */
#define ZN_RAFT_MESSAGE_ENTRIES_MAX 1024
#define ZN_RAFT_MESSAGE_BYTES_MAX (256u << 10)
/* Commands share blocks of memory, unless their body is longer than ZN_RAFT_SHARED_BODY_BYTES_MAX.
 * Blocks are small, because one command can keep its whole block allocated. */
#define ZN_RAFT_BLOCK_BYTES_MAX 4096
#define ZN_RAFT_SHARED_BODY_BYTES_MAX 1024
/* The maximum number of received snapshot chunks that wait for the disk. It is twice the number
 * that a correct leader sends ahead. */
#define ZN_RAFT_UNWRITTEN_CHUNKS_MAX 64
/* The highest valid index in a file. No real log reaches it, and sums of indexes cannot
 * overflow. */
#define ZN_RAFT_INDEX_MAX (UINT64_C(1) << 62)
/* The highest valid index of a backup or of a leader's snapshot. It leaves the log room to grow. */
#define ZN_RAFT_START_INDEX_MAX (ZN_RAFT_INDEX_MAX / 2)
/* The highest valid term in a file. Unlike zn_raft_term_max() it is fixed, so that a wrong clock
 * cannot make a file look corrupt. */
#define ZN_RAFT_TERM_MAX (UINT64_C(1) << 48)
/* The highest valid value of a replica's own member id in a file. The replica's next id will be
 * higher, and must not overflow. */
#define ZN_RAFT_MEMBER_ID_MAX (UINT64_MAX - (1u << 24))
/* The heartbeat interval. */
#define ZN_RAFT_HEARTBEAT_US (100 * ZN_MS)
/* The election timeout is this plus four round trips, randomised up to twice as much. */
#define ZN_RAFT_ELECTION_US ZN_SECOND
/* The duration of the leader's read lease. A new leader waits a whole election timeout before it
 * commits, so leases are safe even if one clock runs four times as fast as another. */
#define ZN_RAFT_LEASE_US (ZN_RAFT_ELECTION_US / 4)
/* When a leader is lost, its possible successors start their elections this long apart, plus two
 * round trips. */
#define ZN_RAFT_STAGGER_US (50 * ZN_MS)
/* A peer's last report of its clock is advanced by at most this much. So a leader whose own clocks
 * run fast cannot move the time of the log further ahead than this. */
#define ZN_RAFT_CLOCK_ADVANCE_US ZN_RAFT_ELECTION_US
/* A candidate forgets the clock of a peer that has not reported for this long. */
#define ZN_RAFT_CLOCK_STALE_US (10 * ZN_SECOND)
/* The maximum number of replies that the client sessions cache for retries. */
#define ZN_RAFT_ANSWERS_MAX 65536
/* An apply backlog up to this duration is not reported, and is treated as no backlog. */
#define ZN_BACKLOG_NOISE_US (100 * ZN_MS)
/* A member is far behind another if its apply backlog is more than this many times as long. */
#define ZN_BACKLOG_FACTOR 4

#endif
