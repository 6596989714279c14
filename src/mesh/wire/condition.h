/* SPDX-License-Identifier: MIT */
/*
 * The condition of a replica in one log: what the replica can do, and the causes that hinder it.
 *
 * Only the replica classifies itself (log/protocols/health.c), and its status carries the result.
 * Readers count the bits of `can` across replicas, and look a cause up in the table of condition.c.
 * The other fields of the status supply details, such as the errno of a disk.
 *
 * A machine of a managed cluster describes its membership with the causes of the same table.
 */
#ifndef ZN_MESH_WIRE_CONDITION_H
#define ZN_MESH_WIRE_CONDITION_H

#include "zmqnet_health.h"

/* The value of a cause is its bit on the wire, so a new cause goes at the end. Of several causes,
 * the one with the lowest value is the main cause. */
enum zn_condition_cause : uint8_t {
    /* Faults of a replica. */
    ZN_CONDITION_YIELDED,
    ZN_CONDITION_HALTED,
    ZN_CONDITION_CONFLICT,
    ZN_CONDITION_DIRECTORY_REMOVED,
    ZN_CONDITION_DISK_OVERFLOWED,
    ZN_CONDITION_DISK_FAILED,
    ZN_CONDITION_BLOCKED,
    ZN_CONDITION_REPLAY_DIVERGED,
    ZN_CONDITION_DIVERGED,
    ZN_CONDITION_DISPUTED,
    ZN_CONDITION_STOPPED_OUTDATED,
    ZN_CONDITION_CANNOT_APPLY,
    ZN_CONDITION_STUCK,
    ZN_CONDITION_SAVE_STUCK,
    /* The replica does not follow the log yet, or no longer. */
    ZN_CONDITION_STOPPING,
    ZN_CONDITION_SUSPENDED,
    ZN_CONDITION_NOT_SET_UP,
    ZN_CONDITION_NO_MAJORITY,
    ZN_CONDITION_REJOINING,
    ZN_CONDITION_NO_LEADER,
    ZN_CONDITION_NO_ROLE,
    ZN_CONDITION_SHARDS_UNAVAILABLE,
    ZN_CONDITION_BEHIND,
    ZN_CONDITION_SHARDS_BEHIND,
    /* The release of a service. */
    ZN_CONDITION_MIGRATION_FAILED,
    ZN_CONDITION_RELEASE_REFUSED,
    ZN_CONDITION_OUTDATED,
    ZN_CONDITION_MIGRATING,
    ZN_CONDITION_AWAITS_MIGRATION,
    ZN_CONDITION_INDEXING,
    ZN_CONDITION_RELEASE_STARTING,
    /* The replica serves in spite of these. */
    ZN_CONDITION_IMPORTING,
    ZN_CONDITION_SLOW_TRANSACTION,
    ZN_CONDITION_SHORT_OF_SPACE,
    ZN_CONDITION_PROGRAM,
    ZN_CONDITION_QUERY_SUSPENDED,
    /* A machine of a managed cluster. */
    ZN_CONDITION_REMOVED,
    ZN_CONDITION_SUPERSEDED,
    ZN_CONDITION_MACHINE_DIRECTORY_REMOVED,
    ZN_CONDITION_MACHINE_FILE_FAILED,
    ZN_CONDITION_JOIN_BLOCKED,
    ZN_CONDITION_MUST_REOPEN,
    ZN_CONDITION_JOINING,
    ZN_CONDITION_RESTORE_BLOCKED,
    ZN_CONDITION_SPLIT,
    ZN_CONDITION_CLONED,
    ZN_CONDITION_SYSTEM_LOG_FAILED,
    ZN_CONDITION_SYSTEM_LOG_LEADERLESS,
    ZN_CONDITION_SYSTEM_LOG_LOST,

    ZN_CONDITION_NONE,
};

static_assert(ZN_CONDITION_NONE < 64);

/* The set that contains one cause, as in `log->condition & ZN_BECAUSE(STUCK)`. */
#define ZN_BECAUSE(name) (UINT64_C(1) << ZN_CONDITION_##name)

/* Runs the body for each cause of a set, beginning with the main cause. */
#define ZN_EACH_CAUSE(cause, set)                                                                  \
    for (uint64_t rest_ = (set) & (ZN_BECAUSE(NONE) - 1); rest_ != 0; rest_ &= rest_ - 1)          \
        for (enum zn_condition_cause(cause) = zn_condition_main_cause(rest_);                      \
             (cause) != ZN_CONDITION_NONE; (cause) = ZN_CONDITION_NONE)

constexpr uint32_t ZN_CAN_ALL =
    ZMQNET_CAN_VOTE | ZMQNET_CAN_STORE | ZMQNET_CAN_APPLY | ZMQNET_CAN_EXECUTE | ZMQNET_CAN_SERVE;

/* How long a problem that usually ends by itself may last before it needs a person. An election
 * takes a few seconds, and so does the restart of a process. */
constexpr uint32_t ZN_HEALTH_PATIENCE_S = 30;
/* The same for an upgrade, because somebody may be walking from one machine to the next. */
constexpr uint32_t ZN_UPGRADE_PATIENCE_S = 5 * 60;

