/* SPDX-License-Identifier: MIT */
/* The limits that unrelated layers share. Every other limit is in the limits.h of its own layer. */
#ifndef ZN_BASE_LIMITS_H
#define ZN_BASE_LIMITS_H

#include <assert.h>

/* The `size` of a caller's struct. A larger one was not initialised. */
#define ZN_STRUCT_BYTES_MAX 4096
/* Replicas in a peers file. */
#define ZN_REPLICAS_MAX 256
/* The name of a replica or client. */
#define ZN_NAME_MAX 64
/* A host name (RFC 1035). */
#define ZN_HOST_MAX 253
/* "tcp://[" host "]:65535" */
#define ZN_ENDPOINT_MAX (ZN_HOST_MAX + 15)
/* Names with commas between them, in a status. */
#define ZN_NAME_LIST_MAX 255
/* Members, and other replicas that Raft tracks: a set of them is one word. */
#define ZN_RAFT_PEERS_MAX 64
/* Members of a configuration. */
#define ZN_RAFT_MEMBERS_MAX (ZN_RAFT_PEERS_MAX - 8)
/* The body of one entry. A transactional log needs more than ZMQNET_ENTRY_MAX, for the key and the
 * headers beside a value or a reply of that length. */
#define ZN_RAFT_ENTRY_BYTES_MAX ((1u << 20) + (8u << 10))
/* Logs of one node. A sharded log counts as one. */
#define ZN_RAFT_LOGS_MAX 64
/* Shards of all its sharded logs. */
#define ZN_SHARDS_MAX 1024
/* Owners that take turns in one queue. Further ones share the turn of another. */
#define ZN_FAIR_OWNERS_MAX 1024
/* Ranges of confirmed sequence numbers that a client session remembers, and so does its caller. */
#define ZN_RANGES_MAX 8
/* The name of one. Those of its shards end like ".1023-of-1024". */
#define ZN_SHARDED_NAME_MAX (ZN_NAME_MAX - 13)

static_assert(ZN_REPLICAS_MAX <= 256, "the index of a replica is a uint8_t in lists");

#endif
