/* SPDX-License-Identifier: MIT */
/*
 * Divergence: do all replicas have the same state? Raft guarantees the same entries; that `apply`
 * is deterministic is up to the program. The rules are ours.
 *
 *                    a member contradicts it
 *     CONSISTENT <---------------------------> DISPUTED
 *        |   ^    all disagreeing peers are gone    |
 *        |   +-------------- DIVERGED <-----------+
 *        +----------------------^  a majority contradicts it
 *
 *   1. A replica sums a checksum of each entry that it applies, with the reply and the program's
 *      digest (chain.h).
 *   2. Each second it asks every full member for its sum at one index. The oldest index that both
 *      have gives the offset between the two chains. If the offset ever changes, the two have
 *      applied some entry differently, and bisection finds it: a mismatch. So only entries
 *      that both have applied themselves are compared, and a deterministic program raises no alarm.
 *      Of entries that two versions of the program have applied, only the codes are compared.
 *   3. It is DIVERGED if a majority of all full members, none of them DIVERGED, agree with each
 *      other and not with it. Chains begin and end at any time, so it asks all members for their
 *      checksum of the contradicted entry (their checksum report). That also informs the member
 *      that contradicts it (the disagreeing peer), which may have restarted too soon to notice. A
 *      mismatch between versions marks nobody: the majority only shows how far the upgrade is.
 *   4. Otherwise a replica is DISPUTED when it has a disagreeing peer that is still not DIVERGED
 *      after a while. That ends when each such disagreeing peer is DIVERGED; or has left the
 *      configuration, as it does when it gets a new data directory; or has been corrected, see
 *      is_withdrawn().
 *   5. DIVERGED and DISPUTED (the alarm) are durable before they are reported. Both end when the
 *      replica gets the state of another one, or when the operator accepts the difference.
 *   6. A state that is DIVERGED, or that a member contradicts, goes to no other replica. The copy
 *      would testify for it, and could outvote the right one.
 *   7. A replica is silent until its replay is checked (replay_check.h). If the replay contradicts
 *      the checksums in its WAL (its record), it is CONTRADICTED, which overrides the other states,
 *      and rules 5 and 6 hold as well. It goes on comparing, but no verdict follows, neither here
 *      nor elsewhere; with one exception. A replica that was down or behind has no record. It
 *      becomes DIVERGED if it has the same results that one member's record contradicts. Any other
 *      replica becomes DIVERGED if the records of a majority contradict its results.
 *   8. A fix or a rollback ends any of these states: a replay from before the entry that has
 *      changed its result, and with which a majority agrees. The new results then replace the
 *      record. A CONTRADICTED member counts only if its record was under an alarm; or else a
 *      changed program that is started everywhere would confirm itself. And codes change only to
 *      those of a member that is not CONTRADICTED: an alarm about one reply must not let all
 *      replicas undo a refusal.
 */
#ifndef ZN_LOG_PROTOCOLS_DIVERGENCE_H
#define ZN_LOG_PROTOCOLS_DIVERGENCE_H

#include "base/limits.h"
#include "disk/files/alarm.h"
#include "log/protocols/comparison.h"
#include "log/protocols/replay_check.h"
#include "log/protocols/roster.h"

enum zn_divergence_state {
    ZN_DIVERGENCE_CONSISTENT,
    ZN_DIVERGENCE_DISPUTED,
    ZN_DIVERGENCE_DIVERGED,
    ZN_DIVERGENCE_CONTRADICTED,
};

enum zn_alarm_end {
    ZN_ALARM_END_PEERS_GONE,
    ZN_ALARM_END_STATE_REPLACED,
    ZN_ALARM_END_ACCEPTED,
    ZN_ALARM_END_CORRECTED,
};

struct zn_divergence_peer {
    struct zn_checksum_sender sender; /* as of its last message */
    uint64_t incarnation;             /* as of its last response */
    struct zn_chain_comparison comparison;
    /* The earliest mismatch with this peer. It outlives the comparison, which a restart of
     * either side ends. */
    struct zn_mismatch mismatch;
    uint64_t dispute_us;                       /* when the mismatch becomes a dispute */
    struct zn_checksum_report checksum_report; /* of its last response */

    bool is_request_due;
    bool has_retried; /* the request for the offset was already repeated in this round */
    uint64_t request_index;
    bool is_response_due; /* as soon as this replica has applied response_index */
    uint64_t response_index;
    struct zn_mismatch question; /* of its last request */
};

/* Rule 8: the mismatches in the alarm at startup (`before`), and the checksums that this
 * process gets when it replays their entries (`sums`). */
struct zn_recheck {
    uint32_t n;
    struct zn_mismatch before[ZN_RAFT_MEMBERS_MAX];
    uint64_t sums[ZN_RAFT_MEMBERS_MAX];
    uint64_t first_index, last_index; /* the range that spans all of `before` */
    bool has_changed_code;            /* the replay changed a recorded code */
    bool is_over;
};

