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
 *   1. A replica keeps a running sum of the checksums of the entries that it applies (chain.h).
 *      Each checksum covers the entry, the reply and the program's digest.
 *   2. Each second, a replica asks every full member for that member's sum at one index. The oldest
 *      index that both chains contain gives the offset between them. If the offset ever changes,
 *      the two replicas have applied some entry differently, and bisection finds that entry. This
 *      is called a mismatch. Only entries that both replicas have applied themselves are compared,
 *      so a deterministic program raises no alarm. If two different versions of the program have
 *      applied an entry, only the result codes are compared.
 *   3. A replica is DIVERGED if a majority of all full members, none of them DIVERGED, agree with
 *      each other and not with the replica. Chains begin and end at any time, so the replica asks
 *      all members for their checksum of the contradicted entry (their checksum report). The
 *      question also informs the member that contradicts the replica (the disagreeing peer), which
 *      may have restarted too soon to notice. A mismatch between different versions marks no
 *      replica as DIVERGED, because the majority then only shows how far the upgrade has
 *      progressed.
 *   4. Otherwise a replica is DISPUTED when it has a disagreeing peer that is still not DIVERGED
 *      after a while. The dispute ends when each such peer is DIVERGED, has left the configuration
 *      (as it does when it gets a new data directory), or has been corrected (see is_withdrawn()).
 *      It also ends when a majority confirms the replica's result, because one faulty member that
 *      dies before its verdict must not stop the others. The replica then keeps the mismatch, and
 *      tells that member when it returns. Only a CONSISTENT replica serves callers.
 *   5. DIVERGED and DISPUTED (the alarm) are durable before they are reported. Both end when the
 *      replica receives the state of another replica, or when the operator accepts the difference.
 *   6. A state that is DIVERGED, or that a member contradicts, is sent to no other replica. The
 *      copy would confirm that state, and the two could outvote the correct state.
 *   7. A replica is silent until its replay is checked (replay_check.h). If the replay contradicts
 *      the checksums in the replica's WAL (its record), the replica is CONTRADICTED. That overrides
 *      the other states, and rules 5 and 6 apply to it as well. A CONTRADICTED replica continues to
 *      compare, but no verdict follows from that at any replica, with one exception. A replica that
 *      was down or behind has no record. Such a replica becomes DIVERGED if it has the same results
 *      that one member's record contradicts. Any other replica becomes DIVERGED if the records of a
 *      majority contradict its results.
 *   8. A fix or a rollback of the program ends any of these states. That requires a replay that
 *      starts before the entry, changes the entry's result, and agrees with a majority. The new
 *      results then replace the record. A CONTRADICTED member counts towards that majority only if
 *      its record was under an alarm, because otherwise a changed program that is started
 *      everywhere would confirm itself. Result codes may change only to the codes of a member that
 *      is not CONTRADICTED, because an alarm about one reply must not let all replicas undo a
 *      refusal.
 *   9. A replica is DIVERGED without any comparison if its state contains an entry that the log has
 *      lost (raft/recovery.c). It then casts no doubt on the replicas that follow the log.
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
    struct zn_checksum_sender sender; /* from the peer's last message */
    uint64_t incarnation;             /* from the peer's last response */
    struct zn_chain_comparison comparison;
    /* The earliest mismatch with this peer. It outlives the comparison, which a restart of
     * either side ends. */
    struct zn_mismatch mismatch;
    uint64_t dispute_us;                       /* when the mismatch becomes a dispute */
    bool is_outvoted;                          /* a majority confirms our side of the mismatch */
    struct zn_checksum_report checksum_report; /* from the peer's last response */

    bool is_request_due;
    /* The request that establishes the offset between the two chains has been repeated. It is
     * repeated only once in each round of comparisons. */
    bool has_retried;
    uint64_t request_index;
    bool is_response_due; /* a response is due once this replica has applied response_index */
    uint64_t response_index;
    /* The mismatch for which the peer's last request asked for a checksum report (rule 3). */
    struct zn_mismatch question;
};

/* Rule 8: the mismatches in the alarm at startup (`before`), and the checksums that this
 * process gets when it replays their entries (`sums`). */
struct zn_recheck {
    uint32_t n;
    struct zn_mismatch before[ZN_RAFT_MEMBERS_MAX];
    uint64_t sums[ZN_RAFT_MEMBERS_MAX];
    uint64_t first_index, last_index; /* the range that spans all of `before` */
    /* The replay gave some entry another result code than the WAL has recorded. */
    bool has_changed_code;
    bool is_over;
};

