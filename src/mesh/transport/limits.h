/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_MESH_TRANSPORT_LIMITS_H
#define ZN_MESH_TRANSPORT_LIMITS_H

#include "base/scale.h"
#include "base/units.h"

/* The most frames and bytes in the ZeroMQ envelope of a message. */
#define ZN_ENVELOPE_FRAMES_MAX 8
#define ZN_ENVELOPE_BYTES_MAX 512
/* The most client connections. A connection counts as a client's once it has sent a valid
 * message. */
#define ZN_CLIENTS_MAX 16384
/* The most accepted connections that have not sent a valid message yet. */
#define ZN_UNAUTHENTICATED_MAX 1024
/* Replaces ZN_UNAUTHENTICATED_MAX if keys are required, because a CURVE handshake costs more. */
#define ZN_UNAUTHENTICATED_CURVE_MAX 128
/* The most connections to and from replicas, including dial attempts. */
#define ZN_REPLICA_CONNS_MAX 1024
/* The total memory for the partial messages, unread replies and envelopes of all clients and
 * unauthenticated connections. Above this limit, each connection may still use
 * ZN_CLIENT_QUOTA_BYTES, and the largest consumer is closed. */
#define ZN_CLIENT_BYTES_MAX (256u << 20)
#define ZN_CLIENT_QUOTA_BYTES (64u << 10)
/* The range of chunk sizes. Between replicas, a body longer than ZN_LONG_BYTES travels in chunks,
 * to avoid head-of-line blocking. */
#define ZN_CHUNK_BYTES_MIN (16u << 10)
#define ZN_CHUNK_BYTES_MAX (256u << 10)
/* The queueing delay that chunks may cause on a link. */
#define ZN_QUEUEING_DELAY_US (5 * ZN_MS)
/* The longest gap between chunks while short messages saturate the link. */
#define ZN_CHUNK_INTERVAL_US (100 * ZN_MS)
/* The most unsent output that is buffered for a replica. */
#define ZN_UNSENT_BYTES_MAX (256u << 20)
/* Once more bytes of replies than this wait to be sent to a client, its input is no longer read. */
#define ZN_UNREAD_BYTES_MAX (1u << 20)
/* The timeout for the greeting and handshake of an accepted connection. */
#define ZN_HANDSHAKE_US (5 * ZN_SECOND)
/* How long a closing connection stays open, either to deliver its last reply, or to stay silent
 * after a refusal. */
#define ZN_CONN_LINGER_US ZN_SECOND
/* The TCP segment size used on a path that is an MTU black hole. It fits any IPv6 path. */
#define ZN_SMALL_SEGMENT_BYTES 1200
/* The number of MTU black holes that are remembered. */
#define ZN_SMALL_PATHS_MAX 64
/* The pause between two probes of a path that is an MTU black hole. */
#define ZN_MTU_PROBE_US (5 * ZN_SECOND)
/* The timeout of a dial attempt. It applies to the TCP connect, and again to the ZMTP handshake. */
#define ZN_CONNECT_US (2 * ZN_SECOND)
/* How long a client without a peers file waits for the local replica to send that file. */
#define ZN_LOCAL_ASK_US (5 * ZN_SECOND)
/* If a timer fires later than this after its deadline, the machine is considered to have
 * stalled. */
#define ZN_STALL_US (100 * ZN_MS)
/* The delay before the next address of a name is tried in parallel (Happy Eyeballs, RFC 8305). */
#define ZN_NEXT_ADDRESS_US (250 * ZN_MS)
/* The timeout for resolving the name of a peer. */
#define ZN_LOOKUP_US (5 * ZN_SECOND)
/* How long the result of a lookup admits clients without a key, before the name is looked up
 * again. */
#define ZN_ADDRESS_TRUSTED_US ZN_SECOND
/* Clients cause at most one lookup of each name in this time. */
#define ZN_REFRESH_US (250 * ZN_MS)
/* The first and the longest delay of the exponential back-off between rounds of dialling a peer. */
#define ZN_BACKOFF_FIRST_US (50 * ZN_MS)
#define ZN_BACKOFF_LAST_US (2 * ZN_SECOND)
/* The retry delay when descriptors or memory are exhausted. */
#define ZN_STARVED_US (50 * ZN_MS)
/* The most connections that are accepted in one turn. */
#define ZN_ACCEPTS_MAX 64
/* The most bytes read from a replica's connection in one turn. */
#define ZN_READ_BYTES (256u << 10)
/* The most bytes read in one turn from a connection that is not a replica's. The owner's quantum
 * may be smaller. */
#define ZN_READ_CLIENT_BYTES (64u << 10)
/* The owners of client connections are read round-robin, one quantum each. A quantum is sized to
 * take about ZN_QUANTUM_US, but is at least ZN_QUANTUM_BYTES_MIN. */
#define ZN_QUANTUM_BYTES_MIN 1024u
#define ZN_QUANTUM_US 250ull
/* An owner's read quantum is divided by this number while other owners are active. */
#define ZN_CONTENDED_DIVISOR 16u
/* How long an owner counts as active after its last input. */
#define ZN_CONTENDED_US (100 * ZN_MS)
/* The time that one turn may spend on reading from all clients. */
#define ZN_TURN_CLIENTS_US (1 * ZN_MS)
/* The most consecutive times that a client reads its connection speculatively, without calling
 * epoll. */
#define ZN_EXPECTED_MAX 16
/* The size of an output buffer, in which short messages are coalesced. */
#define ZN_OUTPUT_BUFFER_BYTES (4u << 10)
/* Once this much encrypted output is waiting, it is flushed without waiting for the end of the
 * turn. */
#define ZN_SEALED_BYTES (64u << 10)
/* The memory for the envelopes of one connection's unanswered messages. It holds the longest
 * envelope for each call of a full request table. */
#define ZN_ENVELOPES_BYTES (8u << 20)

/* Sizes that shrink on a machine with little memory (base/scale.h). */
#define ZN_SIZE_UNSENT ZN_SCALED(ZN_UNSENT_BYTES_MAX, 2)
#define ZN_SIZE_CLIENT_BUFFERS ZN_SCALED(ZN_CLIENT_BYTES_MAX, 3)
#define ZN_SIZE_CLIENT_ALLOWANCES ZN_SCALED(ZN_CLIENTS_MAX *ZN_CLIENT_QUOTA_BYTES, 4)

/* The longest request to the cluster module of a managed machine, in bytes. */
#define ZN_CLUSTER_REQUEST_MAX (32u << 10)

#endif
