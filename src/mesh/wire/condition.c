/* SPDX-License-Identifier: MIT */
#include "mesh/wire/condition.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

/* What a cause prevents. */
#define NOTHING 0
#define SERVING ZMQNET_CAN_SERVE
#define EXECUTING ZMQNET_CAN_EXECUTE
#define FOLLOWING (ZMQNET_CAN_APPLY | ZMQNET_CAN_SERVE)
#define ITS_STATE (FOLLOWING | ZMQNET_CAN_EXECUTE) /* the replica still votes and stores */
#define ITS_VOTE (FOLLOWING | ZMQNET_CAN_VOTE)
#define EVERYTHING ZN_CAN_ALL

/* When a cause needs a person. */
#define AT_ONCE 0
#define SOON ZN_HEALTH_PATIENCE_S
#define LATER ZN_UPGRADE_PATIENCE_S
#define NEVER UINT32_MAX

#define ROW(cause, name, kind, lacks, code, patience_s, deploy, action, text)                      \
    [ZN_CONDITION_##cause] = {name,                                                                \
                              ZN_CLASS_##kind,                                                     \
                              lacks,                                                               \
                              ZMQNET_PROBLEM_##code,                                               \
                              patience_s,                                                          \
                              ZN_DEPLOY_##deploy,                                                  \
                              ZMQNET_ACTION_##action,                                              \
                              text}

