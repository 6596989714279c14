/* SPDX-License-Identifier: MIT */
#include "log/group/membership_driver.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/errors.h"
#include "base/limits.h"
#include "log/actor/replicas.h"
#include "log/group/internal.h"
#include "log/group/snapshot_take.h"
#include "log/group/status.h"
#include "log/protocols/upgrade.h"

/* ---- the roster ---- */

/* Grows the large per-slot tables, which have only as many slots as the roster needs. */
static bool reserve_slots(struct zn_group *group, int needed)
{
    struct zn_roster *roster = &group->roster;
    if (needed <= roster->slots_max)
        return true;
    size_t n = (size_t)roster->slots_max;
    if (!ZN_ARRAY_RESIZE(roster->replicas, n, (size_t)needed) ||
        !ZN_ARRAY_RESIZE(group->bootstrap.peers, n, (size_t)needed) ||
        !ZN_ARRAY_RESIZE(group->divergence.peers, n, (size_t)needed)) {
        zn_events_out_of_memory(&group->actor);
        return false;
    }
    roster->slots_max = needed;
    group->divergence.peers_n = needed;
    return true;
}

void zn_membership_driver_close(struct zn_group *group)
{
    zn_roster_close(&group->roster);
    free(group->roster.replicas);
    free(group->bootstrap.peers);
    free(group->divergence.peers);
}

/* The slot now belongs to another replica, so every module forgets the former one. */
static void reset_slot(struct zn_group *group, int slot)
{
    assert(!group->catchup.reads[slot]);
    zn_bootstrap_forget(&group->bootstrap, slot);
    zn_membership_forget(&group->membership, slot);
    zn_divergence_forget(&group->divergence, slot);
    zn_health_forget(&group->health, slot);
    group->reports.match_index[slot] = 0;
    group->outbox.links[slot] = (struct zn_outbox_link){0};
}

static void roster_changed(struct zn_group *group, const bool is_new[ZN_REPLICAS_MAX])
{
    zn_group_request_housekeeping(group);
    zn_replicas_roster_changed(&group->actor, is_new);
    for (int slot = 0; slot < group->roster.n; slot++)
        if (is_new[slot])
            reset_slot(group, slot);
}

static void forget_accepted_leader(struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        roster->replicas[slot].is_accepted_leader = false;
}

void zn_group_accept_leader(struct zn_group *group, const char *name)
{
    int slot = zn_roster_find_name(&group->roster, name);
    if (slot != ZN_NO_SLOT && group->roster.replicas[slot].is_accepted_leader)
        return;
    forget_accepted_leader(&group->roster);
    if (!reserve_slots(group, zn_roster_slots_needed(&group->roster, NULL, NULL)))
        return;
    bool is_new[ZN_REPLICAS_MAX] = {false};
    slot = zn_roster_add_unlisted(&group->roster, name, is_new);
    roster_changed(group, is_new);
    if (slot != ZN_NO_SLOT)
        group->roster.replicas[slot].is_accepted_leader = true;
}

/* A removed replica is reminded for as long as it is a member. */
static void remind_if_removed(struct zn_group *group, int slot)
{
    if (!group->policy.is_quiet)
        zn_replicas_remind_if_removed(&group->actor, slot, zn_group_id(group),
                                      group->roster.replicas[slot].member.id != 0);
}

static void compare_files(const struct zn_group *group, bool has_same_file[ZN_REPLICAS_MAX])
{
    for (int slot = 0; slot < group->roster.n; slot++) {
        const struct zn_replica *replica = &group->roster.replicas[slot];
        has_same_file[slot] = zn_node_config_matches(group->actor.node, replica->node_index);
    }
}

int zn_group_check_file(const struct zn_group *group, const zmqnet_peers *file,
                        struct zmqnet_diag *diag)
{
    bool has_same_file[ZN_REPLICAS_MAX];
    compare_files(group, has_same_file);
    int member = zn_membership_check_file(&group->roster, file, has_same_file,
                                          zn_bootstrap_log_exists(&group->bootstrap));
    if (member == ZN_NO_SLOT)
        return 0;
    const char *name = group->options.name;
    return zn_error_set(diag, ZMQNET_ECONFIG,
                        "the new peers file removes every current member of the log%s%s. Keep %s "
                        "as a member until the new members have joined, and remove it in a second "
                        "edit. To wait for the new members, run: zmqnet wait --log",
                        *name ? " " : "", name, group->roster.replicas[member].name);
}

void zn_membership_driver_file_changed(struct zn_group *group)
{
    zn_schedule_turn(&group->actor);
    zmqnet_peers *file = zmqnet_node_peers(group->actor.node);
    if (!reserve_slots(group, zn_roster_slots_needed(&group->roster, file, NULL))) {
        zmqnet_peers_free(&file);
        return;
    }
    bool is_new[ZN_REPLICAS_MAX];
    bool is_reload = zn_replicas_set_file(&group->actor, file, is_new);
    roster_changed(group, is_new);
    if (!is_reload)
        return;
    for (int slot = 0; slot < group->roster.n; slot++)
        remind_if_removed(group, slot);
    zn_bootstrap_follow_file(&group->bootstrap, &group->roster);
    zn_membership_allow_transfer(&group->membership);
}

