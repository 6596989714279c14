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

/* ---- Configuration ---- */

/* The `size` of a caller's struct. A larger one was not initialised. */
#define ZN_STRUCT_BYTES_MAX 4096
/* Replicas in a peers file. */
#define ZN_REPLICAS_MAX 256
/* The name of a replica or client. */
#define ZN_NAME_MAX 64
/* A host name (RFC 1035). */
#define ZN_HOST_MAX 253
/* The peers file. */
#define ZN_PEERS_FILE_MAX (1u << 20)
/* Clients with a key of their own in the peers file. */
#define ZN_KEYED_CLIENTS_MAX 256
/* Revoked keys that a replica remembers: all those of one peers file. */
#define ZN_REVOKED_KEYS_MAX (2 * (ZN_REPLICAS_MAX + ZN_KEYED_CLIENTS_MAX))

/* ---- Messages ---- */

/* The largest `message_max` of a replica. */
#define ZN_MESSAGE_MAX_MAX (1u << 30)
/* A body from or to a client. */
#define ZN_CLIENT_MESSAGE_MAX_MAX (64u << 20)
/* "tcp://[" host "]:65535" */
#define ZN_ENDPOINT_MAX (ZN_HOST_MAX + 15)
/* Names with commas between them, in a status. */
#define ZN_NAME_LIST_MAX 255
/* Counters in a status. */
#define ZN_STATUS_COUNTERS_MAX 256
/* Trace steps in a status. */
#define ZN_STEPS_MAX 512
/* Fields decoded of one message, nested messages included. */
#define ZN_MESSAGE_FIELDS_MAX 98304
/* A message without its bodies: numbers, two names, the connections of a replica, a text. */
#define ZN_MESSAGE_HEAD_MAX 1024
/* A delivery without its reply. */
#define ZN_DELIVERY_HEAD_MAX 128
/* What the encoding may add to the bodies of a message. */
#define ZN_BODY_OVERHEAD (ZN_MESSAGE_HEAD_MAX + ZN_REPLICAS_MAX * ZN_DELIVERY_HEAD_MAX)
/* A ZeroMQ envelope. */
#define ZN_ENVELOPE_FRAMES_MAX 8
#define ZN_ENVELOPE_BYTES_MAX 512

/* ---- Tables of the mesh ---- */

/* Open calls, and receipts kept for retries. */
#define ZN_CALLS_MAX 8192
/* Their bodies and replies; or twice the longest message, if that is more. */
#define ZN_CALL_BYTES_MAX (256u << 20)
/* The dedup table: requests being served, and cached replies. */
#define ZN_SERVED_MAX 16384
#define ZN_SERVED_BYTES_MAX (64u << 20)
/* Callers that the dedup table remembers. */
#define ZN_ORIGINS_MAX 65536
/* Steps kept for `zmqnet trace`: 2.5 MiB. */
#define ZN_TRACE_MAX 65536
/* Slots scanned, oldest first, for one to reuse. */
#define ZN_SEARCH_MAX 64
/* The send queue of a peer. It always admits the longest message. */
#define ZN_QUEUE_MESSAGES_MAX 2048
#define ZN_QUEUE_BYTES_MAX (64u << 20)
/* A call that needs a peer waits beyond these limits, unless the peer has answered nothing for so
 * long. */
#define ZN_STALLED_US ZN_SECOND
/* The in-flight limit per peer. Near peers get a quarter. */
#define ZN_INFLIGHT_MESSAGES_MAX 6000
/* Each ZN_FAR_US of round trip allows ZN_FAR_MESSAGES more in flight. */
#define ZN_FAR_US (10 * ZN_MS)
#define ZN_FAR_MESSAGES 1000
/* Sent to one peer before the next one's turn. */
#define ZN_FLUSH_BYTES_MAX (256u << 10)

/* ---- Failure detection and timeouts ---- */