static const struct zn_condition_row rows[ZN_CONDITION_NONE] = {
    ROW(YIELDED, "yielded", FAULT, EVERYTHING, SUPERSEDED, AT_ONCE, WAITS, REPLACE,
        "%s has data from before a restore, and is not in use"),
    ROW(HALTED, "halted", FAULT, EVERYTHING, MACHINE_BLOCKED, AT_ONCE, WAITS, RESTART,
        "%s has stopped working after an error"),
    ROW(CONFLICT, "conflict", FAULT, ITS_STATE, CONFLICT, AT_ONCE, WAITS, CHOOSE_DATA,
        "%s refuses requests, because another machine has unrelated data"),
    ROW(DIRECTORY_REMOVED, "directory_removed", FAULT, EVERYTHING, DISK_FAILED, AT_ONCE, WAITS,
        CREATE_DIRECTORY, "The files of %s have been deleted"),
    ROW(DISK_OVERFLOWED, "disk_overflowed", FAULT, EVERYTHING, DISK_FAILED, AT_ONCE, WAITS,
        FREE_SPACE, "%s cannot use its disk, because the disk is full"),
    ROW(DISK_FAILED, "disk_failed", FAULT, EVERYTHING, DISK_FAILED, AT_ONCE, WAITS, REPAIR_DISK,
        "%s cannot use its disk"),
    ROW(BLOCKED, "blocked", FAULT, FOLLOWING, MACHINE_BLOCKED, AT_ONCE, WAITS, INSPECT,
        "%s is waiting for an administrator"),
    ROW(REPLAY_DIVERGED, "replay_diverged", FAULT, ITS_STATE, REPLAY_DIVERGED, AT_ONCE, WAITS,
        INSPECT, "After a restart, %s has computed different data than before"),
    ROW(DIVERGED, "diverged", FAULT, ITS_STATE, DIVERGED, AT_ONCE, WAITS, INSPECT,
        "The data at %s differs from the data at the other machines"),
    ROW(DISPUTED, "disputed", FAULT, ITS_STATE, DIVERGED, AT_ONCE, WAITS, CHOOSE_DATA,
        "The data at %s differs from the data at another machine"),
    ROW(STOPPED_OUTDATED, "stopped_outdated", FAULT, ITS_STATE, CANNOT_APPLY, AT_ONCE, CORRECTS,
        UPGRADE, "%s has stopped processing changes until it is upgraded"),
    ROW(CANNOT_APPLY, "cannot_apply", FAULT, ITS_STATE, CANNOT_APPLY, AT_ONCE, WAITS, INSPECT,
        "%s has stopped processing changes"),
    ROW(STUCK, "stuck", FAULT, ITS_STATE, STUCK, SOON, WAITS, RESTART,
        "The application at %s is not responding"),
    ROW(SAVE_STUCK, "save_stuck", FAULT, NOTHING, STUCK, SOON, CONTINUES, RESTART,
        "The application at %s does not finish saving its data"),

    ROW(STOPPING, "stopping", PROGRESS, ITS_STATE, MACHINE_DOWN, SOON, WAITS, RESTART,
        "%s is shutting down"),
    ROW(SUSPENDED, "suspended", PROGRESS, FOLLOWING, CHANGING, NEVER, WAITS, WAIT,
        "%s refuses requests until it belongs to an installation again"),
    ROW(NOT_SET_UP, "not_set_up", PROGRESS, FOLLOWING, NOT_SET_UP, AT_ONCE, WAITS, SET_UP,
        "%s has no data, and is not set up yet"),
    ROW(NO_MAJORITY, "no_majority", PROGRESS, FOLLOWING, CUT_OFF, SOON, WAITS, REPAIR_NETWORK,
        "%s cannot reach a majority of the machines"),
    ROW(REJOINING, "rejoining", PROGRESS, ITS_VOTE, CATCHING_UP, NEVER, WAITS, WAIT,
        "%s is catching up"),
    ROW(NO_LEADER, "no_leader", PROGRESS, FOLLOWING, CUT_OFF, SOON, WAITS, REPAIR_NETWORK,
        "%s has no contact with the leading machine"),
    ROW(NO_ROLE, "no_role", PROGRESS, FOLLOWING, CATCHING_UP, NEVER, WAITS, WAIT,
        "%s has not joined the other machines yet"),
    ROW(SHARDS_UNAVAILABLE, "shards_unavailable", PROGRESS, FOLLOWING, CUT_OFF, SOON, WAITS,
        REPAIR_NETWORK, "%s cannot reach most parts of the data"),
    ROW(BEHIND, "behind", PROGRESS, FOLLOWING, CATCHING_UP, NEVER, WAITS, WAIT,
        "%s is catching up"),
    ROW(SHARDS_BEHIND, "shards_behind", PROGRESS, NOTHING, CATCHING_UP, NEVER, WAITS, WAIT,
        "%s is catching up"),

    /* The rollout decides whether a replica with such a release is ready. */
    ROW(MIGRATION_FAILED, "migration_failed", MISFIT, EXECUTING, MIGRATION_FAILED, AT_ONCE,
        CORRECTS, CORRECT_RELEASE,
        "The new version of the application at %s could not upgrade the data"),
    ROW(RELEASE_REFUSED, "release_refused", MISFIT, EXECUTING, RELEASE_REFUSED, AT_ONCE, CORRECTS,
        CORRECT_RELEASE, "The version of the application at %s does not fit the data"),
    ROW(OUTDATED, "outdated", MISFIT, EXECUTING, UPGRADE_PENDING, LATER, CONTINUES, UPGRADE,
        "%s has not been upgraded yet"),
    ROW(MIGRATING, "migrating", RELEASE, EXECUTING, MIGRATING, NEVER, WAITS, WAIT,
        "%s is upgrading the data"),
    ROW(AWAITS_MIGRATION, "awaits_migration", RELEASE, EXECUTING, STARTING, NEVER, CONTINUES, WAIT,
        "The application at %s is waiting for an upgrade of the data"),
    ROW(INDEXING, "indexing", RELEASE, EXECUTING, STARTING, NEVER, WAITS, WAIT,
        "The application at %s is preparing its data"),
    ROW(RELEASE_STARTING, "starting", RELEASE, NOTHING, STARTING, NEVER, WAITS, WAIT,
        "The application at %s is starting"),

    ROW(IMPORTING, "importing", WARNING, EXECUTING, PROGRAM, AT_ONCE, WAITS, REPEAT_IMPORT,
        "%s refuses requests, because an import of data has not finished"),
    ROW(SLOW_TRANSACTION, "slow_transaction", WARNING, NOTHING, STUCK, SOON, WAITS, RESTART,
        "The application at %s is taking long over one request"),
    ROW(SHORT_OF_SPACE, "short_of_space", WARNING, NOTHING, DISK_FULL, AT_ONCE, CONTINUES,
        FREE_SPACE, "The disk of %s is nearly full"),
    ROW(PROGRAM, "program", WARNING, NOTHING, PROGRAM, AT_ONCE, WAITS, INSPECT,
        "The application at %s needs attention"),
    ROW(QUERY_SUSPENDED, "query_suspended", WARNING, NOTHING, QUERY_SUSPENDED, AT_ONCE, CONTINUES,
        CORRECT_RELEASE, "%s refuses a certain request, because that request took too long"),

    ROW(REMOVED, "removed", MACHINE, EVERYTHING, MACHINE_REMOVED, AT_ONCE, WAITS, JOIN,
        "%s has been removed from the installation"),
    ROW(SUPERSEDED, "superseded", MACHINE, EVERYTHING, SUPERSEDED, AT_ONCE, WAITS, JOIN,
        "The installation has recovered without %s"),
    ROW(MACHINE_DIRECTORY_REMOVED, "machine_directory_removed", MACHINE, NOTHING, DISK_FAILED,
        AT_ONCE, WAITS, CREATE_DIRECTORY, "The files of %s have been deleted"),
    ROW(MACHINE_FILE_FAILED, "machine_file_failed", MACHINE, NOTHING, DISK_FAILED, AT_ONCE, WAITS,
        REPAIR_DISK, "%s cannot store the list of machines"),
    ROW(JOIN_BLOCKED, "join_blocked", MACHINE, SERVING, CHANGING, SOON, WAITS, INSPECT,
        "%s cannot join the installation"),
    ROW(MUST_REOPEN, "must_reopen", MACHINE, SERVING, CHANGING, SOON, WAITS, RESTART,
        "The application at %s must start again"),
    ROW(JOINING, "joining", MACHINE, SERVING, CHANGING, NEVER, WAITS, WAIT,
        "%s is joining an installation, or is recovering"),
    ROW(RESTORE_BLOCKED, "restore_blocked", MACHINE, NOTHING, CHANGE_BLOCKED, AT_ONCE, WAITS,
        OPEN_LOG, "Machines cannot be added or removed until %s has restored all of its data"),
    ROW(SPLIT, "split", MACHINE, NOTHING, SPLIT_CLUSTER, AT_ONCE, WAITS, CHOOSE_DATA,
        "The installation has split into two parts, which have different data"),
    ROW(CLONED, "cloned", MACHINE, NOTHING, SPLIT_CLUSTER, AT_ONCE, WAITS, STOP_CLONE,
        "A copy of a machine is running, and has different data"),
    ROW(SYSTEM_LOG_FAILED, "system_log_failed", MACHINE, NOTHING, DISK_FAILED, SOON, WAITS,
        REPAIR_DISK, "%s cannot take part in changes of the installation"),
    ROW(SYSTEM_LOG_LEADERLESS, "system_log_leaderless", MACHINE, NOTHING, CHANGE_BLOCKED, SOON,
        WAITS, FIX_CAUSES, "Machines cannot be added or removed"),
    ROW(SYSTEM_LOG_LOST, "system_log_lost", MACHINE, NOTHING, CHANGE_BLOCKED, SOON, WAITS, RECOVER,
        "%s has lost some of its files, so machines cannot be added or removed"),
};

