/* SPDX-License-Identifier: MIT */
/*
 * Every maximum of the library. These limits bound the memory of a replica. Sizes are bytes, times
 * are microseconds.
 */
#ifndef ZN_BASE_LIMITS_H
#define ZN_BASE_LIMITS_H

#include <assert.h>

#define ZN_MS 1000ull
#define ZN_SECOND (1000ull * ZN_MS)

/* The mesh. */
#define ZN_REPLICAS_MAX 256
#define ZN_NAME_MAX 64
#define ZN_HOST_MAX 253
#define ZN_PEERS_FILE_MAX (1u << 20)
#define ZN_KEYED_CLIENTS_MAX 256 /* clients with a key of their own in the peers file */

/* Messages. */
#define ZN_MESSAGE_MAX_MAX (1u << 30)         /* body between replicas */
#define ZN_CLIENT_MESSAGE_MAX_MAX (64u << 20) /* body from or to a client */
#define ZN_ENDPOINT_MAX (ZN_HOST_MAX + 15)    /* "tcp://[" host "]:65535" */
#define ZN_STATUS_COUNTERS_MAX 256
#define ZN_STEPS_MAX 512            /* of the message that a status was asked about */
#define ZN_MESSAGE_FIELDS_MAX 32768 /* fields read of one message, nested messages included */
/* A message without its bodies: numbers, two names, the connections of a replica, a text. */
#define ZN_MESSAGE_HEAD_MAX 1024
#define ZN_DELIVERY_HEAD_MAX 128
#define ZN_BODY_OVERHEAD (ZN_MESSAGE_HEAD_MAX + ZN_REPLICAS_MAX * ZN_DELIVERY_HEAD_MAX)
#define ZN_ENVELOPE_FRAMES_MAX 8
#define ZN_ENVELOPE_BYTES_MAX 512

/* Core's tables. */
#define ZN_CALLS_MAX 8192              /* open requests and receipts kept for repeats */
#define ZN_CALL_BYTES_MAX (256u << 20) /* or twice the longest message, if that is more */
#define ZN_SERVED_MAX 16384            /* dedup table: requests being served, and stored answers */
#define ZN_SERVED_BYTES_MAX (64u << 20)
#define ZN_ORIGINS_MAX 65536 /* callers remembered by the dedup table */
#define ZN_TRACE_MAX 65536   /* steps of messages, remembered for `zmqnet trace`: 2.5 MiB */
#define ZN_SEARCH_MAX 64     /* slots searched for a slot to reuse; the oldest stand in front */
#define ZN_QUEUE_MESSAGES_MAX 2048      /* per peer: waiting to be sent */
#define ZN_QUEUE_BYTES_MAX (64u << 20)  /* or the longest message, if that is more */
#define ZN_INFLIGHT_MESSAGES_MAX 6000   /* per peer: sent and not answered; near peers a quarter */
#define ZN_FAR_US (10 * ZN_MS)          /* for each of these in the round trip */
#define ZN_FAR_MESSAGES 1000            /* so many more are in flight */
#define ZN_FLUSH_BYTES_MAX (256u << 10) /* per peer: sent before the next peer's turn */

/* Liveness and connections. */
#define ZN_PING_US (500 * ZN_MS)
#define ZN_IDLE_PINGS_PER_SECOND 200 /* of all replicas of an idle mesh together */
#define ZN_WATCHED 2                 /* peers that a replica of a larger mesh pings so often: */
#define ZN_WATCH_US ZN_SECOND
/* Times from the first ping without an answer until a peer is suspect, and down. */
#define ZN_SUSPECT_US (1 * ZN_SECOND)
#define ZN_DOWN_US (2 * ZN_SECOND)
/* A client asks a replica that did not answer, or could not, only after all others for this long. */
#define ZN_AVOID_US ZN_SECOND
/* Reports of peers about their connections are forgotten this long after two reports were due. */
#define ZN_REACH_US (4 * ZN_SECOND)
/* A replica that ends waits this long for peers and clients to confirm the end. */
#define ZN_SHUTDOWN_ACK_US ZN_SECOND
#define ZN_ORIGIN_KEEP_US (330 * ZN_SECOND)
#define ZN_FAILED_NOTES 10 /* log records a second about deliveries that were not acked */
/* A failed broadcast waits this long, and a round trip, for answers on their way. */
#define ZN_STRAGGLER_WAIT_US (20 * ZN_MS)
#define ZN_RETRY_BACKOFF_MAX_US (ZN_SECOND)
/* A call with a long body takes at most so many times its timeout. */
#define ZN_TIMEOUTS_MAX 10

