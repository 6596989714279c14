/* SPDX-License-Identifier: MIT */
/*
 * Quiescence: an idle shard gets no turns and sends no messages. One Heartbeat for each peer covers
 * all shards of a log that its sender leads and has quiesced. The rules are ours; raft/quiesce.c
 * says why only liveness depends on them.
 *
 *   1. A leader quiesces when it has been idle for ZN_QUIESCE_US, and every member that is up has
 *      all entries. It sends them Quiesce, and each that is idle as well follows.
 *   2. A Heartbeat names the shards that it covers. A follower resumes any other one, so a leader
 *      that has stepped down or stopped holds up no election.
 *   3. The response names those that the follower does not have quiesced, and the leader resumes
 *      them. So a lost Quiesce costs no election.
 *   4. Either side resumes all after ZN_RESUME_US of silence, and Raft's timers then run from when
 *      the peer was last heard. So CheckQuorum and elections take as long as ever.
 *   5. A call, a message, a new peers file, or a change of a member's connection resumes a shard.
 */
#ifndef ZN_GROUP_QUIESCENCE_H
#define ZN_GROUP_QUIESCENCE_H

#include "cluster/message.h"
#include "raft/message.h"

struct zmqnet_raft;

/* The state of one shard. */
struct zn_quiescence {
    bool is_quiesced;
    bool is_offered; /* the leader has sent Quiesce since the last turn */
    uint64_t term, last_index;
    uint64_t next_try_us; /* when a leader next tries to quiesce */
};

/* The quiesced shards of a log that are shared with one peer: those that this replica leads, and
 * those in which it follows that peer. */
struct zn_heartbeats {
    struct zn_cover {
        struct zn_bitmap shards;
        uint64_t since_us; /* when `shards` last became non-empty */
        uint64_t heard_us;
        uint64_t unix_us; /* the peer's wall clock at `heard_us`; 0: unknown */
    } leading, following;
};

/* Resumes the group if it is quiesced. Call it before asking anything of the Raft instance. */
void zn_quiescence_resume(struct zmqnet_raft *group);
/* Resumes the group for a call, and keeps it from quiescing for ZN_QUIESCE_US. */
void zn_quiescence_touch(struct zmqnet_raft *group);
/* Whether the message only answers a heartbeat from before quiescing, and so may be dropped. */
bool zn_quiescence_is_echo(const struct zmqnet_raft *group, const struct zn_raft_message *m);
void zn_quiescence_receive(struct zmqnet_raft *group, int from, const struct zn_quiesce *quiesce);

/* Whether nothing at this replica calls for a turn. */
bool zn_quiescence_is_idle(const struct zmqnet_raft *group);
/* At the end of a turn: quiesces the group if rule 1 allows. Returns whether it has. */
bool zn_quiescence_try(struct zmqnet_raft *group);

/* Rules 2 to 4, at the parent of the shards. */
void zn_quiescence_tick(struct zmqnet_raft *parent);
void zn_quiescence_receive_heartbeat(struct zmqnet_raft *parent, int from,
                                     const struct zn_heartbeat *heartbeat);
void zn_quiescence_receive_response(struct zmqnet_raft *parent, int from,
                                    const struct zn_heartbeat_response *response);

#endif