void zn_membership_driver_follow_raft(struct zn_group *group)
{
    struct zn_roster *roster = &group->roster;
    const struct zn_raft_status status = zn_group_raft_status(group);
    if (status.member_id != zn_roster_self(roster)->member_id) {
        zn_roster_set_own_id(roster, status.member_id);
        zn_replicas_pin_later(&group->actor);
    }
    if (status.role == ZMQNET_ROLE_MEMBER && status.configuration_index <= status.commit_index)
        forget_accepted_leader(roster);
    if (status.configuration == roster->configuration)
        return;
    if (!reserve_slots(group, zn_roster_slots_needed(roster, NULL, status.configuration)))
        return;
    /* Casting const away is safe: only the reference count changes. */
    struct zn_raft_command *configuration = (void *)(uintptr_t)status.configuration;
    bool is_new[ZN_REPLICAS_MAX];
    zn_roster_set_configuration(roster, zn_raft_command_ref(configuration), is_new);
    roster_changed(group, is_new);
}

void zn_membership_driver_tick(struct zn_group *group, int slot)
{
    struct zn_actor_peer *peer = &group->actor.peers[slot];
    if (peer->has_new_connection || zn_replicas_is_reminder_due(&group->actor, slot))
        remind_if_removed(group, slot);
    if (peer->has_new_connection)
        zn_health_report_again(&group->health);
    peer->has_new_connection = false;
}

/* Raft restarts from the latest snapshot, but the program cannot undo what it has applied since. So
 * the restart waits for a snapshot that covers all applied entries. */
void zn_membership_driver_follow_role(struct zn_group *group)
{
    const struct zn_raft_status status = zn_group_raft_status(group);
    bool is_unwanted = zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_NONE;
    if (is_unwanted && status.role == ZMQNET_ROLE_WITNESS)
        zn_raft_expect_removal(group->raft);
    if (group->policy.is_placed || !zn_membership_is_restart_due(&group->roster, &status))
        return;
    if (zn_raft_is_at_snapshot(group->raft))
        /* Retried in a later turn if it fails. */
        (void)!zn_raft_restart(group->raft, group->actor.now_us);
    else if (!zn_snapshot_take_is_paused(group))
        zn_snapshot_take_request(group, status.commit_index);
}

/* ---- another program ---- */

static const struct zn_program *own_program(const struct zn_group *group)
{
    return &group->applier.machine.program;
}

static bool is_other_program(const struct zn_group *group, const struct zn_program *program)
{
    return zn_group_keeps_state(group) && zn_program_is_other(program, own_program(group));
}

int zn_membership_driver_check_program(const struct zn_group *group, struct zmqnet_diag *diag)
{
    const struct zn_program program =
        zn_raft_configuration_program(zn_group_raft_status(group).configuration);
    if (!is_other_program(group, &program))
        return 0;
    return zn_error_set_for_path(diag, ZMQNET_ECONFIG, group->options.data_dir,
                                 ": " ZN_OTHER_PROGRAM_TEXT, zn_program_phrase(&program).text,
                                 zn_program_phrase(own_program(group)).text);
}

void zn_membership_driver_stop_other_program(struct zn_group *group)
{
    const struct zn_program *program = &group->roster.program;
    if (is_other_program(group, program))
        zn_events_report(&group->actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH, ZN_OTHER_PROGRAM_TEXT,
                         zn_program_phrase(program).text,
                         zn_program_phrase(own_program(group)).text);
}

/* ---- at the leader ---- */

static void gather_facts(const struct zn_group *group, struct zn_membership_facts *facts)
{
    assert(group->raft);
    facts->roster = &group->roster;
    facts->now_us = group->actor.now_us;
    facts->is_only_log = zn_schedule_is_alone(&group->actor);
    const struct zn_raft_status status = zn_group_raft_status(group);
    facts->last_index = status.last_index;
    /* Until a leader has committed an entry, the configuration of an earlier one may come back. */
    facts->uncommitted_index = 0;
    if (status.catch_up_index > status.commit_index)
        facts->uncommitted_index = status.last_index;
    else if (status.configuration_index > status.commit_index)
        facts->uncommitted_index = status.configuration_index;
    facts->may_need_rollback = !zn_divergence_is_unanimous(&group->divergence, &group->roster);
    compare_files(group, facts->has_same_file);
    zn_group_progress(group, facts->progress);
    for (int slot = 0; slot < group->roster.n; slot++)
        facts->preference[slot] =
            zn_health_peer_report(&group->health, &group->roster, slot, facts->now_us).preference;
    facts->preference[group->roster.self] = zn_group_preference(group);
}

