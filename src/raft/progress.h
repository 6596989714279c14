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
    uint64_t match_index; /* matching and persisted up to here */
    uint64_t next_index;  /* the next entry to send */
    uint64_t sent_commit; /* the commit index as the follower can know it */
    uint64_t acked_round; /* the last heartbeat round that it has answered */
    uint64_t advanced_us; /* when the retransmission timer was last restarted */
    bool paused;          /* until a probe is answered, or the driver has read the WAL */
    bool heartbeat_due;
    bool timeout_now_due;

    /* A round of catching up (4.2.1) replicates all that the log had at its start. */
    struct {
        uint64_t target_index;
        uint64_t start_us;
        uint64_t took_us; /* the previous round, or this one if longer; UINT64_MAX: unknown */
    } catch_up;

    /* In SNAPSHOT: acked_bytes <= sent_bytes <= snapshot.bytes. */
    struct zn_raft_snapshot snapshot;
    uint64_t acked_bytes;
    uint64_t sent_bytes;
    bool is_chunk_dropped; /* the last one, by the driver: zn_raft_first_chunk_dropped() */
};

/* For a new leader or a new member. */
void zn_raft_progress_reset(struct zn_raft_progress *p, enum zn_raft_progress_state state,
                            uint64_t next_index, uint64_t now_us);
void zn_raft_progress_to_probe(struct zn_raft_progress *p, uint64_t next_index);
void zn_raft_progress_to_snapshot(struct zn_raft_progress *p,
                                  const struct zn_raft_snapshot *snapshot, uint64_t now_us);

void zn_raft_progress_ack_entries(struct zn_raft_progress *p, uint64_t match_index,
                                  uint64_t now_us);
void zn_raft_progress_ack_chunks(struct zn_raft_progress *p, uint64_t next_offset, uint64_t now_us);

bool zn_raft_progress_has_in_flight(const struct zn_raft_progress *p);

/* Call with each heartbeat. */
void zn_raft_progress_time_catch_up(struct zn_raft_progress *p, uint64_t last_index,
                                    uint64_t now_us);

#endif
