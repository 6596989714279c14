/* SPDX-License-Identifier: MIT */
/*
 * Divergence: do all replicas have the same state? Raft guarantees the same entries; that `apply`
 * is deterministic is up to the program. The rules are ours.
 *
 *                    a member contradicts it
 *     CONSISTENT <---------------------------> DISPUTED
 *        |   ^       all opponents are gone       |
 *        |   +-------------- DIVERGED <-----------+
 *        +----------------------^  a majority contradicts it
 *
 *   1. A replica sums a hash of each entry that it applies, with the reply and the program's
 *      digest. This chain of sums begins anew whenever it gets a state in any other way.
 *   2. Each second it asks every full member for its sum at one index. The oldest index that both
 *      have gives the offset between the two chains. If the offset ever changes, the two have
 *      applied some entry differently, and bisection finds it: a contradiction. So only entries
 *      that both have applied themselves are compared, and a deterministic program raises no alarm.
 *      Nor are replicas compared that run different versions of the program, which may word a reply
 *      differently.
 *   3. It is DIVERGED if a majority of all full members, none of them DIVERGED, agree with each
 *      other and not with it. Chains begin and end at any time, so it asks all members to testify
 *      how they have applied the entry of a contradiction. That also tells the opponent of the
 *      contradiction, if it has restarted too soon to find it.
 *   4. Otherwise it is DISPUTED when a member has contradicted it, and is not DIVERGED after a
 *      while. That ends when each such opponent is DIVERGED; or has left the configuration, as it
 *      does when it gets a new data directory; or has been corrected, see is_withdrawn().
 *   5. Both are durable before anybody hears of them. Both end when the replica gets the state of
 *      another one, or when the operator accepts the difference.
 *   6. A state that is DIVERGED, or that a member contradicts, goes to no other replica. The copy
 *      would testify for it, and could outvote the right one.
 */
#ifndef ZN_CLUSTER_DIVERGENCE_H
#define ZN_CLUSTER_DIVERGENCE_H

#include "base/alarm.h"
#include "cluster/message.h"
#include "cluster/roster.h"

enum zn_divergence_state {
    ZN_DIVERGENCE_CONSISTENT,
    ZN_DIVERGENCE_DISPUTED,
    ZN_DIVERGENCE_DIVERGED,
};

enum zn_alarm_end {
    ZN_ALARM_END_OPPONENTS_GONE,
    ZN_ALARM_END_STATE_REPLACED,
    ZN_ALARM_END_ACCEPTED,
};

/* The sum after each entry of first_index..last_index. */
struct zn_checksum_chain {
    uint64_t id;
    uint64_t first_index, last_index;
    uint64_t sums[ZN_RAFT_CHECKSUMS_KEPT + 1]; /* a ring; an entry's hash takes two sums */
};

/* Of our chain with that of a member. All zero: it has not begun. */
struct zn_chain_comparison {
    bool has_offset;
    uint64_t base_index;   /* the first common one */
    uint64_t offset;       /* our sum minus theirs, at that index */
    uint64_t index;        /* of their latest answer */
    uint64_t drift;        /* how far the offset has changed by then */
    uint64_t recent_drift; /* and how far since the answer before */
    /* The first divergent entry lies in (last_equal, first_divergent]. */
    uint64_t last_equal;
    uint64_t first_divergent;                     /* 0: there is none */
    uint64_t last_equal_sum, first_divergent_sum; /* ours; the ring may drop them */
    uint64_t first_drift;                         /* at first_divergent */
    uint64_t their_first_index;
};

struct zn_divergence_peer {
    struct zn_checksum_sender sender; /* as of its last message */
    uint64_t incarnation;             /* as of its last response */
    struct zn_chain_comparison comparison;
    /* The earliest one. It outlives the comparison, which a restart of either side ends. */
    struct zn_contradiction contradiction;
    uint64_t dispute_us;           /* when that becomes a dispute */
    struct zn_testimony testimony; /* of its last response */

    bool is_request_due;
    bool has_retried; /* to get the offset, in this round */
    uint64_t request_index;
    bool is_response_due; /* as soon as this replica has applied response_index */
    uint64_t response_index;
    struct zn_contradiction question; /* of its last request */
};

struct zn_divergence {
    uint32_t version;      /* of this replica's program; the driver sets it */
    struct zn_alarm alarm; /* as concluded */
    struct zn_alarm saved; /* as the data directory has it, and as others are told */
    enum zn_alarm_end end; /* of the last one */
    struct zn_checksum_chain chain;
    uint64_t round_index;
    struct zn_contradiction question; /* that this round asks about; or all zero */
    int question_slot;                /* whose it is */
    uint64_t next_round_us;
    uint64_t keep_index; /* see zn_divergence_take_keep_index() */
    struct zn_divergence_peer peers[ZN_REPLICAS_MAX];
};

enum zn_divergence_state zn_alarm_state(const struct zn_alarm *alarm);

/* `saved` is from the data directory. zn_divergence_begin_chain() has to follow. */
void zn_divergence_init(struct zn_divergence *divergence, const struct zn_alarm *saved);
/* The slot has a new name. */
void zn_divergence_forget(struct zn_divergence *divergence, int slot);

/* The state machine has been set to `index`, where the running sum is `sum`. A state on disk may
 * have more, up to on_disk_index: those entries are not applied again. chain_id is random. */
void zn_divergence_begin_chain(struct zn_divergence *divergence, uint64_t chain_id, uint64_t index,
                               uint64_t on_disk_index, uint64_t sum);
/* The next entry has been applied. */
void zn_divergence_applied(struct zn_divergence *divergence, uint64_t index, uint64_t sum);

/* Rule 5. What was applied so far is never compared again. */
void zn_divergence_clear(struct zn_divergence *divergence, uint64_t chain_id,
                         enum zn_alarm_end end);

/* Rule 6: whether another replica may get this one's state as of `index`. */
bool zn_divergence_may_share(const struct zn_divergence *divergence, const struct zn_roster *roster,
                             uint64_t index);

/* Whether `alarm` has to be made durable; and after that. */
bool zn_divergence_must_save(const struct zn_divergence *divergence);
void zn_divergence_saved(struct zn_divergence *divergence, const struct zn_alarm *alarm);

void zn_divergence_tick(struct zn_divergence *divergence, const struct zn_roster *roster,
                        uint64_t now_us);
void zn_divergence_receive_request(struct zn_divergence *divergence, const struct zn_roster *roster,
                                   int from, const struct zn_checksum_request *request,
                                   uint64_t now_us);
void zn_divergence_receive_response(struct zn_divergence *divergence,
                                    const struct zn_roster *roster, int from,
                                    const struct zn_checksum_response *response, uint64_t now_us);

/* The next message for this replica; false: none is due. */
bool zn_divergence_next_message(struct zn_divergence *divergence, int to,
                                struct zn_cluster_message *m);
/* An entry that was found to diverge, and that `zmqnet diff` needs after compaction; 0: none. */
uint64_t zn_divergence_take_keep_index(struct zn_divergence *divergence);

#endif