#define ZN_QUEUED_RECORDS_MAX 1000       /* of the log, which wait for zmqnet_take() */
#define ZN_QUEUED_BYTES_MAX (256u << 20) /* of messages that wait there */
#define ZN_QUEUED_MESSAGE_BYTES 1024     /* how much each of them counts beside its body */

#define ZN_FILES_MAX 65536 /* descriptors that `serve` asks for; half of them are for clients */

/* The transport. */
#define ZN_CLIENTS_MAX 16384      /* connections with a valid message */
#define ZN_UNAUTHENTICATED_MAX 1024     /* connections without a valid message yet */
#define ZN_UNAUTHENTICATED_CURVE_MAX 128       /* the same where keys are required: a handshake costs more */
#define ZN_REPLICA_CONNS_MAX 1024 /* connections of replicas, tries included */
/* All clients and strangers together: unfinished messages, unread answers, envelopes. Above this
 * limit every connection keeps a small share, and the largest user of memory is closed. */
#define ZN_CLIENT_BYTES_MAX (256u << 20)
#define ZN_CLIENT_QUOTA_BYTES (64u << 10)
/* Longer bodies let other messages pass on their way between replicas, and travel in parts. */
#define ZN_LONG_BYTES (16u << 10)
#define ZN_CHUNK_BYTES_MIN (16u << 10)
#define ZN_CHUNK_BYTES_MAX (256u << 10)
#define ZN_QUEUEING_DELAY_US (5 * ZN_MS)         /* in buffers of the line, which parts may cause */
#define ZN_CHUNK_INTERVAL_US (100 * ZN_MS)         /* without a part, while short messages fill the line */
#define ZN_UNSENT_BYTES_MAX (256u << 20) /* for a replica, which is never owed so much */
#define ZN_UNREAD_BYTES_MAX (1u << 20)   /* unsent answers of a client that does not read */
#define ZN_HANDSHAKE_US (5 * ZN_SECOND)  /* greeting and handshake of an accepted connection */
#define ZN_CONN_LINGER_US ZN_SECOND       /* for the last answer, or of silence after a refusal */
#define ZN_SMALL_SEGMENT_BYTES 1200   /* of TCP, where large packets are lost: fits any IPv6 path */
#define ZN_SMALL_PATHS_MAX 64         /* such paths that are remembered */
#define ZN_CONNECT_US (2 * ZN_SECOND) /* for TCP, and again for the handshake, when dialling */
#define ZN_STALL_US (100 * ZN_MS)     /* a timer later than this: the machine stood still */
#define ZN_NEXT_ADDRESS_US (250 * ZN_MS) /* before the next address of a name is tried as well */
#define ZN_LOOKUP_US (5 * ZN_SECOND)     /* for the name of a peer */
#define ZN_BACKOFF_FIRST_US (50 * ZN_MS) /* between rounds of dialling; doubles up to the last */
#define ZN_BACKOFF_LAST_US (2 * ZN_SECOND)
#define ZN_STARVED_US (50 * ZN_MS)       /* without descriptors or memory, before the next try */
#define ZN_ACCEPTS_MAX 64                /* connections accepted in one turn */
#define ZN_READ_BYTES (256u << 10)       /* read from a replica's connection in one turn */
#define ZN_READ_CLIENT_BYTES (64u << 10) /* the same for all others, or what takes ZN_QUANTUM_US */
#define ZN_QUANTUM_BYTES_MIN 1024u
#define ZN_QUANTUM_US 250ull                /* of an owner, before the next owner's turn */
#define ZN_CONTENDED_DIVISOR 16u              /* parts of a piece while others speak too */
#define ZN_CONTENDED_US (100 * ZN_MS)        /* after the last word of another owner */
#define ZN_TURN_CLIENTS_US (1 * ZN_MS)    /* for all clients in one turn */
#define ZN_EXPECTED_MAX 16                /* reads of a client in a row without asking epoll */
#define ZN_OUTPUT_BUFFER_BYTES (4u << 10) /* of short messages that leave together */
#define ZN_SEALED_BYTES (64u << 10)       /* encrypted bytes leave before the end of the turn */
#define ZN_ENVELOPES_BYTES (16u << 10)    /* envelopes of one connection, kept for answers */