struct zn_divergence {
    struct zn_alarm alarm; /* the current verdict, perhaps not durable yet */
    struct zn_alarm saved; /* the alarm as stored in the data directory, and as told to peers */
    enum zn_alarm_end end; /* why the last alarm ended */
    uint64_t chain_id;     /* a new id makes peers restart their comparisons with us */
    struct zn_checksum_chain chain;
    struct zn_replay_check replay;
    struct zn_recheck recheck;
    /* Rule 7: entries that were committed before this process began, and of which it has no record.
     * The driver sets unproven.last. */
    struct zn_range unproven;
    /* Our last applied entry when the current round of comparisons began. */
    uint64_t round_index;
    struct zn_mismatch question; /* the mismatch that this round asks about, or all zero */
    int question_slot;           /* the peer whose mismatch is asked about */
    uint64_t round_us, next_round_us;
    /* A divergent entry that must be kept for `zmqnet diff`, or 0. See
     * zn_divergence_take_keep_index(). */
    uint64_t keep_index;
    /* The state of the comparison with each peer, by roster slot. The driver owns the memory. */
    struct zn_divergence_peer *peers;
    int peers_n;
};

enum zn_divergence_state zn_alarm_state(const struct zn_alarm *alarm);

/* Initializes the module. `saved` is the alarm from the data directory, whose state contains the
 * entries up to state_index. The driver must also set replay.recorded before zn_divergence_begin().
 * Returns whether the alarm must be saved again. That can happen because the verdict on the last
 * replay is void if this process replays the same entries. */
bool zn_divergence_init(struct zn_divergence *divergence, uint32_t version,
                        const struct zn_alarm *saved, uint64_t state_index);
void zn_divergence_close(struct zn_divergence *divergence);
/* Clears a slot that the roster has given to another replica. */
void zn_divergence_forget(struct zn_divergence *divergence, int slot);

/* Starts the replay check and the comparisons with the peers. Call it once the driver has set up
 * the state machine and the chain. A state on disk may already contain the entries up to
 * `on_disk_index`, which are not applied again. `chain_id` must be random. */
void zn_divergence_begin(struct zn_divergence *divergence, uint64_t chain_id,
                         uint64_t on_disk_index);
/* Adds the checksum of the entry that was just applied to the chain. During a replay, it also
 * compares the checksum with the recorded one. `checksum` is 0 if the entry was not passed to the
 * program. */
void zn_divergence_applied(struct zn_divergence *divergence, uint64_t checksum);

/* Rule 7: returns whether entries whose earlier results are known have yet to be applied again. */
static inline bool zn_divergence_is_replaying(const struct zn_divergence *divergence)
{
    return divergence->replay.recorded.n > 0 ||
           divergence->chain.last_index < divergence->recheck.last_index;
}

/* Rule 8: returns whether the alarm may be about to end. */
bool zn_divergence_may_be_corrected(const struct zn_divergence *divergence);

/* These are checked before a snapshot, after which the entries can no longer be replayed.
 * zn_divergence_is_comparing() returns whether a running member has yet to be compared up to the
 * last entry. zn_divergence_is_suspect() returns whether any result is in doubt. */
bool zn_divergence_is_comparing(const struct zn_divergence *divergence,
                                const struct zn_roster *roster);
bool zn_divergence_is_suspect(const struct zn_divergence *divergence,
                              const struct zn_roster *roster);
/* Returns whether the current process of every full member has been compared with this process, and
 * no replica knows of a difference. This is checked before a new version takes effect, because that
 * makes a rollback impossible. */
bool zn_divergence_is_unanimous(const struct zn_divergence *divergence,
                                const struct zn_roster *roster);
/* Returns whether all members that run agree up to the last entry, and no message is due. */
bool zn_divergence_is_at_rest(const struct zn_divergence *divergence,
                              const struct zn_roster *roster);
/* Returns whether a peer waits for a checksum of entries that are not applied yet. */
bool zn_divergence_owes_response(const struct zn_divergence *divergence,
                                 const struct zn_roster *roster);
/* Starts the next round sooner, for a caller that waits for the comparisons to finish. */
void zn_divergence_hurry(struct zn_divergence *divergence);
/* Turns each mismatch into a dispute at once, so that it becomes durable. Call it before a stop. */
void zn_divergence_conclude(struct zn_divergence *divergence, const struct zn_roster *roster);

/* Rule 9: the state contains the entry at `index`, which the log has lost. */
void zn_divergence_abandon(struct zn_divergence *divergence, uint64_t index);

/* Ends the alarm by rule 5. The entries applied so far are never compared again. */
void zn_divergence_clear(struct zn_divergence *divergence, uint64_t chain_id,
                         enum zn_alarm_end end);

/* Rule 6: returns whether another replica may get this one's state as of `index`. */
bool zn_divergence_may_share(const struct zn_divergence *divergence, const struct zn_roster *roster,
                             uint64_t index);

/* Returns whether `alarm` has to be made durable. The driver calls zn_divergence_saved() once it
 * is. */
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

/* Sets *m to the next message for the replica in slot `to`. Returns false if no message is due. */
bool zn_divergence_next_message(struct zn_divergence *divergence, const struct zn_roster *roster,
                                int to, struct zn_protocol_message *m);
/* Returns the index of an entry that was found to diverge, and that must be kept because `zmqnet
 * diff` needs it after compaction. Returns 0 if there is none. */
uint64_t zn_divergence_take_keep_index(struct zn_divergence *divergence);

#endif
