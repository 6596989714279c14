/* SPDX-License-Identifier: MIT */
#include "log/protocols/membership.h"

#include <assert.h>

#include "base/simulation.h"
#include "base/units.h"
#include "log/protocols/contact.h"
#include "log/protocols/upgrade.h"
#include "mesh/peers/placement.h"
#include "raft/limits.h"

/* How long a new leader waits before it transfers leadership to the preferred member. It may lead
 * for a good reason, such as a slow disk at that member. */
#define PREFERENCE_DELAY_US (10 * ZN_SECOND)
/* Rule 7. Long enough for a leader that does have the new file to transfer leadership itself. */
#define DROPPED_LEADER_US (3 * ZN_RAFT_ELECTION_US)
#define IGNORE_US (5 * ZN_RAFT_ELECTION_US)

/* ---- the next change ---- */

/* Rule 1. A voter with another file, if too many have one; otherwise ZN_NO_SLOT. */
static int find_dissenter(const struct zn_membership_facts *facts)
{
    const struct zn_roster *roster = facts->roster;
    int voters_n = 0;
    int agreeing_n = 0;
    int dissenter = ZN_NO_SLOT;
    for (int slot = 0; slot < roster->n; slot++) {
        if (!zn_raft_is_voter(roster->replicas[slot].member.role))
            continue;
        voters_n++;
        if (slot == roster->self || facts->has_same_file[slot])
            agreeing_n++;
        else if (dissenter == ZN_NO_SLOT || roster->replicas[slot].is_up)
            dissenter = slot; /* prefer a voter that is up, since only then is its file known */
    }
    return agreeing_n > voters_n / 2 ? ZN_NO_SLOT : dissenter;
}

/* Rule 3. */
static bool has_new_id(const struct zn_replica *replica, uint64_t now_us)
{
    return replica->member_id != replica->member.id &&
           now_us >= replica->announced_us + ZN_RAFT_ELECTION_US;
}

static struct zn_plan_replica describe(const struct zn_membership_facts *facts, int slot,
                                       bool follows_file)
{
    const struct zn_roster *roster = facts->roster;
    const struct zn_replica *replica = &roster->replicas[slot];
    if (replica->member.id == 0) {
        return (struct zn_plan_replica){
            .wanted = follows_file ? replica->wanted : ZMQNET_ROLE_NONE,
            .is_up = replica->is_up && replica->member_id != 0,
        };
    }
    struct zn_plan_replica described = {
        .role = replica->member.role,
        .wanted = replica->member.role,
        .is_up = slot == roster->self || (replica->is_up && facts->progress[slot].is_active),
        .is_caught_up = facts->progress[slot].caught_up,
        .has_new_id = has_new_id(replica, facts->now_us),
    };
    if (follows_file) {
        int index = zn_roster_file_index(roster, slot);
        described.wanted = replica->wanted;
        described.has_new_contact =
            index >= 0 && !zn_contact_matches(&replica->member, roster->file, index);
    } else if (described.role == ZMQNET_ROLE_LEARNER) {
        described.wanted = ZMQNET_ROLE_MEMBER; /* rule 2 */
    }
    return described;
}

/* Whether this member is to leave, and every one that stays is impaired. */
static bool is_last_healthy_member(const struct zn_membership_facts *facts,
                                   const struct zn_plan_replica *replicas, int leaving)
{
    const struct zn_plan_replica *replica = &replicas[leaving];
    if (replica->role != ZMQNET_ROLE_MEMBER || replica->wanted == ZMQNET_ROLE_MEMBER ||
        facts->progress[leaving].is_impaired)
        return false;
    for (int slot = 0; slot < facts->roster->n; slot++)
        if (replicas[slot].role == ZMQNET_ROLE_MEMBER &&
            replicas[slot].wanted == ZMQNET_ROLE_MEMBER && !facts->progress[slot].is_impaired)
            return false;
    return true;
}

static struct zn_plan_step plan(const struct zn_membership_facts *facts, bool follows_file)
{
    const struct zn_roster *roster = facts->roster;
    struct zn_plan_replica replicas[ZN_REPLICAS_MAX];
    for (int slot = 0; slot < roster->n; slot++)
        replicas[slot] = describe(facts, slot, follows_file);
    struct zn_plan_step step =
        zn_plan_next(replicas, roster->n, roster->self, roster->may_replace_all_members);
    if (step.what == ZMQNET_CHANGE_BEGUN && is_last_healthy_member(facts, replicas, step.slot))
        step.what = ZMQNET_CHANGE_LAST_HEALTHY;
    ZN_SOMETIMES(step.what == ZMQNET_CHANGE_LAST_HEALTHY,
                 "a change would remove the last healthy member");
    return step;
}

