/* SPDX-License-Identifier: MIT */
#include "log/group/logging.h"

#include <inttypes.h>
#include <string.h>

#include "base/units.h"
#include "log/group/internal.h"
#include "log/protocols/contact.h"

/* ---- the leader ---- */

static void update_leader(struct zn_group *group, const struct zn_raft_status *raft)
{
    static const char *const causes[] = {
#define CAUSE(name, text) [ZN_RAFT_LEADER_CHANGE_##name] = text,
        ZN_RAFT_LEADER_CHANGES(CAUSE)
#undef CAUSE
    };
    struct zn_logging *logging = &group->logging;
    if (raft->term == logging->leader_term)
        return;
    int slot = zn_roster_find_id(&group->roster, raft->leader_id);
    if (slot == ZN_NO_SLOT)
        return;
    const char *leader = group->roster.replicas[slot].name;
    zn_actor_log(&group->actor, ZMQNET_LEVEL_INFO, "log.leader",
                 "leader=%s term=%" PRIu64 " was=%s cause=\"%s\"", leader, raft->term,
                 logging->leader_term == 0 ? "-" : logging->leader, causes[raft->leader_change]);
    logging->leader_term = raft->term;
    memcpy(logging->leader, leader, sizeof logging->leader);
}

/* ---- the configuration ---- */

/* Why a member differs between two configurations; NULL if it does not. `before` is NULL for an
 * added member, and `now` for a removed one. */
static const char *cause_of_change(const struct zn_raft_member *before,
                                   const struct zn_raft_member *now, enum zmqnet_role wanted)
{
    if (!before)
        return "it was added";
    if (!now && zn_raft_is_voter(before->role) && wanted != ZMQNET_ROLE_NONE)
        return "it is leaving to take another role, or to rejoin with a new data directory";
    if (!now)
        return "it was removed, or its role is now none";
    if (before->id != now->id)
        return "it is rejoining under a new member id, because it lost data or left the log";
    if (before->role == ZMQNET_ROLE_LEARNER && now->role == ZMQNET_ROLE_MEMBER)
        return "it has caught up";
    if (before->role != now->role)
        return "its role was changed";
    const struct zn_contact old = zn_contact_of_member(before);
    const struct zn_contact new = zn_contact_of_member(now);
    return zn_contact_equal(&old, &new) ? NULL : "its address or keys were changed";
}

static const struct zn_raft_member *find_member(const struct zn_raft_configuration *conf,
                                                const char *name)
{
    int position = zn_contact_find(conf, name);
    return position < 0 ? NULL : &conf->members[position];
}

static void log_member(struct zn_group *group, const char *name,
                       const struct zn_raft_member *before, const struct zn_raft_member *now,
                       uint64_t index)
{
    enum zmqnet_role wanted = zmqnet_peers_role(group->roster.file, group->options.name, name);
    const char *cause = cause_of_change(before, now, wanted);
    if (!cause)
        return;
    zn_actor_log(&group->actor, ZMQNET_LEVEL_INFO, "log.members",
                 "replica=%s role=%s was=%s entry=%" PRIu64 " cause=\"%s\"", name,
                 zmqnet_role_name(now ? now->role : ZMQNET_ROLE_NONE),
                 zmqnet_role_name(before ? before->role : ZMQNET_ROLE_NONE), index, cause);
}

/* Logs the renaming of a sole member. Returns false if the change is something else. */
static bool log_rename(struct zn_group *group, const struct zn_raft_configuration *before,
                       const struct zn_raft_configuration *now, uint64_t index)
{
    if (before->n != 1 || !zn_raft_is_sole_member(now, before->members[0].id))
        return false;
    const struct zn_contact old = zn_contact_of_member(&before->members[0]);
    const struct zn_contact new = zn_contact_of_member(&now->members[0]);
    if (strcmp(old.name, new.name) == 0)
        return false;
    ZN_SOMETIMES(true, "a sole member is renamed");
    zn_actor_log(&group->actor, ZMQNET_LEVEL_WARN, "log.renamed",
                 "replica=%s was=%s entry=%" PRIu64
                 " cause=\"the sole member was started under another name\"",
                 new.name, old.name, index);
    return true;
}

/* A change of one voter gives one log line. A replica that catches up sees several at once. */
static void update_configuration(struct zn_group *group, uint64_t index)
{
    struct zn_logging *logging = &group->logging;
    if (logging->configuration == group->roster.configuration)
        return;
    struct zn_raft_configuration before;
    struct zn_raft_configuration now;
    zn_raft_configuration_decode(logging->configuration, &before);
    zn_raft_configuration_decode(group->roster.configuration, &now);
    bool is_rename = log_rename(group, &before, &now, index);
    for (int i = 0; !is_rename && i < before.n; i++) {
        const struct zn_contact contact = zn_contact_of_member(&before.members[i]);
        log_member(group, contact.name, &before.members[i], find_member(&now, contact.name), index);
    }
    if (before.n > 0 && now.program.version > before.program.version)
        zn_actor_log(&group->actor, ZMQNET_LEVEL_INFO, "log.version",
                     "version=%u was=%u entry=%" PRIu64
                     " cause=\"every full member has announced it\"",
                     now.program.version, before.program.version, index);
    /* The first configuration that a process knows is no change. */
    for (int i = 0; !is_rename && before.n > 0 && i < now.n; i++) {
        const struct zn_contact contact = zn_contact_of_member(&now.members[i]);
        if (!find_member(&before, contact.name))
            log_member(group, contact.name, NULL, &now.members[i], index);
    }
    zn_raft_command_drop(&logging->configuration);
    logging->configuration = zn_raft_command_ref(group->roster.configuration);
}

