/* SPDX-License-Identifier: MIT */
/*
 * Reconciles the members: the leader changes the log's configuration, one member at a time, until
 * it matches the peers file. The state is an enum zmqnet_change, which each step computes from
 * scratch:
 *
 *   COMPLETE      configuration and file agree, and no later leader can undo that
 *   UNCOMMITTED   the configuration, or the first entry of this leader's term, is not committed
 *   FILE_DIFFERS  the leader's file is not that of a majority of the voters
 *   BEGUN         a change can be proposed now; plan.h has their order
 *   the others    the next change waits for a replica
 *
 *   1. The peers file takes effect only while a majority of the voters has the same file. So an
 *      edit that has reached only the leader changes nothing.
 *   2. Two changes need no such majority, because they do not come from the file: a member that has
 *      lost data starts over as a learner, and a learner that has caught up is promoted.
 *   3. A member's new id counts only after an election timeout. The member's former data directory
 *      may come back, for example if a disk was not mounted, and by then the leader must know who
 *      else is up. Also, no healthy member is removed while all remaining members are impaired.
 *   4. In the state COMPLETE, or when the file drops the leader, leadership is transferred to the
 *      preferred member. A node's only log has no preference, unless the file sets `lead`. During
 *      the upgrade of a service, the preferences in the health reports come first, in any state.
 *
 * The following rules apply at every replica:
 *
 *   5. A replica that is to stop keeping the log receives no entry that says so. When a peer tells
 *      it, and its own file agrees, it restarts Raft, and so takes its role as it would at startup.
 *      The peer's message alone is not enough, because a faulty peer could then make all other
 *      replicas discard their logs.
 *   6. A new file must keep at least one member. Otherwise its replicas could not distinguish it
 *      from the file of a new log. A replica outside the log checks this against the members of its
 *      current file.
 *   7. A leader that has missed the file which drops it would lead for ever, with its old keys. If
 *      the full members that have the new file are a majority, they ignore that leader for a while,
 *      and elect one of themselves. To Raft, that looks like a loss of messages.
 */
#ifndef ZN_LOG_PROTOCOLS_MEMBERSHIP_H
#define ZN_LOG_PROTOCOLS_MEMBERSHIP_H

#include "base/limits.h"
#include "log/protocols/plan.h"
#include "log/protocols/roster.h"
#include "raft/raft.h"

struct zn_membership {
    uint64_t next_step_us;
    /* The earliest time at which leadership may be transferred to the preferred member (rule 4). */
    uint64_t next_preference_us;
    uint64_t next_upgrade_transfer_us;          /* the same for a member with a higher preference */
    uint64_t learner_since_us[ZN_REPLICAS_MAX]; /* when this leader added the learner, or 0 */
    /* The time since which the leader has missed a peers file that drops it (rule 7), or 0 if that
     * is not the case. */
    uint64_t dropped_leader_us;
    /* Until this time, Raft messages from the replica in each slot are ignored (rule 7). */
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
    /* The program may still have to be rolled back, so no higher version is proposed (rule 6 of
     * upgrade.h). */
    bool may_need_rollback;
    bool is_only_log; /* the node runs no other log or shard, so there is no load to spread */
    bool has_same_file[ZN_REPLICAS_MAX];
    int32_t preference[ZN_REPLICAS_MAX]; /* from the health reports */
    struct zn_raft_member_status progress[ZN_REPLICAS_MAX];
};

struct zn_membership_actions {
    int transfer_to; /* the slot to transfer leadership to, or ZN_NO_SLOT */
    /* The new configuration, or NULL for no change. The caller proposes it and drops the reference.
     * If Raft refuses it, the next step returns it again. */
    struct zn_raft_command *configuration;
    bool removes_leader; /* that configuration takes the vote from this replica */
};

/* Returns whether to take a step now. Every replica calls it several times a second. */
bool zn_membership_is_due(struct zn_membership *membership, bool is_leader, uint64_t now_us);
struct zn_membership_actions zn_membership_step(struct zn_membership *membership,
                                                const struct zn_membership_facts *facts);
/* At the leader: returns whether there is nothing to do until a peer or a peers file changes. */
bool zn_membership_is_at_rest(const struct zn_membership_facts *facts);
/* Allows an immediate transfer to the preferred leader. Call it after a new peers file is loaded,
 * because the file may prefer another leader, and after a transfer was postponed. */
void zn_membership_allow_transfer(struct zn_membership *membership);

/* Returns whether rule 5 requires this replica to restart Raft. */
bool zn_membership_is_restart_due(const struct zn_roster *roster,
                                  const struct zn_raft_status *raft);
/* These implement rule 7, at any replica. Call zn_membership_watch_leader() as often as
 * zn_membership_is_due(), with the leader's slot or ZN_NO_SLOT. Call zn_membership_ignores() for
 * each Raft message. */
void zn_membership_watch_leader(struct zn_membership *membership,
                                const struct zn_membership_facts *facts, int leader);
static inline bool zn_membership_ignores(const struct zn_membership *membership, int slot,
                                         uint64_t now_us)
{
    return now_us < membership->ignored_until_us[slot];
}
/* Checks a new peers file against rule 6. Returns ZN_NO_SLOT if the file may be used, and otherwise
 * the slot of a member that the file could keep. */
int zn_membership_check_file(const struct zn_roster *roster, const zmqnet_peers *file,
                             const bool has_same_file[ZN_REPLICAS_MAX], bool log_exists);

/* For the status: returns the state of the change, and the replica that the state refers to. */
struct zn_plan_step zn_membership_state(const struct zn_membership_facts *facts);
/* For the status: estimates how much of the log a learner has received, and how long the rest will
 * take at the same pace. */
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