/* The ping interval. */
#define ZN_PING_US (500 * ZN_MS)
/* Of all replicas of an idle mesh together. */
#define ZN_IDLE_PINGS_PER_SECOND 200
/* In a large mesh, each replica pings ZN_WATCHED peers every ZN_WATCH_US. */
#define ZN_WATCHED 2
#define ZN_WATCH_US ZN_SECOND
/* From the first unanswered ping until a peer is suspect, and until it is down. */
#define ZN_SUSPECT_US (1 * ZN_SECOND)
#define ZN_DOWN_US (2 * ZN_SECOND)
/* For this long, a client tries a replica that has failed it only after all others. */
#define ZN_AVOID_US ZN_SECOND
/* A reachability report expires this long after two more were due. */
#define ZN_REACH_US (4 * ZN_SECOND)
/* How long a replica waits for peers and clients to acknowledge its shutdown. */
#define ZN_SHUTDOWN_ACK_US ZN_SECOND
/* How long the dedup table remembers an idle caller. */
#define ZN_ORIGIN_KEEP_US (330 * ZN_SECOND)
/* Log lines per second about deliveries that were not acked. */
#define ZN_FAILED_NOTIFICATIONS 10
/* A failed broadcast waits this long, plus a round trip, for replies in flight. */
#define ZN_STRAGGLER_WAIT_US (20 * ZN_MS)
/* The longest back-off between the attempts of a call. */
#define ZN_RETRY_BACKOFF_MAX_US (ZN_SECOND)
/* A call with a long body takes at most this multiple of its timeout. */
#define ZN_TIMEOUTS_MAX 10

/* ---- The queues of zmqnet_take() ---- */

/* Queued log lines. */
#define ZN_QUEUED_LOG_LINES_MAX 1000
/* Queued messages. */
#define ZN_QUEUED_BYTES_MAX (256u << 20)
/* What each is charged beside its body. */
#define ZN_QUEUED_MESSAGE_BYTES 1024

/* ---- Transport ---- */

/* Descriptors that `serve` asks for; half of them are for clients. */
#define ZN_FILES_MAX 65536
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
#define ZN_LONG_BYTES (16u << 10)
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

/* ---- Event loop ---- */

/* Open channels, beside channel 0. */
#define ZN_CHANNELS_MAX 64
/* At shutdown, connections stay open this long, so that the peers read the last message. */
#define ZN_LINGER_US (50 * ZN_MS)
/* Calls of other threads that wait for the loop. */
#define ZN_COMMANDS_MAX 8192
#define ZN_COMMAND_BYTES_MAX (256u << 20)
/* Spent on commands in one turn. */
#define ZN_TURN_COMMANDS_US (5 * ZN_MS)
/* A node is idle during such a period if it handles fewer bytes than these. */
#define ZN_IDLE_PERIOD_US (3 * ZN_SECOND)
#define ZN_IDLE_BYTES (6u << 20)
/* Handled while it was not idle: enough to trim the heap for. */
#define ZN_BURST_BYTES (32u << 20)
/* What the logs of an idle node keep in memory together: applied entries; buffers for the WAL. */
#define ZN_IDLE_LOG_BYTES (16u << 20)
#define ZN_IDLE_WAL_BUFFER_BYTES (1u << 20)

/* ---- Replicated log ---- */

/* Members, and other replicas that Raft tracks: a set of them is one word. */
#define ZN_RAFT_PEERS_MAX 64
/* Members of a configuration. */
#define ZN_RAFT_MEMBERS_MAX (ZN_RAFT_PEERS_MAX - 8)
/* The tail of the log that is kept in memory. */
#define ZN_RAFT_LOG_ENTRIES_MAX 262144
#define ZN_RAFT_LOG_BYTES_MAX (256u << 20)
/* The body of one entry. A transactional log needs more than ZMQNET_ENTRY_MAX, for the key and the
 * headers beside a value or a reply of that length. */
#define ZN_RAFT_ENTRY_BYTES_MAX ((1u << 20) + (8u << 10))
/* One AppendEntries. A single entry may be longer. */
#define ZN_RAFT_MESSAGE_ENTRIES_MAX 1024
#define ZN_RAFT_MESSAGE_BYTES_MAX (256u << 10)
/* Commands share blocks of memory, unless their body is longer. One of them can keep its whole
 * block allocated, so blocks are small. */
