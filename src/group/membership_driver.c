/* SPDX-License-Identifier: MIT */
#include "group/membership_driver.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/errors.h"
#include "cluster/upgrade.h"
#include "group/internal.h"
#include "log/logs.h"
#include "log/shards.h"

#define REMIND_US (10 * ZN_SECOND)

/* ---- connections to the members ---- */

/* Any replica may be the last to hold a shard when the next file drops it. */
static void add_holders(struct zn_contacts *all, const struct zmqnet_raft *parent)
{
    const struct zn_shards *shards = parent->shards;
    for (size_t i = 0; i < zmqnet_peers_count(parent->roster.file); i++) {
        const struct zn_contact contact = zn_contact_from_peers(parent->roster.file, (int)i);
        zn_contact_add(all, &contact);
    }
    for (int i = 0; i < shards->unlisted_n; i++)
        zn_contact_add(all, &shards->unlisted[i].contact);
}

void zn_membership_driver_pin(struct zn_groups *groups)
{
    zmqnet_node *node = groups->logs[0]->node;
    struct zn_contacts *all = malloc(sizeof *all);
    if (!all)
        return;
    bool is_needed = false;
    all->at[0] = zn_node_contact(node, zn_node_find(node, zmqnet_node_name(node)));
    all->n = 1;
    ZN_GROUPS_EACH (group, &groups->schedule) {
        is_needed = is_needed || group->shards || group->roster.configuration;
        if (group->shards)
            add_holders(all, group);
        else if (zn_roster_needs_unlisted(&group->roster))
            zn_contact_merge(all, group->roster.configuration);
    }
    zn_contact_sort(all); /* so that it changes only when a replica comes or goes */
    groups->must_pin = is_needed && zn_node_pin_peers(node, all->at, all->n) != 0;
    free(all);
}

static void pin_later(struct zmqnet_raft *group)
{
    if (group->groups)
        group->groups->must_pin = true;
}

/* ---- the roster ---- */

/* Grows the large per-slot tables, which have only as many slots as the roster needs. */
static bool reserve_slots(struct zmqnet_raft *group, int needed)
{
    struct zn_roster *roster = &group->roster;
    if (needed <= roster->slots_max)
        return true;
    size_t n = (size_t)roster->slots_max;
    if (!ZN_ARRAY_RESIZE(roster->replicas, n, (size_t)needed) ||
        !ZN_ARRAY_RESIZE(group->bootstrap.replicas, n, (size_t)needed) ||
        !ZN_ARRAY_RESIZE(group->divergence.peers, n, (size_t)needed)) {
        zn_events_out_of_memory(group);
        return false;
    }
    roster->slots_max = needed;
    group->divergence.peers_n = needed;
    return true;
}

void zn_membership_driver_close(struct zmqnet_raft *group)
{
    zn_roster_close(&group->roster);
    free(group->roster.replicas);
    free(group->bootstrap.replicas);
    free(group->divergence.peers);
}

/* The slot now belongs to another replica, so every module forgets the former one. */
static void reset_slot(struct zmqnet_raft *group, int slot)
{
    struct zn_replica *replica = &group->roster.replicas[slot];
    assert(!group->catchup.reads[slot]);
    /* Another group may have connected it already, and then no event will say so. */
    replica->is_up = zn_node_is_up(group->node, replica->node_index);
    group->membership_driver.peers[slot] =
        (struct zn_membership_peer){.has_new_connection = replica->is_up};
    zn_bootstrap_forget(&group->bootstrap, slot);
    zn_membership_forget(&group->membership, slot);
    zn_divergence_forget(&group->divergence, slot);
    zn_health_forget(&group->health, slot);
    zn_bootstrap_driver_forget(&group->bootstrap_driver, slot);
    zn_status_forget(&group->reports, slot);
    zn_outbox_forget(&group->outbox, slot);
    if (group->shards) {
        group->shards->founding.peers[slot] = (struct zn_founding_peer){0};
        group->shards->map.peers[slot] = (struct zn_shard_view){0};
    }
}