/* The configuration after this step. NULL: the configuration is full, or out of memory. */
static struct zn_raft_command *next_configuration(const struct zn_membership_facts *facts,
                                                  const struct zn_plan_step *step,
                                                  bool follows_file)
{
    const struct zn_roster *roster = facts->roster;
    const struct zn_replica *replica = &roster->replicas[step->slot];
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(roster->configuration, &conf);
    int position = zn_roster_position(roster, &conf, step->slot);

    if (step->role == ZMQNET_ROLE_NONE) {
        assert(position >= 0);
        conf.n--;
        conf.members[position] = conf.members[conf.n];
        return zn_raft_configuration_encode(&conf);
    }
    if (position < 0) {
        if (conf.n == ZN_RAFT_MEMBERS_MAX)
            return NULL;
        position = conf.n++;
        conf.members[position] = (struct zn_raft_member){.id = replica->member_id};
    } else if (has_new_id(replica, facts->now_us)) {
        ZN_SOMETIMES(true, "a member id is replaced in place");
        conf.members[position].id = replica->member_id;
    }

    struct zn_raft_member *member = &conf.members[position];
    uint8_t contact[ZN_CONTACT_BYTES_MAX];
    int index = zn_roster_file_index(roster, step->slot);
    member->role = step->role;
    if (follows_file && index >= 0) {
        member->context_bytes = zn_contact_encode(roster->file, index, contact);
        member->context = contact;
    }
    return zn_raft_configuration_encode(&conf);
}

/* ---- the preferred leader: rule 4 ---- */

/* The member with the highest priority should lead. The top two bits are `lead` from the file, and
 * a hash breaks ties, so that the leaders of named logs spread over the replicas. A replica that
 * the file drops comes last: a new member may not know it, and would refuse its connections. */
static uint64_t leader_priority(const struct zn_membership_facts *facts, int slot)
{
    const struct zn_roster *roster = facts->roster;
    int index = zn_roster_file_index(roster, slot);
    uint64_t wish = 0;
    if (index >= 0)
        wish = (uint64_t)(2 + zmqnet_peers_get(roster->file, (size_t)index)->lead);
    uint64_t tie_break = 0;
    /* Clients can compute this score, and so find the leader. */
    if (roster->log_name[0] != '\0' && !facts->is_only_log)
        tie_break = zn_placement_score(roster->log_name, roster->replicas[slot].name);
    return wish << 62 | tie_break >> 2;
}

/* Returns ZN_NO_SLOT if this replica should stay the leader. */
static int find_preferred_leader(const struct zn_membership_facts *facts)
{
    const struct zn_roster *roster = facts->roster;
    int best = roster->self;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_plan_replica replica = describe(facts, slot, false);
        bool is_eligible =
            replica.role == ZMQNET_ROLE_MEMBER && replica.is_up && replica.is_caught_up;
        /* Skip a less fit member, unless the file drops this leader: then it cannot wait for the
         * member's backlog, which may never end. */
        if (facts->progress[slot].is_less_fit && zn_roster_self(roster)->is_listed)
            continue;
        if (is_eligible && !facts->progress[slot].is_impaired &&
            leader_priority(facts, slot) > leader_priority(facts, best))
            best = slot;
    }
    return best == roster->self ? ZN_NO_SLOT : best;
}

/* Returns the member whose release should lead instead of this replica's, or ZN_NO_SLOT. */
static int find_preferred_release(const struct zn_membership_facts *facts)
{
    const struct zn_roster *roster = facts->roster;
    int best = roster->self;
    for (int slot = 0; slot < roster->n; slot++) {
        if (facts->preference[slot] <= facts->preference[best])
            continue;
        const struct zn_plan_replica replica = describe(facts, slot, false);
        if (replica.role == ZMQNET_ROLE_MEMBER && replica.is_up && replica.is_caught_up &&
            !facts->progress[slot].is_impaired)
            best = slot;
    }
    return best == roster->self ? ZN_NO_SLOT : best;
}

/* ---- steps ---- */

bool zn_membership_is_due(struct zn_membership *membership, bool is_leader, uint64_t now_us)
{
    if (now_us < membership->next_step_us)
        return false;
    membership->next_step_us = now_us + ZN_RAFT_HEARTBEAT_US;
    if (!is_leader) {
        membership->next_preference_us = now_us + PREFERENCE_DELAY_US;
        membership->next_upgrade_transfer_us = 0;
    }
    return is_leader;
}

void zn_membership_allow_transfer(struct zn_membership *membership)
{
    membership->next_preference_us = membership->next_upgrade_transfer_us = 0;
}