#define ZN_RAFT_BLOCK_BYTES_MAX 4096
#define ZN_RAFT_SHARED_BODY_BYTES_MAX 1024
/* Chunks of a leader's snapshot that wait for the disk: twice what a correct leader sends ahead. */
#define ZN_RAFT_UNWRITTEN_CHUNKS_MAX 64
/* Those of all groups of a node. Beyond this, each group may have only one such chunk. */
#define ZN_UNWRITTEN_BYTES_MAX (128u << 20)
/* An index in a file. No log gets so far, and sums of indexes do not overflow. */
#define ZN_RAFT_INDEX_MAX (UINT64_C(1) << 62)
/* The index of a backup or of a leader's snapshot, which has to leave the log room to grow. */
#define ZN_RAFT_START_INDEX_MAX (ZN_RAFT_INDEX_MAX / 2)
/* A term in a file. Unlike zn_raft_term_max() it is fixed: no clock makes a file corrupt. */
#define ZN_RAFT_TERM_MAX (UINT64_C(1) << 48)
/* A replica's own member id in a file. The next one is higher, and must not overflow. */
#define ZN_RAFT_MEMBER_ID_MAX (UINT64_MAX - (1u << 24))
/* Logs of one node. A sharded log counts as one. */
#define ZN_RAFT_LOGS_MAX 64
/* Shards of all its sharded logs. */
#define ZN_SHARDS_MAX 1024
/* Raft groups of one node. */
#define ZN_GROUPS_MAX (ZN_RAFT_LOGS_MAX + ZN_SHARDS_MAX)
/* Events of a log that wait for `on_event`. All shards may fail, and recover, at the same time. */
#define ZN_RAFT_EVENTS_MAX (2 * ZN_SHARDS_MAX)
/* The threads of a pool that are not blocked; one is, if its job has taken so long. */
#define ZN_POOL_THREADS 4
#define ZN_POOL_BLOCKED_US (10 * ZN_MS)
/* How long a single thread of a pool works on a batch of jobs before the other threads help. */
#define ZN_POOL_HELP_US ZN_MS
/* While a group only replicates and applies entries, it does its housekeeping at this interval. */
#define ZN_HOUSEKEEPING_US (50 * ZN_MS)
/* The longest message of a group that shares a bundle with the messages of other groups. */
#define ZN_BUNDLED_BYTES_MAX (4u << 10)
/* Threads for the files of shards, blocked or not. */
#define ZN_FILE_THREADS_MAX 16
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
/* The status names a clock, or the time of a log, that is further off than this. */
#define ZN_RAFT_CLOCK_SKEW_US (5 * ZN_SECOND)
/* Pending appends, of the program and of clients. */
#define ZN_RAFT_APPENDS_MAX (8192 + ZN_SERVED_MAX)
/* Pending appends of clients. */
#define ZN_RAFT_CLIENT_BYTES_MAX (64u << 20)
/* The least that one of them is charged. */
#define ZN_RAFT_CLIENT_APPEND_BYTES (8u << 10)
/* Unanswered queries of clients, each charged as an append. They may wait for an append, so they
 * get only half of what they share with appends: the limit above, and the table of calls. */
#define ZN_QUERY_BYTES_MAX (32u << 20)
/* Blocking queries that a log holds, and that a node has open; and their bodies. Each is charged
 * at least its part of the bytes. */
#define ZN_HELD_QUERIES_MAX 32768
#define ZN_HELD_BYTES_MAX (128u << 20)
/* A blocking query that has no other replica to go to fails when it was turned away for so long. */
#define ZN_UNHELD_US (3 * ZN_SECOND)
/* After this long, a run of the applier leaves further blocking queries to the next one. */
#define ZN_WATCH_SLICE_US ZN_MS
/* Their reruns get one part in so many of its time, and can save up for a burst. */
#define ZN_RERUN_SHARE 8
#define ZN_RERUN_BURST_US (25 * ZN_MS)
/* The entries of such an interval share a rerun. */
#define ZN_RERUN_INTERVAL_US (10 * ZN_MS)
/* The calls of clients also fit beside a program that has taken all of ZN_RAFT_APPENDS_MAX. */
#define ZN_RAFT_CALLS_MAX                                                                          \
    (ZN_RAFT_APPENDS_MAX + ZN_RAFT_CLIENT_BYTES_MAX / ZN_RAFT_CLIENT_APPEND_BYTES)
