/* SPDX-License-Identifier: MIT */
/*
 * Reconciling the members: the leader changes the log's configuration, one member at a time, until
 * it is what the peers file wants. The state is an enum zmqnet_change, which each step derives
 * anew:
 *
 *   COMPLETE      configuration and file agree, and no later leader can undo that
 *   UNCOMMITTED   the configuration, or the first entry of this leader's term, is not committed
 *   FILE_DIFFERS  the leader's file is not that of a majority of the voters
 *   BEGUN         a change can be proposed now; plan.h has their order
 *   the others    the next change waits for a replica
 *
 *   1. The file counts only while a majority of the voters has the same one. So an edit that has
 *      reached the leader alone changes nothing.
 *   2. Two changes need no such majority, since nobody has asked for them: a member that has lost
 *      data starts over as a learner, and a learner that has caught up is promoted.
 *   3. A member's new id counts only after an election timeout. Its former data directory may come
 *      back, as when a disk was not mounted, and the leader has to know by then who else is up.
 *      And no healthy member leaves while all that stay are impaired.
 *   4. When COMPLETE, or when the file drops the leader, leadership goes to the preferred member.
 *
 * And at every replica:
 *
 *   5. A replica that stops keeping the log gets no entry that says so. When a peer tells it, and
 *      its own file agrees, it restarts Raft, and so takes its role as it would at startup. The
 *      peer's word is not enough: a faulty peer could make all others discard their logs.
 *   6. A new file has to keep a member. Otherwise its replicas could not tell it from the file of a
 *      new log. A replica outside the log goes by the members of its present file.
 *   7. A leader that has missed the file which drops it would lead for ever, with its old keys. If
 *      the full members that have this file are a majority, they ignore it for a while, and elect
 *      one of their own. To Raft that is a loss of messages.
 */
#ifndef ZN_LOG_PROTOCOLS_MEMBERSHIP_H
#define ZN_LOG_PROTOCOLS_MEMBERSHIP_H

#include "base/limits.h"
#include "log/protocols/plan.h"
#include "log/protocols/roster.h"
#include "raft/raft.h"

struct zn_membership {
    uint64_t next_step_us;
    uint64_t next_preference_us;                /* no transfer by rule 4 before that */
    uint64_t learner_since_us[ZN_REPLICAS_MAX]; /* when this leader added it; 0: it did not */
    uint64_t dropped_leader_us;                 /* since when rule 7 applies; 0: it does not */
    uint64_t ignored_until_us[ZN_REPLICAS_MAX];
};

/* What the leader knows of its log now. The arrays are by slot. */
struct zn_membership_facts {
    const struct zn_roster *roster;
    uint64_t now_us;
    uint64_t last_index;
    /* The entry that has to be committed before the configuration is final; 0: it is final
     * already. */
    uint64_t uncommitted_index;
    bool may_need_rollback; /* upgrade.h, rule 6 */
    bool has_same_file[ZN_REPLICAS_MAX];
    struct zn_raft_member_status progress[ZN_REPLICAS_MAX];
};

struct zn_membership_actions {
    int transfer_to; /* a slot; ZN_NO_SLOT: leadership stays */
    /* The caller proposes it and drops the reference; NULL: no change. If Raft refuses it, the next
     * step returns it again. */
    struct zn_raft_command *configuration;
};

/* At any replica, several times a second: whether to take a step now. */
bool zn_membership_is_due(struct zn_membership *membership, bool is_leader, uint64_t now_us);
struct zn_membership_actions zn_membership_step(struct zn_membership *membership,
                                                const struct zn_membership_facts *facts);
/* At the leader: whether there is nothing to do until a peer or a peers file changes. */
bool zn_membership_is_at_rest(const struct zn_membership_facts *facts);
/* There is a new peers file, which may prefer another leader. */
void zn_membership_file_changed(struct zn_membership *membership);

/* Rule 5, at any replica. */
bool zn_membership_is_restart_due(const struct zn_roster *roster,
                                  const struct zn_raft_status *raft);
/* Rule 7, at any replica. Call zn_membership_watch_leader() as often, with the leader's slot or
 * ZN_NO_SLOT, and zn_membership_ignores() for each Raft message. */
void zn_membership_watch_leader(struct zn_membership *membership,
                                const struct zn_membership_facts *facts, int leader);
static inline bool zn_membership_ignores(const struct zn_membership *membership, int slot,
                                         uint64_t now_us)
{
    return now_us < membership->ignored_until_us[slot];
}
/* Rule 6. Returns ZN_NO_SLOT if the file may be used, and otherwise a member that it could keep. */
int zn_membership_check_file(const struct zn_roster *roster, const zmqnet_peers *file,
                             const bool has_same_file[ZN_REPLICAS_MAX], bool log_exists);

/* For the status: the state, and the replica that it is about. */
struct zn_plan_step zn_membership_state(const struct zn_membership_facts *facts);
/* For the status: how much a learner has, and how long the rest takes at that pace. */
void zn_membership_estimate_learner(const struct zn_membership *membership,
                                    const struct zn_membership_facts *facts, int slot,
                                    struct zmqnet_raft_member *status);

/* Clears a slot that the roster has given to another replica. */
static inline void zn_membership_forget(struct zn_membership *membership, int slot)
{
    membership->learner_since_us[slot] = 0;
    membership->ignored_until_us[slot] = 0;
}

#endif
