/* SPDX-License-Identifier: MIT */
/* A leader's view of one follower: nextIndex and matchIndex (3.5), and flow control (10.2.2). */
#ifndef ZN_RAFT_PROGRESS_H
#define ZN_RAFT_PROGRESS_H

#include "raft/raft.h"

/* The window: this many full messages of entries or chunks may be in flight to a follower. */
#define ZN_RAFT_WINDOW_MESSAGES 32

/*
 * PROBE     -> REPLICATE  the follower accepts an AppendEntries
 * REPLICATE -> PROBE      it rejects one, or messages may have been lost
 * any       -> SNAPSHOT   it needs entries that were compacted
 * SNAPSHOT  -> REPLICATE  it acknowledges the snapshot's last index
 */
enum zn_raft_progress_state {
    ZN_RAFT_PROGRESS_PROBE,     /* one AppendEntries at a time, to find where the logs match */
    ZN_RAFT_PROGRESS_REPLICATE, /* pipelined, up to the window */
    ZN_RAFT_PROGRESS_SNAPSHOT,  /* InstallSnapshot */
};

/* match_index < next_index. In REPLICATE the entries between them are the ones in flight. */
struct zn_raft_progress {
    enum zn_raft_progress_state state;
    uint64_t match_index; /* the follower's log matches and is persisted up to here */
    uint64_t next_index;  /* the next entry to send */
    uint64_t sent_commit; /* the highest commit index that the follower can have learned */
    uint64_t acked_round; /* the last heartbeat round that the follower has answered */
    uint64_t advanced_us; /* when the retransmission timer was last restarted */
    /* Sending is paused until a probe is answered, or until the driver has read the WAL. */
    bool paused;
    bool heartbeat_due;
    bool timeout_now_due;

    /* One round of catching up (4.2.1) replicates all entries that the log contained when the round
     * started. */
    struct {
        uint64_t target_index;
        uint64_t start_us;
        /* The duration of the previous round, or of the current round if that is longer. UINT64_MAX
         * means unknown. */
        uint64_t took_us;
    } catch_up;

    /* In SNAPSHOT: acked_bytes <= sent_bytes <= snapshot.bytes. */
    struct zn_raft_snapshot snapshot;
    uint64_t acked_bytes;
    uint64_t sent_bytes;
    /* The driver did not send the first chunk of the snapshot, and is taking a new snapshot. See
     * zn_raft_first_chunk_dropped(). */
    bool is_chunk_dropped;
};

/* Resets the progress. Call it when this replica becomes the leader, or when a member is added. */
void zn_raft_progress_reset(struct zn_raft_progress *p, enum zn_raft_progress_state state,
                            uint64_t next_index, uint64_t now_us);
void zn_raft_progress_to_probe(struct zn_raft_progress *p, uint64_t next_index);
void zn_raft_progress_to_snapshot(struct zn_raft_progress *p,
                                  const struct zn_raft_snapshot *snapshot, uint64_t now_us);

void zn_raft_progress_ack_entries(struct zn_raft_progress *p, uint64_t match_index,
                                  uint64_t now_us);
void zn_raft_progress_ack_chunks(struct zn_raft_progress *p, uint64_t next_offset, uint64_t now_us);

bool zn_raft_progress_has_in_flight(const struct zn_raft_progress *p);

/* Updates the timing of the catch-up rounds. Call it with each heartbeat. */
void zn_raft_progress_time_catch_up(struct zn_raft_progress *p, uint64_t last_index,
                                    uint64_t now_us);

#endif