/* Appends of a client that share a message: a set of them is one word. */
#define ZN_BATCH_APPENDS_MAX 64
/* Their bodies. With the rest of the request, that is no long message. */
#define ZN_BATCH_BYTES_MAX (15u << 10)
/* Their results leave the replica as soon as there are so many. */
#define ZN_BATCH_RESULT_BYTES (64u << 10)
/* The newest commands for the loop, among which an append looks for a batch to join. */
#define ZN_JOIN_SEARCH_MAX 16
/* How long zn_node_run_later() waits. So long may a result of a batch wait for the next ones. */
#define ZN_TASK_DELAY_US (2 * ZN_MS)
/* Owners that take turns in one queue. Further ones share the turn of another. */
#define ZN_FAIR_OWNERS_MAX 1024
/* Calls that a replica without a state has open at the members, and their bodies: so many queries,
 * and so many others. */
#define ZN_FORWARDED_MAX 1400
#define ZN_FORWARDED_BYTES_MAX (32u << 20)
/* A scan of all waiting calls takes time, so what falls due this close together shares one. */
#define ZN_CALLS_SCAN_US (2 * ZN_MS)
/* Writes to different WALs at a time. Meanwhile the other logs gather more entries for theirs. */
#define ZN_RING_WRITES_MAX 8
/* Replies that client sessions cache for retries. */
#define ZN_RAFT_ANSWERS_MAX 65536
#define ZN_RAFT_ANSWER_BYTES_MAX (64u << 20)
/* Ranges of confirmed sequence numbers that a client session remembers, and so does its caller. */
#define ZN_RANGES_MAX 8
/* Checksums of recent entries, for finding a divergence. */
#define ZN_RAFT_CHECKSUMS_KEPT 65536
/* Checksums in a WAL record, and in memory for the check of a replay. Beyond these, entries share
 * one, and a mismatch names them together. */
#define ZN_RECORD_CHECKSUMS_MAX 256
#define ZN_REPLAY_CHECKSUMS_MAX (1u << 17)
/* What `zmqnet diff` shows of an entry, and of its reply. */
#define ZN_DIFF_ENTRY_BYTES 1024
#define ZN_DIFF_REPLY_BYTES 256
/* The bodies of a node's pending appends; and the least that an append or a read is charged. */
#define ZN_RAFT_APPEND_BYTES_MAX (256u << 20)
#define ZN_RAFT_CALL_BYTES_MIN 256u
/* Commands that the leader remembers until they are applied; and those that wait for room. */
#define ZN_ADMISSION_ITEMS_MAX 32768
/* The bodies of those that wait. */
#define ZN_ADMISSION_BYTES_MAX (256u << 20)
/* Replicas through which one of them waits. A further one is refused, and tries again. */
#define ZN_ADMISSION_PROPOSERS_MAX 4
/* How much work for `apply` and the disk the leader lets into its log. */
#define ZN_ADMISSION_BACKLOG_US (250 * ZN_MS)
/* The entries of a burst that it lets in before it has seen their pace. */
#define ZN_ADMISSION_WINDOW_MIN 64
/* Silence before proposals go to the leader again; it doubles up to the second. */
#define ZN_PROPOSE_SILENCE_US ZN_SECOND
#define ZN_PROPOSE_SILENCE_MAX_US (8 * ZN_SECOND)
/* After this long, the applier lets the loop see what else has become due. */
#define ZN_APPLIER_SLICE_US (5 * ZN_MS)
/* A run of the applier is batched if it has so many entries, and recent ones took at most so long
 * each. With fewer its timer would not pay; slower ones should overlap with replication. */