enum zn_condition_class : uint8_t {
    ZN_CLASS_FAULT,    /* something must be repaired at the replica */
    ZN_CLASS_PROGRESS, /* usually a passing state, or the consequence of a fault */
    ZN_CLASS_RELEASE,  /* the release is on its way to executing */
    ZN_CLASS_MISFIT,   /* the release does not fit the data, and waiting may not change that */
    ZN_CLASS_WARNING,  /* the replica stays ready */
    ZN_CLASS_MACHINE,
};

/* Whether `zmqnet wait --log` lets a deploy continue to the next replica. */
enum zn_deploy_gate : uint8_t {
    ZN_DEPLOY_WAITS,
    ZN_DEPLOY_CONTINUES, /* if the replica is ready */
    /* The cause stops the deploy that has brought it, but not the deploy that corrects it. */
    ZN_DEPLOY_CORRECTS,
};

struct zn_condition_row {
    const char *name;
    enum zn_condition_class kind;
    uint32_t lacks; /* what a replica with this cause cannot do */
    enum zmqnet_problem_code code;
    uint32_t patience_s; /* the cause needs a person after this time; UINT32_MAX: never */
    enum zn_deploy_gate deploy;
    enum zmqnet_action action;
    /* A sentence for the users of a product, without its full stop. "%s" is the machine. A
     * sentence without it concerns the whole cluster. */
    const char *text;
};

[[nodiscard]] const struct zn_condition_row *zn_condition_row(enum zn_condition_cause cause);
/* Return the set of the causes that have this property. */
[[nodiscard]] uint64_t zn_condition_causes_of(enum zn_condition_class kind);
[[nodiscard]] uint64_t zn_condition_causes_for(enum zn_deploy_gate deploy);
/* Returns the main cause of a set, or NONE. Ignores the causes of later versions. */
[[nodiscard]] enum zn_condition_cause zn_condition_main_cause(uint64_t causes);

struct zn_condition_text {
    char text[256];
};

[[nodiscard]] struct zn_condition_text zn_condition_text(enum zn_condition_cause cause,
                                                         const char *machine);

/* ---- for the replica ---- */

struct zn_condition {
    uint64_t causes;
    uint32_t can; /* bits of enum zmqnet_can */
};

/* Adds a cause, and removes what that cause prevents. */
void zn_condition_add(struct zn_condition *condition, enum zn_condition_cause cause);
/* Returns the cause for the errno of a failing disk. */
[[nodiscard]] enum zn_condition_cause zn_condition_of_disk_error(int error);
/* Returns the causes that the details in a status imply, such as an alarm or a slow callback. */
[[nodiscard]] uint64_t zn_condition_causes_in(const struct zmqnet_raft_status *log);

static inline struct zn_condition zn_condition_of(const struct zmqnet_raft_status *log)
{
    return (struct zn_condition){log->condition, log->can};
}

static inline void zn_condition_put(struct zmqnet_raft_status *log, struct zn_condition condition)
{
    log->condition = condition.causes;
    log->can = condition.can;
    log->ready = (condition.can & ZMQNET_CAN_SERVE) != 0;
}

/* ---- for readers ---- */

/* Returns whether the replica can do all of these things. */
static inline bool zn_can(const struct zmqnet_raft_status *log, uint32_t abilities)
{
    return (log->can & abilities) == abilities;
}

/* Returns the replica's main cause of this kind, or NONE. */
static inline enum zn_condition_cause zn_condition_find(const struct zmqnet_raft_status *log,
                                                        enum zn_condition_class kind)
{
    return zn_condition_main_cause(log->condition & zn_condition_causes_of(kind));
}

static inline bool zn_condition_has_fault(const struct zmqnet_raft_status *log)
{
    return zn_condition_find(log, ZN_CLASS_FAULT) != ZN_CONDITION_NONE;
}

/* Returns whether the replica keeps up with the log, and only its release keeps it from being
 * ready. */
static inline bool zn_condition_is_held_back(const struct zmqnet_raft_status *log)
{
    return (log->can & (ZMQNET_CAN_APPLY | ZMQNET_CAN_SERVE)) == ZMQNET_CAN_APPLY;
}

/* Returns why the release at the replica does not execute, or NONE. */
static inline enum zn_condition_cause zn_condition_of_release(const struct zmqnet_raft_status *log)
{
    return zn_condition_main_cause(log->condition & (zn_condition_causes_of(ZN_CLASS_RELEASE) |
                                                     zn_condition_causes_of(ZN_CLASS_MISFIT)));
}

/* Returns whether a release of the service core runs calls at the replica. */
static inline bool zn_condition_executes(const struct zmqnet_raft_status *log)
{
    return log->uses_core && log->data_version != 0 &&
           zn_condition_of_release(log) == ZN_CONDITION_NONE;
}

/* A replica of 0.5.0 sends no conditions, so this derives them from the other fields of its status.
 * It changes no condition that a replica has sent. The status must own its logs. */
void zn_condition_derive(zmqnet_status *status);

#endif
