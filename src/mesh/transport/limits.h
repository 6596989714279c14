/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_MESH_TRANSPORT_LIMITS_H
#define ZN_MESH_TRANSPORT_LIMITS_H

#include "base/scale.h"
#include "base/units.h"

/* A ZeroMQ envelope. */
#define ZN_ENVELOPE_FRAMES_MAX 8
#define ZN_ENVELOPE_BYTES_MAX 512
/* Client connections that have sent a valid message. */
#define ZN_CLIENTS_MAX 16384
/* Connections that have not sent one yet. */
#define ZN_UNAUTHENTICATED_MAX 1024
/* The same where keys are required: a handshake costs more. */
#define ZN_UNAUTHENTICATED_CURVE_MAX 128
/* Connections of replicas, attempts included. */
#define ZN_REPLICA_CONNS_MAX 1024
/* Partial messages, unread replies and envelopes of all clients and unauthenticated connections.
 * Above it, each connection keeps a small quota, and the largest consumer is closed. */
#define ZN_CLIENT_BYTES_MAX (256u << 20)
#define ZN_CLIENT_QUOTA_BYTES (64u << 10)
/* Between replicas, longer bodies travel in chunks, to avoid head-of-line blocking. */
#define ZN_CHUNK_BYTES_MIN (16u << 10)
#define ZN_CHUNK_BYTES_MAX (256u << 10)
/* The queueing delay that chunks may cause on a link. */
#define ZN_QUEUEING_DELAY_US (5 * ZN_MS)
/* The longest gap between chunks while short messages saturate the link. */
#define ZN_CHUNK_INTERVAL_US (100 * ZN_MS)
/* Unsent output for a replica. */
#define ZN_UNSENT_BYTES_MAX (256u << 20)
/* Unsent replies for a client that does not read. */
#define ZN_UNREAD_BYTES_MAX (1u << 20)
/* For the greeting and handshake of an accepted connection. */
#define ZN_HANDSHAKE_US (5 * ZN_SECOND)
/* A closing connection lingers this long: for its last reply, or silently after a refusal. */
#define ZN_CONN_LINGER_US ZN_SECOND
/* The TCP segment size behind a path MTU black hole: fits any IPv6 path. */
#define ZN_SMALL_SEGMENT_BYTES 1200
/* Such paths that are remembered. */
#define ZN_SMALL_PATHS_MAX 64
/* The pause between two probes of such a path. */
#define ZN_MTU_PROBE_US (5 * ZN_SECOND)
/* When dialling: for TCP, and again for the handshake. */
#define ZN_CONNECT_US (2 * ZN_SECOND)
/* A timer that is later than this means that the machine has stalled. */
#define ZN_STALL_US (100 * ZN_MS)
/* Before the next address of a name is tried in parallel (Happy Eyeballs, RFC 8305). */
#define ZN_NEXT_ADDRESS_US (250 * ZN_MS)
/* For resolving the name of a peer. */
#define ZN_LOOKUP_US (5 * ZN_SECOND)
/* Exponential back-off between rounds of dialling. */
#define ZN_BACKOFF_FIRST_US (50 * ZN_MS)
#define ZN_BACKOFF_LAST_US (2 * ZN_SECOND)
/* The retry delay when descriptors or memory are exhausted. */
#define ZN_STARVED_US (50 * ZN_MS)
/* Connections accepted in one turn. */
#define ZN_ACCEPTS_MAX 64
/* Read from a replica's connection in one turn. */
#define ZN_READ_BYTES (256u << 10)
/* The same for any other connection, unless its quantum is smaller. */
#define ZN_READ_CLIENT_BYTES (64u << 10)
/* Owners are served round-robin, a quantum each. */
#define ZN_QUANTUM_BYTES_MIN 1024u
#define ZN_QUANTUM_US 250ull
/* Divides the quantum while other owners are active. */
#define ZN_CONTENDED_DIVISOR 16u
/* How long an owner counts as active after its last input. */
#define ZN_CONTENDED_US (100 * ZN_MS)
/* Spent on all clients in one turn. */
#define ZN_TURN_CLIENTS_US (1 * ZN_MS)
/* Speculative reads of a client in a row, without epoll. */
#define ZN_EXPECTED_MAX 16
/* A buffer that coalesces short messages. */
#define ZN_OUTPUT_BUFFER_BYTES (4u << 10)
/* This much encrypted output is flushed before the end of the turn. */
#define ZN_SEALED_BYTES (64u << 10)
/* Envelopes of one connection, kept for replies. */
#define ZN_ENVELOPES_BYTES (16u << 10)

/* Sizes that shrink on a machine with little memory (base/scale.h). */
#define ZN_SIZE_UNSENT ZN_SCALED(ZN_UNSENT_BYTES_MAX, 2)
#define ZN_SIZE_CLIENT_BUFFERS ZN_SCALED(ZN_CLIENT_BYTES_MAX, 3)
#define ZN_SIZE_CLIENT_ALLOWANCES ZN_SCALED(ZN_CLIENTS_MAX *ZN_CLIENT_QUOTA_BYTES, 4)

#endif