#define ZN_APPLIER_BATCH_ENTRIES_MIN 8
#define ZN_APPLIER_BATCH_ENTRY_NS_MAX 5000
/* The longest time slice of a round of transactions. The shortest is ZN_APPLIER_SLICE_US. */
#define ZN_ROUND_SLICE_MAX_US (50 * ZN_MS)
/* The requests of one round of transactions. */
#define ZN_ROUND_REQUESTS_MAX 8192
/* A round whose entries are this long begins no further request. */
#define ZN_ROUND_BYTES (4u << 20)
/* The writes in one entry of a large transaction, and how many such entries may be uncommitted. */
#define ZN_STAGED_ENTRY_BYTES (1u << 20)
#define ZN_STAGED_IN_FLIGHT_MAX 8
/* What a record counts for beside its key and its value: its header, the allocator's header, and
 * its share of the tree's nodes. */
#define ZN_RECORD_OVERHEAD_BYTES 64
/* By default, records may take this fraction of the memory. A transaction that rewrites all of
 * them needs four times that at the leader. The rest is for the log and for the program. */
#define ZN_RECORDS_MEMORY_DIVISOR 5
/* `status` warns when the record store has reached this share of its limit. */
#define ZN_RECORDS_WARNING_PERCENT 80
/* The ranges of keys that a blocking query remembers, a power of two; and the bytes of each
 * bound. */
#define ZN_READ_SET_RANGES_MAX 32
#define ZN_READ_SET_KEY_BYTES 62
/* A callback that has run this long is stuck, and its replica impaired. `execute` must also have
 * outlasted its caller. */
#define ZN_CALLBACK_STUCK_US (2 * ZN_SECOND)
/* The same for `save`, which holds up nobody, and is only reported. */
#define ZN_SNAPSHOT_SLOW_US (20 * ZN_SECOND)
/* A snapshot is due when it saves so many times what it costs (log/protocols/snapshot_policy.h). */
#define ZN_SNAPSHOT_FACTOR 4
/* The least that it has to save: of the WAL, or of the time of a replay. */
#define ZN_SNAPSHOT_WAL_BYTES (64u << 20)
#define ZN_SNAPSHOT_REPLAY_US (10 * ZN_SECOND)
/* The pause after a failed snapshot: so many times as long as the try, up to the maximum. */
#define ZN_SNAPSHOT_PAUSE_FACTOR 10
#define ZN_SNAPSHOT_PAUSE_MAX_US (600 * ZN_SECOND)
/* The retry delay after a disk error. */
#define ZN_RAFT_RETRY_US ZN_SECOND
/* Between the leader's reports about all replicas. */
#define ZN_RAFT_REPORT_US (200 * ZN_MS)
/* An apply backlog up to this is not reported, and not told apart from none. */
#define ZN_BACKLOG_NOISE_US (100 * ZN_MS)
/* A member is far behind another if its apply backlog is more than so many times as long. */
#define ZN_BACKLOG_FACTOR 4
/* Samples of sync latency. */
#define ZN_RAFT_SYNCS_KEPT 1000
/* Backups that a replica sends at a time, for each log. Further ones wait. */
#define ZN_RAFT_BACKUPS_MAX 16
/* The unapplied entries in a backup without a leader: more than a follower has in memory. */
#define ZN_RAFT_BACKUP_TAIL_BYTES_MAX (768u << 20)
/* Chunks of backups that wait for the disk. */
#define ZN_RAFT_BACKUP_CHUNKS_MAX 16
/* A backup is abandoned if its next chunk is not requested for this long. */
#define ZN_RAFT_BACKUP_IDLE_US (30 * ZN_SECOND)

/* ---- Sharded logs ---- */

/* The name of one. Those of its shards end like ".1023-of-1024". */
#define ZN_SHARDED_NAME_MAX (ZN_NAME_MAX - 13)
/* Members of a shard. */
#define ZN_SHARD_REPLICAS_MAX 7
/* Shards of one log that a replica receives at a time. */
#define ZN_SHARD_JOINS_MAX 16
/* Threads, or child processes, that save shards of a node at a time; and shards that load a
 * snapshot at a time. */