const struct zn_condition_row *zn_condition_row(enum zn_condition_cause cause)
{
    assert(cause < ZN_CONDITION_NONE && rows[cause].name != nullptr);
    return &rows[cause];
}

uint64_t zn_condition_causes_of(enum zn_condition_class kind)
{
    uint64_t causes = 0;
    for (unsigned cause = 0; cause < ZN_CONDITION_NONE; cause++)
        causes |= (uint64_t)(rows[cause].kind == kind) << cause;
    return causes;
}

uint64_t zn_condition_causes_for(enum zn_deploy_gate deploy)
{
    uint64_t causes = 0;
    for (unsigned cause = 0; cause < ZN_CONDITION_NONE; cause++)
        causes |= (uint64_t)(rows[cause].deploy == deploy) << cause;
    return causes;
}

enum zn_condition_cause zn_condition_main_cause(uint64_t causes)
{
    return (enum zn_condition_cause)__builtin_ctzll(causes | ZN_BECAUSE(NONE));
}

const char *zmqnet_condition_name(uint64_t condition)
{
    const enum zn_condition_cause cause = zn_condition_main_cause(condition);
    if (cause != ZN_CONDITION_NONE)
        return rows[cause].name;
    return condition == 0 ? "fit" : "?";
}

struct zn_condition_text zn_condition_text(enum zn_condition_cause cause, const char *machine)
{
    struct zn_condition_text sentence;
    snprintf(sentence.text, sizeof sentence.text,
             cause != ZN_CONDITION_NONE ? rows[cause].text : "%s is not ready", machine);
    return sentence;
}

