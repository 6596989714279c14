/* SPDX-License-Identifier: MIT */
#include "group/logging.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "group/internal.h"

#define TEXT_MAX 512

__attribute__((format(printf, 4, 5))) static void log_line(const struct zmqnet_raft *group,
                                                           enum zmqnet_level level, const char *id,
                                                           const char *format, ...)
{
    const struct zn_logger *log = zn_node_logger(group->node);
    char text[TEXT_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    /* A thousand shards would all say the same. The parent sums them up. */
    if (group->shard.parent && (level == ZMQNET_LEVEL_INFO || strcmp(id, "log.unready") == 0))
        level = ZMQNET_LEVEL_DEBUG;
    if (group->options.name[0] == '\0')
        zn_logger_write(log, level, id, "%s", text);
    else
        zn_logger_write(log, level, id, "log=%s %s", group->options.name, text);
}

/* ---- the leader ---- */

static void update_leader(struct zmqnet_raft *group, const struct zn_raft_status *raft)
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
    log_line(group, ZMQNET_LEVEL_INFO, "log.leader",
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
        return "the peers file has added it";
    if (!now && zn_raft_is_voter(before->role) && wanted != ZMQNET_ROLE_NONE)
        return "it leaves to take another role, or to return with a new data directory";
    if (!now)
        return "the peers file has removed it, or gives it the role none";
    if (before->id != now->id)
        return "it returns under a new member id, having lost data or left the log";
    if (before->role == ZMQNET_ROLE_LEARNER && now->role == ZMQNET_ROLE_MEMBER)
        return "it has caught up";
    if (before->role != now->role)
        return "the peers file has changed its role";
    const struct zn_contact old = zn_contact_of_member(before);
    const struct zn_contact new = zn_contact_of_member(now);
    return zn_contact_equal(&old, &new) ? NULL : "the peers file has changed its address or keys";
}

static const struct zn_raft_member *find_member(const struct zn_raft_configuration *conf,
                                                const char *name)
{
    int position = zn_contact_find(conf, name);
    return position < 0 ? NULL : &conf->members[position];
}

static void log_member(struct zmqnet_raft *group, const char *name,
                       const struct zn_raft_member *before, const struct zn_raft_member *now,
                       uint64_t index)
{
    enum zmqnet_role wanted = zmqnet_peers_role(group->roster.file, group->options.name, name);
    const char *cause = cause_of_change(before, now, wanted);
    if (!cause)
        return;
    log_line(group, ZMQNET_LEVEL_INFO, "log.members",
             "replica=%s role=%s was=%s entry=%" PRIu64 " cause=\"%s\"", name,
             zmqnet_role_name(now ? now->role : ZMQNET_ROLE_NONE),
             zmqnet_role_name(before ? before->role : ZMQNET_ROLE_NONE), index, cause);
}

/* Logs the renaming of a sole member. Returns false if the change is something else. */
static bool log_rename(struct zmqnet_raft *group, const struct zn_raft_configuration *before,
                       const struct zn_raft_configuration *now, uint64_t index)
{
    if (before->n != 1 || !zn_raft_is_sole_member(now, before->members[0].id))
        return false;
    const struct zn_contact old = zn_contact_of_member(&before->members[0]);
    const struct zn_contact new = zn_contact_of_member(&now->members[0]);
    if (strcmp(old.name, new.name) == 0)
        return false;
    ZN_SOMETIMES(true, "a sole member is renamed");
    log_line(group, ZMQNET_LEVEL_WARN, "log.renamed",
             "replica=%s was=%s entry=%" PRIu64
             " cause=\"the sole member was started under another name\"",
             new.name, old.name, index);
    return true;
}

/* A change of one voter gives one log line. A replica that catches up sees several at once. */
static void update_configuration(struct zmqnet_raft *group, uint64_t index)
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
        log_line(group, ZMQNET_LEVEL_INFO, "log.version",
                 "version=%u was=%u entry=%" PRIu64 " cause=\"every full member has announced it\"",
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

static void update_role(struct zmqnet_raft *group, const struct zn_raft_status *raft)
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
        log_line(group, ZMQNET_LEVEL_INFO, "log.role", "role=%s was=%s cause=\"%s\"",
                 zmqnet_role_name(raft->role), zmqnet_role_name(logging->role), cause);
    if (group->shard.parent && logging->role == ZMQNET_ROLE_LEARNER &&
        raft->role == ZMQNET_ROLE_MEMBER)
        log_line(group->shard.parent, ZMQNET_LEVEL_INFO, "log.shard_joined", "shard=%u",
                 group->shard.shown.number);
    logging->member_id = raft->member_id;
    logging->role = raft->role;
}

/* ---- readiness: the beginning and the end of any problem ---- */

static void update_readiness(struct zmqnet_raft *group, enum zn_unready readiness)
{
    static const char *const causes[] = {
#define CAUSE(name, text) [ZN_UNREADY_##name] = text,
        ZN_UNREADY(CAUSE)
#undef CAUSE
    };
    struct zn_logging *logging = &group->logging;
    if (readiness != ZN_READY && logging->unready_since_us == 0) {
        logging->unready_since_us = group->now_us;
        logging->readiness = readiness;
        if (logging->was_ever_ready)
            log_line(group, ZMQNET_LEVEL_WARN, "log.unready", "cause=\"%s\"", causes[readiness]);
    } else if (readiness == ZN_READY && logging->unready_since_us != 0) {
        const char *problem =
            logging->was_ever_ready ? causes[logging->readiness] : "it was starting";
        log_line(group, ZMQNET_LEVEL_INFO, "log.ready", "after_ms=%" PRIu64 " was=\"%s\"",
                 (uint64_t)((group->now_us - logging->unready_since_us) / ZN_MS), problem);
        logging->unready_since_us = 0;
    }
    logging->was_ever_ready = logging->was_ever_ready || readiness == ZN_READY;
}

/* ---- overload ---- */

static void log_throttle(struct zmqnet_raft *group, const struct zmqnet_raft_status *before,
                         const struct zmqnet_raft_status *now)
{
    if (now->throttled && !before->throttled)
        log_line(group, ZMQNET_LEVEL_WARN, "log.throttled", "replica=%s per_s=%" PRIu64,
                 now->lagging, (uint64_t)(ZN_SECOND / group->admission_driver.throttle.entry_us));
    if (now->throttled || !before->throttled)
        return;
    if (now->lagging[0] != '\0')
        log_line(group, ZMQNET_LEVEL_WARN, "log.unthrottled", "replica=%s cause=\"%s\"",
                 before->lagging, "it does not catch up even so");
    else
        log_line(group, ZMQNET_LEVEL_INFO, "log.unthrottled", "replica=%s cause=\"%s\"",
                 before->lagging, "it has caught up or is gone, or this replica no longer leads");
}

void zn_logging_overload(struct zmqnet_raft *group, const struct zmqnet_raft_status *before,
                         const struct zmqnet_raft_status *now)
{
    if (zn_group_is_stopped(group))
        return;
    if (now->stuck[0] != '\0' && before->stuck[0] == '\0')
        log_line(group, ZMQNET_LEVEL_WARN, "log.stuck", "callback=%s for_s=%u", now->stuck,
                 now->stuck_s);
    if (now->one_disk && !before->one_disk)
        log_line(group, ZMQNET_LEVEL_WARN, "log.one_disk", "entry=%" PRIu64 " cause=\"%s\"",
                 now->commit_index, "the witness stands in for a member");
    if (before->one_disk && !now->one_disk && zn_group_is_leader(group))
        log_line(group, ZMQNET_LEVEL_INFO, "log.redundant", "entry=%" PRIu64, now->commit_index);
    log_throttle(group, before, now);
}

/* ---- the turn ---- */

void zn_logging_update(struct zmqnet_raft *group, const struct zn_raft_status *raft,
                       enum zn_unready readiness)
{
    if (zn_group_is_stopped(group))
        return;
    if (!raft->is_recovering) {
        update_configuration(group, raft->configuration_index);
        update_role(group, raft);
    }
    update_leader(group, raft);
    if (!zn_group_is_frozen(group))
        update_readiness(group, readiness);
}

void zn_logging_close(struct zn_logging *logging) { zn_raft_command_drop(&logging->configuration); }

/* ---- the state ---- */

void zn_logging_snapshot(struct zmqnet_raft *group, const struct zn_raft_snapshot *taken,
                         uint64_t took_us, const char *cause)
{
    log_line(group, ZMQNET_LEVEL_INFO, "log.snapshot",
             "entry=%" PRIu64 " bytes=%" PRIu64 " took_ms=%" PRIu64 " cause=\"%s\"", taken->index,
             taken->bytes, (uint64_t)(took_us / ZN_MS), cause);
}

void zn_logging_no_snapshot(struct zmqnet_raft *group, uint64_t index, const char *cause)
{
    log_line(group, ZMQNET_LEVEL_WARN, "log.no_snapshot", "replays_from=%" PRIu64 " cause=\"%s\"",
             index, cause);
}

void zn_logging_installed(struct zmqnet_raft *group, const struct zn_raft_snapshot *installed)
{
    log_line(group, ZMQNET_LEVEL_INFO, "log.installed",
             "entry=%" PRIu64 " bytes=%" PRIu64 " cause=\"%s\"", installed->index, installed->bytes,
             "the leader has compacted entries that this replica lacks");
}

void zn_logging_shard_left(struct zmqnet_raft *group)
{
    log_line(group->shard.parent, ZMQNET_LEVEL_INFO, "log.shard_left", "shard=%u",
             group->shard.shown.number);
}

void zn_logging_scrubbed(struct zmqnet_raft *group, uint64_t took_us, bool is_first)
{
    log_line(group, is_first ? ZMQNET_LEVEL_DEBUG : ZMQNET_LEVEL_INFO, "log.scrubbed",
             "took_ms=%" PRIu64, (uint64_t)(took_us / ZN_MS));
}

void zn_logging_converged(struct zmqnet_raft *group, uint64_t index, enum zn_alarm_end end)
{
    static const char *const causes[] = {
        [ZN_ALARM_END_OPPONENTS_GONE] = "those that contradicted it have diverged, left, or agree",
        [ZN_ALARM_END_STATE_REPLACED] = "it has got the state of the leader",
        [ZN_ALARM_END_ACCEPTED] = "the operator has accepted the difference",
        [ZN_ALARM_END_CORRECTED] =
            "its replay agrees with a majority, and the results that it gave before are void",
    };
    enum zmqnet_level level = end == ZN_ALARM_END_CORRECTED ? ZMQNET_LEVEL_WARN : ZMQNET_LEVEL_INFO;
    log_line(group, level, "log.converged", "entry=%" PRIu64 " cause=\"%s\"", index, causes[end]);
}