#define ZN_SHARD_SNAPSHOTS_MAX 4
#define ZN_SHARD_LOADS_MAX 64
/* Shards of a node that wait for a fork(), or are saved by a child. Each holds a descriptor. */
#define ZN_FORK_SHARDS_MAX 128
/* How long a shard waits for other shards to share a fork(), or for its turn in the child. */
#define ZN_FORK_PATIENCE_US (250 * ZN_MS)
/* A shard quiesces when it has been idle for so long: longer than a round of checksums. */
#define ZN_QUIESCE_US (2 * ZN_SECOND)
/* It resumes when a peer has been silent for so long, and two round trips. */
#define ZN_RESUME_US (ZN_RAFT_ELECTION_US / 2)
/* Machines that the peers file has dropped, and that a sharded log still needs. */
#define ZN_SHARD_UNLISTED_MAX 32
/* The most that one shard has in place of ZN_RAFT_ANSWERS_MAX, ZN_RAFT_ANSWER_BYTES_MAX and
 * ZN_HELD_QUERIES_MAX. */
#define ZN_SHARD_ANSWERS_MAX 4096
#define ZN_SHARD_ANSWER_BYTES_MAX (4u << 20)
#define ZN_SHARD_HELD_QUERIES_MAX 4096
/* The same for all shards of a log together. A shard gets an equal part of these, if that is less.
 * The client sessions are replicated, so the part depends on the log's number of shards, and not on
 * how many of them a replica holds. */
#define ZN_SHARDS_ANSWERS_MAX (1u << 20)
#define ZN_SHARDS_ANSWER_BYTES_MAX (128u << 20)
#define ZN_SHARDS_HELD_QUERIES_MAX (1u << 20)
/* What a shard has in place of ZN_RAFT_CHECKSUMS_KEPT; and the entries that its replay keeps. */
#define ZN_SHARD_CHECKSUMS_KEPT 8192
#define ZN_SHARD_REPLAY_ENTRIES 1024
/* In place of ZN_SNAPSHOT_WAL_BYTES: its part of the first, but at least the second. */
#define ZN_SHARDS_WAL_BYTES (256u << 20)
#define ZN_SHARD_WAL_BYTES_MIN (1u << 20)

/* ---- Storage ---- */

/* Logs that a data directory keeps, opened or not. */
#define ZN_DATADIR_LOGS_MAX 1400
/* A batch of the WAL that is this long takes the record of no further log. */
#define ZN_WAL_BATCH_BYTES (4u << 20)
/* Records that one job moves out of the WAL, unless one segment has more. */
#define ZN_MOVE_BYTES (64u << 20)
/* Moves, a second apart, that find the subdirectory of a log that does not run missing or corrupt,
 * before it loses its records in the WAL. */
#define ZN_ABANDON_TRIES 60
/* Segments of one WAL. Without compaction for so long, appends wait as on a full disk. */
#define ZN_WAL_SEGMENTS_MAX 65536
/* Entries that are read from the WAL at a time. A segment can have millions. */
#define ZN_WAL_READ_ENTRIES_MAX 65536
/* A record that has waited this long for the disk is reported. */
#define ZN_SLOW_WRITE_US (5 * ZN_SECOND)
/* Old snapshots that compaction has to keep: for followers, backups, `load`, and a full one. */
#define ZN_SNAPSHOTS_IN_USE_MAX (ZN_RAFT_PEERS_MAX + ZN_RAFT_BACKUPS_MAX + 2)
/* Completions of a store that wait: those of one turn, and those that taking them causes. */
#define ZN_LOGSTORE_COMPLETIONS_MAX 16
/* Between checkpoints, which record the end of the WAL in the manifest. */
#define ZN_CHECKPOINT_US (5 * ZN_SECOND)
/* Between the steps of a node's scrubbers. */
#define ZN_SCRUB_STEP_US (200 * ZN_MS)
/* Between the beginnings of two passes over a data directory, unless there is cause for one. */
#define ZN_SCRUB_PERIOD_US (24 * 3600 * ZN_SECOND)
/* Before the first pass, and at least between two; also between two quick checks. */
#define ZN_SCRUB_PAUSE_US (10 * ZN_SECOND)
/* Failed reads, a second apart, after which a file counts as permanently unreadable. */
#define ZN_UNREADABLE_TRIES 5

/* ---- fork() ---- */