/* ---- for the replica ---- */

void zn_condition_add(struct zn_condition *condition, enum zn_condition_cause cause)
{
    condition->can &= ~zn_condition_row(cause)->lacks;
    condition->causes |= UINT64_C(1) << cause;
}

enum zn_condition_cause zn_condition_of_disk_error(int error)
{
    if (error == ENOSPC || error == EDQUOT)
        return ZN_CONDITION_DISK_OVERFLOWED;
    return error == ENOENT ? ZN_CONDITION_DIRECTORY_REMOVED : ZN_CONDITION_DISK_FAILED;
}

/* The alarms of a sharded log are those of its worst shard. */
uint64_t zn_condition_causes_in(const struct zmqnet_raft_status *log)
{
    const bool is_saving = strcmp(log->stuck, "save") == 0;
    uint64_t causes = (log->yielded ? ZN_BECAUSE(YIELDED) : 0) |
                      (log->conflict ? ZN_BECAUSE(CONFLICT) : 0) |
                      (log->awaits_set_up ? ZN_BECAUSE(NOT_SET_UP) : 0) |
                      (log->short_of_space ? ZN_BECAUSE(SHORT_OF_SPACE) : 0);
    if (log->replay_diverged_to != 0)
        causes |= ZN_BECAUSE(REPLAY_DIVERGED);
    else if (log->diverged_index != 0)
        causes |= log->diverged ? ZN_BECAUSE(DIVERGED) : ZN_BECAUSE(DISPUTED);
    if (log->stopped_index != 0 || log->shards.stopped_n > 0)
        causes |= ZN_BECAUSE(CANNOT_APPLY);
    if (log->stuck[0] != '\0')
        causes |= is_saving ? ZN_BECAUSE(SAVE_STUCK) : ZN_BECAUSE(STUCK);
    else if (log->executing_s != 0)
        causes |= ZN_BECAUSE(SLOW_TRANSACTION);
    if (log->shards.count > 0 && (log->recovering || log->shards.working_n < log->shards.held_n))
        causes |= ZN_BECAUSE(SHARDS_BEHIND);
    return causes;
}

/* ---- a replica of 0.5.0 ---- */

static uint64_t derive_release(const struct zmqnet_raft_status *log)
{
    static const struct {
        const char *standing;
        uint64_t cause;
    } standings[] = {
        {"failed", ZN_BECAUSE(MIGRATION_FAILED)},   {"refused", ZN_BECAUSE(RELEASE_REFUSED)},
        {"outdated", ZN_BECAUSE(OUTDATED)},         {"migrating", ZN_BECAUSE(MIGRATING)},
        {"waiting", ZN_BECAUSE(AWAITS_MIGRATION)},  {"indexing", ZN_BECAUSE(INDEXING)},
        {"starting", ZN_BECAUSE(RELEASE_STARTING)},
    };
    for (size_t i = 0; i < sizeof standings / sizeof *standings; i++)
        if (strcmp(log->standing, standings[i].standing) == 0)
            return standings[i].cause;
    return 0;
}