struct zn_divergence {
    struct zn_alarm alarm; /* the current verdict, perhaps not durable yet */
    struct zn_alarm saved; /* as the data directory has it, and as others are told */
    enum zn_alarm_end end; /* why the last alarm ended */
    uint64_t chain_id;     /* a new id makes peers restart their comparisons with us */
    struct zn_checksum_chain chain;
    struct zn_replay_check replay;
    struct zn_recheck recheck;
    /* Rule 7: entries that were committed before this process began, and of which it has no record.
     * The driver sets unproven.last. */
    struct zn_range unproven;
    uint64_t round_index;
    struct zn_mismatch question; /* that this round asks about; or all zero */
    int question_slot;           /* the peer whose mismatch is asked about */
    uint64_t round_us, next_round_us;
    uint64_t keep_index;              /* see zn_divergence_take_keep_index() */
    struct zn_divergence_peer *peers; /* by slot; the driver's memory */
    int peers_n;
};

enum zn_divergence_state zn_alarm_state(const struct zn_alarm *alarm);

/* `saved` is from the data directory, whose state has the entries up to state_index. The driver
 * also sets replay.recorded, before zn_divergence_begin(). Returns whether the alarm has to be
 * saved anew: the verdict on the last replay is void if this process replays those entries. */
bool zn_divergence_init(struct zn_divergence *divergence, uint32_t version,
                        const struct zn_alarm *saved, uint64_t state_index);
void zn_divergence_close(struct zn_divergence *divergence);
/* Clears a slot that the roster has given to another replica. */
void zn_divergence_forget(struct zn_divergence *divergence, int slot);

/* Call once the driver has set up the state machine and the chain. A state on disk may be ahead, up
 * to on_disk_index: those entries are not applied again. chain_id is random. */
void zn_divergence_begin(struct zn_divergence *divergence, uint64_t chain_id,
                         uint64_t on_disk_index);
/* The next entry has been applied. checksum 0: the program was not given it. */
void zn_divergence_applied(struct zn_divergence *divergence, uint64_t checksum);

/* Rule 7: whether entries whose earlier results are known have yet to be applied again. */
static inline bool zn_divergence_is_replaying(const struct zn_divergence *divergence)
{
    return divergence->replay.recorded.n > 0 ||
           divergence->chain.last_index < divergence->recheck.last_index;
}

/* Rule 8: whether the alarm may be about to end. */
bool zn_divergence_may_be_corrected(const struct zn_divergence *divergence);

/* Checked before a snapshot, after which the entries can no longer be replayed. is_comparing: a
 * running member has yet to be compared up to the last entry. is_suspect: some result is in
 * doubt. */
bool zn_divergence_is_comparing(const struct zn_divergence *divergence,
                                const struct zn_roster *roster);
bool zn_divergence_is_suspect(const struct zn_divergence *divergence,
                              const struct zn_roster *roster);
/* Checked before a new version takes effect, which rules out a rollback: whether the present
 * process of every full member was compared with this one, and nobody knows of a difference. */
bool zn_divergence_is_unanimous(const struct zn_divergence *divergence,
                                const struct zn_roster *roster);
/* Whether all members that run agree up to the last entry, and no message is due. */
bool zn_divergence_is_at_rest(const struct zn_divergence *divergence,
                              const struct zn_roster *roster);
/* Whether a peer waits for a checksum of entries that are not applied yet. */
bool zn_divergence_owes_response(const struct zn_divergence *divergence,
                                 const struct zn_roster *roster);
/* Starts the next round sooner, for a caller that waits for the comparisons to finish. */
void zn_divergence_hurry(struct zn_divergence *divergence);
/* Before a stop: each mismatch becomes a dispute at once, and so durable. */
void zn_divergence_conclude(struct zn_divergence *divergence, const struct zn_roster *roster);

/* Ends the alarm by rule 5. The entries applied so far are never compared again. */
void zn_divergence_clear(struct zn_divergence *divergence, uint64_t chain_id,
                         enum zn_alarm_end end);

/* Rule 6: whether another replica may get this one's state as of `index`. */
bool zn_divergence_may_share(const struct zn_divergence *divergence, const struct zn_roster *roster,
                             uint64_t index);

/* Whether `alarm` has to be made durable. The driver calls zn_divergence_saved() once it is. */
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
bool zn_divergence_next_message(struct zn_divergence *divergence, const struct zn_roster *roster,
                                int to, struct zn_protocol_message *m);
/* An entry that was found to diverge, and that `zmqnet diff` needs after compaction; 0: none. */
uint64_t zn_divergence_take_keep_index(struct zn_divergence *divergence);

#endif