static void roster_changed(struct zmqnet_raft *group, const bool is_new[ZN_REPLICAS_MAX])
{
    for (int slot = 0; slot < group->roster.n; slot++) {
        struct zn_replica *replica = &group->roster.replicas[slot];
        replica->node_index = zn_node_find(group->node, replica->name);
        if (is_new[slot])
            reset_slot(group, slot);
        if (group->shards) /* keep its shard reports, even if the peers file drops it */
            replica->is_pinned = replica->node_index >= 0;
    }
    pin_later(group);
}

int zn_membership_driver_add_unlisted(struct zmqnet_raft *group, const char *name)
{
    bool is_new[ZN_REPLICAS_MAX] = {false};
    if (!reserve_slots(group, zn_roster_slots_needed(&group->roster, NULL, NULL)))
        return ZN_NO_SLOT;
    int slot = zn_roster_add_unlisted(&group->roster, name, is_new);
    roster_changed(group, is_new);
    return slot;
}

static void forget_accepted_leader(struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        roster->replicas[slot].is_accepted_leader = false;
}

void zn_membership_driver_accept_leader(struct zmqnet_raft *group, const char *name)
{
    int slot = zn_roster_find_name(&group->roster, name);
    if (slot != ZN_NO_SLOT && group->roster.replicas[slot].is_accepted_leader)
        return;
    forget_accepted_leader(&group->roster);
    slot = zn_membership_driver_add_unlisted(group, name);
    if (slot != ZN_NO_SLOT)
        group->roster.replicas[slot].is_accepted_leader = true;
}

/* Asks a replica that the new peers file removes to reload that file, since `zmqnet reload` does
 * not contact it. The reload may fail, so the request is repeated for as long as it is a member. */
static void remind_if_removed(struct zmqnet_raft *group, int slot)
{
    const struct zn_replica *replica = &group->roster.replicas[slot];
    group->membership_driver.peers[slot].remind_us = 0;
    bool is_needed = group->shards ? replica->node_index >= 0 : replica->member.id != 0;
    /* A shard leaves this to its parent. */
    if (slot == group->roster.self || !is_needed || group->shard.parent)
        return;
    if (replica->is_listed)
        return;
    if (zn_node_config_matches(group->node, replica->node_index))
        return;
    zn_outbox_send(group, slot, &(struct zn_cluster_message){.type = ZN_CLUSTER_MSG_REMOVED});
    group->membership_driver.peers[slot].remind_us = group->now_us + REMIND_US;
}

static void compare_files(const struct zmqnet_raft *group, bool has_same_file[ZN_REPLICAS_MAX])
{
    for (int slot = 0; slot < group->roster.n; slot++) {
        const struct zn_replica *replica = &group->roster.replicas[slot];
        has_same_file[slot] = zn_node_config_matches(group->node, replica->node_index);
    }
}

int zn_membership_driver_check_file(const struct zmqnet_raft *group, const zmqnet_peers *file,
                                    struct zmqnet_diag *diag)
{
    bool has_same_file[ZN_REPLICAS_MAX];
    compare_files(group, has_same_file);
    int member = zn_membership_check_file(&group->roster, file, has_same_file,
                                          group->bootstrap.own.knows_of_log);
    if (member == ZN_NO_SLOT)
        return 0;
    const char *name = group->options.name;
    return zn_error_set(diag, ZMQNET_ECONFIG,
                        "the new peers file keeps no member of the log%s%s: keep %s a member until "
                        "the new ones have joined (zmqnet wait --log), and remove it with the next "
                        "edit",
                        *name ? " " : "", name, group->roster.replicas[member].name);
}