static void update_role(struct zn_group *group, const struct zn_raft_status *raft)
{
    struct zn_logging *logging = &group->logging;
    const char *cause = "the configuration has changed";
    if (logging->member_id == 0)
        cause = "this replica has started";
    else if (logging->member_id != raft->member_id && zn_group_keeps_state(group))
        cause = "its data directory is stale";
    else if (logging->member_id != raft->member_id)
        cause = "it has learned of its removal";
    if (logging->role != raft->role)
        zn_actor_log(&group->actor, ZMQNET_LEVEL_INFO, "log.role", "role=%s was=%s cause=\"%s\"",
                     zmqnet_role_name(raft->role), zmqnet_role_name(logging->role), cause);
    logging->member_id = raft->member_id;
    logging->role = raft->role;
}

/* ---- overload ---- */

static void log_throttle(struct zn_group *group, const struct zmqnet_raft_status *before,
                         const struct zmqnet_raft_status *now)
{
    if (now->throttled && !before->throttled)
        zn_actor_log(&group->actor, ZMQNET_LEVEL_WARN, "log.throttled", "replica=%s per_s=%" PRIu64,
                     now->lagging,
                     (uint64_t)(ZN_SECOND / group->admission_driver.throttle.entry_us));
    if (now->throttled || !before->throttled)
        return;
    if (now->lagging[0] != '\0')
        zn_actor_log(&group->actor, ZMQNET_LEVEL_WARN, "log.unthrottled", "replica=%s cause=\"%s\"",
                     before->lagging, "throttling did not help it to catch up");
    else
        zn_actor_log(&group->actor, ZMQNET_LEVEL_INFO, "log.unthrottled", "replica=%s cause=\"%s\"",
                     before->lagging,
                     "it has caught up or is gone, or this replica is no longer the leader");
}

void zn_logging_overload(struct zn_group *group, const struct zmqnet_raft_status *before,
                         const struct zmqnet_raft_status *now)
{
    if (zn_group_is_stopped(group))
        return;
    zn_board_log_stuck(&group->board, &group->actor, now);
    if (now->one_disk && !before->one_disk)
        zn_actor_log(&group->actor, ZMQNET_LEVEL_WARN, "log.one_disk",
                     "entry=%" PRIu64 " cause=\"%s\"", now->commit_index,
                     "the witness is standing in for a member");
    if (before->one_disk && !now->one_disk && zn_group_is_leader(group))
        zn_actor_log(&group->actor, ZMQNET_LEVEL_INFO, "log.redundant", "entry=%" PRIu64,
                     now->commit_index);
    log_throttle(group, before, now);
}

/* ---- the turn ---- */

static void update_careless_callback(struct zn_group *group)
{
    const char *callback = group->actor.careless_callback;
    if (!callback || group->logging.has_careless_callback)
        return;
    group->logging.has_careless_callback = true;
    zn_actor_log(&group->actor, ZMQNET_LEVEL_ERROR, "log.bad_reply",
                 "callback=%s cause=\"its reply points to a local variable, so the caller gets no "
                 "reply. Set the reply with zmqnet_raft_copy_reply()\"",
                 callback);
}

void zn_logging_update(struct zn_group *group, const struct zn_raft_status *raft,
                       struct zn_condition condition)
{
    if (zn_group_is_stopped(group))
        return;
    if (!raft->is_recovering) {
        update_configuration(group, raft->configuration_index);
        update_role(group, raft);
    }
    update_leader(group, raft);
    update_careless_callback(group);
    if (!zn_group_is_frozen(group))
        zn_board_log_readiness(&group->board, &group->actor, condition);
}

/* ---- the state ---- */

void zn_logging_snapshot(struct zn_group *group, const struct zn_raft_snapshot *taken,
                         uint64_t took_us, const char *cause)
{
    zn_actor_log(&group->actor, ZMQNET_LEVEL_INFO, "log.snapshot",
                 "entry=%" PRIu64 " bytes=%" PRIu64 " took_ms=%" PRIu64 " cause=\"%s\"",
                 taken->index, taken->bytes, (uint64_t)(took_us / ZN_MS), cause);
}

void zn_logging_no_snapshot(struct zn_group *group, uint64_t index, const char *cause)
{
    zn_actor_log(&group->actor, ZMQNET_LEVEL_WARN, "log.no_snapshot",
                 "replays_from=%" PRIu64 " cause=\"%s\"", index, cause);
}

void zn_logging_installed(struct zn_group *group, const struct zn_raft_snapshot *installed)
{
    zn_actor_log(&group->actor, ZMQNET_LEVEL_INFO, "log.installed",
                 "entry=%" PRIu64 " bytes=%" PRIu64 " cause=\"%s\"", installed->index,
                 installed->bytes, "the leader has compacted entries that this replica lacks");
}

void zn_logging_converged(struct zn_group *group, uint64_t index, enum zn_alarm_end end)
{
    static const char *const causes[] = {
        [ZN_ALARM_END_PEERS_GONE] =
            "the members that disagreed now agree, are outvoted, or have left",
        [ZN_ALARM_END_STATE_REPLACED] = "its state was replaced by the leader's state",
        [ZN_ALARM_END_ACCEPTED] = "the operator has accepted the difference",
        [ZN_ALARM_END_CORRECTED] =
            "its replay agrees with a majority, and its earlier results are void",
    };
    enum zmqnet_level level = end == ZN_ALARM_END_CORRECTED ? ZMQNET_LEVEL_WARN : ZMQNET_LEVEL_INFO;
    zn_actor_log(&group->actor, level, "log.converged", "entry=%" PRIu64 " cause=\"%s\"", index,
                 causes[end]);
}
