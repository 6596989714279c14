/* SPDX-License-Identifier: MIT */
/*
 * Proposals: the open appends of this replica's program and of its clients.
 *
 * A command is sent to the leader, again after each change of leaders and each second, until this
 * replica applies an entry with its id. So the log may have it several times; the client sessions
 * make sure that only the first entry counts.
 */
#ifndef ZN_RSM_PROPOSALS_H
#define ZN_RSM_PROPOSALS_H

#include "base/index.h"
#include "cluster/message.h"
#include "node/module.h"
#include "rsm/requests.h"

struct zn_proposal {
    struct zn_task task; /* first */

    /* From the caller. */
    struct zmqnet_raft *group;
    struct zn_raft_command *command; /* of this replica, it gets its id and `since` if they are 0 */
    uint64_t deadline_us;
    uint64_t leader_deadline_us; /* it fails unless it was sent by then; UINT64_MAX: no limit */
    bool needs_serving;          /* it fails as soon as this replica is not serving */
    uint64_t token;              /* of a client's message */
    struct zn_charge charge;
    zmqnet_raft_done *done;
    void *arg;

    bool was_sent;      /* a leader may have the command, so a failure is "unknown" */
    uint64_t resend_us; /* UINT64_MAX: a member has it, and will answer */

    /* When it has ended without an entry that is applied here. */
    struct zn_proposal *next;
    int status;
    zmqnet_result *forwarded_result; /* a member's, which counts instead; or NULL */
};

struct zn_proposals {
    struct zn_proposal **open; /* ZN_RAFT_APPENDS_MAX, in no order */
    uint32_t open_n;
    struct zn_index by_id;
    struct zn_proposal *answered; /* a list: forwarded, and no longer open */
    uint64_t origin, last_seq;    /* of this replica's ids; `origin` is constant */
    uint64_t next_us;             /* when one has to be resent, or times out */
    bool was_serving;
};

/* Returns 0 or ZMQNET_ENOMEM. */
int zn_proposals_open(struct zn_proposals *proposals);
void zn_proposals_close(struct zn_proposals *proposals);

/* If these return 0, `done` will run, and then the proposal and its command are freed. Otherwise:
 * ZMQNET_ECLOSED, ZMQNET_EFULL, or for a client ZMQNET_ESTATE (an earlier try is open). */
int zn_proposal_start_own(struct zn_proposal *proposal);    /* any thread */
int zn_proposal_start_client(struct zn_proposal *proposal); /* in the loop */

/* Sends those that are due to group->leader; all, if that has changed. */
void zn_proposals_tick(struct zmqnet_raft *group, bool has_leader_changed);
/* At the leader: a follower's proposal. */
void zn_proposals_receive(struct zmqnet_raft *group, const struct zn_propose *propose);

/* For the applier. Takes the open proposal with this id; NULL: there is none. */
struct zn_proposal *zn_proposals_take(struct zmqnet_raft *group, struct zmqnet_id id);
/* Takes the list of those that have timed out or were answered; after a stop, of all. */
struct zn_proposal *zn_proposals_take_ended(struct zmqnet_raft *group);

/* In a run of the applier: calls `done`, and frees. The second one takes it off the list. */
void zn_proposal_complete(struct zn_proposal *proposal, const zmqnet_result *result);
void zn_proposals_complete_first(struct zn_proposal **ended);

#endif