/* The loop. */
#define ZN_CHANNELS_MAX 64 /* open ones, beside channel 0 */
/* A replica that ends keeps its connections this long, so that the peers read the last message. */
#define ZN_LINGER_US (50 * ZN_MS)
#define ZN_COMMANDS_MAX 8192 /* calls of other threads, waiting for the loop */
#define ZN_COMMAND_BYTES_MAX (256u << 20)
#define ZN_TURN_COMMANDS_US (5 * ZN_MS) /* spent on commands in one turn */

/* The ordered log: members; and other replicas that core has heard of beside them, so that a set of both is one word. */
#define ZN_RAFT_PEERS_MAX 64
#define ZN_RAFT_MEMBERS_MAX (ZN_RAFT_PEERS_MAX - 8)
/* The newest entries in memory; one message, or one write to the disk. */
#define ZN_RAFT_LOG_ENTRIES_MAX 262144
#define ZN_RAFT_LOG_BYTES_MAX (256u << 20)
#define ZN_RAFT_MESSAGE_ENTRIES_MAX 1024
#define ZN_RAFT_MESSAGE_BYTES_MAX (256u << 10) /* a single entry may be longer */
#define ZN_RAFT_LOGS_MAX 64                    /* of a node */
#define ZN_RAFT_HEARTBEAT_US (100 * ZN_MS)
/* A follower that hears no leader begins an election after this time and four round trips, at most after twice as long. */
#define ZN_RAFT_ELECTION_US ZN_SECOND
/* How long a leader may answer reads alone. A new leader waits for an election time-out before it commits, so one clock
 * may run four times as fast as another. */
#define ZN_RAFT_LEASE_US (ZN_RAFT_ELECTION_US / 4)
#define ZN_RAFT_STAGGER_US (50 * ZN_MS) /* and two round trips, for each candidate after a leader */
#define ZN_RAFT_APPENDS_MAX (8192 + ZN_SERVED_MAX) /* open ones: of the program, and of clients */
#define ZN_RAFT_CLIENT_BYTES_MAX (64u << 20)       /* of open appends of clients */
#define ZN_RAFT_CLIENT_APPEND_BYTES (8u << 10)     /* how much the shortest one counts */
#define ZN_RAFT_ANSWERS_MAX 65536                  /* kept for repeats */
#define ZN_RAFT_ANSWER_BYTES_MAX (64u << 20)
#define ZN_RAFT_CHECKSUMS_KEPT 65536          /* entries after which states can be compared */
#define ZN_DIFF_ENTRY_BYTES 1024         /* bytes that `zmqnet diff` shows of an entry */
#define ZN_DIFF_REPLY_BYTES 256          /* and of a reply */
#define ZN_RAFT_FORWARD_RETRY_US ZN_SECOND       /* before a command goes to the leader again */
#define ZN_RAFT_RETRY_US ZN_SECOND       /* after the disk has failed */
#define ZN_RAFT_REPORT_US (200 * ZN_MS)  /* between the reports of a leader about all replicas */
#define ZN_RAFT_SYNCS_KEPT 1000          /* whose durations are known */
#define ZN_RAFT_BACKUP_IDLE_US (30 * ZN_SECOND) /* between two parts of a backup, before it is given up */