struct zn_membership_actions zn_membership_step(struct zn_membership *membership,
                                                const struct zn_membership_facts *facts)
{
    const struct zn_roster *roster = facts->roster;
    struct zn_membership_actions actions = {.transfer_to = ZN_NO_SLOT};
    bool follows_file = find_dissenter(facts) == ZN_NO_SLOT;
    const struct zn_plan_step step = plan(facts, follows_file);

    ZN_SOMETIMES(!follows_file && step.what == ZMQNET_CHANGE_BEGUN,
                 "a change goes on while the peers files differ");
    bool is_dropped = !zn_roster_self(roster)->is_listed;
    bool may_transfer = follows_file && (step.what == ZMQNET_CHANGE_COMPLETE || is_dropped);
    if (may_transfer && facts->now_us >= membership->next_preference_us) {
        actions.transfer_to = find_preferred_leader(facts);
        membership->next_preference_us = facts->now_us + PREFERENCE_DELAY_US;
    }
    int release = find_preferred_release(facts);
    if (release != ZN_NO_SLOT && facts->now_us >= membership->next_upgrade_transfer_us) {
        ZN_SOMETIMES(true, "the leadership moves to a member with a better release");
        actions.transfer_to = release;
        /* A transfer blocks proposals, so one that fails must not be repeated at once. */
        membership->next_upgrade_transfer_us = facts->now_us + 2 * ZN_RAFT_ELECTION_US;
    }

    if (step.what == ZMQNET_CHANGE_BEGUN)
        actions.configuration = next_configuration(facts, &step, follows_file);
    actions.removes_leader =
        actions.configuration && step.slot == roster->self && step.role != ZMQNET_ROLE_MEMBER;
    if (actions.configuration && step.role == ZMQNET_ROLE_LEARNER)
        membership->learner_since_us[step.slot] = facts->now_us;
    if (step.what != ZMQNET_CHANGE_BEGUN && !facts->may_need_rollback)
        actions.configuration = zn_upgrade_next_configuration(roster);
    if (!actions.configuration && ZN_BUGGIFY(NEEDLESS_CHANGE)) {
        const struct zn_raft_command *same = roster->configuration;
        actions.configuration = zn_raft_command_new(same->id, 0, same->body, same->bytes);
    }
    return actions;
}

bool zn_membership_is_at_rest(const struct zn_membership_facts *facts)
{
    const struct zn_roster *roster = facts->roster;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (replica->member.id != 0 && replica->member.id != replica->member_id)
            return false; /* the timeout of rule 3 needs further steps */
        if (zn_upgrade_must_ask(roster, slot))
            return false;
    }
    bool follows_file = find_dissenter(facts) == ZN_NO_SLOT;
    const struct zn_plan_step step = plan(facts, follows_file);
    if (step.what == ZMQNET_CHANGE_BEGUN || step.what == ZMQNET_CHANGE_CATCHING_UP)
        return false;
    bool may_transfer = follows_file && step.what == ZMQNET_CHANGE_COMPLETE;
    return zn_roster_self(roster)->is_listed && zn_upgrade_next_version(roster) == 0 &&
           !(may_transfer && find_preferred_leader(facts) != ZN_NO_SLOT);
}

static bool can_do_without(const struct zn_membership_facts *facts, int leader)
{
    const struct zn_roster *roster = facts->roster;
    int voters_n = 0;
    int agreeing_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        voters_n += zn_raft_is_voter(replica->member.role);
        if (slot == leader || replica->member.role != ZMQNET_ROLE_MEMBER)
            continue;
        bool is_same_member = replica->member_id == replica->member.id;
        agreeing_n += is_same_member && (slot == roster->self || facts->has_same_file[slot]);
    }
    return agreeing_n > voters_n / 2;
}

void zn_membership_watch_leader(struct zn_membership *membership,
                                const struct zn_membership_facts *facts, int leader)
{
    const struct zn_roster *roster = facts->roster;
    if (leader == ZN_NO_SLOT || leader == roster->self || roster->replicas[leader].is_listed ||
        facts->has_same_file[leader] || !can_do_without(facts, leader)) {
        membership->dropped_leader_us = 0;
    } else if (membership->dropped_leader_us == 0) {
        membership->dropped_leader_us = facts->now_us;
    } else if (facts->now_us >= membership->dropped_leader_us + DROPPED_LEADER_US) {
        membership->dropped_leader_us = 0;
        ZN_SOMETIMES(true, "followers depose a leader that their file has dropped");
        membership->ignored_until_us[leader] = facts->now_us + IGNORE_US;
    }
}