void zn_membership_driver_reconcile(struct zn_group *group)
{
    struct zn_membership_facts facts;
    int leader = zn_group_find_leader(group);
    bool is_dropped = leader != ZN_NO_SLOT && !group->roster.replicas[leader].is_listed;
    if (is_dropped || group->membership.dropped_leader_us != 0) {
        gather_facts(group, &facts);
        zn_membership_watch_leader(&group->membership, &facts, leader);
    }
    if (group->round_driver.state != ZN_ROUND_IDLE)
        return; /* rule 8 of round_driver.h */
    if (!zn_membership_is_due(&group->membership, leader == group->roster.self,
                              group->actor.now_us))
        return;
    gather_facts(group, &facts);
    if (zn_upgrade_next_version(&group->roster) != 0)
        zn_divergence_hurry(&group->divergence);
    struct zn_membership_actions actions = zn_membership_step(&group->membership, &facts);
    bool ends_leadership = actions.transfer_to != ZN_NO_SLOT || actions.removes_leader;
    if (ends_leadership && !zn_actor_may_hand_over(&group->actor)) {
        zn_membership_allow_transfer(&group->membership);
        zn_raft_command_drop(&actions.configuration);
        return;
    }
    if (actions.transfer_to != ZN_NO_SLOT) {
        uint64_t member_id = group->roster.replicas[actions.transfer_to].member_id;
        (void)!zn_raft_transfer_leadership(group->raft, group->actor.now_us, member_id);
    }
    if (actions.configuration)
        (void)!zn_raft_propose_configuration(group->raft, group->actor.now_us,
                                             actions.configuration);
    zn_raft_command_drop(&actions.configuration);
}

bool zn_membership_driver_is_at_rest(const struct zn_group *group)
{
    /* After our own reload, every member seems to have another peers file until it has answered.
     * That answer resumes no group, because the member's file has not changed. */
    for (int slot = 0; slot < group->roster.n; slot++) {
        const struct zn_replica *replica = &group->roster.replicas[slot];
        if (slot == group->roster.self || replica->member.id == 0)
            continue;
        bool is_file_unknown = zn_node_awaits_config(group->actor.node, replica->node_index);
        ZN_SOMETIMES(is_file_unknown,
                     "a leader does not quiesce before it knows its members' files");
        if (is_file_unknown)
            return false;
    }
    struct zn_membership_facts facts;
    gather_facts(group, &facts);
    return zn_membership_is_at_rest(&facts);
}

unsigned zn_group_count_voters(const struct zn_group *group)
{
    return (unsigned)zn_roster_voters_n(&group->roster);
}

void zn_group_describe_members(struct zn_group *group, struct zmqnet_raft_status *log,
                               const struct zmqnet_peer_status *peers, size_t peers_n)
{
    const struct zn_roster *roster = &group->roster;
    struct zn_membership_facts facts;
    zn_roster_list_absent(roster, group->membership_driver.absent);
    log->absent = zn_group_has_left(group) ? "" : group->membership_driver.absent;
    zn_identity_list_unrelated(&group->bootstrap, roster, group->actor.now_us,
                               group->membership_driver.unrelated);
    log->unrelated = group->membership_driver.unrelated;
    bool is_leader = zn_group_is_leader(group);
    if (is_leader) {
        gather_facts(group, &facts);
        const struct zn_plan_step state = zn_membership_state(&facts);
        log->change = state.what;
        zn_upgrade_list_outdated(roster, group->membership_driver.outdated);
        log->outdated = group->membership_driver.outdated;
        /* The published indexes are from the last turn, and could be older than `change`. */
        log->last_index = facts.last_index;
        log->commit_index = zn_group_raft_status(group).commit_index;
        if (state.what != ZMQNET_CHANGE_COMPLETE)
            log->changing = roster->replicas[state.slot].name;
    }
    log->members = group->membership_driver.members;
    for (size_t i = 0; i < peers_n && !zn_group_has_left(group); i++) {
        int slot = zn_roster_find_name(roster, peers[i].name);
        if (slot == ZN_NO_SLOT || roster->replicas[slot].member.role == ZMQNET_ROLE_NONE)
            continue;
        assert(log->members_n < ZN_RAFT_MEMBERS_MAX);
        struct zmqnet_raft_member *member = &group->membership_driver.members[log->members_n++];
        *member = (struct zmqnet_raft_member){
            .name = peers[i].name,
            .role = roster->replicas[slot].member.role,
            .match_index = zn_status_match_index(group, slot),
            .clock_skew_s = zn_status_clock_skew_s(group, slot),
        };
        if (is_leader && member->role == ZMQNET_ROLE_LEARNER)
            zn_membership_estimate_learner(&group->membership, &facts, slot, member);
    }
}