/* For a replica that is not ready. */
static uint64_t derive_progress(const struct zmqnet_raft_status *log, uint64_t causes)
{
    if (log->shards.count > 0)
        return log->shards.unavailable_n * 2 > log->shards.count ? ZN_BECAUSE(SHARDS_UNAVAILABLE)
                                                                 : ZN_BECAUSE(BEHIND);
    if (log->recovering)
        return ZN_BECAUSE(REJOINING);
    if (log->leader[0] == '\0')
        return ZN_BECAUSE(NO_LEADER);
    const bool has_all = log->applied_index >= log->commit_index;
    const bool is_explained = causes & (ZN_BECAUSE(RELEASE_STARTING) | ZN_BECAUSE(OUTDATED))
                                  ? has_all && log->data_version != 0
                                  : (causes & ~zn_condition_causes_of(ZN_CLASS_WARNING)) != 0;
    return is_explained ? 0 : ZN_BECAUSE(BEHIND);
}

static uint64_t derive_causes(const struct zmqnet_raft_status *log)
{
    uint64_t causes = zn_condition_causes_in(log) | derive_release(log);
    if (log->stopped_index != 0 && (causes & ZN_BECAUSE(OUTDATED)))
        causes ^= ZN_BECAUSE(CANNOT_APPLY) | ZN_BECAUSE(OUTDATED) | ZN_BECAUSE(STOPPED_OUTDATED);
    if (log->blocker[0] != '\0' && !log->yielded)
        causes |= ZN_BECAUSE(BLOCKED);
    if (log->disk_error != 0)
        causes |= UINT64_C(1) << zn_condition_of_disk_error((int)log->disk_error);
    if (log->problem[0] != '\0')
        causes |= log->problem_code == ZMQNET_PROBLEM_QUERY_SUSPENDED ? ZN_BECAUSE(QUERY_SUSPENDED)
                                                                      : ZN_BECAUSE(PROGRAM);
    return log->ready && !log->recovering ? causes : causes | derive_progress(log, causes);
}

static void derive_for_log(struct zmqnet_raft_status *log)
{
    if (log->can != 0 || log->condition != 0)
        return;
    struct zn_condition condition = {.can = ZN_CAN_ALL};
    ZN_EACH_CAUSE (cause, derive_causes(log))
        zn_condition_add(&condition, cause);
    if (log->short_of_space) /* 0.5.0 does not say whether it has room again */
        condition.can &= ~(uint32_t)ZMQNET_CAN_STORE;
    log->condition = condition.causes;
    log->can = (condition.can & ~(uint32_t)SERVING) | (log->ready ? SERVING : 0);
    log->condition_s = log->stuck_s != 0 ? log->stuck_s : log->executing_s;
    /* Such a release may have kept the replica from being ready long before it lost its leader. */
    const bool is_of_release =
        (derive_release(log) & ~(ZN_BECAUSE(OUTDATED) | ZN_BECAUSE(RELEASE_STARTING))) != 0;
    if (log->condition_s == 0 && !(is_of_release && (log->condition & ZN_BECAUSE(NO_LEADER))))
        log->condition_s = log->waiting_s;
}

void zn_condition_derive(zmqnet_status *status)
{
    for (size_t i = 0; i < status->logs_n; i++)
        derive_for_log((struct zmqnet_raft_status *)&status->logs[i]);
    if (status->cluster_condition != 0)
        return;
    switch (status->cluster_problem_code) {
    case 0: break;
    case ZMQNET_PROBLEM_MACHINE_REMOVED: status->cluster_condition = ZN_BECAUSE(REMOVED); break;
    case ZMQNET_PROBLEM_SUPERSEDED: status->cluster_condition = ZN_BECAUSE(SUPERSEDED); break;
    case ZMQNET_PROBLEM_NOT_SERVING: status->cluster_condition = ZN_BECAUSE(JOINING); break;
    case ZMQNET_PROBLEM_SPLIT_CLUSTER: status->cluster_condition = ZN_BECAUSE(SPLIT); break;
    case ZMQNET_PROBLEM_DISK_FAILED:
        status->cluster_condition = ZN_BECAUSE(MACHINE_FILE_FAILED);
        break;
    default: status->cluster_condition = ZN_BECAUSE(SYSTEM_LOG_LEADERLESS); break;
    }
}