bool zn_membership_is_restart_due(const struct zn_roster *roster, const struct zn_raft_status *raft)
{
    enum zmqnet_role wanted = zn_roster_self(roster)->wanted;
    return raft->is_demoted && (wanted == ZMQNET_ROLE_WITNESS || wanted == ZMQNET_ROLE_NONE);
}

/* Rule 6 for a replica outside the log. Our present file may be stale, so it is a reason to refuse
 * the new one only while one of its members still runs with it. */
static int check_against_file(const struct zn_roster *roster, const zmqnet_peers *file,
                              const bool has_same_file[ZN_REPLICAS_MAX])
{
    int dropped = ZN_NO_SLOT;
    for (int slot = roster->n - 1; slot >= 0; slot--) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (slot == roster->self || replica->wanted != ZMQNET_ROLE_MEMBER)
            continue;
        if (zmqnet_peers_role(file, roster->log_name, replica->name) == ZMQNET_ROLE_MEMBER)
            return ZN_NO_SLOT;
        if (has_same_file[slot])
            dropped = slot;
    }
    return dropped;
}

int zn_membership_check_file(const struct zn_roster *roster, const zmqnet_peers *file,
                             const bool has_same_file[ZN_REPLICAS_MAX], bool log_exists)
{
    /* A replica outside the log hears of no change, so its configuration proves nothing. One that
     * is to stay outside need not even hear of the bootstrap. */
    const struct zn_replica *self = zn_roster_self(roster);
    if (self->wanted == ZMQNET_ROLE_NONE)
        return check_against_file(roster, file, has_same_file);
    if (self->member.id == 0 || self->member.id != self->member_id)
        return log_exists ? check_against_file(roster, file, has_same_file) : ZN_NO_SLOT;
    int dropped = ZN_NO_SLOT;
    for (int slot = roster->n - 1; slot >= 0; slot--) {
        const struct zn_replica *replica = &roster->replicas[slot];
        enum zmqnet_role role = replica->member.role;
        if (role != ZMQNET_ROLE_MEMBER && role != ZMQNET_ROLE_LEARNER)
            continue;
        if (zmqnet_peers_role(file, roster->log_name, replica->name) == ZMQNET_ROLE_MEMBER)
            return ZN_NO_SLOT;
        if (role == ZMQNET_ROLE_MEMBER)
            dropped = slot;
    }
    return dropped;
}

/* ---- status ---- */

/* A voter that holds up the commit. A member is named in preference to the witness, which normally
 * lags: it is needed only when a member lags. */
static int find_laggard(const struct zn_membership_facts *facts)
{
    const struct zn_roster *roster = facts->roster;
    int laggard = roster->self;
    for (int slot = 0; slot < roster->n; slot++) {
        enum zmqnet_role role = roster->replicas[slot].member.role;
        if (facts->progress[slot].match_index >= facts->uncommitted_index)
            continue;
        if (role == ZMQNET_ROLE_MEMBER)
            return slot;
        if (role == ZMQNET_ROLE_WITNESS)
            laggard = slot;
    }
    return laggard;
}

struct zn_plan_step zn_membership_state(const struct zn_membership_facts *facts)
{
    int dissenter = find_dissenter(facts);
    if (dissenter != ZN_NO_SLOT)
        return (struct zn_plan_step){.what = ZMQNET_CHANGE_FILE_DIFFERS, .slot = dissenter};
    const struct zn_plan_step step = plan(facts, true);
    bool waits_for_replica =
        step.what != ZMQNET_CHANGE_COMPLETE && step.what != ZMQNET_CHANGE_BEGUN;
    if (waits_for_replica || facts->uncommitted_index == 0)
        return step;
    return (struct zn_plan_step){.what = ZMQNET_CHANGE_UNCOMMITTED, .slot = find_laggard(facts)};
}

void zn_membership_estimate_learner(const struct zn_membership *membership,
                                    const struct zn_membership_facts *facts, int slot,
                                    struct zmqnet_raft_member *status)
{
    const struct zn_raft_member_status *progress = &facts->progress[slot];
    uint64_t percent = 100 * progress->match_index / (facts->last_index + 1);
    if (progress->snapshot_bytes > 0)
        percent = 100 * progress->snapshot_offset / progress->snapshot_bytes;
    status->catch_up_percent = (uint32_t)(percent < 99 ? percent : 99);

    uint64_t since_us = membership->learner_since_us[slot];
    if (since_us == 0 || percent == 0)
        return;
    uint64_t remaining_us = (facts->now_us - since_us) * (100 - status->catch_up_percent) / percent;
    status->catch_up_eta_s = (uint32_t)(remaining_us / ZN_SECOND);
}
