/* SPDX-License-Identifier: MIT */
/*
 * Proposals: the pending appends of this replica's program and of its clients.
 *
 * A command is sent to the leader, and stays open until this replica applies an entry with the
 * command's id. It is resent only after a new term, a new connection, a refusal, or a period in
 * which nothing makes progress. The log may still contain the command several times. The client
 * sessions ensure that only the first entry counts. A command may be what has crashed its leader,
 * so it is resent only as far as mesh/core/crashes.h allows.
 *
 * The commands that the callbacks of a batched run (log/apply/applier.h) append are gathered, and
 * opened together. That takes one reading of the clock, no extra wake-up, and one AppendEntries.
 */
#ifndef ZN_LOG_CALLS_PROPOSALS_H
#define ZN_LOG_CALLS_PROPOSALS_H

#include "log/calls/calls.h"
#include "log/protocols/message.h"
#include "mesh/core/tries.h"

struct zn_proposal {
    struct zn_task task; /* must be the first member */

    /* The code that starts the proposal sets the fields from `calls` to `arg`. */
    struct zn_calls *calls;
    struct zn_raft_command *command; /* an own append gets its id and `since` later if they are 0 */
    /* While the proposal is gathered in a batch, this holds its timeout. */
    uint64_t deadline_us;
    /* The proposal fails unless it has been sent by this time. UINT64_MAX means no limit. */
    uint64_t leader_deadline_us;
    bool needs_serving;         /* the proposal fails as soon as this replica is not serving */
    bool caller_counts_crashes; /* so the proposal fails after the first crash */
    uint64_t token;             /* the token of a client's message */
    struct zn_charge charge;
    zmqnet_raft_done *done;
    enum zn_completion_kind kind;
    bool is_borrowed; /* the caller owns the proposal's memory, and may free it in `done` */
    void *arg;

    /* Counts the tries that may have been applied. Here, `was_full` describes only the latest
     * refusal. */
    struct zn_tries tries;
    uint64_t leader_process;    /* the other process that has the last try, or 0 */
    struct zn_exposure crashed; /* the processes that have crashed while they had a try */
    uint32_t pause_us;          /* the back-off after the last refusal */
    uint64_t resend_us;         /* when to resend; UINT64_MAX if no resend is scheduled */

    /* For a proposal that has ended without an entry that is applied here. */
    struct zn_proposal *next; /* also links the proposals that are gathered in a batch */
    int status;
    bool is_fenced; /* as in struct zn_log_response */
    /* The result from the member to which the append was forwarded, or NULL. If set, it overrides
     * `status`. */
    zmqnet_result *forwarded_result;
};

/* Returns 0 or ZMQNET_ENOMEM. */
int zn_proposals_open(struct zn_proposals *proposals);
void zn_proposals_close(struct zn_proposals *proposals);
/* Shrinks the table to its initial size if no proposal is open. */
void zn_proposals_shrink(struct zn_proposals *proposals);

/* An append of this replica's program. */
struct zn_own_append {
    const void *body;
    uint32_t body_bytes;
    enum zmqnet_authority authority;
    struct zmqnet_retry_token retry;
    uint64_t timeout_us;
    zmqnet_raft_done *done;
    enum zn_completion_kind kind;
    void *arg;
};

/* Starts an append of this replica's program. Any thread may call it. Returns 0, in which case
 * `done` will run, or ZMQNET_ECLOSED, ZMQNET_EFULL or ZMQNET_ENOMEM. */
int zn_proposal_start_own(struct zn_calls *calls, const struct zn_own_append *append);
/* Opens a client's append. If this returns 0, `done` will run. After `done`, the command is freed,
 * and so is the proposal unless it is borrowed. The errors are ZMQNET_ECLOSED, ZMQNET_EFULL,
 * ZMQNET_ENOMEM, and ZMQNET_ESTATE if an earlier try is still open or no client may use the id. */
int zn_proposal_start_client(struct zn_proposal *proposal); /* in the loop */

/* What the parent knows of the leader and of the log. */
struct zn_leader_facts {
    int leader; /* the leader's slot, or ZN_NO_SLOT */
    uint64_t term;
    uint64_t last_index, commit_index, catch_up_index; /* as in struct zn_raft_status */
    uint64_t applied_index;
    bool is_serving;  /* clients should use this replica */
    bool has_backlog; /* messages are queued on the link to the leader */
};

/* A turn consists of these two steps. zn_proposals_follow_leader() records the leader, and returns
 * whether all proposals must be resent. zn_proposals_turn() ends the overdue proposals and sends
 * the proposals that are due. It returns false if it had nothing to check. Between the two steps, a
 * leader can append the commands that it has queued, which makes room for more. */
bool zn_proposals_follow_leader(struct zn_calls *calls, const struct zn_leader_facts *facts);
bool zn_proposals_turn(struct zn_calls *calls, bool sends_all, bool is_serving);

/* Call when the replica in `slot` has a new connection, because tries on its former connection may
 * have been lost. */
static inline void zn_proposals_connected(struct zn_proposals *proposals, int slot)
{
    proposals->has_reconnected |= slot == proposals->leader;
}

/* Handles the leader's refusal: the proposal is sent again after a back-off. */
void zn_proposals_refused(struct zn_calls *calls, const struct zn_propose_refused *refusal);
/* After a reload of the peers file: ends the proposals whose key is revoked. */
void zn_proposals_drop_revoked(struct zn_calls *calls);

/* Sets the result of a command that the state has applied already. Returns false if there is
 * none. */
typedef bool zn_find_result_fn(const void *arg, const struct zn_raft_command *command,
                               zmqnet_result *result);
/* Ends the pending proposals for which `find_result` finds a result. It is called between runs of
 * the applier, after a snapshot from the leader has been loaded. */
void zn_proposals_find_results(struct zn_calls *calls, zn_find_result_fn *find_result,
                               const void *arg);

/* These begin and end a batch, in the loop. The commands that callbacks append during a batch are
 * gathered, and opened when the batch ends. */
void zn_proposals_begin_batch(struct zn_calls *calls);
void zn_proposals_end_batch(struct zn_calls *calls);

/* For the applier. Takes the pending proposal with this id. Returns NULL if there is none. */
struct zn_proposal *zn_proposals_take(struct zn_calls *calls, struct zmqnet_id id);
/* Notes that an own append will never be retried, since its caller has an outcome other than
 * ZMQNET_EUNKNOWN. Ignores the ids of clients, which confirm for themselves. */
void zn_proposals_confirm(struct zn_proposals *proposals, struct zmqnet_id id);
/* Undoes zn_proposals_take(), for a proposal whose entry the run has not applied. */
void zn_proposals_put_back(struct zn_proposal *proposal);
/* Ends all pending proposals after zn_calls_stop(). */
void zn_proposals_end_all(struct zn_calls *calls);
/* Takes the list of proposals that have ended without an entry. After zn_calls_stop(), it first
 * ends all pending proposals. */
struct zn_proposal *zn_proposals_take_ended(struct zn_calls *calls);

/* Calls `done` and frees the proposal. Call it only in a run of the applier, unless the proposal's
 * kind is ZN_COMPLETION_DIRECT. */
void zn_proposal_complete(struct zn_proposal *proposal, const zmqnet_result *result);
/* Removes the first proposal from a list of ended ones, and completes it. */
void zn_proposals_complete_first(struct zn_proposal **ended);

#endif
