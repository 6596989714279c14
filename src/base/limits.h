/* SPDX-License-Identifier: MIT */
/* The limits that unrelated layers share. Every other limit is in the limits.h of its own layer. */
#ifndef ZN_BASE_LIMITS_H
#define ZN_BASE_LIMITS_H

#include <assert.h>

/* The most replicas in a peers file. */
#define ZN_REPLICAS_MAX 256
/* The longest name of a replica or client. */
#define ZN_NAME_MAX 64
/* The longest host name (RFC 1035). */
#define ZN_HOST_MAX 253
/* The longest endpoint, which has the form "tcp://[HOST]:65535". */
#define ZN_ENDPOINT_MAX (ZN_HOST_MAX + 15)
/* The longest comma-separated list of names in a status. */
#define ZN_NAME_LIST_MAX 255
/* The most replicas that a Raft group tracks, both members and non-members. The limit lets a set of
 * these replicas be a 64-bit mask. */
#define ZN_RAFT_PEERS_MAX 64
/* The most members in a Raft configuration. */
#define ZN_RAFT_MEMBERS_MAX (ZN_RAFT_PEERS_MAX - 8)
/* The longest body of a Raft entry. It exceeds ZMQNET_ENTRY_MAX, because a transactional log stores
 * a key and headers in addition to a value or reply of that length. */
#define ZN_RAFT_ENTRY_BYTES_MAX ((1u << 20) + (8u << 10))
/* The most logs in one node. A sharded log counts as one. */
#define ZN_RAFT_LOGS_MAX 64
/* The most shards of all sharded logs of a node together. */
#define ZN_SHARDS_MAX 1024
/* The most owners that get their own turn in a fair queue (base/fair_queue.h). Each further owner
 * shares the turn of another owner. */
#define ZN_FAIR_OWNERS_MAX 1024
/* The most ranges of confirmed sequence numbers (base/ranges.h) that a log remembers for one
 * client. The client keeps at most the same number of ranges. */
#define ZN_RANGES_MAX 8
/* The longest name of a sharded log. It leaves room for the suffix in the names of the shards, such
 * as ".1023-of-1024". */
#define ZN_SHARDED_NAME_MAX (ZN_NAME_MAX - 13)

static_assert(ZN_REPLICAS_MAX <= 256, "the index of a replica is a uint8_t in lists");

#endif