/* Descriptors that can be closed on fork: 16 times Linux's default for fs.nr_open. */
#define ZN_FDS_MAX (1 << 24)
/* How long fork() waits for another thread to open or close a file. */
#define ZN_FORK_WAIT_MS 1000

/* ---- Command line ---- */

/* Output that waits for a slow reader. */
#define ZN_SPOOL_MAX (1u << 20)
/* What is printed of a body: as text, and as JSON. */
#define ZN_PRINTED_MAX (4u << 10)
#define ZN_PRINTED_JSON_MAX (64u << 10)

/* ---- HTTP ---- */

/* Open connections. */
#define ZN_HTTP_CONNECTIONS_MAX 256
/* The head of a request, and what is buffered of its response. */
#define ZN_HTTP_HEAD_BYTES (32u << 10)
/* Query arguments of a request. */
#define ZN_HTTP_ARGUMENTS_MAX 16
/* The bodies of all open requests. */
#define ZN_HTTP_BODIES_MAX (64u << 20)
/* For the arrival of a request and its head. */
#define ZN_HTTP_HEAD_US (10 * ZN_SECOND)
/* For the body of a request, and again for its response. */
#define ZN_HTTP_STEP_US (60 * ZN_SECOND)
/* Past events that a new reader of /events gets. */
#define ZN_HTTP_EVENTS_MAX 100
/* Metrics that the program adds. */
#define ZN_HTTP_NUMBERS_MAX 64
#define ZN_HTTP_METRICS_BYTES_MAX (16u << 20)

/* ---- `zmqnet bench` ---- */

/* Concurrent clients. */
#define ZN_BENCH_CLIENTS_MAX 1000
/* Messages in flight per client. */
#define ZN_BENCH_INFLIGHT_MAX 1024
/* The bodies of all messages in flight. */
#define ZN_BENCH_BYTES_MAX (256u << 20)
/* Messages per second. */
#define ZN_BENCH_RATE_MAX 10000000

static_assert(ZN_REPLICAS_MAX <= 256, "the index of a replica is a uint8_t in lists");
static_assert(ZN_SERVED_MAX >= 2 * ZN_CALLS_MAX, "every open call may serve a request");
static_assert(ZN_ORIGINS_MAX >= ZN_SERVED_MAX, "each served request has an origin");
static_assert(ZN_ORIGIN_KEEP_US > 300 * ZN_SECOND, "longer than the longest request");
static_assert(ZN_QUEUE_MESSAGES_MAX + ZN_INFLIGHT_MESSAGES_MAX < ZN_CALLS_MAX,
              "one stuck peer does not fill the request table");
static_assert(2 * ZN_QUERY_BYTES_MAX <= ZN_RAFT_CLIENT_BYTES_MAX &&
                  2 * ZN_QUERY_BYTES_MAX / ZN_RAFT_CLIENT_APPEND_BYTES <= ZN_CALLS_MAX,
              "queries never use up the quota of their owner");
static_assert(ZN_FORWARDED_MAX < ZN_INFLIGHT_MESSAGES_MAX / 4, "none waits in a peer's FIFO queue");
static_assert(ZN_MESSAGE_HEAD_MAX > 2 * ZN_REPLICAS_MAX + 3 * ZN_NAME_MAX + 192, "head");
static_assert(ZN_DELIVERY_HEAD_MAX > ZN_NAME_MAX + 32, "delivery");
static_assert(ZN_STEPS_MAX > ZN_REPLICAS_MAX, "an outcome at each replica, and the receipt");
static_assert(ZN_FILES_MAX > 2 * ZN_CLIENTS_MAX, "half of them are for clients");
static_assert(ZN_BENCH_INFLIGHT_MAX <= ZN_INFLIGHT_MESSAGES_MAX, "an open message has been sent");

/* Logs of which a client remembers a committed index, to save a round trip before an append. */
#define ZN_LOG_HINTS_MAX (2 * ZN_GROUPS_MAX)
/* And for how long. An append with an index older than all client sessions ends as unknown. */
#define ZN_HEARD_INDEX_US (2 * ZN_SECOND)

#endif