/* Segments of one WAL. If no snapshot comes for so long, appends wait as on a full disk. */
#define ZN_WAL_SEGMENTS_MAX 65536
/* Between notes in the manifest of how far the WAL reaches. */
#define ZN_CHECKPOINT_US (5 * ZN_SECOND)
/* Between the steps of a node's scrubbers. */
#define ZN_SCRUB_STEP_US (200 * ZN_MS)
/* Between two passes over a data directory. */
#define ZN_SCRUB_PAUSE_US (10 * ZN_SECOND)
/* Failed reads, a second apart, after which a file counts as staying unreadable. */
#define ZN_UNREADABLE_TRIES 5

/* The command. */
#define ZN_SPOOL_MAX (1u << 20)         /* output waiting for a slow reader */
#define ZN_PRINTED_MAX (4u << 10)       /* bytes of a body in a line for people */
#define ZN_PRINTED_JSON_MAX (64u << 10) /* the same for programs */

/* HTTP, of `zmqnet serve --http`. */
#define ZN_HTTP_CONNECTIONS_MAX 256
#define ZN_HTTP_HEAD_BYTES (32u << 10) /* of one request, and of what is buffered of its answer */
#define ZN_HTTP_ARGUMENTS_MAX 16
#define ZN_HTTP_BODIES_MAX (64u << 20)   /* bodies of all requests that are open at once */
#define ZN_HTTP_HEAD_US (10 * ZN_SECOND) /* for the wait for a request, and its head */
#define ZN_HTTP_STEP_US (60 * ZN_SECOND) /* for the body of a request; again for its answer */
#define ZN_HTTP_EVENTS_MAX 100           /* events that a new reader of /events gets first */
#define ZN_HTTP_NUMBERS_MAX 64           /* of the program */

/* The load of `zmqnet bench`. */
#define ZN_BENCH_CLIENTS_MAX 1000
#define ZN_BENCH_INFLIGHT_MAX 1024      /* per client */
#define ZN_BENCH_BYTES_MAX (256u << 20) /* bodies of all open messages */
#define ZN_BENCH_RATE_MAX 10000000      /* messages per second */

static_assert(ZN_REPLICAS_MAX <= 256, "the index of a replica is a uint8_t in lists");
static_assert(ZN_SERVED_MAX >= 2 * ZN_CALLS_MAX, "every open call may serve a request");
static_assert(ZN_ORIGINS_MAX >= ZN_SERVED_MAX, "each served request has an origin");
static_assert(ZN_ORIGIN_KEEP_US > 300 * ZN_SECOND, "longer than the longest request");
static_assert(ZN_QUEUE_MESSAGES_MAX + ZN_INFLIGHT_MESSAGES_MAX < ZN_CALLS_MAX,
              "one stuck peer does not fill the request table");
static_assert(ZN_MESSAGE_HEAD_MAX > 2 * ZN_REPLICAS_MAX + 3 * ZN_NAME_MAX + 192, "head");
static_assert(ZN_DELIVERY_HEAD_MAX > ZN_NAME_MAX + 32, "delivery");
static_assert(ZN_STEPS_MAX > ZN_REPLICAS_MAX, "an outcome at each replica, and the receipt");
static_assert(ZN_FILES_MAX > 2 * ZN_CLIENTS_MAX, "half of them are for clients");
static_assert(ZN_BENCH_INFLIGHT_MAX <= ZN_INFLIGHT_MESSAGES_MAX, "an open message has been sent");

#endif