void zn_membership_driver_file_changed(struct zmqnet_raft *group)
{
    zn_schedule_turn(group);
    zmqnet_peers *file = zmqnet_node_peers(group->node);
    if (!reserve_slots(group, zn_roster_slots_needed(&group->roster, file, NULL))) {
        zmqnet_peers_free(&file);
        return;
    }
    bool is_reload = group->roster.file && group->roster.file != file;
    bool is_new[ZN_REPLICAS_MAX];
    zn_roster_set_file(&group->roster, file, is_new);
    zn_roster_set_self(&group->roster, zmqnet_node_name(group->node), is_new);
    struct zn_program *announced = &group->roster.replicas[group->roster.self].announced;
    snprintf(announced->name, sizeof announced->name, "%s", group->options.program);
    announced->version = group->options.announced_version;
    roster_changed(group, is_new);
    if (!is_reload)
        return;
    for (int slot = 0; slot < group->roster.n; slot++)
        remind_if_removed(group, slot);
    zn_bootstrap_follow_file(&group->bootstrap, &group->roster, group->now_us);
    zn_membership_file_changed(&group->membership);
}

void zn_membership_driver_follow_raft(struct zmqnet_raft *group)
{
    struct zn_roster *roster = &group->roster;
    const struct zn_raft_status status = zn_group_raft_status(group);
    if (status.member_id != zn_roster_self(roster)->member_id) {
        zn_roster_set_own_id(roster, status.member_id);
        pin_later(group);
    }
    if (roster->is_of_shard && status.role == ZMQNET_ROLE_MEMBER &&
        status.configuration_index <= status.commit_index)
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

void zn_membership_driver_peer_changed(struct zmqnet_raft *group, int slot, enum zmqnet_state state)
{
    group->roster.replicas[slot].is_up = state == ZMQNET_STATE_UP || state == ZMQNET_STATE_SUSPECT;
    group->roster.replicas[slot].is_closing = state == ZMQNET_STATE_CLOSING;
    if (state != ZMQNET_STATE_SUSPECT)
        group->roster.replicas[slot].announced = (struct zn_program){0};
    /* Nothing is sent before the tick: the mesh's handshake has to leave first. */
    if (state == ZMQNET_STATE_UP)
        group->membership_driver.peers[slot].has_new_connection = true;
}

/* Warns of a dropped replica that still leads shards, although it was asked to reload. */
static void report_old_file(struct zmqnet_raft *parent, int slot)
{
    const struct zn_shard_view *view = &parent->shards->map.peers[slot];
    if (view->is_current && !zn_bitmap_is_empty(&view->sets.of[ZN_SHARDS_LED]))
        zn_events_report(parent, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "%s still leads shards, and lacks the peers file that drops it: copy that "
                         "to its machine",
                         parent->roster.replicas[slot].name);
}

void zn_membership_driver_tick(struct zmqnet_raft *group, int slot)
{
    struct zn_membership_peer *peer = &group->membership_driver.peers[slot];
    bool is_reminder_due = peer->remind_us != 0 && group->now_us >= peer->remind_us;
    if (peer->has_new_connection || is_reminder_due)
        remind_if_removed(group, slot);
    if (is_reminder_due && peer->remind_us != 0 && group->shards)
        report_old_file(group, slot);
    if (peer->has_new_connection)
        zn_health_report_again(&group->health);
    peer->has_new_connection = false;
}

/* Raft restarts from the latest snapshot, but the program cannot undo what it has applied since. So
 * the restart waits for a snapshot that covers all applied entries. */
void zn_membership_driver_follow_role(struct zmqnet_raft *group)
{
    const struct zn_raft_status status = zn_group_raft_status(group);
    bool is_unwanted = zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_NONE;
    if (is_unwanted && status.role == ZMQNET_ROLE_WITNESS)
        zn_raft_expect_removal(group->raft);
    if (group->shard.parent || !zn_membership_is_restart_due(&group->roster, &status))
        return;
    if (zn_raft_is_at_snapshot(group->raft))
        /* Retried in a later turn if it fails. */
        (void)!zn_raft_restart(group->raft, group->now_us);
    else if (!zn_snapshot_take_is_paused(group))
        zn_snapshot_take_request(group, status.commit_index);
}

/* ---- another program ---- */

static bool is_other_program(const struct zmqnet_raft *group, const struct zn_program *program)
{
    return zn_group_keeps_state(group) && zn_program_is_other(program, group->options.program);
}

int zn_membership_driver_check_program(const struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    const struct zn_program program =
        zn_raft_configuration_program(zn_group_raft_status(group).configuration);
    if (!is_other_program(group, &program))
        return 0;
    return zn_error_set(diag, ZMQNET_ECONFIG, "%.200s: " ZN_OTHER_PROGRAM_TEXT,
                        group->options.data_dir, zn_program_text(program.name),
                        zn_program_text(group->options.program));
}

void zn_membership_driver_stop_other_program(struct zmqnet_raft *group)
{
    const struct zn_program *program = &group->roster.program;
    if (is_other_program(group, program))
        zn_events_report(group, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH, ZN_OTHER_PROGRAM_TEXT,
                         zn_program_text(program->name), zn_program_text(group->options.program));
}

/* ---- at the leader ---- */

static void gather_facts(const struct zmqnet_raft *group, struct zn_membership_facts *facts)
{
    assert(group->raft);
    facts->roster = &group->roster;
    facts->now_us = group->now_us;
    facts->name_hash = group->name_hash;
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
}

void zn_membership_driver_reconcile(struct zmqnet_raft *group)
{
    struct zn_membership_facts facts;
    int leader = zn_group_find_leader(group);
    bool is_dropped = leader != ZN_NO_SLOT && !group->roster.replicas[leader].is_listed;
    if (is_dropped || group->membership.dropped_leader_us != 0) {
        gather_facts(group, &facts);
        zn_membership_watch_leader(&group->membership, &facts, leader);
    }
    if (!zn_membership_is_due(&group->membership, leader == group->roster.self, group->now_us))
        return;
    gather_facts(group, &facts);
    if (zn_upgrade_next_version(&group->roster) != 0)
        zn_divergence_hurry(&group->divergence);
    struct zn_membership_actions actions = zn_membership_step(&group->membership, &facts);
    if (actions.transfer_to != ZN_NO_SLOT) {
        uint64_t member_id = group->roster.replicas[actions.transfer_to].member_id;
        (void)!zn_raft_transfer_leadership(group->raft, group->now_us, member_id);
    }
    if (actions.configuration)
        (void)!zn_raft_propose_configuration(group->raft, group->now_us, actions.configuration);
    zn_raft_command_drop(&actions.configuration);
}

bool zn_membership_driver_is_at_rest(const struct zmqnet_raft *group)
{
    /* After our own reload, every member seems to have another peers file until it has answered.
     * That answer resumes no shard, because the member's file has not changed. */
    for (int slot = 0; slot < group->roster.n; slot++) {
        const struct zn_replica *replica = &group->roster.replicas[slot];
        if (slot == group->roster.self || replica->member.id == 0)
            continue;
        bool is_file_unknown = zn_node_awaits_config(group->node, replica->node_index);
        ZN_SOMETIMES(is_file_unknown,
                     "a leader does not quiesce before it knows its members' files");
        if (is_file_unknown)
            return false;
    }
    struct zn_membership_facts facts;
    gather_facts(group, &facts);
    return zn_membership_is_at_rest(&facts);
}

void zn_membership_driver_status(struct zmqnet_raft *group, struct zmqnet_raft_status *log,
                                 const struct zmqnet_peer_status *peers, size_t peers_n)
{
    const struct zn_roster *roster = &group->roster;
    struct zn_membership_facts facts;
    zn_roster_list_absent(roster, group->membership_driver.absent);
    log->absent = zn_group_has_left(group) ? "" : group->membership_driver.absent;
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
