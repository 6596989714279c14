/* SPDX-License-Identifier: MIT */
/*
 * Proposals: the open appends of this replica's program and of its clients.
 *
 * A command is sent to the leader, and is open until this replica applies an entry with its id. It
 * is sent again only for a reason: a new term, a new connection, a refusal, or a silence in which
 * nothing makes progress. The log may still have it several times; the client sessions make sure
 * that only the first entry counts.
 *
 * What the callbacks of a batched run (applier.h) append is gathered, and opened together: with
 * one reading of the clock, no wake-up of its own, and in one AppendEntries.
 */
#ifndef ZN_CALLS_PROPOSALS_H
#define ZN_CALLS_PROPOSALS_H

#include <stdatomic.h>

#include "base/index.h"
#include "cluster/message.h"
#include "node/module.h"
#include "calls/requests.h"

struct zn_proposal {
    struct zn_task task; /* first */

    /* From the caller. */
    struct zmqnet_raft *group;
    struct zn_raft_command *command; /* an own append gets its id and `since` later if they are 0 */
    uint64_t deadline_us;            /* while it is gathered: its timeout */
    uint64_t leader_deadline_us;     /* it fails unless it was sent by then; UINT64_MAX: no limit */
    bool needs_serving;              /* it fails as soon as this replica is not serving */
    uint64_t token;                  /* of a client's message */
    struct zn_charge charge;
    zmqnet_raft_done *done;
    enum zn_completion_kind kind;
    bool is_borrowed; /* the caller keeps its memory, and may free that in `done` */
    void *arg;

    uint32_t tries_n;   /* tries that a leader may have; if any, a failure is ZMQNET_EUNKNOWN */
    bool was_too_many;  /* a leader has refused it for lack of room */
    uint32_t pause_us;  /* after the last refusal */
    uint64_t resend_us; /* UINT64_MAX: not without a new reason */

    /* For a proposal that has ended without an entry that is applied here. */
    struct zn_proposal *next; /* also while it is gathered */
    int status;
    zmqnet_result *forwarded_result; /* overrides `status`; or NULL */
};

struct zn_proposal_batch {
    /* A stack, which callbacks push onto and the loop takes whole. NULL: there is no batch. */
    _Atomic(struct zn_proposal *) top;
    /* These belong to the runs of the applier. */
    struct zn_raft_arena arena;
    struct zn_proposal *spare; /* the memory of the last one that was completed; or NULL */
};

struct zn_proposals {
    struct zn_proposal_batch batch;
    struct zn_proposal **open; /* ZN_RAFT_CALLS_MAX, in no order */
    uint32_t open_n;
    struct zn_index by_id;
    struct zn_proposal *ended;             /* a list: no longer open, and waiting for the applier */
    uint64_t origin, last_seq;             /* of this replica's ids; `origin` is constant */
    uint64_t next_us;                      /* when one has to be resent, or times out */
    struct zn_confirmations confirmations; /* of this replica's ids */
    bool was_serving;
    bool was_replaying;   /* no proposal is sent during a replay */
    uint64_t term;        /* of group->leader */
    bool has_reconnected; /* to the leader, since all proposals were last sent */
    bool is_resend_due;   /* all are to be resent, once the link's backlog has drained */
    uint64_t resent_us;   /* when all were last sent */
    struct zn_silence {
        uint64_t since_us; /* when one was last applied, or all were sent */
        uint64_t limit_us;
        uint64_t last_index, applied_index; /* as of `looked_us` */
        uint64_t looked_us;
    } silence;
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
    struct zmqnet_retry_token retry;
    uint64_t timeout_us;
    zmqnet_raft_done *done;
    enum zn_completion_kind kind;
    void *arg;
};

/* Any thread. Returns 0 (`done` will run), ZMQNET_ECLOSED, ZMQNET_EFULL, ZMQNET_ENOMEM. */
int zn_proposal_start_own(struct zmqnet_raft *group, const struct zn_own_append *append);
/* Opens a client's append. If this returns 0, `done` will run, and then the command is freed, as is
 * the proposal unless it is borrowed. Otherwise: ZMQNET_ECLOSED, ZMQNET_EFULL, ZMQNET_ENOMEM, or
 * ZMQNET_ESTATE (an earlier try is open, or no client may use the id). */
int zn_proposal_start_client(struct zn_proposal *proposal); /* in the loop */

/* In each turn: sends the proposals that are due, runs the leader's admission control, and ends the
 * overdue proposals. */
void zn_proposals_turn(struct zmqnet_raft *group);
/* When zn_proposals_turn() next has work to do. */
uint64_t zn_proposals_next_us(const struct zmqnet_raft *group);
/* Handles the leader's refusal: the proposal is sent again after a back-off. */
void zn_proposals_refused(struct zmqnet_raft *group, const struct zn_propose_refused *refusal);
/* After a reload of the peers file: ends the proposals whose key is revoked, including those in the
 * leader's admission queue. */
void zn_proposals_drop_revoked(struct zmqnet_raft *group);
/* Ends the open proposals whose results are in the client sessions. Called between runs of the
 * applier, after a snapshot from the leader was loaded. */
void zn_proposals_find_results(struct zmqnet_raft *group);

/* In the loop. What callbacks append during a batch is gathered, and opened when the batch ends. */
void zn_proposals_begin_batch(struct zmqnet_raft *group);
void zn_proposals_end_batch(struct zmqnet_raft *group);

/* For the applier. Takes the open proposal with this id; NULL: there is none. */
struct zn_proposal *zn_proposals_take(struct zmqnet_raft *group, struct zmqnet_id id);
/* Notes that an own append will never be retried, since its caller has an outcome other than
 * ZMQNET_EUNKNOWN. Ignores the ids of clients, which confirm for themselves. */
void zn_proposals_confirm(struct zn_proposals *proposals, struct zmqnet_id id);
/* Undoes zn_proposals_take(), for a proposal whose entry the run has not applied. */
void zn_proposals_put_back(struct zn_proposal *proposal);
/* Ends all open proposals of a stopped group. */
void zn_proposals_end_all(struct zmqnet_raft *group);
/* Takes the list of proposals that have ended without an entry. In a stopped group, it first ends
 * all open ones. */
struct zn_proposal *zn_proposals_take_ended(struct zmqnet_raft *group);

/* Calls `done` and frees the proposal. Only in a run of the applier, unless it is direct. */
void zn_proposal_complete(struct zn_proposal *proposal, const zmqnet_result *result);
/* Removes the first proposal from a list of ended ones, and completes it. */
void zn_proposals_complete_first(struct zn_proposal **ended);

#endif
